"""Builders for valid requests of every type, as an honest coordinator would create them."""

import secrets
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from tests import fixture_cache
from tests.signers.fake_coordinator import Group, Request
from tests.signers.group_ids import with_derived_id
from wire.ceremonies.ceremony_context import protocol_for
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest
from wire.intents.intent import (
    CURVES,
    ERASE,
    KEY_GEN,
    KEY_GEN_FROM_KEY_GROUP,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    REQUEST_TYPES,
    RESHARE,
    ROLE_CHANGE,
    SIGN,
    ExpectedKey,
    GroupReference,
    HistoryLink,
    Intent,
    IntentRequester,
    NodeReplacement,
    RetiredSets,
)
from wire.intents.sign_batch import SignBatch
from wire.policy.vault_policy import VaultPolicy

if TYPE_CHECKING:
    from tests.signers.world import World

DAY = 24 * 3600 * 1000
ORGANISATION = "6d3f0c4e-9f43-4c5b-8a6f-6a1f64a6a001"
VAULT, GROUP = "6d3f0c4e-9f43-4c5b-8a6f-6a1f64a6a002", "group-1"


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def next_request_date(previous: int) -> int:
    """Return a `not_before` that lies a second in the past, but after the date of the previous request.

    Nodes order the changes of the Main group by this date (R16), and a fast processor builds two requests in
    one millisecond. The coordinator keeps the same order in `tss/builders/intents.py`.
    """
    return max(now_ms() - 1000, previous + 1)


def vault_policy(vault_id: str = VAULT, **changes: Any) -> VaultPolicy:
    """Return a policy under which anybody may request anything and retired shares have no grace period."""
    policy = VaultPolicy(
        vault_id=vault_id,
        creators=dict.fromkeys(REQUEST_TYPES, ("admin", "robot")),
        request_lifetime=DAY,
        required_approvals=2,
        erase_grace=0,
        erase_after_backup=fixture_cache.PROVED,
        shared_nodes=True,
        export_approvals=2,
    )
    return replace(policy, **changes)


def first_link() -> HistoryLink | None:
    """Return the `history` of a vault's first request, which is None in a test that is marked `unproved`."""
    return HistoryLink() if fixture_cache.PROVED else None


def by_kind(*, proved: Any, unproved: Any) -> Any:
    """Return what a test with the fixture `both_kinds` expects of the current kind of vault."""
    return proved if fixture_cache.PROVED else unproved


def key_gen(manifest: Manifest, policy: VaultPolicy, **changes: Any) -> Request:
    intent = _intent(KEY_GEN, manifest, policy, next_request_date(0), **{"history": first_link(), **changes})
    return Request(intent, manifest, policy)


class RequestBuilder:
    """A builder of requests for the groups of one `World`."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._asked_at = 0
        self.policy = vault_policy()

    def share_to(
        self,
        names: Sequence[str],
        threshold: int = 2,
        role: str = "signing",
        source: str = GROUP,
        *,
        group_id: str = "",
        **changes: Any,
    ) -> Request:
        """Create a KeyGenFromKeyGroup request for a new group. `group_id` replaces its derived id."""
        manifest = self._first_roster(group_id, role, threshold, names)
        return self._from(KEY_GEN_FROM_KEY_GROUP, source, manifest, **changes)

    def refresh(self, group_id: str = GROUP, **changes: Any) -> Request:
        group = self._group(group_id)
        manifest = replace(group.manifest, epoch=group.manifest.epoch + 1)
        return self._from(REFRESH, group_id, manifest, **{**self._in_place(group), **changes})

    def repair(self, names: Sequence[str], **changes: Any) -> Request:
        """Create a Refresh of Main that also gives new shares to these holders, who lack the current one."""
        link = HistoryLink(self._world.mailbox.tip, repairs=tuple(map(self._world.node_id, names)))
        return self.refresh(history=link if link.after else None, **changes)

    def reshare(
        self, names: Sequence[str], threshold: int = 2, group_id: str = GROUP, **changes: Any
    ) -> Request:
        """Create a Reshare request that changes the group's members or threshold."""
        group = self._group(group_id)
        old = group.manifest
        manifest = self._roster(group_id, old.role, old.epoch + 1, threshold, names)
        return self._from(RESHARE, group_id, manifest, **{**self._in_place(group), **changes})

    def recovery(
        self, replaced: Mapping[str, str], source: str, group_id: str = GROUP, **changes: Any
    ) -> Request:
        """Create an in-place Recovery request. `replaced` maps old node names to new node names."""
        group = self._group(group_id)
        new = {self._world.node_id(old): self._world.card(new) for old, new in replaced.items()}
        holders = tuple(new.get(card.node_id, card) for card in group.manifest.holders)
        manifest = replace(group.manifest, epoch=group.manifest.epoch + 1, holders=holders)
        replaces = tuple(
            NodeReplacement(self._world.node_id(old), self._world.node_id(new))
            for old, new in replaced.items()
        )
        return self._from(
            RECOVERY, source, manifest, **{**self._in_place(group), "replaces": replaces, **changes}
        )

    def recovery_into(
        self, names: Sequence[str], source: str, old_main: str = GROUP, *, group_id: str = "", **changes: Any
    ) -> Request:
        """Create a Recovery request into a new Main group that replaces the lost group."""
        manifest = self._first_roster(group_id, "main", 2, names)
        retires = self._in_place(self._group(old_main))["retires"]
        return self._from(RECOVERY, source, manifest, retires=retires, **changes)

    def erase(self, group_id: str, source: str = GROUP, **changes: Any) -> Request:
        group = self._group(group_id)
        return self._from(ERASE, source, group.manifest, **self._in_place(group), **changes)

    def role_change(
        self, group_id: str, source: str = GROUP, original_main: str = "retired", **changes: Any
    ) -> Request:
        manifest = self._group(group_id).manifest
        return self._from(ROLE_CHANGE, source, manifest, original_main=original_main, **changes)

    def policy_change(self, group_id: str = GROUP, **changes: Any) -> Request:
        new = replace(self.policy, predecessor=self.policy.hash(), **changes)
        request = self._from(
            POLICY_CHANGE, group_id, self._group(group_id).manifest, new_policy_hash=new.hash()
        )
        return replace(request, new_policy=new)

    def sign(self, batch: SignBatch, group_id: str = GROUP, **changes: Any) -> Request:
        fields = {"sign": batch, "protocol": protocol_for(SIGN, batch), **changes}
        return self._from(SIGN, group_id, self._group(group_id).manifest, **fields)

    # parts

    def _group(self, group_id: str) -> Group:
        return self._world.mailbox.groups[group_id]

    def _roster(self, group_id: str, role: str, epoch: int, threshold: int, names: Sequence[str]) -> Manifest:
        cards: tuple[HolderCard, ...] = tuple(map(self._world.card, names))
        return Manifest(ORGANISATION, VAULT, group_id, role, epoch, threshold, cards)

    def _first_roster(self, group_id: str, role: str, threshold: int, names: Sequence[str]) -> Manifest:
        roster = self._roster(group_id, role, 1, threshold, names)
        return roster if group_id else with_derived_id(roster, self._world.mailbox.groups)

    def _in_place(self, group: Group) -> dict[str, Any]:
        retired = RetiredSets(
            group.manifest.group_id, group.certificate.statement.context.epoch, group.certificate.hash()
        )
        return {"retires": (retired,)}

    def _from(self, type: str, source_id: str, manifest: Manifest, **changes: Any) -> Request:
        source = self._group(source_id)
        held = self._world.mailbox.groups.get(manifest.group_id)
        fields: dict[str, Any] = {
            "source": _reference(source.manifest, source.certificate.hash()),
            "target": _reference(manifest, held.certificate.hash() if held else b""),
            "expected": tuple(
                ExpectedKey(each.curve, each.root_key, each.chain_code)
                for each in source.certificate.statement.curves
            ),
            "eligible": source.manifest.node_ids,
        }
        if (tip := self._world.mailbox.tip) and type != SIGN:
            fields["history"] = HistoryLink(tip)
        self._asked_at = next_request_date(self._asked_at)
        intent = _intent(type, manifest, self.policy, self._asked_at, **{**fields, **changes})
        return self._world.mailbox.add(Request(intent, manifest, self.policy, source.manifest))


def _reference(manifest: Manifest, certificate_hash: bytes = b"") -> GroupReference:
    return GroupReference(
        manifest.group_id,
        manifest.role,
        manifest.hash(),
        manifest.threshold,
        manifest.participants,
        manifest.epoch,
        certificate_hash,
    )


def _intent(type: str, manifest: Manifest, policy: VaultPolicy, date: int, **changes: Any) -> Intent:
    intent = Intent(
        organisation_id=manifest.organisation_id,
        vault_id=manifest.vault_id,
        request_id=f"20260101000000{secrets.randbelow(10**18):018}",
        type=type,
        target=_reference(manifest),
        curves=CURVES,
        protocol=protocol_for(type),
        min_software="0.1.0",
        policy_hash=policy.hash(),
        requester=IntentRequester("robot", "robot-1", "ab" * 32),
        not_before=date,
        expires=date + DAY,
        nonce=secrets.token_bytes(32),
        description="A key for the tests",
        operators_needed=2,
        overlap_accepted=True,
    )
    return replace(intent, **changes)
