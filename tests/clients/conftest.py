"""The session's broker (KQ_BROKER: kqd or kafka), its Java process, and fresh topic names.

A session fixture lasts for one batch of files: see batches.py.
"""
import itertools
import os
import random

import pytest

from batches import Batch, batch_of, queue_position
from broker import Broker, cores
from s3 import S3Server
from scripts import close_shared_jvm, shared_jvm

KIND = os.environ.get("KQ_BROKER", "kqd")
# Set by `tests/run soak`: tests that the gate shortens run at full size.
SOAK = bool(os.environ.get("KQ_SOAK"))
SEED = int(os.environ.get("KQ_FIRST_SEED") or 0)
CURRENT_BATCH = pytest.StashKey[Batch]()


def pytest_configure():
    # The workers inherit this, which fixes the order of their sets.
    os.environ["PYTHONHASHSEED"] = str(SEED % 2**32)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    items.sort(key=lambda item: queue_position(item.path))
    for item in items:
        item.add_marker(pytest.mark.xdist_group(batch_of(item.path).name))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    """Runs the last test of a batch as if no test followed, so that pytest tears down the session fixtures."""
    item.session.stash[CURRENT_BATCH] = batch_of(item.path)
    if nextitem is not None and batch_of(nextitem.path) != batch_of(item.path):
        return item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
    return None


@pytest.fixture(scope="session", autouse=True)
def current_batch(request):
    """Selects the mode of the batch's brokers, unless the environment does, and stops its JVM at the end."""
    batch = request.session.stash[CURRENT_BATCH]
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KQ_THREADED_NODES", os.environ.get("KQ_THREADED_NODES") or batch.threaded_nodes)
        yield batch
    close_shared_jvm()


@pytest.fixture(autouse=True)
def seeded_random(request):
    """Tests draw their data from the module `random`, and kafka-python chooses partitions and brokers with it."""
    random.seed(f"{SEED} {request.node.name}")


@pytest.fixture(scope="session")
def kind():
    return KIND


@pytest.fixture(scope="session")
def broker(tmp_path_factory):
    b = Broker(KIND, tmp_path_factory.mktemp("broker"))
    try:
        yield b.start()
    finally:
        b.close()


@pytest.fixture(scope="session")
def both(tmp_path_factory, broker):
    """The broker under test and the reference."""
    reference = Broker("kafka", tmp_path_factory.mktemp("reference"))
    try:
        yield broker, reference.start()
    finally:
        reference.close()


@pytest.fixture
def own_broker(tmp_path):
    """own_broker(settings) starts a broker for this test alone."""
    started = []

    def make(settings=None, host="127.0.0.1"):
        b = Broker(KIND, tmp_path / "own", settings, host)
        started.append(b)
        return b.start()
    yield make
    for b in started:
        b.close()


@pytest.fixture(scope="session")
def jvm():
    return shared_jvm()


@pytest.fixture(scope="session", autouse=True)
def warming_s3(request, current_batch, tmp_path_factory):
    """The S3 server needs a while to warm up, so it starts with the batch if any of its tests uses it."""
    items = (item for item in request.session.items if batch_of(item.path) == current_batch)
    if KIND != "kqd" or not any("s3" in item.fixturenames for item in items):
        yield None
        return
    server = S3Server(tmp_path_factory.mktemp("s3"))
    try:
        yield server
    finally:
        server.close()


@pytest.fixture(scope="session")
def s3(warming_s3):
    """The session's S3 server. `s3.settings(prefix)` are the broker settings for a prefix of its bucket."""
    return warming_s3.wait_ready()


@pytest.fixture(scope="session")
def topic_numbers():
    return itertools.count()


@pytest.fixture
def topic(request, topic_numbers):
    """A name no other test uses."""
    return f"{request.node.originalname.removeprefix('test_')[:60]}-{next(topic_numbers)}"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    b = getattr(item, "funcargs", {}).get("broker")
    if report.failed and b is not None:
        report.sections.append((f"{b.kind} said last", b.tail()))
    if report.failed:
        report.sections.append(("KQD_CORES", ", ".join(f"node {n}: {cores(n)}" for n in (1, 2, 3))))
        report.sections.append(("KQ_FIRST_SEED", str(SEED)))
        servers = [value for value in getattr(item, "funcargs", {}).values() if hasattr(value, "log_report")]
        report.sections += [("server log", server.log_report()) for server in servers]
    return report
