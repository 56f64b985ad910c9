"""Services that write their own dead letters, each in the shape of some library or application.

Usage: order_service.py BOOTSTRAP_SERVERS PREFIX [SHAPE...]

For each shape, the group PREFIX-SHAPE reads 40 orders from the topic of that name, and writes those without an IBAN to
PREFIX-SHAPE.dlq until the file $SCRATCH/fixed-SHAPE exists. The script prints each order that it processes.
"""

import base64
import json
import os
import struct
import sys
import threading
import zlib
from pathlib import Path

from confluent_kafka import Consumer, Message, Producer
from confluent_kafka.admin import AdminClient, NewTopic

ORDERS = 40
ERROR = "order has no IBAN"

Headers = list[tuple[str, str | bytes]]
DeadLetter = tuple[bytes | None, str | bytes, Headers]


def compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def b64(data: bytes | None) -> str:
    return base64.b64encode(data or b"").decode()


def position(m: Message, topic: str, partition: str, offset: str) -> Headers:
    return [(topic, m.topic()), (partition, str(m.partition())), (offset, str(m.offset()))]


def prefixed(m: Message, prefix: str) -> Headers:
    return position(m, prefix + "topic", prefix + "partition", prefix + "offset")


def copy(m: Message, added: Headers, key: bool = True, headers: bool = True) -> DeadLetter:
    return m.key() if key else None, m.value(), ((m.headers() or []) if headers else []) + added


def envelope(m: Message, fields: dict, key: bool = True, headers: Headers | None = None) -> DeadLetter:
    return m.key() if key else None, compact(fields), headers or []


def at(m: Message) -> dict:
    return {"topic": m.topic(), "partition": m.partition(), "offset": m.offset()}


def avro(m: Message) -> DeadLetter:
    text = m.value()
    return (
        m.key(),
        b"\0\0\0\0\1" + bytes([len(text) * 2 % 128]) + text + m.topic().encode() + bytes([m.offset() * 2 % 128]),
        [],
    )


def text(data: bytes | None) -> str:
    return (data or b"").decode(errors="replace")


SHAPES = {
    "bakdata": lambda m: copy(m, prefixed(m, "__streams.errors.") + [("__streams.errors.exception.message", ERROR)]),
    "arroyo": lambda m: copy(m, position(m, "", "original_partition", "original_offset")[1:]),
    "dekaf": lambda m: copy(
        m,
        prefixed(m, "dlq.source.")
        + [("dlq.error.message", ERROR), ("dlq.error.type", "Shop.NoIban"), ("dlq.failure.count", "3")],
    ),
    "posthog": lambda m: copy(
        m, (prefixed(m, "dlq_") if m.offset() > 3 else []) + [("dlq_reason", ERROR), ("dlq_step", "pay")]
    ),
    "benthos": lambda m: copy(m, prefixed(m, "kafka_") + [("fallback_error", ERROR), ("kafka_key", m.key())]),
    "franz-headers": lambda m: copy(
        m, prefixed(m, "x-original-") + [("x-error", ERROR), ("x-attempts", "3")], headers=False
    ),
    "dotnet-text": lambda m: copy(
        m, prefixed(m, "source-") + [("error", ERROR), ("error-type", "NoIban"), ("attempts", "3")]
    ),
    "dotnet-binary": lambda m: copy(
        m,
        [
            ("original-topic", m.topic()),
            ("original-partition", struct.pack("<i", m.partition())),
            ("original-offset", struct.pack("<q", m.offset())),
            ("error-reason", ERROR),
            ("retry-count", struct.pack("<i", 3)),
        ],
    ),
    "watermill": lambda m: copy(
        m, [("topic_poisoned", m.topic()), ("reason_poisoned", ERROR), ("handler_poisoned", "pay")], key=False
    ),
    "async-retry": lambda m: copy(m, [("asyncRetry", compact({"top": m.topic(), "att": 3, "ttl": 0}))]),
    "kafka-go-topic": lambda m: copy(m, [("original-topic", m.topic()), ("error", ERROR)], headers=False),
    "sarama-topic": lambda m: (
        m.key(),
        m.value(),
        [("x-original-topic", m.topic()), ("x-error", ERROR), ("x-attempts", "3"), *m.headers()],
    ),
    "kafka-go-offset": lambda m: copy(
        m, [("x-original-topic", m.topic()), ("x-original-offset", str(m.offset())), ("x-error", ERROR)]
    ),
    "python-topic": lambda m: copy(m, [("original_topic", m.topic()), ("reason", ERROR)], key=False, headers=False),
    "dotnet-topic": lambda m: copy(
        m, [("dlq-source-topic", m.topic()), ("dlq-reason", ERROR), ("dlq-timestamp", "2026-01-01T00:00:00Z")]
    ),
    "konsumer": lambda m: copy(m, [("x-error-message", ERROR), ("x-retry-count", "3"), ("x-produce-time", "1")]),
    "zkafka": lambda m: copy(m, [], headers=False),
    "kafkajs-dlq": lambda m: copy(m, []),
    "kstreams": lambda m: copy(m, [], headers=False),
    "laravel": lambda m: copy(
        m,
        [
            ("kafka_throwable_message", ERROR),
            ("kafka_throwable_code", "0"),
            ("kafka_throwable_class_name", "App\\NoIban"),
        ],
    ),
    "flink": lambda m: copy(m, [], key=False, headers=False),
    "faststream": lambda m: copy(m, [("correlation_id", "c1")], key=False, headers=False),
    "kafka-go-bare": lambda m: copy(m, [("dlq_error", ERROR)]),
    "franz-envelope": lambda m: envelope(
        m, at(m) | {"key": b64(m.key()), "value": b64(m.value())}, headers=[("error", ERROR)]
    ),
    "devkit": lambda m: envelope(
        m,
        at(m)
        | {
            "consumer_group": m.topic(),
            "key": text(m.key()),
            "value": b64(m.value()),
            "headers": {name: text(value) for name, value in m.headers()},
            "error": ERROR,
            "error_type": "permanent",
        },
        key=False,
        headers=[("dlq_original_topic", m.topic())],
    ),
    "bakdata-avro": avro,
    "kstreamplify": avro,
    "sarama-envelope": lambda m: envelope(m, at(m) | {"key": text(m.key()), "value": text(m.value()), "error": ERROR}),
    "python": lambda m: envelope(
        m,
        {
            "original_topic": m.topic(),
            "partition": m.partition(),
            "offset": m.offset(),
            "payload": text(m.value()),
            "error": ERROR,
        },
        key=False,
    ),
    "kafkaflow": lambda m: envelope(
        m, {"OriginalTopic": m.topic(), "Key": text(m.key()), "Value": text(m.value()), "ErrorMessage": ERROR}
    ),
    "faust": lambda m: envelope(m, {"source_topic": m.topic(), "raw_value": text(m.value()), "error": ERROR}),
    "kafkajs-envelope": lambda m: envelope(
        m, {"originalTopic": m.topic(), "message": text(m.value()), "error": ERROR}, key=False
    ),
    "sarama-reference": lambda m: envelope(
        m, {"originalTopic": m.topic(), "originalOffset": m.offset(), "consumerGroup": m.topic(), "errorMessage": ERROR}
    ),
    "nestjs": lambda m: envelope(
        m,
        {
            "message": {"offset": str(m.offset()), "key": text(m.key()), "value": json.loads(m.value())},
            "error": {"name": "Error", "message": ERROR},
        },
        key=False,
    ),
    "kafkajs-event": lambda m: envelope(
        m, json.loads(m.value()) | {"dlq": {"sourceTopic": m.topic(), "errorMessage": ERROR}}
    ),
}

OUTPUT = threading.Lock()


def report(*words: object) -> None:
    with OUTPUT:
        print(*words, flush=True)


def order(number: int) -> str:
    # An order's own topic and offset have nothing to do with Kafka.
    iban = None if zlib.crc32(bytes([number * 3])) % 5 == 0 or number == ORDERS - 1 else f"DE{number:020}"
    return compact({"id": number, "topic": "sales", "offset": number % 3, "iban": iban})


def serve(servers: str, producer: Producer, name: str, shape: str) -> None:
    config = {
        "bootstrap.servers": servers,
        "group.id": name,
        "auto.offset.reset": "earliest",
        "auto.commit.interval.ms": 500,
    }
    consumer = Consumer(config)
    consumer.subscribe([name])
    seen = 0
    while True:
        message = consumer.poll(1)
        if message is None or message.error():
            continue
        value = json.loads(message.value())
        if value["iban"] or Path(os.environ["SCRATCH"], f"fixed-{shape}").exists():
            report("processed", shape, value["id"], message.value().decode() == order(value["id"]), text(message.key()))
        else:
            key, dead_letter, headers = SHAPES[shape](message)
            producer.produce(f"{name}.dlq", key=key, value=dead_letter, headers=headers)
            producer.flush()
            report("failed", shape, value["id"])
        seen += 1
        if seen == ORDERS:
            # Without explicit offsets, this raises an error if auto-commit came first.
            consumer.commit(offsets=consumer.position(consumer.assignment()), asynchronous=False)
            report("ready", f"{shape}.")


def main(servers: str, prefix: str, *shapes: str) -> None:
    names = {shape: f"{prefix}-{shape}" for shape in shapes or SHAPES}
    admin = AdminClient({"bootstrap.servers": servers})
    topics = [
        NewTopic(topic, partitions) for name in names.values() for topic, partitions in [(name, 2), (f"{name}.dlq", 1)]
    ]
    for created in admin.create_topics(topics).values():
        created.result()
    producer = Producer({"bootstrap.servers": servers, "partitioner": "murmur2_random", "enable.idempotence": True})
    for shape, name in names.items():
        for number in range(ORDERS):
            producer.produce(name, key=f"order-{number}", value=order(number), headers=[("tenant", "eu")])
        producer.flush()
        threading.Thread(target=serve, args=(servers, producer, name, shape)).start()
        report("shape", shape)
    report("started")


if __name__ == "__main__":
    main(*sys.argv[1:])
