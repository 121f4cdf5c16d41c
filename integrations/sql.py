"""Opens Flink's SQL shell with the topics as tables (docs/sql.md).

Other arguments go to `corelog schema ddl`: topics (default: all), --bounded, --full-types,
--upsert, --bootstrap, --registry and the security flags.
"""

import argparse
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path
from typing import Any

from installer import JAVAC, LIB, MAVEN, PINS, Installer, InstallError, cache, find_corelog, program

HOME = cache("sql")
INSTALLER = Installer(HOME)
CONNECTOR, GATEWAY = PINS["maven"]["flink-kafka"]
AVRO = f"org.apache.flink:flink-sql-avro-confluent-registry:{GATEWAY.split(':')[2]}"
HOST = "127.0.0.1"
# Each job runs in the shell's process.
LOCAL = {
    "execution.target": "corelog-local", "execution.attached": True, "parallelism.default": 1,
    "rest.address": HOST, "jobmanager.rpc.address": HOST, "jobmanager.bind-host": HOST,
    "taskmanager.host": HOST, "taskmanager.bind-host": HOST,
    "metrics.reporter.late.factory.class": "corelog.flink.LateRecords",
    "metrics.reporter.late.interval": "2s",
    # In two phases, Flink counts all late records of one window and key as one.
    "table.optimizer.agg-phase-strategy": "ONE_PHASE"}
OPENED = ("java.lang", "java.net", "java.io", "java.nio", "java.text", "java.time", "java.util",
          "java.util.concurrent", "java.util.concurrent.atomic", "sun.nio.ch")
# After a failed local job, Flink may say only that its cluster is gone. So the format speaks too.
LOGGING = """rootLogger.level = WARN
rootLogger.appenderRef.file.ref = file
appender.file.name = file
appender.file.type = File
appender.file.append = false
appender.file.fileName = {}
appender.file.layout.type = PatternLayout
appender.file.layout.pattern = %d %p %c - %m%n%ex
logger.format.name = corelog.flink
logger.format.appenderRef.console.ref = console
appender.console.name = console
appender.console.type = Console
appender.console.target = SYSTEM_ERR
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = sql: %m%n
"""
ERROR = re.compile(rb"\x1b\[31;1m\[ERROR\]|^\[ERROR\]|^Failed to initialize from sql script")
COLOUR = re.compile(rb"\x1b\[[0-9;]*m")
# From a file, Flink starts a result on the line of its statement.
RESULT = re.compile(rb"^((?:Flink SQL)?> .*?)(\+-+\+|\[INFO\]|\[ERROR\])")


def say(text: str) -> None:
    print(f"sql: {text}", file=sys.stderr, flush=True)


def address(text: str) -> tuple[str, int]:
    found = re.fullmatch(r"(?:http://)?\[?([^/\[\]]+?)\]?:(\d{1,5})/?", text)
    if not found:
        raise argparse.ArgumentTypeError("write HOST:PORT; for TLS add -D security.ssl.rest...")
    return found[1], int(found[2])


def setting(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise argparse.ArgumentTypeError("write KEY=VALUE")
    return name, value


def existing(text: str) -> Path:
    if not Path(text).exists() or Path(text).is_dir():
        raise argparse.ArgumentTypeError(f"there is no file {text}")
    return Path(text).absolute()


def options() -> tuple[argparse.Namespace, list[str]]:
    parser = argparse.ArgumentParser(prog=program("sql"), description=__doc__, allow_abbrev=False)
    parser.add_argument("-f", "--file", type=existing, help="run these statements, and exit")
    parser.add_argument("--flink", metavar="HOST:PORT", type=address,
                        help="submit jobs to this cluster's REST address (default: run them here)")
    parser.add_argument("--jar", type=existing, action="append", default=[],
                        help="a further connector, format or function")
    parser.add_argument("-D", dest="settings", metavar="KEY=VALUE", type=setting, default=[],
                        action="append", help="a setting of Flink")
    parser.add_argument("--corelog", metavar="BINARY", help="default: in target/, or in PATH")
    return parser.parse_known_args()


def maven(pin: str) -> Path:
    """A jar without its dependencies."""
    directory = INSTALLER.install(pin.split(":")[1], pin, lambda directory: [
        *MAVEN, "dependency:copy", f"-Dartifact={pin}", f"-DoutputDirectory={directory}"])
    return next(directory.glob("*.jar"))


def install_flink() -> list[Path]:
    """The class path of the shell."""
    home = INSTALLER.pypi("flink") / "pyflink"
    return [home / "lib/*", home / "opt/*", maven(GATEWAY)]


def format_libraries() -> list[Path]:
    return sorted(INSTALLER.maven("flink-format-libraries", ["slf4j-api"]).glob("*.jar"))


def for_javac(jars: list[Path]) -> str:
    """A class path without wildcards."""
    return ":".join(str(it) for jar in jars for it in sorted(jar.parent.glob(jar.name)))


def format_class_path() -> str:
    """What the format needs outside Flink's shell."""
    return for_javac([*format_libraries(), maven(CONNECTOR), INSTALLER.maven("flink-api") / "*"])


def own_jar(name: str, file: str, folder: str, class_path: str,
            services: dict[str, list[str]]) -> Path:
    """Compiles the sources of a folder into a jar with the providers of these services."""
    sources = sorted((LIB / folder).glob("*.java"))
    pin = class_path + "".join(source.read_text() for source in sources)
    classes = INSTALLER.install(name, pin, lambda directory: [
        *JAVAC, "-cp", class_path, "-d", directory, *sources])
    jar, partial = classes / file, classes / f"{os.getpid()}.partial"
    if not jar.exists():
        with zipfile.ZipFile(partial, "w") as archive:
            for service, providers in services.items():
                archive.writestr(f"META-INF/services/org.apache.flink.{service}",
                                 "".join(f"corelog.flink.{provider}\n" for provider in providers))
            for path in classes.rglob("*.class"):
                archive.write(path, path.relative_to(classes))
        partial.rename(jar)
    return jar


def install_format() -> Path:
    """The jar of the formats `corelog-registry` and `corelog-json`."""
    return own_jar("flink-format", "corelog-registry.jar", "flink", format_class_path(),
                   {"table.factories.Factory": ["RegistryFormat", "JsonFormat"]})


def install_shell() -> Path:
    """Flink looks for these services on its own class path, and not in the jars of a job."""
    return own_jar("flink-shell", "corelog-shell.jar", "flink/shell", for_javac(install_flink()), {
        "metrics.reporter.MetricReporterFactory": ["LateRecords"],
        "core.execution.PipelineExecutorFactory": ["Targets"],
        "client.deployment.ClusterClientFactory": ["Targets$Cluster"],
        "table.factories.Factory": ["ExactTimes"]})


def jars_for(text: str, given: list[Path]) -> list[Path]:
    """The connector, and the formats that these statements name."""
    jars = [maven(CONNECTOR), *given]
    if "corelog-registry" in text or "corelog-json" in text:
        jars += [install_format(), *format_libraries()]
    if "avro-confluent" in text and not any("avro-confluent" in jar.name for jar in given):
        try:
            jars.append(maven(AVRO))
        except InstallError as error:
            say(f"{error}. Pass that jar with --jar, or use the format corelog-registry")
    return jars


def describe(corelog: str, arguments: list[str]) -> list[dict[str, Any]]:
    """The topics' tables. The command warns of each topic that has none."""
    command = [corelog, "schema", "ddl", "--registry-format", "--with-secrets", "--output", "json"]
    done = subprocess.run([*command, *arguments], stdout=subprocess.PIPE, check=False)
    if done.returncode:
        sys.exit(done.returncode)
    return [table for table in json.loads(done.stdout) if table["ddl"]]


def statements(path: Path) -> str:
    """A file as Flink reads one: UTF-8, without a byte order mark, with a last semicolon."""
    data = path.read_bytes()
    is_wide = data.startswith((b"\xff\xfe", b"\xfe\xff"))
    try:
        text = data.decode("utf-16" if is_wide else "utf-8-sig")
    except UnicodeDecodeError as error:
        sys.exit(f"sql: byte {error.start} of {path} is not UTF-8; save the file as UTF-8")
    if "\0" in text:
        sys.exit(f"sql: {path} has NUL bytes, as UTF-16 does; save the file as UTF-8")
    text = re.sub(r"\r\n?", "\n", text)
    # Flink skips a last statement without a semicolon, and reports nothing.
    code = re.sub(r"'[^']*'|`[^`]*`|(--[^\n]*|/\*.*?\*/)", lambda found: "" if found[1] else "x",
                  text, flags=re.DOTALL).strip()
    return text + ("\n" if not code or code.endswith(";") else "\n;\n")


def configuration(chosen: argparse.Namespace) -> dict[str, object]:
    # The shell's own gateway listens at the bind address too.
    settings: dict[str, object] = {"rest.bind-address": HOST, "table.local-time-zone": "UTC",
                                   "sql-client.execution.result-mode": "tableau",
                                   "sql-gateway.endpoint.type": "corelog"}
    if chosen.flink:
        host, port = chosen.flink
        settings |= {"execution.target": "corelog-remote", "rest.address": host, "rest.port": port}
    else:
        # A local job ends with the shell, so a file must wait for each INSERT.
        settings |= LOCAL | {"table.dml-sync": bool(chosen.file)}
    return settings | dict(chosen.settings)


def run(command: list[str], scratch: Path, is_shell: bool) -> int:
    """Flink exits with 0 after a failed statement, so the output of a file decides."""
    if is_shell:
        # Ctrl-C cancels the shell's query. A handler, unlike SIG_IGN, is not inherited.
        signal.signal(signal.SIGINT, lambda *_: None)
    flink = subprocess.Popen(command, env=os.environ | {"FLINK_CONF_DIR": str(scratch)},
                             stdin=None if is_shell else subprocess.DEVNULL,
                             stdout=None if is_shell else subprocess.PIPE)
    try:
        has_failed = False
        for line in flink.stdout or ():
            has_failed |= bool(ERROR.search(line))
            sys.stdout.buffer.write(RESULT.sub(rb"\1\n\2", COLOUR.sub(b"", line)))
            sys.stdout.flush()
        return 1 if flink.wait() or has_failed else 0
    finally:
        flink.terminate()
        try:
            flink.wait(10)
        except subprocess.TimeoutExpired:
            flink.kill()
            flink.wait()


def main() -> int:
    chosen, others = options()
    for stop in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, lambda number, _: sys.exit(128 + number))
    job = statements(chosen.file) if chosen.file else None
    corelog = chosen.corelog or find_corelog()
    if not corelog:
        sys.exit("sql: there is no corelog binary; run scripts/start --dev, or pass --corelog")
    tables = describe(corelog, others)
    definitions = "".join(f"{table['ddl']}\n" for table in tables)
    try:
        class_path = [*install_flink(), install_shell()]
        jars = jars_for(definitions + ("corelog-registry" if job is None else job), chosen.jar)
        if chosen.flink:
            jars.append(install_shell())
    except InstallError as error:
        sys.exit(f"sql: {error}")
    say(f"tables: {', '.join(table['topic'] for table in tables) or 'none'}")
    # Only this user can read the directory. The tables may have passwords.
    with tempfile.TemporaryDirectory(prefix="corelog-sql-") as directory:
        scratch = Path(directory)

        def file(name: str, text: str) -> str:
            (scratch / name).write_text(text, encoding="utf-8")
            return str(scratch / name)

        file("config.yaml", json.dumps(configuration(chosen)))
        logging = file("log4j2.properties", LOGGING.format(HOME / "flink.log"))
        command = [
            "java", "-Dfile.encoding=UTF-8", f"-Djava.io.tmpdir={scratch}",
            f"-Dlog4j.configurationFile={logging}",
            *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in OPENED),
            "-cp", ":".join(map(str, class_path)), "org.apache.flink.table.client.SqlClient",
            "--history", str(HOME / "history" if job is None else scratch / "history"),
            *(word for jar in jars for word in ("--jar", str(jar)))]
        if tables:
            command += ["--init", file("tables.sql", definitions)]
        if job is not None:
            command += ["--file", file("job.sql", job)]
        return run(command, scratch, is_shell=job is None)


if __name__ == "__main__":
    sys.exit(main())
