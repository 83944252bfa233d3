"""The schema registry in kqd: its topic, failures of brokers, logins, ACLs and limits."""
import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import ssl
import subprocess
import threading

import identity_provider
import pytest
import raw
import secured
import stores
from cluster import Cluster
from conftest import SOAK
from registry import TOPIC, Registry, RegistryBroker, avro_record
from secured import Login, SecuredBroker, password, plain_jaas, prefixed, tls_context

from broker import BIN

INVALID_REQUIRED_ACKS = 21
FORBIDDEN, SUBJECT_NOT_FOUND, SCHEMA_NOT_FOUND, INVALID_SCHEMA, STORE_ERROR = 40301, 40401, 40403, 42201, 50001
DESCRIBE = 8
A, B, C = (avro_record(name, "x") for name in "ABC")


@pytest.fixture(params=["standalone", "quorum"])
def server(request, tmp_path):
    with contextlib.closing(RegistryBroker(tmp_path, request.param == "standalone")) as server:
        yield server.start()


def version_record(subject, version, schema_id, schema):
    """As another registry writes it."""
    key = {"subject": subject, "version": version, "magic": 1, "keytype": "SCHEMA"}
    value = {"subject": subject, "version": version, "id": schema_id, "schema": schema, "deleted": False}
    return json.dumps(key).encode(), json.dumps(value).encode()


def test_the_first_change_creates_the_topic_and_survives_a_crash(server):
    registry = server.registry
    assert registry.get("/subjects") == []
    assert TOPIC not in server.kq("topic", "list")
    assert [registry.register("a", A), registry.register("b", B), registry.register("c", A)] == [1, 2, 1]
    assert "compact" in server.kq("config", "get", "topic", TOPIC, "cleanup.policy")
    assert registry.call("DELETE", "/subjects/b") == registry.call("DELETE", "/subjects/b?permanent=true") == [1]
    server.kill()
    server.start()
    assert registry.get("/subjects") == ["a", "c"]
    assert registry.get("/schemas/ids/1") == {"schema": A}
    assert registry.get("/schemas/ids/2")["error_code"] == SCHEMA_NOT_FOUND
    assert registry.register("d", C) == 3
    assert server.stop() == 0


def test_a_topic_that_arrives_later_is_taken_over(server):
    """Another tool creates the topic and writes to it while the registry runs."""
    registry = server.registry
    assert registry.get("/subjects/old/versions")["error_code"] == SUBJECT_NOT_FOUND
    with raw.Conn(server) as connection:
        assert raw.create(connection, TOPIC, configs={"cleanup.policy": "compact,delete"})[0] == 0
        records = [version_record("old", 4, 70, A), (b"not JSON", b"{}")]
        assert raw.produce(connection, TOPIC, raw.batch(records))["error"] == 0
        assert [registry.get("/schemas/ids/70"), registry.get("/subjects/old/versions")] == [{"schema": A}, [4]]
        refusal = registry.call("POST", "/subjects/new/versions", {"schema": B})
        assert refusal["error_code"] == STORE_ERROR and "cleanup.policy=compact,delete" in refusal["message"]
        server.kq(*refusal["message"].partition("(hint: kq ")[2].rstrip(")").split())
        assert [registry.register("old", A), registry.register("new", B)] == [70, 71]
        assert raw.produce(connection, TOPIC, raw.batch([version_record("late", 1, 90, C)]))["error"] == 0
        assert registry.register("newer", avro_record("D")) == 91
        # Only the registry's own client may ask for a conditional append.
        assert raw.produce(connection, TOPIC, raw.batch(records), acks=-2)["error"] == INVALID_REQUIRED_ACKS
        server.kq(*server.kq("topic", "delete", TOPIC, "-y", code=1).partition("`kq ")[2].partition("`")[0].split())
        assert raw.delete(connection, TOPIC) == 0
    secured.eventually([server], "the subjects are gone", lambda: registry.get("/subjects") == [])
    assert registry.register("old", B) == 92, "records may still have the earlier IDs"


def test_retention_deletes_no_schema(tmp_path):
    with contextlib.closing(RegistryBroker(tmp_path, settings={"log.retention.check.interval.ms": 20})) as server:
        assert server.start().registry.register("a", A) == 1
        server.kq("topic", "alter", TOPIC, "--set", "cleanup.policy=compact,delete", "--set", "retention.ms=1", "--allow-data-loss")
        server.kq("topic", "create", "other", "-p", 1, "-c", "retention.ms=200")
        server.kq("produce", "other", stdin="v")
        with raw.Conn(server) as connection:
            secured.eventually([server], "retention has run", lambda: raw.list_offsets(connection, "other", -2)[2] == 1)
            assert raw.list_offsets(connection, TOPIC, -2)[2] == 0


def test_the_topic_may_have_fewer_replicas_like_the_other_internal_ones(tmp_path):
    settings = {"offsets.topic.replication.factor": 3, "internal.topics.allow.fewer.replicas": "true"}
    with contextlib.closing(RegistryBroker(tmp_path, settings=settings)) as server:
        assert server.start().registry.register("a", A) == 1


def test_no_id_is_lost_or_doubled_while_brokers_are_killed(tmp_path):
    registries = {number: Registry() for number in (1, 2, 3)}
    settings = {"schema.registry.listener": lambda number: registries[number].address,
                "broker.session.timeout.ms": "1500", "broker.heartbeat.interval.ms": "250"}
    # The broker, subject, schema and ID of each registration that succeeded.
    acknowledged, done = [], threading.Event()

    def write(number, writer):
        for count in itertools.count():
            # Every broker registers the shared schemas, so they race for the same one as well as for the next ID.
            subject = f"shared{count}" if writer == "shared" else f"own{number}_{count}"
            schema = avro_record(subject, "x")
            with contextlib.suppress(OSError, http.client.HTTPException):
                status, text = registries[number].send("POST", f"/subjects/{subject}/versions", {"schema": schema})
                assert status == 200 or status >= 500, text
                if status == 200:
                    acknowledged.append((number, subject, schema, json.loads(text)["id"]))
            if done.wait(0.02):
                return

    def wait_for_progress():
        start, up = len(acknowledged), {seat.number for seat in cluster.up()}
        cluster.wait_for(lambda: up <= {row[0] for row in acknowledged[start + 10:]}, f"{up} register schemas")

    with contextlib.closing(Cluster("kqd", tmp_path, settings)) as cluster:
        cluster.start()
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            writers = [pool.submit(write, *who) for who in itertools.product(registries, ("own", "shared"))]
            try:
                wait_for_progress()
                for turn in range(30 if SOAK else 2):
                    leader = cluster.partitions(TOPIC)[0][0]
                    seat = cluster.seats[leader if turn % 3 < 2 else leader % 3 + 1]
                    seat.kill()
                    wait_for_progress()
                    seat.start()
                    cluster.wait_isr(TOPIC, [1, 2, 3])
                wait_for_progress()
            finally:
                done.set()
        for writer in writers:
            writer.result()
        listed = [registry.get("/schemas") for registry in registries.values()]
    assert listed[0] == listed[1] == listed[2]
    stored = {(row["subject"], row["schema"], row["id"]) for row in listed[0]}
    assert {row[1:] for row in acknowledged} <= stored
    assert sorted(row["id"] for row in listed[0]) == list(range(1, len(stored) + 1))
    assert {row["version"] for row in listed[0]} == {1}


def test_requests_past_a_limit_are_refused_and_the_registry_goes_on(tmp_path):
    with contextlib.closing(RegistryBroker(tmp_path, standalone=True)) as server:
        registry = server.start().registry
        assert registry.send("POST", "/subjects/a/versions", headers={"Content-Length": str(1 << 30)})[0] == 413
        assert registry.register("a", " " * (1 << 20) + A) == INVALID_SCHEMA
        assert registry.register("a", "[" * 100_000) == INVALID_SCHEMA
        nested = {"schemaType": "PROTOBUF", "schema": "message A {" * 50_000}
        assert registry.call("POST", "/subjects/a/versions", nested)["error_code"] == INVALID_SCHEMA
        assert registry.register("a", avro_record("Large", {"name": "x", "type": "int", "doc": "d" * 1_000_000})) == 1


def basic(user, secret=None):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{secret or password(user)}".encode()).decode()}


def secured_broker(directory, protocol, listener_settings, more=None):
    """The broker and its two HTTP ports, which have the TLS and logins of the listener CLIENT."""
    registry, admin = Registry(), Registry()
    keystore = {"ssl.keystore.type": "PEM", "ssl.keystore.location": stores.path("node.pem")}
    settings = {"schema.registry.listener": registry.address, "http.listener": admin.address,
                "http.security.listener": "CLIENT", **prefixed("CLIENT", keystore | listener_settings), **(more or {})}
    return SecuredBroker("kqd", directory, {"CLIENT": protocol}, settings), registry.port, admin.port


@pytest.fixture(scope="module")
def with_sasl(tmp_path_factory):
    """alice, a SCRAM user, may write the topic orders. bob, a PLAIN user, may read it and describe the cluster."""
    listener = {
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,OAUTHBEARER",
        "plain.sasl.jaas.config": plain_jaas("admin", "bob"),
        "scram-sha-256.sasl.jaas.config": f"{secured.SCRAM_MODULE} required;",
        "oauthbearer.sasl.jaas.config": f"{secured.OAUTH_MODULE} required;",
        "oauthbearer.sasl.server.callback.handler.class":
            f"{secured.OAUTH_PACKAGE}.OAuthBearerValidatorCallbackHandler",
    }
    oauth = {"sasl.oauthbearer.jwks.endpoint.url": identity_provider.url("jwks"),
             "sasl.oauthbearer.expected.issuer": identity_provider.ISSUER,
             "sasl.oauthbearer.expected.audience": identity_provider.AUDIENCE}
    server, *ports = secured_broker(tmp_path_factory.mktemp("registry"), "SASL_SSL", listener, oauth)
    with contextlib.closing(server):
        with server.start().connect() as admin:
            admin.allow("alice", secured.TOPIC, "orders", secured.WRITE)
            admin.allow("bob", secured.TOPIC, "orders", secured.READ)
            admin.allow("bob", secured.CLUSTER, "kafka-cluster", DESCRIBE)
            admin.create_user("alice", "SCRAM-SHA-256")
        server.eventually("alice can log in", lambda: server.connect(Login("CLIENT", "SCRAM-SHA-256", ca="ca")))
        yield server, *ports


def test_logins_are_those_of_the_listener(with_sasl):
    server, port, _ = with_sasl
    for headers, status in [
        ({}, 401), (basic("alice"), 200), (basic("bob"), 200), (basic("nobody"), 401),
        # The right password is remembered by now.
        (basic("alice", "wrong-password-5Tb"), 401),
        ({"Authorization": f"Bearer {identity_provider.token()}"}, 200),
        ({"Authorization": f"Bearer {identity_provider.token_with_wrong_signature()}"}, 401),
    ]:
        assert Registry(port, tls_context("ca"), headers).send("GET", "/subjects")[0] == status, headers
    assert "use an https:// URL" in Registry(port).get("/subjects")["message"]
    server.eventually("the failure is logged", lambda: "listener=schema.registry" in server.log())
    assert "wrong-password-5Tb" not in server.log() and password("alice") not in server.log()


def test_a_subject_has_the_acls_of_its_topic(with_sasl):
    _, port, _ = with_sasl
    admin, alice, bob = (Registry(port, tls_context("ca"), basic(user)) for user in ("admin", "alice", "bob"))
    hidden, shared = admin.register("payroll-value", A), alice.register("orders-value", B)
    assert [hidden, shared] == [1, 2]
    assert [alice.register("payroll-value", A), bob.register("orders-key", B)] == [FORBIDDEN, FORBIDDEN]
    assert [bob.get("/subjects"), bob.get(f"/schemas/ids/{shared}")] == [["orders-value"], {"schema": B}]
    none = {"compatibility": "NONE"}
    for request in [("GET", f"/schemas/ids/{hidden}"), ("DELETE", "/subjects/orders-value"),
                    ("PUT", "/config/orders-value", none), ("PUT", "/config", none)]:
        assert alice.call(*request)["error_code"] == FORBIDDEN, request
        assert admin.send(*request)[0] == 200, request


def test_kq_sends_the_brokers_login_only_to_their_hosts(with_sasl, tmp_path):
    server, port, _ = with_sasl
    settings = ["security.protocol=SASL_SSL", "sasl.mechanism=PLAIN", "sasl.username=bob",
                f"sasl.password={password('bob')}", f"ssl.truststore.location={stores.path('ca.crt')}"]
    for host, more, code in [("127.0.0.1", [], 0), ("localhost", [], 6),
                             ("localhost", ["basic.auth.credentials.source=SASL_INHERIT"], 0),
                             ("localhost", [f"basic.auth.user.info=alice:{password('alice')}"], 0)]:
        (tmp_path / "client.properties").write_text("\n".join(settings + more))
        command = [BIN / "kq", "schema", "list", "--registry", f"https://{host}:{port}", "--command-config",
                   tmp_path / "client.properties", "-b", server.address(Login("CLIENT"))]
        result = subprocess.run(command, capture_output=True, timeout=60, env={"HOME": "/nonexistent"}, check=False)
        assert result.returncode == code, (host, more, result.stderr)


def test_metrics_over_tls_need_the_right_to_describe_the_cluster(with_sasl):
    _, _, port = with_sasl
    for path, headers, status in [("/healthz", {}, 200), ("/readyz", {}, 200), ("/metrics", {}, 401),
                                  ("/metrics", basic("alice"), 403), ("/metrics", basic("bob"), 200)]:
        assert Registry(port, tls_context("ca"), headers).send("GET", path)[0] == status, (path, headers)
    assert Registry(port).send("GET", "/metrics")[0] == 200, "kq cluster asks on the broker's own host"


def test_health_checks_without_a_login_name_no_path(tmp_path):
    server, _, port = secured_broker(tmp_path, "SSL", {}, {"log.dir.reserve.bytes": str(10**15)})
    with contextlib.closing(server.start()):
        def page(path, *tls):
            return str(Registry(port, *tls).send("GET", path))
        server.eventually("the disk is full", lambda: "disk_full" in page("/healthz"))
        for path in ["/healthz", "/readyz"]:
            assert str(tmp_path) in page(path)
            assert "disk_full" in page(path, tls_context("ca")) and str(tmp_path) not in page(path, tls_context("ca"))


def test_a_client_certificate_is_a_login(tmp_path):
    listener = {"ssl.truststore.type": "PEM", "ssl.truststore.location": stores.path("ca.crt"),
                "ssl.client.auth": "requested"}
    server, port, _ = secured_broker(tmp_path, "SSL", listener)
    with contextlib.closing(server):
        with server.start().connect() as admin:
            admin.allow(stores.CLIENT_NAME, secured.TOPIC, "orders", secured.WRITE)
        known = Registry(port, tls_context("ca", "client"))
        server.eventually("the certificate's subject may register", lambda: known.register("orders-value", A) == 1)
        assert Registry(port, tls_context("ca")).register("orders-value", A) == FORBIDDEN
        with pytest.raises((ssl.SSLError, ConnectionError)):
            Registry(port, tls_context("ca", "untrusted")).get("/subjects")
