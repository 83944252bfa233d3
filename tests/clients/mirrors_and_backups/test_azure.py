"""Tiering and a restore on Azurite, Microsoft's emulator of Azure Blob Storage."""
import base64
import contextlib
import hmac
import os
import socket
import subprocess
import urllib.request
from email.utils import formatdate

import backups
import pytest
from backups import TIERED, consume, create, kq, produce, store, until
from conftest import KIND, SOAK

from broker import free_port

pytestmark = pytest.mark.skipif(KIND != "kqd" or not SOAK, reason="part of the soak, and Kafka needs a plugin")
start = backups.start
KEY = b"only for this test"


def is_listening(port):
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False


def create_container(endpoint):
    headers = {"x-ms-date": formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
    lines = ["PUT", *[""] * 11, *map(":".join, headers.items()), "/test/test/logs", "restype:container"]
    signature = base64.b64encode(hmac.digest(KEY, "\n".join(lines).encode(), "sha256")).decode()
    request = urllib.request.Request(f"{endpoint}/logs?restype=container", method="PUT",
                                     headers=headers | {"Authorization": f"SharedKey test:{signature}"})
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30).close()


@pytest.fixture
def connection_string(tmp_path):
    port, key = free_port(), base64.b64encode(KEY).decode()
    command = [os.environ["KQ_CACHE"] + "/azurite/node_modules/.bin/azurite-blob", "--silent", "--disableTelemetry",
               "--skipApiVersionCheck", "--inMemoryPersistence", "--blobHost", "127.0.0.1", "--blobPort", str(port)]
    with subprocess.Popen(command, cwd=tmp_path, env=os.environ | {"AZURITE_ACCOUNTS": f"test:{key}"}) as server:
        try:
            until(lambda: is_listening(port), "Azurite listens")
            create_container(endpoint := f"http://127.0.0.1:{port}/test")
            yield f"AccountName=test;AccountKey={key};BlobEndpoint={endpoint}"
        finally:
            server.kill()


def test_a_tiered_topic_is_restored(start, connection_string):
    settings = store("", remote_log_storage_url="az://logs/prod", remote_log_backup_max_age_ms="2000")
    settings["remote.log.storage.option.connection_string"] = connection_string
    old = start(settings)
    create(old, "orders", TIERED)
    produce(old, "orders", (f"k:{n}" for n in range(1000)))
    kq(old, "backup now")
    kq(old, "backup verify --deep")
    old.kill()
    new = start(settings)
    kq(new, "restore --all -y")
    assert len(consume(new, "orders")) == 1000
