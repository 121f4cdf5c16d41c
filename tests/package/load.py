"""Every kind of load at once, on a node with one core and 512 MiB."""

import json
import re
import subprocess
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from pathlib import Path

from tests.package.common import wait_until
from tests.package.stack import (
    PUBLISHED,
    Ledger,
    check_services,
    console,
    container,
    has_succeeded,
    request,
)

SECONDS = 180
MEMORY = 512 << 20
OPTIONS = [
    "--cpus=1", f"--memory={MEMORY}", f"--memory-swap={MEMORY}", *PUBLISHED,
    # The clients may not take the node's core.
    "--cpu-shares=65536",
    "--publish=127.0.0.1:8080-8082:8080-8082",
    "--env=CORELOG_CONSOLE_LISTENER=0.0.0.0:8080",
    "--env=CORELOG_SCHEMA_REGISTRY_LISTENER=0.0.0.0:8081",
    "--env=CORELOG_REST_LISTENER=0.0.0.0:8082",
    "--env=CORELOG_SERVICES_ALLOWED_HOSTS=n",
]
# Of corelog-bench. Each is repeated until the end.
KAFKA_LOADS = [
    "produce --topic wide --partitions 2000 --connections 1000 --batch-bytes 16KiB"
    " --follow --consumers 20 --byte-limit 1GiB",
    "produce --topic bulk --partitions 32 --connections 32 --batch-bytes 900KiB --byte-limit 1GiB",
    "produce --topic keyed --partitions 8 --connections 4 --keys 1000000 --record-size 100"
    " --batch-bytes 64KiB --compression zstd --byte-limit 100MiB"
    " --topic-config cleanup.policy=compact --topic-config segment.ms=10000",
    "produce --topic producers --partitions 8 --connections 8 --new-producers --byte-limit 100MiB",
    "fetch --topic bulk --existing --connections 32",
    "groups --topic grouped --partitions 100 --members 1000 --rebalances 3",
    "queue --topic queue --partitions 8 --workers 50 --fill 50MB",
    "transactions --topic transacted --partitions 8 --producers 50",
]


def register(number):
    fields = [{"name": f"f{number}_{index}", "type": "string"} for index in range(2000)]
    schema = json.dumps({"type": "record", "name": "Wide", "fields": fields})
    return request(8081, f"/subjects/s{number % 200}-{number % 7}/versions", {"schema": schema})


def post(_number):
    body = {"records": [{"value": {"text": "x" * 1000}}] * 2000}
    return request(8082, "/topics/rest", body, "application/vnd.kafka.json.v2+json")


def read(_number):
    return request(8082, "/topics/bulk/records?max_records=5000")


def browse(number):
    commands = ["cluster status", "topic list", "topic describe wide", "group list", "schema list",
                "consume bulk --newest 500", "consume wide --newest 100"]
    said = console(8080, *commands[number % len(commands)].split())
    return (200 if has_succeeded(*said) else 503), ""


# With the number of clients.
HTTP_LOADS = {register: 4, post: 16, read: 16, browse: 7}


def cgroup(node, v1, v2):
    """A file of the container's cgroup, by its name in either version."""
    return node.eventually(f"cat /sys/fs/cgroup/{v2 if is_v2() else v1}")


def is_v2():
    return Path("/sys/fs/cgroup/cgroup.controllers").exists()


def repeat(step, first, end):
    """Counts the outcomes. An overloaded node may refuse a request."""
    outcomes = Counter()
    while time.monotonic() < end:
        try:
            status, body = step(first + outcomes.total())
            outcomes[status if status in (200, 503) else f"{status} {body[:150]}"] += 1
        except (OSError, HTTPException) as error:
            outcomes[type(error).__name__] += 1
            time.sleep(1)
    return outcomes


def apply_loads(binaries):
    def bench(words):
        command = [binaries / "corelog-bench", *words.split(), "--seconds=30s"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=1200)
        return done.returncode or 200, done.stderr[-150:]

    steps = [(words, lambda _, words=words: bench(words)) for words in KAFKA_LOADS]
    steps += [(step.__name__, step) for step, count in HTTP_LOADS.items() for _ in range(count)]
    end, totals = time.monotonic() + SECONDS, {name: Counter() for name, _ in steps}
    with ThreadPoolExecutor(len(steps)) as pool:
        jobs = [(name, pool.submit(repeat, step, 1000 * index, end))
                for index, (name, step) in enumerate(steps)]
    for name, job in jobs:
        totals[name] += job.result()
    for name, outcomes in totals.items():
        print(f"  {name[:24]}: {dict(outcomes)}", flush=True)
    return totals


def check_limits(image, binaries, *options):
    with container(*OPTIONS, *options, image=image) as node:
        assert node.ready()
        assert cgroup(node, "memory/memory.limit_in_bytes", "memory.max") == f"{MEMORY}\n"
        assert cgroup(node, "cpu/cpu.cfs_quota_us", "cpu.max").split()[0] == "100000"
        check_services(8080, "before")
        node.eventually("corelog topic create rest --partitions 8 --if-not-exists")
        with Ledger(binaries / "corelog", [9092]) as ledger:
            totals = apply_loads(binaries)
            assert node.inspect()["State"]["Running"], node.inspect()["State"]
            events = cgroup(node, "memory/memory.oom_control", "memory.events")
            assert "oom_kill 0" in events.splitlines(), events
            assert "the process of the services has ended" not in node.log()
            ledger.advances()
        for name, outcomes in totals.items():
            # On a slow disk a producer gives up before its end.
            topic = re.match(r"produce --topic (\w+)", name)
            is_served = topic and node.eventually(f"corelog consume {topic[1]} -n 1 --format %o")
            assert is_served or outcomes[200], f"never served: {name}"
        wait_until(lambda: has_succeeded(*console(8080, "topic", "list")))
        check_services(8080, "after")
        node.stop()
