"""The vectors of a wallet's room: its session, the wallet signer's proof, and valid and refused envelopes."""

from dataclasses import replace
from hashlib import sha256, sha512
from itertools import cycle
from types import SimpleNamespace
from unittest.mock import patch

from signers.errors import SessionAbort
from signers.rooms.errors import CeremonyFailed
from signers.rooms.party import RoomParty
from signers.rooms.room_channel import RoomChannel
from signers.rooms.session_params import RoomSessionParams
from tests.wire.builders import card, signing_key
from wire.wallets.room import RoomResponse
from wire.wallets.signer_proof import make_signer_proof
from wire.wallets.wallet_order import DOMAIN, ROLE, WalletOperation, WalletOrder

ROOM_ID = "00000000-0000-4000-8000-000000000001"
DRAWN = [sha256(name).digest() for name in (b"message key", b"single-use key")]


def room_vectors():
    parties = sorted((RoomParty(sha512(name).digest()) for name in (b"a", b"b")), key=lambda each: each.name)
    roster = tuple(party.name for party in parties)
    layout = {"threshold": 2, "client_ids": roster[:1], "server_shares": 1}
    order = WalletOrder(WalletOperation.CREATE, "environment", "wallet", ROOM_ID, "EVM", **layout).encode()
    params = RoomSessionParams(DOMAIN, ROLE, ROOM_ID, roster, order)
    context = params.key_gen_context(2, ("secp256k1",), allow_single=False)

    def channel(party, envelopes=()):
        response = RoomResponse(2, roster, tuple(envelopes))
        connection = SimpleNamespace(party=party, send_and_wait=lambda *x, **_: x[2](response))
        return RoomChannel(connection, roster, context.session_id(), context.protocol)

    def outcome(envelopes):
        try:
            return {"body": channel(parties[0], envelopes).exchange(0, ())[2].hex()}
        except CeremonyFailed as error:
            return {"code": error.code}

    with patch("secrets.token_bytes", side_effect=cycle(DRAWN)):
        deliveries = _deliveries(*map(channel, parties), parties[1].sign)
    node, key = card("alice"), signing_key("alice")
    keys = node.signing_key + node.encryption_key
    proof = make_signer_proof(keys, lambda data: key.sign(data).signature, context.session_id(), roster[1])
    return {
        "room_id": ROOM_ID,
        "order": order.decode(),
        "parties": [
            {"secret": each.secret.hex(), "id": each.name, "ticket": each.ticket(ROOM_ID).hex()}
            for each in parties
        ],
        "session_id": context.session_id().hex(),
        "wallet_signer": {"node_id": node.node_id, "party": 2, "proof": proof.hex()},
        "drawn": [value.hex() for value in DRAWN],
        "deliveries": {
            name: {"envelopes": [each.hex() for each in envelopes], **outcome(envelopes)}
            for name, envelopes in deliveries.items()
        },
    }


def _deliveries(own, peer, sign):
    valid, abort = peer.sign_envelope(0, 0, b"hello"), peer.sign_abort(0, SessionAbort("timed_out", "late"))

    def signed(**changes):
        changed = replace(valid, **changes)
        return replace(changed, signature=sign(changed.signed_bytes()))

    cases = {
        "valid": [valid],
        "repeated": [valid, valid],
        "late abort": [abort, valid],
        "abort": [abort],
        "forged abort": [replace(abort, signature=valid.signature)],
        "altered": [replace(valid, body=valid.body[::-1])],
        "reflected": [own.sign_envelope(0, 0, b"hello")],
        "other sender": [signed(sender=3)],
        "other recipient": [signed(recipient=3)],
        "other round": [peer.sign_envelope(1, 0, b"hello")],
        "other session": [signed(session_id=bytes(32))],
        "other protocol": [signed(protocol="reshare/1")],
        "other type": [signed(type=3)],
        "two messages": [valid, signed(body=valid.body[::-1])],
        "undecryptable": [signed(body=valid.body[:-1])],
    }
    encoded = {name: [each.encode() for each in envelopes] for name, envelopes in cases.items()}
    return {**encoded, "truncated": [valid.encode()[:-1]], "trailing byte": [valid.encode() + b"\0"]}
