"""The web console of real nodes, in Chromium; see README.md.

This process runs the nodes and the Kafka clients. Its child runs the specs.
"""

import contextlib
import pathlib
import re

import pytest

from tests.clients.services.nodes import Site
from tests.cluster import install
from tests.console.driver import Driver
from tests.console.fixtures import Fixtures

pytestmark = pytest.mark.xdist_group("console")

# Each test's name, and whether it is long. `driver` compares the names with those that Node finds.
SPECS = {
    f"{file.stem}/{name}": bool(long)
    for file in sorted(pathlib.Path(__file__).with_name("specs").glob("*.js"))
    for long, name in re.findall(r'^test(\.long)?\("(.*?)",', file.read_text(), re.MULTILINE)
}


@pytest.fixture(scope="module")
def driver(binary, pytestconfig, tmp_path_factory):
    install("console", "oidc")
    option = pytestconfig.getoption
    with contextlib.closing(Site(binary, tmp_path_factory.mktemp("console"))) as site:
        settings = {
            "corelog": site.corelog,
            "directory": str(site.directory),
            "web": option("web"),
            "screenshots": option("screenshots"),
            "trafficSeconds": option("traffic"),
        }
        with contextlib.closing(Driver(Fixtures(site), settings)) as driver:
            assert driver.ask({"list": True}) == list(SPECS), "a test's name must be a plain string"
            yield driver


@pytest.mark.parametrize("name", [
    pytest.param(name, marks=[pytest.mark.soak] * is_long, id=re.sub(r"[^\w/]+", "-", name))
    for name, is_long in SPECS.items() if name != "site/screenshots"
])
def test_spec(driver, name):
    driver.run(name)


@pytest.mark.soak
@pytest.mark.skipif("not config.getoption('screenshots')", reason="needs --screenshots")
def test_screenshots(driver):
    driver.run("site/screenshots")
