"""Warnings that approvers see next to the intent, such as new nodes and missing backups."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta

from django.utils import timezone

from quorate.console.vaults.signing_groups import explain_new_signing_group
from tss.documents import parse_manifest
from tss.models import TssRequest, Voter
from tss.nodes import backup_status
from vaults.models import NodeKind

NEW_NODE_AGE = timedelta(hours=24)


@dataclass(frozen=True)
class Risk:
    """A warning about holders. The page always shows `label`, and shows `text` when it is expanded."""

    label: str
    text: str


def collect_warnings(request: TssRequest) -> tuple[Risk, ...]:
    """Return the warnings for a request. Prefetch `voters` with their nodes."""
    voters = [voter for voter in request.voters.all() if voter.source or voter.target]
    signing = (Risk("Main group stops signing", text) for text in explain_new_signing_group(request))
    return (
        *signing,
        *_newcomer_warnings(request, voters),
        *_node_warnings(voters),
        *_backup_warnings(request, voters),
    )


def _newcomer_warnings(request: TssRequest, voters: list[Voter]) -> Iterator[Risk]:
    """Yield a warning if a new node from outside the source group would get a share of an existing key.

    New nodes are normal in all other requests, where the warning would only teach people to ignore warnings.
    """
    if not request.source_manifest:
        return
    holders, since = parse_manifest(request.source_manifest).node_ids, timezone.now() - NEW_NODE_AGE
    joining = [voter for voter in voters if voter.target and voter.node_id not in holders]
    if new := [voter.name for voter in joining if voter.node.enrolled_at > since]:
        yield Risk(
            f"{len(new)} newly enrolled",
            f"These nodes enrolled less than 24 hours ago: {', '.join(new)}. Approve only if you know "
            "their holders.",
        )


def _node_warnings(voters: list[Voter]) -> Iterator[Risk]:
    """Yield warnings about nodes that are on different versions or are run by the service."""
    versions = {voter.node.software or "unknown" for voter in voters}
    if len(versions) > 1:
        yield Risk(
            f"{len(versions)} software versions",
            f"The nodes run different software versions: {', '.join(sorted(versions))}.",
        )
    if services := [voter.name for voter in voters if voter.node.kind == NodeKind.SERVICE]:
        yield Risk(
            f"{len(services)} run by the coordinator",
            f"These service signers count as part of the coordinator: {', '.join(services)}.",
        )


def _backup_warnings(request: TssRequest, voters: list[Voter]) -> Iterator[Risk]:
    """Yield warnings about the voters' shares of this key that lack a backup or a restore test."""
    names = {voter.node_id: voter.name for voter in voters}
    held = backup_status.select_holders_with_backups().filter(
        group__vault=request.vault_id, node__in=list(names)
    )
    shares = list(held.values_list("node", "backed_up_at", "tested_at"))
    if without_backup := {names[node_id] for node_id, backed_up_at, _ in shares if backed_up_at is None}:
        yield Risk(
            f"{len(without_backup)} without a backup",
            "These holders have a share of this key that is not backed up: "
            f"{', '.join(sorted(without_backup))}.",
        )
    if untested := {
        names[node_id]
        for node_id, backed_up_at, tested_at in shares
        if backed_up_at and backup_status.is_restore_test_overdue(tested_at)
    }:
        yield Risk(
            f"{len(untested)} without a restore test",
            f"These holders have no recent restore test of their backups: {', '.join(sorted(untested))}.",
        )
