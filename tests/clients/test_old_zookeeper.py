"""ZooKeeper 3.4, which Apache Kafka came with up to 2.3."""
import os
import subprocess

import pytest
from conftest import KIND
from mirroring import plain_zookeeper

from broker import BIN, free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka 4 has no ZooKeeper mode")


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    directory = tmp_path_factory.mktemp("zookeeper")
    (directory / "zookeeper.jar").symlink_to(f"{os.environ['KQ_CACHE']}/zookeeper/zookeeper-3.4.10.jar")
    with plain_zookeeper(directory) as address:
        yield address


@pytest.mark.parametrize("chroot", ["", "/kq"])
def test_kqd_names_the_minimum_version(address, chroot, tmp_path):
    config = tmp_path / "server.properties"
    config.write_text(f"broker.id=1\nzookeeper.connect={address}{chroot}\nlog.dirs={tmp_path}/data\n"
                      f"listeners=PLAINTEXT://127.0.0.1:{free_port()}\nhttp.listener=127.0.0.1:{free_port()}\n")
    done = subprocess.run([BIN / "kqd", config], cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1, done.stderr
    assert "too old: kqd needs version 3.5 or later" in done.stderr, done.stderr
