"""Makes the image once, and gives each test an engine."""
import os
import shutil
import subprocess

import image as images
import pytest

from engine import GATEWAY, Engine, isolate

SOAK = bool(os.environ.get("KQ_SOAK"))
collect_ignore = [] if SOAK else ["test_soak.py"]
os.environ["PATH"] = f"{os.environ['KQ_CACHE']}/helm/bin:{os.environ['KQ_CACHE']}/kubernetes/bin:{os.environ['PATH']}:/usr/sbin"


@pytest.fixture(scope="session")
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


@pytest.fixture(scope="session", autouse=True)
def zookeeper(sandbox):
    """The address of a ZooKeeper server. It starts beside the first tests."""
    script = images.REPOSITORY / "tests/support/zookeeper.sh"
    process = subprocess.Popen([script, sandbox[1] / "zookeeper", "clientPort=2181"], stdin=subprocess.DEVNULL)
    yield f"{GATEWAY}:2181"
    process.kill()
    process.wait()
