"""Brokers that the suite starts itself, on loopback."""

import contextlib
import pathlib
import shutil
import socket
import subprocess
import sys
import time

from tests.cluster.logs import last_lines, logged
from tests.cluster.ports import free_port

HERE = pathlib.Path(__file__).resolve().parent.parent
START_S = 120
READY = "corelog ready on"
SMALL = ("memory.per.core=128MiB", "journal.file.bytes=8MiB", "journal.files=2",
         "group.initial.rebalance.delay.ms=0")

# `--dev` would take the ports 8080 to 8082.
NO_SERVICES = ("schema.registry.listener=off", "rest.listener=off", "console.listener=off")

# So that what is to leave a log leaves it while a test waits.
CLEANING = ("log.cleaner.backoff.ms=500", "log.retention.check.interval.ms=500",
            "log.segment.delete.delay.ms=500")

# Apache Kafka looks for transactions that are too old every ten seconds unless it is told.
EXPIRING = ("transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",)

# So that a member of the new protocol is missed as soon as one of the classic protocol.
SHORT_SESSIONS = (
    "group.consumer.min.heartbeat.interval.ms=1000", "group.consumer.heartbeat.interval.ms=1000",
    "group.consumer.min.session.timeout.ms=6000", "group.consumer.session.timeout.ms=6000",
    "group.streams.min.heartbeat.interval.ms=1000", "group.streams.heartbeat.interval.ms=1000",
    "group.streams.min.session.timeout.ms=6000", "group.streams.session.timeout.ms=6000")


class Broker:
    """One that may be started again on what it has stored, or on what it had stored a while ago."""

    def __init__(self, name, command, port, data, log):
        self.name, self.command, self.data, self.log = name, command, pathlib.Path(data), log
        self.address = ("127.0.0.1", port)
        self.bootstrap = f"127.0.0.1:{port}"
        self.process = None

    @staticmethod
    def reference(data, log, *settings, paths=()):
        """Apache Kafka; `paths` are its directories below `data`, if it has several."""
        port = free_port()
        settings = CLEANING + EXPIRING + settings
        if paths:
            settings += ("log.dirs=" + ",".join(paths),)
        command = [HERE / "reference/start", str(port), data, *settings]
        return Broker("Apache Kafka", command, port, data, log)

    @staticmethod
    def corelog(binary, data, log, *settings, paths=()):
        """Corelog, small."""
        port = free_port()
        settings = SMALL + CLEANING + NO_SERVICES + settings
        command = [binary, "start", "--dev", "--listen", f"127.0.0.1:{port}"]
        command += ["--data-dir", ",".join(paths) or data]
        command += [part for setting in settings for part in ("--set", setting)]
        return Broker("Corelog", command, port, data, log)

    @staticmethod
    def plain_corelog(binary, data, log, *settings):
        """Corelog with its defaults, but for `settings`."""
        port = free_port()
        command = [binary, "start", "--listen", f"127.0.0.1:{port}", "--data-dir", data]
        command += [part for setting in settings for part in ("--set", setting)]
        return Broker("Corelog", command, port, data, log)

    def start(self):
        with open(self.log, "ab") as log:
            begun = log.tell()
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)
        deadline = time.monotonic() + START_S
        while self.process.poll() is None and time.monotonic() < deadline:
            if self.name != "Corelog" or READY in logged(self.log, begun):
                with contextlib.suppress(OSError), socket.create_connection(self.address):
                    return
            time.sleep(0.02)
        sys.exit(f"{self.name} did not start; {last_lines(self.log)}")

    def stop(self):
        if self.process is not None:
            self.process.terminate()
            self.process.wait()
            self.process = None

    def restart(self):
        self.stop()
        self.start()

    def keep(self):
        """Remembers what is stored now, while nothing is being written."""
        kept = self.data.with_suffix(".kept")
        shutil.rmtree(kept, ignore_errors=True)
        shutil.copytree(self.data, kept)

    def kill(self):
        """Ends at once; what it has handed to the kernel stays."""
        if (status := self.process.poll()) is not None:
            raise AssertionError(f"{self.name} has ended by itself, with status {status}")
        self.process.kill()
        self.process.wait()
        # With io_uring each shard's socket listens for some milliseconds more. One that closes
        # resets a connection, while another may still accept the next. A reset that follows a FIN
        # fails `connect` with EPIPE.
        with contextlib.suppress(ConnectionRefusedError):
            while True:
                with contextlib.suppress(ConnectionResetError, BrokenPipeError):
                    socket.create_connection(self.address).close()

    def crash(self):
        """Ends at once, and what was written since `keep` has not reached the disk."""
        self.kill()
        shutil.rmtree(self.data)
        self.data.with_suffix(".kept").rename(self.data)
        self.start()
