"""`kq export`, `kq diff` and `kq apply`, against kqd and a secured Apache Kafka."""
import contextlib
import json
import os
import pathlib
import pty
import subprocess
import threading
import time

import pytest
import secured
from cluster import Cluster
from conftest import KIND
from mirroring import SMALL, consumer, producer, read, send, until, values
from registry import RegistryBroker
from secured import Login, SecuredBroker, password, prefixed
from secured_clients import client_properties

from broker import BIN

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="these tests start their own Kafka")

SAMPLE = pathlib.Path(__file__).parents[2] / "config" / "resources.toml"
AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
              "super.users": "User:ANONYMOUS"}
SIDES = ("leader", "follower")
ENVIRONMENT = {"HOME": "/nonexistent", "SHOP_PASSWORD": password("shop"), "OPS_PASSWORD": password("ops")}


class Client:
    """kq with the flags for one cluster. `text` is the content of the file that -f names."""

    def __init__(self, directory, *flags):
        self.dir, self.flags = directory, flags

    def command(self, *args, text=None):
        if text is not None:
            (self.dir / "resources").write_text(text)
            args += ("-f", self.dir / "resources")
        return [BIN / "kq", *map(str, args + self.flags)]

    def __call__(self, *args, text=None, code=0):
        result = subprocess.run(self.command(*args, text=text), stdin=subprocess.DEVNULL, capture_output=True,
                                text=True, timeout=120, env=ENVIRONMENT, check=False)
        assert result.returncode == code, f"kq {args}:\n{result.stdout[-2000:]}{result.stderr}"
        assert password("") not in result.stdout + result.stderr
        return result

    def data(self, *args, **options):
        return json.loads(self(*args, "-o", "json", **options).stdout)["data"]

    def export(self, *flags):
        """Without the comment that has the cluster ID."""
        return self("export", *flags).stdout.split("\n", 2)[2]

    def apply(self, text, *flags):
        """Applies, checks that nothing is left, and returns the changes."""
        changes = self.data("apply", "-y", *flags, text=text)
        assert all(change["result"] == "applied" for change in changes)
        assert self.data("apply", *flags, text=text) == []
        return [(change["action"], change["name"]) for change in changes]

    def refuse(self, text, *flags, code=3):
        """Checks that apply fails and changes nothing, and returns its messages."""
        before = self.export()
        messages = self("apply", "-y", *flags, text=text, code=code).stderr
        assert self.export() == before
        return messages


def logged_in(broker, login):
    config = broker.dir / f"{login.user}.properties"
    config.write_text(client_properties(login))
    return Client(broker.dir, "-b", broker.address(login), "--command-config", config)


def secured_broker(kind, directory):
    scram = prefixed("SASL", {"sasl.enabled.mechanisms": "SCRAM-SHA-512",
                              "scram-sha-512.sasl.jaas.config": f"{secured.SCRAM_MODULE} required;"})
    return contextlib.closing(SecuredBroker(kind, directory, {"SASL": "SASL_PLAINTEXT"}, scram))


@pytest.fixture(scope="module", params=["kqd", "kafka"])
def guarded(request, tmp_path_factory):
    with secured_broker(request.param, tmp_path_factory.mktemp("guarded")) as broker:
        yield broker.start()


@pytest.fixture
def admin(guarded):
    return logged_in(guarded, guarded.admin)


@pytest.fixture
def start(tmp_path):
    """start() returns kq for a new kqd with a registry and an authorizer."""
    with contextlib.ExitStack() as stack:
        def make(name="first", settings=None):
            broker = RegistryBroker(tmp_path / name, settings=SMALL | AUTHORIZER | (settings or {}))
            stack.enter_context(contextlib.closing(broker)).start()
            kq = Client(broker.dir, "-b", broker.bootstrap, "-X", f"schema.registry.url={broker.registry.url}")
            kq.broker = broker
            return kq
        yield make


def test_an_export_is_applied_to_another_cluster(guarded, admin, tmp_path):
    admin("topic", "create", "no", "007", "a.b", "-p", 3, "-c", "retention.ms=9223372036854775807",
          "-c", "min.cleanable.dirty.ratio=0.00010", "-c", "cleanup.policy=delete, compact")
    admin("config", "set", "group", 'g "1"\x1b\u202e', "consumer.session.timeout.ms=50000")
    admin("acl", "add", "alice", "--consumer", "-t", "a.", "-g", "g", "--prefixed")
    admin("acl", "add", "*", "--deny", "--operation", "alter", "--kafka-cluster", "--host", "2001:db8::1")
    admin("quota", "set", "--user", "alice", "request_percentage=12.5")
    admin("quota", "set", "--default-user", "--client-id", "backup", "consumer_byte_rate=1MiB")
    admin("quota", "set", "--ip", "192.0.2.1", "connection_creation_rate=5")
    with guarded.connect() as connection:
        connection.create_user("alice", "SCRAM-SHA-512")
        connection.allow("CN=odd,O=x", secured.GROUP, "g*", secured.WRITE)
    text = until("the last ACL is exported", admin.export, lambda text: "verbatim" in text)
    assert text.isascii() and "\x1b" not in text and admin.data("diff", text=text) == []
    denied = logged_in(guarded, Login("SASL", "SCRAM-SHA-512"))("export", "--only", "users", code=1)
    assert "cannot list users" in denied.stderr and denied.stdout == ""

    with secured_broker("kqd", tmp_path / "copy") as broker:
        copy = logged_in(broker.start(), broker.admin)
        assert "user alice needs a password" in copy.refuse(text, code=2)
        (tmp_path / "alice").write_text(password("alice") + "\r\n")
        assert len(copy.apply(text, "--password-dir", tmp_path)) == 13
        assert copy.data("diff", "--prune", "topics,groups,users,acls,quotas", "--scope", ".*", text=text) == []
        assert copy.export() == text
        alice = logged_in(broker, Login("SASL", "SCRAM-SHA-512"))
        assert alice("topic", "list", "-o", "tsv").stdout.split()[0] == "a.b"
        assert "not authorized" in alice("diff", text="[topics.no]", code=1).stderr


def test_a_bad_plan_changes_nothing(admin):
    kept = "[topics.kept]\npartitions = 2\nconfig = { retention.ms = '30d', preallocate = 'FALSE' }\n"
    admin.apply(kept)
    new = "[topics.new]\n"
    assert "resources:2: topic kept: partitions cannot be removed" in admin.refuse(new + kept.replace("2", "1"))
    assert "resources:2: topic wide" in admin.refuse(new + "[topics.wide]\nreplication_factor = 2")
    assert "is for the cluster other" in admin.refuse("cluster_id = 'other'\n" + new, code=2)
    assert "--allow-data-loss" in admin.refuse(new + kept.replace("30d", "1d"))
    without = "[topics.kept]\nconfig = {}"
    assert "from 2592000000 to 604800000" in admin("diff", text=without, code=3).stdout
    assert "add -y" in admin("apply", text=new, code=2).stderr
    admin("apply", "--dry-run", text=new)
    assert admin.apply(new + kept.replace("30d", "1d"), "--allow-data-loss") == [("create", "new"), ("update", "kept")]
    admin("config", "set", "topic", "kept", "leader.replication.throttled.replicas=0:1")
    assert admin.apply(without + "\nreplication_factor = 1") == [("update", "kept")]
    assert "0:1" in admin("config", "get", "topic", "kept").stdout


def test_the_caller_keeps_its_access(guarded, admin):
    user = "[users.ops]\npassword_env = 'OPS_PASSWORD'\n"
    rights = "acls = [{ cluster = true, topic = '*', group = '*', operations = 'all' }]\n"
    admin.apply(user + rights + "[users.old]\npassword_env = 'SHOP_PASSWORD'\nacls = [{ topic = 't', role = 'consumer' }]")
    login = Login("SASL", "SCRAM-SHA-512", "ops")
    ops = logged_in(guarded, login)
    for text in (user + "acls = []", "[users.'*']\nacls = [{ cluster = true, operations = 'alter', deny = true }]"):
        assert "locks out the caller: User:ops loses ALTER" in ops.refuse(text)
    pruned = ops.apply("[users.other]\nacls = []", "--prune", "users,acls", "--scope", "o.*")
    assert len(pruned) == 3 and all(action == "delete" and "old" in name for action, name in pruned)
    ops("apply", "-y", "--reset-password", "ops", text=user.replace("OPS", "SHOP") + "[topics.rotated]")
    guarded.eventually("the new password works", lambda: logged_in(guarded, login.but(override=password("shop")))(
        "topic", "describe", "rotated"))


def test_a_team_needs_rights_only_to_what_its_files_name(guarded, admin):
    admin.apply("""[users.shop]
password_env = "SHOP_PASSWORD"
acls = [{ topic = "shop-", prefixed = true, operations = ["create", "describe_configs", "alter_configs", "describe"] },
        { group = "shop-", prefixed = true, operations = ["alter_configs"] },
        { cluster = true, operations = ["alter_configs"] }]
""")
    team = logged_in(guarded, Login("SASL", "SCRAM-SHA-512", "shop"))
    team.apply('owner = "shop"\n[topics.shop-a]\n[groups.shop-g]\nconfig."consumer.session.timeout.ms" = 50000\n'
               "[users.shop-app]\nquotas.producer_byte_rate = 1000")


def test_a_mutation_quota_only_slows_an_apply(admin):
    admin("quota", "set", "--client-id", "slow", "controller_mutation_rate=10")
    text = "".join(f"[topics.slow-{n}]\npartitions = 1\n" for n in range(120))
    assert len(admin.apply(text, "-X", "client.id=slow")) == 120


def test_the_sample_and_a_directory_with_both_formats(start):
    kq = start()
    tree = kq.dir / "tree"
    (tree / "team").mkdir(parents=True)
    (tree / "team" / "loop").symlink_to(tree)
    (tree / "sample.toml").write_text(SAMPLE.read_text(), encoding="utf-16", newline="\r\n")
    strimzi = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\nmetadata:\n  name: {}\nspec:\n  partitions: 2\n"
    (tree / "team" / "topic.YML").write_text(strimzi.format("orders"))
    assert "topic.YML:4: topic orders is also declared at" in kq.refuse(None, "-f", tree, code=2)
    (tree / "team" / "topic.YML").write_text(strimzi.format("events"))
    kq.apply(None, "-f", tree)
    for part in ("[topics.events]\npartitions = 2", '"retention.ms" = 2592000000', "producer_byte_rate = 10485760",
                 '{ group = "invoices", operations = ["read"] }', '[schemas.orders-value]\ncompatibility = "full"'):
        assert part in kq.export()
    for text in ("[topics.'dlq.invoices']\nconfig = {}", "[groups.g.config]\nerrors.deadletterqueue.topic.name = 'dlq.x'"):
        assert "would not be usable" in kq.refuse(text)
    assert "retention.ms" in kq.refuse("[topics.t]\nconfig.retension.ms = 1", code=2)


@contextlib.contextmanager
def writing(broker, topic):
    stop, writer = threading.Event(), producer(broker)

    def write():
        while not stop.wait(0.02):
            send(writer, topic, values("live"))

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def test_pruning_spares_what_is_in_use(start, tmp_path):
    kq, source = start(settings={"remote.log.storage.url": f"file://{tmp_path}/bucket"}), start("source")
    source("topic", "create", "copied")
    kq("mirror", "create", "m", "--from", source.broker.bootstrap, "--topics", "copied")
    kq.apply(SAMPLE.read_text())
    kq("topic", "create", "original", "busy", "live", "app-store-changelog", "zone")
    # A restored topic has records, but no recent use.
    send(producer(kq.broker), "original", [{"value": "last", "timestamp": int(time.time() - 7200) * 1000}])
    kq("topic", "delete", "original", "-y")
    kq("restore", "original", "--as", "unused", "-y")
    until("the mirror has the topic", lambda: "copied" in kq.export())
    assert kq.apply("[topics.copied]\npartitions = 9") == []
    assert "brings back each removed quota" in kq("diff", text="[users.shop]\nquotas = {}", code=3).stderr
    prune = ("--prune", "topics", "--scope", "[^z].*")
    with consumer(kq.broker, "readers") as reader, writing(kq.broker, "live"):
        reader.subscribe(["busy"])
        until("the group reads", lambda: reader.poll(0.1) or reader.assignment())
        assert "--scope" in kq.refuse("[topics.orders]", *prune[:2], code=2)
        assert "deletes records of unused;" in kq.refuse("[topics.orders]", *prune)
        assert "declare no topic" in kq.refuse("[users.shop]", *prune, "--allow-data-loss")
        assert kq.apply("[topics.orders]", *prune, "--allow-data-loss") == [("delete", "unused")]
    kq("restore", "unused", "-y")
    assert [row[4] for row in read(kq.broker, "unused", partitions=1)] == [b"last"]
    kq("mirror", "verify", "m")
    assert source.apply("[topics.new]", *prune, "--allow-data-loss") == [("create", "new"), ("delete", "copied")]


@pytest.mark.parametrize(("answer", "recreates", "code"), [(b"y\n", False, 0), (b"n\n", False, 2), (b"y\n", True, 3)])
def test_consent_covers_only_the_plan_that_was_shown(start, answer, recreates, code):
    kq = start()
    kq("topic", "create", "old")
    keyboard, terminal = pty.openpty()
    command = kq.command("apply", "--prune", "topics", "--scope", ".*", "--allow-data-loss", text="[topics.new]")
    with subprocess.Popen(command, stdin=terminal, stdout=terminal, stderr=terminal, env=ENVIRONMENT) as process:
        os.close(terminal)
        with open(keyboard, "r+b", buffering=0) as user:
            screen = b""
            while b"[y/N]" not in screen:
                screen += user.read(4096)
            assert b"- topic old (DELETES RECORDS)" in screen
            assert screen.splitlines()[-1].startswith(b"[the cluster at ")
            if recreates:
                kq("topic", "delete", "old", "-y")
                kq("topic", "create", "old")
            user.write(answer)
            assert process.wait(60) == code
    assert ("[topics.old]" in kq.export()) == (code != 0) != ("[topics.new]" in kq.export())


def record(name, *optional, **required):
    fields = [{"name": field, "type": kind} for field, kind in required.items()]
    fields += [{"name": field, "type": "int", "default": 0} for field in optional]
    return json.dumps({"type": "record", "name": name, "fields": fields})


def test_schemas_keep_their_history_and_references(start):
    kq, copy = start(), start("copy")
    registry = kq.broker.registry
    for fields in ("a", "ab", "abc"):
        registry.register("z-money", record("Money", *fields))
    registry.call("DELETE", "/subjects/z-money/versions/1")
    (kq.dir / "event.proto").write_text('syntax = "proto3";\n// A comment.\nmessage Event {   int32 id = 1; }\n')
    order = (f"[schemas.order]\nschema = '{record('Order', price='Money')}'\n"
             "references = [{ name = 'Money', subject = 'z-money', version = 2 }]\n")
    event = "[schemas.event]\nfile = 'event.proto'\n"
    kq.apply(order + event + "[schemas.json]\nschema = '{\"type\": \"number\", \"maximum\": 1.10}'")
    text = kq.export()
    assert kq.data("diff", text=text) == [] and "_schemas" not in text
    copy.apply(text)
    assert copy.broker.registry.get("/subjects/order/versions/1")["references"][0]["version"] == 1

    money = "[topics.t]\n[schemas.z-money]\nschema = '{}'\n"
    assert "has a later version" in kq.refuse(money.format(record("Money", *"ab")))
    breaking = money.format(record("Money", new="int"))
    assert "not BACKWARD compatible" in kq.refuse(breaking)
    assert "not FULL compatible" in kq.refuse(breaking + "compatibility = 'full'")
    assert "resources:2" in kq.refuse(money.format(record("Money", new="itn")), code=2)
    kq.apply(breaking + "compatibility = 'none'")
    prune = ("--prune", "schemas", "--scope", ".*")
    assert kq.apply(order + event, *prune) == [("delete", "json")]
    assert kq.apply(event, *prune) == [("delete", "order"), ("delete", "z-money")]
    assert "Money" in registry.get("/schemas/ids/2")["schema"]


def test_an_interrupted_apply_is_finished_by_the_next(tmp_path):
    with contextlib.closing(Cluster("kqd", tmp_path)) as cluster:
        kq = Client(tmp_path, "-b", cluster.start().bootstrap)
        kq.apply("[topics.t]\npartitions = 1\nreplication_factor = 1")
        send(producer(cluster), "t", values(*["x" * 100_000] * 100))
        text = "[topics.t]\npartitions = 2\nreplication_factor = 3\nconfig.min.insync.replicas = 2"
        with subprocess.Popen(kq.command("apply", "-y", "--throttle", 10_000, text=text), env=ENVIRONMENT,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
            assert any(b"waiting for" in line for line in process.stderr)
            cluster.wait_for(lambda: kq.data("topic", "move", "--status"), "the copy has begun")
            process.kill()
        assert "throttled" in str(kq.data("config", "diff", "topic", "t"))
        assert "still being reassigned" in kq("diff", text=text, code=3).stderr
        assert [change["fields"][0]["name"] for change in kq.data("diff", text=text, code=3)] == ["min.insync.replicas"]
        for broker in cluster.seats:
            kq("config", "set", "broker", broker, *(f"{side}.replication.throttled.rate=1GiB" for side in SIDES))
        kq.apply(text)
        cluster.wait_isr("t", [1, 2, 3])
        assert "throttled" not in str(kq.data("config", "diff", "topic", "t"))
        kq.apply(text.replace("3", "2"))
        assert "replication_factor = 2" in kq.export() and len(read(cluster, "t", partitions=2)) == 100

        kq.apply("[topics.one]\npartitions = 3\nreplication_factor = 1\nconfig.min.insync.replicas = 2\n"
                 "[topics.two]\npartitions = 3\nreplication_factor = 2\nconfig.min.insync.replicas = 1")
        for text in ["[topics.one]", "[topics.new]\nconfig.min.insync.replicas = 2"]:
            assert "cannot spare one replica" in kq("diff", text=f"{text}\nreplication_factor = 2", code=3).stderr
        cluster.seats[3].stop()
        cluster.wait_for(lambda: len(cluster.brokers(cluster.seats[1])) == 2, "broker 3 has left")
        assert "a partition is offline" in kq.refuse("[topics.one]\nreplication_factor = 2")
        assert "1 of 2 replicas in sync" in kq.refuse("[topics.two]\nconfig.min.insync.replicas = 2")
