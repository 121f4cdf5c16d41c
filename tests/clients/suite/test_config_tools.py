"""kafka-configs with brokers, loggers and quotas. What is set changes nothing for other tests."""

from tests.clients.suite.report import eventually
from tests.clients.suite.tools import CONFIGS, contains, refusal

BROKER = "1"


def set_for_a_while(tools, entity, name, value, shown):
    tools.run(CONFIGS, *entity, "--alter", "--add-config", f"{name}={value}")
    try:
        eventually(lambda: shown in tools.run(CONFIGS, *entity, "--describe"), True, shown)
    finally:
        tools.run(CONFIGS, *entity, "--alter", "--delete-config", name)


def test_kafka_configs_of_brokers(tools):
    name, value = "log.segment.delete.delay.ms", 60001
    set_for_a_while(tools, ("--broker", BROKER), name, value,
                    f"{{DYNAMIC_BROKER_CONFIG:{name}={value}, ")
    contains(refusal(tools.run, CONFIGS, "--broker-defaults", "--alter", "--add-config",
                     "log.retention.hours=1"), "InvalidRequestException", "log.retention.hours")


def test_kafka_configs_of_loggers(tools):
    """Which loggers there are differs between brokers."""
    contains(tools.run(CONFIGS, "--broker-logger", BROKER, "--describe"),
             f"configs for broker-logger {BROKER} are:")


def test_kafka_configs_of_clients(tools, name):
    set_for_a_while(tools, ("--user-defaults", "--client", name), "producer_byte_rate", 1024,
                    f"default user-principal, client-id '{name}' are producer_byte_rate=1024.0")
