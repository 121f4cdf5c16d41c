"""Loopback ports for servers, which tests in several processes never share."""

import collections
import contextlib
import itertools
import random
import socket

# Below the ephemeral range, so that no connection takes the port of a broker that is down, and
# below the ports of the Rust tests.
PORTS = itertools.cycle(random.sample(range(10_000, 20_000, 2), 5_000))
# A socket's name says that its port is taken, also while the server does not listen.
RESERVED: collections.deque[socket.socket] = collections.deque()
MOST_RESERVED = 300


def free_port() -> int:
    """A port that is free, and the next one, too: Kafka's controller takes it."""
    while True:
        port = next(PORTS)
        with contextlib.suppress(OSError), contextlib.ExitStack() as failing:
            name = failing.enter_context(socket.socket(socket.AF_UNIX))
            name.bind(f"\0corelog-test-port-{port}")
            for number in (port, port + 1):
                socket.create_server(("127.0.0.1", number)).close()
            failing.pop_all()
            RESERVED.append(name)
            if len(RESERVED) > MOST_RESERVED:
                RESERVED.popleft().close()
            return port
