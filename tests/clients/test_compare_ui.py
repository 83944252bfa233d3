"""Every page of `kq ui` against kqd and Apache Kafka. With KQ_SOAK, also against a kqd that uses ZooKeeper."""
import contextlib
import os
import pathlib
import re
import urllib.parse

import pytest
from conftest import KIND, SOAK
from console import Page, Playground, fetch, until
from mirroring import plain_zookeeper, use_zookeeper

from broker import Broker

WEB = pathlib.Path(__file__).parents[2] / "cli/src/web"
NAME = "console"
# A text that each page shows.
PAGES = {
    "": "Partitions by broker",
    "brokers": "Broker 1",
    "broker": "online",
    "broker-settings": "A change needs a restart",
    "quorum": "Voters up",
    "reassignments": "No partition is being reassigned",
    "topics": "internal topic",
    "topic": "1 leader",
    "topic-new": "Create topic",
    "topic-consumers": "Empty",
    "topic-clients": "Clients",
    "topic-settings": "7 days",
    "records": "0 @ 0",
    "record": "first",
    "records-export": "first",
    "schemas": "registry",
    "groups": "Empty",
    "group": "Lag history",
    "group-members": "The group has no members",
    "group-tasks": "The group has no tasks",
    "group-reset": "skips",
    "group-dead-letters": "has no dead-letter topic",
    "clients": "busiest first",
    "transactions": "Ongoing",
    "transaction": "Ongoing",
    "mirrors": "Copies of other clusters",
    "users": "SCRAM-SHA-512",
    "user": "SCRAM-SHA-512",
    "acls": "no authorizer",
    "quotas": "1.0 MiB/s",
}
# These clusters have no registry, mirror or authorizer.
REFUSED = {"record-sample", "schema-new", "schema", "schema-diff", "mirror", "acl"}


@pytest.fixture(params=[KIND] + ["reference"] * (KIND == "kqd") + ["zookeeper"] * (KIND == "kqd" and SOAK))
def cluster(request, broker, tmp_path):
    if request.param != "zookeeper":
        yield request.getfixturevalue("both")[1] if request.param == "reference" else broker
        return
    with plain_zookeeper(tmp_path / "zookeeper") as address, contextlib.closing(Broker("kqd", tmp_path)) as own:
        use_zookeeper(own, address)
        yield own.start()


def test_no_page_is_left_out():
    sources = "".join(path.read_text() for path in WEB.glob("*/mod.rs"))
    assert set(re.findall(r'Route::get\("([^"]*)"', sources)) == PAGES.keys() | REFUSED


def test_every_page(cluster, tmp_path):
    client = Playground(None, cluster.bootstrap, {**os.environ, "KQ_CONFIG_HOME": str(tmp_path / "config")})
    client.kq("topic", "create", NAME, "-p", "1", "-c", "retention.ms=7d", "--wait")
    client.produce(NAME, [{"value": "first"}])
    client.kq("group", "seek", NAME, "--to", "0", "--topic", NAME, "-y")
    producer = client.produce(NAME, [{"value": "open"}], {"transactional.id": NAME})
    uses_zookeeper = "zookeeper.connect" in cluster.config.read_text()
    expected = PAGES | ({"quorum": "stored in ZooKeeper"} if uses_zookeeper else {})
    query = {"name": NAME, "id": 1, "partition": 0, "offset": 0, "to": "latest", "format": "csv", "ongoing": "on"}
    with client.console() as (_, root):
        Page.post(root, "user-create", name=NAME, password="a-secret", repeated="a-secret")
        Page.post(root, "quota-set", user=NAME, quota="producer_byte_rate", limit="1MiB")
        for path, text in expected.items():
            page = Page.get(root, path, **query)
            assert text in page.html or text in page.text, f"{path}: {page.text}"
            # The last column often needs a lookup for all pages of the list.
            for link in [link for link in page.attributes("href") if link.startswith("?") and "sort=" in link][-1:]:
                assert "aria-sort" in Page(root + path + link).html
        for path in REFUSED:
            status, body = fetch(f"{root}{path}?{urllib.parse.urlencode(query)}")
            assert 400 <= status < 500, f"{path}: {Page.plain(body)}"
        [(setting, *_)] = Page.get(root, "topic-settings", name=NAME, q="cleanup.policy").rows
        assert "compact" in setting and "<a " not in setting
        producer.abort_transaction(60)
        Page.post(root, f"quota-remove?user={NAME}&quota=producer_byte_rate")
        for action in ("user-delete", "group-delete", "topic-delete"):
            Page.post(root, action, name=NAME, confirm=NAME)
        until(lambda: not Page.get(root, "quotas", q=NAME).rows)
