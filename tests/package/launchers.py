"""corelog-connect and corelog-sql, for a user who cannot write to the installation.

The container has no network, so a stand-in takes the place of Maven, pip and Java. It prints its
arguments and the files that they name. scripts/soak runs the real programs from the checkout.
"""

import subprocess
import tempfile
from pathlib import Path

from tests.package.common import broker, run

STAND_IN = """#!/bin/sh -e
for word; do
  echo "$word"
  case "$before $word" in
  *" -DoutputDirectory="* | "--target "* | "-d "*)
    install -D "$HOME/empty.jar" "${word#*=}/a.jar" ;;
  *" "*=file://*) cat "${word#*file://}" ;;
  *" /proc/self/fd/"* | *.java | "--init "*) cat "$word" ;;
  esac
  before=$word
done
"""
EMPTY_JAR = b"PK\5\6" + bytes(18)


def check_scripts(prefix):
    corelog = f"{prefix}/bin/corelog"
    with tempfile.TemporaryDirectory(dir="/srv") as home:
        Path(home, "empty.jar").write_bytes(EMPTY_JAR)
        for name in "mvn", "pip3", "java":
            Path(home, name).write_text(STAND_IN)
            Path(home, name).chmod(0o755)
        run("chown", "nobody", home)
        user = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "env",
                f"HOME={home}", f"PATH={home}:/usr/bin:/bin"]
        start = [corelog, "start", "--dev", "--data-dir", f"{home}/data"]
        with broker(start, stderr=subprocess.DEVNULL):
            run(corelog, "topic", "create", "orders")
            run(corelog, "produce", "orders", input='{"id": 1}\n')
            said = run(*user, f"{prefix}/bin/corelog-connect", "jdbc")
            said += run(*user, f"XDG_CACHE_HOME={home}/other", f"{prefix}/bin/corelog-sql")
        said += Path(home, "other/corelog/sql/flink-format.stamp").read_text()
        for words in (f"plugin.path={home}/.cache/corelog/connect/", "rootLogger",
                      "listeners=http://127.0.0.1:8083", "CREATE ", "class RegistryFormat"):
            assert words in said, f"no {words} in {said[:5000]}"
        for name in "corelog-connect", "corelog-sql":
            usage = run("env", user[-1], f"{prefix}/bin/{name}", "--help")
            assert usage.startswith(f"usage: {name} "), usage
    assert not list(Path(prefix, "share/corelog").rglob("*.pyc"))
