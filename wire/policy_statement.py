"""A node's signed statement of the vault policy and Main group that it enforces (R12, R16).

Nodes outside the Main group do not vote on a governance change, and the coordinator can withhold it from
them. A holder's node therefore calls a change "in force" only when it has verified enough statements.
"""

from dataclasses import dataclass
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.canonical import canonical_bytes
from wire.record import Hash, Id, Positive, Record, Signature, Time, several
from wire.signatures import Signed

MAX_GROUPS = 4096
_TAG = "quorate/policy-statement/v1"


@dataclass(frozen=True)
class KnownGroup(Record):
    """The latest share set that a node knows of a Main or Signing group. retired: it is out of use."""

    group_id: Id
    epoch: Positive
    certificate_hash: Hash
    retired: bool


@dataclass(frozen=True)
class PolicyStatement(Signed):
    """policy_hash, main_group_id, main_since: as in the node's trust anchor; groups: every group that could
    sign, so that the coordinator cannot hide a group from the node that counts the statements; open_ceremony:
    the node has taken part in making a share set, and does not know yet whether that set exists."""

    NAME, VERSION = "policy_statement", 1

    vault_id: Id
    node_id: Id
    policy_hash: Hash
    main_group_id: Id
    main_since: Time
    groups: Annotated[tuple[KnownGroup, ...], several(KnownGroup, MAX_GROUPS)]
    open_ceremony: bool
    signature: Signature = b""

    @property
    def governance(self) -> tuple[bytes, str, int]:
        """Return what two nodes have in common when they have applied the same governance changes."""
        return self.policy_hash, self.main_group_id, self.main_since

    def signed_bytes(self) -> bytes:
        return tagged_hash(_TAG, canonical_bytes({**self.to_json(), "signature": ""}))
