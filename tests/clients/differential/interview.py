"""Puts the cases to one broker and notes its answers."""

import collections

from tests.clients.differential import codec
from tests.clients.differential.connection import Connection
from tests.clients.differential.neutral import Neutral
from tests.clients.differential.variations import UNANSWERED, variations

CASES = []
# Kafka advertises these only with a plug-in, Corelog only with a subscription. Both answer them.
UNADVERTISED = {"GetTelemetrySubscriptions": range(1), "PushTelemetry": range(1)}


def cases(api):
    """The function is called with an `Interview` for each version of `api` that Corelog serves."""
    def register(function):
        CASES.append((api, function))
        return function
    return register


class Interview(Connection):
    def __init__(self, address, directory):
        super().__init__(address)
        self.directory = directory
        self.neutral = Neutral(address[1], directory)
        self.answers = {}  # by API, version and case
        self.ids = {}  # of topics, by name
        self.api, self.version = "", 0
        self.versions = {}  # that are asked, by API
        self.names = collections.Counter()  # by API and version

    def served(self):
        keys = self.send("ApiVersions", 3, ClientSoftwareName="a", ClientSoftwareVersion="1")
        return {codec.api_names()[key["ApiKey"]]: range(key["MinVersion"], key["MaxVersion"] + 1)
                for key in keys["ApiKeys"]} | UNADVERTISED

    def run(self, served):
        for self.api, function in CASES:
            valid = codec.schemas()[self.api + "Request"]["validVersions"]
            for self.version in served[self.api]:
                if codec.within(self.version, valid):
                    function(self)
                else:
                    self.ask("advertised only", {})
        for self.api, versions in served.items():
            self.version = versions[-1]
            frame = codec.request(self.api, self.version, {})
            self.note("cut short", self.exchange(self.api, self.version, frame[:-1]))
            self.version += 1
            self.ask("version too new", {})

    def name(self, word):
        """A new name, the same for both brokers. Reports show only the word."""
        self.names[self.api, self.version] += 1
        return f"{word}--{self.api}-{self.version}-{self.names[self.api, self.version]}"

    def note(self, case, answer):
        key = self.api, self.version, case
        assert key not in self.answers, f"two cases are named {key}"
        self.answers[key] = self.neutral.of(answer)
        return answer

    def ask(self, case, request, **changes):
        return self.note(case, self.call(self.api, self.version, **request | changes))

    def vary(self, request, kept=(), case=""):
        """Asks a valid request and its variations, but not those of the fields in `kept`.

        If it changes something, `request` is a function that prepares a new one each time.
        """
        schema = codec.message(self.api + "Request", self.version)
        prepare = request if callable(request) else lambda: request
        valid = prepare()
        self.ask(case + "valid", valid)
        for label, _ in variations(schema, valid, kept, "?"):
            if (self.api, label) in UNANSWERED:
                continue
            varied = variations(schema, prepare(), kept, self.name("unknown"))
            self.ask(case + label, next(other for each, other in varied if each == label))
