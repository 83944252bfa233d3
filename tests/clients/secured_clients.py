"""Java, confluent-kafka, kafka-python, kcat and kq on a secured listener. Each client produces one record to an empty
topic and consumes it, and raises ClientError at the first error instead of retrying."""
import logging
import subprocess
import tempfile
import time

import confluent_kafka
import identity_provider
import kafka
import stores
from kafka.net.sasl.oauth import AbstractTokenProvider
from scripts import shared_jvm
from secured import (
    OAUTH_MODULE,
    OAUTH_PACKAGE,
    PLAIN_MODULE,
    SCRAM_MODULE,
    TIMEOUT_S,
    properties,
)

from broker import BIN

VALUE = b"a record"


class ClientError(Exception):
    """A client has reported an error."""


def client_properties(login):
    settings = {"security.protocol": login.protocol}
    if login.ca:
        settings |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": stores.path(f"{login.ca}.crt")}
    if login.certificate:
        settings |= {"ssl.keystore.type": "PEM", "ssl.keystore.location": stores.path(f"{login.certificate}.pem")}
    if login.mechanism == "OAUTHBEARER":
        settings |= {
            "sasl.jaas.config": f"{OAUTH_MODULE} required;",
            "sasl.login.callback.handler.class": f"{OAUTH_PACKAGE}.OAuthBearerLoginCallbackHandler",
            "sasl.oauthbearer.token.endpoint.url": identity_provider.url("token"),
            "sasl.oauthbearer.client.credentials.client.id": login.user,
            "sasl.oauthbearer.client.credentials.client.secret": login.secret,
        }
    elif login.mechanism:
        module = PLAIN_MODULE if login.mechanism == "PLAIN" else SCRAM_MODULE
        token = " tokenauth=true" if login.is_token else ""
        settings["sasl.jaas.config"] = f'{module} required username="{login.user}" password="{login.secret}"{token};'
    if login.mechanism:
        settings["sasl.mechanism"] = login.mechanism
    return "".join(f"{name}={value}\n" for name, value in properties(settings).items())


def java_round_trip(address, login, topic, pause_ms=0):
    """With `pause_ms`, the producer sends a second record after that time, for which it must re-authenticate."""
    text = f"bootstrap.servers={address}\n{client_properties(login)}"
    result = shared_jvm().run("RoundTrip", topic, VALUE.decode(), TIMEOUT_S * 1000, pause_ms, stdin=text.encode())
    if result.code:
        raise ClientError("\n".join(line for line in result.err.splitlines() if not line.startswith("\t")))
    return result.out.encode()


def librdkafka_settings(login):
    settings = {"security.protocol": login.protocol}
    if login.ca:
        settings["ssl.ca.location"] = stores.path(f"{login.ca}.crt")
    if login.certificate:
        settings["ssl.certificate.location"] = stores.path(f"{login.certificate}.crt")
        settings["ssl.key.location"] = stores.path(f"{login.certificate}.key")
    if login.mechanism:
        settings["sasl.mechanism"] = login.mechanism
    if login.mechanism not in (None, "OAUTHBEARER"):
        settings |= {"sasl.username": login.user, "sasl.password": login.secret}
    return settings


def confluent_round_trip(address, login, topic, pause_ms=0):
    """With `pause_ms`, the producer sends a second record after that time. A lost connection is an error."""
    errors, deliveries = [], []
    settings = librdkafka_settings(login) | {"bootstrap.servers": address, "error_cb": errors.append}
    if login.mechanism == "OAUTHBEARER":
        settings |= {
            "sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.token.endpoint.url": identity_provider.url("token"),
            "sasl.oauthbearer.client.id": login.user, "sasl.oauthbearer.client.secret": login.secret,
        }

    def poll_until(attempt):
        deadline = time.monotonic() + TIMEOUT_S
        while not (result := attempt()) or errors:
            if errors or time.monotonic() > deadline:
                raise ClientError(errors or "timed out")
        return result

    def send():
        deliveries.clear()
        producer.produce(topic, VALUE, partition=0, on_delivery=lambda error, _: deliveries.append(error))
        poll_until(lambda: (producer.poll(0.01), deliveries)[1])
        if deliveries[0]:
            raise ClientError(deliveries[0])

    producer = confluent_kafka.Producer(settings | {"linger.ms": 0})
    try:
        send()
        if pause_ms:
            time.sleep(pause_ms / 1000)
            send()
    finally:
        producer.purge()
        producer.close()
    consumer = confluent_kafka.Consumer(
        settings | {"group.id": topic, "enable.auto.commit": False, "fetch.wait.max.ms": 10})
    try:
        consumer.assign([confluent_kafka.TopicPartition(topic, 0, 0)])
        (message,) = poll_until(lambda: consumer.consume(1, 0.01))
    finally:
        consumer.close()
    if message.error():
        raise ClientError(message.error())
    return message.value()


class _TokenProvider(AbstractTokenProvider):
    def __init__(self, login):
        self.login = login

    def token(self):
        return self.login.secret


def _end_bootstrap(record):
    """kafka-python only logs why a bootstrap connection failed, and retries. Raising from this filter ends that."""
    if str(record.msg).startswith("Bootstrap connection to"):
        raise kafka.errors.KafkaError(record.getMessage())
    return True


def kafka_python_round_trip(address, login, topic):
    settings = {"bootstrap_servers": address, "security_protocol": login.protocol,
                "bootstrap_timeout_ms": TIMEOUT_S * 1000}
    if login.ca:
        settings["ssl_cafile"] = stores.path(f"{login.ca}.crt")
    if login.certificate:
        settings["ssl_certfile"] = stores.path(f"{login.certificate}.pem")
    if login.mechanism:
        settings |= {"sasl_mechanism": login.mechanism, "sasl_plain_username": login.user,
                     "sasl_plain_password": login.secret, "sasl_oauth_token_provider": _TokenProvider(login)}
    logger = logging.getLogger("kafka.net.manager")
    logger.addFilter(_end_bootstrap)
    try:
        producer = kafka.KafkaProducer(**settings, max_block_ms=TIMEOUT_S * 1000)
        try:
            producer.send(topic, VALUE, partition=0).get(TIMEOUT_S)
        finally:
            producer.close(1)
        consumer = kafka.KafkaConsumer(**settings, consumer_timeout_ms=TIMEOUT_S * 1000, fetch_max_wait_ms=10)
        try:
            partition = kafka.TopicPartition(topic, 0)
            consumer.assign([partition])
            consumer.seek(partition, 0)
            return next(consumer).value
        finally:
            consumer.close()
    except kafka.errors.KafkaError as error:
        raise ClientError(repr(error)) from error
    finally:
        logger.removeFilter(_end_bootstrap)


def kcat_round_trip(address, login, topic):
    """Debian's kcat has no OIDC, so its OAUTHBEARER token is always an unsigned one that it makes itself."""
    settings = librdkafka_settings(login)
    if login.mechanism == "OAUTHBEARER":
        settings |= {"enable.sasl.oauthbearer.unsecure.jwt": "true", "sasl.oauthbearer.config": "principal=alice"}
    command = ["kcat", "-b", address, "-t", topic, "-p", "0", *(f"-X{key}={value}" for key, value in settings.items())]
    for options in (["-P"], ["-C", "-o", "0", "-c", "1", "-f", "%s", "-Xfetch.wait.max.ms=10"]):
        done = subprocess.run([*command, *options], input=VALUE, capture_output=True, timeout=TIMEOUT_S, check=False)
        if done.returncode:
            raise ClientError(done.stderr.decode())
    return done.stdout


def kq_round_trip(address, login, topic):
    """kq reads the Java client's properties file."""
    with tempfile.NamedTemporaryFile("w", suffix=".properties") as file:
        print(client_properties(login), file=file, flush=True)
        common = ["--bootstrap-server", address, "--command-config", file.name, "--topic", topic, "-q"]
        for command in (["console-producer"], ["console-consumer", "-o", "start", "-e"]):
            done = subprocess.run([BIN / "kq", *command, *common], input=VALUE + b"\n", capture_output=True,
                                  timeout=TIMEOUT_S, check=False, env={"HOME": "/nonexistent"})
            if done.returncode:
                raise ClientError(f"exit status {done.returncode}: {done.stderr.decode()}")
    return done.stdout.removesuffix(b"\n")


ROUND_TRIPS = {"java": java_round_trip, "confluent-kafka": confluent_round_trip,
               "kafka-python": kafka_python_round_trip, "kcat": kcat_round_trip, "kq": kq_round_trip}
