"""Requests about metrics of clients. Intervals are so long that none ends meanwhile."""

import uuid

from tests.clients.differential.cases.configs import CLIENT_METRICS, describe
from tests.clients.differential.cases.steps import pairs
from tests.clients.differential.interview import cases


def subscribe(b, name, configs):
    resource = dict(ResourceType=CLIENT_METRICS, ResourceName=name, Configs=pairs(configs))
    b.call("AlterConfigs", 2, Resources=[resource])


@cases("GetTelemetrySubscriptions")
def get_telemetry_subscriptions(b):
    b.vary({})
    known = dict(ClientInstanceId=uuid.uuid4())
    for case, name, configs in (
            ("one", "a", {"metrics": "x.,y.", "interval.ms": "3600000"}),
            ("two", "b", {"metrics": "y., z.", "interval.ms": "200000"}),
            ("all", "b", {"metrics": "*", "match": r"client_source_address=127\..*,client_id=.*"}),
            ("of others", "b", {"metrics": "*", "match": "client_source_address=127,client_id=.*"}),
            ("deleted", "a", {})):
        subscribe(b, name, configs)
        b.ask(case, known)
        b.ask(f"{case}: too soon", known)
        described = b.call("DescribeConfigs", 4, **describe(CLIENT_METRICS, name, None))
        b.note(f"{case}: described", described)
        b.note(f"{case}: listed", b.call("ListConfigResources", 0))


@cases("PushTelemetry")
def push_telemetry(b):
    def subscribed():
        answer = b.call("GetTelemetrySubscriptions", 0)
        return {field: answer[field] for field in ("ClientInstanceId", "SubscriptionId")}

    b.vary(subscribed)
    for case, changes in (("pushed", {}), ("ended", dict(Terminating=True)),
                          ("other id", dict(SubscriptionId=1)), ("codec", dict(CompressionType=5)),
                          ("large", dict(Metrics=bytes(2**20 + 1)))):
        request = subscribed()
        b.ask(case, request | changes)
        b.ask(f"{case}: again", request)
        request = subscribed()
        b.call("PushTelemetry", 0, **request | changes)
        anew = b.call("GetTelemetrySubscriptions", 0, ClientInstanceId=request["ClientInstanceId"])
        b.note(f"{case}: subscribed anew", dict(ErrorCode=anew["ErrorCode"]))
    request = subscribed()
    subscribe(b, "b", {"metrics": "other."})
    b.ask("subscription changed", request)
    subscribe(b, "b", {})
