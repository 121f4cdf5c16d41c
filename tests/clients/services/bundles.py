"""Takes and unpacks the bundles of `corelog cluster bundle`."""

import io
import json
import pathlib
import tarfile

from tests.clients.suite.report import expect
from tests.clients.suite.tools import checked

OF_CLUSTER = {"status.txt", "status.json", "settings.json", "topics.json", "activity.json"}
OF_CORELOG = {"version.json", "log.txt", "metrics.txt", "doctor.json"}
OF_NODE = OF_CORELOG | {"settings.json", "apis.json"}


def paths(node_id, names=OF_NODE):
    return {f"nodes/{node_id}/{name}" for name in names}


class Bundle(dict):
    """The text of each file, by its path below the one directory. The index must agree."""

    def __init__(self, archive):
        with tarfile.open(fileobj=io.BytesIO(archive), mode="r:gz") as tar:
            expect({one.mode for one in tar}, {0o600}, "the modes of the files")
            expect(len({one.name.split("/")[0] for one in tar}), 1, "the directories")
            files = {one.name.split("/", 1)[1]: tar.extractfile(one).read() for one in tar}
        super().__init__({path: content.decode() for path, content in files.items()})
        self.index = json.loads(files.pop("index.json"))
        self.missing = self.index["missing"]
        expect({path: len(it) for path, it in files.items()}, self.index["files"], "the files")
        expect(self.index["complete"], not self.missing, f"complete, without {self.missing}")

    @classmethod
    def take(cls, command, directory):
        """Runs the command in a directory. It must print the index, and the file's name."""
        summary = json.loads(checked([*command, "-o", "json"], cwd=directory))
        file = pathlib.Path(directory, summary.pop("file"))
        expect(file.stat().st_mode & 0o777, 0o600, "the mode of the bundle")
        expect(file.stat().st_size, summary.pop("bytes"), "the size of the bundle")
        bundle = cls(file.read_bytes())
        expect(summary, bundle.index, "the summary")
        file.unlink()
        return bundle

    def json(self, path):
        return json.loads(self[path])
