"""The trust anchor: the facts about a vault that a node pins before it joins the vault (R6).

An existing holder exports the anchor from its own store. The operator of the joining node compares the
anchor's fingerprint with that holder and pins the anchor. The node then verifies the chain of certificates,
starting at `certificate_hash`.
"""

from dataclasses import dataclass
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.codec.record import Hash, Id, Record, Time, list_of
from wire.intents.intent import CURVES, ExpectedKey

_TAG, _VAULT_TAG = "quorate/anchor/v1", "quorate/vault-words/v1"


def vault_fingerprint_hash(organisation_id: str, vault_id: str, certificate_hash: bytes) -> bytes:
    """Return the hash that identifies a vault by the hash of its first certificate."""
    return tagged_hash(_VAULT_TAG, organisation_id.encode(), vault_id.encode(), certificate_hash)


@dataclass(frozen=True)
class TrustAnchor(Record):
    """A vault's trust anchor.

    `certificate_hash` is the hash of the KeyGen certificate, and `root_keys` has one key per curve.
    `policy_hash` identifies the vault's current policy (R12), and `main_group_id` its current Main group.
    `main_since` is the `not_before` time of the request that made this group Main, in Unix milliseconds.
    Earlier role changes no longer count (R16).
    """

    NAME, VERSION, MAX_BYTES = "anchor", 1, 1 << 16

    organisation_id: Id
    vault_id: Id
    certificate_hash: Hash
    root_keys: Annotated[tuple[ExpectedKey, ...], list_of(ExpectedKey, len(CURVES))]
    policy_hash: Hash
    main_group_id: Id
    main_since: Time

    def fingerprint_hash(self) -> bytes:
        """Return the hash of the whole anchor, which people compare as its fingerprint."""
        return tagged_hash(_TAG, self.encode())

    def vault_fingerprint_hash(self) -> bytes:
        """Return the hash that identifies the vault by its first certificate.

        Unlike the anchor's fingerprint, it is the same on all nodes for the whole life of the vault.
        """
        return vault_fingerprint_hash(self.organisation_id, self.vault_id, self.certificate_hash)


@dataclass(frozen=True)
class AnchorList(Record):
    """The trust anchors of several vaults, for which people compare one fingerprint."""

    NAME, VERSION, MAX_BYTES = "anchors", 1, 1 << 22

    anchors: Annotated[tuple[TrustAnchor, ...], list_of(TrustAnchor, 4096)]

    def fingerprint_hash(self) -> bytes:
        return tagged_hash("quorate/anchor-list/v1", self.encode())
