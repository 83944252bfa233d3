"""Makes the image once for each pytest-xdist worker, and gives each test an engine."""
import contextlib
import os
import shutil
import socket
import subprocess

import image as images
import pytest

from engine import GATEWAY, Engine, enter_user_namespace, eventually, isolate

SOAK = bool(os.environ.get("KQ_SOAK"))
collect_ignore = [] if SOAK else ["test_soak.py"]
os.environ["PATH"] = f"{os.environ['KQ_CACHE']}/helm/bin:{os.environ['KQ_CACHE']}/kubernetes/bin:{os.environ['PATH']}:/usr/sbin"


def pytest_configure():
    # A worker has threads from its start, so it must inherit this namespace.
    enter_user_namespace()


@pytest.fixture(scope="session", autouse=True)
def sandbox(tmp_path_factory):
    """The image, and a directory in memory."""
    on_disk, in_memory = tmp_path_factory.mktemp("image"), tmp_path_factory.mktemp("containers")
    # The build needs Debian's packages, so it comes before the isolation.
    built = images.build(on_disk) if SOAK else None
    isolate(in_memory)
    yield built or images.assemble(in_memory), in_memory
    shutil.rmtree(on_disk)


@pytest.fixture
def engine(sandbox):
    engine = Engine(*sandbox)
    yield engine
    engine.close()


def zookeeper_is_serving():
    with contextlib.suppress(OSError), socket.create_connection((GATEWAY, 2181), timeout=5) as connection:
        connection.sendall(b"srvr")
        return connection.recv(4096).startswith(b"Zookeeper version")
    return False


@pytest.fixture(scope="session")
def zookeeper(sandbox):
    """The address of a ZooKeeper server. Each test uses a chroot of its own."""
    script = images.REPOSITORY / "tests/support/zookeeper.sh"
    process = subprocess.Popen([script, sandbox[1] / "zookeeper", "clientPort=2181"], stdin=subprocess.DEVNULL)
    try:
        eventually("ZooKeeper serves requests", zookeeper_is_serving)
        yield f"{GATEWAY}:2181"
    finally:
        process.kill()
        process.wait()
