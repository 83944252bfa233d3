"""Debian's ZooKeeper with mutual TLS and DIGEST-MD5, and a client that reads its znodes' ACLs."""
import base64
import hashlib
import struct
import subprocess
import types

import raw
import stores
from secured import TIMEOUT_S, eventually, password, tls_context

from broker import HERE, free_port

DIGEST_MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule"
GET_DATA, GET_ACL, GET_CHILDREN, AUTH = 4, 6, 8, 100
AUTH_XID = -4
NO_AUTH = -102
SUPER_USER = f"super:{password('super')}".encode()


def launch(directory, settings):
    """Starts a server with these entries of zoo.cfg, and does not wait for it."""
    arguments = [f"{name}={value}" for name, value in settings.items()]
    return subprocess.Popen([HERE.parent / "support/zookeeper.sh", directory, *arguments], stdin=subprocess.DEVNULL)


class ZooKeeper:
    """It has no plaintext port. Its one SASL user is `kafka`, unless `jaas` is replaced."""

    jaas = f'{DIGEST_MODULE} required user_kafka="{password("kafka")}";'

    def __init__(self, directory):
        self.dir, self.port, self.process = directory, free_port(), None
        self.dir.mkdir()

    def launch(self):
        settings = {
            "tickTime": 500, "secureClientPort": self.port, "secureClientPortAddress": "127.0.0.1",
            "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
            "authProvider.sasl": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
            "ssl.keyStore.location": stores.path("node.p12"), "ssl.keyStore.password": stores.STORE_PASSWORD,
            "ssl.trustStore.location": stores.path("ca.crt"), "ssl.trustStore.type": "PEM",
            "DigestAuthenticationProvider.superDigest":
                "super:" + base64.b64encode(hashlib.sha1(SUPER_USER).digest()).decode(),
        }
        (self.dir / "jaas.conf").write_text(f"Server {{ {self.jaas} }};")
        self.process = launch(self.dir, settings)

    def wait_ready(self):
        def responds():
            with Session(self) as session:
                return session.children("/")
        eventually([self], "ZooKeeper responds", responds, 2 * TIMEOUT_S)

    def close(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def log_report(self):
        output = self.dir / "zookeeper.out"
        lines = output.read_text(errors="replace").splitlines() if output.exists() else []
        return "\n".join(["---- ZooKeeper", *[line[:300] for line in lines if not line.startswith("\tat ")][-15:]])


class Session(raw.Conn):
    """A session with a certificate that is trusted and is not a node's."""

    def __init__(self, server):
        super().__init__(types.SimpleNamespace(host="127.0.0.1", port=server.port), TIMEOUT_S)
        self.s = tls_context("ca", "client").wrap_socket(self.s, server_hostname="127.0.0.1")
        self.exchange(raw.W().i32(0).i64(0).i32(10_000).i64(0).bytes(bytes(16)).i8(0))

    def exchange(self, request):
        self.send_frame(bytes(request.b))
        return raw.R(self.exactly(struct.unpack(">i", self.exactly(4))[0]))

    def request(self, operation, body, xid=1):
        """The error code, and a reader of the response."""
        response = self.exchange(raw.W().i32(xid).i32(operation).raw(body.b))
        assert response.i32() == xid
        response.i64()
        return response.i32(), response

    def become_super_user(self):
        assert self.request(AUTH, raw.W().i32(0).bytes(b"digest").bytes(SUPER_USER), AUTH_XID)[0] == 0

    def read_error(self, path):
        return self.request(GET_DATA, raw.W().bytes(path.encode()).i8(0))[0]

    def children(self, path):
        error, response = self.request(GET_CHILDREN, raw.W().bytes(path.encode()).i8(0))
        assert error == 0, f"{path}: error {error}"
        return response.array(lambda: response.bytes().decode())

    def tree(self, path):
        return [path, *(below for child in self.children(path) for below in self.tree(f"{path}/{child}"))]

    def identities(self, path):
        """Those that the znode's ACL names, as scheme:id."""
        error, response = self.request(GET_ACL, raw.W().bytes(path.encode()))
        assert error == 0, f"{path}: error {error}"
        entries = response.array(lambda: (response.i32(), response.bytes(), response.bytes()))
        return {f"{scheme.decode()}:{name.decode()}" for _, scheme, name in entries}
