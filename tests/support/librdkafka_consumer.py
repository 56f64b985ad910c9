"""A healthy librdkafka share consumer. It accepts every record and prints its partition and offset.

Usage: librdkafka_consumer.py BOOTSTRAP_SERVERS GROUP TOPIC JOB_SECONDS
"""

import sys
import time

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer


def consume(bootstrap_servers: str, group: str, topic: str, job_seconds: str) -> None:
    config = {"bootstrap.servers": bootstrap_servers, "group.id": group, "share.acknowledgement.mode": "explicit"}
    with ShareConsumer(config) as consumer:
        consumer.subscribe([topic])
        while True:
            for message in consumer.poll(0.5):
                if message.error():
                    raise KafkaException(message.error())
                time.sleep(float(job_seconds))
                print(f"processed {message.partition()} {message.offset()}", flush=True)
                consumer.acknowledge(message, AcknowledgeType.ACCEPT)
            consumer.commit_sync()


if __name__ == "__main__":
    consume(*sys.argv[1:])
