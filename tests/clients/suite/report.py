"""Checks and waits that the Python tests share."""

import threading
import time

from tests.clients.python.protocol import KafkaFailure

AT_ONCE = 10
BUSY_AT_ONCE = 4  # of tests that compute more than they wait

checks_timings = False  # set by the option `--timings`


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
