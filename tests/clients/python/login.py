"""The adapters of tests/clients/security, whose logins.py describes the request.

Argument: librdkafka, kcat, kafka-python or aiokafka.
"""

import asyncio
import os
import ssl
import subprocess
import sys
import time
import types

from tests.clients.python.protocol import serve

WAIT_S = 50
# Debian's python3-gssapi: PyPI has no wheel of it.
sys.path.append("/usr/lib/python3/dist-packages")


def librdkafka_settings(login):
    settings = {
        "bootstrap.servers": login.bootstrap,
        "broker.address.family": "v4",
        "security.protocol": login.protocol,
        "ssl.ca.location": login.ca,
        "ssl.certificate.location": login.keystore,
        "ssl.key.location": login.keystore,
        "sasl.mechanism": login.mechanism,
    }
    if login.password:
        settings |= {"sasl.username": login.user, "sasl.password": login.password}
    return {name: value for name, value in settings.items() if value}


def librdkafka(login):
    from confluent_kafka import Consumer, Producer, TopicPartition

    errors, delivered = [], []
    settings = librdkafka_settings(login) | {"error_cb": errors.append}
    if login.token:
        settings["oauth_cb"] = lambda _: (login.token, time.time() + 3600)
    producer = Producer(settings)
    for count in range(login.records):
        time.sleep(login.pause_ms / 1000)
        producer.produce(login.topic, login.value, on_delivery=lambda *it: delivered.append(it))
        while len(delivered) <= count:
            producer.poll(0.05)
            if failure := errors[0] if errors else delivered and delivered[-1][0]:
                producer.purge()
                raise RuntimeError(failure)
    offset = delivered[-1][1].offset()
    consumer = Consumer(settings | {"group.id": login.topic, "enable.auto.commit": False})
    consumer.assign([TopicPartition(login.topic, 0, offset)])
    value = consumer.poll(WAIT_S).value()
    consumer.close()
    return offset, value


def kcat(login):
    settings = librdkafka_settings(login)
    if login.mechanism == "GSSAPI":
        settings["sasl.kerberos.service.name"] = login.service
        settings["sasl.kerberos.min.time.before.relogin"] = 0
    text = "".join(f"{name}={value}\n" for name, value in settings.items())
    config = os.memfd_create("kcat")
    os.write(config, text.encode())

    def run(*arguments, **streams):
        command = ["kcat", "-F", f"/dev/fd/{config}", "-t", login.topic, "-p", "0", *arguments]
        done = subprocess.run(
            command, capture_output=True, timeout=WAIT_S, pass_fds=[config], **streams
        )
        if done.returncode:
            raise RuntimeError(done.stderr.decode())
        return done.stdout

    try:
        run("-P", input=login.value.encode())
        offset, value = run("-C", "-o", "-1", "-c", "1", "-f", "%o %s").split()
    finally:
        os.close(config)
    return int(offset), value


def python_settings(login, token_provider):
    context = ssl.create_default_context(cafile=login.ca) if login.ca else None
    if login.keystore:
        context.load_cert_chain(login.keystore)
    return {
        "bootstrap_servers": login.bootstrap,
        "security_protocol": login.protocol,
        "ssl_context": context,
        "sasl_mechanism": login.mechanism or "PLAIN",
        "sasl_plain_username": login.user,
        "sasl_plain_password": login.password,
        "sasl_kerberos_service_name": login.service,
        "sasl_oauth_token_provider": token_provider,
    }


def kafka_python(login):
    from kafka import KafkaConsumer, KafkaProducer, TopicPartition
    from kafka.net.sasl.oauth import AbstractTokenProvider

    class Provider(AbstractTokenProvider):
        def token(self):
            return login.token

    settings = python_settings(login, Provider())
    if login.is_refused:
        settings["bootstrap_timeout_ms"] = 1_000  # it retries every refusal until then
    producer = KafkaProducer(**settings)
    try:
        for _ in range(login.records):
            time.sleep(login.pause_ms / 1000)
            offset = producer.send(login.topic, login.value.encode()).get(WAIT_S).offset
    finally:
        producer.close(timeout=1)
    consumer, partition = KafkaConsumer(**settings), TopicPartition(login.topic, 0)
    consumer.assign([partition])
    consumer.seek(partition, offset)
    value = next(consumer).value
    consumer.close()
    return offset, value


async def aiokafka(login):
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
    from aiokafka.abc import AbstractTokenProvider

    class Provider(AbstractTokenProvider):
        async def token(self):
            return login.token

    settings = python_settings(login, Provider())
    if login.is_refused:
        settings["request_timeout_ms"] = 1_500  # it waits for that after a refused token
    producer = AIOKafkaProducer(**settings)
    try:
        await producer.start()
        for _ in range(login.records):
            await asyncio.sleep(login.pause_ms / 1000)
            offset = (await producer.send_and_wait(login.topic, login.value.encode())).offset
    finally:
        await producer.stop()
    partition = TopicPartition(login.topic, 0)
    async with AIOKafkaConsumer(**settings) as consumer:
        consumer.assign([partition])
        consumer.seek(partition, offset)
        return offset, (await consumer.getone()).value


CLIENTS = {
    "librdkafka": librdkafka,
    "kcat": kcat,
    "kafka-python": kafka_python,
    "aiokafka": lambda login: asyncio.run(aiokafka(login)),
}


class Adapter:
    def login(self, login):
        login = types.SimpleNamespace(**login)
        offset, value = CLIENTS[sys.argv[1]](login)
        if value != login.value.encode():
            raise RuntimeError("another record was read than was written")
        return offset


if __name__ == "__main__":
    serve(Adapter(), lambda _: None)
