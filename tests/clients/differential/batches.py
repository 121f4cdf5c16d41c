"""Record batches, right and wrong ones."""

import gzip
import struct
import time

from tests.clients.differential.codec import varint

NOW = int(time.time()) * 1000 - 60_000
GZIP, APPEND_TIME, TRANSACTIONAL, CONTROL = 1, 8, 16, 32


def batch(values=(b"a", b"b"), *, key=b"k", at=NOW, attributes=0, producer=(-1, -1), sequence=-1,
          count=None, offset=0, magic=2, headers=()):
    records = b"".join(record(index, key, value, headers) for index, value in enumerate(values))
    if attributes & 7 == GZIP:
        records = gzip.compress(records, mtime=0)
    last = len(values) - 1
    body = struct.pack(">hiqqqhii", attributes, last, at, at + last, *producer, sequence,
                       len(values) if count is None else count) + records
    return struct.pack(">qiibI", offset, len(body) + 9, -1, magic, crc32c(body)) + body


def record(index, key, value, headers=()):
    parts = (b"\1" if part is None else varint(2 * len(part)) + part for part in (key, value))
    body = b"\0" + varint(2 * index) * 2 + b"".join(parts) + varint(2 * len(headers))
    body += b"".join(varint(2 * len(part)) + part for header in headers for part in header)
    return varint(2 * len(body)) + body


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def split(records):
    """The whole batches as fields. Clients drop a piece of one at the end, and so does this."""
    names = ("Offset Length LeaderEpoch Magic Crc Attributes LastDelta FirstTime MaxTime "
             "ProducerId ProducerEpoch Sequence Count").split()
    while len(records) >= 61:
        fields = dict(zip(names, struct.unpack_from(">qiibIhiqqqhii", records)))
        end = 12 + fields["Length"]
        if end > len(records):
            return
        fields["Crc"] = fields["Crc"] == crc32c(records[21:end])
        if fields["Attributes"] & CONTROL:
            del fields["FirstTime"], fields["MaxTime"]  # by the broker's clock
        yield fields | {"Bytes": records[61:end]}
        records = records[end:]
