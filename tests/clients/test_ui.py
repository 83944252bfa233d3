"""`kq ui` against a playground of three brokers, in headless Chromium where forms and scripts matter.

The tests share the playground, and the last one stops it.
"""
import contextlib
import json
import os
import re
import subprocess
import time
import urllib.parse

import pytest
from confluent_kafka import AcknowledgeType, Consumer, ShareConsumer, TopicPartition
from console import (
    MARKUP,
    Browser,
    Page,
    Playground,
    chromium,
    consecutive_ports,
    fetch,
    running,
    until,
)

from broker import BIN, Broker, free_port


@pytest.fixture(scope="module")
def playground(tmp_path_factory):
    """Has the topic `orders`, whose 120 records are one second apart and alternate between three partitions."""
    directory = tmp_path_factory.mktemp("ui")
    env = {**os.environ, "KQ_CONFIG_HOME": str(directory / "config")}
    settings = ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users=User:ANONYMOUS", "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3",
                "transaction.state.log.num.partitions=3", "share.coordinator.state.topic.num.partitions=3",
                "group.share.heartbeat.interval.ms=300", "group.share.min.heartbeat.interval.ms=300",
                "group.share.assignment.interval.ms=0"]
    command = [BIN / "kq", "playground", "-n", 3, "--port", consecutive_ports(6), "--data-dir", directory / "data",
               "--topic", "orders", *(word for setting in settings for word in ("--override", setting))]
    with running(command, r"ready on (\S+)", env) as (process, address):
        cluster = Playground(process, address, env)
        cluster.start_ms = int(time.time() - 600) * 1000
        cluster.produce("orders", [
            {"partition": n % 3, "timestamp": cluster.start_ms + n * 1000, "key": f"customer-{n % 7}",
             "value": json.dumps({"order": n, "total": n * 2.5, "paid": n % 2 == 0, "items": ["tea", "cups"]}),
             "headers": {"source": "checkout"}} for n in range(120)])
        yield cluster


@pytest.fixture(scope="module")
def browser(playground):
    with playground.console() as (_, root), chromium(root) as session:
        yield session


def test_topics(browser, playground):
    assert MARKUP in browser.open("topic-new").capture("topic-new").submit("topic-create", name=MARKUP).text("#failure")
    browser.open("topic-new").submit("topic-create", name="clicks", partitions="60", settings="segment.ms=2h")
    assert len(browser.texts("tbody tr")) == 50 and len(browser.click("Next").texts("tbody tr")) == 10
    assert "of 61" in browser.confirm("topic-grow", "clicks", partitions="61").text(".pager")
    browser.open("topic-settings", name="clicks", edit="retention.ms").capture("topic-settings")
    browser.confirm("topic-configure", "clicks", value="1d")
    browser.open("topic-settings", name="clicks", edit="segment.ms").submit("topic-configure", reset=True)
    until(lambda: "7200000" not in browser.open("topic-settings", name="clicks").text("tbody"))
    setting, value, source, _ = Page.get(browser.root, "topic-settings", name="clicks").rows[0]
    assert setting.startswith("retention.ms ") and (value, source) == ("1 day 86400000", "topic")
    until(lambda: [row[0] for row in Page.get(browser.root, "topics", sort="records").rows] == ["orders", "clicks"])
    assert browser.open("topic", name="clicks").click("Partition").click("Partition").texts("td a")[0] == "60"
    browser.open("topic-settings", name="clicks", edit="segment.ms").submit("topic-configure", value=MARKUP)
    assert browser.texts("#failure")
    assert browser.open("topics").capture("topics").texts("td.name") == ["clicks", "orders"]
    assert browser.open("topics", q="ORD").texts("td.name") == ["orders"]
    assert "No topic matches" in browser.open("topics", q=MARKUP).text()
    until(lambda: "Records120" in browser.open("topic", name="orders").text(".stat"))
    browser.capture("topic").open("topic-settings", name="clicks").confirm("topic-delete", "clicks")
    until(lambda: "clicks" not in playground.kq("topic", "list"))


def test_browsing_returns_each_record_once(browser, playground):
    browser.open("records", name="orders").capture("records")
    written = [(n % 3, n // 3) for n in range(120)]
    for start, label, expected in (("newest", "Older", written[::-1]), ("oldest", "Newer", written)):
        seen = browser.open("records", name="orders").submit("records", **{"from": start}).positions()
        while browser.texts("[rel=next]"):
            seen += browser.click(label).positions()
        assert seen == expected
    for query, expected in (({"from": "offset", "at": 38, "partition": 1}, [(1, 38), (1, 39)]),
                            ({"from": "time", "at": playground.start_ms + 116_500}, written[117:]),
                            ({"at": f"@{playground.start_ms + 116_500}"}, written[:116:-1]),
                            ({"q": '"order": 5,'}, [written[5]]),
                            ({"q": "k:-3$", "from": "oldest"}, written[3::7]),
                            ({"with_key": MARKUP, "last": "on"}, []),
                            ({"q": MARKUP}, [])):
        assert browser.open("records", name="orders", **query).positions() == expected
    for query in ({"from": "time", "at": MARKUP}, {"at": "soon"}, {"q": "v:("}, {"cursor": MARKUP}, {"partition": 3}):
        assert browser.open("records", name="orders", **query).texts("#failure")


def test_a_search_stops_at_its_limit_and_can_continue(browser, playground):
    playground.kq("topic", "create", "large", "-p", "1")
    playground.produce("large", [{"value": "needle"}] + [{"value": "hay"}] * 110_000)
    assert "stopped at its limit" in browser.open("records", name="large", q="needle").text(".pager")
    assert until(lambda: browser.click("Older").positions()) == [(0, 0)]


def test_record_contents_stay_text(browser, playground):
    playground.kq("topic", "create", "contents", "-p", "1")
    browser.open("records", name="contents")
    browser.submit("record-produce", key=MARKUP, value=MARKUP, headers=f"{MARKUP.replace('=', ' ')}={MARKUP}")
    assert browser.texts(".record pre") == [MARKUP, MARKUP] and browser.texts(".record dd") == [MARKUP]
    assert browser.texts(".record dt") == [MARKUP.replace("=", " ")]
    browser.submit("record-produce", value="00 ff 3c 62 3e", encoding="hex")
    assert browser.text("pre.hex") == "00000000 00 ff 3c 62 3e ..<b>"
    browser.submit("record-produce", key="deleted", tombstone=True)
    assert browser.text(".record:first-child .value") == "null"
    document = {MARKUP: [MARKUP, 2**70, None]}
    playground.produce("contents", [{"value": "x" * 20_000}, {"value": json.dumps(document, ensure_ascii=False)}])
    browser.open("record", name="contents", partition=0, offset=4).capture("record")
    assert browser.texts("pre") == [json.dumps(document, indent=2, ensure_ascii=False)]
    assert browser.click("Hex").capture("record-hex").text("pre.hex").startswith("00000000 7b 22")
    assert browser.open("record", name="contents", partition=0, offset=3).texts("pre") == ["x" * 20_000]
    assert "no record at offset 5" in browser.open("record", name="contents", partition=0, offset=5).text("#failure")
    assert "of which 8.0 KiB are shown" in browser.open("records", name="contents", **{"from": "tail"}).text()
    for offset in (5, 6):
        playground.produce("contents", [{"value": MARKUP}])
        until(lambda offset=offset: (0, offset) in browser.positions())
    assert browser.checked().capture("records-tail").positions() == [(0, offset) for offset in range(6, -1, -1)]
    playground.kq("topic", "delete", "contents", "-y")
    playground.kq("topic", "create", "contents", "-p", "1", "--wait")
    playground.produce("contents", [{"value": "new"}])
    until(lambda: browser.positions()[0] == (0, 0))
    assert "created again" in browser.text("#records > .alert")


def test_an_error_shows_the_form_again(browser, playground):
    playground.kq("topic", "create", "forms", "-p", "2", "--wait")
    typed = {"key": MARKUP, "value": "\n" + MARKUP, "headers": "no separator", "encoding": "text", "partition": "1"}
    browser.open("records", name="forms").submit("record-produce", **typed).capture("form-error")
    assert "NAME=VALUE" in browser.text("#failure")
    assert typed.items() <= browser.script("return Object.fromEntries(new FormData(document.forms[0]))").items()
    assert browser.submit("record-produce", headers="").positions() == [(1, 0)]
    assert browser.texts(".record pre")[0] == MARKUP
    playground.kq("topic", "delete", "forms", "-y")


def test_a_form_acts_once(browser, playground):
    playground.kq("topic", "create", "once", "-p", "1", "--wait")
    pages = browser.open("records", name="once").script("""
        const body = new URLSearchParams(new FormData(document.querySelector("form[action=record-produce]")));
        const send = () => fetch("record-produce", {method: "POST", body}).then(response => response.text());
        return Promise.all([send(), send()]).then(async pages => [...pages, await send()]);""")
    assert ["at offset 0." in page for page in pages] == [True] * 3
    # The same form with other values, and a new form with the same values.
    assert "at offset 1." in browser.submit("record-produce", value="a").text("[role=status]")
    assert "at offset 2." in browser.submit("record-produce", value="a").text("[role=status]")
    playground.kq("topic", "delete", "once", "-y")


def test_a_trim_deletes_what_its_preview_shows(browser, playground):
    playground.kq("topic", "create", "trimmed", "-p", "2", "--wait")
    playground.produce("trimmed", [{"partition": n % 2, "value": "old"} for n in range(6)])
    assert browser.open("topic", name="trimmed").submit("topic-trim", before="time", at="soon", partition="1").texts("#failure")
    browser.submit("topic-trim", at="2100-01-01").capture("topic-trim-preview")
    assert browser.texts("#preview td") == ["1", "3", "3"] and "in the future" in browser.text(".alert.warn")
    playground.produce("trimmed", [{"partition": 1, "value": "after the preview"}])
    assert "does not match" in browser.submit("topic-trim", confirm="other").text("#failure")
    browser.submit("topic-trim", confirm="trimmed")
    assert browser.text("[role=status]") == "Partition 1: deleted 3 record(s) before offset 3."
    assert sorted(browser.open("records", name="trimmed").positions()) == [(0, 0), (0, 1), (0, 2), (1, 3)]

    browser.open("topic", name="trimmed").submit("topic-trim", before="end")
    playground.kq("topic", "delete", "trimmed", "-y")
    playground.kq("topic", "create", "trimmed", "-p", "2", "--wait")
    assert "earlier topic" in browser.submit("topic-trim", confirm="trimmed").text("#failure")
    playground.kq("topic", "delete", "trimmed", "-y")

    playground.kq("topic", "create", "trimmed", "-p", "2", "--wait")
    playground.kq("group", "seek", "trimmers", "--to", "0", "--topic", "trimmed", "-y")
    playground.kq("topic", "create", "untrimmed", "-p", "1", "--wait")
    playground.kq("group", "seek", "trimmers", "--to", "0", "--topic", "untrimmed", "-y")
    browser.open("group-reset", name="trimmers", to="earliest")
    playground.kq("topic", "delete", "trimmed", "-y")
    playground.kq("topic", "create", "trimmed", "-p", "2", "--wait")
    assert "earlier topic" in browser.submit("group-commit", confirm="trimmers").text("#failure")
    playground.kq("group", "delete", "trimmers", "-y")
    playground.kq("topic", "delete", "trimmed", "untrimmed", "-y")


def test_groups(browser, playground):
    consumer = Consumer({"bootstrap.servers": playground.address, "group.id": MARKUP, "client.id": MARKUP,
                         "enable.auto.commit": False})
    with contextlib.closing(consumer):
        consumer.subscribe(["orders"])
        until(lambda: (consumer.poll(0.1), consumer.assignment())[1])
        consumer.commit(offsets=[TopicPartition("orders", p, o) for p, o in enumerate((40, 30, 5))], asynchronous=False)
        until(lambda: browser.open("groups").texts("td.num")[:3] == ["1", "3", "45"])
        assert browser.capture("groups").click(MARKUP).capture("group").texts("td.lag") == ["0", "10", "35"]
        assert browser.texts("h1") == [MARKUP] and len(browser.texts("svg.bar rect:not(.track)")) == 2
        caught_up, *behind = browser.texts("td.age")
        assert caught_up.startswith("0") and len(behind) == 2 and all("min" in age for age in behind)
        (row,) = Page.get(browser.root, "topic-consumers", name="orders").rows
        assert row[:-1] == [MARKUP, "Stable", "Classic", "1", "3", "45", ""] and "min" in row[-1]
        rows = Page.get(browser.root, "group", name=MARKUP, sort="lag").rows
        assert [row[2] for row in rows[:3]] == ["35", "10", "0"] and rows[3][1] == "Rebalance"
        assert browser.click("Members").capture("group-members").texts("td.name")[0] == MARKUP
        browser.click("Reset offsets").submit("group-reset", to="earliest")
        assert browser.texts("td.after") == ["0"] * 3 and not browser.texts("form[method=post]")
        browser.visit("topic-consumers", "topic-consumers", name="orders")
    until(lambda: "Empty" in browser.open("group", name=MARKUP).text(".stat"))
    assert any(reason.startswith("a member ") for reason in browser.texts("#rebalances .reason"))
    browser.click("Reset offsets").submit("group-reset", value=f"@{playground.start_ms + 30_000}")
    assert browser.texts("td.after") == ["10"] * 3 and not browser.texts("[name=value]")
    assert not browser.click("Change").texts("form[method=post]")
    assert "takes no value" in browser.submit("group-reset", to="earliest").text("#failure")
    browser.submit("group-reset", to="shift", value="-10").capture("group-reset")
    assert "outside the log's range" in browser.text(".alert.warn")
    assert browser.texts("td.after") == ["30", "20", "0"]
    assert browser.confirm("group-commit", MARKUP).texts("td.lag") == ["10", "20", "40"]
    history = browser.script("return document.querySelector('.chart .line').getAttribute('d')")
    assert len(set(re.findall(r" (\d+)", history))) >= 2, f"the lag was 45 and is 70: {history}"
    assert MARKUP not in browser.confirm("group-delete", MARKUP).text("tbody")
    assert "offsets of every group" in browser.open("topic-settings", name="__consumer_offsets").text("#internal-loss")


def test_a_change_that_loses_records_or_splits_keys_is_confirmed_twice(browser, playground):
    playground.kq("topic", "create", "prices", "-p", "1", "-c", "cleanup.policy=compact", "--wait")
    playground.produce("prices", [{"key": "k", "value": "1"}])
    browser.open("topic", name="prices").submit("topic-grow", confirm="prices", partitions="2")
    assert "prices is compacted" in browser.text("#loss")
    assert "2 partitions" in browser.submit("topic-grow", confirm="prices").text("[role=status]")

    browser.open("topic-settings", name="prices", edit="cleanup.policy").submit("topic-configure", confirm="prices", value="delete")
    assert "up to 1 existing record" in browser.text("#loss")
    assert "Changed cleanup.policy" in browser.submit("topic-configure", confirm="prices").text("[role=status]")
    playground.kq("topic", "delete", "prices", "-y")


def test_clients_and_guard_rails(browser, playground):
    playground.kq("topic", "create", "vault", "-p", "1", "-c", "retention.ms=1h", "--wait")
    writer = playground.produce("vault", [{"value": "a", "timestamp": int(time.time() - 3300) * 1000}], {"client.id": MARKUP})
    assert MARKUP in browser.open("clients").capture("clients").texts("#clients td.name")
    browser.resize(1360, 800)
    overflow = browser.script("""
        document.querySelectorAll("#clients td:not(.num)").forEach(cell => cell.append("long.name_".repeat(6)));
        const box = document.querySelector("#clients .scroll");
        return box.scrollWidth - box.clientWidth;""")
    assert overflow == 0
    assert browser.click("vault").texts("#clients td.name") == [MARKUP]
    assert "No client matches" in browser.open("clients", q="absent").text()
    del writer
    playground.kq("group", "seek", "slow", "--to", "0", "--topic", "vault", "-y")
    assert "may soon miss records" in browser.open("group", name="slow").text(".alert.warn")
    playground.kq("group", "delete", "slow", "-y")

    assert "it was last used" in browser.open("topic-settings", name="vault").text("#usage")
    browser.submit("topic-configure")
    until(lambda: browser.open("topic-settings", name="vault").texts("#protection"))
    assert not browser.capture("topic-protected").texts("form[action=topic-delete]")
    browser.open("topic-settings", name="vault", edit="retention.ms").submit("topic-configure", confirm="vault", value="1m")
    assert "deletion.protection.enable" in browser.text("#failure")
    browser.open("topic-settings", name="vault").click("Change").submit("topic-configure", value="false")
    playground.kq("topic", "delete", "vault", "-y")

    playground.kq("config", "set", "cluster", "topic.policy.max.partitions=4")
    until(lambda: "topic.policy.max.partitions=4" in browser.open("topic-new").text("#limits"))
    assert "topic.policy.max.partitions" in browser.submit("topic-create", name="wide", partitions="5").text("#failure")
    playground.kq("config", "unset", "cluster", "topic.policy.max.partitions")


def test_share_groups(browser, playground):
    playground.kq("group", "seek", "workers", "--share", "--to", "30", "--topic", "orders", "-y")
    assert "workers Empty Share 0 3 30" in browser.open("groups").text("tbody")
    assert browser.click("workers").texts("td.lag") == ["10"] * 3 and "Start offset" in browser.text("thead")
    browser.click("Reset offsets").submit("group-reset", to="shift", value="-5")
    assert browser.confirm("group-commit", "workers").texts("td.lag") == ["15"] * 3
    assert "workers" not in browser.confirm("group-delete", "workers").text("tbody")


def test_dead_letters_are_listed_and_sent_back_once(browser, playground):
    def letters(**query):
        return Page.get(browser.root, "group-dead-letters", name="mailers", **query)

    def reject(value):
        count = len(letters().rows)
        playground.produce("mail", [{"key": "k", "value": value}])
        for message in until(lambda: list(consumer.poll(0.1))):
            consumer.acknowledge(message, AcknowledgeType.REJECT)
        assert not any(consumer.commit_sync(60).values())
        until(lambda: len(letters().rows) == count + 1)

    playground.kq("topic", "create", "mail", "dlq.mail", "-p", "1", "-c", "errors.deadletterqueue.group.enable=true",
                  "--wait")
    playground.kq("group", "seek", "mailers", "--share", "--to", "0", "--topic", "mail", "-y")
    assert "has no dead-letter topic" in letters().text
    playground.kq("config", "set", "group", "mailers", "errors.deadletterqueue.topic.name=dlq.mail",
                  "errors.deadletterqueue.copy.record.enable=true")
    with ShareConsumer({"bootstrap.servers": playground.address, "group.id": "mailers", "fetch.wait.max.ms": 100,
                        "share.acknowledgement.mode": "explicit"}) as consumer:
        consumer.subscribe(["mail"])
        reject(MARKUP)
        assert letters().rows[0][1:] == ["waiting", "mail-0 @ 0", "1", "Offset rejected by client.", "k", MARKUP]
        browser.open("group-dead-letters", name="mailers", preview="on").capture("group-dead-letters")
        assert browser.texts("#preview td") == ["mail", "1", "0", "0", "0"]
        # This one arrives after the preview.
        reject("later")
    assert browser.submit("group-redrive", confirm="mailers").text("[role=status]") == "Sent 1 record again."
    assert [row[1] for row in letters().rows] == ["waiting", "redriven"]
    form = {"name": "mailers", "topic": "dlq.mail", "ends": "1"}
    with pytest.raises(AssertionError, match="does not match"):
        Page.post(browser.root, "group-redrive", **form)
    assert "Sent 0 records" in Page.post(browser.root, "group-redrive", confirm="mailers", **form).text
    assert Page.get(browser.root, "topic", name="mail").rows[0][4] == "3"


def test_selected_dead_letters_are_sent_back(browser, playground):
    def letters():
        return browser.open("group-dead-letters", name="couriers")

    def states():
        return {row[2]: row[1] for row in Page.get(browser.root, "group-dead-letters", name="couriers").rows}

    playground.kq("topic", "create", "post", "dlq.post", "-p", "1", "-c", "errors.deadletterqueue.group.enable=true",
                  "--wait")
    playground.kq("group", "seek", "couriers", "--share", "--to", "0", "--topic", "post", "-y")
    playground.kq("config", "set", "group", "couriers", "errors.deadletterqueue.topic.name=dlq.post")
    with ShareConsumer({"bootstrap.servers": playground.address, "group.id": "couriers", "fetch.wait.max.ms": 100,
                        "share.acknowledgement.mode": "explicit"}) as consumer:
        consumer.subscribe(["post"])
        for count in range(1, 5):
            playground.produce("post", [{"value": str(count)}])
            for message in until(lambda: list(consumer.poll(0.1))):
                consumer.acknowledge(message, AcknowledgeType.REJECT)
            assert not any(consumer.commit_sync(60).values())
            until(lambda count=count: len(states()) == count)

    assert "no dead letter is selected" in letters().submit("group-dead-letters").text("#failure")
    letters().script("document.querySelector('[name=letter][value=\"0:2\"]').click()")
    assert browser.submit("group-dead-letters").texts("#preview td") == ["post", "1", "0", "0", "0"]
    assert browser.submit("group-redrive", confirm="couriers").text("[role=status]") == "Sent 1 record again."
    assert [states()[f"post-0 @ {n}"] for n in range(4)] == ["waiting", "waiting", "redriven", "waiting"]

    assert "This is a dead letter" in browser.open("record", name="dlq.post", partition=0, offset=1).text()
    assert browser.submit("record-resend").text("#preview h2") == "Redrive of 0:1"
    assert browser.submit("group-redrive", confirm="couriers").text("[role=status]") == "Sent 1 record again."
    assert [Page.get(browser.root, "topic", name=name).rows[0][4] for name in ("post", "dlq.post")] == ["6", "4"]

    # The originals of the sent ones are gone too, but only the first dead letter is lost.
    playground.kq("topic", "trim", "post", "--to", "3", "-y")
    assert letters().click("Preview a redrive").texts("#preview td") == ["post", "1", "0", "2", "1"]
    assert "1 could not be sent" in browser.submit("group-redrive", confirm="couriers").text("[role=status]")
    assert [states()[f"post-0 @ {n}"] for n in range(4)] == ["lost", "redriven", "redriven", "redriven"]


def test_brokers_and_reassignments(browser, playground):
    def rows(page, **query):
        return Page.get(browser.root, page, **query).rows

    assert sorted(row[1] for row in rows("quorum")) == ["follower", "follower", "leader"]
    assert [row[0] for row in rows("brokers", sort="id")] == ["Broker 3", "Broker 2", "Broker 1"]
    playground.kq("config", "set", "broker", "2", "follower.replication.throttled.rate=1")
    [(setting, *value, _)] = rows("broker-settings", id=2, q="follower.replication.throttled.rate")
    assert setting.startswith("follower.") and value == ["1 B/s 1", "broker"]
    playground.kq("topic", "create", "moving", "--replica-assignment", "1", "-c",
                  "follower.replication.throttled.replicas=*", "--wait")
    playground.produce("moving", [{"value": "x" * 900_000}] * 8)
    disk, replica = rows("broker", id=1, q="moving")
    assert disk[1] == "online" and replica == ["moving", "0", "leader", "6.9 MiB", disk[0]]
    playground.kq("topic", "move", "moving", "-p", "0:2", "-y")
    [move] = until(lambda: rows("reassignments"))
    assert move[:5] == ["moving", "0", "1", "2 behind", "6.9 MiB"] and int(move[6].rstrip("%")) < 100
    for page in ("brokers", "broker", "broker-settings", "quorum", "reassignments"):
        browser.visit(page, page, id=2)
    playground.kq("topic", "move", "moving", "--cancel", "-y")
    until(lambda: not rows("reassignments"))


def test_the_counts_of_topics_agree(browser):
    def counts(page, pattern):
        return re.search(pattern, Page.get(browser.root, page).text).groups()

    topics, partitions, internal, internal_partitions = counts(
        "topics", r"(\d+) topics? with (\d+) partitions, and (\d+) internal topics? with (\d+)")
    assert len(Page.get(browser.root, "topics").rows) == int(topics)
    until(lambda: counts("", r"Topics (\d+) and (\d+) internal Partitions (\d+) and (\d+) internal") ==
          (topics, internal, partitions, internal_partitions))


def test_quotas_on_a_narrow_screen(browser):
    browser.resize(360, 800)
    browser.open("quotas").submit("quota-set", user=MARKUP, limit="2MiB/s", **{"client-id": "<default>"})
    assert browser.texts("td") == [MARKUP, "default", "", "producer_byte_rate", "2.0 MiB/s", "Remove"]
    assert browser.script("return document.documentElement.scrollWidth") <= 360
    browser.resize(1360, 800)
    assert "has no quotas" in browser.capture("quotas").submit("quota-remove").text()


def test_transactions(browser, playground):
    playground.kq("topic", "create", "payments", "-p", "1")
    producer = playground.produce("payments", [{"value": "open"}], {"transactional.id": MARKUP})
    browser.open("transactions", ongoing="on").capture("transactions").click(MARKUP).capture("transaction")
    assert browser.texts("h1") == [MARKUP] and browser.texts("td.name") == ["payments"]
    start_time = browser.script("return document.querySelector('[name=start_time]').value")
    with pytest.raises(AssertionError, match="has changed"):
        Page.post(browser.root, "transaction-abort", name=MARKUP, confirm=MARKUP, start_time=start_time,
                  producer_id="987654", producer_epoch="0")
    assert "Ongoing" not in browser.confirm("transaction-abort", MARKUP).text(".facts")
    with pytest.raises(Exception, match="(?i)fenced"):
        producer.commit_transaction(60)


def test_users_and_acls(browser, playground):
    assert "differ" in browser.open("users").submit("user-create", name=MARKUP, password="a", repeated="b").text()
    browser.open("users").submit("user-create", name=f" {MARKUP} ", password="first-secret", repeated="first-secret")
    assert browser.open("users").capture("users").click(MARKUP).capture("user").texts("h1") == [MARKUP]
    browser.confirm("user-password", MARKUP, password="second-secret", repeated="second-secret")
    browser.submit("user-password", confirm=MARKUP, password="third-secret ", repeated="third-secret ")
    assert "Warning: the password" in browser.text("[role=status]")
    assert "-secret" not in browser.script("return location.href + document.documentElement.outerHTML")
    browser.click("Show ACLs").submit("acl-add", principal=MARKUP, operation="consumer", kind="GROUP", name=MARKUP)
    assert browser.capture("acls").texts("td.name") == [f"User:{MARKUP}", MARKUP]
    assert "no ACLs" in browser.click("Remove").capture("acl").confirm("acl-remove", f"User:{MARKUP}").text()
    assert "no SCRAM users" in browser.open("user", name=MARKUP).confirm("user-delete", MARKUP).text()


def test_a_change_of_the_consoles_own_password_has_a_warning(playground, tmp_path):
    plain, secured, controller = (f"127.0.0.1:{free_port()}" for _ in range(3))
    listeners = f"PLAINTEXT://{plain},SASL_PLAINTEXT://{secured}"
    settings = {"listeners": f"{listeners},CONTROLLER://{controller}", "advertised.listeners": listeners,
                "controller.quorum.voters": f"1@{controller}", "sasl.enabled.mechanisms": "SCRAM-SHA-512",
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"}
    login = ["-Xsecurity.protocol=SASL_PLAINTEXT", "-Xsasl.mechanism=SCRAM-SHA-512", "-Xsasl.username=ui",
             "-Xsasl.password=a-secret"]
    with contextlib.closing(Broker("kqd", tmp_path, settings, port=int(plain.split(":")[1]))) as broker:
        with Playground(None, broker.start().bootstrap, playground.env).console() as (_, root):
            for name in ["ui", "ann"]:
                Page.post(root, "user-create", name=name, password="a-secret", repeated="a-secret")
        with Playground(None, secured, playground.env).console(*login) as (_, root), chromium(root) as session:
            warning = "form[action=user-password] .alert"
            assert "this console logs in as ui" in session.open("user", name="ui").text(warning)
            assert not session.open("user", name="ann").texts(warning)


def test_mirrors(browser, playground, tmp_path):
    assert "no mirror" in browser.open("mirrors").text()
    with contextlib.closing(Broker("kqd", tmp_path)) as source:
        Playground(None, source.start().bootstrap, playground.env).produce("remote", [{"value": "a"}] * 3)
        playground.kq("mirror", "create", "old", "--from", source.bootstrap, "--exclude-groups", MARKUP)
        browser.open("mirrors").capture("mirrors").click("old")
        until(lambda: "remote mirroring 1 100% 0" in browser.text("tbody"))
        assert MARKUP in browser.checked().capture("mirror").texts(".facts dd")
        assert "Statepaused" in browser.submit("mirror-pause").text(".stat")
        assert "Statemirroring" in browser.submit("mirror-resume").text(".stat")
    until(lambda: source.bootstrap in browser.open("mirror", name="old").text("#summary .alert"))
    browser.capture("mirror-delayed")
    playground.kq("mirror", "failover", "old", "-y")
    assert not browser.open("mirror", name="old").texts("form[method=post]")
    playground.kq("topic", "delete", "remote", "-y")


def test_guards(browser, playground):
    def delete(root, **headers):
        origin = {"Origin": "http://" + urllib.parse.urlsplit(root).netloc}
        return fetch(root + "topic-delete", b"name=orders&confirm=orders", {**origin, **headers})[0]

    assert delete(browser.root, Origin="http://other.invalid") == 403
    assert delete(browser.root, Host="other.invalid") == 403
    assert delete(urllib.parse.urljoin(browser.root, "/wrong-token/")) == 403
    assert fetch(browser.root + "topic-delete?name=orders&confirm=orders")[0] in (404, 405)
    with playground.console("--read-only") as (_, root):
        assert delete(root) == 403
        reader = Browser(browser.session, root)
        for page in ("topics", "topic-new", "topic", "topic-settings", "records", "users", "acls", "quotas"):
            assert not reader.open(page, name="orders", edit="retention.ms").texts("form[method=post], #failure")
    assert "orders" in playground.kq("topic", "list")


def test_signing_in_and_out(browser, playground, tmp_path):
    (tmp_path / "password").write_text("a long password")
    with playground.console("--read-only", "--login", "ops", "--login-password-file", tmp_path / "password") as (_, root):
        visitor = Browser(browser.session, root)
        assert visitor.open("topic", name="orders").capture("login").texts("h1") == ["Sign in to kq"]
        assert "wrong" in visitor.submit("/login", user="ops", password="another").text("#failure")
        assert visitor.submit("/login", password="a long password").texts("h1") == ["orders"]
        [cookie] = visitor.devtools("Network.getCookies")["cookies"]
        session = {"Cookie": f"{cookie['name']}={cookie['value']}"}
        assert cookie["httpOnly"] and fetch(root + "topics", headers=session)[0] == 200
        assert fetch(root + "logout", b"", {**session, "Origin": "http://other.invalid"})[0] == 403
        assert visitor.submit("/logout").texts("h1") == ["Sign in to kq"]
        assert fetch(root + "topics", headers=session)[0] == 401


def test_lost_brokers_show_an_error(browser, playground):
    playground.kq("topic", "create", "fragile", "-p", "3", "-r", "1")
    browser.open("").capture("overview")
    subprocess.run([BIN / "kq", "playground", "kill", "2"], env=playground.env, check=True)
    until(lambda: "1 offline" in browser.open("topics").text("tbody"))
    assert "2 out of sync" in browser.capture("topics-degraded").open("topic", name="orders").text("tbody")
    assert "1 of 3 partitions have no leader" in browser.open("records", name="fragile").text()
    browser.open("")
    until(lambda: browser.texts(".map figure:first-child .leaderless"))
    browser.capture("overview-degraded")
    assert "The broker is down" in Page.get(browser.root, "broker", id=2).text
    until(lambda: "2 of 3" in Page.get(browser.root, "quorum").text)
    browser.visit("broker-down", "broker", id=2)
    browser.visit("quorum-degraded", "quorum")
    until(lambda: len(browser.open("records", name="orders", **{"from": "tail"}).positions()) == 50)
    playground.process.terminate()
    playground.process.wait()
    until(lambda: browser.text("#poll-error:not([hidden])"))
    for page in ("topics", "records", "groups", "transactions", "users", "acls"):
        assert browser.open(page, name="orders").text("#failure")
    browser.capture("error")
