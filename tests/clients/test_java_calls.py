"""The Java client's Admin and Consumer calls. Each public method of the classes below, in java/, is one test."""
import re

import pytest
from calls import create_filled

from broker import HERE, Broker


def methods(java_class):
    names = re.findall(r"^    public void (\w+)\(\)", (HERE / "java" / f"{java_class}.java").read_text(), re.MULTILINE)
    assert names, f"no test methods in {java_class}.java"
    return names


def run(jvm, java_class, method, broker, topic, protocol="classic"):
    jvm.run("Calls", java_class, method, broker.bootstrap, create_filled(broker, topic), protocol).ok()


@pytest.mark.parametrize("method", methods("AdminCalls"))
def test_java_admin(jvm, broker, topic, method):
    run(jvm, "AdminCalls", method, broker, topic)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@pytest.mark.parametrize("method", methods("GroupAdminCalls"))
def test_java_group_admin(jvm, broker, topic, method, protocol):
    run(jvm, "GroupAdminCalls", method, broker, topic, protocol)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@pytest.mark.parametrize("method", methods("ConsumerCalls"))
def test_java_consumer(jvm, broker, topic, method, protocol):
    run(jvm, "ConsumerCalls", method, broker, topic, protocol)


@pytest.fixture(scope="module")
def two_log_dirs(kind, tmp_path_factory):
    """A separate broker, so that a call that wrongly changes the cluster cannot break other tests."""
    directory = tmp_path_factory.mktemp("two-log-dirs")
    broker = Broker(kind, directory, {"log.dirs": f"{directory / 'data'},{directory / 'more-data'}"})
    try:
        yield broker.start()
    finally:
        broker.close()


@pytest.mark.parametrize("method", methods("ClusterCalls"))
def test_java_cluster(jvm, two_log_dirs, topic, method):
    run(jvm, "ClusterCalls", method, two_log_dirs, topic)
