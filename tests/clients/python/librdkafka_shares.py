"""The operations on share groups of the adapter of librdkafka."""

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

from tests.clients.python.protocol import Unsupported

COMMIT_S = 30


class Shares:
    """Expects `base`, the settings of every client."""

    def __init__(self):
        super().__init__()
        self.workers, self.polled = {}, {}

    def share_open(self, id, group, topics, explicit, exactly, settings=None):
        if exactly:
            raise Unsupported("librdkafka has no share.acquire.mode")
        self.workers[id] = ShareConsumer(self.base | (settings or {}) | {
            "group.id": group, "client.id": id,
            "share.acknowledgement.mode": "explicit" if explicit else "implicit"})
        self.workers[id].subscribe(topics)

    def share_poll(self, id, ms):
        self.polled[id] = list(self.workers[id].poll(ms / 1000))
        for message in self.polled[id]:
            if message.error():
                raise KafkaException(message.error())
        return [[one.partition(), one.offset(), one.delivery_count(), one.key().decode()]
                for one in self.polled[id]]

    def share_acknowledge(self, id, types):
        if "renew" in types:
            raise Unsupported("librdkafka cannot renew a lock")
        for message, name in zip(self.polled.pop(id), types, strict=bool(types)):
            self.workers[id].acknowledge(message, AcknowledgeType[name.upper()])
        results = self.workers[id].commit_sync(COMMIT_S)
        return [where.partition for where, error in results.items() if error is None]

    def share_close(self, id):
        self.workers.pop(id).close()
