"""Tiered storage on a real S3 server: what clients and operators see while records move to the bucket."""
import contextlib
import json
import urllib.request

import clients
import pytest
import raw
import records
from cluster import Cluster
from confluent_kafka import ShareConsumer
from conftest import KIND, SOAK
from console import running
from s3 import KEY_ID, SECRET, Proxy
from transactional import PARTITIONS, Confluent

from broker import BIN, Broker, free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka needs a plugin")

COUNT = 100_000 if SOAK else 6_000
FAST = {
    "remote.log.manager.task.interval.ms": "100",
    "remote.log.manager.task.retry.backoff.ms": "50",
    "remote.log.manager.task.retry.backoff.max.ms": "200",
    "remote.log.storage.request.timeout.ms": "3000",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.share.heartbeat.interval.ms": "300",
    "group.share.min.heartbeat.interval.ms": "300",
    "group.share.assignment.interval.ms": "0",
}
TIERED = {"remote.storage.enable": "true", "retention.ms": "-1", "local.retention.ms": "200"}
EARLIEST, LATEST, EARLIEST_LOCAL, LATEST_TIERED = -2, -1, -4, -5
OFFSET_OUT_OF_RANGE = 1


@pytest.fixture(scope="module")
def proxy(s3):
    with contextlib.closing(Proxy(s3)) as started:
        yield started


@pytest.fixture(scope="module")
def cluster(proxy, tmp_path_factory):
    ports = {number: free_port() for number in (1, 2, 3)}
    settings = FAST | proxy.settings("tiered") | {"http.listener": lambda number: f"127.0.0.1:{ports[number]}"}
    with contextlib.closing(Cluster("kqd", tmp_path_factory.mktemp("tiered"), settings)) as started:
        started.http_ports = ports
        yield started.start()


def kq(target, *args, stdin=b"", code=0):
    result = clients.kq(target, *map(str, args), stdin=stdin)
    assert result.returncode == code, result
    return result.stdout.decode() + (result.stderr.decode() if code else "")


def create(target, topic, *layout, configs=TIERED):
    kq(target, "topic", "create", topic, "--wait", *layout, *(f"--config={k}={v}" for k, v in configs.items()))


def remote_logs(target, topic):
    return json.loads(kq(target, "topic", "describe", topic, "-o", "json"))["data"].get("remote", [])


def await_offload(cluster, topic, target=None):
    """Waits until the leaders have no record on disk."""
    target = target or cluster
    described = json.loads(kq(target, "topic", "describe", topic, "--section", "offsets", "-o", "json"))
    ends = [row["end"] for row in described["data"]["offsets"]]
    cluster.wait_for(lambda: [log["local_start"] for log in remote_logs(target, topic)] == ends, f"{topic} is offloaded")


def lines(numbers):
    return "".join(f"record-{number}\n" for number in numbers)


def consume(target, topic, start="start"):
    return kq(target, "console-consumer", "-t", topic, "-o", start, "-e")


def connect(cluster, topic):
    return raw.Conn(cluster.seats[cluster.partitions(topic)[0][0]])


def segments(s3, prefix, topic_id):
    """The keys of partition 0's objects other than the manifest."""
    return sorted(key for key in s3.sizes(f"{prefix}/topics/{topic_id}/0") if not key.endswith("/manifest"))


def id_of(target, topic):
    return json.loads(kq(target, "topic", "describe", topic, "-o", "json"))["data"]["summary"][0]["id"]


def get(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=60) as response:
        return response.read().decode()


def metrics(cluster):
    return "".join(get(f"http://127.0.0.1:{port}/metrics") for port in cluster.http_ports.values())


def test_clients_read_and_look_up_records_that_are_only_in_the_bucket(cluster, jvm, topic):
    create(cluster, topic, "-p", 3, "-r", 3, configs=TIERED | {"internal.segment.bytes": "100000"})
    producer = clients.Librdkafka(jvm, COUNT)
    producer.write(cluster, topic, "lz4")
    await_offload(cluster, topic)
    for reader in clients.ALL if SOAK else ["java", "confluent-kafka", "kq"]:
        clients.ALL[reader](jvm, COUNT).read(cluster, topic, records.Checker("full", 3))
    end = len(range(0, COUNT, 3))
    with connect(cluster, topic) as c:
        found = [raw.list_offsets(c, topic, which, 9)[::2] for which in (EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, LATEST)]
        assert found == [(0, 0), (0, end), (0, end - 1), (0, end)]
        for time in (0, records.timestamp(COUNT // 2), records.timestamp(COUNT - 30)):
            offset = next(o for o in range(end) if records.timestamp(3 * o) >= time)
            assert raw.list_offsets(c, topic, time) == (0, records.timestamp(3 * offset), offset)
    for log in remote_logs(cluster, topic):
        assert (log["mode"], log["local_bytes"], log["error"]) == ("tiered", 0, None) and log["remote_bytes"] > 0


def test_aborted_records_in_the_bucket_are_skipped_by_consumers_and_share_groups(cluster, topic):
    create(cluster, topic, "-p", PARTITIONS, "-r", 3)
    client = Confluent(cluster.bootstrap)
    producer = client.producer(topic)
    for name, end in [("kept", producer.commit), ("aborted", producer.abort), ("last", producer.commit)]:
        producer.begin()
        producer.send(topic, *(f"{name}-{i}" for i in range(PARTITIONS)))
        end()
    committed = [f"{name}-{i}" for name in ("kept", "last") for i in range(PARTITIONS)]
    cluster.wait_for(lambda: client.read(topic) == committed, "the markers are written")
    await_offload(cluster, topic)
    assert client.read(topic) == committed
    assert client.read(topic, "read_uncommitted") == [f"aborted-{i}" for i in range(PARTITIONS)] + committed

    kq(cluster, "config", "set", "group", topic, "share.auto.offset.reset=earliest", "share.isolation.level=read_committed")
    values = []
    with ShareConsumer({"bootstrap.servers": cluster.bootstrap, "group.id": topic, "fetch.wait.max.ms": 100}) as consumer:
        consumer.subscribe([topic])

        def has_all():
            values.extend(message.value().decode() for message in consumer.poll(0.2))
            return set(values) >= set(committed)
        cluster.wait_for(has_all, "the share group has read the topic")
    assert sorted(values) == committed


def test_a_new_replica_copies_only_the_tail_and_can_lead(cluster, topic):
    create(cluster, topic, "--replica-assignment", "1")
    kq(cluster, "console-producer", "-t", topic, stdin=lines(range(500)).encode())
    await_offload(cluster, topic)
    kq(cluster, "topic", "alter", topic, "--set", "local.retention.ms=3600000")
    kq(cluster, "console-producer", "-t", topic, stdin=lines(range(500, 510)).encode())
    kq(cluster, "topic", "move", topic, "-p", "0:2", "-y")
    cluster.wait_isr(topic, [2])
    stored = b"".join(path.read_bytes() for path in (cluster.seats[2].data / f"{topic}-0").glob("*.log"))
    assert b"record-499" not in stored and b"record-509" in stored
    assert consume(cluster, topic) == lines(range(510))


def test_an_outage_stops_only_remote_reads_and_is_reported(cluster, proxy, topic):
    create(cluster, topic, "-p", 1, "-r", 3)
    kq(cluster, "console-producer", "-t", topic, stdin=lines(range(10)).encode())
    await_offload(cluster, topic)
    proxy.is_down = True
    try:
        kq(cluster, "console-producer", "-t", topic, stdin=lines(range(10, 20)).encode())
        cluster.wait_for(lambda: metrics(cluster).count("\nkqd_remote_store_healthy 0") == 3, "the metric shows it")
        report = kq(cluster, "cluster", "health", code=10)
        assert "broker 2 cannot use the remote store" in report and "kq cluster check" in report
        assert remote_logs(cluster, topic)[0]["local_start"] == 10
        assert consume(cluster, topic, 10) == lines(range(10, 20))
        with connect(cluster, topic) as c:
            partition = raw.fetch(c, [(topic, 0, 0, 1 << 20)], wait=100)["partitions"][0]
        assert partition["error"] != OFFSET_OUT_OF_RANGE and not partition["records"]
    finally:
        proxy.is_down = False
    await_offload(cluster, topic)
    assert consume(cluster, topic) == lines(range(20))
    kq(cluster, "cluster", "health", "--exit-when-healthy", "--timeout", "60s")

    logs = [(seat.dir / name).read_text() for seat in cluster.up() for name in (seat.output.name, "data-logs/server.log")]
    configs = kq(cluster, "config", "get", "broker", 1, "--all", "-o", "json")
    assert "remote.log.storage.secret.access.key" in configs
    assert not [text for text in [*logs, configs, report, metrics(cluster)] if SECRET in text or KEY_ID in text]


def test_a_damaged_object_is_never_served(cluster, s3, topic):
    """The report outlasts the repair, so no later test may expect a healthy cluster."""
    create(cluster, topic, "-p", 1, "-r", 3)
    kq(cluster, "console-producer", "-t", topic, stdin=lines(range(10)).encode())
    await_offload(cluster, topic)
    intact = {key: s3.call("GET", key) for key in segments(s3, "tiered", id_of(cluster, topic))}
    key = next(key for key, data in intact.items() if b"record-0" in data)
    s3.call("PUT", key, intact[key].replace(b"record-0", b"record-X"))
    try:
        def is_reported():
            with connect(cluster, topic) as c:
                partition = raw.fetch(c, [(topic, 0, 0, 1 << 20)], wait=100)["partitions"][0]
            if partition["records"] or partition["error"] == OFFSET_OUT_OF_RANGE:
                pytest.fail(f"the response is {partition}")
            return f"{key.removeprefix('tiered/')} is damaged" in clients.kq(cluster, "cluster", "health").stderr.decode()
        cluster.wait_for(is_reported, "the damage is reported")
    finally:
        s3.call("PUT", key, intact[key])
    assert consume(cluster, topic) == lines(range(10)), "the cache must not keep the damaged copy"


def test_trimming_deletes_objects_and_the_console_shows_both_sizes(cluster, s3, topic):
    create(cluster, topic, "-p", 1, "-r", 3)
    topic_id = id_of(cluster, topic)
    kq(cluster, "console-producer", "-t", topic, stdin=lines(range(10)).encode())
    await_offload(cluster, topic)
    old = set(segments(s3, "tiered", topic_id))
    kq(cluster, "console-producer", "-t", topic, stdin=lines(range(10, 20)).encode())
    await_offload(cluster, topic)
    kq(cluster, "topic", "trim", topic, "--to", 10, "-y")
    cluster.wait_for(lambda: old and not old & set(segments(s3, "tiered", topic_id)), "the old objects are deleted")
    assert consume(cluster, topic) == lines(range(10, 20))

    size = remote_logs(cluster, topic)[0]["remote_bytes"]
    command = [BIN / "kq", "ui", "-b", cluster.bootstrap, "--port", free_port()]
    with running(command, r"(http://\S+)", {"HOME": "/nonexistent"}) as (_, url):
        for page in (get(f"{url}topics"), get(f"{url}topic?name={topic}")):
            assert "Local size" in page and "Remote size" in page and f">{size} B<" in page


def test_a_file_for_aivens_plugin_works_and_its_cluster_harms_no_other(cluster, s3, topic, tmp_path):
    create(cluster, topic, "-p", 1, "-r", 3)
    kq(cluster, "console-producer", "-t", topic, stdin=lines(range(10)).encode())
    await_offload(cluster, topic)
    plugin = {
        "chunk.size": 4 << 20, "key.prefix": "tiered/", "storage.s3.bucket.name": "records",
        "storage.backend.class": "io.aiven.kafka.tieredstorage.storage.s3.S3Storage",
        "storage.s3.region": "us-east-1", "storage.s3.endpoint.url": s3.endpoint,
        "storage.s3.path.style.access.enabled": "true", "storage.s3.multipart.upload.part.size": 5 << 20,
        "storage.aws.access.key.id": KEY_ID, "storage.aws.secret.access.key": SECRET,
        "fetch.chunk.cache.class": "io.aiven.kafka.tieredstorage.fetch.cache.DiskChunkCache",
        "fetch.chunk.cache.path": tmp_path / "cache", "fetch.chunk.cache.size": 64 << 20,
    }
    settings = FAST | {f"rsm.config.{name}": value for name, value in plugin.items()} | {
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.manager.class.name": "io.aiven.kafka.tieredstorage.RemoteStorageManager",
        "remote.log.storage.manager.class.path": "/opt/plugin/*",
        "remote.log.metadata.manager.listener.name": "PLAINTEXT",
        "rlmm.config.remote.log.metadata.topic.replication.factor": 1,
        "remote.log.orphan.check.interval.ms": 1000,
    }
    with contextlib.closing(Broker("kqd", tmp_path / "second", settings)) as second:
        # The same name in the same prefix, and a segment of several parts.
        create(second.start(), topic, configs=TIERED | {"local.retention.ms": "-2"})
        kq(second, "bench", "produce", "-t", topic, "--num-records", 120, "--record-size", 100_000)
        kq(second, "topic", "alter", topic, "--set", "local.retention.ms=200")
        await_offload(cluster, topic, second)
        assert max(s3.sizes(f"tiered/topics/{id_of(second, topic)}").values()) > 10 << 20
        read = json.loads(kq(second, "bench", "consume", "-t", topic, "--verify", "-o", "json"))
        assert read["data"]["records"] == 120
    assert consume(cluster, topic) == lines(range(10))
