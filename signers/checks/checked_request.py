"""A request whose documents a node has verified, and the node's verdict on it."""

from dataclasses import dataclass

from mpc.certificate import Certificate
from signers.checks.rules.local_policy import ASK, AUTO, BY_PASSKEY, ON_NODE, LocalRule
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent
from wire.policy.vault_policy import VaultPolicy


@dataclass(frozen=True)
class Verdict:
    """How a request that the node does not refuse may be approved.

    `action` is the least that is enough: `AUTO` (a rule), `BY_PASSKEY` (a passkey vote, R10), `ASK` (a
    passkey vote with a confirmation code, R33) or `ON_NODE`. `rule` is the matching local rule, or None if
    the node has no vote. `node_only_reason` explains `ON_NODE` to the holder. `warnings` is empty if a rule
    approves unattended. `silent_nodes` has the ids in `not_frozen_by` that lack a recent statement.
    `awaits_people` means that the rule may approve when the tier's outside approvals have arrived (R42).
    `lacks_totals` means that the node does not know how much of the rule's `per_day` is used (R30).
    """

    action: str = ON_NODE
    rule: LocalRule | None = None
    node_only_reason: str = "your node has no vote on the request"
    warnings: tuple[str, ...] = ()
    silent_nodes: tuple[str, ...] = ()
    awaits_people: bool = False
    lacks_totals: bool = False


@dataclass(frozen=True)
class Attempt:
    """The holders whose approvals of a request are validly signed, and those chosen to deal or sign.

    `unproved` has the holders of the source group who need a share proof and have given none (R43).
    """

    approvers: frozenset[str]
    dealers: tuple[str, ...]
    unproved: frozenset[str] = frozenset()


@dataclass(frozen=True)
class CheckedRequest:
    """A request with its parsed and verified documents."""

    intent: Intent
    manifest: Manifest
    source_manifest: Manifest | None
    policy: VaultPolicy
    new_policy: VaultPolicy | None = None
    # The verified certificate of the share set that deals or decides. It is None for a KeyGen or an Import.
    source: Certificate | None = None
    # False if this node's holder is only notified of the request and has no vote (R17).
    voter: bool = True
    # This is None until the coordinator orders a start.
    attempt: Attempt | None = None
    verdict: Verdict = Verdict()

    @property
    def digest(self) -> bytes:
        return self.intent.digest()

    def is_outside(self, node_id: str) -> bool:
        """Return whether this is a payment by a group in which the node has no share (R42)."""
        return self.intent.sign is not None and node_id not in self.manifest.node_ids

    @property
    def automatic(self) -> bool:
        """Return whether a rule approves the request without the holder."""
        return self.verdict.action == AUTO

    @property
    def by_passkey(self) -> bool:
        """Return whether the holder's passkey vote alone is enough."""
        return self.verdict.action in (AUTO, BY_PASSKEY)

    @property
    def by_code(self) -> bool:
        """Return whether the holder's passkey vote is enough together with a confirmation code."""
        return self.verdict.action in (AUTO, BY_PASSKEY, ASK)
