"""The resource files of two teams, and a cluster that has recorded their claims and those of a queue worker's flags."""

from typing import Any

import schemas
from resource_file import registry_flag
from services import ServiceCluster

DIRECTORY = "owners"
TEAMS = ("billing", "shop")
PRUNE_ALL = "--prune topics,groups,users,acls,quotas,schemas --scope .* --allow-data-loss"
# The team `billing` owns a resource of every kind. Both teams grant rights to one user, and both declare one of them.
FILES = {
    "billing.toml": """
owner = "billing"

[topics.invoices]
partitions = 2
config."max.message.bytes" = 70000

[groups.reminders]
config."share.delivery.count.limit" = 3

[users.accountant]
password_file = "password"
quotas = { producer_byte_rate = "1MiB" }

[users.warehouse]
acls = [{ topic = "invoices", operations = ["read"] }, { topic = "shared", operations = ["read"] }]

[schemas.receipt]
schema = '"string"'
""",
    "shop.toml": """
owner = "shop"

[topics.orders]
partitions = 1

[groups.unpaid]
config."share.auto.offset.reset" = "earliest"

[users.warehouse]
acls = [{ topic = "orders", operations = ["read"] }, { topic = "shared", operations = ["read"] }]
""",
    "password": "password of the fixture",
}


def apply(cluster: ServiceCluster, name: str, flags: str = "") -> list[dict[str, Any]]:
    """Returns the changes, which include those to the recorded claims."""
    return cluster.kq(apply_command(cluster, name, flags))


def apply_command(cluster: ServiceCluster, name: str, flags: str = "") -> str:
    return f"apply -f {DIRECTORY}/{name}.toml -y {flags} {registry_flag(cluster)}"


def write(cluster: ServiceCluster) -> dict[str, Any]:
    directory = cluster.directory / DIRECTORY
    directory.mkdir()
    for name, text in FILES.items():
        (directory / name).write_text(text)

    # The first request waits until the registry has loaded its topic.
    schemas.call(cluster, "GET", "/subjects")
    claimed = {row["kind"] for team in TEAMS for row in apply(cluster, team) if row["name"] == "(owners)"}
    assert claimed == {"topic", "group", "user", "acl", "quota", "schema"}, claimed
    cluster.kq_text("consume orders --queue unpaid --delay 30m -n 0")
    for team in TEAMS:
        assert apply(cluster, team, PRUNE_ALL) == [], team
    cluster.stop()
    return {}
