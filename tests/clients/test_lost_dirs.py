"""A broker of a cluster starts without one of its log directories."""

from contextlib import closing

import pytest
import raw
from cluster import Cluster
from conftest import KIND
from mirroring import run

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka recreates the lost partition empty")


def test_only_the_single_replica_on_the_missing_disk_is_offline(tmp_path):
    settings = {"log.dirs": lambda number: f"{tmp_path}/{number}a,{tmp_path}/{number}b"}
    with closing(Cluster("kqd", tmp_path, settings)) as cluster:
        seat = cluster.start().seats[2]

        def takes_write(partition):
            with raw.Conn(seat) as connection:
                return raw.produce(connection, "t", raw.batch([(None, b"v")]), partition=partition)["error"] == 0

        run(seat, "topic", "create", "t", "--replica-assignment", "2,2", "--wait")
        cluster.wait_for(lambda: takes_write(0) and takes_write(1), "both partitions take writes")
        seat.stop()
        [lost] = [partition for partition in (0, 1) if (tmp_path / f"2b/t-{partition}").exists()]
        (tmp_path / "2b").rename(tmp_path / "unmounted")
        (tmp_path / "2b").mkdir()

        seat.start()
        cluster.wait_for(lambda: takes_write(1 - lost), "the partition on the intact disk takes writes")
        assert not takes_write(lost)
