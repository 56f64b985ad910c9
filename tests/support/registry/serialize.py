"""Writes records with Confluent's serializers. It reads a request from stdin and prints the records, both as JSON.

The request has the registry's `url`, the `topic`, the `schema` (see `Schema` in registry.rs), the `values` and the
`framing`: "prefix", "guid" or "none". Bytes are base64. A request with `avro` instead of `values` reads those records.
"""

import base64
import importlib
import io
import json
import sys
import tempfile
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.serialization import MessageField, SerializationContext

Serializer = Callable[[Any, SerializationContext], bytes]


def guid_in_header(payload: bytes, context: SerializationContext, schema_id: Any) -> bytes:  # noqa: ANN401
    """The test registry assigns no GUIDs, so the ID stands in for one. The tests' gateway converts it back."""
    schema_id.guid = uuid.UUID(int=schema_id.id)
    return header_schema_id_serializer(payload, context, schema_id)


def avro(request: dict, registry: SchemaRegistryClient, config: dict) -> Serializer:
    import fastavro
    from confluent_kafka.schema_registry.avro import AvroSerializer

    *imports, (_, main) = request["schema"]["files"]
    if request["framing"] == "none":
        named: dict = {}
        parsed = [fastavro.parse_schema(json.loads(text), named) for _, text in request["schema"]["files"]][-1]

        def encode(value: dict, _: SerializationContext) -> bytes:
            out = io.BytesIO()
            fastavro.schemaless_writer(out, parsed, value)
            return out.getvalue()

        return encode
    references = []
    for _, text in imports:
        name = "{namespace}.{name}".format(**json.loads(text))
        # Subjects often contain a slash, which a client must escape.
        subject = f"{request['topic']}/{name}"
        registry.register_schema(subject, Schema(text, "AVRO"))
        references.append(SchemaReference(name, subject, 1))
    return AvroSerializer(registry, Schema(main, "AVRO", references), conf=config)


def protobuf(request: dict, registry: SchemaRegistryClient, config: dict, folder: Path) -> Serializer:
    from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
    from google.protobuf import json_format
    from grpc_tools import protoc

    names = [name for name, _ in request["schema"]["files"]]
    for name, text in request["schema"]["files"]:
        (folder / name).write_text(text)
    includes = [f"-I{folder}", f"-I{Path(protoc.__file__).parent / '_proto'}"]
    outputs = [f"--python_out={folder}", f"--descriptor_set_out={folder}/descriptors", "--include_imports"]
    if protoc.main(["protoc", *includes, *outputs, *names]) != 0:
        sys.exit("protoc failed")
    sys.path.append(str(folder))
    module = importlib.import_module(names[-1].replace(".proto", "_pb2"))
    message = getattr(module, request["schema"]["message"].rpartition(".")[2])
    if request["framing"] == "none":
        return lambda value, _: json_format.ParseDict(value, message()).SerializeToString()
    serializer = ProtobufSerializer(message, registry, config)
    return lambda value, context: serializer(json_format.ParseDict(value, message()), context)


def json_schema(request: dict, registry: SchemaRegistryClient, config: dict) -> Serializer:
    from confluent_kafka.schema_registry.json_schema import JSONSerializer

    # Unlike the Java serializer, this one would take a schema without a draft for the latest.
    text = request["schema"]["files"][-1][1]
    return JSONSerializer(text, registry, conf=config | {"validate": "$schema" in text})


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def serialize(request: dict, folder: Path) -> dict:
    registry = SchemaRegistryClient({"url": request["url"], "timeout": 120})
    config = {"schema.id.serializer": guid_in_header} if request["framing"] == "guid" else {}
    result: dict = {"records": []}
    match request["schema"]["format"]:
        case "Avro":
            serializer = avro(request, registry, config)
        case "Protobuf":
            serializer = protobuf(request, registry, config, folder)
            result["descriptorSet"] = encoded((folder / "descriptors").read_bytes())
        case _:
            serializer = json_schema(request, registry, config)
    for value in request["values"]:
        headers: list = []
        data = serializer(value, SerializationContext(request["topic"], MessageField.VALUE, headers))
        result["records"].append({"value": encoded(data), "headers": [[name, encoded(raw)] for name, raw in headers]})
    return result


def deserialize(request: dict) -> list:
    from confluent_kafka.schema_registry.avro import AvroDeserializer

    deserializer = AvroDeserializer(SchemaRegistryClient({"url": request["url"], "timeout": 120}))
    context = SerializationContext(request["topic"], MessageField.VALUE)
    return [deserializer(base64.b64decode(value), context) for value in request["avro"]]


if __name__ == "__main__":
    received = json.load(sys.stdin)
    with tempfile.TemporaryDirectory() as temporary:
        json.dump(deserialize(received) if "avro" in received else serialize(received, Path(temporary)), sys.stdout)
