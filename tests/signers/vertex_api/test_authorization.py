"""Tests of every endpoint of the node API with every kind of API key, and without the required permission.

No caller learns whether another user's key exists. A new endpoint fails these tests until it is added to a
table here.
"""

from dataclasses import replace
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest

from signers.errors import NodeError
from signers.rooms.party import RoomParty
from signers.vertex_api import sign_endpoints
from signers.vertex_api.app import VertexApp
from signers.vertex_api.endpoint import AccessLevel, VertexEndpoint
from signers.vertex_api.errors import VertexError
from signers.vertex_api.schemes import ECDSA, SCHEMES
from signers.vertex_api.service import VertexService
from signers.vertex_api.settings import ENCRYPTED, EXPORT, IMPORT, PLAINTEXT, REFRESH, RESHARE, RIGHTS, SIGN
from tests.mpc.ceremony import run_keygen
from tests.signers.vertex_api.nodes import make_service

# Below each scheme, with the right that it needs. Who has none may make keys and look at them.
RIGHT_FOR = {
    "create": "",
    "keygen": "",
    "refresh": REFRESH,
    "reshare/existing-party": RESHARE,
    "reshare/new-party": "",
    "import/key-importer": IMPORT,
    "import/import-key-share-recipient": IMPORT,
    "export/exportId/{key_id}": "",
    "export-id/{key_id}": "",
    "export/full": EXPORT,
    "derive-pubkey": "",
    "derive-tweak-pubkey": "",
    "keys": "",
    "certificate/{key_id}": "",
    "adopt-certificate": "",
    "backup/export-key-share/{key_id}": EXPORT,
    "backup/export-key-share": EXPORT,
    "backup/import-key-share": IMPORT,
    "delete-key-share/{key_id}": REFRESH,
    "sign": SIGN,
    "batch-sign": SIGN,
}
# Which kinds of key open the others; those below /admin/ the admin's alone.
ANY = {"none", "revoked", "expired", "user", "admin"}
OPENED_BY = {
    "/create-room": {"user", "admin"},
    "/operations/{operation_id}": {"user"},
    "/health": ANY,
    "/identity-pubkey": ANY,
    "/openapi.json": ANY,
    "/version": ANY,
}
SOMEBODY = RoomParty.generate().name
# What a call needs beside the key, so that it comes to ask whose the key is.
VALUES: dict[str, Any] = {
    "certificate": "AA==",
    "export_to": "x",
    "export_type": PLAINTEXT,
    "key_share": "AA==",
    "keygen_ids": [SOMEBODY],
    "msg": "00",
    "new_threshold": 2,
    "old_threshold": 2,
    "others_keygen_ids": [SOMEBODY],
    "private_key": "01" * 31 + "00",
    "room_uuid": str(UUID(int=1)),
    "threshold": 2,
}


def error_body(api: VertexApp, endpoint: VertexEndpoint, api_key: str, key_id: str) -> dict[str, str]:
    """How the call is refused, {} where it is not; a batch says it of each part."""
    values = VALUES | {"key_id": key_id}
    if endpoint.scheme:
        values["hash_algo"] = "sha256" if endpoint.scheme is ECDSA else "none"
        parts = sign_endpoints.SIGN_PARAMS[endpoint.scheme].accepted_names()
        values["sign_requests"] = [{name: value for name, value in values.items() if name in parts}]
    given = {name: value for name, value in values.items() if name in endpoint.params.types()}
    try:
        answer = api._dispatch(endpoint, given, api_key, wait=True)
    except (VertexError, NodeError) as error:
        return VertexError.from_error(error).to_json()
    refused: dict[str, str] = answer[0].get("Error", {}) if isinstance(answer, list) else {}
    return refused


def suffix(endpoint: VertexEndpoint) -> str:
    return endpoint.path.split("/", 2)[2]


@pytest.fixture
def service(tmp_path: Path) -> Any:
    made = make_service(tmp_path)
    # Nobody waits for a relay that is not there.
    made.settings = replace(made.settings, share_backup=PLAINTEXT, patience=0)
    yield made
    made.database.close()


@pytest.mark.core
def test_the_authorization_test_tables_cover_every_non_admin_endpoint(service: VertexService) -> None:
    paths = {endpoint.path for endpoint in VertexApp(service).endpoints}
    known = {f"/{scheme.name}/{path}" for scheme in SCHEMES for path in RIGHT_FOR} | set(OPENED_BY)
    # Keys of the others have no tweaks.
    known -= {"/ecdsa/derive-tweak-pubkey", "/ed25519/derive-tweak-pubkey"}
    assert {path for path in paths if not path.startswith("/admin/")} == known


@pytest.mark.core
def test_each_endpoint_accepts_only_its_permitted_kinds_of_api_key(service: VertexService) -> None:
    bob = service.users.create("bob", 0)
    keys = {"none": "", "admin": service.users.rotate_admin_key()}
    keys |= {
        kind: service.users.create_api_key(bob, RIGHTS, int(kind == "expired"))
        for kind in ("user", "expired")
    }
    keys["revoked"] = service.users.create_api_key(bob, RIGHTS)
    service.users.revoke_api_key(bob, keys["revoked"])
    api = VertexApp(service)
    for endpoint in api.endpoints:
        usual = {"admin"} if endpoint.path.startswith("/admin/") else {"user"}
        for kind, key in keys.items():
            refused = error_body(api, endpoint, key, "none").get("err_type")
            opened = refused not in ("access_denied", "you_have_to_be_admin")
            assert opened == (kind in OPENED_BY.get(endpoint.path, usual)), (endpoint.path, kind)


@pytest.mark.core
def test_each_endpoint_refuses_an_api_key_without_the_required_right(service: VertexService) -> None:
    """Of a key with a share, so that nothing else is missing."""
    run = run_keygen(2, 2)
    share, bob = run.shares[1], service.users.create("bob", 0)
    nothing = service.users.create_api_key(bob, ())
    without = {right: service.users.create_api_key(bob, set(RIGHTS) - {right}) for right in RIGHTS}
    api, keys = VertexApp(service), service.keys
    for endpoint in api.endpoints:
        if endpoint.scheme is None:
            continue
        key = keys.create(endpoint.scheme.name, bob, 0)
        key = keys.update(key, share=keys.seal(key, "share", share.encode()))
        keys.activate(key, run.certificate)
        right = RIGHT_FOR[suffix(endpoint)]
        refused = error_body(api, endpoint, without.get(right, nothing), key.key_id).get("err_msg", "")
        assert refused.startswith("This API key does not have the") == bool(right), (endpoint.path, refused)
        assert not right or refused.endswith(f"`{right}` right."), (endpoint.path, refused)


@pytest.mark.core
def test_an_operations_result_is_readable_only_with_the_right_to_start_it(service: VertexService) -> None:
    """The answer to an export is the private key."""
    bob = service.users.create("bob", 0)
    exports, same, signs = (service.users.create_api_key(bob, rights) for rights in (RIGHTS, RIGHTS, (SIGN,)))
    api = VertexApp(service)
    made = next(each for each in api.endpoints if each.path == "/ecdsa/create")
    look = next(each for each in api.endpoints if each.path == "/operations/{operation_id}")
    given = {"operation_id": api._dispatch(made, {}, exports, wait=False)["operation_id"], "wait_s": 30}
    assert api._dispatch(look, given, same, wait=True)["state"] == "done"
    with pytest.raises(VertexError, match="may not read the operation"):
        api._dispatch(look, given, signs, wait=True)


def test_another_users_key_id_gets_the_same_error_as_an_unknown_one(service: VertexService) -> None:
    service.settings = replace(service.settings, share_backup=ENCRYPTED)
    api = VertexApp(service)
    ann, bob = (service.users.create(name, 0) for name in ("ann", "bob"))
    bobs = service.users.create_api_key(bob, RIGHTS)
    asked = 0
    for endpoint in api.endpoints:
        names = set(endpoint.params.types())
        if endpoint.access is not AccessLevel.USER or not names & {"key_id", "sign_requests"}:
            continue
        assert endpoint.scheme
        other_scheme = "ed25519" if endpoint.scheme.name == "ecdsa" else "ecdsa"
        foreign = service.keys.create(endpoint.scheme.name, ann, 0).key_id
        own = service.keys.create(other_scheme, bob, 0).key_id
        answers = [error_body(api, endpoint, bobs, key_id) for key_id in ("none", foreign, own)]
        assert answers[0]["err_type"] == "key_id_not_exists", (endpoint.path, answers[0])
        assert answers == [answers[0]] * 3, endpoint.path
        asked += 1
    assert asked >= 3 * 17
