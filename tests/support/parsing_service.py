"""A service that parses each value, and dead-letters only that: no key, no headers and no position.

Usage: parsing_service.py BOOTSTRAP_SERVERS GROUP STYLE TOPIC...

It prints each message that it processes. One without an IBAN goes to GROUP-dlt until the file $SCRATCH/fixed exists,
and one that is marked as poison always does. The clients have their default settings. STYLE is one of:

- plain
- busy: live traffic on every topic, of which each tenth message is poison.
- traceback: the dead letter has a header with the traceback.
- late: it gives up on a message after 20 s, in the background, and writes an envelope.
- share: a share consumer with implicit acknowledgment.
- share-position: the same, and the dead letter has the key and the position.
- retry: another group tries a failed message again after a delay. Its dead letter names a position in the retry topic.
"""

import itertools
import json
import os
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from pathlib import Path

from confluent_kafka import Consumer, Message, Producer, ShareConsumer

RETRY_DELAY_SECONDS = 71
GIVE_UP_SECONDS = 20

SERVERS, GROUP, STYLE, *TOPICS = sys.argv[1:]
PRODUCER = Producer({"bootstrap.servers": SERVERS})


def consume(group: str, topics: list[str]) -> Iterator[Message]:
    consumer = Consumer({"bootstrap.servers": SERVERS, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe(topics)
    while True:
        message = consumer.poll(1)
        if message is not None and not message.error():
            yield message


def consume_shared(group: str, topics: list[str]) -> Iterator[Message]:
    consumer = ShareConsumer({"bootstrap.servers": SERVERS, "group.id": group})
    consumer.subscribe(topics)
    while True:
        yield from (message for message in consumer.poll(1) if not message.error())


def position(message: Message) -> dict[str, str]:
    return {"topic": message.topic(), "partition": str(message.partition()), "offset": str(message.offset())}


def charge(message: Message, order: dict) -> None:
    if order.get("poison"):
        raise RuntimeError("unknown product")
    if not order["iban"] and not Path(os.environ["SCRATCH"], "fixed").exists():
        raise ValueError("order has no IBAN")
    if not order.get("live"):
        headers = [[name, value.decode()] for name, value in message.headers() or [] if not name.startswith("redrive.")]
        seen = [
            message.topic(),
            message.partition(),
            (message.key() or b"").decode(),
            headers,
            message.value().decode(),
        ]
        print("processed", json.dumps(seen), flush=True)


def handle(message: Message, failure_topic: str, headers: dict[str, str]) -> None:
    order = json.loads(message.value())
    try:
        charge(message, order)
    except RuntimeError, ValueError:
        if STYLE == "traceback":
            headers = {"stacktrace": traceback.format_exc()}
        if STYLE == "late":
            envelope = json.dumps({"payload": order, "error": "gave up"})
            threading.Timer(GIVE_UP_SECONDS, PRODUCER.produce, [failure_topic, envelope]).start()
        elif STYLE == "share-position":
            PRODUCER.produce(failure_topic, message.value(), message.key(), headers=position(message))
        else:
            PRODUCER.produce(failure_topic, json.dumps(order, sort_keys=True), headers=headers)
        PRODUCER.flush()


def retry() -> None:
    for message in consume(f"{GROUP}-worker", [f"{GROUP}.later"]):
        time.sleep(max(0, message.timestamp()[1] / 1000 + RETRY_DELAY_SECONDS - time.time()))
        handle(message, f"{GROUP}-dlt", position(message))


def traffic() -> None:
    for number, topic in enumerate(itertools.cycle(TOPICS), 1000):
        order = {"id": number, "iban": "CH93", "live": True, "poison": number % 10 == 0}
        PRODUCER.produce(topic, json.dumps(order), f"live-{number}")
        time.sleep(0.1)


if background := {"busy": traffic, "retry": retry}.get(STYLE):
    threading.Thread(target=background).start()
for received in (consume_shared if STYLE.startswith("share") else consume)(GROUP, TOPICS):
    handle(received, f"{GROUP}.later" if STYLE == "retry" else f"{GROUP}-dlt", {})
