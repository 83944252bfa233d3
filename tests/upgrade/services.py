"""The clusters of services.tar.xz, which has a bucket, a mirror, schemas, delegation tokens and a streams group.

A single node connects to no stored address of its own, so these clusters run on any free ports.
"""

import json
import subprocess
from pathlib import Path
from typing import Any, Self

from cluster_client import Client
from features import Features
from nodes import TIMEOUT_S, Cluster, free_ports

HOST = "127.0.0.1"


class ServiceCluster(Cluster):
    """A cluster that runs from the start of its `with` block, with a schema registry on its first node."""

    def __init__(
        self, binaries: Path, directory: Path, settings: dict[str, str], bucket: Path | None, layout: str = "single"
    ) -> None:
        directory.mkdir(exist_ok=True)
        self.binaries, self.directory, self.bucket = binaries, directory, bucket
        self.registry_port, *ports = free_ports(10)
        store = {"remote.log.storage.url": f"file://{bucket}"} if bucket else {}
        super().__init__(layout, directory, HOST, ports, settings | store)
        self.first = self.nodes[1]
        self.first.settings["schema.registry.listener"] = f"{HOST}:{self.registry_port}"
        self.first.settings["schema.registry.security.listener"] = "none"
        self.client = Client(self)
        self.features = Features(self.client)

    def __enter__(self) -> Self:
        try:
            self.start(self.binaries)
            self.client.wait_in_sync()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        errors = self.errors()
        super().__exit__(failure)
        assert failure or not errors, errors

    def crash_and_restart(self) -> None:
        for node in self.running():
            node.kill()
        self.start(self.binaries)
        self.client.wait_in_sync()

    def kq(self, line: str, codes: tuple[int, ...] = (0,)) -> Any:
        """Runs kq in the cluster's directory, without the user's profiles. Returns the data of its JSON output."""
        command = [self.binaries / "kq", *line.split(), "-b", self.bootstrap, "-o", "json"]
        environment = {"HOME": str(self.directory)}
        result = subprocess.run(
            command, cwd=self.directory, env=environment, input="", capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
        assert result.returncode in codes, f"kq {line}: exit {result.returncode}\n{result.stdout}{result.stderr}"
        return json.loads(result.stdout)["data"]
