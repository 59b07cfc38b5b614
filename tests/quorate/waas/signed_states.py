"""The states, hellos and reports of a simulated wallet signer under rules 2."""

import asyncio
from dataclasses import replace
from hashlib import sha256
from uuid import uuid4

from tests.quorate.waas.wallet_environment import (
    NOBODY,
    status_and_code,
)
from tests.tss.node_api_client import post_as_node
from wire.codec.canonical_json import canonical_bytes
from wire.wallets.wallet_report import STATES_PATH, WalletReport
from wire.wallets.wallet_state import Hello, LiveSet, WalletState

ROOT = (
    "xpub661MyMwAqRbcFtXgS5sYJABqqG9YLmC4Q1Rdap9gSE8NqtwybGhePY2g"
    "Z29ESFjqJoCu1Rupje8YtGqsefD265TMg7usUDFdp6W1EGMcet8"
)
BACKUP = LiveSet(str(uuid4()), "ab" * 32, "backup", "", "", 0)
LAPTOP, PHONE = (LiveSet(str(uuid4()), digits * 32, "device", str(uuid4()), "", 0) for digits in ("cd", "ef"))
ROOM = {"operation": "create", "chain": "EVM", "nonce": "ab" * 32}


def signed(env, record):
    return record.sign(env.signer.card.signing_key + env.signer.card.encryption_key, env.signer.sign)


def state_report(env, counter=1, file="first", signer=None, **changes):
    owner = (str(env.environment.pk), NOBODY, env.environment.issuer_keys.get().issuer, "alice")
    files = (sha256(file.encode()).hexdigest(),)
    state = WalletState(*owner, "EVM", "", ROOT, counter, False, False, files, (BACKUP, LAPTOP, PHONE))
    return WalletReport(*owner, counter, signed(signer or env, replace(state, **changes)))


def push(env, *reports, status="ok"):
    content = canonical_bytes({"second_store": status, "wallets": [each.to_json() for each in reports]})
    code, answer = asyncio.run(post_as_node(env.signer, STATES_PATH, content))
    assert code == 200, answer
    return answer


def open_room(env, path, body, state=""):
    """Answer a request with a hello, and return the signer's offer and the response."""
    key = {"X_Idempotency_Key": uuid4().hex}
    assert status_and_code(env.call(f"{NOBODY}/{path}", body, **key)) == (
        422,
        "wallet_service_connection_error",
    )
    (offer,) = (each for each in env.sync()["ceremonies"] if not each["open"])
    hello = Hello(offer["order"], "room party", ("new party",), state, (LAPTOP.hash, PHONE.hash), (), ())
    assert env.report(offer["ceremony_id"], "joined", hello=signed(env, replace(hello, opening="other")))
    assert not env.report(
        offer["ceremony_id"],
        "joined",
        hello=signed(env, hello if path == "refresh" else replace(hello, new_parties=())),
    )
    return offer, env.call(f"{NOBODY}/{path}", body, **key).json


def store(env, wallet_id, *files):
    for file in files:
        body = {"encryptedAccountCredentials": [file], "passwordEncrypted": True}
        assert env.call(f"{wallet_id}/keyShares/backup", body).status == 200
