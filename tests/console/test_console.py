#!/usr/bin/env python3
"""The web console of real nodes, in Chromium; see README.md.

This process runs the nodes and the Kafka clients, and reports. Its child runs the specs.
"""

import argparse
import contextlib
import functools
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
CLIENTS = HERE.parent / "clients"
CACHE = CLIENTS / ".cache"


def options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--corelog", metavar="BINARY", required=True, help="the broker to test")
    parser.add_argument("--only", metavar="TEXT", action="append", help="tests that contain it")
    parser.add_argument("--quick", action="store_true", help="only the tests of scripts/test")
    parser.add_argument("--dir", metavar="DIR", help="where the brokers keep their data")
    parser.add_argument("--web", metavar="DIR", help="serve the page from DIR, not from the binary")
    parser.add_argument("--screenshots", metavar="DIR", help="save pictures; see README.md")
    parser.add_argument(
        "--traffic", metavar="SECONDS", type=int, default=30, help="before the shop's pictures"
    )
    chosen = parser.parse_args()
    if chosen.screenshots and not chosen.only and not chosen.quick:
        # No other test's data shall be in the pictures.
        chosen.only = ["site/screenshots"]
    return chosen


def enter_environment():
    """Installs what is missing, and continues in the environment that has the Python clients."""
    environment = CACHE / "venv"
    if pathlib.Path(sys.prefix).resolve() != environment.resolve():
        CACHE.mkdir(exist_ok=True)
        installer = HERE.parent.parent / "scripts/lib/client-tests.sh"
        subprocess.run([installer, CACHE, "python", "console"], check=True)
        python = environment / "bin/python"
        os.execv(python, [python, *sys.argv])


def absolute(path):
    return path and str(pathlib.Path(path).resolve())


def main():
    chosen = options()
    enter_environment()
    from tests.clients.services.nodes import Site
    from tests.clients.suite.report import Report
    from tests.console.driver import Driver
    from tests.console.fixtures import Fixtures

    for stop in (signal.SIGINT, signal.SIGTERM):
        signal.signal(stop, lambda *_: sys.exit("stopped"))
    report = Report(chosen.only)
    with tempfile.TemporaryDirectory(dir=chosen.dir) as data, contextlib.ExitStack() as running:
        site = Site(absolute(chosen.corelog), pathlib.Path(data).resolve())
        running.callback(site.stop)
        fixtures = Fixtures(site)
        running.callback(fixtures.close_clients)
        settings = {
            "corelog": site.corelog,
            "directory": str(site.directory),
            "isQuick": chosen.quick,
            "web": absolute(chosen.web),
            "screenshots": absolute(chosen.screenshots),
            "trafficSeconds": chosen.traffic,
        }
        driver = Driver(fixtures, settings)
        running.callback(driver.stop)

        def run(name):
            try:
                driver.ask({"run": name})
            finally:
                fixtures.end_test()

        for name in driver.ask({"list": True}):
            report.test(name, functools.partial(run, name))
    return report.close()


if __name__ == "__main__":
    sys.exit(main())
