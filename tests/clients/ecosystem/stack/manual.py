"""The named code blocks of docs/reference/ecosystem.md, which are the configurations under test."""

import re

from tests.cluster import CLIENTS


def blocks_of(page):
    return dict(re.findall(r"(?ms)^```\w+ (\S+)\n(.*?)^```", page.read_text()))


BLOCKS = blocks_of(CLIENTS.parents[1] / "docs/reference/ecosystem.md")


def block(name, **values):
    """Its text, with the login spelled out and `values["name"]` for each $NAME."""
    def login(prefix):
        return "\n".join(prefix[1] + line for line in BLOCKS["login"].splitlines())

    text = re.sub(r"(?m)^(.*)\$LOGIN$", login, BLOCKS[name])
    return re.sub(r"\$([A-Z][A-Z0-9_]+)", lambda found: str(values[found[1].lower()]), text)


def settings(properties):
    return dict(line.split("=", 1) for line in properties.splitlines())
