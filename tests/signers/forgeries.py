"""What former holders can make with their identity keys alone: certificates and approvals."""

from base64 import b64encode
from dataclasses import replace

from mpc.certificate import Certificate, activated_message, prepared_message
from tests.signers.fake_coordinator import SUCCEEDED, Group, Request
from tests.signers.world import World, now_ms
from wire.ceremonies.ceremony_context import session_context
from wire.intents.intent import NodeReplacement
from wire.votes.approval import APPROVE, NodeApproval


def sign_approvals(world: World, request: Request, names: str) -> Request:
    """Add approvals that no node has checked, and that have no share proofs."""
    for name in names:
        vote = NodeApproval(request.intent.digest(), APPROVE, world.node_id(name), now_ms())
        request.decisions[vote.node_id] = vote.signed_by(world.nodes[name].identity.sign)
    request.state = SUCCEEDED
    return request


def forge_change(world: World, request: Request, names: str) -> Request:
    """Add a governance change with such approvals to what the coordinator shows."""
    sign_approvals(world, request, names)
    world.mailbox.decrees.append(world.mailbox.entry_of(request))
    return request


def invent_set(
    world: World, request: Request, like: Certificate, dealers: str = "", poses_as: dict | None = None
) -> Certificate:
    """Give the request's target group a certificate that copies the public shares of `like`.

    `poses_as` maps a participant to the node whose id it carries beside its own key.
    """
    ids = [world.node_id(name) for name in dealers]
    context = session_context(request.intent, request.manifest, request.source_manifest, 1, ids)
    size = request.manifest.participants
    curves = tuple(replace(each, public_shares=each.public_shares[:size]) for each in like.statement.curves)
    keys = {node.identity.node_id: node.identity.sign for node in world.nodes.values()}
    signers = [keys[each.node_id] for each in context.participants]
    borrowed = {world.node_id(name): world.node_id(other) for name, other in (poses_as or {}).items()}
    renamed = (
        replace(each, node_id=borrowed.get(each.node_id, each.node_id)) for each in context.participants
    )
    statement = replace(like.statement, context=replace(context, participants=tuple(renamed)), curves=curves)
    prepared = tuple(sign(prepared_message(statement)) for sign in signers)
    activated = tuple(sign(activated_message(statement, prepared)) for sign in signers)
    certificate = Certificate(statement, prepared, activated)
    names = [name for name in world.names if world.node_id(name) in request.voters]
    sign_approvals(world, request, "".join(names))
    world.mailbox.certificates.append(certificate.encode())
    world.mailbox.groups[request.manifest.group_id] = Group(request.manifest, certificate, set())
    return certificate


def as_completed(world: World, request: Request, certificate: Certificate) -> dict:
    """Return an invented dealing in the form in which the coordinator shows completed requests."""
    return world.mailbox.entry_of(request) | {"certificate": b64encode(certificate.encode()).decode()}


def replace_holder(world: World, old: str, new: str, holders: str, **arguments) -> None:
    """Replace a holder by a real Reshare, after which its share is erased."""
    replaces = (NodeReplacement(world.node_id(old), world.node_id(new)),)
    request = world.ask.reshare(holders, replaces=replaces, **arguments)
    world.sync()
    world.approve(request, *holders)
    world.finish(request)
    world.sync()
    assert request.state == SUCCEEDED
