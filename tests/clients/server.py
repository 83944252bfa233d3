"""Starts, awaits and stops the kqd processes of all Python tests and benchmarks.

This module needs only the standard library, so that a benchmark can use it without the Kafka clients.
"""

import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Self

import raw


class Process:
    """A program that runs in `directory` and appends its output to `<name>.out` there."""

    start_timeout_s = stop_timeout_s = 180
    # While the process starts, these errors of `answers` mean that it is not ready yet.
    startup_errors: tuple[type[Exception], ...] = (AssertionError, OSError)

    def __init__(self, directory: Path | str, name: str) -> None:
        self.dir, self.name = Path(directory), name
        self.dir.mkdir(parents=True, exist_ok=True)
        self.output = self.dir / f"{name}.out"
        self.environment = dict(os.environ)
        self.process: subprocess.Popen[bytes] | None = None
        self.output_offset = 0

    def command(self) -> list[Any]:
        raise NotImplementedError

    def answers(self) -> bool:
        """Whether the process is ready for clients."""
        raise NotImplementedError

    def start(self, *options: str) -> Self:
        self.launch(*options)
        return self.wait_ready()

    def launch(self, *options: str) -> None:
        """Does not wait, so that the nodes of a quorum can start together. `options` apply to this start only."""
        assert self.process is None or self.process.poll() is not None, f"{self.name} is already running"
        command = [*self.command(), *options]
        with self.output.open("ab") as out:
            self.output_offset = out.tell()
            self.process = subprocess.Popen(
                command, cwd=self.dir, env=self.environment, stdin=subprocess.DEVNULL, stdout=out, stderr=out
            )

    def wait_ready(self, pause_s: float = 0.02) -> Self:
        return self._wait_until(self.answers, "is not ready", pause_s)

    def _wait_until(self, condition: Callable[[], bool], failure: str, pause_s: float = 0.02) -> Self:
        deadline = time.monotonic() + self.start_timeout_s
        cause = None
        while (status := self.process.poll()) is None and time.monotonic() < deadline:
            try:
                if condition():
                    return self
            except self.startup_errors as error:
                cause = error
            time.sleep(pause_s)
        problem = f"{failure} after {self.start_timeout_s} s" if status is None else f"exited with status {status}"
        raise AssertionError(f"{self.name} in {self.dir} {problem}:\n{self.tail(25)}") from cause

    def stop(self, number: int = signal.SIGTERM) -> int | None:
        """Returns the exit status, or None if the process was not started."""
        if self.process is None:
            return None
        self.process.send_signal(number)
        status = self.process.wait(self.stop_timeout_s)
        self.process = None
        return status

    def kill(self) -> int | None:
        return self.stop(signal.SIGKILL)

    def close(self) -> None:
        self.kill()

    def lines(self) -> list[str]:
        return self.output.read_text(errors="replace").splitlines() if self.output.exists() else []

    def tail(self, count: int = 12) -> str:
        """The end of the output, without Java's stack frames and kqd's warnings about unused settings."""
        lines = [line for line in self.lines() if not line.startswith("\tat ") and "is accepted and not used" not in line]
        return "\n".join(line[:300] for line in lines[-count:])


class Server(Process):
    """The kqd in the directory `binaries`.

    Each start writes `settings` to `<name>.properties`, so a test may change them, or `binaries`, between starts.
    A setting whose value is None is left out.

    `start` also waits for the background work of a new node. If that cannot finish, as with a store that is broken on
    purpose, use `launch` and `wait_ready`.
    """

    kqd_options: Sequence[str] = ("--ready", "--exit-with-parent")

    def __init__(self, binaries: Path, directory: Path | str, settings: Mapping[str, Any], name: str = "server") -> None:
        super().__init__(directory, name)
        self.binaries, self.settings = binaries, dict(settings)
        self.config = self.dir / f"{name}.properties"
        self.started_empty = False
        # Some tests give the file to kafka-storage.sh before the first start.
        self.write_config()

    def write_config(self) -> None:
        self.config.write_text("".join(f"{key}={value}\n" for key, value in self.settings.items() if value is not None))

    def command(self) -> list[Any]:
        return [self.binaries.absolute() / "kqd", "--config", self.config.absolute(), *self.kqd_options]

    def start(self, *options: str) -> Self:
        super().start(*options)
        return self.wait_settled()

    def launch(self, *options: str) -> None:
        self.write_config()
        log_dirs = str(self.settings.get("log.dirs", "")).split(",")
        self.started_empty = not any(os.path.exists(self.dir / path / "meta.properties") for path in log_dirs)
        super().launch(*options)

    def wait_settled(self) -> Self:
        """Waits for the first restore point, which would otherwise upload a part of a segment that a test is writing.

        Call it once all nodes of the cluster are ready. It asks on the listener PLAINTEXT, if there is one. A node that
        restarts is not awaited, because a test may have left a transaction open or damaged the store.
        """
        store_settings = ("remote.log.storage.url", "rsm.config.storage.backend.class")
        has_store = any(self.settings.get(name) for name in store_settings)
        listener = re.search(r"\bPLAINTEXT://([^:,]*):([1-9]\d*)", str(self.settings.get("listeners")))
        if not (self.started_empty and has_store and listener):
            return self

        with raw.Conn(SimpleNamespace(host=listener[1] or "127.0.0.1", port=int(listener[2]))) as conn:
            # Releases before 0.4.0 take no restore points.
            if raw.DESCRIBE_BACKUP not in raw.api_versions(conn)[1]:
                return self
            return self._wait_until(lambda: raw.last_restore_point(conn) > 0, "has no restore point")

    def answers(self) -> bool:
        return self.ready_line() is not None

    def ready_line(self) -> str | None:
        """The line that `--ready` has printed since the last start, which has the addresses of the listeners."""
        with self.output.open("rb") as output:
            output.seek(self.output_offset)
            ready = (line for line in output if line.startswith(b"READY ") and line.endswith(b"\n"))
            return next((line.decode().strip() for line in ready), None)
