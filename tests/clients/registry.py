"""kqd with the schema registry: its settings, a plain HTTP client, and kq pointed at it."""
import http.client
import json
import subprocess
import urllib.parse

from broker import BIN, Broker, free_port

TOPIC = "_schemas"
# Longer than the registry's own limit for an operation.
TIMEOUT_S = 30


class Registry:
    """Each request opens a connection, and is not retried. `tls` is an SSL context."""

    def __init__(self, port=None, tls=None, headers=None):
        self.port, self.tls, self.headers = port or free_port(), tls, headers or {}
        self.address = f"127.0.0.1:{self.port}"
        self.url = f"http{'s' if tls else ''}://{self.address}"

    def send(self, method, path, body=None, headers=None):
        """The status and the text of the response."""
        connection = (http.client.HTTPSConnection(self.address, timeout=TIMEOUT_S, context=self.tls) if self.tls
                      else http.client.HTTPConnection(self.address, timeout=TIMEOUT_S))
        headers = {"Content-Type": "application/vnd.schemaregistry.v1+json"} | self.headers | (headers or {})
        try:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def call(self, method, path, body=None):
        return json.loads(self.send(method, path, body)[1])

    def get(self, path):
        return self.call("GET", path)

    def register(self, subject, schema):
        """The ID, or else the error code."""
        answer = self.call("POST", f"/subjects/{urllib.parse.quote(subject, safe='')}/versions", {"schema": schema})
        return answer.get("id") or answer["error_code"]


class RegistryBroker(Broker):
    """A single broker. `standalone` leaves out the quorum, as `kq playground` does."""

    def __init__(self, directory, standalone=False, settings=None):
        self.registry = Registry()
        super().__init__("kqd", directory, {"schema.registry.listener": self.registry.address} | (settings or {}))
        if standalone:
            self.settings = {"listeners": f"PLAINTEXT://{self.bootstrap}", "log.dirs": self.data, "http.listener": "",
                             "schema.registry.listener": self.registry.address}
        self.kq_environment = {"KQ_CONFIG_HOME": str(self.dir / "kq"), "PATH": "/usr/bin:/bin"}

    def kq_command(self, *args):
        return [BIN / "kq", *map(str, args), "-b", self.bootstrap, "-X", f"schema.registry.url={self.registry.url}"]

    def kq(self, *args, stdin="", code=0):
        """Runs kq with the registry known, as from a profile. Returns stdout, or stderr if it is to fail."""
        result = subprocess.run(self.kq_command(*args), input=stdin.encode(), capture_output=True, timeout=60,
                                env=self.kq_environment, check=False)
        assert result.returncode == code, f"kq {args}: {result.stderr.decode()}"
        return (result.stderr if code else result.stdout).decode(errors="replace")

    def log_report(self):
        return self.tail()

    def decoded(self, topic):
        """The keys and values of a topic, as kq decodes them."""
        lines = self.kq("consume", topic, "--from-beginning", "-e", "--output", "json").splitlines()
        return [(record["key"], record["value"]) for record in map(json.loads, lines)]


def avro_record(name, *fields):
    """A field is its attributes, or else the name of an int."""
    fields = [{"name": field, "type": "int"} if isinstance(field, str) else field for field in fields]
    return json.dumps({"type": "record", "name": name, "fields": fields}, separators=(",", ":"))
