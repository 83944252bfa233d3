"""The units of work in pytest-xdist's queue.

One worker runs the files of a batch in order. Session fixtures end with the batch, so the servers that a test shares
and the mode of its brokers do not depend on the worker, or on the batches that ran there before.
"""

from pathlib import Path
from typing import Literal, NamedTuple


class Batch(NamedTuple):
    # The names of the files, without `test_` and `.py`.
    files: list[str]
    # The node IDs that get network and writer threads. A single broker is node 1.
    threaded_nodes: Literal["odd", "even"] = "odd"

    @property
    def name(self) -> str:
        return self.files[0]


# The longest come first, so that the workers finish together. Any other file is a batch of its own, and runs after these.
BATCHES = [
    # These share a broker, and a JVM that has loaded Kafka's clients and tools.
    Batch([
        "confluent_kafka", "java", "java_calls", "kafka_python", "scripts_admin", "scripts_console", "scripts_groups",
        "scripts_operations", "scripts_security", "scripts_tools", "scripts_transactions", "tools", "traps",
        "ui_records", "versions",
    ]),
    Batch(["cluster_tools", "nearest"], "even"),
    # These share the reference broker.
    Batch(["compare", "compare_groups", "compare_members", "compare_ui", "kq", "migration", "mirror", "lag_seconds"], "even"),
    # Not among the first three, because its members could miss heartbeats while the Kafka brokers start.
    Batch(["groups"]),
    # The S3 server of the last file warms up while the others run.
    Batch(["backup", "restore", "restore_checks", "tiered"]),
    # These share a JVM and the key stores.
    Batch(["authentication", "kerberos", "tokens"]),
    Batch(["share", "share_waits", "transactions"]),
    Batch(["streams"]),
    Batch(["failback_plan"]),
    Batch(["cross"], "even"),
    Batch(["ui"], "even"),
    Batch(["failback"], "even"),
    Batch(["apps"]),
    Batch(["everyday_tasks"]),
    Batch(["old_sources"]),
    Batch(["availability"]),
    Batch(["set_aside"]),
    Batch(["resources"]),
    Batch(["exactly_once"]),
    Batch(["secured_cluster"]),
    Batch(["monitoring"], "even"),
    Batch(["registry"]),
]


def _short_name(file: Path) -> str:
    return file.stem.removeprefix("test_")


def batch_of(file: Path) -> Batch:
    name = _short_name(file)
    return next((batch for batch in BATCHES if name in batch.files), Batch([name]))


def queue_position(file: Path) -> int:
    listed = [name for batch in BATCHES for name in batch.files]
    name = _short_name(file)
    return listed.index(name) if name in listed else len(listed)
