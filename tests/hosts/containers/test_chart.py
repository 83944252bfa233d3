"""The Helm chart: what it renders and refuses, and a cluster of its pods."""
import contextlib
import itertools
import re
import threading
import time

import pytest
from chart import EVERYTHING, INSECURE, StatefulSet, helm, render, settings
from confluent_kafka import Producer
from image import REPOSITORY
from workload import QUICK, certificates, consume, metadata

from engine import GATEWAY, TIMEOUT_S, eventually, http

SERVERS = ",".join(f"kq-{ordinal}.kq-nodes.shop.svc.cluster.local:9092" for ordinal in range(3))
POD_MONITOR = {"metrics": {"podMonitor": {"enabled": True}}}
SASL = {"sasl": {"existingSecret": "kq-sasl"}}
CERTIFICATES = {"tls": {"existingSecret": "kq-tls", "clientAuth": "required"}}


@contextlib.contextmanager
def load(login, acknowledged):
    """Produces numbers meanwhile, and adds them to `acknowledged`. None may fail."""
    producer = Producer({"bootstrap.servers": SERVERS, "enable.idempotence": True, **QUICK, **login})
    stop, errors = threading.Event(), []

    def delivered(error, record):
        (errors if error else acknowledged).append(error or record.value().decode())

    def send():
        for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
            producer.produce("orders", str(number), partition=number % 3, on_delivery=delivered)
            producer.poll(0)
            time.sleep(0.005)

    producer.list_topics("orders", TIMEOUT_S)
    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert (producer.flush(TIMEOUT_S), errors) == (0, [])


def assert_only_prometheus_reads_metrics(cluster):
    status, page = cluster.scrape(1)
    assert status == 200 and "kqd_bytes_in_total" in page
    assert cluster.scrape(1, without=["basicAuth"])[0] == 401
    assert http(f"http://{cluster.pods[1].address}:9644/metrics") == (400, "This port needs TLS: use an https:// URL.\n")
    assert cluster.kq("acl", "list", "-o", "tsv") == "User:kq-metrics\tALLOW\tDESCRIBE\tCLUSTER\tkafka-cluster\tLITERAL\t*\n"


def test_a_secured_cluster_survives_a_rolling_update_new_addresses_and_an_empty_volume(engine, tmp_path):
    files = certificates(tmp_path, "*.kq-nodes.shop.svc.cluster.local", "kq.shop.svc.cluster.local", "outside.test")
    passwords = {"admin-password": "admin $ecret,1\n", "node-password": "node secret", "metrics-password": "metrics secret"}
    login = {"security.protocol": "SASL_SSL", "ssl.ca.pem": files["ca.crt"], "sasl.mechanism": "SCRAM-SHA-512",
             "sasl.username": "admin", "sasl.password": "admin $ecret,1"}
    config = {"offsets.topic.num.partitions": 3, "broker.session.timeout.ms": 4000, "broker.heartbeat.interval.ms": 500}
    cluster = StatefulSet(engine, render({**EVERYTHING, **POD_MONITOR, "config": config}), {"kq-tls": files, "kq-sasl": passwords})
    job = cluster.start_job("kq-metrics-user")
    cluster.start(0, 1, 2)
    cluster.kq("topic", "create", "orders", "-p", "3")
    cluster.kq("schema", "config", "--compatibility", "full")
    acknowledged = []
    cluster.revision = "kq-second"
    with load(login, acknowledged):
        for ordinal in [2, 1, 0]:
            assert cluster.pods[ordinal].stop() == 0
            cluster.start(ordinal)
    assert job.process.wait(TIMEOUT_S) == 0
    assert_only_prometheus_reads_metrics(cluster)
    # After a crash, this topic is offline until pod 2 is back. That halts an update, but leaves the other pods ready.
    cluster.kq("topic", "create", "logs", "--replica-assignment", "2:0,2:1", "--wait")
    cluster.kill(0, 1, 2)
    cluster.start(0, 1)
    unavailable = ["topic", "describe", "logs", "--unavailable", "-o", "tsv"]
    eventually("the topic is offline", lambda: cluster.kq(*unavailable).count("Leader: none") == 2)
    eventually("an unchanged pod passes", lambda: cluster.passes(0, "startupProbe"))
    probe = cluster.pod["containers"][0]["startupProbe"]["exec"]["command"]
    assert "logs-0" in cluster.pods[0].execute("sh", "-c", 'POD_REVISION=kq-third "$@"', "sh", *probe, code=1)
    cluster.start(2)
    cluster.kq("topic", "delete", "logs", "-y")
    cluster.kill(1)
    del cluster.claims[1]
    cluster.start(1)
    cluster.kq("cluster", "health", "--exit-when-healthy")
    assert "FULL" in cluster.kq("schema", "config")
    assert sorted(re.findall(r"zone-\d", cluster.kq("broker", "list"))) == ["zone-0", "zone-1", "zone-2"]
    # The pod with the new volume has to vote, and to serve its copy.
    assert cluster.pods[2].stop() == 0
    engine.name(GATEWAY, "outside.test")
    assert metadata("outside.test:31091", login).cluster_id == "shop"
    assert acknowledged and sorted(consume("outside.test:31091", len(acknowledged), login)) == sorted(acknowledged)
    assert not any("ecret" in pod.log() for pod in engine.containers)


def test_the_objects_let_a_quorum_form_and_scale_without_a_restart():
    objects, larger = render(SASL), render({**SASL, "replicas": 5})
    spec = objects["StatefulSet", "kq"]["spec"]
    pod, nodes = spec["template"]["spec"], objects["Service", spec["serviceName"]]["spec"]
    assert (spec["podManagementPolicy"], nodes["clusterIP"], nodes["publishNotReadyAddresses"]) == ("Parallel", "None", True)
    assert (pod["enableServiceLinks"], pod["securityContext"]["fsGroup"]) == (False, 1000)
    assert objects["PodDisruptionBudget", "kq"]["spec"]["maxUnavailable"] == 1
    assert larger["StatefulSet", "kq"]["spec"]["template"] == spec["template"]
    version = re.search(r'^version = "(.*)"', (REPOSITORY / "Cargo.toml").read_text(), re.MULTILINE)[1]
    assert pod["containers"][0]["image"] == f"kq:{version}"


def test_values_become_settings():
    config = {"log.retention.bytes": 10 << 30, "log.flush.interval.ms": 2**63 - 1, "log.cleaner.min.cleanable.ratio": 0.25,
              "min.insync.replicas": 1, "ssl.principal.mapping.rules": "RULE:^CN=(\\w+)$/$1/\n", "super.users": "User:ops"}
    objects = render({**EVERYTHING, "config": config, "tieredStorage": {"url": "s3://logs/shop", "existingSecret": "keys"}})
    assert {"log.retention.bytes=10737418240", "log.flush.interval.ms=9223372036854775807", "min.insync.replicas=1",
            "log.cleaner.min.cleanable.ratio=0.25", r"ssl.principal.mapping.rules=RULE:^CN=(\\w+)$/$1/\n",
            "super.users=User:admin;User:kq-node;User:ops", "remote.log.storage.url=s3://logs/shop",
            "schema.registry.listener=:8081",
            } <= settings(objects)
    container = objects["StatefulSet", "kq"]["spec"]["template"]["spec"]["containers"][0]
    assert container["envFrom"] == [{"secretRef": {"name": "keys"}}]
    assert {"name": "registry", "containerPort": 8081} in container["ports"]
    assert [port["targetPort"] for port in objects["Service", "kq"]["spec"]["ports"]] == ["client", "registry"]


@pytest.mark.parametrize(("values", "listeners", "fields"), [
    ({**INSECURE, "tls": {"existingSecret": "kq-tls", "clientAuth": "requested"}}, [], []),
    (SASL, ["CLIENT"], ["basicAuth"]),
    (CERTIFICATES, ["CLIENT"], ["scheme", "tlsConfig"]),
    ({**SASL, **CERTIFICATES, "metrics": {"login": False}}, [], []),
    ({**SASL, "config": {"http.security.listener": "INTERNAL"}}, ["INTERNAL"], []),
])
def test_metrics_need_a_login_where_clients_do(values, listeners, fields):
    metrics = {**values.get("metrics", {}), "podMonitor": {"enabled": True, "tlsSecret": "prometheus-tls"}}
    objects = render({**values, "metrics": metrics})
    assert [line.split("=")[1] for line in settings(objects) if line.startswith("http.security.listener=")] == listeners
    endpoint = objects["PodMonitor", "kq"]["spec"]["podMetricsEndpoints"][0]
    assert sorted(endpoint.keys() - {"port", "relabelings"}) == fields
    assert (("Job", "kq-metrics-user") in objects) == ("basicAuth" in fields)


@pytest.mark.parametrize(("values", "message"), [
    ({"image": {"repository": ""}}, "set image.repository"),
    ({"replica": 5}, "'replica' not allowed"),
    ({"insecure": "false"}, "want boolean"),
    ({"replicas": 1}, "at least controllers"),
    ({"config": {"listeners": "PLAINTEXT://:1"}}, "must not have listeners"),
    ({"external": {"enabled": True, "type": "NodePort"}}, "would admit anyone"),
    ({"external": {"enabled": True, "allowUnauthenticated": True}}, "must name each load balancer"),
    ({"metrics": {"login": True}}, "metrics.login needs clients that log in"),
    ({**CERTIFICATES, **POD_MONITOR}, "set metrics.podMonitor.tlsSecret"),
])
def test_bad_values_are_refused(values, message):
    done = helm("template", values={**INSECURE, **values})
    assert done.returncode != 0 and message in done.stderr


@pytest.mark.parametrize("values", [
    {},
    {"tls": {"existingSecret": "kq-tls"}},
    {"tls": {"existingSecret": "kq-tls", "clientAuth": "requested"}},
    {"tls": {"clientAuth": "required"}},
    {"external": {"enabled": True, "type": "NodePort", "allowUnauthenticated": True}},
])
def test_a_new_installation_without_a_login_is_refused(values):
    done = helm("template", values=values)
    assert done.returncode != 0
    for way in ["sasl.existingSecret", "tls.clientAuth=required", "insecure=true"]:
        assert way in done.stderr
    assert render(values, "--is-upgrade") == render({**values, **INSECURE})


def test_insecure_turns_no_login_off():
    assert render({**EVERYTHING, **INSECURE}) == render(EVERYTHING)


@pytest.mark.parametrize(("value", "has_api", "user"), [
    ("auto", False, 1000), ("auto", True, None), (True, False, None), (False, True, 1000),
])
def test_openshift_assigns_the_user(value, has_api, user):
    objects = render({**SASL, "openShift": value}, *(["--api-versions=security.openshift.io/v1"] if has_api else []))
    context = objects["StatefulSet", "kq"]["spec"]["template"]["spec"]["securityContext"]
    assert [context.get(key) for key in ["runAsUser", "runAsGroup", "fsGroup"]] == [user] * 3
    assert context["runAsNonRoot"]
