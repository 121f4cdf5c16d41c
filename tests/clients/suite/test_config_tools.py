"""kafka-configs with brokers, loggers and quotas. What is set changes nothing for other tests."""

from tests.clients.suite.report import eventually, side_by_side
from tests.clients.suite.tools import CONFIGS, contains, refusal

BROKER = "1"


def run_all(report, tools, prefix):
    side_by_side([
        lambda: report.test("tools/kafka-configs-of-brokers", lambda: brokers(tools)),
        lambda: report.test("tools/kafka-configs-of-loggers", lambda: loggers(tools)),
        lambda: report.test("tools/kafka-configs-of-clients", lambda: clients(tools, prefix))])


def set_for_a_while(tools, entity, name, value, shown):
    tools.run(CONFIGS, *entity, "--alter", "--add-config", f"{name}={value}")
    try:
        eventually(lambda: shown in tools.run(CONFIGS, *entity, "--describe"), True, shown)
    finally:
        tools.run(CONFIGS, *entity, "--alter", "--delete-config", name)


def brokers(tools):
    name, value = "log.segment.delete.delay.ms", 60001
    set_for_a_while(tools, ("--broker", BROKER), name, value,
                    f"{{DYNAMIC_BROKER_CONFIG:{name}={value}, ")
    contains(refusal(tools.run, CONFIGS, "--broker-defaults", "--alter", "--add-config",
                     "log.retention.hours=1"), "InvalidRequestException", "log.retention.hours")


def loggers(tools):
    """Which loggers there are differs between brokers."""
    contains(tools.run(CONFIGS, "--broker-logger", BROKER, "--describe"),
             f"configs for broker-logger {BROKER} are:")


def clients(tools, client):
    set_for_a_while(tools, ("--user-defaults", "--client", client), "producer_byte_rate", 1024,
                    f"default user-principal, client-id '{client}' are producer_byte_rate=1024.0")
