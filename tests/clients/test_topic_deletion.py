"""A DeleteTopics request that kq repeats after a lost connection spares a new topic with the same name."""
import contextlib
import socket
import socketserver
import struct
import subprocess
import threading

import pytest
import raw
from scripts import drop_in

from broker import BIN


def read_frame(stream):
    size = stream.read(4)
    return size + stream.read(struct.unpack(">i", size)[0]) if size else b""


class Relay(socketserver.StreamRequestHandler):
    """Forwards requests to the broker. It replaces the first DeleteTopics response with `on_loss` and a disconnect."""

    def handle(self):
        proxy = self.server
        with contextlib.suppress(OSError), socket.create_connection(proxy.target) as upstream:
            responses = upstream.makefile("rb")
            while request := read_frame(self.rfile):
                upstream.sendall(request)
                response = read_frame(responses)
                if struct.unpack_from(">h", request, 4)[0] == raw.DELETE_TOPICS:
                    proxy.deletions.append(request)
                    if len(proxy.deletions) == 1:
                        proxy.on_loss()
                        return
                self.wfile.write(response)


@pytest.fixture
def proxy():
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        server.daemon_threads, server.deletions = True, []
        yield server


def delete_with_kq(bootstrap, topic):
    command = [BIN / "kq", "topic", "delete", topic, "-y", "-o", "tsv", "-b", bootstrap]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)


def delete_with_script(bootstrap, topic):
    return drop_in("topics", "--bootstrap-server", bootstrap, "--delete", "--topic", topic)


@pytest.mark.parametrize(("delete", "stdout"), [(delete_with_kq, "reused\tdeleted\n"), (delete_with_script, "")])
def test_a_repeated_deletion_spares_a_new_topic(own_broker, proxy, delete, stdout):
    broker = own_broker({"advertised.listeners": f"PLAINTEXT://127.0.0.1:{proxy.server_address[1]}"})
    ids = []

    def create():
        with raw.Conn(broker) as c:
            error, topic_id = raw.create(c, "reused")
        assert error == 0
        ids.append(topic_id)

    proxy.target, proxy.on_loss = (broker.host, broker.port), create
    threading.Thread(target=proxy.serve_forever, daemon=True).start()
    try:
        create()
        done = delete(broker.bootstrap, "reused")
    finally:
        proxy.shutdown()
    assert (done.returncode, done.stdout) == (0, stdout), done.stderr
    first, repeat = proxy.deletions
    assert b"reused" in first and ids[0] in repeat
    with raw.Conn(broker) as c:
        assert raw.metadata(c, ["reused"])[1][0]["id"] == ids[1]
