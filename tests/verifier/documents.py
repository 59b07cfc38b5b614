"""Helpers that copy, forge and verify the documents of the sample vault."""

import copy
import json
from functools import cache
from hashlib import sha512
from typing import Any

from coincurve import PrivateKey

from mpc.certificate import Certificate, Statement, activated_message, prepared_message
from mpc.curves import curve_named
from mpc.message_hash import hash_message
from mpc.xpub import ExtendedPublicKey
from tests.chains.evm_builders import PAYEE, transaction
from tests.verifier.sample_vault import NAMES, Document, GroupState, Vault, imported_vault, node_id, vault
from tests.wire.builders import EXPECTED, VAULT, manifest, signer
from verifier.quorate_verify import Fault, VerificationReport, verify
from wire.codec.canonical_json import canonical_bytes
from wire.intents.sign_batch import BatchItem, SignBatch

SIGNING = "KeyGenFromKeyGroup"
PAYMENT = transaction(PAYEE, value=10**18)
PAID = SignBatch("ecdsa", "keccak256", (BatchItem(PAYMENT, (44, 60, 0, 0, 0)),))


def check(document: Document, anchor: Any = None, **options: Any) -> tuple[VerificationReport, Fault | None]:
    if anchor is None:
        whose = imported_vault() if "import/1" in str(document.get("canonical")) else vault()
        anchor = whose.anchor().to_json()
    return verify(json.dumps(document), canonical_bytes(anchor).decode(), **options)


def fault_of(document: Document, anchor: Any = None, **options: Any) -> Fault:
    _, fault = check(document, anchor, **options)
    assert fault is not None, "the change was not found"
    return fault


def notes_of(document: Document, anchor: Any = None) -> list[str]:
    report, fault = check(document, anchor)
    assert fault is None, fault
    return report.notes


def copy_of_document(name: str) -> Document:
    """Return a copy of a real request's document, which the test may change."""
    return copy.deepcopy((vault().documents | imported_vault().documents)[name])


def group_of(request: str) -> GroupState:
    return vault().groups[json.loads(vault().documents[request]["manifest"])["group_id"]]


@cache
def another_vault() -> Vault:
    """The same people and ids, another key."""
    made = Vault()
    main = made.run("KeyGen", "KeyGen", manifest("alice", "bob", "carol"))
    made.run(
        SIGNING,
        "KeyGenFromKeyGroup",
        manifest("dave", "erin", role="signing"),
        source=main,
        dealers=("alice", "bob"),
    )
    return made


def signed_by_all(statement: Statement) -> Certificate:
    """Return a certificate for the statement with valid signatures of all its participants."""
    signers = [signer(NAMES[member.node_id]) for member in statement.context.participants]
    prepared = tuple(sign(prepared_message(statement)) for sign in signers)
    activated = tuple(sign(activated_message(statement, prepared)) for sign in signers)
    return Certificate(statement, prepared, activated)


def signature(batch: SignBatch, item: BatchItem) -> bytes:
    """With the private keys of the vault that came in: 1 on each curve."""
    message, curve = hash_message(batch.hash, item.message), curve_named(batch.curve)
    (root,) = (each for each in EXPECTED if each.curve == batch.curve)
    key, secret = ExtendedPublicKey(root.curve, root.root_key, root.chain_code, rule=batch.derivation_rule), 1
    for step in item.path:
        secret = (secret + curve.decode_int(key.child_tweak(step)[0])) % curve.order
        key = key.child(step)
    for tweak in item.tweaks:
        if tweak.x_only and PrivateKey(curve.encode_int(secret)).public_key.format()[0] == 3:
            secret = -secret
        secret = (secret + curve.decode_int(tweak.scalar)) % curve.order
    if batch.scheme == "ecdsa":
        return PrivateKey(curve.encode_int(secret)).sign_recoverable(message, hasher=None)[:64]
    if batch.scheme == "bip340":
        return PrivateKey(curve.encode_int(secret)).sign_schnorr(message)
    nonce = curve.base_multiply(curve.encode_int(5)).encoded
    challenge = int.from_bytes(sha512(nonce + key.key + message).digest(), "little")
    return nonce + curve.encode_int((5 + challenge * secret) % curve.order)


def receipt(batch: SignBatch = PAID) -> Document:
    """Return a receipt as the coordinator serves it."""
    (held,) = imported_vault().groups.values()
    made = Vault(groups=imported_vault().groups, keys=imported_vault().keys)
    made.add_request_without_new_shares("Sign", "Sign", held, held, sign=batch, protocol=batch.protocol)
    signatures = [{"signature": signature(batch, each).hex()} for each in batch.items]
    names = {VAULT: "Treasury", node_id("alice"): "alice", node_id("bob"): "bob"}
    return {**made.documents["Sign"], "signatures": signatures, "names": names}
