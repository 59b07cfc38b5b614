"""The keys of which this node holds certified shares, read from its own store (R3)."""

from dataclasses import dataclass

from mpc.certificate import Certificate
from mpc.errors import MPCError
from mpc.keyshare import KeyShare
from signers.errors import NodeError
from signers.store.engine.encryption import DataKey
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.shares import ShareRecord, ShareStore, share_associated_data


@dataclass(frozen=True)
class HeldRootKey:
    """A root key from a verified certificate (R3).

    `public_key` and `chain_code` are in hex, and `xpub` is the root extended public key.
    """

    curve: str
    xpub: str
    public_key: str
    chain_code: str


@dataclass(frozen=True)
class HeldKey:
    """A key of which this node holds a certified share.

    `index` is this node's position in the share set, and `certificate_hash` is in hex.
    """

    vault_id: str
    group_id: str
    role: str
    epoch: int
    threshold: int
    participants: int
    index: int
    certificate_hash: str
    root_keys: tuple[HeldRootKey, ...]


def root_keys(certificate: Certificate) -> tuple[HeldRootKey, ...]:
    """Return the root key of each curve in a verified certificate."""
    xpubs = certificate.statement.root_extended_public_keys()
    return tuple(
        HeldRootKey(result.curve, xpubs[result.curve], result.root_key.hex(), result.chain_code.hex())
        for result in certificate.statement.curves
    )


def find_certified_share(shares: ShareStore, group_id: str, certificate_hash: bytes) -> ShareRecord | None:
    """Return this node's share of the set with this certificate hash, or None if it has none or erased it."""
    held = shares.final_of_group(group_id)
    return next(
        (each for each in held if parse_certificate(each.certificate).hash() == certificate_hash), None
    )


def open_share(
    record: ShareRecord, node_id: str, data_key: DataKey, *, verified: Certificate | None = None
) -> KeyShare:
    """Decrypt the share of a certified set, and check it against the set's certificate.

    A caller that has already verified that certificate passes it as `verified`. Otherwise the copy in
    `record` is verified.

    Raises NodeError as `DataKey.open` does, or bad_share_set if they do not match.
    """
    encoded = data_key.open(share_associated_data(record, node_id), record.sealed)
    try:
        share = KeyShare.parse(encoded)
        certificate = verified or Certificate.parse(record.certificate)
        if verified is None:
            certificate.verify()
    except MPCError as error:
        raise NodeError("bad_share_set", f"the stored share set is not valid: {error}") from None
    if certificate.statement != share.statement:
        raise NodeError("bad_share_set", "the stored certificate does not match the stored share")
    return share


def load_held_key(record: ShareRecord, node_id: str, data_key: DataKey) -> HeldKey:
    """Decrypt and verify a certified share, and return the public facts about its key.

    Raises NodeError as `open_share` does.
    """
    share = open_share(record, node_id, data_key)
    certificate = Certificate.parse(record.certificate)
    context = certificate.statement.context
    return HeldKey(
        vault_id=record.vault_id,
        group_id=record.group_id,
        role=context.role,
        epoch=context.epoch,
        threshold=context.threshold,
        participants=context.receivers,
        index=share.index,
        certificate_hash=certificate.hash().hex(),
        root_keys=root_keys(certificate),
    )
