"""`kq broker demote` and `kq broker promote` on three kqd."""
from contextlib import closing

from cluster import Cluster
from mirroring import run


def test_a_demoted_broker_leads_only_what_no_other_can(tmp_path):
    with closing(Cluster("kqd", tmp_path)) as cluster:
        seat = cluster.start().seats[2]

        def create(topic, replicas):
            run(seat, "topic", "create", topic, "--replica-assignment", replicas, "--wait")
            cluster.wait_for(lambda: cluster.partitions(topic, seat), f"{topic} exists")

        def await_leader(topic, leader):
            wanted = (leader, [1, 2, 3], [1, 2, 3])
            cluster.wait_for(lambda: cluster.partitions(topic, seat)[0] == wanted, f"{leader} leads {topic}")

        create("orders", "1:2:3")
        create("single", "1")
        demoted = run(seat, "broker", "demote", 1)
        assert demoted["data"][0]["leaders"] == 1 and "still leads" in str(demoted)
        assert [row["demoted"] for row in run(seat, "broker", "list")["data"]] == ["manual", None, None]
        create("later", "1:2:3")
        await_leader("orders", 2)
        await_leader("later", 2)
        assert run(seat, "broker", "promote", 1)["data"][0]["demoted"] is None
        await_leader("orders", 1)
        await_leader("later", 1)
        assert "kq broker list" in str(run(seat, "broker", "demote", 9, code=None))


def test_a_broker_leaves_the_isrs_until_it_is_promoted_or_demoted_without_the_flag(tmp_path):
    with closing(Cluster("kqd", tmp_path)) as cluster:
        seat = cluster.start().seats[2]

        def await_state(leader, isr):
            wanted = (leader, [1, 2, 3], isr)
            cluster.wait_for(lambda: cluster.partitions("orders", seat).get(0) == wanted, f"the state is {wanted}")

        run(seat, "topic", "create", "orders", "--replica-assignment", "1:2:3", "--wait")
        for command, mark, leader in [("demote", "manual", 2), ("promote", None, 1)]:
            assert run(seat, "broker", "demote", 1, "--leave-isrs")["data"][0]["demoted"] == "leave-isrs"
            await_state(2, [2, 3])
            assert run(seat, "broker", command, 1)["data"][0]["demoted"] == mark
            await_state(leader, [1, 2, 3])
