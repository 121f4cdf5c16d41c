"""Runs the shell blocks of the README and the guides, and checks the links of all pages."""

import contextlib
import os
import re
import shlex
import subprocess
import textwrap
from pathlib import Path

import pytest

from tests.clients.suite.report import expect
from tests.cluster.logs import last_lines

from . import install
from .machine import Link, private_namespaces
from .processes import spawn

ROOT = Path(__file__).resolve().parents[2]
GUIDES = [ROOT / "README.md", *sorted((ROOT / "docs").glob("[a-z]*.md"))]
HOSTS = ("n1", "n2", "n3", "n4")
DEADLINE_S = 900
STEP = re.compile(r"```sh\n(?P<block>.*?) *```|<!-- test: (?P<hidden>.*?) -->", re.S)
NOT_RUN = "# Not run: "


def prose(page: Path) -> str:
    return re.sub(r"```.*?```", "", page.read_text(), flags=re.S)


def exists(file: Path, anchor: str) -> bool:
    if not (anchor and file.exists()):
        return file.exists()
    titles = re.findall(r"^#+ (.*)", prose(file), re.M)
    return anchor in (re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in titles)


def sources() -> list[Path]:
    found = [file for file in ROOT.iterdir() if file.is_file()]
    for top in ("bench", "docs", "engine", "integrations", "packaging", "scripts", "server",
                "tests", "tuning"):
        for directory, folders, names in os.walk(ROOT / top):
            folders[:] = [name for name in folders if name[0] not in "._" and name != "target"]
            found += [Path(directory, name) for name in names]
    return [file for file in found if file.is_file() and not file.is_symlink()]


def test_links() -> None:
    """Links between pages, and the pages that code and messages name."""
    broken = []
    for file in sources():
        if file.suffix == ".md":
            base, links = file.parent, re.findall(r"\]\(([^):*\s]+)\)", prose(file))
        else:
            text = file.read_text(errors="replace")
            base, links = ROOT, re.findall(r"(?<!\w/)\bdocs/[\w/-]+\.md(?:#[\w-]+)?", text)
        for link in links:
            path, _, anchor = link.partition("#")
            if not exists(base / path if path else file, anchor):
                broken.append(f"{file.relative_to(ROOT)}: {link}")
    assert not broken, ", ".join(broken)


def test_index() -> None:
    docs = ROOT / "docs"
    index = (docs / "README.md").read_text()
    pages = [str(page.relative_to(docs)) for page in docs.rglob("[a-z]*.md")]
    expect([page for page in pages if f"]({page})" not in index], [], "pages that the index lacks")


def test_flags(binary: Path) -> None:
    """A block that is not run must still name commands and flags that exist."""
    for page in GUIDES:
        for block, _ in STEP.findall(page.read_text().replace("\\\n", "")):
            for line in re.findall(r"^ *corelog (.*)", block if NOT_RUN in block else "", re.M):
                done = subprocess.run([binary, *shlex.split(line, comments=True), "--help"],
                                      capture_output=True, text=True, check=False)
                expect(done.returncode, 0, f"{page.name}: corelog {line}: {done.stderr}")


def script(text: str) -> str:
    steps = []
    for indented, hidden in STEP.findall(text):
        block = textwrap.dedent(indented)
        if hidden.startswith("section "):
            _, page, title = shlex.split(hidden)
            _, rest = (ROOT / "docs" / page).read_text().split(f"## {title}\n")
            steps.append(script(rest.split("\n##")[0]))
        elif NOT_RUN in block:
            continue
        elif block.startswith("# On "):
            hosts = re.findall(r"\bn\d\b", block.splitlines()[0])
            assert hosts, f"no machine is named in {block}"
            steps += [f"on {host} {shlex.quote(block)}" for host in hosts]
        else:
            steps.append(block or hidden)
    return "\n".join(steps)


@pytest.mark.parametrize("page", [page for page in GUIDES if script(page.read_text())],
                         ids=lambda page: page.stem)
def test_page(page: Path, binary: Path, tmp_path: Path) -> None:
    install("kcat")
    with private_namespaces(), contextlib.ExitStack() as stack:
        hosts = ["127.0.0.1 localhost\n"]
        for host in HOSTS:
            link = stack.enter_context(contextlib.closing(Link(tmp_path / f"{host}.net")))
            hosts.append(f"{link.host} {host}\n")
        (tmp_path / "hosts").write_text("".join(hosts))
        log = stack.enter_context(open(tmp_path / "log", "w"))
        # The end of the PID namespace ends every node.
        shell = spawn(
            ["unshare", "--mount", "--pid", "--kill-child", "--mount-proc",
             "bash", Path(__file__).with_name("manual.sh"), binary, script(page.read_text())],
            env={"PATH": os.environ["PATH"], "SITE": str(tmp_path), "ROOT": str(ROOT)},
            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        with contextlib.suppress(subprocess.TimeoutExpired):
            shell.wait(DEADLINE_S)
        shell.kill()
    logs = [tmp_path / "log", *sorted(tmp_path.glob("n?/log"))]
    assert shell.wait() == 0, "\n".join(map(last_lines, logs))
