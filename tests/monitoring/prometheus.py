"""The dashboard and the alert rules against a real Prometheus. Run by scripts/monitoring."""

import contextlib
import json
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

BINARY = Path(sys.argv[1]).resolve()
ATTEMPTS = 120


def free_addresses(count):
    with contextlib.ExitStack() as stack:
        held = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{one.getsockname()[1]}" for one in held]


KAFKA, HTTP, PROMETHEUS, SOURCE = free_addresses(4)


def run(*command, given=""):
    return subprocess.check_output(command, input=given, text=True)


def client(words, given=""):
    run(BINARY, *words.split(), "--bootstrap", KAFKA, given=given)


def get(url):
    with build_opener(ProxyHandler({})).open(f"http://{url}", timeout=30) as response:
        return response.read().decode()


def has_data(query):
    query = query.replace("$instance", HTTP).replace("$__rate_interval", "1m")
    answer = json.loads(get(f"{PROMETHEUS}/api/v1/query?{urlencode({'query': query})}"))
    return any(series["value"][1] != "NaN" for series in answer["data"]["result"])


def expect(what, holds, meanwhile=lambda: None):
    for _ in range(ATTEMPTS):
        with contextlib.suppress(OSError):
            if holds():
                return print(f"ok  {what}")
        meanwhile()
        time.sleep(0.5)
    sys.exit(f"FAILED  {what}")


@contextlib.contextmanager
def server(*command):
    with subprocess.Popen(command) as process:
        try:
            yield
        finally:
            process.terminate()


def prometheus(folder, rules=None, others=()):
    (folder / "alerts.yml").write_text(rules or run(BINARY, "generate", "alerts"))
    print(run("promtool", "check", "rules", folder / "alerts.yml").strip())
    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": ["alerts.yml"],
        "scrape_configs": [
            {"job_name": "corelog", "static_configs": [{"targets": [HTTP, *others]}]}],
    }
    (folder / "prometheus.yml").write_text(json.dumps(config))
    return server(
        "prometheus",
        f"--config.file={folder}/prometheus.yml",
        f"--storage.tsdb.path={folder}/tsdb",
        f"--web.listen-address={PROMETHEUS}",
        "--log.level=error",
    )


def traffic():
    client("produce events", given="one\ntwo\n")
    client("consume events")


def rules_are_evaluated():
    groups = json.loads(get(f"{PROMETHEUS}/api/v1/rules"))["data"]["groups"]
    return groups and all(rule["health"] == "ok" for rule in groups[0]["rules"])


def check_panels(of_controllers, meanwhile=lambda: None, feature=None):
    is_wanted = False
    for panel in json.loads(run(BINARY, "generate", "dashboard"))["panels"]:
        if panel["type"] == "row":
            is_wanted = panel["title"].endswith("(controllers)") == of_controllers
            word = panel["title"].split()[0]
            is_wanted &= word == feature if feature else word not in ("Mirrors", "Remote")
        for target in panel.get("targets", []) if is_wanted else []:
            expect(f"panel: {panel['title']}", lambda: has_data(target["expr"]), meanwhile)


def check_running_broker(topic_flags=""):
    expect("the broker is ready", lambda: get(f"{HTTP}/readyz"))
    client(f"topic create events --partitions 4 {topic_flags}")
    for number in range(3):  # one for each broker of a cluster to coordinate
        client(f"group reset readers-{number} --topic events --to earliest")
    check_panels(of_controllers=False, meanwhile=traffic)
    expect("all rules are evaluated", rules_are_evaluated)
    expect("nothing is critical", lambda: not has_data('ALERTS{severity="critical"}'))
    check_names()


def check_names():
    # Kafka's names are what they are, conventions or not.
    own = [line for line in get(f"{HTTP}/metrics").splitlines(True) if "kafka_" not in line]
    run("promtool", "check", "metrics", given="".join(own))
    print("ok  promtool has no objection to our own names")


def check_alerts(folder: Path) -> None:
    for name in ("security_alerts.yml", "mirror_alerts.yml", "store_alerts.yml",
                 "queue_alerts.yml"):
        tests = shutil.copy(Path(__file__).with_name(name), folder)
        subprocess.run(["promtool", "test", "rules", tests], check=True)
        print(f"ok  the alerts of {name} fire and end")


def check_mirror(folder: Path) -> None:
    flags = ["--listen", SOURCE, "--data-dir", folder / "source", "--set", "http.listener=off"]
    create = [BINARY, "topic", "create", "remote", "--bootstrap", SOURCE]
    with server(BINARY, "start", *flags):
        expect("the source is ready", lambda: subprocess.run(create).returncode == 0)
        client(f"mirror create standby --from {SOURCE}")
        check_panels(of_controllers=False, feature="Mirrors")
        check_names()
    expect("the source is missed", lambda: has_data('ALERTS{alertname="CorelogMirrorStopped"}'))


def check_store(store: Path) -> None:
    expect("records are saved", lambda: has_data("corelog_remote_size_bytes > 0"))
    expect("uploads catch up", lambda: has_data("corelog_backup_unsaved_seconds == 0"))
    store.rename(store.with_name("unmounted"))
    check_panels(of_controllers=False, meanwhile=traffic, feature="Remote")
    for alert in ("CorelogStoreFails", "CorelogBackupLate"):
        expect(alert, lambda: has_data(f'ALERTS{{alertname="{alert}"}}'), traffic)
    check_names()


def main():
    if not (shutil.which("prometheus") and shutil.which("promtool")):
        sys.exit("prometheus or promtool is missing: install the package prometheus")
    with tempfile.TemporaryDirectory(dir=BINARY.parent) as folder, prometheus(Path(folder)):
        check_alerts(Path(folder))
        flags = ["--listen", KAFKA, "--data-dir", f"{folder}/data"]
        store = Path(folder, "store")
        store.mkdir()
        for setting in ("storage.system.enable=true", f"storage.url=file://{store}",
                        "backup.interval.ms=2s"):
            flags += ["--set", f"remote.log.{setting}"]
        with server(BINARY, "start", *flags, "--set", f"http.listener={HTTP}"):
            check_running_broker()
            check_mirror(Path(folder))
            check_store(store)
        expect("the broker is missed", lambda: has_data('ALERTS{alertname="CorelogDown"}'))


if __name__ == "__main__":
    main()
