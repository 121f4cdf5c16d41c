"""The tests' packages, from integrations/packages.toml."""

import importlib
import subprocess
import sys
from pathlib import Path

from installer import PINS, Installer

from tests.clients.ecosystem.programs import installed
from tests.cluster import CACHE, CLIENTS

HERE = Path(__file__).resolve().parent
INSTALLER = Installer(CACHE / "stack")
archive, maven = INSTALLER.archive, INSTALLER.maven


def conda(name):
    if not (INSTALLER.home / name).exists():
        installed("micromamba")
    return INSTALLER.conda(name)


def pypi(name):
    return INSTALLER.pypi(name, CACHE / "venv/bin/pip")


def library(name, module):
    """A module of a PyPI package, which joins the tests' environment."""
    subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", PINS["pypi"][name],
                    "--constraint", CLIENTS / "python/requirements.txt"], check=True)
    importlib.invalidate_caches()
    return importlib.import_module(module)


def classes():
    """The Java files of this directory, compiled against Kafka's jars."""
    sources = sorted(HERE.glob("*.java"))
    return INSTALLER.install("classes", "".join(map(Path.read_text, sources)), lambda directory: [
        "javac", "-proc:none", "-cp", f"{CACHE}/jars/*", "-d", directory, *sources])
