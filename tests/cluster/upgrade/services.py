"""The clusters of services.tar.xz and of the scenarios, which have a schema registry and are managed with kq.

A single node connects to no stored address of its own, so these clusters run on any free ports by default.
"""

import json
import subprocess
from pathlib import Path
from typing import Any, Self

from cluster_client import Client
from features import Features
from nodes import FIXTURE_HOST, TIMEOUT_S, Cluster, free_ports

HOST = "127.0.0.1"
# The exit code of kq if a cluster is unhealthy, or if something is not being copied.
UNHEALTHY = 10


class ServiceCluster(Cluster):
    """A cluster that runs from the start of its `with` block, with a schema registry on its first node."""

    def __init__(
        self,
        binaries: Path,
        directory: Path,
        settings: dict[str, str],
        bucket: Path | None,
        layout: str = "single",
        reserved: list[int] | None = None,
        is_whole: bool = True,
    ) -> None:
        """`reserved` has ports from `fixture_ports`, for a cluster whose address is stored.

        Unless `is_whole` is false, the `with` block begins when all replicas are in sync.
        """
        directory.mkdir(exist_ok=True)
        self.binaries, self.directory, self.bucket = binaries, directory, bucket
        self.is_whole = is_whole
        self.registry_port, *ports = free_ports(10)
        store = {"remote.log.storage.url": f"file://{bucket}"} if bucket else {}
        super().__init__(layout, directory, FIXTURE_HOST if reserved else HOST, reserved or ports, settings | store)
        self.first = self.nodes[1]
        self.first.settings["schema.registry.listener"] = f"{HOST}:{self.registry_port}"
        self.first.settings["schema.registry.security.listener"] = "none"
        self.client = Client(self)
        self.features = Features(self.client)
        # Parts of the error messages that a scenario provokes on purpose.
        self.expected_errors: list[str] = []

    def __enter__(self) -> Self:
        try:
            self.start(self.binaries)
            if self.is_whole:
                self.client.wait_in_sync()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        errors = [line for line in self.errors() if not any(part in line for part in self.expected_errors)]
        super().__exit__(failure)
        assert failure or not errors, errors

    def crash_and_restart(self) -> None:
        for node in self.running():
            node.kill()
        self.start(self.binaries)
        self.client.wait_in_sync()

    def kq(self, line: str, codes: tuple[int, ...] = (0,)) -> Any:
        """Returns the data of the command's JSON output."""
        return json.loads(self.kq_text(f"{line} -o json", codes))["data"]

    def kq_text(self, line: str, codes: tuple[int, ...] = (0,)) -> str:
        """Returns the command's standard output."""
        return self.run_kq(line, codes).stdout

    def kq_error(self, line: str, code: int = 1) -> str:
        """Returns the standard error of a command that must fail."""
        return self.run_kq(line, (code,)).stderr

    def health(self) -> str:
        """Returns the reasons and the warnings of `kq cluster health`, whatever its verdict."""
        result = self.run_kq("cluster health -o json", (0, UNHEALTHY))
        return result.stdout + result.stderr

    def run_kq(self, line: str, codes: tuple[int, ...]) -> subprocess.CompletedProcess[str]:
        """Runs kq in the cluster's directory, without the user's profiles."""
        command = [self.binaries / "kq", *line.split(), "-b", self.bootstrap]
        environment = {"HOME": str(self.directory)}
        result = subprocess.run(
            command, cwd=self.directory, env=environment, input="", capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
        assert result.returncode in codes, f"kq {line}: exit {result.returncode}\n{result.stdout}{result.stderr}"
        return result
