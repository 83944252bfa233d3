"""Two name servers on loopback addresses, for programs that get their own resolv.conf in a mount namespace."""
import contextlib
import socket
import socketserver
import struct
import threading

from broker import free_port

HEADER_BYTES = 12
TYPE_A = 1
FOUND, UNKNOWN_NAME = 0x8180, 0x8183


class Query(socketserver.BaseRequestHandler):
    def handle(self):
        if self.server.is_down:
            return

        query, port = self.request
        labels = []
        offset = HEADER_BYTES
        while length := query[offset]:
            labels.append(query[offset + 1:offset + 1 + length].decode())
            offset += 1 + length

        known = self.server.names.get(".".join(labels), [])
        addresses = known if query[offset + 2] == TYPE_A else []
        response = query[:2] + struct.pack(">5H", FOUND if known else UNKNOWN_NAME, 1, len(addresses), 0, 0)
        response += query[HEADER_BYTES:offset + 5]
        for address in addresses:
            response += struct.pack(">HHHIH", 0xC000 + HEADER_BYTES, TYPE_A, 1, 60, 4) + socket.inet_aton(address)
        port.sendto(response, self.client_address)


class NameServers:
    """Both answer from `names`, unless their `is_down` is set. They run until the ExitStack `stack` closes."""

    def __init__(self, directory, stack, timeout_s):
        self.dir = directory
        self.names = {}
        self.first = self._start(stack)
        self.second = self._start(stack)
        servers = "".join(f"nameserver {server.server_address[0]}\n" for server in (self.first, self.second))
        (directory / "resolv.conf").write_text(f"{servers}options timeout:{timeout_s}\n")
        (directory / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files dns\n")

    def _start(self, stack):
        # resolv.conf takes no port, so a free port only makes the address unique.
        high, low = divmod(free_port(), 256)
        server = stack.enter_context(socketserver.UDPServer((f"127.53.{high}.{low}", 53), Query))
        server.names = self.names
        server.is_down = False
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        stack.callback(server.shutdown)
        return server

    def wrap(self, command):
        script = 'for file in resolv.conf nsswitch.conf; do mount --bind "$0/$file" /etc/$file; done; exec "$@"'
        return ["unshare", "--mount", "sh", "-ec", script, self.dir, *command]

    def serve(self, broker):
        """Makes every start of the broker use these servers."""
        command = self.wrap(broker.command())
        broker.command = lambda: command


@contextlib.contextmanager
def filtered(host, port):
    """Linux drops the packets for a listener whose accept queue is full, as a firewall would."""
    with socket.create_server((host, port), backlog=0), socket.create_connection((host, port)):
        yield
