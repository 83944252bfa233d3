"""steady.py BOOTSTRAP TOPIC RATE RECORD_BYTES SECONDS END_OFFSETS: keyed records at a fixed rate through librdkafka.

Prints the end-to-end latency as JSON. It counts from the time a record was due, so a stalled producer hides nothing.
"""

from __future__ import annotations

import json
import math
import multiprocessing
import os
import struct
import sys
import time
from dataclasses import dataclass
from multiprocessing.connection import Connection

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

# A value starts with its number and the time it was due. The first record of each partition has a negative number.
HEADER = struct.Struct(">qd")
# Unmeasured load, during which the consumer's fetches come to include every partition.
LEAD_SECONDS = 1.0
# Records count as missing when none arrives for this long.
SILENCE_SECONDS = 60.0


@dataclass
class Load:
    servers: str
    topic: str
    rate: int
    record_bytes: int
    seconds: float
    end_offsets: list[int]

    def paced_records(self) -> int:
        return math.ceil(self.rate * (LEAD_SECONDS + self.seconds))


def receive(consumer: Consumer, numbers: range, parent: int) -> list[float]:
    """Waits for the records with these numbers, and returns their latencies in that order, in milliseconds."""
    latencies: dict[int, float] = {}
    last_arrival = time.monotonic()
    while len(latencies) < len(numbers):
        message = consumer.poll(0.1)
        now = time.monotonic()
        if message is not None and not message.error():
            number, due = HEADER.unpack_from(message.value())
            if number in numbers:
                latencies.setdefault(number, 1000 * (now - due))
            last_arrival = now
        elif now - last_arrival > SILENCE_SECONDS or os.getppid() != parent:
            sys.exit(
                f"{len(numbers) - len(latencies)} of {len(numbers)} records did not reach the consumer"
            )
    return [latencies[number] for number in numbers]


def consume(load: Load, results: Connection, parent: int) -> None:
    consumer = Consumer(
        {
            "bootstrap.servers": load.servers,
            "group.id": "steady",
            "enable.auto.commit": False,
        }
    )
    consumer.assign(
        [
            TopicPartition(load.topic, index, end)
            for index, end in enumerate(load.end_offsets)
        ]
    )
    receive(consumer, range(-len(load.end_offsets), 0), parent)
    results.send({})
    latencies = sorted(
        receive(consumer, range(load.paced_records()), parent)[
            int(load.rate * LEAD_SECONDS) :
        ]
    )
    results.send(
        {
            f"p{percent}_ms": latencies[len(latencies) * percent // 100]
            for percent in (50, 99)
        }
    )


def await_consumer(producer: Producer, results: Connection) -> dict[str, float]:
    while not results.poll(0.01):
        producer.poll(0)
    try:
        return results.recv()
    except EOFError:
        sys.exit("the consumer failed")


def fail_delivery(error: KafkaError, message: Message) -> None:
    sys.exit(f"cannot write to partition {message.partition()}: {error}")


def produce(load: Load, results: Connection) -> dict[str, float]:
    producer = Producer(
        {
            "bootstrap.servers": load.servers,
            "acks": "all",
            "linger.ms": 1,
            "socket.nagle.disable": True,
            "delivery.report.only.error": True,
            "on_delivery": fail_delivery,
        }
    )
    body = os.urandom(load.record_bytes - HEADER.size)
    for index in range(len(load.end_offsets)):
        producer.produce(load.topic, HEADER.pack(-1 - index, 0), partition=index)
    await_consumer(producer, results)
    start = time.monotonic()
    for number in range(load.paced_records()):
        due = start + number / load.rate
        while due > time.monotonic():
            producer.poll(0)
            time.sleep(0.0005)
        producer.produce(load.topic, HEADER.pack(number, due) + body, str(number))
    latencies = await_consumer(producer, results)
    if producer.flush(SILENCE_SECONDS):
        sys.exit("some records were not acknowledged")
    return {
        **latencies,
        "bytes": load.paced_records() * load.record_bytes,
        "seconds": time.monotonic() - start,
    }


def main() -> None:
    servers, topic, rate, record_bytes, seconds, ends = sys.argv[1:]
    load = Load(
        servers, topic, int(rate), int(record_bytes), float(seconds), json.loads(ends)
    )
    # The consumer is a process, so that it does not wait for the producer's interpreter lock.
    context = multiprocessing.get_context("fork")
    reader, writer = context.Pipe(duplex=False)
    context.Process(
        target=consume, args=(load, writer, os.getpid()), daemon=True
    ).start()
    writer.close()
    print(json.dumps(produce(load, reader)))


if __name__ == "__main__":
    main()
