"""The wait for evidence that a database which has restarted or failed over is not behind.

A snapshot of a whole machine takes Postgres and Redis back together, and then looks like a reboot. Only the
nodes can tell the two apart (`node_api`). A wait changes no transfer and no request, and ends without a trace
unless the nodes prove a loss.

One node is enough if it was in contact at the last counted commit, and has run since. A service signer does
not count, nor does a node with an audit alarm. A snapshot of the machine's memory restarts neither server, so
nothing waits after it.
"""

import logging
from collections import defaultdict
from datetime import datetime, timedelta
from uuid import UUID

from django.apps import apps
from django.db import connection
from django.db.models import Q
from django.utils import timezone

from foundation.db import Batched, RawSql, run_batched
from quorate.payments.models import BaseCounter, RestartWait, VaultRestore
from quorate.restore import detection, guard, progress
from vaults.models import Node, NodeKind, RootKey, Vault

logger = logging.getLogger(__name__)

_CONTACT = timedelta(minutes=2)
_IS_WAITING = """
SELECT EXISTS (SELECT FROM payments_restartwait WHERE vault_id = %s AND (stops_signing OR %s))
    OR EXISTS (SELECT FROM payments_accesscheck WHERE instance NOT IN ('', {}))
"""


def read_start() -> datetime:
    """Return when Postgres has started."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_postmaster_start_time()")
        started: datetime = cursor.fetchone()[0]
    return started


def is_waiting(vault_id: UUID, *, to_allocate: bool = False) -> bool:
    """Return whether the vault waits, or whether a restart of the database has yet to be judged."""
    return bool(run_batched(read_waiting([vault_id], to_allocate=to_allocate)))


def read_waiting(vault_ids: list[UUID], *, to_allocate: bool = False, **_: object) -> Batched[set[UUID]]:
    """Read for which of the vaults `is_waiting` is true. This receives a Django signal."""
    if connection.vendor != "postgresql":
        return set()
    sql = _IS_WAITING.format(guard.name_instance())
    answers = yield [RawSql(sql, [each, to_allocate]) for each in vault_ids]
    return {each for each, [(waits,)] in zip(vault_ids, answers, strict=True) if waits}


def judge_restart(previous_identity: str, *, is_redis_unbroken: bool) -> None:
    """Begin the waits that a new instance of the database needs, in the caller's transaction."""
    identity = guard.database_identity()
    before, now = guard.read_timeline(previous_identity), guard.read_timeline(identity)
    # The marks in a Redis that has kept running show a restore of the same timeline.
    if is_redis_unbroken and now and before in (now, ""):
        return
    if previous_identity and guard.copy_identity(previous_identity) == guard.copy_identity(identity):
        # The wait guards the counters in place of their identity, and unlike that, it ends by itself.
        for model in (each for each in apps.get_models() if issubclass(each, BaseCounter)):
            model._default_manager.filter(database_identity=previous_identity).update(
                database_identity=identity
            )
    # A recovery from a backup begins a timeline too, but only a standby was running at the last commit.
    is_failover = (
        bool(before and now) and before != now and read_start() <= detection.load_counter().counted_at
    )
    _begin(stops_signing=not (is_failover or is_redis_unbroken))


def _begin(*, stops_signing: bool) -> None:
    restored = VaultRestore.objects.filter(ended_at=None).values("vault")
    keyed = Vault.objects.filter(pk__in=RootKey.objects.values("vault")).exclude(pk__in=restored)
    times = {"entered_at": timezone.now(), "complete_until": detection.load_counter().counted_at}
    witnesses = defaultdict(list)
    in_contact = Node.objects.filter(last_seen_at__gte=times["complete_until"] - _CONTACT, retired_at=None)
    if (started := read_start()) > times["complete_until"]:
        # Nodes are served while Redis is down, and a call since the start says nothing about the time before.
        in_contact = in_contact.filter(last_seen_at__lt=started)
    for node in in_contact.exclude(kind=NodeKind.SERVICE):
        # A restored database may not know a node's kind, but its card does.
        if node.holder_card.get("kind") != "service":
            witnesses[node.organisation_id].append(node.pk)
    rows = [
        RestartWait(
            vault_id=vault_id, stops_signing=stops_signing, witnesses=witnesses[organisation_id], **times
        )
        for vault_id, organisation_id in keyed.values_list("pk", "organisation")
    ]
    # A wait from an earlier restart keeps its time, but the answers to it no longer count.
    RestartWait.objects.bulk_create(
        rows,
        update_conflicts=True,
        unique_fields=["vault"],
        update_fields=["entered_at", *["stops_signing"] * stops_signing],
    )
    if rows:
        progress.ask_nodes(Node.objects.all())
        logger.warning("The database has restarted, and %d vaults wait for their nodes.", len(rows))


def accept_witness(node: Node, question: datetime, running_since: datetime) -> None:
    """End the waits of the node's organisation, if the node would have seen the commits that may be lost.

    A node that has started since may have come back with the same snapshot, and so may a service signer.
    """
    waits = RestartWait.objects.filter(entered_at__lt=question, complete_until__gte=running_since)
    waits.filter(pk__in=[each.pk for each in waits if node.pk in each.witnesses]).delete()


def end_answered(node: Node | None = None) -> None:
    """End the waits for which a quorum has answered: all, or those of one node's organisation."""
    own = Q(vault__organisation=node.organisation_id) if node else Q()
    waits = list(RestartWait.objects.filter(own))
    for wait, answers in zip(waits, progress.load_answers(waits), strict=True):
        if not answers.silence:
            RestartWait.objects.filter(pk=wait.pk, entered_at=wait.entered_at).delete()
