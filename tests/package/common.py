"""Commands and records for the tests of each way to install."""

import contextlib
import select
import subprocess
import time

DEADLINE = 120
# Enough for a fetch after a restart to be spliced from its segment.
RECORDS = "".join(f"record {number:0100}\n" for number in range(5000))


def run(*command, input="", check=True):
    """Returns the command's output, with its errors."""
    done = subprocess.run(
        command,
        input=input,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=DEADLINE,
    )
    assert not check or done.returncode == 0, f"{command}: {done.returncode}: {done.stdout}"
    return done.stdout


def wait_until(condition, pause_s=0.1):
    deadline = time.monotonic() + DEADLINE
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(pause_s)


def produce(topic, corelog="corelog", address="127.0.0.1:9092"):
    run(corelog, "topic", "create", topic, "--bootstrap", address)
    run(corelog, "produce", topic, "--bootstrap", address, input=RECORDS)
    consume(topic, corelog, address)


def consume(topic, corelog="corelog", address="127.0.0.1:9092"):
    records = run(corelog, "consume", topic, "--bootstrap", address)
    assert records == RECORDS, f"{topic} has {len(records)} bytes: {records[:200]}"


@contextlib.contextmanager
def broker(command, **options):
    """Runs a broker and yields its address. It must stop cleanly."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **options) as process:
        try:
            assert select.select([process.stdout], [], [], DEADLINE)[0], "no ready line"
            line = process.stdout.readline()
            assert line.startswith("corelog ready on "), f"exit code {process.wait(DEADLINE)}"
            yield line.split()[3].rstrip(",")
            process.terminate()
            assert process.wait(DEADLINE) == 0, f"exit code {process.returncode}"
        except Exception as error:
            raise AssertionError(f"the broker's exit code: {process.poll()}") from error
        finally:
            process.kill()
