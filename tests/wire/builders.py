"""Builders for real identities and well-formed signed objects.

The keys come from fixed seeds, so that the published vectors stay the same.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import cache
from hashlib import sha256
from typing import Any

from nacl.public import PrivateKey
from nacl.signing import SigningKey

from chains.addresses import evm_checksum_address
from mpc.signing import Tweak
from wire.audit_checkpoint import SEEN, Checkpoint, WitnessStatement
from wire.ceremonies.ceremony_context import protocol_for
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.holders.holder_card import HolderCard
from wire.holders.introduction import SignedIntroduction
from wire.holders.manifest import Manifest
from wire.intents.intent import (
    CURVES,
    ERASE,
    EXPORT,
    IMPORT,
    KEY_CREATION_TYPES,
    KEY_GEN,
    KEY_GEN_FROM_KEY_GROUP,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    RESHARE,
    RETIRED,
    ROLE_CHANGE,
    SIGN,
    ExpectedKey,
    GroupReference,
    Intent,
    IntentRequester,
    NodeReplacement,
    RetiredSets,
)
from wire.intents.key_import_export import ExportRecipient, Importer
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import NamedRecipient
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import TrustAnchor
from wire.votes.approval import APPROVE, NodeApproval

NOW = 1_700_000_000_000
# The key that signs audit log checkpoints, and the key of the node that countersigns them.
COORDINATOR_KEY, WITNESS = SigningKey(bytes(range(32))), SigningKey(bytes(range(1, 33)))
DAY = 24 * 3600 * 1000
ORGANISATION = "6d3f0c4e-9f43-4c5b-8a6f-6a1f64a6a001"
VAULT = "6d3f0c4e-9f43-4c5b-8a6f-6a1f64a6a002"
GROUPS = {
    "main": "6d3f0c4e-9f43-4c5b-8a6f-6a1f64a6a003",
    "signing": "6d3f0c4e-9f43-4c5b-8a6f-6a1f64a6a005",
    "recovery": "6d3f0c4e-9f43-4c5b-8a6f-6a1f64a6a006",
}
# The request types in the policy of the published vectors. New types must not be added.
_VECTOR_TYPES = (KEY_GEN, KEY_GEN_FROM_KEY_GROUP, RECOVERY, REFRESH, RESHARE, ROLE_CHANGE, POLICY_CHANGE)
# The curve generators, which are valid points that no test can mistake for a real key.
EXPECTED = (
    ExpectedKey(
        "secp256k1",
        bytes.fromhex("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"),
        sha256(b"chain code secp256k1").digest(),
    ),
    ExpectedKey("ed25519", b"\x58" + b"\x66" * 31, sha256(b"chain code ed25519").digest()),
)


@cache
def signing_key(name: str) -> SigningKey:
    return SigningKey(sha256(f"signing {name}".encode()).digest())


def signer(name: str) -> Callable[[bytes], bytes]:
    """Return a function that signs a message with the node's identity key."""
    key = signing_key(name)
    return lambda message: key.sign(message).signature


def encryption_key(name: str) -> PrivateKey:
    return PrivateKey(sha256(f"encryption {name}".encode()).digest())


@cache  # one intent needs up to sixty cards
def card(name: str, *, kind: str = "api", version: int = 1) -> HolderCard:
    key = signing_key(name)
    unsigned = HolderCard(
        signing_key=bytes(key.verify_key),
        encryption_key=bytes(encryption_key(name).public_key),
        kind=kind,
        version=version,
        method="node",
        signature=bytes(64),
    )
    return replace(unsigned, signature=key.sign(unsigned.signed_bytes()).signature)


def node_ids(*names: str) -> tuple[str, ...]:
    return tuple(card(name).node_id for name in names)


@cache
def manifest(*names: str, threshold: int = 2, role: str = "main", epoch: int = 1) -> Manifest:
    return Manifest(
        organisation_id=ORGANISATION,
        vault_id=VAULT,
        group_id=GROUPS[role],
        role=role,
        epoch=epoch,
        threshold=threshold,
        holders=tuple(card(name) for name in names),
    )


def policy(**changes: Any) -> VaultPolicy:
    fields: dict[str, Any] = {
        "vault_id": VAULT,
        "creators": dict.fromkeys(_VECTOR_TYPES, ("admin", "robot")),
        "request_lifetime": DAY,
        "required_approvals": 2,
        "erase_grace": 7 * DAY,
        "shared_nodes": True,
    }
    return VaultPolicy(**(fields | changes))


def main_group(epoch: int = 1) -> Manifest:
    return manifest("alice", "bob", "carol", epoch=epoch)


def signing_group() -> Manifest:
    return manifest("dave", "erin", role="signing")


def recovery_group() -> Manifest:
    return manifest("frank", "grace", "heidi", role="recovery")


def set_hash(roster: Manifest) -> bytes:
    """Return 32 bytes to use in place of the certificate hash of this roster's share set."""
    return sha256(b"share set " + roster.encode()).digest()


def reference(roster: Manifest, certificate_hash: bytes = b"") -> GroupReference:
    return GroupReference(
        group_id=roster.group_id,
        role=roster.role,
        manifest_hash=roster.hash(),
        threshold=roster.threshold,
        participants=roster.participants,
        epoch=roster.epoch,
        certificate_hash=certificate_hash,
    )


def rosters(type: str) -> tuple[Manifest, Manifest | None]:
    """Return the target and source manifests of `intent(type)`."""
    return {
        KEY_GEN: (main_group(), None),
        KEY_GEN_FROM_KEY_GROUP: (signing_group(), main_group()),
        RECOVERY: (manifest("alice", "bob", "ivan", epoch=2), recovery_group()),
        REFRESH: (main_group(epoch=2), main_group()),
        RESHARE: (manifest("alice", "bob", "judy", "mallory", threshold=3, epoch=2), main_group()),
        ROLE_CHANGE: (signing_group(), main_group()),
        POLICY_CHANGE: (main_group(), main_group()),
        SIGN: (signing_group(), signing_group()),
        IMPORT: (main_group(), None),
        EXPORT: (main_group(), main_group()),
        ERASE: (signing_group(), main_group()),
    }[type]


# The first item has a path and a tweak. The second has neither, so the root key signs it.
BATCH = SignBatch(
    scheme="bip340",
    hash="sha256",
    items=(BatchItem(b"pay 1", (0, 7), (Tweak(bytes(31) + b"\x02", True),)), BatchItem(b"pay 2")),
)


def recipient(name: str = "bob", vault_id: str = VAULT) -> ExportRecipient:
    """Return the named node as the recipient of one export of the vault."""
    key = bytes(encryption_key(f"export to {name}").public_key)
    keys = {"signing_key": card(name).signing_key, "encryption_key": card(name).encryption_key}
    return ExportRecipient.sign(signer(name), vault_id=vault_id, key=key, **keys)


def intent(type: str = KEY_GEN, **changes: Any) -> Intent:
    """Return a well-formed intent of this type. `changes` override its fields."""
    target, source = rosters(type)
    # The share set that the target group holds before the request. A new group holds none.
    before = set_hash(signing_group() if type in (ROLE_CHANGE, SIGN, ERASE) else main_group())
    batch = BATCH if type == SIGN else None
    in_place = type not in (*KEY_CREATION_TYPES, KEY_GEN_FROM_KEY_GROUP)
    replaced = type in (RECOVERY, RESHARE)
    fields: dict[str, Any] = {
        "organisation_id": ORGANISATION,
        "vault_id": VAULT,
        "request_id": "20231114221320123456789012345678",
        "type": type,
        "source": reference(source, set_hash(source)) if source else None,
        "target": reference(target, before if in_place else b""),
        "expected": () if type == KEY_GEN else EXPECTED,
        "eligible": source.node_ids if source else (),
        "replaces": (NodeReplacement(*node_ids("carol", "ivan" if type == RECOVERY else "judy")),)
        if replaced
        else (),
        "retires": (RetiredSets(target.group_id, 1, before),)
        if type in (RECOVERY, REFRESH, RESHARE, ERASE)
        else (),
        "new_policy_hash": policy(predecessor=policy().hash()).hash() if type == POLICY_CHANGE else b"",
        "original_main": RETIRED if type == ROLE_CHANGE else "",
        "operators_needed": 2,
        "curves": CURVES,
        "protocol": protocol_for(type, batch),
        "min_software": "0.1.0",
        "policy_hash": policy().hash(),
        "requester": IntentRequester(
            kind="robot", id="6d3f0c4e-9f43-4c5b-8a6f-6a1f64a6a004", api_key="ab" * 32
        ),
        "not_before": NOW,
        "expires": NOW + DAY,
        "nonce": bytes(range(32)),
        "description": "First key",
        "sign": batch,
        "export": recipient() if type == EXPORT else None,
        "importer": Importer(card("alice").node_id) if type == IMPORT else None,
    }
    return Intent(**(fields | changes))


def approval(
    name: str, digest: bytes, decision: str = APPROVE, time: int = NOW, reason: str = ""
) -> NodeApproval:
    return NodeApproval(
        digest=digest, decision=decision, node_id=card(name).node_id, time=time, reason=reason
    ).signed_by(signer(name))


def set_statement(name: str, state: str = "erased") -> SignedSetStatement:
    return SignedSetStatement(
        state=state,
        vault_id=VAULT,
        group_id=GROUPS["main"],
        epoch=1,
        session_id=bytes(range(32)),
        node_id=card(name).node_id,
        time=NOW,
    ).signed_by(signer(name))


def introduction(by: str, of: HolderCard, digest: bytes, kind: str = "", key: str = "") -> SignedIntroduction:
    """Return a holder's introduction of another node. `key` names the signer, if it is not that holder."""
    keys = of.signing_key, of.encryption_key
    word = SignedIntroduction(digest, of.node_id, *keys, kind or of.kind, card(by).node_id)
    return word.signed_by(signer(key or by))


def anchor() -> TrustAnchor:
    return TrustAnchor(
        organisation_id=ORGANISATION,
        vault_id=VAULT,
        certificate_hash=set_hash(main_group()),
        root_keys=EXPECTED,
        policy_hash=policy().hash(),
        main_group_id=GROUPS["main"],
        main_since=NOW,
    )


def checkpoint(sequence: int = 7, row_hash: bytes = bytes(32)) -> Checkpoint:
    return Checkpoint(
        sequence=sequence, row_hash=row_hash, time=NOW, key=bytes(COORDINATOR_KEY.verify_key)
    ).signed_by(lambda message: COORDINATOR_KEY.sign(message).signature)


def witness(verdict: str = SEEN, earlier: Checkpoint | None = None) -> WitnessStatement:
    return WitnessStatement(
        verdict=verdict, checkpoint=checkpoint(), earlier=earlier, node_id="quoNode", time=NOW + 1000
    ).signed_by(lambda message: WITNESS.sign(message).signature)


def many_recipients(count: int) -> tuple[NamedRecipient, ...]:
    """Return this many recipients on Ethereum, named "supplier 0", "supplier 1" and so on."""
    addresses = (evm_checksum_address(sha256(b"%d" % number).digest()[:20]) for number in range(count))
    return tuple(NamedRecipient(f"supplier {n}", "chain 1", address) for n, address in enumerate(addresses))
