"""librdkafka as the client of a container, and the certificates for it."""
import contextlib

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient
from image import run

from engine import TIMEOUT_S, eventually

QUICK = {"retry.backoff.ms": 10, "reconnect.backoff.ms": 20, "reconnect.backoff.max.ms": 200, "broker.address.ttl": 0,
         "socket.connection.setup.timeout.ms": 1000, "log_level": 0}


def metadata(servers, settings=None):
    client = AdminClient({"bootstrap.servers": servers, **QUICK, **(settings or {})})
    return client.list_topics(timeout=TIMEOUT_S)


def produce(servers, values, settings=None, topic="orders"):
    errors = []
    producer = Producer({"bootstrap.servers": servers, **QUICK, **(settings or {})})
    # This creates the topic at once, whereas the producer would ask for it up to a second later.
    eventually("the topic exists", lambda: not producer.list_topics(topic, TIMEOUT_S).topics[topic].error)
    # Likewise, a consumer would wait a second after its first request has created this one.
    producer.list_topics("__consumer_offsets", TIMEOUT_S)
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_S)
    assert errors == [None] * len(values)


def consume(servers, count, settings=None, topic="orders"):
    """Reads `count` values in a group, from its committed offsets, and commits."""
    group = {"group.id": "readers", "group.protocol": "consumer", "auto.offset.reset": "earliest",
             "enable.auto.commit": False, "fetch.wait.max.ms": 20}
    values = []
    with contextlib.closing(Consumer({"bootstrap.servers": servers, **QUICK, **group, **(settings or {})})) as consumer:
        consumer.subscribe([topic])

        def has_all():
            values.extend(record.value().decode() for record in consumer.consume(10_000, 0.01) if not record.error())
            return len(values) >= count
        eventually(f"{count} records are consumed", has_all)
        consumer.commit(asynchronous=False)
    return values


def assert_works(servers, settings=None):
    produce(servers, ["one", "two"], settings)
    assert consume(servers, 2, settings) == ["one", "two"]


def certificates(directory, *names):
    """Writes ca.crt, and tls.crt and tls.key for these host names. Returns their contents."""
    request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]
    run(*request, "-subj", "/CN=test CA", "-keyout", "ca.key", "-out", "ca.crt", cwd=directory)
    run(*request, "-subj", "/CN=kq", "-keyout", "tls.key", "-out", "tls.crt", "-CA", "ca.crt", "-CAkey", "ca.key",
        "-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=" + ",".join(f"DNS:{name}" for name in names),
        cwd=directory)
    return {name: (directory / name).read_text() for name in ["ca.crt", "tls.crt", "tls.key"]}
