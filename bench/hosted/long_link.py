"""A link with a delay and a capacity, for kernels without netem.

A TUN device returns each packet with its addresses swapped, which changes no checksum. A client of
FAR thus reaches a server on NEAR, and the kernel's TCP sees the whole round trip.
"""

import fcntl
import multiprocessing
import os
import select
import socket
import struct
import time
from collections import deque
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.clients.python.protocol import Unsupported
from tests.cluster.machine import need_private_namespaces, run

# A documentation range (RFC 5737).
NEAR, FAR = "198.51.100.1", "198.51.100.2"
ROUND_TRIP_S, BYTES_PER_S = 0.08, 125e6
# Large packets leave the cores to the servers.
MTU, DEVICE = 60_000, "long"
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000
IPV4_WITHOUT_OPTIONS = 0x45


def relay(device: int, ports: Collection[int]) -> None:
    """Each direction has its own queue, which drops nothing. `ports` are the servers'."""
    queues: list[deque[tuple[float, bytes]]] = [deque(), deque()]
    while True:
        now = time.monotonic()
        for queue in queues:
            while queue and queue[0][0] <= now:
                sent = memoryview(queue.popleft()[1])
                os.writev(device, [sent[:12], sent[16:20], sent[12:16], sent[20:]])
        wait = min((queue[0][0] - now for queue in queues if queue), default=None)
        if select.select([device], [], [], wait)[0]:
            packet = os.read(device, MTU)
            if packet[0] == IPV4_WITHOUT_OPTIONS:
                queue = queues[int.from_bytes(packet[20:22]) in ports]
                first_bit = max(time.monotonic() + ROUND_TRIP_S / 2, queue[-1][0] if queue else 0)
                queue.append((first_bit + len(packet) / BYTES_PER_S, packet))


@contextmanager
def opened(ports: Collection[int]) -> Iterator[None]:
    try:
        need_private_namespaces()
    except Unsupported as why:
        raise AssertionError(f"the long link {why}") from None
    with open("/dev/net/tun", "r+b", buffering=0) as device:
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), IFF_TUN | IFF_NO_PI))
        run("ip", "address", "add", NEAR, "peer", FAR, "dev", DEVICE)
        run("ip", "link", "set", DEVICE, "up", "mtu", str(MTU), "txqueuelen", "10000")
        forking = multiprocessing.get_context("fork")
        process = forking.Process(target=relay, args=(device.fileno(), ports), daemon=True)
        process.start()
        try:
            yield
        finally:
            process.kill()
            process.join()


def plain_tcp(port: int, connections: int, mib: int) -> float:
    """The bytes a second of a download, on connections that are already open."""
    share, block = max(mib // connections, 1), bytes(1 << 20)

    def send(server: socket.socket) -> None:
        with server:
            for _ in range(share):
                server.sendall(block)

    def receive(client: socket.socket) -> int:
        buffer = bytearray(block)
        with client:
            return sum(iter(lambda: client.recv_into(buffer), 0))

    with socket.create_server((NEAR, port)) as listener, \
            ThreadPoolExecutor(2 * connections) as pool:
        clients = list(pool.map(socket.create_connection, [(FAR, port)] * connections))
        servers = [listener.accept()[0] for _ in clients]
        started = time.monotonic()
        pool.map(send, servers)
        received = sum(pool.map(receive, clients))
        assert received == share * connections * len(block), "the download is incomplete"
        return received / (time.monotonic() - started)
