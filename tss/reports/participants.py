"""The report of what each member and holder can do about a request."""

from dataclasses import replace

from tss.abilities import Ability, Proposal, find_holder_ability, list_abilities
from tss.documents import get_outside_voters, get_required_votes, parse_manifest, parse_policy
from tss.models import OPEN_STATES, TssRequest
from tss.responses import Abilities
from vaults import limits
from vaults.models import Member, Node
from wire.policy.required_approvals import SOURCE


def report_abilities(request: TssRequest) -> Abilities:
    """Return the abilities of the active members and of the holders who have received the request."""
    is_open = request.state in OPEN_STATES
    voters = list(request.voters.select_related("node").order_by("pk")) if is_open else []
    proposal = replace(_build_proposal(request), voters=voters)
    members = Member.objects.filter(organisation=request.organisation_id, user__is_active=True)
    listed = get_outside_voters(request).approvers if is_open else {}
    return {
        "tss_request_id": request.pk,
        "members": [
            {
                "member_id": str(each.pk),
                "name": each.name,
                "can": [
                    str(ability)
                    for ability in list_abilities(each, proposal, is_listed=str(each.pk) in listed)
                    if ability != Ability.SUBMIT
                    or limits.includes(limits.find_managed(each), request.vault_id)
                ],
            }
            for each in members.order_by("name", "pk")
            if limits.sees(each, request.vault_id)
        ],
        "holders": [
            {"tss_node_id": each.node_id, "name": each.name, "can": [str(find_holder_ability(each))]}
            for each in voters
        ],
    }


def _build_proposal(request: TssRequest) -> Proposal:
    vote = get_required_votes(request)[0]
    roster = parse_manifest(request.source_manifest if vote.side == SOURCE else request.manifest)
    # The request may have left out a holder who was offline, but whom another requester could ask.
    holders = request.source_group.holders.all() if request.source_group and vote.side == SOURCE else ()
    valid = set(roster.node_ids) - {each.node_id for each in holders if not each.can_approve}
    nodes = list(Node.objects.filter(pk__in=valid))
    return Proposal(request.type, parse_policy(request.policy), vote.needed, roster.participants, nodes)
