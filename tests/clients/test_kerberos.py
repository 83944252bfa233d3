"""SASL GSSAPI with real KDCs. Each user may use only the topics with its own prefix, which shows the principal that the
broker saw. Services are named after localhost, so the brokers advertise that name."""
import contextlib
import json
import os
import re
import shutil
import socket
import struct
import subprocess
import time

import pytest
import raw
import secured
import stores
import zookeeper
from conftest import KIND, SOAK
from kdc import (
    KERBEROS_MODULE,
    REALM,
    Initiator,
    Kdc,
    conceal_times,
    set_clock_offset,
    shifted_clock,
)
from mirroring import FAST_SYNC, SMALL, ranges, read, until
from other_kdcs import ApacheDirectory, Samba
from secured import TIMEOUT_S, Login, LoginRefused, SecuredBroker, plain_jaas, prefixed
from secured_cluster import NODE_IDS, SecuredCluster

from broker import BIN, free_port, new_cluster_id

UNKNOWN_TOPIC_OR_PARTITION, SASL_AUTHENTICATION_FAILED = 3, 58
NO_SECURITY_LAYER = b"\1\0\0\0"
HOUR_S = 3600
SESSION_LIFETIME_MS = 2000
VALUE = "a record"
USERS = ("alice", "etl", "OPS_A_B", "worker")
RULES = (f"RULE:[2:$1@$0](Spark@{REALM})s/.*/ETL/L,RULE:[1:$1](ops-.*)s/-/_/g/U,RULE:[1:$1](ops-a-b)s/.*/alice/,"
         "RULE:[1:$1@$0](qualified@.*),DEFAULT")
CIPHERS = {"aes128": "aes128-cts-hmac-sha1-96", "aes256": "aes256-cts-hmac-sha1-96",
           "sha256": "aes128-cts-hmac-sha256-128", "sha384": "aes256-cts-hmac-sha384-192"}
# The service of each GSSAPI listener.
SERVICES = {"KAFKA": "kafka", "TLS": "kafka", "REAUTH": "kafka"} | {
    name.upper(): name for name in ("rotated", "rekeyed", *CIPHERS)}


class KerberosBroker(SecuredBroker):
    """The tests' admin logs in with PLAIN."""

    def __init__(self, kdc, kind, directory, protocols, settings, *args):
        super().__init__(kind, directory, protocols, {"sasl.kerberos.service.name": "kafka"} | settings, *args)
        for name in ("advertised.listeners", "controller.quorum.voters", "zookeeper.connect"):
            if self.settings.get(name):
                self.settings[name] = self.settings[name].replace("127.0.0.1", "localhost")
        # Kafka runs without its start script here, so nothing would read KAFKA_OPTS.
        self.options = "KAFKA_OPTS" if kind == "kqd" else "JAVA_TOOL_OPTIONS"
        self.environment |= {self.options: f"-Djava.security.krb5.conf={kdc.config}", "KRB5_CONFIG": "/nonexistent"}

    def endpoint(self, listener="KAFKA"):
        return f"localhost:{self.ports[listener]}"


@pytest.fixture(scope="module")
def kdc(tmp_path_factory):
    with Kdc(tmp_path_factory.mktemp("kdc")).running() as kdc, pytest.MonkeyPatch.context() as patch:
        patch.setenv("KRB5_CONFIG", str(kdc.config))
        for principal in ("alice", "kafka/localhost", "hdfs/localhost"):
            kdc.keytab(principal)
        for service, cipher in CIPHERS.items():
            kdc.keytab(f"{service}/localhost", cipher)
        yield kdc


@pytest.fixture(scope="module")
def slow_kdc(kdc):
    """A KDC of the same realm whose clock is an hour behind."""
    with Kdc(kdc.dir, -HOUR_S).running() as slow:
        yield slow


@pytest.fixture(scope="module")
def server(kdc, kind, tmp_path_factory):
    settings = {
        "sasl.kerberos.principal.to.local.rules": RULES,
        "listener.name.reauth.gssapi.connections.max.reauth.ms": SESSION_LIFETIME_MS,
        "ssl.keystore.type": "PEM", "ssl.keystore.location": stores.path("node.pem"),
    }
    for name, service in SERVICES.items():
        settings |= prefixed(name, {"sasl.enabled.mechanisms": "GSSAPI", "sasl.kerberos.service.name": service,
                                    "gssapi.sasl.jaas.config": kdc.jaas(f"{service}/localhost")})
    protocols = dict.fromkeys(SERVICES, "SASL_PLAINTEXT") | {"TLS": "SASL_SSL"}
    with contextlib.closing(KerberosBroker(kdc, kind, tmp_path_factory.mktemp("kerberos"), protocols, settings)) as b:
        with b.start().connect() as admin:
            admin.allow("*", secured.GROUP, "*", secured.READ)
            for user in USERS:
                admin.allow(user, secured.TOPIC, f"{user}.", pattern=secured.PREFIXED)
        # The broker has applied the ACLs once it serves a later topic.
        new_topic(b, "first")
        kdc.rotate("rekeyed/localhost", kdc.dir / "undistributed.keytab")
        yield b


def new_topic(server, topic, replicas=([1],)):
    name = f"alice.{topic}"
    with server.connect() as admin:
        admin.create_topic(name, replicas)
        server.eventually(f"{name} has a leader", lambda: raw.list_offsets(admin, name, -1)[0] == 0)
    return name


class Exchange(secured.Connection):
    """A connection after the SaslHandshake. After version 0, or None for no handshake, tokens travel in bare frames."""

    def __init__(self, server, listener="KAFKA", version=1):
        super().__init__(server, Login(listener))
        self.version = version
        if version is not None:
            self.ok("SaslHandshake", version, Mechanism="GSSAPI")

    def send_token(self, token, is_last=False):
        if not self.version:
            self.send_frame(token)
            return b"" if is_last else self.exactly(struct.unpack(">i", self.exactly(4))[0])
        response = self.request("SaslAuthenticate", AuthBytes=token)
        if response["ErrorCode"]:
            raise LoginRefused(response["ErrorCode"], response["ErrorMessage"])
        return response["AuthBytes"]

    def establish(self, initiator):
        """Runs RFC 4752's exchange up to the client's choice of a security layer."""
        reply = self.send_token(initiator.first_token)
        if not initiator.is_established:
            reply = self.send_token(initiator.step(reply))
        offer = initiator.unwrap(reply)
        assert (len(offer), offer[0]) == (4, NO_SECURITY_LAYER[0])

    def finish(self, choice):
        """Sends the wrapped choice, and returns the users whose topics the session may describe."""
        assert self.send_token(choice, is_last=True) == b""
        names = [{"Name": f"{user}.missing"} for user in USERS]
        topics = self.request("Metadata", Topics=names, AllowAutoTopicCreation=False)["Topics"]
        return [topic["Name"].split(".")[0] for topic in topics if topic["ErrorCode"] == UNKNOWN_TOPIC_OR_PARTITION]


def log_in(server, initiator, listener="KAFKA", version=1, choice=NO_SECURITY_LAYER):
    with Exchange(server, listener, version) as exchange:
        exchange.establish(initiator)
        return exchange.finish(initiator.wrap(choice))


@contextlib.contextmanager
def refused(server):
    """For some failures, Kafka closes the connection without a response."""
    with pytest.raises((LoginRefused, raw.Closed) if server.kind == "kafka" else LoginRefused) as refusal:
        yield
    assert refusal.type is raw.Closed or refusal.value.args[0] == SASL_AUTHENTICATION_FAILED


def assert_token_is_refused(server, token, listener="KAFKA"):
    with Exchange(server, listener) as exchange:
        with refused(server):
            exchange.send_token(token)
        assert exchange.closed()


def flip(token, index):
    altered = bytearray(token)
    altered[index] ^= 1
    return bytes(altered)


def client_properties(jaas, service="kafka", tls=False):
    """GSSAPI is the default mechanism."""
    protocol = f"SSL\nssl.truststore.type=PEM\nssl.truststore.location={stores.path('ca.crt')}" if tls else "PLAINTEXT"
    return f"security.protocol=SASL_{protocol}\nsasl.kerberos.service.name={service}\nsasl.jaas.config={jaas}\n"


@pytest.mark.parametrize("listener", ["KAFKA", "TLS", "REAUTH"])
def test_java_logs_in(kdc, server, jvm, topic, listener):
    text = (f"bootstrap.servers={server.endpoint(listener)}\njava.security.krb5.conf={kdc.config}\n"
            + client_properties(kdc.jaas("alice"), tls=listener == "TLS"))
    pause_ms = SESSION_LIFETIME_MS + 100 if listener == "REAUTH" else 0
    result = jvm.run("RoundTrip", new_topic(server, topic), VALUE, TIMEOUT_S * 1000, pause_ms, stdin=text.encode())
    assert result.ok() == VALUE


def test_kcat_logs_in(kdc, server, topic, tmp_path):
    (tmp_path / "value").write_text(VALUE)
    kcat = ["env", f"KRB5CCNAME={kdc.kinit('alice')}", "kcat", "-b", server.endpoint(), "-t", new_topic(server, topic),
            "-Xsecurity.protocol=SASL_PLAINTEXT", "-Xsasl.kerberos.min.time.before.relogin=0", "-p", "0",
            "-Xbroker.address.family=v4"]
    kdc.run(*kcat, "-P", tmp_path / "value")
    assert kdc.run(*kcat, "-C", "-o", "0", "-c", "1", "-f", "%s", "-Xfetch.wait.max.ms=10") == VALUE


@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize("mutual", [True, False], ids=["mutual", "one-way"])
def test_each_form_of_the_exchange(kdc, server, mutual, version):
    initiator = Initiator(kdc.kinit("alice"), mutual=mutual)
    assert initiator.is_established != mutual
    assert log_in(server, initiator, version=version) == ["alice"]


@pytest.mark.skipif(KIND != "kqd", reason="Kafka 4 requires SaslHandshake")
def test_a_login_needs_no_handshake(kdc, server):
    """As the Java client 0.9 does it."""
    assert log_in(server, Initiator(kdc.kinit("alice"), mutual=False), version=None) == ["alice"]


@pytest.mark.parametrize("service", CIPHERS)
def test_each_cipher(kdc, server, service):
    assert log_in(server, Initiator(kdc.kinit("alice"), service), service.upper()) == ["alice"]


@pytest.mark.parametrize(("principal", "users"), [
    ("Spark/node1", ["etl"]), ("ops-a-b", ["OPS_A_B"]), ("worker/node1", ["worker"]), ("Alice", [])])
def test_the_first_matching_rule_names_the_user(kdc, server, principal, users):
    assert log_in(server, Initiator(kdc.kinit(principal))) == users


def test_a_rule_whose_result_has_a_realm_admits_no_user(kdc, server):
    with refused(server):
        log_in(server, Initiator(kdc.kinit("qualified")))


def test_the_authorization_id_is_ignored(kdc, server):
    assert log_in(server, Initiator(kdc.kinit("alice")), choice=NO_SECURITY_LAYER + b"admin") == ["alice"]


def test_a_replay_is_refused_on_every_listener(kdc, server):
    cache = kdc.kinit("alice")
    initiator = Initiator(cache, mutual=False)
    assert log_in(server, initiator) == ["alice"]
    # The flag for mutual authentication is outside the encrypted parts, in the first byte of the AP options.
    token = initiator.first_token
    altered = token.replace(b"\xa2\7\3\5\0\0", b"\xa2\7\3\5\0\x20", 1)
    assert altered != token
    for listener, replayed in [("KAFKA", token), ("REAUTH", token), ("KAFKA", altered)]:
        with Exchange(server, listener) as exchange, pytest.raises((LoginRefused, raw.Closed)):
            exchange.send_token(replayed)
    assert log_in(server, Initiator(cache)) == ["alice"]


def test_an_expired_ticket_is_refused(slow_kdc, server):
    def issued_an_hour_ago(lifetime_s):
        cache = slow_kdc.kinit("alice", "-S", "kafka/localhost", "-l", f"{lifetime_s}s")
        conceal_times(cache, lifetime_s)
        return Initiator(cache)

    assert log_in(server, issued_an_hour_ago(2 * HOUR_S)) == ["alice"]
    assert_token_is_refused(server, issued_an_hour_ago(HOUR_S // 2).first_token)


def test_a_ticket_from_the_future_is_refused(kdc, server):
    if server.kind == "kafka":
        pytest.skip("Kafka on Java 17 accepts this ticket")
    with Kdc(kdc.dir, HOUR_S).running() as fast:
        cache = fast.kinit("alice", "-S", "kafka/localhost", "-l", "1h")
    conceal_times(cache, HOUR_S)
    assert_token_is_refused(server, Initiator(cache).first_token)


@pytest.mark.parametrize("sign", [1, -1], ids=["ahead", "behind"])
def test_a_clients_clock_may_be_five_minutes_off(slow_kdc, server, sign):
    # The ticket is an hour old, so it is valid by every clock.
    cache = slow_kdc.kinit("alice", "-S", "kafka/localhost")
    set_clock_offset(cache, sign * 240)
    assert log_in(server, Initiator(cache)) == ["alice"]
    set_clock_offset(cache, sign * 360)
    assert_token_is_refused(server, Initiator(cache).first_token)


def test_an_altered_ticket_or_authenticator_is_refused(kdc, server):
    initiator = Initiator(kdc.kinit("alice"))
    token = initiator.first_token
    # The ticket's ciphertext follows the service's name, and the authenticator's ends the token.
    for altered in (flip(token, token.index(b"localhost") + 60), flip(token, -1), token[:-20], b"\x60\x84\xff"):
        assert_token_is_refused(server, altered)
    assert log_in(server, initiator) == ["alice"]


@pytest.mark.parametrize("choose", [
    lambda initiator: flip(initiator.wrap(NO_SECURITY_LAYER), -1), lambda initiator: initiator.wrap(b"\4\0\x10\0"),
], ids=["altered", "encryption"])
def test_a_wrong_choice_of_security_layer_is_refused(kdc, server, choose):
    initiator = Initiator(kdc.kinit("alice"))
    with Exchange(server) as exchange:
        exchange.establish(initiator)
        with refused(server):
            exchange.finish(choose(initiator))


def test_no_request_is_served_before_the_last_token(kdc, server):
    with Exchange(server) as exchange:
        exchange.establish(Initiator(kdc.kinit("alice")))
        with contextlib.suppress(raw.Closed):
            assert exchange.request("Metadata", Topics=[])["Brokers"] == []
        assert exchange.closed()


@pytest.mark.parametrize(("service", "listener"), [("hdfs", "KAFKA"), ("aes256", "KAFKA"), ("rekeyed", "REKEYED")])
def test_a_ticket_for_another_service_or_key_is_refused(kdc, server, service, listener):
    assert_token_is_refused(server, Initiator(kdc.kinit("alice"), service).first_token, listener)


def test_a_rotated_keytab_is_used_without_a_restart(kdc, server):
    def accepts(cache):
        try:
            return log_in(server, Initiator(cache, "rotated"), "ROTATED") == ["alice"]
        except (LoginRefused, raw.Closed):
            return False

    principal = "rotated/localhost"
    old, new = kdc.kinit("alice"), kdc.kinit("alice")
    assert accepts(old)
    kdc.rotate(principal, kdc.keytab(principal))
    server.eventually("the new key is accepted", lambda: accepts(new))
    assert accepts(old)
    kdc.run("kadmin.local", "ktremove", "-k", kdc.keytab(principal), principal, "old")
    server.eventually("the removed key is refused", lambda: not accepts(old))
    assert accepts(new)


@pytest.fixture
def kq(kdc, tmp_path):
    """Runs kq with `properties` in the file that `option` names, and checks its exit code."""
    def run(address, properties, *args, code=0, option="--command-config", **environment):
        config = tmp_path / "client.properties"
        config.write_text(properties)
        defaults = {"HOME": "/nonexistent", "KRB5_CONFIG": kdc.config, "KRB5CCNAME": tmp_path / "no-cache"}
        done = subprocess.run([BIN / "kq", *args, "--bootstrap-server", address, option, config], input=f"{VALUE}\n",
                              text=True, capture_output=True, timeout=120, check=False, env=defaults | environment)
        assert done.returncode == code, done.stdout + done.stderr
        return done
    return run


CACHE_PROPERTIES = client_properties(f"{KERBEROS_MODULE} required useTicketCache=true;")


@pytest.mark.parametrize("source", ["keytab", "ticket-cache"])
def test_kq_logs_in(kdc, server, kq, topic, source):
    if source == "keytab":
        client = server.endpoint("TLS"), client_properties(kdc.jaas("alice"), tls=True)
        environment = {"KAFKA_OPTS": f"-Djava.security.krb5.conf={kdc.config}", "KRB5_CONFIG": "/nonexistent"}
    else:
        client, environment = (server.endpoint(), CACHE_PROPERTIES), {"KRB5CCNAME": f"FILE:{kdc.kinit('alice')}"}
    name = new_topic(server, topic)
    kq(*client, "console-producer", "--topic", name, **environment)
    assert kq(*client, "console-consumer", "--topic", name, "-o", "start", "-e", **environment).stdout == f"{VALUE}\n"
    assert "GSSAPI" in kq(*client, "doctor", "-o", "json", **environment).stdout


@pytest.mark.parametrize("service", CIPHERS)
def test_kq_uses_each_cipher(kdc, server, kq, service):
    properties = client_properties(kdc.jaas(f"{service}/localhost"), service)
    assert "GSSAPI" in kq(server.endpoint(service.upper()), properties, "doctor", "-o", "json").stdout


def log_in_after(kdc, server, tmp_path, script, **environment):
    """Runs a script, kinit and kq in new mount and PID namespaces, which end the servers that the script starts."""
    (tmp_path / "client").write_text(CACHE_PROPERTIES)
    script += f"""
        for _ in $(seq 50); do kinit -k -t {kdc.keytab('alice')} alice && break; sleep 0.1; done
        trap kdestroy EXIT
        {BIN}/kq topic list -b {server.endpoint()} --command-config client"""
    root = ["--map-root-user"] if os.geteuid() else []
    done = subprocess.run(["unshare", *root, "--mount", "--pid", "--kill-child", "sh", "-ec", script], cwd=tmp_path,
                          env=kdc.environment | environment, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("cache", ["KCM:", "KEYRING:user:kq-tests", "KEYRING:persistent:0:kq-tests"])
def test_kq_reads_caches_that_are_not_files(kdc, server, tmp_path, cache):
    log_in_after(kdc, server, tmp_path, "mount -t tmpfs none /run; kcm &", KRB5CCNAME=cache)


def test_kq_finds_kdcs_in_dns(kdc, server, tmp_path):
    address = f"127.53.{kdc.port // 256}.{kdc.port % 256}"
    (tmp_path / "resolv.conf").write_text(f"nameserver {address}\n")
    (tmp_path / "krb5.conf").write_text(f"[libdefaults]\ndefault_realm = {REALM}\n")
    # So many records do not fit into a UDP response.
    records = " ".join(f"--srv-host=_kerberos._tcp.{REALM},kdc.kq.test,{kdc.port},{n}" for n in range(40))
    script = f"""mount --bind resolv.conf /etc/resolv.conf
        dnsmasq -d -C /dev/null --no-resolv --bind-interfaces -a {address} --local=/test/ \\
            --host-record=kdc.kq.test,127.0.0.1 {records} &"""
    log_in_after(kdc, server, tmp_path, script, KRB5_CONFIG=tmp_path / "krb5.conf", KRB5CCNAME=tmp_path / "cache")


def test_kq_asks_a_silent_kdc_only_once(kdc, server, kq, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        config = tmp_path / "krb5.conf"
        first = f"kdc = 127.0.0.1:{silent.getsockname()[1]}\n"
        config.write_text(kdc.config.read_text().replace("kdc = 127", f"{first}kdc = 127"))
        kq(server.endpoint(), client_properties(kdc.jaas("alice")), "topic", "list", KRB5_CONFIG=config)
        silent.setblocking(False)
        silent.accept()[0].close()
        with pytest.raises(BlockingIOError):
            silent.accept()


def test_kq_asks_for_kinit_without_a_valid_ticket(slow_kdc, server, kq):
    for environment in ({}, {"KRB5CCNAME": slow_kdc.kinit("alice", "-l", "10m")}):
        failure = kq(server.endpoint(), CACHE_PROPERTIES, "topic", "list", code=6, **environment).stderr
        assert re.search(r"\bkinit\b", failure), failure


def assert_diagnosis(kq, address, properties, *words, **environment):
    """kq doctor has one failed check, which names this cause and no other."""
    rows = json.loads(kq(address, properties, "doctor", "-o", "json", code=3, **environment).stdout)["data"]
    (text,) = (f"{row['value']} {row['fix']}" for row in rows if row["result"] == "Fail")
    assert all(word in text for word in words), text
    assert sum(cause in text for cause in ("clock skew", "service name", "stale")) == 1, text


def test_kq_doctor_explains_what_the_kdc_refuses(kdc, slow_kdc, server, kq):
    address, alice, bob = server.endpoint(), kdc.jaas("alice"), kdc.jaas("bob")
    assert_diagnosis(kq, address, client_properties(alice), "clock skew", KRB5_CONFIG=slow_kdc.config)
    assert_diagnosis(kq, address, client_properties(alice, "kafak"), "service name")
    kdc.rotate("bob", kdc.dir / "undistributed.keytab")
    assert_diagnosis(kq, address, client_properties(bob), "stale", "keytab")


def test_kq_doctor_explains_what_the_broker_refuses(kdc, slow_kdc, server, kq):
    if server.kind == "kafka":
        pytest.skip("Kafka does not report why it refuses a ticket")
    address, alice = server.endpoint(), kdc.jaas("alice")
    behind = shifted_clock(-HOUR_S) | {"KRB5_CONFIG": slow_kdc.config}
    assert_diagnosis(kq, address, client_properties(alice), "clock skew", **behind)
    assert_diagnosis(kq, address, client_properties(alice, "hdfs"), "service name")
    assert_diagnosis(kq, server.endpoint("REKEYED"), client_properties(alice, "rekeyed"), "stale", "keytab")


def test_kq_mirror_logs_in_with_a_keytab(kdc, server, kq, own_broker, topic):
    if server.kind == "kafka":
        pytest.skip("Kafka has no mirrors")
    target, name = own_broker(SMALL), new_topic(server, topic)
    kq(target.bootstrap, client_properties(kdc.jaas("alice/mirror")), "mirror", "create", "source",
       "--from", server.endpoint(), "--topics", name, *FAST_SYNC, option="--from-config")
    # The link holds the keys, so a restarted broker needs no file.
    target.stop()
    kdc.keytab("alice/mirror").unlink()
    kq(server.endpoint(), client_properties(kdc.jaas("alice")), "console-producer", "--topic", name)
    target.start()
    until("the topic exists", lambda: ranges(target, name))
    (record,) = until("the record is copied", lambda: read(target, name, partitions=1))
    assert record[4] == VALUE.encode()


class KerberosNode(KerberosBroker):
    admin = Login("ADMIN", "PLAIN", "admin")


class KerberosCluster(SecuredCluster):
    """Every login of a node comes from one JAAS file, as in a Hadoop installation."""

    def __init__(self, kdc, kind, directory, backend):
        self.zookeeper = zookeeper.ZooKeeper(directory / "zookeeper") if backend == "zookeeper" else None
        protocols = dict.fromkeys(["ADMIN", "INTERNAL", *([] if self.zookeeper else ["CONTROLLER"])], "SASL_PLAINTEXT")
        ports = {node_id: {name: free_port() for name in protocols} for node_id in NODE_IDS}
        # Without these settings, the mechanism is GSSAPI.
        settings = dict.fromkeys([
            "sasl.enabled.mechanisms", "sasl.mechanism.inter.broker.protocol", "sasl.mechanism.controller.protocol",
            "listener.name.internal.plain.sasl.jaas.config", "listener.name.controller.plain.sasl.jaas.config"])
        settings |= {"super.users": "User:admin;User:kafka", "min.insync.replicas": 3,
                     "listener.name.admin.sasl.enabled.mechanisms": "PLAIN",
                     "listener.name.admin.plain.sasl.jaas.config": plain_jaas("admin"),
                     "listener.name.internal.gssapi.connections.max.reauth.ms": SESSION_LIFETIME_MS}
        if self.zookeeper:
            self.zookeeper.jaas = kdc.jaas("zookeeper/localhost")
            shutil.copy(kdc.config, self.zookeeper.dir / "krb5.conf")
            settings |= self.zookeeper_settings(directory) | {"java.security.auth.login.config": None}
            # On a busy machine, the first logins to a JVM that has just started take several attempts.
            settings["zookeeper.connection.timeout.ms"] = TIMEOUT_S * 1000
        else:
            settings |= self.raft_settings(ports) | {"listener.name.controller.ssl.client.auth": None}
        jaas, entry, cluster_id = directory / "jaas.conf", kdc.jaas("kafka/localhost"), new_cluster_id()
        jaas.write_text(f"KafkaServer {{ {entry} }};\nClient {{ {entry} }};\n")
        self.nodes = [KerberosNode(kdc, kind, directory / f"node-{node_id}", protocols, settings | {"node.id": node_id},
                                   ports[node_id], cluster_id) for node_id in NODE_IDS]
        for node in self.nodes:
            node.environment[node.options] += f" -Djava.security.auth.login.config={jaas}"


@pytest.fixture(params=["raft", "zookeeper"])
def cluster(request, kdc, kind, tmp_path):
    if (kind, request.param) == ("kafka", "zookeeper"):
        pytest.skip("Kafka 4 has no ZooKeeper mode")
    with contextlib.closing(KerberosCluster(kdc, kind, tmp_path, request.param)) as cluster:
        yield cluster.start()


def test_three_brokers_log_in_to_each_other_and_to_zookeeper(cluster):
    assert_nodes_log_in(cluster, REALM)


def assert_nodes_log_in(cluster, realm):
    def is_replicated(node, name):
        data = {"Name": name, "PartitionData": [{"Index": 0, "Records": raw.batch([(None, b"value")])}]}
        with node.connect() as admin:
            return admin.ok("Produce", 9, Acks=-1, TimeoutMs=TIMEOUT_S * 500, TopicData=[data])

    names = [new_topic(node, index, [NODE_IDS[index:] + NODE_IDS[:index]]) for index, node in enumerate(cluster.nodes)]
    # The second round needs renewed sessions.
    for pause_ms in (0, SESSION_LIFETIME_MS):
        time.sleep(pause_ms / 1000)
        for node, name in zip(cluster.nodes, names):
            cluster.eventually(f"three replicas of {name} have a record", lambda n=node, t=name: is_replicated(n, t))
    assert [line for node in cluster.nodes for line in node.log().splitlines() if "failed_login" in line] == []
    if cluster.zookeeper:
        with zookeeper.Session(cluster.zookeeper) as admin:
            admin.become_super_user()
            for node_id in NODE_IDS:
                assert f"sasl:kafka/localhost@{realm}" in admin.identities(f"/kq/brokers/ids/{node_id}")


@pytest.fixture(scope="module", params=[ApacheDirectory] + [Samba] * SOAK)
def other_kdc(request, kind, tmp_path_factory):
    if kind == "kafka":
        pytest.skip("these KDCs test the Kerberos client of kq and kqd")
    if request.param is Samba and os.geteuid():
        pytest.skip("only root can create a domain")
    with request.param(tmp_path_factory.mktemp("kdc")).running() as kdc:
        yield kdc


def test_kq_logs_in_with_another_kdc(other_kdc, kq, tmp_path):
    settings = prefixed("KAFKA", {"sasl.enabled.mechanisms": "GSSAPI",
                                  "gssapi.sasl.jaas.config": other_kdc.jaas("kafka/localhost")})
    alice = other_kdc.jaas("alice")
    realm = {"KRB5_CONFIG": other_kdc.config}
    server = KerberosBroker(other_kdc, "kqd", tmp_path, {"KAFKA": "SASL_PLAINTEXT"}, settings)
    with contextlib.closing(server):
        address = server.start().endpoint()
        kq(address, client_properties(alice), "topic", "list", **realm)
        kq(address, CACHE_PROPERTIES, "topic", "list", KRB5CCNAME=other_kdc.kinit("alice"), **realm)
        assert_diagnosis(kq, address, client_properties(alice, "kafak"), "service name", **realm)
        assert_diagnosis(kq, address, client_properties(alice), "clock skew", **realm, **shifted_clock(HOUR_S))


@pytest.mark.skipif(not SOAK, reason="part of the soak")
@pytest.mark.parametrize("backend", ["raft", "zookeeper"])
def test_three_brokers_log_in_with_another_kdc(other_kdc, backend, tmp_path):
    with contextlib.closing(KerberosCluster(other_kdc, "kqd", tmp_path, backend)) as cluster:
        assert_nodes_log_in(cluster.start(), other_kdc.realm)


def test_kq_and_kqd_need_no_kerberos_library(kdc, server):
    assert log_in(server, Initiator(kdc.kinit("alice"))) == ["alice"]
    libraries = kdc.run("ldd", BIN / "kq", BIN / "kqd")
    if server.kind == "kqd":
        libraries += kdc.run("cat", f"/proc/{server.process.pid}/maps")
    assert "libc" in libraries and re.findall(r"lib(?:krb5|gssapi|k5crypto|sasl)\S*", libraries) == []
