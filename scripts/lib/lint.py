"""Runs the linters on new files. scripts/lint installs them and calls this."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import installer
import sql
import vendor

# Files of this release are exempt.
BASE = "fc2dec7"
# RustSec's database changes without a commit here, and must be downloaded.
ON_REQUEST = ("advisories",)
# From conda-forge, since compiling these takes minutes.
VERSIONS = {"actionlint": "1.7.12", "cargo-deny": "0.19.0"}


class MissingTool(Exception):
    pass


def run(*command: str, cwd: Path | None = None) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=False)


def git(*arguments: str) -> list[str]:
    done = run("git", "-c", "core.quotePath=false", *arguments)
    if done.returncode != 0:
        sys.exit(f"git {' '.join(arguments)} failed: {done.stderr.strip()}")
    return done.stdout.splitlines()


def new_files() -> list[str]:
    """Files of the work tree that are neither in BASE nor renamed from a file of BASE."""
    exempt = set(git("ls-tree", "-r", "--name-only", BASE))
    renames = ["--find-renames", "-l0", "--diff-filter=R", "--name-status"]
    # Commit by commit, so that a file stays exempt when it is edited after its move.
    history = git("log", "--reverse", "--format=", *renames, f"{BASE}..HEAD")
    for line in filter(None, history + git("diff", *renames, "HEAD")):
        _, old, new = line.split("\t")
        if old in exempt:
            exempt.add(new)
    present = git("ls-files", "--cached", "--others", "--exclude-standard")
    return sorted(path for path in set(present) - exempt if Path(path).is_file())


def language(path: str) -> str:
    """The file's suffix; for a file without one, the suffix that its first lines imply."""
    if suffix := Path(path).suffix:
        return ".js" if suffix in (".cjs", ".mjs") else suffix
    with open(path, "rb") as file:
        head = file.read(200)
    if re.match(rb"#!.*python", head):
        return ".py"
    if re.match(rb"#!.*\bnode\b", head):
        return ".js"
    if re.match(rb"#!.*\b(ba)?sh\b", head) or b"# shellcheck shell=" in head:
        return ".sh"
    return ""


def failure(done: subprocess.CompletedProcess[str]) -> str:
    if done.returncode == 0:
        return ""
    return done.stdout + done.stderr or f"exit code {done.returncode}"


def tool(name: str) -> str:
    """The pinned version if micromamba can install it, or else the program in PATH."""
    if shutil.which("micromamba"):
        pin = f"{name}={VERSIONS[name]}"
        home = installer.Installer(installer.cache("lint-tools")).install(name, pin, lambda path: [
            "micromamba", "create", "--yes", "--quiet", "--prefix", path, "--override-channels",
            "--channel", "conda-forge", pin])
        return str(home / "bin" / name)
    if found := shutil.which(name):
        return found
    raise MissingTool(f"install micromamba, or put {name} {VERSIONS[name]} into PATH")


def rustfmt(files: list[str]) -> str:
    done = run("cargo", "fmt", "--all", "--check", "--", "--files-with-diff")
    listed = {Path(line).resolve() for line in done.stdout.splitlines()}
    if not listed:
        return failure(done)
    return "".join(f"{path}: run cargo fmt\n" for path in files if Path(path).resolve() in listed)


def clippy(files: list[str]) -> str:
    # scripts/test compiles with clippy, and passes on what Cargo printed.
    if messages := os.environ.get("CLIPPY_MESSAGES"):
        return findings_in(Path(messages).read_text(), files)
    # Lints are capped so that a denied lint in an exempt file does not stop the run.
    flags = ["--quiet", "--all-targets", "--message-format=json", "--", "--cap-lints=warn"]
    done = run("cargo", "clippy", "--workspace", *flags)
    return findings_in(done.stdout, files) + (done.stderr if done.returncode != 0 else "")


def findings_in(messages: str, files: list[str]) -> str:
    findings = set()
    for line in messages.splitlines():
        if message := json.loads(line).get("message"):
            paths = {span["file_name"] for span in message["spans"] if span["is_primary"]}
            if message["level"] == "error" or not paths.isdisjoint(files):
                findings.add(message["rendered"])
    return "".join(sorted(findings))


def ruff(files: list[str]) -> str:
    return failure(run("ruff", "check", "--no-cache", *files))


def mypy(files: list[str]) -> str:
    flags = ["--strict", "--follow-imports=silent", "--scripts-are-modules"]
    return failure(run("mypy", *flags, "--cache-dir=target/lint/mypy", *files))


def vet(files: list[str]) -> str:
    findings = ""
    for package in sorted({Path(path).parent for path in files}):
        names = {Path(path).name for path in files if Path(path).parent == package}
        for line in failure(run("go", "vet", ".", cwd=package)).splitlines():
            place = re.match(r"(?:\./)?([^:\s]+\.go):\d+", line)
            is_progress = line.startswith(("#", "go: downloading"))
            if not is_progress and (place is None or place[1] in names):
                findings += f"{package}: {line}\n"
    return findings


def javac(files: list[str]) -> str:
    flags = ["-Xlint:all,-options,-classfile,-path", "-Werror", "-d", "target/lint/classes"]
    class_path = f"{sql.format_class_path()}:{sql.for_javac(sql.install_flink())}"
    return failure(run(*installer.JAVAC, *flags, "-cp", class_path, *files))


def shellcheck(files: list[str]) -> str:
    return failure(run("shellcheck", "--external-sources", "--source-path=SCRIPTDIR", *files))


def eslint(files: list[str]) -> str:
    own = [path for path in files if Path(path).resolve().parent != vendor.VENDOR]
    flags = ["--config=scripts/lib/js/eslint.config.cjs", "--max-warnings=0"]
    return failure(run("eslint", *flags, *own))


def tsc(_files: list[str]) -> str:
    return failure(run("tsc", "--project", "server/services/console", "--pretty", "false"))


def vendored(_files: list[str]) -> str:
    remedy = "differs from the pinned packages: delete it, and run python3 scripts/lib/vendor.py"
    return "".join(f"{vendor.VENDOR / name} {remedy}\n" for name in vendor.differences())


def cargo_deny(*checks: str) -> str:
    return failure(run(tool("cargo-deny"), "--workspace", "--locked", "check", *checks))


def deny(_files: list[str]) -> str:
    return cargo_deny("licenses", "bans", "sources")


def advisories(_files: list[str]) -> str:
    return cargo_deny("advisories")


def actionlint(files: list[str]) -> str:
    return failure(run(tool("actionlint"), "-no-color", *files))


# Each linter's language, and the function that returns its findings.
LINTERS: dict[str, tuple[str, Callable[[list[str]], str]]] = {
    "rustfmt": (".rs", rustfmt),
    "clippy": (".rs", clippy),
    "ruff": (".py", ruff),
    "mypy": (".py", mypy),
    "vet": (".go", vet),
    "javac": (".java", javac),
    "shellcheck": (".sh", shellcheck),
    "eslint": (".js", eslint),
    "tsc": (".js", tsc),
    "vendor": (".js", vendored),
    "deny": (".toml", deny),
    "advisories": (".toml", advisories),
    "actionlint": (".yml", actionlint),
}


def files_of(name: str, languages: dict[str, str]) -> list[str]:
    files = [path for path, found in languages.items() if found == LINTERS[name][0]]
    if name == "javac":
        # Other Java tests have class paths of their own.
        return [path for path in files if "flink" in Path(path).parts]
    if name == "mypy":
        return [path for path in files if "tests" not in Path(path).parts]
    if name in ("tsc", "vendor"):
        folder = vendor.VENDOR if name == "vendor" else vendor.VENDOR.parent
        return [path for path in files if Path(path).resolve().is_relative_to(folder)]
    if name in ("deny", "advisories"):
        return ["Cargo.lock"]
    if name == "actionlint":
        return [path for path in files if path.startswith(".github/workflows/")]
    return files


def install() -> int:
    """A linter that cannot be installed fails or is skipped when it runs."""
    with contextlib.suppress(installer.InstallError, MissingTool):
        sql.format_class_path()
        sql.install_flink()
        for name in VERSIONS:
            tool(name)
    return 0


def main(names: list[str]) -> int:
    if names == ["install"]:
        return install()
    if unknown := set(names) - set(LINTERS):
        print(f"unknown: {', '.join(sorted(unknown))}; use {', '.join(LINTERS)}", file=sys.stderr)
        return 2
    if run("git", "cat-file", "-e", BASE).returncode != 0:
        print(f"skipped lint: commit {BASE} is not in this checkout; lint needs a full clone")
        print(f"0 passed, 0 failed, {len(names)} skipped")
        return 0
    languages = {path: language(path) for path in new_files()}
    passed = failed = skipped = 0
    for name in names:
        if not (files := files_of(name, languages)):
            print(f"lint/{name}: no new files")
            continue
        try:
            findings = LINTERS[name][1](files)
        except installer.InstallError as error:
            findings = str(error)
        except MissingTool as remedy:
            print(f"skipped lint/{name}: {remedy}", flush=True)
            skipped += 1
            continue
        if findings:
            print(f"FAILED lint/{name}:\n{findings}", flush=True)
            failed += 1
        else:
            print(f"ok lint/{name} ({len(files)} files)", flush=True)
            passed += 1
    print(f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else ""))
    # A linter that was asked for by name must have run.
    return 1 if failed or (skipped and sys.argv[1:]) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:] or [name for name in LINTERS if name not in ON_REQUEST]))
