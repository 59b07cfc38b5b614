"""Tests of Sodot's documented flow over HTTP, with the nodes and a relay in separate processes."""

import time
from base64 import b64decode, b64encode
from collections.abc import Iterator
from typing import Any

import pytest
from coincurve import PrivateKey, PublicKeyXOnly

from tests.signers.vertex_api.nodes import (
    ApiNode,
    ApiRefusal,
    Party,
    key_gen,
    reshare,
    room,
    run_concurrently,
    running_nodes,
    sign,
)
from tests.signers.vertex_api.signatures import SCHEMES, verifies

PATH = [44, 60, 7]


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[ApiNode]]:
    settings = {"patience": 12, "share_backup": "encrypted"}
    with running_nodes(tmp_path_factory.mktemp("vertex"), 3, **settings) as found:
        yield found


@pytest.mark.story
@pytest.mark.parametrize("scheme", SCHEMES)
def test_both_the_old_and_the_refreshed_key_sign_until_the_old_one_is_deleted(
    nodes: list[ApiNode], scheme: str
) -> None:
    more = {"hash_algo": "keccak256"} if scheme == "ecdsa" else {}
    parties, message = key_gen([node.user for node in nodes], scheme), bytes(range(32))
    assert verifies(parties[2], message, sign(parties[:2], message, **more))
    # More signers than needed, and a child key.
    signature = sign(parties, message, derivation_path=PATH, **more)
    assert verifies(parties[0], message, signature, PATH)
    if scheme == "bip340":
        tweaked = {"derivation_path": PATH, "tweak": "07" * 32}
        key = PublicKeyXOnly(bytes.fromhex(parties[2].post("derive-tweak-pubkey", **tweaked)["pubkey"]))
        assert key.verify(bytes.fromhex(sign(parties[:2], message, **tweaked)["signature"]), message)

    place = room(parties[0], 3)
    renewed = run_concurrently(
        parties, lambda party: party.with_key(party.post("refresh", room_uuid=place)["key_id"])
    )
    assert {party.key_id for party in renewed}.isdisjoint(party.key_id for party in parties)
    for group in (parties, renewed):
        assert verifies(parties[1], message, sign(group[1:], message, **more))

    # The old one is gone on two of three: the rest cannot sign with it, the new one does.
    for party in parties[:2]:
        assert party.client.delete(f"/{scheme}/delete-key-share/{party.key_id}") == {}
    with pytest.raises(ApiRefusal, match="key_id_not_exists"):
        sign(parties[:2], message, **more)
    assert verifies(renewed[2], message, sign(renewed[:2], message, **more))
    listed = renewed[0].client.get(f"/{scheme}/keys")["keys"]
    assert [key["key_id"] for key in listed if key["keygen_id"] == renewed[0].keygen_id] == [
        renewed[0].key_id
    ]


@pytest.mark.parametrize("scheme", SCHEMES)
def test_a_batch_returns_a_signature_or_an_error_for_each_request(nodes: list[ApiNode], scheme: str) -> None:
    """One room for three messages, another for a fourth, and one request that is none."""
    more = {"hash_algo": "keccak256"} if scheme == "ecdsa" else {}
    parties = key_gen([node.user for node in nodes[:2]], scheme)
    shared, own = room(parties[0], 2), room(parties[0], 2)
    messages = [bytes([number]) * 32 for number in range(4)]

    def requests(party: Party) -> list[dict[str, Any]]:
        found = [
            {"key_id": party.key_id, "room_uuid": place, "msg": message.hex(), **more}
            for message, place in zip(messages, (shared, shared, shared, own), strict=True)
        ]
        return [*found, {"key_id": party.key_id, "room_uuid": own}]

    answers = run_concurrently(
        parties, lambda party: party.client.post(f"/{scheme}/batch-sign", sign_requests=requests(party))
    )
    assert answers[0] == answers[1]
    for message, answer in zip(messages, answers[0], strict=False):
        assert verifies(parties[0], message, answer["Signature"])
    assert answers[0][4] == {"Error": {"err_msg": "msg: is missing", "err_type": "bad_request_params"}}


@pytest.mark.story
def test_a_reshare_to_three_of_five_keeps_the_key_and_needs_three_signers(nodes: list[ApiNode]) -> None:
    """Two nodes have two users each, so five parties are on three nodes."""
    clients = [node.new_user(rights=["sign", "reshare", "export"]) for node in nodes]
    parties, keccak256 = key_gen(clients, "ecdsa"), {"hash_algo": "keccak256"}
    key = parties[0].post("derive-pubkey")
    joining = [Party(node.new_user(), "ecdsa") for node in nodes[:2]]
    members = reshare(parties, joining, 2, 3)
    assert {tuple(party.post("derive-pubkey").items()) for party in members} == {tuple(key.items())}
    assert verifies(parties[0], bytes(32), sign(members[2:], bytes(32), **keccak256))
    with pytest.raises(ApiRefusal, match="3 holders of the key must be in the room"):
        sign(members[:2], bytes(32), **keccak256)


@pytest.mark.parametrize("scheme", ["ecdsa", "bip340"])
def test_an_imported_key_is_exported_only_to_the_named_recipient(nodes: list[ApiNode], scheme: str) -> None:
    """Entry with one importer and two recipients; exit to one addressee, and nothing to the other."""
    secret = PrivateKey()
    clients = [node.new_user(rights=["sign", "import", "export"]) for node in nodes]
    parties = [Party(client, scheme) for client in clients]
    place, ids = room(parties[0], 3), [party.keygen_id for party in parties]

    def enter(party: Party) -> None:
        body = {"keygen_ids": ids, "threshold": 2, "room_uuid": place}
        if party is parties[1]:
            assert party.post("import/key-importer", private_key=secret.to_hex(), **body) == {}
        else:
            assert party.post("import/import-key-share-recipient", **body) == {}

    run_concurrently(parties, enter)
    key = secret.public_key.format()
    shown = {"compressed": key.hex(), "uncompressed": secret.public_key.format(compressed=False).hex()}
    for party in parties:
        assert party.post("derive-pubkey") == (shown if scheme == "ecdsa" else {"pubkey": key[1:].hex()})

    ids = [party.client.get(f"/{scheme}/export/exportId/{party.key_id}")["export_id"] for party in parties]
    assert ids == [party.client.get(f"/{scheme}/export-id/{party.key_id}")["export_id"] for party in parties]
    place = room(parties[0], 2)
    # Clients call it by either name.
    names = {parties[1]: "export_to", parties[2]: "to_export_id"}
    leaving = run_concurrently(
        parties[1:], lambda party: party.post("export/full", room_uuid=place, **{names[party]: ids[2]})
    )
    assert leaving == [{}, {"private_key": secret.to_hex()}]
    listed = [party.client.get(f"/{scheme}/keys")["keys"][0]["exported"] for party in parties]
    assert listed == [False, True, True]


def test_an_exported_key_share_can_be_restored_and_signs_again(nodes: list[ApiNode]) -> None:
    parties = key_gen([node.user for node in nodes[:2]], "bip340")
    saved = parties[0].client.get(f"/bip340/backup/export-key-share/{parties[0].key_id}")
    assert saved["export_type"] == "encrypted"
    assert parties[0].post("backup/export-key-share").keys() == saved.keys()
    parties[0].client.delete(f"/bip340/delete-key-share/{parties[0].key_id}")
    # Another node cannot read it, nor can another user; another scheme has no use for it, and it is not taken
    # when altered.
    record = bytearray(b64decode(saved["key_share"]))
    record[-1] ^= 1
    altered = {**saved, "key_share": b64encode(record).decode()}
    for client, path, body in (
        (parties[1].client, "/bip340", saved),
        (nodes[0].new_user(), "/bip340", saved),
        (parties[0].client, "/ecdsa", saved),
        (parties[0].client, "/bip340", altered),
        (
            nodes[0].new_user(rights=["import"]),
            "/bip340",
            {**saved, "export_type": "plaintext"},
        ),
    ):
        with pytest.raises(ApiRefusal, match="key_share"):
            client.post(f"{path}/backup/import-key-share", **body)
    restored = parties[0].client.post("/bip340/backup/import-key-share", **saved)["key_id"]
    assert verifies(parties[1], bytes(32), sign([parties[0].with_key(restored), parties[1]], bytes(32)))


def test_an_asynchronous_request_returns_an_operation_that_its_caller_can_poll(nodes: list[ApiNode]) -> None:
    parties = key_gen([node.user for node in nodes[:2]], "ed25519")
    place = room(parties[0], 2)
    body = {"key_id": parties[0].key_id, "room_uuid": place, "msg": "00"}
    started = parties[0].client.call("POST", "/ed25519/sign", body, Prefer="respond-async")
    path = f"/operations/{started['operation_id']}"
    assert parties[0].client.get(path) == {"state": "running"}
    signature = parties[1].post("sign", room_uuid=place, msg="00")
    assert parties[0].client.get(f"{path}?wait_s=30") == {"state": "done", "result": signature}
    with pytest.raises(ApiRefusal, match="bad_request_params"):
        parties[1].client.get(path)


@pytest.mark.story
def test_a_kill_during_a_refresh_keeps_the_old_key_and_gives_all_or_none_the_new_key(
    nodes: list[ApiNode],
) -> None:
    """kill -9 of one node during a refresh: the old key signs, and the new one is everybody's or nobody's."""
    parties = key_gen([node.user for node in nodes], "ed25519")
    place = room(parties[0], 3)
    ids = [
        party.client.call(
            "POST", "/ed25519/refresh", {"key_id": party.key_id, "room_uuid": place}, Prefer="respond-async"
        )["operation_id"]
        for party in parties
    ]
    nodes[0].kill()
    nodes[0].start()
    nodes[0].wait()
    for party, operation_id in zip(parties[1:], ids[1:], strict=True):
        assert party.client.get(f"/operations/{operation_id}?wait_s=30")["state"] != "running"
    signature = sign(parties[:2], b"after")
    assert verifies(parties[2], b"after", signature)
    made = [_successor(party) for party in parties]
    if not any(key and key["state"] == "ready" for key in made):
        return
    # Whoever missed the end finds the certificate in the room.
    while not all(key and key["state"] == "ready" for key in made):
        time.sleep(0.5)
        made = [_successor(party) for party in parties]
    renewed = [party.with_key(key["key_id"]) for party, key in zip(parties, made, strict=True) if key]
    assert verifies(parties[2], b"new", sign(renewed[:2], b"new"))


def _successor(party: Party) -> dict[str, Any] | None:
    keys = {key["key_id"]: key for key in party.client.get("/ed25519/keys")["keys"]}
    return keys.get(keys[party.key_id]["superseded_by"])
