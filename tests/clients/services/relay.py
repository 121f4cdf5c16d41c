"""Passes a broker's connections on, and can hold back one request."""

import contextlib
import queue
import socket
import struct
import threading

WAIT_S = 60


class Relay:
    def __init__(self):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.api, self.left, self.held = None, 0, queue.Queue()

    def start(self, target):
        def accept():
            while True:
                client, _ = self.listener.accept()
                threading.Thread(target=self.serve, args=(client, target), daemon=True).start()

        threading.Thread(target=accept, daemon=True).start()

    def hold(self, api, number):
        """Holds back the request of an API that has this number, counted from 1."""
        self.api, self.left = api, number

    def await_held(self):
        """A function that delivers the held request, and waits for the broker's response."""
        released, answered = self.held.get(timeout=WAIT_S)

        def deliver():
            released.set()
            assert answered.wait(WAIT_S), "the held request has no response"

        return deliver

    def serve(self, client, target):
        with (contextlib.suppress(OSError, struct.error), client,
              socket.create_connection(("127.0.0.1", target)) as broker):
            while True:
                request, released, answered = frame(client), threading.Event(), threading.Event()
                if struct.unpack_from(">h", request, 4)[0] == self.api:
                    self.left -= 1
                    if self.left == 0:
                        self.held.put((released, answered))
                        released.wait()
                broker.sendall(request)
                response = frame(broker)
                answered.set()
                client.sendall(response)


def frame(source):
    size = source.recv(4, socket.MSG_WAITALL)
    return size + source.recv(struct.unpack(">i", size)[0], socket.MSG_WAITALL)
