"""Issues the certificates of shapes.py, and records whether Apache Kafka accepts them.

A broker with ssl.client.auth=required judges each shape as a client's, and Kafka's admin client judges it as a
broker's. The unit test `tls::tests::shapes` reads the two files that this script writes. To record again, run
`tests/run golden` once, which fetches Kafka, and then:

    KAFKA_JARS=~/.cache/kq-tests/kafka-4.4.0/lib PYTHONPATH=tests/clients python3 tests/unit/certificates/record.py
"""
import pathlib
import socket
import ssl
import struct
import subprocess
import tempfile

from issuing import Issuing
from shapes import Shape, Shapes

import broker

HERE = pathlib.Path(__file__).resolve().parent
TIMEOUT_S = 120
API_VERSIONS = struct.pack(">ihhih", 10, 18, 0, 1, -1)


def context(side: int, directory: pathlib.Path, shape: Shape) -> ssl.SSLContext:
    """Presents the shape, however weak it is, and verifies nothing."""
    tls = ssl.SSLContext(side)
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE
    tls.set_ciphers("ALL:@SECLEVEL=0")
    (directory / "chain.pem").write_text("".join((directory / f"{each.name}.crt").read_text() for each in shape.chain))
    tls.load_cert_chain(directory / "chain.pem", directory / f"{shape.chain[0].key}.key")
    return tls


def verdict(shape: Shape, tls: ssl.SSLSocket, request: bytes) -> str:
    """Only data counts as acceptance. A refusal is an alert, or an offer that lacks the certificate's algorithm."""
    with tls:
        try:
            tls.do_handshake()
            if request:
                tls.sendall(request)
            assert tls.recv(1), "the connection was closed without an alert"
        except ssl.SSLError as error:
            if "ALERT" not in str(error.reason) and error.reason != "NO_SUITABLE_SIGNATURE_ALGORITHM":
                raise
            print(f"{shape.name}: {error.reason}")
            return "refused"
        return "accepted"


def client_verdicts(directory: pathlib.Path, shapes: list[Shape]) -> list[str]:
    port = broker.free_port()
    kafka = broker.Broker("kafka", directory / "kafka", {
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
        "ssl.client.auth": "required",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": directory / "broker.pem",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": directory / "trusted.pem",
    })
    for name in ("listeners", "advertised.listeners"):
        kafka.settings[name] = f"SSL://127.0.0.1:{port},{kafka.settings[name]}"
    verdicts = []
    try:
        kafka.start()
        for shape in shapes:
            tcp = socket.create_connection(("127.0.0.1", port), TIMEOUT_S)
            tls = context(ssl.PROTOCOL_TLS_CLIENT, directory, shape).wrap_socket(tcp, do_handshake_on_connect=False)
            verdicts.append(verdict(shape, tls, API_VERSIONS))
    finally:
        kafka.close()
    return verdicts


def server_verdicts(directory: pathlib.Path, shapes: list[Shape]) -> list[str]:
    command = broker.java("256m", str(HERE / "Connect.java"), directory / "trusted.pem")
    verdicts = []
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as client:
        for shape in shapes:
            with socket.create_server(("127.0.0.1", 0)) as listener:
                listener.settimeout(TIMEOUT_S)
                print(f"127.0.0.1:{listener.getsockname()[1]}", file=client.stdin, flush=True)
                tcp = listener.accept()[0]
                tcp.settimeout(TIMEOUT_S)
                server = context(ssl.PROTOCOL_TLS_SERVER, directory, shape)
                tls = server.wrap_socket(tcp, server_side=True, do_handshake_on_connect=False)
                verdicts.append(verdict(shape, tls, b""))
    return verdicts


def write(issuing: Issuing, shapes: list[Shape], clients: list[str], servers: list[str]) -> None:
    kafka = next(pathlib.Path(broker.KAFKA_LIB).glob("kafka-clients-*.jar")).stem.removeprefix("kafka-clients-")
    java = subprocess.run(["java", "--version"], capture_output=True, text=True, check=True).stdout.splitlines()[0]
    rows = [f"# Written by record.py: Apache Kafka {kafka} on {java}.",
            "# shape | as a client's | as a broker's | key | chain | trust store"]
    files = {}
    for shape, client, server in zip(shapes, clients, servers, strict=True):
        key = f"{shape.chain[0].key}.key"
        chain, trusted = ([f"{each.name}.crt" for each in group] for group in (shape.chain, shape.trusted))
        rows.append(" | ".join([shape.name, client, server, key, " ".join(chain), " ".join(trusted)]))
        files.update({file: issuing.read(file).replace("\n", "") for file in [key, *chain, *trusted]})
    (HERE / "verdicts.txt").write_text("\n".join(rows) + "\n")
    lines = ["# Written by record.py. These keys exist only for this test.", *map(" ".join, files.items())]
    (HERE / "files.txt").write_text("\n".join(lines) + "\n")


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        issuing = Issuing(directory)
        shapes = Shapes(issuing).all()
        trusted = sorted({each.name for shape in shapes for each in shape.trusted})
        (directory / "trusted.pem").write_text("".join(issuing.read(f"{each}.crt") for each in trusted))
        own = shapes[0].chain[0]
        (directory / "broker.pem").write_text(issuing.read(f"{own.key}.key") + issuing.read(f"{own.name}.crt"))
        write(issuing, shapes, client_verdicts(directory, shapes), server_verdicts(directory, shapes))


if __name__ == "__main__":
    main()
