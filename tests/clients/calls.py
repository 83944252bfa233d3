"""Test data and polling for the tests of the clients' admin and consumer calls."""
import time

import raw

# A hang guard: no test expects a call to take this long.
WAIT_SECONDS = 30
PARTITIONS = 2
RECORDS = 10


def create_filled(broker, topic):
    """Creates a topic whose record at offset N of partition P has the key `kN`, the value `P-N` and the timestamp 1000 + 10 N."""
    with raw.Conn(broker) as conn:
        # With a retention time, records from 1970 would be deleted.
        error, _ = raw.create(conn, topic, PARTITIONS, {"retention.ms": "-1"})
        assert error == 0, f"cannot create {topic}: error {error}"
        for partition in range(PARTITIONS):
            records = [(b"k%d" % n, value, 1000 + 10 * n) for n, value in enumerate(values(partition))]
            error = raw.produce(conn, topic, raw.batch(records), partition=partition)["error"]
            assert error == 0, f"cannot produce to {topic}-{partition}: error {error}"
    return topic


def values(partition, start=0):
    """The values that `create_filled` writes to a partition, from the offset `start`."""
    return [b"%d-%d" % (partition, n) for n in range(start, RECORDS)]


def eventually(read, expected):
    """Calls `read` until it returns `expected`. Kafka acknowledges a metadata change before its brokers have applied it."""
    deadline = time.monotonic() + WAIT_SECONDS
    while (actual := read()) != expected:
        assert time.monotonic() < deadline, f"expected {expected!r}, but got {actual!r} after {WAIT_SECONDS} s"
        time.sleep(0.01)
