"""Client telemetry (KIP-714), from real clients to an HTTP server that decodes it with OpenTelemetry's own classes."""
import gzip
import http.server
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator

import confluent_kafka
import lz4.frame
import messages
import pytest
import raw
import snappy
import zstandard
from conftest import KIND
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import (
    ExportMetricsServiceRequest,
)
from opentelemetry.proto.metrics.v1.metrics_pb2 import (
    AGGREGATION_TEMPORALITY_DELTA,
    Metric,
    MetricsData,
)
from scripts import MAIN_CLASSES

from broker import Broker, free_port, java

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka needs a plugin to export client metrics")

AUTHORIZATION = "Bearer collector-secret"
PREFIX = "org.apache.kafka.producer."
CLIENT_METRICS_RESOURCE = 16
# In the order of their IDs.
CODECS = [bytes, gzip.compress, snappy.compress, lz4.frame.compress, zstandard.compress]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.responsive.wait()
        request = (self.path, self.headers["Content-Type"], self.headers["Authorization"])
        status = self.server.status if request == ("/v1/metrics", "application/x-protobuf", AUTHORIZATION) else 400
        for entry in ExportMetricsServiceRequest.FromString(body).resource_metrics:
            attributes = {pair.key: pair.value.string_value for pair in entry.resource.attributes}
            assert len(attributes) == len(entry.resource.attributes), "an attribute is repeated"
            self.server.received.extend([(attributes, m) for scope in entry.scope_metrics for m in scope.metrics])
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()


class Collector(http.server.ThreadingHTTPServer):
    """An OTLP/HTTP receiver, and the broker that forwards to it."""

    def __init__(self, own_broker: Callable[..., Broker]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.received: list[tuple[dict[str, str], Metric]] = []
        self.status, self.responsive, self.http = 200, threading.Event(), f"127.0.0.1:{free_port()}"
        self.responsive.set()
        self.broker = own_broker({"telemetry.otlp.endpoint": f"http://127.0.0.1:{self.server_port}",
                                  "telemetry.otlp.authorization": AUTHORIZATION, "http.listener": self.http})

    def subscribe(self, prefix: str) -> None:
        configs = {"metrics": prefix, "interval.ms": "200", "match": "client_id=orders-.*"}
        resource = {"ResourceType": CLIENT_METRICS_RESOURCE, "ResourceName": "orders",
                    "Configs": [{"Name": name, "Value": value} for name, value in configs.items()]}
        with raw.Conn(self.broker) as conn:
            assert messages.error_codes(messages.call(conn, "IncrementalAlterConfigs", Resources=[resource])) == [0]

    def push(self, metrics: bytes, codec: int = 0) -> None:
        with raw.Conn(self.broker) as conn:
            subscription = messages.call(conn, "GetTelemetrySubscriptions")
            ids = {name: subscription[name] for name in ("ClientInstanceId", "SubscriptionId")}
            assert messages.call(conn, "PushTelemetry", CompressionType=codec, Metrics=metrics, **ids)["ErrorCode"] == 0

    def count(self, outcome: str) -> float:
        """The broker's counter of forwarded pushes, or of those that it has dropped for a reason."""
        name = "forwarded_total" if outcome == "forwarded" else f'dropped_total{{reason="{outcome}"}}'
        with urllib.request.urlopen(f"http://{self.http}/metrics", timeout=30) as page:
            return float(page.read().decode().split(f"\nkqd_telemetry_{name} ")[1].split()[0])

    def wait(self, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + 90
        while not condition():
            assert time.monotonic() < deadline, self.broker.tail()
            time.sleep(0.05)


@pytest.fixture
def collector(own_broker: Callable[..., Broker]) -> Iterator[Collector]:
    with Collector(own_broker) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server
        server.responsive.set()
        server.shutdown()


def payload(name: str) -> bytes:
    """One metric, from a client that claims to be another user."""
    attributes = [{"key": key, "value": {"string_value": value}}
                  for key, value in {"principal": "User:admin", "group_id": "g"}.items()]
    entry = {"resource": {"attributes": attributes}, "scope_metrics": [{"metrics": [{"name": name}]}]}
    return MetricsData(resource_metrics=[entry]).SerializeToString()


def check_producer(collector: Collector, software: str) -> None:
    """The running producer pushes what is subscribed, and follows a change under the same instance ID."""
    total = PREFIX + "connection.creation.total"
    collector.wait(lambda: sum(metric.name == total for _, metric in collector.received) >= 2)
    assert all(metric.name.startswith(total) for _, metric in collector.received)
    attributes, metric = collector.received[0]
    assert metric.sum.aggregation_temporality == AGGREGATION_TEMPORALITY_DELTA
    assert attributes.items() >= {"client_id": "orders-1", "client_software_name": software, "broker_id": "1",
                                  "client_source_address": "127.0.0.1", "principal": "User:ANONYMOUS"}.items()
    assert attributes["client_software_version"][0].isdigit() and int(attributes["client_source_port"]) > 0
    collector.subscribe("*")
    collector.wait(lambda: any(metric.name == PREFIX + "connection.creation.rate" for _, metric in collector.received))
    assert len({attributes["client_instance_id"] for attributes, _ in collector.received}) == 1
    assert collector.count("invalid") == collector.count("collector_error") == 0


def test_the_java_clients_metrics_reach_the_collector(collector):
    collector.subscribe(PREFIX + "connection.creation.total")
    command = java("256m", MAIN_CLASSES["kafka-console-producer.sh"], "--bootstrap-server", collector.broker.bootstrap,
                   "--topic", "orders", "--command-property", "client.id=orders-1")
    with subprocess.Popen(command, stdin=subprocess.PIPE) as producer:
        try:
            check_producer(collector, "apache-kafka-java")
        finally:
            producer.kill()


def test_librdkafkas_metrics_reach_the_collector(collector):
    collector.subscribe(PREFIX + "connection.creation.total")
    with confluent_kafka.Producer({"bootstrap.servers": collector.broker.bootstrap, "client.id": "orders-1"}) as producer:
        producer.produce("orders", b"1")
        assert producer.flush(60) == 0
        check_producer(collector, "confluent-kafka-python")


def test_every_codec_is_read_up_to_the_limit_and_the_broker_names_the_principal(collector):
    for codec, compress in enumerate(CODECS):
        collector.push(b"\xff not metrics", codec)
        if codec:
            collector.push(compress(payload("x" * (16 << 20))), codec)
        collector.push(compress(payload(str(codec))), codec)
    collector.wait(lambda: (collector.count("forwarded"), collector.count("invalid")) == (5, 9))
    received = [(metric.name, labels["principal"], labels["group_id"]) for labels, metric in collector.received]
    assert sorted(received) == [(name, "User:ANONYMOUS", "g") for name in "01234"]


def test_a_failing_or_stuck_collector_costs_only_metrics(collector):
    collector.status = 503
    collector.push(payload("refused"))
    collector.wait(lambda: collector.count("collector_error") == 1)
    collector.wait(lambda: "HTTP status 503" in collector.broker.output.read_text())
    collector.status = 200
    collector.responsive.clear()
    for _ in range(60):
        collector.push(payload("x" * 1_000_000))
    assert collector.count("queue_full") > 0
    collector.responsive.set()
    collector.wait(lambda: sum(map(collector.count, ["forwarded", "queue_full", "collector_error"])) == 61)
    collector.push(payload("y" * 1_000_000))
    collector.wait(lambda: collector.received[-1][1].name.startswith("y"))
    assert "collector-secret" not in collector.broker.output.read_text()
