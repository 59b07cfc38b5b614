"""The draft of a request before it has an id: its share sets, its target roster and its source holders."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from tss.models import ShareSet
from vaults.models import Group, Holder
from wire.holders.manifest import Manifest
from wire.intents.intent import ExpectedKey, GroupReference, LiftedFreeze, NodeReplacement, RetiredSets
from wire.intents.sign_batch import SignBatch


@dataclass(frozen=True)
class ActiveShareSet:
    """The share set that a group currently uses, with its manifest and the holders in index order."""

    group: Group
    share_set: ShareSet
    manifest: Manifest
    holders: Sequence[Holder]

    @property
    def certificate_hash(self) -> bytes:
        return bytes.fromhex(self.share_set.certificate_hash)

    def reference(self) -> GroupReference:
        """Return the reference by which an intent names this set as its source."""
        return build_group_reference(self.manifest, self.certificate_hash)

    def retired(self) -> RetiredSets:
        """Return the entry by which an intent retires this set."""
        return RetiredSets(str(self.group.id), self.share_set.epoch, self.certificate_hash)


@dataclass(frozen=True)
class SourceHolders:
    """The source share set of a request, and its `eligible` holders, who may vote and deal.

    The holders are listed in order of preference (R21). `counts_own_vote` says whether the approvals of the
    requester's nodes count (R14).
    """

    active_set: ActiveShareSet
    eligible: Sequence[Holder]
    counts_own_vote: bool = False


@dataclass(frozen=True)
class HolderInfo:
    """The display name of a holder in the target roster, and whether the holder signs routinely."""

    name: str
    signer: bool


@dataclass(frozen=True)
class Draft:
    """A validated request from which the intent and the database rows are built.

    `manifest` is the roster that the target group would have, and `held` is the share set that it has now.
    `holder_info` describes the target holders by node id. `notified` maps node ids to the names of old
    holders who have no vote (R17). `batch` holds the messages of a Sign request. `lifts` holds the freezes
    that a PolicyChange names, or is None if it lifts all older freezes. `approvals` is the size of the
    Main group if all its holders must approve an Erase. `repairs` has the voters on a switch who lack their
    share. `min_software` is set if the request needs a newer feature than all nodes have.
    """

    target: Group
    manifest: Manifest
    holder_info: Mapping[str, HolderInfo]
    held: ActiveShareSet | None = None
    source: SourceHolders | None = None
    expected: tuple[ExpectedKey, ...] = ()
    replaces: tuple[NodeReplacement, ...] = ()
    retires: tuple[RetiredSets, ...] = ()
    notified: Mapping[str, str] = field(default_factory=dict)
    new_policy: str = ""
    new_policy_hash: bytes = b""
    original_main: str = ""
    batch: SignBatch | None = None
    remaining_recovery: bytes = b""
    lifts: tuple[LiftedFreeze, ...] | None = None
    approvals: int = 0
    repairs: tuple[str, ...] = ()
    min_software: str = ""

    def target_reference(self) -> GroupReference:
        """Return the intent's reference to the target group, which names its current share set, if any."""
        return build_group_reference(self.manifest, self.held.certificate_hash if self.held else b"")


def build_group_reference(manifest: Manifest, certificate_hash: bytes) -> GroupReference:
    """Return the reference by which an intent names a roster and the certificate of its share set."""
    return GroupReference(
        group_id=manifest.group_id,
        role=manifest.role,
        manifest_hash=manifest.hash(),
        threshold=manifest.threshold,
        participants=manifest.participants,
        epoch=manifest.epoch,
        certificate_hash=certificate_hash,
    )
