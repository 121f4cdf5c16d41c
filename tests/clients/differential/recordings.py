"""Apache Kafka's answers, kept in a file: one release gives the same ones to the same cases."""

import hashlib
import json
import warnings
import zipfile
from pathlib import Path

import pytest

from tests.cluster.nodes import NEWEST_KAFKA

HERE = Path(__file__).resolve().parent
# The `source` of Kafka's answers.
RECORDED, LIVE = "recorded", "live"
SOURCES = [RECORDED, pytest.param(LIVE, marks=pytest.mark.matrix)]
# The modules that decide what is asked, and what is kept of an answer.
ASKING = ("batches.py", "brokers.py", "codec.py", "connection.py", "interview.py", "neutral.py",
          "variations.py", "cases/*.py")
ANSWERS = "answers.json"


class Recording:
    """Valid while `inputs`, the release, and the files of ASKING and `patterns` stay the same."""

    def __init__(self, path, inputs, patterns=()):
        self.path = path
        digest = hashlib.sha256(repr((NEWEST_KAFKA, inputs)).encode())
        for pattern in (*ASKING, *patterns):
            for file in sorted(HERE.glob(pattern)):
                digest.update(file.read_bytes())
        self.fingerprint = digest.hexdigest().encode()

    def answers(self, config, source, directory, ask):
        """`ask` runs Kafka, and returns its answers and those files below `directory` that the
        tests read. A recording puts them there, too."""
        if config.getoption("record"):
            answers, files = ask()
            self.write(answers, directory, files)
        elif source == LIVE or not self.is_valid():
            return ask()[0]
        return self.read(directory)

    def is_valid(self):
        with zipfile.ZipFile(self.path) as archive:
            if archive.comment == self.fingerprint:
                return True
        warnings.warn(f"{self.path} is out of date, so Kafka is asked; renew it with --record",
                      stacklevel=1)
        return False

    def write(self, answers, directory, files):
        text = json.dumps(list(answers.items()), default=lambda value: {"hex": value.hex()})
        assert parsed(text) == answers, "JSON has changed an answer"
        with zipfile.ZipFile(self.path, "w", zipfile.ZIP_LZMA) as archive:
            archive.comment = self.fingerprint
            archive.writestr(ANSWERS, text)
            for file in files:
                archive.write(file, file.relative_to(directory))

    def read(self, directory):
        with zipfile.ZipFile(self.path) as archive:
            archive.extractall(directory, set(archive.namelist()) - {ANSWERS})
            return parsed(archive.read(ANSWERS))


def parsed(text):
    def restored(value):
        return bytes.fromhex(value["hex"]) if "hex" in value else value

    return {tuple(key): answer for key, answer in json.loads(text, object_hook=restored)}
