"""The end of an example: the real coordinator takes over, with a database that knows only the first key."""

from contextlib import suppress
from copy import copy
from pathlib import Path
from unittest.mock import patch
from uuid import UUID

from django.db import transaction

from foundation.audit import throttle
from signers.errors import NodeError
from signers.store.tables.requests import REFUSED
from tests import fixture_cache
from tests.signers.hostile.authority.oracle import THRESHOLD, Shares
from tests.signers.hostile.authority.scene import Scene
from tests.signers.hostile.authority.vault import HONEST, FirstVault
from tests.signers.world import DAY, ORGANISATION, VAULT
from tests.tss.real_nodes import CoordinatorWithRealNodes, InProcessTransport
from tests.tss.real_vaults import SIGN, current_main_group, upload_history
from tests.tss.simulation import SYSTEM
from tss.documents import parse_intent, parse_manifest
from tss.history import load_tip
from tss.models import OPEN_STATES, HistoryEntry, ShareSet, TssRequest, UnconfirmedUpload, Voter
from tss.restore.confirmations import accept_upload
from tss.services import cancel_request
from vaults import services
from vaults.errors import ServiceError
from vaults.models import Group, Organisation

_MOST_TURNS = 12


def check_replacement(scene: Scene) -> None:
    """Let the nodes upload their history. Main must then be able to change the policy and to sign."""
    if not scene.oracle.completed:
        return
    throttle.reset()
    with transaction.atomic():
        site = fixture_cache.cached_setup(_install, scene.vault)
        for name in HONEST:
            node = site.nodes[name] = scene.world.restart(name)
            node._transport = InProcessTransport(node.identity)
        failure = _continue(scene, site)
        transaction.set_rollback(True)
    for name in HONEST:
        scene.oracle.check_node(name, scene.observe(name))
    if not failure:
        scene.counts["vaults continued by the real coordinator"] += 1
    elif excuse := _find_excuse(scene):
        scene.counts[f"continuation not promised: {excuse}"] += 1
    else:
        scene.oracle.violated("cannot_continue", failure)


def _install(vault: FirstVault) -> CoordinatorWithRealNodes:
    """Write the database of the time just after the KeyGen, with the ids that the nodes already know."""
    create, (key_gen, *_) = Organisation.objects.create, vault.requests
    with (
        patch.object(
            Organisation.objects, "create", lambda **row: create(**row | {"id": UUID(ORGANISATION)})
        ),
        patch("vaults.services.vaults.uuid", uuid4=lambda: UUID(VAULT)),
        patch("vaults.policies.initial_policy", lambda vault_id: key_gen.policy),
    ):
        site = CoordinatorWithRealNodes(Path())
    for name in HONEST:
        node = site.nodes[name] = vault.world.reopen(name)
        node._transport = InProcessTransport(node.identity)
        site.enrol(name)
    services.restore_group(vault=site.vault, type="MainGroup", manifest=key_gen.manifest)
    node = site.nodes["a"]
    lacking = node.transport.history([key_gen.digest], node.store.history.get([key_gen.digest]))
    assert not lacking, node.transport.refused
    site.close()
    site.nodes = {}
    return site


def _continue(scene: Scene, site: CoordinatorWithRealNodes) -> str:
    """Return why the vault does not work, or "" if it does."""
    errors = _upload(scene, site)
    _lift_quarantines(scene, site)
    change = {"policy": {"request_lifetime": 2 * DAY}, "prove_history": not load_tip(site.vault.pk)}
    failure = _complete(scene, site, "PolicyChange", **change)
    if failure and _accept_revoked_approvals(scene, site):
        failure = _complete(scene, site, "PolicyChange", policy={"request_lifetime": 2 * DAY})
    if failure and scene.oracle.is_forked:
        failure = _recover(scene, site) and failure
    if not failure and (failure := _sign(scene, site)) and _end_quarantines(scene, site):
        failure = _sign(scene, site)
    return failure and f"{failure}; refused uploads: {errors}"


def _upload(scene: Scene, site: CoordinatorWithRealNodes) -> list[str]:
    """Let the nodes upload until the coordinator accepts nothing more, and return its last errors.

    The holders lift the restrictions of the changes that they have approved, because some never took effect.
    """
    errors, stored = [], None
    for node in site.nodes.values():
        for pending in node.store.pending_changes.all():
            node.lift_restriction(pending)
    while stored != (stored := (TssRequest.objects.count(), HistoryEntry.objects.count())):
        errors = upload_history(site)
        if _accept_switches(site):
            errors = upload_history(site)
    return errors


def _accept_switches(site: CoordinatorWithRealNodes) -> bool:
    """Accept switches and the first unproved groups as the operator, and return whether there were any."""
    waiting = (
        (each.digest, parse_intent(each.intent)) for each in UnconfirmedUpload.objects.filter(accepted=False)
    )
    digests = {digest for digest, intent in waiting if intent.is_switch or intent.history is None}
    for digest in digests:
        accept_upload(actor=SYSTEM, vault=site.vault, digest=digest)
    return bool(digests)


def _accept_revoked_approvals(scene: Scene, site: CoordinatorWithRealNodes) -> bool:
    """Run `changes accept` for real changes that other nodes have applied, on the nodes that have revoked an
    approver. Return whether there were any. See "Entries" in docs/specification/vault-history.md.
    """
    entries = {name: scene.observe(name).entries for name in HONEST}
    applied = frozenset().union(*entries.values())
    changes = [each for each in scene.requests if each.intent.type in ("PolicyChange", "RoleChange")]
    waiting = [
        (node, change.digest)
        for name, node in site.nodes.items()
        for change in changes
        if change.digest in applied - entries[name] and node.store.anchors.revoked(VAULT) & {*change.approved}
    ]
    for node, digest in waiting:
        node.accept_change(digest)
    scene.counts["changes accepted despite a revoked approval"] += len(waiting)
    return bool(waiting)


def _end_quarantines(scene: Scene, site: CoordinatorWithRealNodes) -> bool:
    """Follow "Quarantine" in docs/holders/disaster-recovery.md, and return whether any node needed that."""
    missed = [(name, each) for name in HONEST for sets in _list_missed_sets(scene, name) for each in sets]
    _lift_quarantines(scene, site)
    for group in sorted({each.group for name, each in missed if _is_renewable(scene, name, each)}):
        failure = _complete(scene, site, "Refresh", Group.objects.get(pk=group))
        scene.counts[f"Refreshes for a quarantined node, {'failed' if failure else 'completed'}"] += 1
    _lift_quarantines(scene, site)
    return bool(missed)


def _lift_quarantines(scene: Scene, site: CoordinatorWithRealNodes) -> None:
    """Run `quarantine lift` on the nodes that have missed only abandoned sets."""
    for name, node in site.nodes.items():
        missed = _list_missed_sets(scene, name)
        if all(sets and not any(_is_renewable(scene, name, each) for each in sets) for sets in missed):
            scene.counts["quarantines lifted"] += node.store.shares.lift_quarantine(VAULT)


def _list_missed_sets(scene: Scene, name: str) -> list[list[Shares]]:
    """Return the sets that each of a node's quarantines can mean, because a quarantine names no group.

    A node that has lost no share gets no remedy, so that a false quarantine remains a violation.
    """
    held = scene.observe(name).held
    sets = scene.oracle.sets if scene.lost[name] else []
    lacking = [each for each in sets if name in each.members and each.hash not in held]
    return [
        [each for each in lacking if (each.role, each.epoch) == (quarantine.role, quarantine.epoch)]
        for quarantine in scene.world.store(name).shares.quarantines()
    ]


def _is_renewable(scene: Scene, name: str, shares: Shares) -> bool:
    """Return whether a Refresh would give the node a successor of the set."""
    sets = ShareSet.objects.filter(group=shares.group, group__retired_at=None)
    rosters = [parse_manifest(each.manifest) for each in sets.filter(active=True)]
    is_holder = any(scene.world.node_id(name) in each.node_ids for each in rosters)
    return is_holder and sets.filter(certificate_hash=shares.hash).exists()


def _sign(scene: Scene, site: CoordinatorWithRealNodes) -> str:
    """Sign with every group that the coordinator lets sign. After a fork, one such group is enough."""
    groups = Group.objects.filter(type="SigningGroup", status="Valid", retired_at=None)
    failures = [
        _complete(scene, site, "Sign", each, batch=SIGN) for each in groups or [current_main_group(site)]
    ]
    return min(failures) if scene.oracle.is_forked else max(failures)


def _recover(scene: Scene, site: CoordinatorWithRealNodes) -> str:
    """Settle with a Recovery group, because the Main group on the database's side may have no shares."""
    failure = "there is no Recovery group"
    members = [name for name in HONEST if name not in scene.leaked][-THRESHOLD:]
    for source in Group.objects.filter(type="RecoveryGroup", status="Valid", retired_at=None):
        if not (
            failure := _complete(
                scene, site, "Recovery", site.group(*members), source_group_id=str(source.pk)
            )
        ):
            break
    return failure


def _complete(
    scene: Scene, site: CoordinatorWithRealNodes, type: str, group: Group | None = None, **fields
) -> str:
    """Run a request that all holders approve if they can. Return why it has failed, or "" if it has not."""
    try:
        request = site.ask(type, group, **fields)
    except ServiceError as error:
        return f"{type}: {error.message}"
    # The other nodes sleep.
    voters = set(Voter.objects.filter(request=request).values_list("node_id", flat=True))
    refusals, site = {}, copy(site)
    site.nodes = {name: node for name, node in site.nodes.items() if node.identity.node_id in voters}
    for _ in range(_MOST_TURNS):
        site.step(request)
        if request.state not in OPEN_STATES:
            break
        for name, node in site.nodes.items():
            record = node.store.requests.get(request.digest)
            if record and record.verdict == REFUSED:
                refusals[name] = record.message
            elif record and not node.store.requests.own_decision(request.digest, node.identity.node_id):
                with suppress(NodeError):
                    node.approve(record)
    if request.state == "Succeeded":
        scene.oracle.record_retirement(
            *(x.certificate_hash.hex() for x in parse_intent(request.intent).retires)
        )
        return ""
    if request.state in OPEN_STATES:
        cancel_request(actor=SYSTEM, request=request)
    return f"{type} is {request.state}: {request.state_reason} {refusals}"


def _find_excuse(scene: Scene) -> str:
    """Return why the promise does not cover this example, or "" if it does."""
    for shares in scene.oracle.sets:
        if sum(shares.hash not in scene.lost[name] for name in shares.members) < THRESHOLD:
            return "restored nodes have lost a group's shares"
        revoked = {each.old for request in scene.requests for each in request.intent.replaces}
        able = (name for name in shares.members if scene.world.node_id(name) not in revoked)
        if scene.oracle.is_forked and sum(shares.hash not in scene.lost[name] for name in able) < THRESHOLD:
            return "the sides have revoked too many of a group's holders"
    return ""
