"""Installs what packages.toml pins."""

import importlib
import shutil
import sys
import tomllib
from pathlib import Path

from cluster import CACHE
from programs import installed
from tools import checked

HERE = Path(__file__).resolve().parent
HOME = CACHE / "stack"
PINS = tomllib.loads((HERE / "packages.toml").read_text())
INSTALL_S = 1800
# Debezium names a further repository. Everything must come from Maven Central.
POM = """<project><modelVersion>4.0.0</modelVersion><groupId>corelog</groupId>
<artifactId>stack</artifactId><version>1</version><dependencies>{}</dependencies>
<repositories><repository><id>confluent</id><url>file:///dev/null</url>
<releases><enabled>false</enabled></releases></repository></repositories></project>"""
DEPENDENCY = """<dependency><groupId>{}</groupId><artifactId>{}</artifactId>
<version>{}</version></dependency>"""


def install(name, pin, command):
    """Runs `command(directory)`, unless the directory was installed from the same pin."""
    directory, stamp = HOME / name, HOME / f"{name}.stamp"
    if not stamp.exists() or stamp.read_text() != pin:
        HOME.mkdir(exist_ok=True)
        stamp.unlink(missing_ok=True)
        shutil.rmtree(directory, ignore_errors=True)
        checked(command(directory), INSTALL_S)
        stamp.write_text(pin)
    return directory


def conda(name):
    pin = f"{name}={PINS['conda'][name]}"
    return install(name, pin, lambda directory: [
        installed("micromamba"), "create", "--yes", "--quiet", "--prefix", directory,
        "--override-channels", "--channel", "conda-forge", pin])


def pypi(name):
    pin = PINS["pypi"][name]
    return install(name, pin, lambda directory: [
        CACHE / "venv/bin/pip", "install", "--quiet", "--target", directory, pin])


def library(name, module):
    """A module of a PyPI package."""
    sys.path.append(str(pypi(name)))
    return importlib.import_module(module)


def archive(name):
    """A distribution from Maven Central, unpacked."""
    pin = PINS["archive"][name]
    return install(name, pin, lambda directory: [
        "mvn", "--quiet", "--batch-mode", "--file", project(directory, POM.format("")),
        "dependency:unpack", f"-Dartifact={pin}", f"-DoutputDirectory={directory}",
        "-Dmdep.overWriteReleases=true"])


def project(directory, pom):
    path = directory.with_suffix(".xml")
    path.write_text(pom)
    return path


def maven(name):
    """The jars, with their dependencies but those that a Connect worker brings."""
    pom = POM.format("".join(DEPENDENCY.format(*pin.split(":")) for pin in PINS["maven"][name]))
    return install(name, pom, lambda directory: [
        "mvn", "--quiet", "--batch-mode", "--file", project(directory, pom),
        "dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={directory}",
        "-DexcludeArtifactIds=connect-api,connect-json"])


def classes():
    """The Java files of this directory, compiled against Kafka's jars."""
    sources = sorted(HERE.glob("*.java"))
    return install("classes", "".join(map(Path.read_text, sources)), lambda directory: [
        "javac", "-proc:none", "-cp", f"{CACHE}/jars/*", "-d", directory, *sources])
