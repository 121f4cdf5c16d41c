"""A node with a console and many topics; Chromium; and the replay of the pages' polls."""

import http.client
import json
import select
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from tests.cluster.admin import GROUP, ask, connect, require, until
from tests.cluster.ports import free_port
from tests.cluster.records import produce

from .servers import HOST, TIMEOUT_S, Corelog

CREATED_AT_ONCE, FILL_CONNECTIONS = 1000, 8


class Console(Corelog):
    def __init__(self, directory: Path, binary: Path) -> None:
        super().__init__(directory, binary, has_services=False)
        self.console_port = free_port()
        self.url = f"http://{HOST}:{self.console_port}"
        self.settings["console.listener"] = f"{HOST}:{self.console_port}"

    def fill(self, topics: int, groups: int) -> None:
        """Topics of one partition. Each group lags by the one record of a topic of its own."""
        for first in range(0, topics, CREATED_AT_ONCE):
            batch = [{"name": topic_name(n), "num_partitions": 1, "replication_factor": 1}
                     for n in range(first, min(first + CREATED_AT_ONCE, topics))]
            response = ask(self, "CreateTopics", 7, seconds=TIMEOUT_S, topics=batch,
                           timeout_ms=1000 * TIMEOUT_S)
            assert not any(one.error_code for one in response.topics), "a topic is not created"
        ask(self, "FindCoordinator", 3, key="any", key_type=GROUP)
        with ThreadPoolExecutor(FILL_CONNECTIONS) as pool:
            list(pool.map(lambda n: until(partial(self.add_group, n, n % topics)), range(groups)))

    def add_group(self, number: int, topic_number: int) -> None:
        topic, offsets = topic_name(topic_number), [{"partition_index": 0, "committed_offset": 0}]
        with connect(self) as connection:
            response = ask(self, "OffsetCommit", 8, over=connection, group_id=group_name(number),
                           generation_id_or_member_epoch=-1,
                           topics=[{"name": topic, "partitions": offsets}])
            require(response.topics[0].partitions[0].error_code == 0, str(response))
            response = produce(self, topic, 100, connection)
            require(response.responses[0].partition_responses[0].error_code == 0, str(response))


def topic_name(number: int) -> str:
    return f"topic-{number:05}"


def group_name(number: int) -> str:
    return f"group-{number:05}"


class Browser:
    """Calls the functions of browser.mjs."""

    def __init__(self, node: Console) -> None:
        command = ["node", str(Path(__file__).with_name("browser.mjs")), node.url]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        text=True)

    def __call__(self, function: str, **arguments: object) -> Any:
        assert self.process.stdin and self.process.stdout
        print(json.dumps([function, arguments]), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        assert line, f"the browser has failed in {function} {arguments}"
        return json.loads(line)

    def close(self) -> None:
        self.process.communicate()


@dataclass(frozen=True)
class Poll:
    """A command that a page has sent at the time `at`. Without a period it is a live stream."""

    args: list[str]
    at: int
    period_ms: int | None

    def send(self, connection: http.client.HTTPConnection) -> http.client.HTTPResponse:
        """`--since` reaches as far back as in the recording."""
        def current(word: str) -> str:
            name, _, value = word.partition("=")
            if name != "--since" or value == "0":
                return word
            return f"{name}={int(value) + time.time_ns() // 10**6 - self.at}"

        body = json.dumps({"args": list(map(current, self.args)), "is_background": True})
        connection.request("POST", "/api/command", body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        assert response.status == 200, f"{self.args}: {response.status} {response.read()!r}"
        return response


class Replay:
    """Makes the polls of open pages. Their clock stops between two uses of `running`."""

    def __init__(self, node: Console, polls: Sequence[Poll]) -> None:
        self.node, self.polls = node, polls
        # People open their pages at different times.
        self.due_s = [(poll.period_ms or 0) / 1e3 * (0.618 * n % 1) for n, poll in enumerate(polls)]

    @contextmanager
    def running(self) -> Iterator[None]:
        started, has_ended = time.monotonic(), threading.Event()
        with ThreadPoolExecutor(len(self.polls)) as pool:
            repeats = [pool.submit(self.repeat, n, started, has_ended)
                       for n in range(len(self.polls))]
            try:
                yield
            finally:
                has_ended.set()
                elapsed = time.monotonic() - started
        for one in repeats:
            one.result()
        self.due_s = [due - elapsed for due in self.due_s]

    def repeat(self, index: int, started: float, has_ended: threading.Event) -> None:
        poll = self.polls[index]
        connection = http.client.HTTPConnection(HOST, self.node.console_port, timeout=TIMEOUT_S)
        with closing(connection):
            if poll.period_ms is None:
                with poll.send(connection):
                    while not has_ended.is_set():
                        if select.select([connection.sock], [], [], 0.2)[0]:
                            data = connection.sock.recv(1 << 20)
                            assert data and b'{"exit":' not in data, f"{poll.args}: {data[-99:]!r}"
                return
            while not has_ended.wait(started + self.due_s[index] - time.monotonic()):
                last = poll.send(connection).read().rstrip().rpartition(b"\n")[2]
                assert json.loads(last)["exit"] in (0, 10), f"{poll.args}: {last!r}"
                # Like a page, it has one request at a time, and makes up for none.
                self.due_s[index] = max(self.due_s[index] + poll.period_ms / 1e3,
                                        time.monotonic() - started)
