"""Only in the soak: the image's size, the other tools' verdicts, a Kubernetes API server, and scaling."""
import base64
import json
import os
import re
import socket
import statistics
import subprocess
import time

import pytest
from chart import EVERYTHING, INSECURE, StatefulSet, helm, render
from image import REPOSITORY, run
from workload import assert_works, certificates, consume, metadata, produce

from engine import GATEWAY, eventually, http

SERVER = "kq.shop.svc.cluster.local:9092"


def test_the_image_is_under_70_mb(engine):
    size = engine.image.archive.stat().st_size
    print(f"the compressed image has {size} bytes")
    assert size < 70_000_000


def test_the_first_connection_is_served(engine):
    """Prints the time from the start to a client's metadata, as the median of five starts."""
    times = []
    for _ in range(5):
        broker = engine.start(ports={9092: 9092})
        began = time.monotonic()
        for _ in range(10_000):
            with socket.socket() as probe:
                if probe.connect_ex((broker.address, 9092)) == 0:
                    break
            time.sleep(0.002)
        assert len(metadata("127.0.0.1:9092").brokers) == 1
        times.append(time.monotonic() - began)
        broker.stop()
    print(f"the first answer took {statistics.median(times) * 1000:.0f} ms")


def test_actionlint_and_compose_accept_their_files():
    run("actionlint", *(REPOSITORY / ".github/workflows").iterdir())
    for file in (REPOSITORY / "config/container").glob("compose*.yaml"):
        run("docker-compose", "-f", file, "config", "--quiet", env={**os.environ, "KQ_UI_PASSWORD": "x"})


@pytest.fixture
def api_server(engine, tmp_path, monkeypatch):
    """Starts etcd and kube-apiserver, and points kubectl and helm at them. Yields the server's certificates.

    etcd needs the name localhost, which the engine puts in the hosts file.
    """
    run("openssl", "genrsa", "-out", tmp_path / "accounts.key", "2048")
    (tmp_path / "tokens.csv").write_text("test-token,admin,1,system:masters\n")
    commands = [
        ["etcd", "--data-dir=etcd"],
        ["kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir=.", f"--advertise-address={GATEWAY}",
         f"--bind-address={GATEWAY}", "--token-auth-file=tokens.csv", "--authorization-mode=RBAC",
         "--service-account-issuer=kq", "--service-account-key-file=accounts.key",
         "--service-account-signing-key-file=accounts.key", "--service-cluster-ip-range=10.96.0.0/24"],
    ]
    with (tmp_path / "servers.log").open("w") as log:
        servers = [subprocess.Popen(command, cwd=tmp_path, stdout=log, stderr=log) for command in commands]
    (tmp_path / "kubeconfig").write_text(json.dumps({
        "clusters": [{"name": "test", "cluster": {"server": f"https://{GATEWAY}:6443", "certificate-authority": "apiserver.crt"}}],
        "users": [{"name": "test", "user": {"token": "test-token"}}], "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": "shop"}}],
    }))
    for name, value in {"KUBECONFIG": tmp_path / "kubeconfig", "HOME": tmp_path, "NO_PROXY": "*", "no_proxy": "*"}.items():
        monkeypatch.setenv(name, str(value))
    try:
        ready = ["kubectl", "get", "--raw=/readyz"]
        eventually("the API server is ready", lambda: subprocess.run(ready, capture_output=True, check=False).returncode == 0)
        yield (tmp_path / "apiserver.crt").read_text()
    finally:
        for server in servers:
            server.kill()
            server.wait()


def apply(objects, *flags):
    manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": list(objects)})
    run("kubectl", "apply", "--validate=strict", "--warnings-as-errors", *flags, "-f", "-", input=manifest)


def test_the_api_server_accepts_the_chart_and_tells_a_pod_its_zone(engine, api_server):
    run("kubectl", "create", "namespace", "shop")
    run("kubectl", "label", "namespace", "shop", "pod-security.kubernetes.io/warn=restricted")
    placed = {"nodeSelector": {"pool": "kq"}, "tolerations": [{"key": "kq", "operator": "Exists"}], "priorityClassName": "high",
              "podLabels": {"team": "a"}, "podAnnotations": {"note": "b"}, "extraArgs": ["--debug"],
              "extraEnv": [{"name": "A", "value": "1"}], "extraVolumes": [{"name": "cache", "emptyDir": {}}],
              "extraVolumeMounts": [{"name": "cache", "mountPath": "/cache"}], "persistence": {"storageClass": "fast"},
              "image": {"repository": "kq", "pullSecrets": ["registry"]}, "rack": {"enabled": False},
              "tieredStorage": {"url": "s3://logs/shop", "existingSecret": "keys"}}
    balanced = {**EVERYTHING, "external": {"enabled": True, "host": "kq-{id}.test", "annotations": {"name": "kq-{id}.test"}}}
    for values in [{}, {"replicas": 1, "controllers": 1}, EVERYTHING, balanced, placed]:
        apply(render({**INSECURE, **values}).values(), "--dry-run=server")
    for action, values in [("install", INSECURE), ("upgrade", {"replicas": 5})]:
        done = helm(action, values=values)
        assert done.returncode == 0, done.stderr
    assert "controllers must stay 3" in helm("upgrade", values={"replicas": 5, "controllers": 5}).stderr

    cluster = StatefulSet(engine, render(INSECURE))
    token = run("kubectl", "create", "token", cluster.pod["serviceAccountName"])
    for labels, rack in [({"topology.kubernetes.io/zone": "west-1b"}, ["west-1b\n"]), ({}, [])]:
        apply([{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "worker", "labels": labels}}])
        volumes = {"account": engine.volume(files={"token": token, "ca.crt": api_server}), "run": engine.volume()}
        assert cluster.run(0, cluster.pod["initContainers"][0], volumes).process.wait() == 0
        assert [file.read_text() for file in volumes["run"].iterdir()] == rack


def installed(name):
    return json.loads(run("kubectl", "get", name, "--output=json"))


@pytest.fixture
def old_chart(tmp_path):
    """The chart of release 0.8.0, which required no login and left the metrics port open."""
    run("git", "archive", "--output", tmp_path / "old.tgz", "8f3909f0:config/helm", "kq", cwd=REPOSITORY)
    return tmp_path / "old.tgz"


def test_the_first_example_of_the_manual_gives_a_closed_cluster(engine, api_server):
    example = re.search(r"(?s)\n## Kubernetes\n.*?```sh\n(.*?)```", (REPOSITORY / "docs/containers.md").read_text())[1]
    run("kubectl", "create", "namespace", "shop")
    # The remaining commands need a kubelet.
    run("bash", "-ec", example[:example.index("kubectl rollout")], cwd=REPOSITORY)
    objects = {("StatefulSet", "kq"): installed("statefulset/kq"), ("ConfigMap", "kq"): installed("configmap/kq")}
    passwords = {name: base64.b64decode(text).decode() for name, text in installed("secret/kq-sasl")["data"].items()}
    cluster = StatefulSet(engine, objects, {"kq-sasl": passwords})
    cluster.start(0, 1, 2)
    cluster.kq("cluster", "health")
    assert_works(SERVER, {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "admin",
                          "sasl.password": passwords["admin-password"]})
    assert "requires a SASL login" in cluster.pods[0].execute("kq", "topic", "list", "-b", SERVER, code=6)


def test_an_upgrade_needs_insecure_only_to_remove_a_login(api_server, old_chart):
    def deploy(*arguments, values, **options):
        done = helm(*arguments, values=values, **options)
        assert done.returncode == 0, done.stderr
        return installed("configmap/kq")["data"]["server.properties"]

    run("kubectl", "create", "namespace", "shop")
    assert "clients would need no login" in helm("upgrade", "--install", values={}).stderr
    tls = {"tls": {"existingSecret": "kq-tls"}}
    for values in [{}, tls, {**tls, "config": {"listener.name.client.ssl.client.auth": "required"}}]:
        before = deploy("install", values=values, chart=old_chart)
        assert deploy("upgrade", "--reuse-values", values={}) == before
        assert deploy("upgrade", "--install", values=values) == before
        run("helm", "uninstall", "kq")

    for secured in [{"sasl": {"existingSecret": "kq-sasl"}}, {"tls": {"existingSecret": "kq-tls", "clientAuth": "required"}}]:
        before = deploy("install", values=secured)
        assert "would remove the login" in helm("upgrade", values={"replicas": 5}).stderr
        assert deploy("upgrade", "--reuse-values", values={"replicas": 5}) == before
        assert "CLIENT:PLAINTEXT" in deploy("upgrade", values=INSECURE)
        run("helm", "uninstall", "kq")


def test_an_upgrade_keeps_the_metrics_as_open_or_closed_as_they_are(api_server, old_chart):
    def needs_login(*arguments, values, **options):
        done = helm(*arguments, values=values, **options)
        assert done.returncode == 0, done.stderr
        return "http.security.listener=CLIENT" in installed("configmap/kq")["data"]["server.properties"].splitlines()

    run("kubectl", "create", "namespace", "shop")
    sasl = {"sasl": {"existingSecret": "kq-sasl"}}
    for secured in [sasl, {"tls": {"existingSecret": "kq-tls", "clientAuth": "required"}}]:
        assert not needs_login("install", values=secured, chart=old_chart)
        assert not needs_login("upgrade", "--reuse-values", values={})
        assert not needs_login("upgrade", values=secured)
        assert needs_login("upgrade", "--reuse-values", values={"metrics": {"login": True}})
        run("helm", "uninstall", "kq")
        assert needs_login("upgrade", "--install", values=secured)
        assert needs_login("upgrade", "--reuse-values", values={})
        assert needs_login("upgrade", values=secured)
        assert not needs_login("upgrade", values=INSECURE)
        assert needs_login("upgrade", values=secured)
        run("helm", "uninstall", "kq")

    monitored = {**sasl, "metrics": {"podMonitor": {"enabled": True}}}
    run("kubectl", "create", "secret", "generic", "kq-sasl", "--from-literal=admin-password=a")
    assert "add metrics-password to the Secret kq-sasl" in helm("install", values=monitored).stderr
    # Without the Prometheus Operator, the API server does not know that kind.
    apply((item for (kind, _), item in render(monitored).items() if kind != "PodMonitor"), "--dry-run=server")


def test_scaling_up_and_down_as_documented(engine):
    cluster = StatefulSet(engine, render({**INSECURE, "config": {"offsets.topic.num.partitions": 3}}))
    cluster.start(0, 1, 2)
    cluster.kq("topic", "create", "orders", "-p", "8")
    values = [str(number) for number in range(1000)]
    produce(SERVER, values)

    def hosts():
        return {replica for partition in metadata(SERVER).topics["orders"].partitions.values() for replica in partition.replicas}
    cluster.start(3)
    cluster.kq("cluster", "rebalance", "-y")
    assert hosts() == {0, 1, 2, 3}
    cluster.kq("broker", "decommission", "3", "-y")
    assert cluster.pods[3].stop() == 0
    cluster.kq("broker", "decommission", "3", "-y")
    cluster.kq("cluster", "health", "--exit-when-healthy")
    assert hosts() == {0, 1, 2} and sorted(consume(SERVER, len(values))) == sorted(values)


def test_one_pod_with_client_certificates_and_tiered_storage(engine, tmp_path):
    files = certificates(tmp_path, "*.kq-nodes.shop.svc.cluster.local", "kq.shop.svc.cluster.local")
    values = {"replicas": 1, "controllers": 1, "tls": {"existingSecret": "tls", "combinedKey": "both.pem", "clientAuth": "required"},
              "tieredStorage": {"url": "file:///bucket"}, "extraVolumes": [{"name": "bucket", "emptyDir": {}}],
              "extraVolumeMounts": [{"name": "bucket", "mountPath": "/bucket"}],
              "metrics": {"podMonitor": {"enabled": True, "tlsSecret": "prometheus"}}}
    secrets = {"tls": {**files, "both.pem": files["tls.key"] + files["tls.crt"]}, "prometheus": files}
    cluster = StatefulSet(engine, render(values), secrets)
    cluster.start(0)
    assert (cluster.scrape(0)[0], cluster.scrape(0, without=["cert"])[0]) == (200, 0)
    assert http(f"http://{cluster.pods[0].address}:9644/metrics")[0] == 400
    cluster.kq("cluster", "health")
    assert_works(SERVER, {"security.protocol": "SSL", "ssl.ca.pem": files["ca.crt"], "ssl.key.pem": files["tls.key"],
                          "ssl.certificate.pem": files["tls.crt"]})
    bucket = cluster.pods[0].volumes["/bucket"]
    eventually("the pod writes to the bucket", lambda: any(path.is_file() for path in bucket.rglob("*")))
