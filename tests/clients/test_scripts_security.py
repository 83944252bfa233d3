"""kafka-acls.sh, kafka-configs.sh for users, clients and ips, and --add-scram, against Apache Kafka's tools on kqd."""
import json
import os
import pty
import re
import shlex
import subprocess
import termios

import pytest
from conftest import KIND
from scripts import drop_in, kafka_tool

from broker import BIN, Broker, free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="compares kq's scripts with Kafka's tools on kqd")
ACL_ERROR = "Error while executing ACL command: "


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    """A broker with an authorizer, a second listener for SCRAM, and the user `first` from --add-scram."""
    port, scram, controller = free_port(), free_port(), free_port()
    listeners = f"PLAINTEXT://127.0.0.1:{port},SASL_PLAINTEXT://127.0.0.1:{scram}"
    broker = Broker("kqd", tmp_path_factory.mktemp("scripts-security"), port=port, settings={
        "controller.quorum.voters": f"1@127.0.0.1:{controller}",
        "listeners": f"{listeners},CONTROLLER://127.0.0.1:{controller}",
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "SCRAM-SHA-256",
        "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config":
            "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
    })
    broker.scram = f"127.0.0.1:{scram}"
    user = 'SCRAM-SHA-256=[name=first,password="first-secret",iterations=8192]'
    done = drop_in("storage", "format", "-t", broker.cluster_id, "-c", broker.config, "--add-scram", user)
    assert done.returncode == 0, done.stderr
    try:
        yield broker.start()
    finally:
        broker.close()


def unordered(stdout):
    """Each line of kafka-acls.sh with its heading. Kafka's order depends on identity hash codes, and so varies."""
    heading, lines = "", []
    for line in stdout.replace("\n \t", "\n \n\t").split("\n"):
        if line.strip() and not line.startswith("\t"):
            heading = line
        lines.append((heading if line.startswith("\t") else "", line))
    return sorted(lines)


def compare(server, script, line, code=0):
    """Runs a command line with both implementations and returns Kafka's stdout. @ is a name that differs for each."""
    outputs = []
    for run, owner in ((kafka_tool, "theirs"), (drop_in, "ours")):
        done = run(script, "--bootstrap-server", server.bootstrap, *shlex.split(line.replace("@", owner)))
        assert done.returncode == code, f"{owner}: {line}\n{done.stdout}\n{done.stderr[:2000]}"
        stdout = re.sub(rf"\b{owner}", "@", done.stdout) if "@" in line else done.stdout
        # Kafka goes on with the text of a Java exception and a stack trace.
        outputs.append("".join(stdout.partition(ACL_ERROR)[:2]))
    normalize = unordered if script == "acls" else str
    assert normalize(outputs[1]) == normalize(outputs[0]), line
    return outputs[0]


def kq(server, *args):
    return [str(BIN / "kq"), *args, "-b", server.bootstrap]


def login_config(tmp_path, user, password):
    config = tmp_path / "client.properties"
    config.write_text("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config="
                      "org.apache.kafka.common.security.scram.ScramLoginModule required "
                      f'username="{user}" password="{password}";\n')
    return config


def can_log_in(server, tmp_path, user, password):
    """Whether the Java client is accepted, so that both sides of the check are not kq's."""
    config = login_config(tmp_path, user, password)
    return kafka_tool("topics", "--bootstrap-server", server.scram, "--command-config", config, "--list").returncode == 0


def test_acls_are_added_listed_and_removed(server):
    resources = "--topic @ --group @ --transactional-id @ --delegation-token @ --user-principal User:@"
    for line in [
        "--add --allow-principal User:@ --producer --topic @ --transactional-id @ --idempotent",
        "--add --allow-principal User:@ --producer --consumer --topic @ --group @",
        ("--add --allow-principal User:a --allow-principal User:b --deny-principal User:c --deny-host 192.0.2.1 "
         "--operation Read --operation describeconfigs --topic @ --group @ --resource-pattern-type PREFIXED"),
        "--add --allow-principal User:@ --cluster kafka-cluster --delegation-token @ --user-principal User:@",
        f"--list {resources}",
        "--list",
        "--list --principal User:nobody",
        "--list --topic @-longer --resource-pattern-type match",
        "--remove --force --allow-principal User:@ --consumer --topic @ --group @",
        "--remove --force --group @ --resource-pattern-type prefixed",
        f"--list {resources} --resource-pattern-type any",
    ]:
        compare(server, "acls", line)
    principals = ["--bootstrap-server", server.bootstrap, "--list", "--topic", "none"]
    principals += [f"--principal=User:{name}" for name in ("a", "b", "carol", "a")]
    assert drop_in("acls", *principals).stdout == kafka_tool("acls", *principals).stdout
    compare(server, "acls", f"--remove --force {resources} --resource-pattern-type match")
    assert compare(server, "acls", f"--list {resources} --resource-pattern-type any") == ""


def test_acl_mistakes(server):
    for line in [
        "--list --add",
        "--list --allow-principal User:a",
        "--add --topic t",
        "--add --allow-principal User:a",
        "--add --allow-principal a --topic t",
        "--add --allow-principal User:a --topic ''",
        "--add --allow-principal User:a --topic t --operation ClusterAction",
        "--add --allow-principal User:a --topic t --resource-pattern-type any",
        "--add --allow-principal User:a --cluster --resource-pattern-type prefixed",
        "--add --allow-principal User:a --consumer --topic t",
        "--add --deny-principal User:a --producer --topic t",
        # Without a terminal, these fail after the question.
        "--remove --topic t",
        "--remove --topic t --allow-principal User:a --operation Read",
    ]:
        compare(server, "acls", line, code=1)


def test_quotas_and_credentials(server):
    limits = "producer_byte_rate=1024,consumer_byte_rate=2e7,request_percentage=12.5,controller_mutation_rate=0.0001"
    for line in [
        f"--user @ --add-config {limits}",
        "--user @ --delete-config request_percentage",
        "--user @ --client c --add-config producer_byte_rate=1",
        "--user @ --client-defaults --add-config producer_byte_rate=2",
        "--entity-type users --entity-default --entity-type clients --entity-name @ --add-config producer_byte_rate=3",
        "--user-defaults --add-config producer_byte_rate=12345678912",
        "--client @ --add-config consumer_byte_rate=4",
        "--ip 192.0.2.1 --add-config connection_creation_rate=5",
        "--ip-defaults --add-config connection_creation_rate=100000",
        "--user @ --add-config SCRAM-SHA-256=[password=secret]",
        "--user @ --add-config SCRAM-SHA-512=[iterations=8192,password=secret]",
    ]:
        compare(server, "configs", f"--alter {line}")
    assert "SCRAM-SHA-512=iterations=8192" in compare(server, "configs", "--describe --user @")
    compare(server, "configs", "--alter --user @ --delete-config SCRAM-SHA-512")
    for line in ["--entity-type users", "--entity-type clients", "--entity-type ips", "--user @", "--user nobody",
                 "--user-defaults", "--entity-type users --entity-type clients", "--ip 192.0.2.1",
                 "--entity-type users --entity-name ours --entity-type clients"]:
        compare(server, "configs", f"--describe {line}")
    for line in [
        "--entity-type users --entity-type clients --entity-name a --add-config producer_byte_rate=1",
        "--entity-type users --entity-type ips --entity-name a --entity-default --add-config producer_byte_rate=1",
        "--user a --add-config producer_byte_rate=-1",
        "--user a --add-config connection_creation_rate=1",
        "--user a --delete-config producer_byte_rate",
        "--user a --delete-config SCRAM-SHA-256",
        "--user a --add-config SCRAM-SHA-256=[iterations=1,password=secret]",
        "--user a --add-config SCRAM-SHA-256=[password=secret],SCRAM-SHA-512=[password=secret]",
        "--user a --add-config SCRAM-SHA-256=[password=secret],producer_byte_rate=1",
        "--user-defaults --add-config SCRAM-SHA-256=[password=secret]",
        "--client a --add-config SCRAM-SHA-256=[password=secret]",
    ]:
        compare(server, "configs", f"--alter {line}", code=1)


def test_errors_do_not_quote_a_password(server):
    for value in ["SCRAM-SHA-256=password=hidden", "SCRAM-SHA-256=[pasword=hidden]", "SCRAM-SHA-256=[password=a],hidden"]:
        done = drop_in("configs", "--bootstrap-server", server.bootstrap, "--alter", "--user", "a", "--add-config", value)
        assert done.returncode == 1 and "hidden" not in done.stdout + done.stderr


def test_new_users_can_log_in(server, tmp_path):
    change = ["--alter", "--user", "script", "--add-config", "SCRAM-SHA-256=[password=a,b=c]"]
    assert drop_in("configs", "--bootstrap-server", server.bootstrap, *change).returncode == 0
    assert can_log_in(server, tmp_path, "script", "a,b=c")
    created = subprocess.run(kq(server, "user", "create", "generated", "--generate", "-o", "json"),
                             capture_output=True, check=True)
    assert can_log_in(server, tmp_path, "generated", json.loads(created.stdout)["data"][0]["password"])


def test_the_prompt_hides_the_password(server, tmp_path):
    def answer(*keys):
        """Returns the exit code, and what the terminal showed. Each answer is typed after its question."""
        master, terminal = pty.openpty()
        try:
            process = subprocess.Popen(kq(server, "user", "create", "typed"), stdin=terminal, stderr=terminal,
                                       stdout=subprocess.DEVNULL)
            shown = b""
            for count, text in enumerate(keys, 1):
                while shown.count(b": ") < count:
                    shown += os.read(master, 4096)
                os.write(master, text)
            code = process.wait(60)
            assert termios.tcgetattr(terminal)[3] & termios.ECHO
            return code, shown
        finally:
            os.close(master)
            os.close(terminal)

    assert answer(b"abc\x03")[0] == 130
    assert answer(b"one\n", b"two\n")[0] == 2
    code, screen = answer(b"typed secret\n", b"typed secret\n")
    assert code == 0 and screen.startswith(b"[the cluster at ")
    assert screen.endswith(b"] New password for typed: \r\nRepeat the password: ")
    assert can_log_in(server, tmp_path, "typed", "typed secret")


def test_a_formatted_user_is_created_once(server, tmp_path):
    assert can_log_in(server, tmp_path, "first", "first-secret")
    subprocess.run(kq(server, "user", "delete", "first", "-y"), capture_output=True, check=True)
    assert server.stop() == 0
    assert not can_log_in(server.start(), tmp_path, "first", "first-secret")


def test_rights_to_a_topic_are_enough_to_describe_it(server, tmp_path):
    admin = ["--bootstrap-server", server.bootstrap, "--topic", "team"]
    subprocess.run(kq(server, "user", "create", "member", "--mechanism", "SCRAM-SHA-256", "--password-stdin"),
                   input="member-secret\n", text=True, check=True)
    user = ["--bootstrap-server", server.scram, "--command-config", login_config(tmp_path, "member", "member-secret")]
    assert drop_in("topics", *admin, "--create").returncode == 0
    # Kafka's tool also needs the right to read the topic's settings.
    for operation, code in [("Describe", 1), ("DescribeConfigs", 0)]:
        assert drop_in("acls", *admin, "--add", "--allow-principal", "User:member", "--operation", operation).returncode == 0
        theirs, ours = (run("topics", *user, "--describe", "--topic", "team") for run in (kafka_tool, drop_in))
        assert (theirs.returncode, ours.returncode) == (code, code), ours.stderr
        done = subprocess.run([BIN / "kq", "topic", "describe", "team", *user], capture_output=True, text=True, check=False)
        assert (done.returncode, done.stderr) == (0, "") and "team" in done.stdout
    assert ours.stdout == theirs.stdout
