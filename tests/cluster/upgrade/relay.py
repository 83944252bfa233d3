"""Makes a broker reachable at an address that a fixture has stored."""

import select
import socket
import struct
import threading
from contextlib import contextmanager, suppress

from nodes import FIXTURE_HOST, FIXTURE_LOCK_PORT, eventually


@contextmanager
def relay(address):
    """Forwards the connections to the address that the fixtures reserve."""
    listener, peers, stop = socket.socket(), {}, threading.Event()
    eventually("the reserved address is free", lambda: listener.bind((FIXTURE_HOST, FIXTURE_LOCK_PORT)) is None)

    def forward(ready):
        with suppress(OSError):
            if data := ready.recv(1 << 16):
                return peers[ready].sendall(data)
        other = peers.pop(ready)
        peers.pop(other).close()
        return other.close()

    def run():
        while not stop.is_set():
            for ready in select.select([listener, *peers], [], [], 0.05)[0]:
                if ready is listener:
                    near, far = listener.accept()[0], socket.create_connection(address)
                    peers.update({near: far, far: near})
                elif ready in peers:
                    forward(ready)

    # A connection in TIME_WAIT would keep the next test from binding the address.
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    listener.listen()
    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
        for peer in [listener, *peers]:
            peer.close()
