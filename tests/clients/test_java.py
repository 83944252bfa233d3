"""Apache Kafka's admin client, and its older producers and consumers. The newest ones are in test_cross.py."""
import os
import pathlib
import subprocess
import time

import pytest

import clients
import raw
from broker import KAFKA_LIB, java
from conftest import SOAK
from jvm import Result
from records import COUNT, Checker

OLDER = sorted((pathlib.Path(KAFKA_LIB).parent / "older").glob("*.jar"))


class OldJvm:
    """Runs classes as Jvm does, each in a process of its own, with another release of the clients."""

    def __init__(self, jvm, jar):
        self.classes = os.pathsep.join([str(jvm.classes), str(jar)])

    def run(self, main, *args):
        done = subprocess.run(java("512m", main, *args, classes=self.classes), capture_output=True, text=True, timeout=120)
        return Result(done.returncode, done.stdout, done.stderr)


def test_admin_client(broker, jvm, topic):
    result = jvm.run("AdminChecks", broker.bootstrap, topic)
    assert result.code == 0, result.out + result.err


@pytest.mark.parametrize("jar", OLDER, ids=lambda jar: jar.stem)
def test_older_clients(broker, jvm, topic, jar):
    client = clients.Java(OldJvm(jvm, jar), COUNT if SOAK else 20_000)
    with raw.Conn(broker) as c:
        assert raw.create(c, topic, client.partitions, {"retention.ms": "-1"})[0] == 0
    since = int(time.time() * 1000)
    client.write(broker, topic, "lz4")
    client.read(broker, topic, Checker(client.shape, client.partitions, since, int(time.time() * 1000)))


def test_older_clients_are_there():
    assert len(OLDER) >= 2, "tests/run fetches them"
