"""Runs kq's drop-in scripts, and the tools of Apache Kafka that they replace.

A script is named as in Kafka's bin directory; "kafka-" and ".sh" may be left out. `input` is text or bytes. Both
runners return a CompletedProcess whose stdout and stderr are text.
"""
import atexit
import functools
import pathlib
import shutil
import subprocess
import tempfile

from jvm import Jvm

from broker import BIN

TIMEOUT_SECONDS = 120
SCRIPT = pathlib.Path(__file__).parents[2] / "config/release/kafka-script.sh"
MAIN_CLASSES = {
    "kafka-acls.sh": "org.apache.kafka.tools.AclCommand",
    "kafka-broker-api-versions.sh": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "kafka-configs.sh": "org.apache.kafka.tools.ConfigCommand",
    "kafka-console-consumer.sh": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "kafka-console-producer.sh": "org.apache.kafka.tools.ConsoleProducer",
    "kafka-consumer-groups.sh": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "kafka-consumer-perf-test.sh": "org.apache.kafka.tools.ConsumerPerformance",
    "kafka-delegation-tokens.sh": "org.apache.kafka.tools.DelegationTokenCommand",
    "kafka-delete-records.sh": "org.apache.kafka.tools.DeleteRecordsCommand",
    "kafka-dump-log.sh": "org.apache.kafka.tools.DumpLogSegments",
    "kafka-get-offsets.sh": "org.apache.kafka.tools.GetOffsetShell",
    "kafka-leader-election.sh": "org.apache.kafka.tools.LeaderElectionCommand",
    "kafka-log-dirs.sh": "org.apache.kafka.tools.LogDirsCommand",
    "kafka-metadata-quorum.sh": "org.apache.kafka.tools.MetadataQuorumCommand",
    "kafka-producer-perf-test.sh": "org.apache.kafka.tools.ProducerPerformance",
    "kafka-reassign-partitions.sh": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "kafka-storage.sh": "kafka.tools.StorageTool",
    "kafka-topics.sh": "org.apache.kafka.tools.TopicCommand",
}


def _file_name(name):
    return f"kafka-{name.removeprefix('kafka-').removesuffix('.sh')}.sh"


def _as_bytes(data):
    return data.encode() if isinstance(data, str) else data or b""


@functools.cache
def _directory():
    directory = pathlib.Path(tempfile.mkdtemp(prefix="kq-scripts-"))
    atexit.register(shutil.rmtree, directory)
    (directory / "bin").mkdir()
    (directory / "bin/kq").symlink_to((BIN / "kq").resolve())
    for name in [*MAIN_CLASSES, "kafka-run-class.sh"]:
        shutil.copy(SCRIPT, directory / "bin" / name)
    return directory


@functools.cache
def shared_jvm():
    """The Java process of this test session. A tool that runs in it does not pay for the start of a JVM."""
    jvm = Jvm(_directory())
    atexit.register(jvm.close)
    return jvm


def close_shared_jvm():
    """Stops the Java process, if there is one. The next tool gets a new one."""
    if shared_jvm.cache_info().currsize:
        shared_jvm().close()
        shared_jvm.cache_clear()


def script_path(name):
    """The script as a release has it, for tests that manage the process themselves."""
    return _directory() / "bin" / _file_name(name)


def drop_in(name, *args, input=None):
    """Runs kq's script."""
    command = [str(script_path(name)), *map(str, args)]
    done = subprocess.run(command, input=_as_bytes(input), capture_output=True, timeout=TIMEOUT_SECONDS, check=False)
    stdout, stderr = (stream.decode(errors="replace") for stream in (done.stdout, done.stderr))
    return subprocess.CompletedProcess(command, done.returncode, stdout, stderr)


def kafka_tool(name, *args, input=None):
    """Runs Apache Kafka's tool. It must end by itself: give a consumer --max-messages or --timeout-ms."""
    main = MAIN_CLASSES[_file_name(name)]
    result = shared_jvm().run(main, *args, stdin=_as_bytes(input))
    return subprocess.CompletedProcess([main, *map(str, args)], result.code, result.out, result.err)
