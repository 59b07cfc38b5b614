"""Holders' signed statements that they have erased a share (R26, R28) or abandoned a new share."""

from django.db import IntegrityError, transaction

from mpc.dealing_messages import ROUND_ACTIVATED
from tss import webhook_events
from tss.ceremonies import evidence, supervisor
from tss.ceremonies.failure_reasons import ABANDONED
from tss.documents import get_dealing_context, load_participant_names
from tss.errors import ItemRefused
from tss.models import Ceremony, CeremonyState, Message, Participant, SetStatement, ShareSet
from vaults.actors import Actor
from vaults.models import Node
from wire.ceremonies import share_set_statement
from wire.ceremonies.envelope import ROUND_MESSAGE
from wire.codec.canonical_json import Json
from wire.codec.fields import WireError


def accept_share_statement(*, node: Node, value: Json) -> None:
    """Verify and store a node's statement about its share of a set. Only the first of each kind is stored.

    An `abandoned` statement ends a ceremony that waits for the node. The set can then never become final, so
    another attempt is safe. Raises ItemRefused or WireError.
    """
    statement = share_set_statement.SignedSetStatement.from_json(value)
    if statement.node_id != node.tss_node_id:
        raise ItemRefused("foreign_node", "the statement belongs to another node")
    if statement.state not in share_set_statement.STATES:
        raise WireError("statement.state", "must be erased or abandoned")
    participant = (
        Participant.objects.select_related("ceremony__request")
        .filter(ceremony=statement.session_id.hex(), ceremony__changes_shares=True, node=node)
        .first()
    )
    if participant is None:
        raise ItemRefused(
            "unknown_session",
            "this node is not a participant of any ceremony with this session id that creates shares",
        )
    ceremony = participant.ceremony
    context = get_dealing_context(ceremony)
    if not statement.verify(context.verify_key(participant.index)):
        raise ItemRefused("bad_signature", "the statement does not have a valid signature from the holder")
    request = ceremony.request
    claimed = (statement.vault_id, statement.group_id, statement.epoch)
    if claimed != (str(request.vault_id), str(request.target_group_id), context.epoch):
        raise ItemRefused("other_set", "the statement's vault, group or epoch does not match the ceremony")
    if SetStatement.objects.filter(ceremony=ceremony, node=node, state=statement.state).exists():
        return
    if statement.state == share_set_statement.ERASED:
        _check_erased(ceremony, context.epoch, participant.index in context.receiver_indices)
    else:
        _check_abandoned(ceremony, participant.index)
    _store_statement(ceremony, node, statement)
    if statement.state == share_set_statement.ABANDONED:
        reason = load_participant_names(ceremony)[participant.index] + ABANDONED
        supervisor.abandon_ceremony(
            ceremony, actor=Actor.of_node(node), reason=reason, blamed=[participant.index]
        )


def _check_erased(ceremony: Ceremony, epoch: int, received: bool) -> None:
    """Raise ItemRefused unless the node received a share and its set has been superseded."""
    if not received:
        raise ItemRefused(
            "no_share", "this node was only a dealer in the ceremony and did not receive a share"
        )
    # R26: a share is erased only after a later set has replaced it.
    sets = ShareSet.objects.filter(group=ceremony.request.target_group_id)
    share_set = sets.filter(ceremony=ceremony).first()
    if share_set is not None:
        superseded = share_set.superseded_at is not None or sets.filter(epoch__gt=epoch).exists()
    else:
        # The share is left over from a failed attempt. Any certified set of the same or a later epoch
        # supersedes it.
        superseded = sets.filter(epoch__gte=epoch).exists() or _is_group_retired(ceremony)
    if not superseded:
        raise ItemRefused("not_superseded", "the share set has not been replaced by a newer share set")


def _is_group_retired(ceremony: Ceremony) -> bool:
    return ceremony.request.target_group.retired_at is not None


def _check_abandoned(ceremony: Ceremony, index: int) -> None:
    """Raise ItemRefused if the participant has already signed that it activated the share."""
    activated = Message.objects.filter(
        ceremony=ceremony, type=ROUND_MESSAGE, round=ROUND_ACTIVATED, sender=index
    )
    if ceremony.state == CeremonyState.SUCCEEDED or activated.exists():
        raise ItemRefused("activated", "this node has already confirmed that it activated the new share")


def _store_statement(
    ceremony: Ceremony, node: Node, statement: share_set_statement.SignedSetStatement
) -> None:
    try:
        with transaction.atomic():
            row = SetStatement.objects.create(
                ceremony=ceremony, node=node, state=statement.state, signed=statement.to_json()
            )
            webhook_events.emit_share_statement(row)
            detail = {"group": statement.group_id, "epoch": statement.epoch}
            evidence.record_node_event(ceremony, node, f"share_set.{statement.state}", detail)
    except IntegrityError:  # The same node submitted the statement concurrently.
        if not SetStatement.objects.filter(ceremony=ceremony, node=node, state=statement.state).exists():
            raise
