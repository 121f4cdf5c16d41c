"""Stands before a mirror's source, and can cut its connections or spoil its fetch responses."""

import contextlib
import socket
import struct

from tests.clients.services.relay import Relay, frame

FETCH = 1
# A response with such a value gets a changed record, or claims to have 2 GiB.
CORRUPT, OVERSIZED = b"corrupt-this-batch", b"inflate-this-frame"


class FaultyLink(Relay):
    def __init__(self):
        super().__init__()
        self.is_cut = self.spoils = False

    def serve(self, client, target):
        with (contextlib.suppress(OSError, struct.error), client,
              socket.create_connection(("127.0.0.1", target)) as broker):
            while True:
                broker.sendall(request := frame(client))
                response = frame(broker)
                if self.is_cut:
                    return
                if self.spoils and struct.unpack_from(">h", request, 4)[0] == FETCH:
                    response = response.replace(CORRUPT, CORRUPT.upper())
                    if OVERSIZED in response:
                        response = struct.pack(">i", 2**31 - 1) + response[4:]
                client.sendall(response)
