"""Installs what packages.toml pins, for scripts/connect, scripts/sql and the tests."""

import fcntl
import os
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Callable, Sequence
from pathlib import Path

LIB = Path(__file__).resolve().parent
ROOT = LIB.parent
# Otherwise this is the read-only copy of a package.
IS_CHECKOUT = (ROOT / "Cargo.toml").exists()
PINS = tomllib.loads((LIB / "packages.toml").read_text())
MAVEN = ("mvn", "--quiet", "--batch-mode")
# Debian's JRE has the compiler as a module, though not as a command.
JAVAC = ("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "--module",
         "jdk.compiler/com.sun.tools.javac.Main", "-proc:none", "-source", "17", "-target", "17")
# Debezium names a further repository. Everything must come from Maven Central.
POM = """<project><modelVersion>4.0.0</modelVersion><groupId>corelog</groupId>
<artifactId>stack</artifactId><version>1</version><dependencies>{}</dependencies>
<repositories><repository><id>confluent</id><url>file:///dev/null</url>
<releases><enabled>false</enabled></releases></repository></repositories></project>"""
DEPENDENCY = """<dependency><groupId>{}</groupId><artifactId>{}</artifactId>
<version>{}</version></dependency>"""

Command = Callable[[Path], Sequence[str | Path]]


class InstallError(Exception):
    pass


def program(script: str) -> str:
    """The name by which the user calls a script."""
    return f"scripts/{script}" if IS_CHECKOUT else f"corelog-{script}"


def cache(script: str) -> Path:
    """Where a script keeps its downloads and logs."""
    if IS_CHECKOUT:
        return ROOT / "target" / script
    chosen = Path(os.environ.get("XDG_CACHE_HOME", ""))
    return (chosen if chosen.is_absolute() else Path.home() / ".cache") / "corelog" / script


def find_corelog() -> str | None:
    """The checkout's newest build or the package's binary, or else the one in PATH."""
    built = [ROOT / "target" / profile / "corelog" for profile in ("release", "debug")]
    own = filter(Path.exists, built if IS_CHECKOUT else [ROOT.parent.parent / "bin/corelog"])
    newest = max(own, key=lambda path: path.stat().st_mtime, default=None)
    return str(newest) if newest else shutil.which("corelog")


class Installer:
    """Gives each package a directory in `home`. Its methods raise InstallError."""

    def __init__(self, home: Path) -> None:
        self.home = home

    def install(self, name: str, pin: str, command: Command) -> Path:
        """Runs `command(directory)`, unless the directory was installed from the same pin."""
        directory, stamp = self.home / name, self.home / f"{name}.stamp"
        try:
            self.home.mkdir(parents=True, exist_ok=True)
            with (self.home / "lock").open("w") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
                if not (directory.exists() and stamp.exists() and stamp.read_text() == pin):
                    stamp.unlink(missing_ok=True)
                    shutil.rmtree(directory, ignore_errors=True)
                    self.run(name, command(directory))
                    stamp.write_text(pin)
        except OSError as error:
            raise InstallError(f"cannot install {name} in {self.home}: {error}") from error
        return directory

    def run(self, name: str, command: Sequence[str | Path]) -> None:
        print(f"installing {name} in {self.home}, once", file=sys.stderr, flush=True)
        with (self.home / "install.log").open("w") as log:
            done = subprocess.run(command, cwd=self.home, stdin=subprocess.DEVNULL, stdout=log,
                                  stderr=log, check=False)
        if done.returncode:
            raise InstallError(f"the installation of {name} failed; {log.name} says why")

    def conda(self, name: str) -> Path:
        pin = f"{name}={PINS['conda'][name]}"
        return self.install(name, pin, lambda directory: [
            "micromamba", "create", "--yes", "--quiet", "--prefix", directory,
            "--override-channels", "--channel", "conda-forge", pin])

    def pypi(self, name: str, pip: str | Path = "pip3") -> Path:
        pin = PINS["pypi"][name]
        return self.install(name, pin, lambda directory: [
            pip, "install", "--quiet", "--target", directory, pin])

    def maven(self, name: str, without: Sequence[str] = ()) -> Path:
        """The jars of a list with their dependencies, apart from the artifacts in `without`."""
        pins, excluded = PINS["maven"][name], ",".join(without)
        pom = POM.format("".join(DEPENDENCY.format(*pin.split(":")) for pin in pins))
        return self.install(name, pom + excluded, lambda directory: [
            *MAVEN, "--file", project(directory, pom), "dependency:copy-dependencies",
            "-DincludeScope=runtime", f"-DoutputDirectory={directory}",
            f"-DexcludeArtifactIds={excluded}"])

    def archive(self, name: str) -> Path:
        """A distribution from Maven Central, unpacked."""
        pin = PINS["archive"][name]
        return self.install(name, pin, lambda directory: [
            *MAVEN, "--file", project(directory, POM.format("")), "dependency:unpack",
            f"-Dartifact={pin}", f"-DoutputDirectory={directory}", "-Dmdep.overWriteReleases=true"])


def project(directory: Path, pom: str) -> Path:
    path = directory.with_suffix(".xml")
    path.write_text(pom)
    return path
