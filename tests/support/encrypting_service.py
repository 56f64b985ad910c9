"""A service with Confluent's Avro deserializer, which derives the subject from the topic.

Usage: encrypting_service.py BOOTSTRAP_SERVERS NAME PORT encrypted|associated|clear

It produces one payment to the topic NAME, fails on it once, and prints each IBAN that it receives after that. It also
reads NAME.replay. Open registries store neither rules nor keys, so it uses the library's own registry in memory, and
serves its subjects on PORT. With `associated`, it serves the subject in the context of a cluster.
"""

import json
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.rules.encryption.encrypt_executor import FieldEncryptionExecutor
from confluent_kafka.schema_registry.rules.encryption.kms_driver_registry import KmsDriver, register_kms_driver
from confluent_kafka.serialization import MessageField, SerializationContext
from tink import KmsClient, aead, new_keyset_handle

SERVERS, NAME, PORT, MODE = sys.argv[1:]
FIELDS = [{"name": "iban", "type": "string", "confluent:tags": ["PII"]}]
RULE = {
    "name": "pii",
    "kind": "TRANSFORM",
    "mode": "WRITEREAD",
    "type": "ENCRYPT",
    "tags": ["PII"],
    "params": {"encrypt.kek.name": "kek", "encrypt.kms.type": "local-kms", "encrypt.kms.key.id": "key"},
    "onFailure": "ERROR,NONE",
}
SCHEMA = {
    "schema": json.dumps({"type": "record", "name": "Payment", "fields": FIELDS}),
    "schemaType": "AVRO",
    "ruleSet": {"domainRules": [] if MODE == "clear" else [RULE]},
}
SUBJECT = f":.lkc-1:{NAME}-value" if MODE == "associated" else f"{NAME}-value"
RESOURCES = {
    "/schemas/types": ["AVRO"],
    "/schemas/ids/1": SCHEMA,
    f"/subjects/{SUBJECT}/versions": [1],
    f"/subjects/{SUBJECT}/versions/1": SCHEMA,
}


class Kms(KmsDriver, KmsClient):
    """Holds one key in memory. The library's local driver needs a package that has no wheel."""

    def __init__(self) -> None:
        self.key = new_keyset_handle(aead.aead_key_templates.AES128_GCM).primitive(aead.Aead)

    def get_key_url_prefix(self) -> str:
        return "local-kms://"

    def new_kms_client(self, conf: dict, key_url: str) -> KmsClient:
        return self

    def does_support(self, key_uri: str) -> bool:
        return True

    def get_aead(self, key_uri: str) -> aead.Aead:
        return self.key


class Registry(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        resource = RESOURCES.get(self.path.partition("?")[0])
        self.send_response(200 if resource else 404)
        self.end_headers()
        self.wfile.write(json.dumps(resource or {"error_code": 40401}).encode())


def main() -> None:
    threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", int(PORT)), Registry).serve_forever, daemon=True).start()
    register_kms_driver(Kms())
    FieldEncryptionExecutor.register()
    registry = SchemaRegistryClient.new_client({"url": "mock://"})
    registry.register_schema(f"{NAME}-value", Schema.from_dict(SCHEMA))
    serialize = AvroSerializer(registry, conf={"auto.register.schemas": False, "use.latest.version": True})
    deserialize = AvroDeserializer(registry)

    producer = Producer({"bootstrap.servers": SERVERS})
    producer.produce(NAME, serialize({"iban": "CH93"}, SerializationContext(NAME, MessageField.VALUE)))
    consumer = Consumer({"bootstrap.servers": SERVERS, "group.id": NAME, "auto.offset.reset": "earliest"})
    consumer.subscribe([NAME, f"{NAME}.replay"])
    has_failed = False
    while True:
        message = consumer.poll(1)
        if message is None or message.error():
            continue
        if has_failed:
            payment = deserialize(message.value(), SerializationContext(message.topic(), MessageField.VALUE))
            print("received", payment["iban"], flush=True)
        else:
            producer.produce(f"{NAME}-dlt", message.value())
            has_failed = True
            print("failed", flush=True)


if __name__ == "__main__":
    main()
