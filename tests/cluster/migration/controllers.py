"""Replaces the controllers, and makes an operator's mistakes on the way."""

import shutil
import subprocess
import time

from tests.clients.suite.report import say

from ..admin import ask, require, until
from ..nodes import START_S, CorelogNode, Node
from . import state
from .steps import COMMAND_S, Operator


class Handover:
    """The first controller is the founder, the second gives the copy, and the third joins late."""

    def __init__(self, operator: Operator, to: str) -> None:
        self.operator, self.site, self.admin, self.to = operator, operator.site, operator.admin, to
        self.old, self.new = self.site.controllers, self.site.successors()
        self.copy = self.new[0].directory / "copy"

    def words(self, index: int, founder: int = 0) -> str:
        return (f"migrate controllers --to {self.to} --founder {self.new[founder].id} "
                f"--config {self.new[index].properties} --from {self.old[index].data}"
                + f" --copy {self.copy}" * (index == 0 and self.copy.exists())
                + "".join(f" --skip {one.id}" for one in self.operator.killed))

    def run(self) -> None:
        operator, site, old, new = self.operator, self.site, self.old, self.new
        old[0].stop()
        self.rehearse()
        # Only the copy has this change.
        self.admin.create(f"before-{self.to}", [[node.id for node in site.brokers]])
        operator.state = until(lambda: state.describe(site, self.admin))
        stopped = time.monotonic()
        for node in old[1:]:
            node.kill() if operator.has_faults else node.stop()
        operator.stage.check_logs()
        self.expect_failed(self.words(0), "majority", "current")
        self.write()
        self.resume()
        site.controllers = new
        site.start_all(new[:2])
        operator.revive()
        self.await_brokers()
        say(f"to {self.to}: {time.monotonic() - stopped:.0f} s without an active controller")
        assert operator.run(self.words(0))["state"] == "in_effect"
        operator.run(self.words(2))
        self.expect_fenced(old[2])
        new[2].start()
        for node in new[1:]:
            words = f"cluster add-voter {node.id} --address {node.controller_address}"
            operator.interrupt(f"add voters of {self.to}", words, 0.1)
            operator.run(words)
        operator.check()

    def write(self) -> None:
        operator, directory = self.operator, self.new[0].data
        self.expect_error(f"{self.words(0)} --copy {self.old[1].data}", "was not fenced")
        operator.run(self.words(1))
        self.expect_error(self.words(1, founder=1), "is fenced for the founder")
        assert not directory.exists(), "a refusal has written files"
        shutil.copytree(self.old[1].data, self.copy)
        operator.interrupt(f"migrate to {self.to}", self.words(0), 0.01, directory.exists)
        assert operator.run(self.words(0))["state"] == "written"

    def resume(self) -> None:
        """From the states before the founder's metadata, and before its last file."""
        founder = self.new[0]
        metadata = founder.data / ("quorum" if self.to == "corelog" else "__cluster_metadata-0")
        shutil.rmtree(metadata)
        if self.to == "kafka":
            self.expect_error(self.words(0), "lacks the metadata")
        for _ in range(2):
            (founder.data / "meta.properties").unlink()
            if isinstance(founder, CorelogNode):
                done = subprocess.run(
                    founder.command(), capture_output=True, text=True, check=False, timeout=START_S)
                assert done.returncode == 1 and "interrupted migration" in done.stderr, done.stderr
            self.operator.run(self.words(0))

    def run_and_undo(self) -> None:
        for node in self.old:
            node.stop()
        self.write()
        shutil.rmtree(self.copy)
        for node in self.old[:2]:
            if isinstance(node, CorelogNode):
                (node.data / f"quorum.migrated-to-{self.new[0].id}").rename(node.data / "quorum")
            else:
                meta = node.data / "meta.properties"
                meta.write_text("".join(meta.read_text().splitlines(keepends=True)[:-1]))
        self.site.start_all(self.old)
        self.operator.check()
        self.old[0].stop()
        self.expect_failed(f"{self.words(0)} --dry-run", "directory")
        self.old[0].start()
        # Apache's controller exits with a fault if it is stopped while it loads the log.
        self.operator.check()
        for node in self.new[:2]:
            shutil.rmtree(node.data.parent)

    def rehearse(self) -> None:
        founder, dry_run = self.new[0], f"{self.words(0)} --dry-run"
        assert self.operator.run(dry_run)["state"] == "checked"
        self.expect_failed(self.words(0), "stopped")
        if self.to == "corelog" and self.old[0].id != 1:
            retired = self.site.directory / "broker-1/disk/data"
            self.expect_error(dry_run.replace(str(self.old[0].data), str(retired)), "is no voter")
        settings = founder.settings
        for name, wrong in [
                ("settings", {"authorizer.class.name": ""}),
                ("settings", {"listener.security.protocol.map": "CONTROLLER:SSL"}),
                ("roles", {"node.id": self.site.brokers[0].id}),
                ("directory", {"log.dirs": founder.directory})]:
            founder.settings = settings | wrong
            founder.write_properties()
            self.expect_failed(dry_run, name)
        founder.settings = settings
        founder.write_properties()

    def expect_failed(self, words: str, *names: str) -> None:
        checks = self.operator.run(words, status=1)["checks"]
        failed = {check["name"] for check in checks if check["result"] == "failed"}
        assert failed.issuperset(names), f"corelog {words}: {checks}"

    def expect_error(self, words: str, text: str) -> None:
        command = self.operator.launch(words)
        errors = command.communicate(timeout=COMMAND_S)[1].decode()
        assert command.returncode == 1 and text in errors, f"corelog {words}: {errors}"

    def await_brokers(self) -> None:
        """Until each has the metadata of the new quorum."""
        def attempt() -> None:
            end = self.admin.quorum().high_watermark
            for node in self.site.brokers:
                node.check_running()
                applied = ask(node, "ApiVersions", 4, client_software_name="drill",
                              client_software_version="1").finalized_features_epoch
                require(applied // 10**9 == end // 10**9, f"{node} is at {applied} of {end}")

        until(attempt)

    def expect_fenced(self, node: Node) -> None:
        node.launch()
        if isinstance(node, CorelogNode):
            described = until(
                lambda: ask(node, "DescribeCluster", 1, to_controller=True, endpoint_type=2))
            assert not described.error_code and not described.brokers, f"{node} has {described}"
            node.kill()
        else:
            assert node.await_exit() != 0 and "migrated-to-corelog" in node.output(), node.output()
