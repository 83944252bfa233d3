"""tail.py BOOTSTRAP TOPIC RATE RECORD_BYTES SECONDS END_OFFSETS GROUPS: librdkafka consumers at the end of a topic.

Each group has one consumer of all partitions. Prints the writer's latency as JSON, once every consumer has every record.
"""

from __future__ import annotations

import json
import math
import multiprocessing
import os
import sys
import time
from dataclasses import dataclass
from multiprocessing.connection import Connection

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

# Unmeasured load, during which the consumers' fetches come to include every partition.
LEAD_SECONDS = 1.0
# Records count as missing when none arrives for this long.
SILENCE_SECONDS = 60.0
# The consumers have a lower CPU priority than the broker and the writer, as if they had machines of their own.
CONSUMER_NICENESS = 10


@dataclass
class Load:
    servers: str
    topic: str
    rate: int
    record_bytes: int
    seconds: float
    end_offsets: list[int]
    groups: int

    def paced_records(self) -> int:
        return math.ceil(self.rate * (LEAD_SECONDS + self.seconds))


def start_consumer(load: Load, group: int) -> Consumer:
    consumer = Consumer(
        {
            "bootstrap.servers": load.servers,
            "group.id": f"tail-{group}",
            "enable.auto.commit": False,
        }
    )
    ends = enumerate(load.end_offsets)
    consumer.assign([TopicPartition(load.topic, index, end) for index, end in ends])
    return consumer


def receive(consumer: Consumer, count: int) -> None:
    received = consumer.consume(count, SILENCE_SECONDS)
    if sum(not message.error() for message in received) != count:
        sys.exit("some records did not reach a consumer")


def consume(load: Load, writer: Connection) -> None:
    """librdkafka fetches in the background, so the records are only counted after each phase."""
    os.nice(CONSUMER_NICENESS)
    consumers = [start_consumer(load, group) for group in range(load.groups)]
    for count in (len(load.end_offsets), load.paced_records()):
        writer.recv()
        for consumer in consumers:
            receive(consumer, count)
        writer.send(None)
    # Closing hundreds of consumers takes longer than the run.
    os._exit(0)


def await_consumers(producer: Producer, consumers: Connection) -> None:
    if producer.flush(SILENCE_SECONDS):
        sys.exit("some records were not acknowledged")
    try:
        consumers.send(None)
        consumers.recv()
    except (EOFError, OSError):
        sys.exit("the consumers failed")


def produce(load: Load, consumers: Connection) -> dict[str, float]:
    latencies: list[float] = []

    def on_delivery(error: KafkaError | None, message: Message) -> None:
        if error:
            sys.exit(f"cannot write to partition {message.partition()}: {error}")
        latencies.append(1000 * message.latency())

    producer = Producer(
        {
            "bootstrap.servers": load.servers,
            "acks": "all",
            "linger.ms": 0,
            "socket.nagle.disable": True,
            "on_delivery": on_delivery,
        }
    )
    body = os.urandom(load.record_bytes)
    partitions = len(load.end_offsets)
    for index in range(partitions):
        producer.produce(load.topic, body, partition=index)
    await_consumers(producer, consumers)

    start = time.monotonic()
    for number in range(load.paced_records()):
        while (pause := start + number / load.rate - time.monotonic()) > 0:
            producer.poll(pause)
        producer.produce(load.topic, body, partition=number % partitions)
    await_consumers(producer, consumers)

    measured = sorted(latencies[partitions + int(load.rate * LEAD_SECONDS) :])
    return {
        "p50_ms": measured[len(measured) // 2],
        "p99_ms": measured[len(measured) * 99 // 100],
        "bytes": load.paced_records() * load.record_bytes,
        "seconds": time.monotonic() - start,
    }


def main() -> None:
    servers, topic, rate, record_bytes, seconds, ends, groups = sys.argv[1:]
    load = Load(
        servers,
        topic,
        int(rate),
        int(record_bytes),
        float(seconds),
        json.loads(ends),
        int(groups),
    )
    context = multiprocessing.get_context("fork")
    ours, theirs = context.Pipe()

    def run_consumers() -> None:
        # The pipe then closes with the writer.
        ours.close()
        consume(load, theirs)

    context.Process(target=run_consumers, daemon=True).start()
    theirs.close()
    print(json.dumps(produce(load, ours)))


if __name__ == "__main__":
    main()
