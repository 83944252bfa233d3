"""The alerts and the dashboard in config/, with Debian's Prometheus scraping three brokers."""
import http.client
import json
import pathlib
import re
import subprocess
import urllib.parse

import pytest
from clients import kq
from cluster import Cluster
from conftest import KIND
from secured import eventually

from broker import Broker, free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="Kafka has other metrics")

ROOT = pathlib.Path(__file__).parents[2]
CONFIG = ROOT / "config/prometheus"
TIMEOUT_S = 60
# This cluster has neither ZooKeeper nor quotas, so these are looked up in the list of the core's metrics.
NOT_SCRAPED = {"kqd_zookeeper_connected", "kqd_throttled_requests_total"}
# The words of PromQL that are not followed by a parenthesis.
OPERATORS = {"and", "or", "unless"}


class Prometheus:
    """Runs the shipped configuration with these targets, shorter intervals and no `for` in the alerts."""

    def __init__(self, directory, targets):
        self.dir, self.port = directory, free_port()
        config = re.sub(r"targets: .*", f"targets: {json.dumps(targets)}", (CONFIG / "prometheus.yml").read_text())
        config = config.replace("scrape_interval: 15s", "scrape_interval: 1s").replace("15s", "500ms")
        (directory / "prometheus.yml").write_text(config)
        alerts = (CONFIG / "alerts.yml").read_text().replace("contact_age_seconds) > 60", "contact_age_seconds) > 3")
        (directory / "alerts.yml").write_text(re.sub(r"(?m)^ +for: \w+\n", "", alerts))
        command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data",
                   f"--web.listen-address=127.0.0.1:{self.port}"]
        with open(directory / "output.log", "wb") as out:
            self.process = subprocess.Popen(command, cwd=directory, stdin=subprocess.DEVNULL, stdout=out, stderr=out)

    def get(self, path, **parameters):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_S)
        try:
            connection.request("GET", f"/api/v1/{path}?{urllib.parse.urlencode(parameters)}")
            response = connection.getresponse()
            body = response.read()
        finally:
            connection.close()
        assert response.status == 200, f"{path} {parameters}: {body}"
        return json.loads(body)["data"]

    def query(self, expression):
        return self.get("query", query=expression)["result"]

    def rules(self, group=None):
        groups = self.get("rules")["groups"]
        return [rule for found in groups if group in (None, found["name"]) for rule in found["rules"]]

    def firing(self, groups=("kq-availability", "kq-mirrors")):
        """The firing alerts of some groups by name. Others depend on this machine's disk and load."""
        rules = [rule for group in groups for rule in self.rules(group)]
        return {rule["name"]: rule["alerts"] for rule in rules if rule["state"] == "firing"}

    def wait_for(self, what, check):
        eventually([self], what, check, TIMEOUT_S)

    def close(self):
        self.process.kill()
        self.process.wait()

    def log_report(self):
        return "\n".join(["---- Prometheus", *(self.dir / "output.log").read_text(errors="replace").splitlines()[-15:]])


@pytest.fixture
def monitored(tmp_path):
    """A cluster with a replicated topic, a group, a failed request, a mirror and a remote store, and its Prometheus."""
    targets = {number: f"127.0.0.1:{free_port()}" for number in (1, 2, 3)}
    store = {"remote.log.storage.url": f"file://{tmp_path}/store", "remote.log.manager.task.interval.ms": "200"}
    cluster = Cluster("kqd", tmp_path, {"http.listener": targets.get, "broker.session.timeout.ms": "3000"} | store)
    prometheus = Prometheus(tmp_path, list(targets.values()))
    source = Broker("kqd", tmp_path / "source")
    try:
        seat = cluster.start().seats[1]
        assert kq(source.start(), "console-producer", "-t", "remote", stdin=b"a\n").returncode == 0
        assert kq(seat, "mirror", "create", "old", "--from", source.bootstrap, "-c", "replication.factor=3").returncode == 0
        create = "topic create orders -p 3 -r 3 --wait"
        consume = "console-consumer -t orders --group billing --from-beginning --max-messages 2"
        for command, code in [(create, 0), (create, 1), ("console-producer -t orders", 0), (consume, 0)]:
            result = kq(seat, *command.split(), stdin=b"a\nb\n")
            assert result.returncode == code, f"{command}: {result.stderr.decode()}"
        yield cluster, prometheus, targets, source
    finally:
        source.close()
        prometheus.close()
        cluster.close()


def metric_names(expression):
    """The identifiers that are not functions, operators or labels."""
    bare = re.sub(r"\{[^}]*\}|\[[^]]*\]|\b(by|without|on|ignoring) *\([^)]*\)", "", expression)
    return set(re.findall(r"\b[a-zA-Z_]\w*\b(?! *\()", bare)) - OPERATORS


def dashboard_queries():
    """Each query with Grafana's variables filled in, and the labels that its legend shows."""
    panels = json.loads((ROOT / "config/grafana/kq.json").read_text())["panels"]
    for target in (target for panel in panels for target in panel.get("targets", [])):
        expression = target["expr"].replace("$cluster", "prod").replace("$__rate_interval", "1m")
        yield expression, set(re.findall(r"\{\{(\w+)\}\}", target.get("legendFormat", "")))


def test_the_shipped_configuration_is_valid():
    command = ["promtool", "check", "config", CONFIG / "prometheus.yml"]
    result = subprocess.run(command, capture_output=True, check=False)
    assert result.returncode == 0, result


def test_every_query_has_data_and_a_killed_broker_fires_alerts(monitored):
    cluster, prometheus, targets, source = monitored
    queries = list(dashboard_queries())
    declared = (ROOT / "src/base/monitoring/metrics.rs").read_text()
    assert queries and all(f'"{name}"' in declared for name in NOT_SCRAPED)

    def every_query_has_data():
        known = set(prometheus.get("label/__name__/values")) | NOT_SCRAPED
        for expression in [rule["query"] for rule in prometheus.rules()] + [expression for expression, _ in queries]:
            names = metric_names(expression)
            assert names and names <= known, f"{names - known} in {expression}"
        for expression, labels in queries:
            series = prometheus.query(expression)
            assert series or metric_names(expression) & NOT_SCRAPED, f"no data for {expression}"
            assert all(labels <= set(one["metric"]) for one in series), f"{expression} lacks {labels}"
        return True
    prometheus.wait_for("every query has data", every_query_has_data)
    # These two remember a slow start for minutes.
    prometheus.wait_for("no alert fires", lambda: set(prometheus.firing()) <= {"KqIsrUnstable", "KqControllerUnstable"})

    assert prometheus.firing(["kq-remote-storage"]) == {}
    (cluster.dir / "store").rename(cluster.dir / "unmounted")
    cluster.seats[3].kill()
    source.kill()
    expected = {"KqNodeDown", "KqBrokerFenced", "KqUnderReplicatedPartitions", "KqMirrorStalled", "KqMirrorProblem"}
    prometheus.wait_for(f"{expected} fire", lambda: expected <= set(prometheus.firing()))
    prometheus.wait_for("the store's alert fires", lambda: "KqRemoteStoreFailing" in prometheus.firing(["kq-remote-storage"]))
    summaries = [alert["annotations"]["summary"] for alert in prometheus.firing()["KqNodeDown"]]
    assert f"Prometheus cannot scrape {targets[3]}." in summaries
    assert [rule["name"] for rule in prometheus.rules() if rule["health"] != "ok"] == []
