"""What `kq ui` says about topics, ACLs, clients and a cluster that has lost its majority, in headless Chromium.

The tests share one playground, and the last one kills two of its brokers.
"""
import html
import json
import re
import subprocess

import pytest
import test_ui
from console import Page, until

from broker import BIN

playground = test_ui.playground
browser = test_ui.browser


def test_a_topic_says_why_it_has_its_size(browser, playground):
    def data(*args):
        return json.loads(playground.kq("topic", *args, "-o", "json"))["data"]

    playground.kq("topic", "create", "growing", "-p", "2", "-c", "retention.ms=1h", "--wait")
    [empty] = data("describe", "growing")["storage"]
    assert (empty["leader_size_bytes"], empty["oldest_record"]) == (0, None)
    # The second record keeps the segment from expiring. The batch is written as a whole.
    playground.produce("growing", [{"partition": 0, "value": "old", "timestamp": 1_600_000_000_000},
                                   {"partition": 0, "value": "new"}], {"queue.buffering.max.ms": 1000})
    [storage] = data("describe", "growing")["storage"]
    assert storage["oldest_record"].startswith("2020-09-13") and "is past retention.ms (1h)" in storage["cleanup"]
    [listed] = data("list", "-r", "growing")
    assert listed["leader_size_bytes"] == storage["leader_size_bytes"] > 0
    assert browser.open("topic", name="growing").texts("#storage dd") == [
        f"{storage['leader_size_bytes']} B", storage["oldest_record"], storage["cleanup"]]


def test_the_acls_of_a_user_are_those_of_the_command(browser, playground):
    consumer = {"operation": "consumer", "kind": "TOPIC", "name": "orders"}
    assert "Without a group" in browser.open("acls").submit("acl-add", principal="anna", **consumer).text("[role=status]")
    browser.open("acls").submit("acl-add", principal="ann", group="billing", **{**consumer, "operation": "producer"})
    assert "only the operations of a consumer" in browser.text()
    browser.open("acls").submit("acl-add", principal="ann", group="billing", **consumer)
    playground.kq("acl", "add", "*", "--deny", "--operation", "write", "--topic", "orders")
    listed = json.loads(playground.kq("acl", "list", "ann", "-o", "json"))["data"]
    expected = sorted([acl["principal"], acl["resource"]] for acl in listed)
    assert expected == [["User:*", "orders"], ["User:ann", "billing"], ["User:ann", "orders"], ["User:ann", "orders"]]
    browser.open("users").submit("user-create", name="ann", password="a-secret", repeated="a-secret")
    cells = browser.click("Show ACLs").texts("td.name")
    assert sorted(cells[index:index + 2] for index in range(0, len(cells), 2)) == expected


def test_clients_fit_a_laptop_and_the_search_covers_refusals(browser, playground):
    writer = playground.produce("orders", [{"value": "a"}], {"client.id": "checkout"})
    browser.resize(1280, 800)
    overflow, narrowest = browser.open("clients").script("""
        const cells = [...document.querySelectorAll("#clients td:not(.num)")];
        cells.forEach(cell => cell.append("long.name_".repeat(6)));
        const box = document.querySelector("#clients .scroll");
        return [box.scrollWidth - box.clientWidth, Math.min(...cells.map(cell => cell.offsetWidth))];""")
    assert overflow == 0 and narrowest >= 140
    assert set(browser.open("clients", q="plaintext").texts("#clients .listener")) == {"PLAINTEXT"}
    del writer

    subprocess.run([BIN / "kq", "topic", "list", "-b", playground.address, "-Xsecurity.protocol=SSL", "--timeout", "1s"],
                   env=playground.env, capture_output=True, check=False)
    reason = until(lambda: browser.open("clients").texts("#refused td:last-child"))[0]
    assert reason in browser.open("clients", q=reason).texts("#refused td:last-child")
    assert not browser.open("clients", q="absent").texts("#refused")


def test_the_live_view_updates_its_warnings(browser, playground):
    playground.kq("topic", "create", "fragile", "--replica-assignment", "1,2", "--wait")
    assert not browser.open("records", name="fragile", **{"from": "tail"}).texts(".alert.warn")
    subprocess.run([BIN / "kq", "playground", "kill", "2"], env=playground.env, check=True)
    until(lambda: "1 of 2 partitions have no leader" in browser.text(".alert.warn"))
    subprocess.run([BIN / "kq", "playground", "restart", "2"], env=playground.env, check=True)
    until(lambda: not browser.texts(".alert.warn"))


def test_a_trim_reports_what_it_has_deleted_although_a_leader_died(browser, playground):
    playground.kq("topic", "create", "halved", "--replica-assignment", "1,2", "--wait")
    playground.produce("halved", [{"partition": n % 2, "value": "old"} for n in range(6)])
    with playground.console("--timeout", "3s") as (_, root):
        page = Page.post(root, "topic-trim", name="halved", before="end")
        plan = dict(re.findall(r'name="(topic-id|plan)" value="([^"]*)"', html.unescape(page.html)))
        subprocess.run([BIN / "kq", "playground", "kill", "2"], env=playground.env, check=True)
        with pytest.raises(AssertionError, match=r"Partition 0: deleted 3 record\(s\) before offset 3\.") as failure:
            Page.post(root, "topic-trim", name="halved", confirm="halved", **plan)
    assert "Partition 1: deleted" not in str(failure.value)
    subprocess.run([BIN / "kq", "playground", "restart", "2"], env=playground.env, check=True)
    until(lambda: sorted(browser.open("records", name="halved").positions()) == [(1, 0), (1, 1), (1, 2)])


def test_a_lost_majority_makes_the_leaders_unknown(browser, playground):
    def kill(broker):
        subprocess.run([BIN / "kq", "playground", "kill", broker], env=playground.env, check=True)

    browser.open("", q="orders")
    until(lambda: "Without a leader0" in browser.text(".stat"))
    kill("2")
    kill("3")
    # The controller may have had the time to fence broker 2, but not broker 3.
    until(lambda: "Brokers up1 of 3" in browser.text(".stat"))
    assert len(browser.texts(".map figure > div:last-child .unknown")) == 3
    assert "Without a leader0" not in browser.text(".stat") and "last known" in browser.text(".health")
    assert not browser.texts(".map figure > div:not(:first-of-type) .leader")
    assert browser.texts("#summary tbody tr:last-child td:nth-child(4)") == ["–"]
