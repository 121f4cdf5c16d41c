"""One line per test, and what decides whether a test passed."""

import collections
import copy
import fnmatch
import socket
import threading
import time
import traceback

from tests.clients.python.protocol import KafkaFailure, Unsupported


class BrokerGone(Exception):
    """The broker accepts no connection any more: the tests that are left would only wait."""


AT_ONCE = 10
BUSY_AT_ONCE = 4  # of tests that compute more than they wait

checks_timings = False  # set by `run --timings`


class Report:
    """Runs tests whose name contains `only`, or one of a list; counts what came of them.

    Threads may share it.
    """

    def __init__(self, only, bootstrap=None):
        self.only = [only] if isinstance(only, str) else only or [""]
        self.address = bootstrap and bootstrap.rsplit(":", 1)
        self.counting = threading.Lock()
        self.counts = collections.Counter()
        self.skips = {}  # why the tests whose name matches a pattern are not run

    def about(self, broker):
        """A report with the same totals, for the tests of another broker."""
        other = copy.copy(self)
        other.address = broker.address
        return other

    def wants(self, name):
        return any(text in name for text in self.only)

    def test(self, name, body):
        if not self.wants(name):
            return
        started = time.monotonic()
        try:
            for pattern, why in self.skips.items():
                if fnmatch.fnmatch(name, pattern):
                    raise Unsupported(why)
            body()
        except Unsupported as error:
            self.count("skipped", f"skipped {name}: {error}")
        except Exception as error:
            why = f"{type(error).__name__}: {' '.join(str(error).split())[:600]}"
            if isinstance(error, OSError):  # its message does not say what was tried
                frames = traceback.extract_tb(error.__traceback__)[1:]
                why += " in " + " > ".join(f"{frame.name}:{frame.lineno}" for frame in frames)
            self.count("failed", f"FAILED {name}: {why}")
            self.need_broker()
        else:
            self.count("passed", f"ok {name} ({time.monotonic() - started:.1f} s)")

    def count(self, outcome, line):
        with self.counting:
            self.counts[outcome] += 1
            say(line)

    def need_broker(self):
        if self.address is None:
            return
        try:
            socket.create_connection(self.address, timeout=5).close()
        except OSError as error:
            raise BrokerGone(f"the broker accepts no connection: {error}")

    def close(self):
        """Prints the totals; the exit status of the suite."""
        passed, failed, skipped = (self.counts[name] for name in ("passed", "failed", "skipped"))
        say(f"{passed} passed, {failed} failed, {skipped} skipped")
        return 1 if failed or not passed else 0


def side_by_side(bodies, at_once=AT_ONCE):
    """Runs them in threads, which do not keep the suite from ending; raises what one raised."""
    free, failures = threading.Semaphore(at_once), []

    def run(body):
        with free:
            try:
                body()
            except BaseException as failure:
                failures.append(failure)

    threads = [threading.Thread(target=run, args=(body,), daemon=True) for body in bodies]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]


def say(line):
    print(f"{line}\n", end="", flush=True)  # one write, so that threads do not mix their lines


def expect(found, wanted, what):
    if found != wanted:
        raise AssertionError(f"{what}: expected {short(wanted)}, found {short(found)}")


def expect_in_time(started, limit_s, what):
    """Checked only with `--timings`: a busy machine must not fail a test."""
    if checks_timings and (took := time.monotonic() - started) > limit_s:
        raise AssertionError(f"{what} took {took:.1f} s, at most {limit_s} s are allowed")


def expect_code(code, call):
    """The client must report Kafka's error `code`."""
    try:
        result = call()
    except KafkaFailure as failure:
        if failure.code != code:
            raise AssertionError(f"expected Kafka error {code}, found {failure}")
    else:
        raise AssertionError(f"expected Kafka error {code}, found success: {short(result)}")


def expect_records(found, sent, first=0):
    """`found` are `sent` byte for byte, in order, at consecutive offsets from `first`."""
    for index, (have, want) in enumerate(zip(found, sent), first):
        expect(have.offset, index, "offset")
        expect((have.key, have.value), (want.key, want.value), f"key and value at {index}")
        expect(have.headers, want.headers, f"headers at {index}")
        if want.timestamp is not None:
            expect(have.timestamp, want.timestamp, f"timestamp at {index}")
    expect(len(found), len(sent), "records read")


def eventually(call, wanted, what, wait_s=60):
    """Metadata may trail an admin request: asks until the answer is `wanted`."""
    started = time.monotonic()
    while (found := call()) != wanted:
        if (waited := time.monotonic() - started) > wait_s:
            expect(found, wanted, what)
        # Many calls start a process, so a long wait asks less often.
        time.sleep(min(max(0.05, waited / 10), 0.3))


def short(value):
    text = repr(value)
    return text if len(text) <= 200 else f"{text[:200]}... ({len(text)} characters)"
