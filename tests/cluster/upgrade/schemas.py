"""Schemas of all three formats, with references: writes them for a fixture, reads them back, and adds versions."""

import json
import sys
from pathlib import Path
from typing import Any

from nodes import eventually
from services import ServiceCluster

sys.path.append(str(Path(__file__).parents[2] / "clients"))
from registry import Registry, avro_record

INCOMPATIBLE, REFERENCED = 40901, 42206


def schema(kind: str, text: str, references: dict[str, str] | None = None) -> dict[str, Any]:
    rows = [{"name": name, "subject": subject, "version": 1} for name, subject in (references or {}).items()]
    return {"schemaType": kind, "schema": text, "references": rows}


def avro_order(*optional: str, id_type: str = "int") -> dict[str, Any]:
    fields = [{"name": "id", "type": id_type}, {"name": "price", "type": "Money"}]
    fields += [{"name": name, "type": "int", "default": 0} for name in optional]
    return schema("AVRO", avro_record("Order", *fields), {"Money": "avro-money"})


def protobuf_order(fields: str) -> dict[str, Any]:
    text = f'syntax = "proto3"; import "money.proto"; message Order {{ Money price = 1; {fields} }}'
    return schema("PROTOBUF", text, {"money.proto": "protobuf-money"})


def json_order(**types: str) -> dict[str, Any]:
    properties = {"price": {"$ref": "money.json"}} | {name: {"type": kind} for name, kind in types.items()}
    text = json.dumps({"type": "object", "properties": properties, "additionalProperties": False})
    return schema("JSON", text, {"money.json": "json-money"})


# In the order of their IDs, from 1.
LIVE = [
    ("avro-money", schema("AVRO", avro_record("Money", "cents"))),
    ("avro-order", avro_order()),
    ("avro-order", avro_order("count")),
    ("protobuf-money", schema("PROTOBUF", 'syntax = "proto3"; message Money { int64 cents = 1; }')),
    ("protobuf-order", protobuf_order("int32 id = 2;")),
    ("json-money", schema("JSON", '{"type":"integer"}')),
    ("json-order", json_order(id="integer")),
]
DELETED = [(subject, schema("AVRO", avro_record(subject, "id"))) for subject in ("hidden", "erased")]
LAST_ID = len(LIVE) + len(DELETED)
# A compatible and an incompatible next version. The Avro one is refused only under its subject's own level.
SUCCESSORS = {
    "avro-order": (avro_order("count", "weight"), avro_order("count", id_type="long")),
    "protobuf-order": (protobuf_order("int32 id = 2; string note = 3;"), protobuf_order("string id = 2;")),
    "json-order": (json_order(id="integer", note="string"), json_order(id="string")),
}


def call(cluster: ServiceCluster, method: str, path: str, body: Any = None) -> Any:
    """Retries while the registry loads its topic."""

    def attempt() -> str:
        status, text = Registry(cluster.registry_port).send(method, path, body)
        assert status < 500, text
        return text

    return json.loads(eventually(f"the registry answers {method} {path}", attempt))


def register(cluster: ServiceCluster, subject: str, body: dict[str, Any]) -> int:
    """The ID, or else the error code."""
    reply = call(cluster, "POST", f"/subjects/{subject}/versions", body)
    return reply.get("id") or reply["error_code"]


def write(cluster: ServiceCluster) -> dict[str, Any]:
    """Returns the release's response for each path."""
    assert [register(cluster, *row) for row in LIVE + DELETED] == list(range(1, LAST_ID + 1))
    for subject in ("hidden", "erased", "erased?permanent=true"):
        assert call(cluster, "DELETE", f"/subjects/{subject}") == [1]
    call(cluster, "PUT", "/config/avro-order", {"compatibility": "FULL"})
    call(cluster, "PUT", "/mode/json-money", {"mode": "READONLY"})
    paths = ["/subjects", "/subjects?deleted=true", "/config/avro-order", "/mode/json-money", "/subjects/avro-order/versions/2"]
    paths += [f"/schemas/ids/{n}" for n in range(1, LAST_ID)] + [f"/subjects/{subject}/versions/1" for subject, _ in LIVE]
    responses = {path: call(cluster, "GET", path) for path in paths}
    assert not any("error_code" in response for response in responses.values()), responses
    assert responses["/subjects"] == sorted(dict(LIVE)), responses
    return responses


def check(cluster: ServiceCluster, responses: dict[str, Any]) -> None:
    for path, response in responses.items():
        found = call(cluster, "GET", path)
        # A later release may add fields.
        assert found.items() >= response.items() if isinstance(response, dict) else found == response, (path, found)
    # A serializer registers its schema at each start, and must get the stored ID.
    found = [call(cluster, "POST", f"/subjects/{subject}", body).get("id") for subject, body in LIVE]
    assert found == list(range(1, len(LIVE) + 1)), found


def evolve(cluster: ServiceCluster) -> list[int]:
    """Adds a version in each format, and returns the IDs. Repeating it changes nothing."""
    assert call(cluster, "DELETE", "/subjects/avro-money")["error_code"] == REFERENCED
    for subject, (_, incompatible) in SUCCESSORS.items():
        assert register(cluster, subject, incompatible) == INCOMPATIBLE, subject
    return [call(cluster, "POST", f"/subjects/{subject}/versions", body)["id"] for subject, (body, _) in SUCCESSORS.items()]
