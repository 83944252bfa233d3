"""kqd and kq reach their peers although name servers are down, addresses are filtered, or names move."""
import contextlib
import json
import subprocess
import time

import pytest
import raw
import zookeeper
from cluster import Cluster
from conftest import KIND
from mirroring import use_zookeeper
from name_servers import NameServers, filtered

from broker import BIN, Broker, free_port

pytestmark = pytest.mark.skipif(KIND != "kqd", reason="these are tests of kq's own connections")

# The C library sorts the addresses of a name, and keeps these in this order.
FILTERED, OPEN, MOVED = "127.0.0.1", "127.0.0.2", "127.0.0.3"
# Less than a lookup takes to fail, with two attempts at each server.
PAUSE_S_MAX = 15


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


def place(cluster, dns, number, address):
    """Makes a node listen on the address, and its name lead there."""
    name = f"node{number}.test"
    port, controller_port = cluster.ports[number]
    dns.names[name] = [address]
    cluster.seats[number].host = address
    cluster.seats[number].settings |= {
        "listeners": f"PLAINTEXT://{name}:{port},CONTROLLER://{name}:{controller_port}",
        "advertised.listeners": f"PLAINTEXT://{name}:{port},CONTROLLER://{name}:{controller_port}",
        "controller.quorum.voters": ",".join(f"{n}@node{n}.test:{ports[1]}" for n, ports in cluster.ports.items()),
    }


def test_a_cluster_works_through_faults_of_dns(tmp_path, stack):
    # A lookup that starts with a dead server takes longer than health waits for a broker.
    dns = NameServers(tmp_path, stack, timeout_s=4)
    cluster = stack.enter_context(contextlib.closing(Cluster(KIND, tmp_path)))
    for number, seat in cluster.seats.items():
        place(cluster, dns, number, OPEN)
        dns.serve(seat)
    cluster.start()

    def kq(*arguments):
        command = dns.wrap([BIN / "kq", "-b", cluster.up()[0].bootstrap, *arguments])
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    kq("topic", "create", "orders", "--partitions", "3", "--replication-factor", "3")
    cluster.wait_isr("orders", [1, 2, 3])

    with contextlib.ExitStack() as filters:
        for number, seat in cluster.seats.items():
            filters.enter_context(filtered(FILTERED, seat.port))
            dns.names[f"node{number}.test"] = [FILTERED, OPEN]
        dns.first.is_down = True
        controller = json.loads(kq("cluster", "health", "-o", "json"))["data"]["summary"][0]["controller"]

    # Changing the ISR needs a new controller, which the other node has never connected to in that role.
    dns.second.is_down = True
    began = time.monotonic()
    assert cluster.seats[controller].stop() == 0
    cluster.wait_isr("orders", [seat.number for seat in cluster.up()])
    for partition, (leader, _, _) in cluster.partitions("orders").items():
        with raw.Conn(cluster.seats[leader]) as conn:
            assert raw.produce(conn, "orders", raw.batch([(None, b"order")]), partition=partition)["error"] == 0
    assert time.monotonic() - began < PAUSE_S_MAX

    dns.first.is_down = dns.second.is_down = False
    place(cluster, dns, controller, MOVED)
    cluster.seats[controller].start()
    cluster.wait_isr("orders", [1, 2, 3])


def test_kqd_starts_with_a_zookeeper_that_is_slow_to_reach(tmp_path, stack):
    port = free_port()
    server = zookeeper.launch(tmp_path / "zookeeper", {"tickTime": 500, "clientPort": port, "clientPortAddress": OPEN})
    stack.callback(server.wait)
    stack.callback(server.kill)
    stack.enter_context(filtered(FILTERED, port))

    # The client gives each connection a sixth of the session timeout, which is less than a lookup takes.
    dns = NameServers(tmp_path, stack, timeout_s=1)
    dns.names["zookeeper.test"] = [FILTERED, OPEN]
    dns.first.is_down = True

    broker = stack.enter_context(contextlib.closing(Broker(KIND, tmp_path / "broker")))
    use_zookeeper(broker, f"zookeeper.test:{port}")
    broker.settings["zookeeper.session.timeout.ms"] = 5400
    dns.serve(broker)
    broker.start()
