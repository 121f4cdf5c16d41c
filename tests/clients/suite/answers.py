"""Single requests in chosen versions.

Fields are named as in franz-go's `kmsg`; a request lists those that are not the default.
"""

import base64

from tests.clients.suite.report import eventually
from tests.clients.suite.scenarios import await_leaders

FETCH, METADATA, FIND_COORDINATOR, DESCRIBE_GROUPS, SASL_HANDSHAKE = 1, 3, 10, 15, 17
CREATE_TOPICS, INIT_PRODUCER_ID, DESCRIBE_CONFIGS, ALTER_CONFIGS = 19, 22, 32, 33
INCREMENTAL_ALTER_CONFIGS, DESCRIBE_TRANSACTIONS, CONSUMER_GROUP_HEARTBEAT = 44, 65, 68

UNKNOWN_TOPIC_OR_PARTITION, ILLEGAL_SASL_STATE, INVALID_CONFIG = 3, 34, 40
INVALID_REQUEST, GROUP_ID_NOT_FOUND, FETCH_SESSION_ID_NOT_FOUND, UNKNOWN_TOPIC_ID = 42, 69, 70, 100
INVALID_REGULAR_EXPRESSION = 128

ZERO_ID, UNKNOWN_ID = base64.b64encode(bytes(16)).decode(), base64.b64encode(b"?" * 16).decode()
TOPIC = 2
# COORDINATOR_LOAD_IN_PROGRESS to NOT_COORDINATOR, and CONCURRENT_TRANSACTIONS
AGAIN = (14, 15, 16, 51)


class Asker:
    """Asks one broker; `made` makes a topic that it has not made yet."""

    def __init__(self, wire, helper):
        self.wire, self.helper, self.topics = wire, helper, {}

    def ask(self, key, version, **body):
        return self.wire.call("ask", key=key, version=version, body=body)

    def create(self, topic, partitions):
        self.helper.create(topic, partitions)

    def made(self, topic, partitions=1):
        """The id of the topic."""
        if topic not in self.topics:
            self.create(topic, partitions)
            await_leaders(self.helper, topic, partitions)
            found = self.ask(METADATA, 12, Topics=[{"Topic": topic}])["Topics"][0]["TopicID"]
            self.topics[topic] = base64.b64encode(bytes(found)).decode()
        return self.topics[topic]


def persist(ask):
    """Asks until the broker no longer wants to be asked again."""
    answers = []

    def done():
        answers.append(ask())
        return answers[-1]["ErrorCode"] not in AGAIN

    eventually(done, True, "an answer")
    return answers[-1]
