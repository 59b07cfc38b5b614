"""Tests of the node API's OpenAPI document against Sodot's: each path has the field names that Sodot's
clients use.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from signers.vertex_api.app import VertexApp
from tests.signers.vertex_api.nodes import make_service

# Method and path, names sent (each must be read), names answered.
COMMON = """
POST /create-room | room_size relay_address | room_uuid
GET /identity-pubkey | |
GET /admin/create-user | name label | api_key user_id
POST /admin/create-user | name label | api_key user_id
GET /admin/generate-api-key | user_id | api_key
POST /admin/generate-api-key | user_id | api_key
DELETE /admin/revoke-api-key | api_key user_id |
DELETE /admin/delete-user | user_id |
GET /admin/list-all-system-keys | | keys_by_user
POST /admin/policies/add-external-rule | jwt_alg name pubkey url | rule_id
POST /admin/policies/create-policy | name rules | policy_id
GET /admin/policies/get-effective-key-policy | key_id | attached policy
GET /admin/policies/list-all-rules | | rules
"""
OF_A_SCHEME = """
GET /create | | key_id keygen_id
POST /create | | key_id keygen_id
POST /keygen | key_id num_parties others_keygen_ids room_uuid threshold relay_address |
POST /refresh | key_id room_uuid relay_address | key_id
GET /export/exportId/{key_id} | key_id | export_id
GET /export-id/{key_id} | key_id | export_id
POST /export/full | key_id room_uuid export_to to_export_id relay_address | private_key
POST /import/key-importer | key_id private_key keygen_ids room_uuid threshold relay_address |
POST /import/import-key-share-recipient | key_id keygen_ids room_uuid threshold relay_address |
POST /reshare/existing-party | key_id keygen_ids new_threshold room_uuid relay_address | key_id
POST /reshare/new-party | key_id keygen_ids old_threshold new_threshold room_uuid relay_address |
GET /backup/export-key-share/{key_id} | key_id | key_share export_type
POST /backup/import-key-share | export_type key_share | key_id
DELETE /delete-key-share/{key_id} | key_id |
"""
SIGNING = """
POST /ecdsa/sign | key_id room_uuid msg hash_algo derivation_path extra_data relay_address | r s der v
POST /ed25519/sign | key_id room_uuid msg derivation_path extra_data relay_address | signature
POST /bip340/sign | key_id room_uuid msg derivation_path extra_data relay_address | signature
POST /ecdsa/derive-pubkey | key_id derivation_path | compressed uncompressed
POST /ed25519/derive-pubkey | key_id derivation_path | pubkey
POST /bip340/derive-pubkey | key_id derivation_path | pubkey
POST /bip340/derive-tweak-pubkey | key_id derivation_path | pubkey
"""


@pytest.fixture
def api(tmp_path: Path) -> VertexApp:
    service = make_service(tmp_path)
    service.database.close()
    return VertexApp(service)


@pytest.fixture
def paths(api: VertexApp) -> Any:
    made = next(each for each in api.endpoints if each.path == "/openapi.json")
    return json.loads(json.dumps(made.handler(None, None)))["paths"]  # type: ignore[arg-type]


@pytest.mark.parametrize("prefix", ["", "/ecdsa", "/ed25519", "/bip340"])
def test_endpoint_and_field_names_match_the_sodot_vertex_api(api: VertexApp, paths: Any, prefix: str) -> None:
    lines = (OF_A_SCHEME if prefix else COMMON + SIGNING).split("\n")
    for line in filter(None, lines):
        call, sent, answered = (part.split() for part in line.split("|"))
        method, path = call[0], prefix + call[1]
        (endpoint,) = (each for each in api.endpoints if each.path == path and method in each.methods)
        read = set(endpoint.params.accepted_names())
        assert set(sent) <= read, line
        assert response_schema(paths[path][method.lower()]).get("properties", {}).keys() == set(answered), (
            line
        )


def test_every_endpoint_is_described(api: VertexApp, paths: Any) -> None:
    operations = [operation for path in paths.values() for operation in path.values()]
    assert len(operations) == sum(len(each.methods) for each in api.endpoints)
    assert all(operation["summary"] for operation in operations)
    assert len({operation["operationId"] for operation in operations}) == len(operations)
    assert required(paths["/bip340/import/import-key-share-recipient"]) == {
        "key_id",
        "keygen_ids",
        "room_uuid",
        "threshold",
    }
    assert required(paths["/ecdsa/keygen"]) == {"key_id", "others_keygen_ids", "room_uuid", "threshold"}


@pytest.mark.parametrize("scheme", ["ecdsa", "ed25519", "bip340"])
def test_the_batch_sign_response_schema_is_a_list_of_sign_responses(paths: Any, scheme: str) -> None:
    one, many = (response_schema(paths[f"/{scheme}/{call}"]["post"]) for call in ("sign", "batch-sign"))
    assert many["type"] == "array"
    assert many["items"]["properties"]["Signature"] == one


def response_schema(operation: Any) -> Any:
    ((_, content),) = operation["responses"]["200"]["content"].items()
    return content["schema"]


def required(path: Any) -> set[str]:
    return set(path["post"]["requestBody"]["content"]["application/json"]["schema"]["required"])
