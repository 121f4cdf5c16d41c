"""Reads the lists of known differences; README.md has their format."""

import pathlib
import re

HERE = pathlib.Path(__file__).resolve().parent


def entries(folder=HERE):
    """Each entry, with its braces expanded, and the pattern of the lines that it stands for."""
    found = []
    for name in ("accepted.txt", "defects.txt"):
        for paragraph in filter(None, (folder / name).read_text().split("\n\n")):
            assert paragraph.startswith("# "), f"{name}: no reason for {paragraph}"
            for line in re.sub(r"\n +", " ", paragraph).splitlines():
                found += [] if line.startswith("#") else expanded(line)
    return {entry: re.compile(re.escape(entry).replace(r"\*", "[^|]*")) for entry in found}


def expanded(line):
    braces = re.fullmatch(r"(.*?)\{(.*?)\}(.*)", line)
    if not braces:
        return [line]
    before, choices, rest = braces.groups()
    return [before + choice + after for choice in choices.split(", ") for after in expanded(rest)]
