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


def unlisted(found, listed):
    """The differences that no entry stands for, and the entries that stand for none."""
    return [
        *(line for line in found if not any(it.fullmatch(line) for it in listed.values())),
        *(f"{entry} (listed, but does not occur)" for entry, pattern in listed.items()
          if not any(map(pattern.fullmatch, found)))]


def expect_none(failures):
    """Shows each in full, so that it can be copied into a list."""
    failures = list(failures)
    assert not failures, "\n".join([f"{len(failures)} failures:", *failures])


def expanded(line):
    braces = re.fullmatch(r"(.*?)\{(.*?)\}(.*)", line)
    if not braces:
        return [line]
    before, choices, rest = braces.groups()
    return [before + choice + after for choice in choices.split(", ") for after in expanded(rest)]
