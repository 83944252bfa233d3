"""The compose files in config/container, with the commands, variables, volumes and ports that they list."""
import base64
import re

import yaml
from image import REPOSITORY
from workload import assert_works, metadata

from engine import eventually, http

PASSWORD = "correct horse battery"


def up(engine, file):
    text = re.sub(r"\$\{KQ_UI_PASSWORD.*\}", PASSWORD, (REPOSITORY / "config/container" / file).read_text())
    containers = {}
    for name, service in yaml.safe_load(text)["services"].items():
        if service["image"] == "kq":
            paths = [volume.split(":")[1] for volume in service.get("volumes", [])]
            containers[name] = engine.start(
                {key: str(value) for key, value in service["environment"].items()}, hostname=name,
                command=service.get("command"), volumes={path: engine.volume(path) for path in paths},
                ports=dict(map(int, port.split(":")[1:]) for port in service["ports"]), writable=not service["read_only"])
    return containers


def register(url):
    return http(f"{url}/subjects/s/versions", {"Content-Type": "application/json"}, rb'{"schema": "\"int\""}')


def test_one_node(engine):
    up(engine, "compose.yaml")["kq"].wait_for()
    assert_works("localhost:9092")
    assert metadata("kq:19092").brokers[1].host == "kq"
    assert register("http://localhost:8081") == (200, '{"id":1}')


def test_three_nodes_with_the_console_and_metrics(engine):
    containers = up(engine, "compose-cluster.yaml")
    prometheus = yaml.safe_load((REPOSITORY / "config/prometheus/prometheus.yml").read_text())
    for target in prometheus["scrape_configs"][0]["static_configs"][0]["targets"]:
        eventually(f"{target} is ready", lambda target=target: http(f"http://{target}/readyz")[0] == 200)
        assert "kqd_bytes_in_total" in http(f"http://{target}/metrics")[1]
    assert_works("localhost:19092")
    assert len(metadata("localhost:39092").topics["orders"].partitions[0].replicas) == 3
    assert register("http://localhost:18081") == (200, '{"id":1}')
    assert http("http://kq3:8081/subjects") == (200, '["s"]')

    def login(password):
        return {"Authorization": "Basic " + base64.b64encode(f"admin:{password}".encode()).decode()}
    url = "http://dockerhost:8080"
    for headers in [{}, login("wrong"), login(PASSWORD + "x")]:
        assert [http(f"{url}/{page}", headers)[0] for page in ["", "topics", "style.css"]] == [401] * 3
    status, page = http(f"{url}/topics", login(PASSWORD))
    assert status == 200 and "orders" in page
    form = b"name=created&partitions=1"
    for origin, expected in [({}, 403), ({"Origin": "http://other.test"}, 403), ({"Origin": url}, 200)]:
        assert http(f"{url}/topic-create", {**login(PASSWORD), **origin}, form)[0] == expected
    assert containers["ui"].stop() == 0 and PASSWORD not in containers["ui"].log()


def test_the_console_behind_a_proxy_with_a_path(engine):
    engine.start({"KAFKA_LISTENERS": "PLAINTEXT://:9092"}).wait_for()
    command = ["kq", "ui", "-b", "node1:9092", "--listen", "0.0.0.0", "--port", "8080"]
    service = [*command, "--login", "ops", "--url", "https://ops.test/kafka"]
    for arguments, env, message in [(command, {}, "--login"), (service, {}, "needs a password"),
                                    (service, {"KQ_UI_PASSWORD": "short"}, "shorter than 12")]:
        assert engine.start(env, hostname="ui", command=arguments).wait_for(message).process.wait() == 2
    engine.start({"KQ_UI_PASSWORD": PASSWORD}, hostname="ui", command=service).wait_for("https://ops.test/kafka/\n")
    headers = {"Authorization": "Basic " + base64.b64encode(f"ops:{PASSWORD}".encode()).decode(),
               "Origin": "https://ops.test"}
    # A proxy may pass the path on, or remove its prefix.
    for prefix, topic in [("/kafka", "kept"), ("", "removed")]:
        status, page = http(f"http://ui:8080{prefix}/topic-create", headers, f"name={topic}&partitions=1".encode())
        assert status == 200 and 'href="/kafka/style.css"' in page and topic in page
