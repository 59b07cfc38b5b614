"""Objections: the signed rejections of holders who have no vote on a request (R17).

An objection is never sent to nodes among a request's decisions, where it could count as a veto.
"""

from tss import webhook_events
from tss.errors import ItemRefused
from tss.models import OPEN_STATES, Objection, State, Voter
from tss.requests.lifecycle import record_event
from tss.requests.locking import lock_and_retry
from tss.sync import notify_nodes
from vaults.actors import Actor
from wire.votes.approval import NodeApproval


def record_objection(voter: Voter, rejection: NodeApproval) -> None:
    """Store and announce a verified objection. Repeating it changes nothing. Raises ItemRefused."""
    request, signed = voter.request, rejection.to_json()

    def step() -> None:
        if earlier := Objection.objects.filter(request=request, node=voter.node_id).first():
            if earlier.signed != signed:
                raise ItemRefused("already_decided", "this holder has already objected")
            return
        if request.state not in OPEN_STATES and not (request.state == State.FAILED and request.retryable):
            raise ItemRefused("closed", f"the request has ended (state: {request.state})")
        row = Objection.objects.create(request=request, node_id=voter.node_id, name=voter.name, signed=signed)
        webhook_events.emit_objection(request, row)
        notify_nodes.wake_holders(request)
        detail = {"node": voter.node_id, "reason": rejection.reason}
        record_event(request=request, kind="objected", actor=Actor.of_node(voter.node), detail=detail)

    lock_and_retry([request], step)
