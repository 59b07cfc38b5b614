"""A node's signed statement of the vault policy and Main group that it enforces (R12, R16).

Nodes outside the Main group do not vote on a governance change, and the coordinator can withhold it from
them. A holder's node therefore calls a change "in force" only when it has verified enough statements.
"""

from dataclasses import dataclass
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.codec.canonical_json import canonical_bytes
from wire.codec.record import Hash, Id, Positive, Record, Signature, Time, list_of
from wire.codec.signed_record import SignedRecord

MAX_GROUPS = 4096
_TAG = "quorate/policy-statement/v1"


@dataclass(frozen=True)
class KnownGroup(Record):
    """The latest share set of a Main or Signing group that a node knows. A `retired` group is out of use."""

    group_id: Id
    epoch: Positive
    certificate_hash: Hash
    retired: bool


@dataclass(frozen=True)
class SignedPolicyStatement(SignedRecord):
    """A node's signed statement of the governance state that it enforces for a vault.

    `policy_hash`, `main_group_id` and `main_since` are as in the node's trust anchor. `groups` lists every
    group that could sign, so that the coordinator cannot hide a group from the node that counts the
    statements. `open_ceremony` means that the node took part in creating a share set and does not yet know
    whether that set exists.
    """

    NAME, VERSION = "policy_statement", 1

    vault_id: Id
    node_id: Id
    policy_hash: Hash
    main_group_id: Id
    main_since: Time
    groups: Annotated[tuple[KnownGroup, ...], list_of(KnownGroup, MAX_GROUPS)]
    open_ceremony: bool
    signature: Signature = b""

    @property
    def governance(self) -> tuple[bytes, str, int]:
        """Return the values that are equal on two nodes that have applied the same governance changes."""
        return self.policy_hash, self.main_group_id, self.main_since

    def signed_bytes(self) -> bytes:
        return tagged_hash(_TAG, canonical_bytes({**self.to_json(), "signature": ""}))
