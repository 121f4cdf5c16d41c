"""Runs a worker of Kafka Connect with these plugins, and installs them first (docs/connect.md)."""

import argparse
import contextlib
import http.client
import ipaddress
import os
import re
import select
import shlex
import signal
import socket
import sys
import zipfile
from pathlib import Path

from connect_settings import Settings, UsageError, defaults, encoded, escaped, of_client, read
from installer import JAVAC, LIB, PINS, Installer, InstallError, cache, program

HOME = cache("connect")
PLUGINS: dict[str, str] = PINS["connect-plugins"]
# Old copies of the worker's own jars break a plugin.
PROVIDED = ("connect-api", "connect-json")
# Debezium passes Jackson's objects to the worker's converter, and so must share its Jackson.
SHARED = {"jdbc-sink": ("jackson-annotations", "jackson-core", "jackson-databind")}
MANIFESTS = {f"META-INF/services/org.apache.kafka.connect.{kind}Connector"
             for kind in ("sink.Sink", "source.Source")}
MAIN = "org.apache.kafka.connect.cli.ConnectDistributed"
EXTENSIONS, OWNER_ONLY = "rest.extension.classes", "corelog.connect.OwnerOnly"
TIMEOUT_S, POLL_S = 15, 0.5


def say(text: str) -> None:
    print(f"connect: {text}", file=sys.stderr, flush=True)


def plugin(text: str) -> str:
    if text not in PLUGINS:
        raise argparse.ArgumentTypeError(
            f"{text!r} is none of {', '.join(PLUGINS)}; for others use -D plugin.path=DIRECTORY")
    return PLUGINS[text]


def setting(text: str) -> tuple[str, str]:
    found = re.fullmatch(r"(?s)([\w.-]+)=(.*)", text)
    if not found:
        raise argparse.ArgumentTypeError("write KEY=VALUE")
    return found[1], found[2]


def options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(program("connect"), description=__doc__, allow_abbrev=False)
    parser.add_argument("plugins", metavar="PLUGIN", nargs="*", type=plugin,
                        help=", ".join(PLUGINS))
    parser.add_argument("--bootstrap", metavar="HOST:PORT", default=os.getenv("CORELOG_BOOTSTRAP"),
                        help="default: CORELOG_BOOTSTRAP, the files' brokers, or 127.0.0.1:9092")
    parser.add_argument("--command-config", metavar="FILE", type=Path,
                        default=os.getenv("CORELOG_COMMAND_CONFIG") or None,
                        help="a Java client's TLS and SASL (default: CORELOG_COMMAND_CONFIG)")
    parser.add_argument("--listen", metavar="HOST:PORT",
                        help="the address of the REST API (default: 127.0.0.1:8083)")
    parser.add_argument("--config", metavar="FILE", type=Path, help="settings of the worker")
    parser.add_argument("-D", dest="settings", metavar="KEY=VALUE", type=setting, default=[],
                        action="append", help="a setting of the worker, which overrides the file")
    parser.add_argument("--install", action="store_true", help="only install")
    return parser.parse_intermixed_args()


def schemes(settings: Settings) -> set[str]:
    return set(re.findall(r"(\w+)\\?://", settings.get("listeners", "").lower()))


def configuration(chosen: argparse.Namespace) -> Settings:
    given = of_client(chosen.command_config) if chosen.command_config else {}
    given |= read(chosen.config) if chosen.config else {}
    scheme = "https" if "https" in schemes(given) else "http"
    flags = {"bootstrap.servers": chosen.bootstrap,
             "listeners": chosen.listen and f"{scheme}://{chosen.listen}"}
    given |= {name: escaped(value) for name, value in flags.items() if value}
    given |= {name: escaped(value) for name, value in chosen.settings}
    return defaults(given.get("group.id", "connect").strip()) | given


def addresses(settings: Settings, name: str) -> list[tuple[str, int]]:
    """Empty if a config provider has the value."""
    text, all_found = settings[name].replace("\\", ""), []
    for entry in [] if "${" in text else text.strip(", ").split(","):
        found = re.fullmatch(r"(?:\w+://)?\[?([\w.:%-]*?)\]?:(\d+)/?", entry.strip())
        if not found or not 0 < int(found[2]) < 1 << 16:
            raise UsageError(f"{name} has {entry!r}; write HOST:PORT")
        all_found.append((found[1], int(found[2])))
    return all_found


def check_listeners(settings: Settings) -> bool:
    """Returns whether only this machine reaches the worker, and without a login."""
    needs_certificate = settings.get("listeners.https.ssl.client.auth", "").strip() == "required"
    if needs_certificate and schemes(settings) == {"http"}:
        raise UsageError("listeners.https.ssl.client.auth needs listeners=https://HOST:PORT")
    has_login = (settings.get(EXTENSIONS)
                 or (needs_certificate and "http" not in schemes(settings)))
    are_local = []
    for host, port in addresses(settings, "listeners"):
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        try:
            with socket.create_server((host, port), family=family) as server:
                is_local = ipaddress.ip_address(server.getsockname()[0]).is_loopback
        except OSError as error:
            sys.exit(f"connect: cannot listen on {host}:{port}: {error}; use --listen")
        if not is_local and not has_login:
            say(f"warning: whoever reaches {host}:{port} can run connectors and read their secrets")
        are_local.append(is_local)
    return bool(are_local) and all(are_local) and not has_login


def check_brokers(settings: Settings) -> None:
    """The worker itself would wait in silence for a minute."""
    failures = []
    for host, port in addresses(settings, "bootstrap.servers"):
        try:
            socket.create_connection((host, port), TIMEOUT_S).close()
        except OSError as error:
            failures.append(f"{host}:{port}: {error}")
        else:
            return
    if failures:
        sys.exit(f"connect: no broker answers ({'; '.join(failures)}); start one, or use "
                 "--bootstrap")


def install_plugin(package: str) -> Path:
    """An entry of plugin.path, which is a directory of plugins."""
    Installer(HOME).maven(package, PROVIDED + SHARED.get(package, ()))
    entry = HOME / "path" / package
    entry.mkdir(parents=True, exist_ok=True)
    with contextlib.suppress(FileExistsError):
        (entry / package).symlink_to(Path("../..", package))
    return entry


def install_extension(jars: Path) -> Path:
    """An entry of the class path with OWNER_ONLY."""
    source = LIB / "connect-rest/OwnerOnly.java"
    class_path = ":".join(map(str, sorted(jars.glob("*.jar"))))
    classes = Installer(HOME).install("rest-extension", source.read_text(), lambda directory: [
        *JAVAC, "-cp", class_path, "-d", directory, source])
    manifest = classes / "META-INF/services/org.apache.kafka.connect.rest.ConnectRestExtension"
    if not manifest.exists():
        manifest.parent.mkdir(parents=True, exist_ok=True)
        manifest.write_text(f"{OWNER_ONLY}\n")
    return classes


def has_manifest(entry: Path) -> bool:
    for jar in entry.glob("*/*.jar"):
        with zipfile.ZipFile(jar) as archive:
            if MANIFESTS.intersection(archive.namelist()):
                return True
    return False


def add_plugins(settings: Settings, entries: list[Path]) -> None:
    own = settings.get("plugin.path")
    # A scan of all classes takes longer than the rest of the start.
    if not own and all(map(has_manifest, entries)):
        settings.setdefault("plugin.discovery", "service_load")
    if entries:
        paths = [own, *(escaped(str(entry)) for entry in entries)]
        settings["plugin.path"] = ",".join(filter(None, paths))


def is_ready(host: str, port: int) -> bool:
    with contextlib.closing(http.client.HTTPConnection(host, port, TIMEOUT_S)) as connection:
        try:
            connection.request("GET", "/health")
            return connection.getresponse().status in (http.HTTPStatus.OK,
                                                       http.HTTPStatus.UNAUTHORIZED)
        except (OSError, http.client.HTTPException):
            return False


def announce_when_ready(host: str, port: int) -> None:
    """From a grandchild, which ends with the worker and leaves it no zombie."""
    ended, alive = os.pipe()
    os.set_inheritable(alive, True)
    if child := os.fork():
        os.waitpid(child, 0)
        return
    os.close(alive)
    if not os.fork():
        while not select.select([ended], [], [], POLL_S)[0]:
            if is_ready(host, port):
                shown = f"[{host}]" if ":" in host else host
                print(f"connect ready on http://{shown}:{port}", flush=True)
                break
    os._exit(0)


def become_worker(class_path: str, settings: Settings) -> None:
    host, port = next(iter(addresses(settings, "listeners")), ("", 0))
    log = HOME / f"worker-{port}.log"
    say(f"starting the worker, with its log in {log}")
    if port and not settings["listeners"].lower().startswith("https"):
        announce_when_ready(host or "127.0.0.1", port)
    # The settings have passwords. This file is on no disk, and ends with the process.
    file = os.memfd_create("worker.properties", 0)
    Path(f"/proc/self/fd/{file}").write_bytes(encoded(settings))
    os.execvp("java", [
        "java", *shlex.split(os.getenv("KAFKA_HEAP_OPTS", "-Xmx2g")), f"-Dconnect.log={log}",
        f"-Dlog4j.configurationFile={(LIB / 'connect-log4j2.properties').as_uri()}",
        *shlex.split(os.getenv("KAFKA_OPTS", "")), "-cp", class_path, MAIN,
        f"/proc/self/fd/{file}"])


def main() -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    chosen = options()
    settings = configuration(chosen)
    if not chosen.install:
        if check_listeners(settings):
            settings.setdefault(EXTENSIONS, OWNER_ONLY)
        check_brokers(settings)
    jars = Installer(HOME).maven("connect-worker")
    extension = install_extension(jars)
    add_plugins(settings, [install_plugin(package) for package in sorted(set(chosen.plugins))])
    if not chosen.install:
        become_worker(f"{jars}/*:{extension}", settings)


if __name__ == "__main__":
    try:
        main()
    except (UsageError, InstallError, OSError) as failure:
        say(str(failure))
        sys.exit(2 if isinstance(failure, UsageError) else 1)
