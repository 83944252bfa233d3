"""A broker with secured listeners and an authorizer, and a connection that speaks TLS and SASL to it."""
import base64
import dataclasses
import hashlib
import hmac
import os
import ssl
import subprocess
import time
import types

import identity_provider
import messages
import raw
import stores

from broker import Broker, free_port, java

# The limit for every wait. Apache Kafka needs longer while its JVM is cold.
TIMEOUT_S = 60 if os.environ.get("KQ_BROKER") == "kafka" else 15
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER")
PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule"
SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule"
OAUTH_PACKAGE = "org.apache.kafka.common.security.oauthbearer"
OAUTH_MODULE = f"{OAUTH_PACKAGE}.OAuthBearerLoginModule"
SCRAM_ITERATIONS = 4096
TOPIC, GROUP, CLUSTER, TRANSACTIONAL_ID = 2, 3, 4, 5
ALL, READ, WRITE, CREATE = 2, 3, 4, 5
LITERAL, PREFIXED, ALLOW = 3, 4, 3


def password(user):
    return f"{user}-password-9Kd"


def plain_jaas(*users):
    """A listener's PLAIN users. The broker itself logs in as admin."""
    options = " ".join(f'user_{user}="{password(user)}"' for user in users)
    return f'{PLAIN_MODULE} required username="admin" password="{password("admin")}" {options};'


def prefixed(listener, settings):
    return {f"listener.name.{listener.lower()}.{name}": value for name, value in settings.items()}


def properties(settings):
    """The values as a properties file needs them: escaped, and in ASCII."""
    def escape(value):
        value = str(value).strip().replace("\\", "\\\\").replace("\n", " \\\n  ")
        return "".join(c if c.isascii() else f"\\u{ord(c):04x}" for c in value)
    return {name: None if value is None else escape(value) for name, value in settings.items()}


@dataclasses.dataclass(frozen=True)
class Login:
    """How a client connects. `ca` and `certificate` are names in stores.py; without `ca` there is no TLS."""

    listener: str
    mechanism: str | None = None
    user: str = "alice"
    ca: str | None = None
    certificate: str | None = None
    # A password or token to use instead of the user's.
    override: str | None = None
    # `user` is the id of a delegation token.
    is_token: bool = False

    @property
    def protocol(self):
        return ("SASL_" if self.mechanism else "") + ("SSL" if self.ca else "PLAINTEXT")

    @property
    def secret(self):
        make = identity_provider.token if self.mechanism == "OAUTHBEARER" else password
        return self.override or make(self.user)

    def but(self, **changes):
        return dataclasses.replace(self, **changes)


class LoginRefused(Exception):
    """The arguments are the error code and the message."""


def _scram_hash(mechanism):
    return "sha" + mechanism[-3:]


def _salted_password(mechanism, secret, salt, iterations):
    return hashlib.pbkdf2_hmac(_scram_hash(mechanism), secret.encode(), salt, iterations)


class Connection(raw.Conn):
    """A connection that has logged in. It never retries, so the first error is the one reported."""

    def __init__(self, broker, login):
        super().__init__(types.SimpleNamespace(host=broker.host, port=broker.ports[login.listener]), TIMEOUT_S)
        try:
            if login.ca:
                self.s = tls_context(login.ca, login.certificate).wrap_socket(self.s, server_hostname=broker.host)
            if login.mechanism:
                self.log_in(login)
        except BaseException:
            self.s.close()
            raise

    def request(self, api, version=None, **fields):
        return messages.call(self, api, version, **fields)

    def ok(self, api, version=None, **fields):
        """Sends a request and asserts that the response has no error."""
        response = self.request(api, version, **fields)
        assert not any(messages.error_codes(response)), f"{api}: {response}"
        return response

    def log_in(self, login):
        """Authenticates or re-authenticates, and sets `session_lifetime_ms`."""
        response = self.request("SaslHandshake", Mechanism=login.mechanism)
        if response["ErrorCode"]:
            raise LoginRefused(response["ErrorCode"], response["Mechanisms"])
        if login.mechanism == "PLAIN":
            self.exchange(f"\0{login.user}\0{login.secret}")
        elif login.mechanism != "OAUTHBEARER":
            self.scram(login)
        elif challenge := self.exchange(f"n,,\1auth=Bearer {login.secret}\1\1"):
            self.exchange("\1")
            raise AssertionError(f"the login succeeded after the error challenge {challenge}")

    def exchange(self, text):
        response = self.request("SaslAuthenticate", AuthBytes=text.encode())
        if response["ErrorCode"]:
            raise LoginRefused(response["ErrorCode"], response["ErrorMessage"])
        self.session_lifetime_ms = response["SessionLifetimeMs"]
        return response["AuthBytes"].decode()

    def scram(self, login):
        digest, first = _scram_hash(login.mechanism), f"n={login.user},r={os.urandom(12).hex()}"
        first += ",tokenauth=true" if login.is_token else ""
        challenge = self.exchange(f"n,,{first}")
        fields = dict(field.split("=", 1) for field in challenge.split(","))
        salted = _salted_password(login.mechanism, login.secret, base64.b64decode(fields["s"]), int(fields["i"]))
        final = f"c=biws,r={fields['r']}"
        transcript = f"{first},{challenge},{final}".encode()
        client_key, server_key = (hmac.digest(salted, name, digest) for name in (b"Client Key", b"Server Key"))
        signature = hmac.digest(hashlib.new(digest, client_key).digest(), transcript, digest)
        proof = base64.b64encode(bytes(a ^ b for a, b in zip(client_key, signature))).decode()
        verifier = base64.b64encode(hmac.digest(server_key, transcript, digest)).decode()
        assert self.exchange(f"{final},p={proof}") == f"v={verifier}", "wrong SCRAM server signature"

    def allow(self, user, resource_type, name, operation=ALL, pattern=LITERAL):
        self.ok("CreateAcls", Creations=[{
            "ResourceType": resource_type, "ResourceName": name, "ResourcePatternType": pattern,
            "Principal": f"User:{user}", "Host": "*", "Operation": operation, "PermissionType": ALLOW}])

    def create_user(self, user, mechanism):
        salt = os.urandom(16)
        self.ok("AlterUserScramCredentials", Upsertions=[{
            "Name": user, "Mechanism": MECHANISMS.index(mechanism), "Iterations": SCRAM_ITERATIONS, "Salt": salt,
            "SaltedPassword": _salted_password(mechanism, password(user), salt, SCRAM_ITERATIONS)}])

    def create_topic(self, name, replicas=([1],)):
        """`replicas` has the broker ids of each partition."""
        assignments = [{"PartitionIndex": index, "BrokerIds": ids} for index, ids in enumerate(replicas)]
        topic = {"Name": name, "NumPartitions": -1, "ReplicationFactor": -1, "Assignments": assignments}
        return self.ok("CreateTopics", Topics=[topic], timeoutMs=TIMEOUT_S * 1000)["Topics"][0]["TopicId"]


def tls_context(ca, certificate=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(stores.path(f"{ca}.crt"))
    if certificate:
        context.load_cert_chain(stores.path(f"{certificate}.pem"))
    return context


def eventually(brokers, goal, attempt, timeout_s=TIMEOUT_S):
    """Repeats `attempt` until it returns a true value, and stops at once if one of the brokers exits."""
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            if result := attempt():
                return result
            outcome = f"returned {result!r}"
        except (AssertionError, OSError, raw.Closed, LoginRefused) as error:
            outcome = f"raised {error!r}"
        exited = [broker.dir.name for broker in brokers if broker.process.poll() is not None]
        if exited or time.monotonic() > deadline:
            cause = f"{exited} exited" if exited else f"timed out after {timeout_s} s"
            logs = "\n".join(broker.log_report() for broker in brokers)
            raise AssertionError(f"{cause} while waiting until {goal}; the last attempt {outcome}\n{logs}")
        time.sleep(0.02)


class SecuredBroker(Broker):
    """`protocols` maps listener names to security protocols. By default the listeners INTERNAL and CONTROLLER use
    SASL_PLAINTEXT with PLAIN, admin is the only super user, and everything without an ACL is denied."""

    heap = "512m"
    admin = Login("INTERNAL", "PLAIN", "admin")
    # kqd logs at DEBUG, so that a search for secrets covers every level.
    kqd_options = ("--debug",)
    format_options = ()
    startup_errors = (*Broker.startup_errors, LoginRefused)

    def __init__(self, kind, directory, protocols=None, settings=None, ports=None, cluster_id=None):
        protocols = {"INTERNAL": "SASL_PLAINTEXT", "CONTROLLER": "SASL_PLAINTEXT"} | (protocols or {})
        self.ports = ports or {name: free_port() for name in protocols}
        listeners = {name: f"{name}://127.0.0.1:{port}" for name, port in self.ports.items()}
        defaults = {
            "listeners": ",".join(listeners.values()),
            "advertised.listeners": ",".join(url for name, url in listeners.items() if name != "CONTROLLER"),
            "listener.security.protocol.map": ",".join(f"{name}:{protocols[name]}" for name in self.ports),
            "controller.quorum.voters": f"1@127.0.0.1:{self.ports.get('CONTROLLER')}",
            "inter.broker.listener.name": "INTERNAL",
            "sasl.enabled.mechanisms": "PLAIN",
            "sasl.mechanism.inter.broker.protocol": "PLAIN",
            "sasl.mechanism.controller.protocol": "PLAIN",
            "listener.name.internal.plain.sasl.jaas.config": plain_jaas("admin"),
            "listener.name.controller.plain.sasl.jaas.config": plain_jaas("admin", "nobody"),
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:admin",
            "offsets.topic.num.partitions": 1,
            "transaction.state.log.num.partitions": 1,
            "connection.failed.authentication.delay.ms": 10,
        }
        settings = defaults | (settings or {})
        super().__init__(kind, directory, properties(settings), port=self.ports["INTERNAL"], cluster_id=cluster_id)

    def kafka_command(self):
        if not self.data.exists():
            with open(self.output, "ab") as out:
                subprocess.run(java("256m", "kafka.tools.StorageTool", "format", "-t", self.cluster_id, "-c",
                                    self.config, *self.format_options), check=True, stdout=out, stderr=out)
        command = java(self.heap, "kafka.Kafka", self.config)
        command.insert(1, f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={identity_provider.url('jwks')}")
        return command

    @property
    def start_timeout_s(self):
        return Broker.start_timeout_s if self.kind == "kafka" else 2 * TIMEOUT_S

    def answers(self):
        return bool(self.live_brokers())

    def live_brokers(self):
        with self.connect() as admin:
            return sorted(broker["NodeId"] for broker in admin.ok("Metadata", Topics=[])["Brokers"])

    def connect(self, login=None):
        return Connection(self, login or self.admin)

    def address(self, login):
        return f"{self.host}:{self.ports[login.listener]}"

    def eventually(self, goal, attempt):
        return eventually([self], goal, attempt)

    def log(self):
        """Everything that the broker has logged: its output, and kqd's server.log."""
        files = [self.output, *self.dir.glob("data-logs/server.log*")]
        assert self.kind == "kafka" or len(files) > 1, "there is no server.log"
        return "".join(file.read_text(errors="replace") for file in files)

    def log_report(self):
        """The end of the output, which conftest.py adds to the report of a failed test."""
        lines = [line for line in self.tail(100_000).splitlines() if " DEBUG " not in line]
        status = self.process and self.process.poll()
        return "\n".join([f"---- {self.kind} in {self.dir}, exit status {status}", *lines[-25:]])
