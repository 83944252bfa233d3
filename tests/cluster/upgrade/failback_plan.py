"""A failback that was killed while both clusters refuse writes. Its stored plan lists the standby's own topic and ACL."""

import subprocess
from typing import Any

import failback
import set_aside
from features import ACL_FIELDS, ALLOW, LITERAL, PAYMENTS, READ, TOPIC
from nodes import eventually
from services import ServiceCluster

import mirror

SETTINGS = set_aside.KEEP_FOREVER
OWN_TOPIC = "reports"
OWN_ACL = [TOPIC, failback.TOPIC, LITERAL, "User:analyst", "*", READ, ALLOW]
# The standby gets this one after the failover, so it belongs to both clusters.
SHARED_ACL = [TOPIC, failback.TOPIC, LITERAL, "User:hired", "*", READ, ALLOW]
# The action of ManageSwitch that changes nothing.
DESCRIBE = 0


def plan(cluster: ServiceCluster) -> dict[str, Any]:
    reply = cluster.features.any_node("ManageSwitch", 0, Name=failback.NAME, Action=DESCRIBE)
    return {field: reply[field] for field in ("Epoch", "Command", "IsPrimary", "Topics", "Entries")}


def acls(cluster: ServiceCluster) -> list[list[Any]]:
    return cluster.features.security(cluster.first)["acls"]


def create_acl(cluster: ServiceCluster, acl: list[Any]) -> None:
    cluster.features.any_node("CreateAcls", 3, Creations=[dict(zip(ACL_FIELDS, acl))])


def kill_after_fencing(standby: ServiceCluster) -> None:
    """Runs the failback, and kills it in the pause between fencing the standby and promoting the primary."""
    command = [standby.binaries / "kq", "mirror", "failback", failback.NAME, "-y", "-b", standby.bootstrap]
    environment = {"HOME": str(standby.directory)}
    with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
        has_fenced = any("stopping writes on the standby" in line for line in process.stderr)
        process.kill()
    assert has_fenced, "the failback ended before it fenced the standby"


def write(primary: ServiceCluster, standby: ServiceCluster) -> dict[str, Any]:
    standby.client.create(OWN_TOPIC, 1)
    mirror.append(standby, OWN_TOPIC, "before the failover")
    create_acl(standby, OWN_ACL)
    failback.write_fenced(primary, standby, "--acls")
    create_acl(standby, SHARED_ACL)

    kill_after_fencing(standby)
    eventually("the standby is fenced", lambda: failback.states(standby) == ("fenced", "fenced"))
    set_aside.wait_causes(primary, dict.fromkeys([f"{failback.TOPIC}-0", f"{PAYMENTS}-0", f"{PAYMENTS}-1"], "failback"))
    plans = [plan(primary), plan(standby)]
    for stored in plans:
        assert stored["Command"] and OWN_TOPIC in stored["Topics"] and stored["Entries"], stored
    assert failback.states(primary) == ("mirroring", "mirroring")

    entries = set_aside.entries(primary)
    primary.stop()
    standby.stop()
    return {"plans": plans, "set_aside": entries}
