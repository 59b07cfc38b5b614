"""The ways in which the viewer can vote on a request from its page, or the reason why they cannot."""

from dataclasses import dataclass

from django.db.models import Count
from django.urls import reverse

from quorate.console import account_urls, selectors
from quorate.console.account_urls import PasskeyVoteUrls
from quorate.console.actions import PAIRING, ActionLink
from quorate.console.permissions import Viewer
from quorate.status.node_setup import card_passkey_ids, has_notifications_off, may_get_code, node_page_url
from tss.abilities import Ability, find_holder_ability
from tss.documents import get_holder_cards, get_outside_voters, parse_policy
from tss.models import Decision, Refusal, SignedBy, State, TssRequest, Voter
from tss.reports.advice import load_current_refusals
from tss.reports.advice_table import NO_ANCHOR, UNPINNED
from tss.requests.replaced_nodes import REFRESH_NEEDED
from tss.vote_tally import find_missing_signatures, get_holder_decisions, has_approved_otherwise
from vaults.models import Member
from vaults.scopes import VOTING_ROLES
from wire.intents.intent import SHARING_TYPES


@dataclass(frozen=True)
class VoteObstacle:
    """A reason why the viewer cannot approve on this page yet, and the link to the remedy if there is one."""

    reason: str
    link: ActionLink | None = None


@dataclass(frozen=True)
class VoteOptions:
    """The data for the "Your decision" panel of a request's page.

    * `voters` are the viewer's holders that have not voted yet. Without any, only `obstacle` is set.
    * `passkey` has the URLs for voting on the page, or is None if no holder can use a passkey.
    * `awaiting_node` are the holders whose passkey has approved but whose node has not.
    * `unlisted` are the holders whose card has gained a passkey that the request's roster lacks. Such a
      passkey counts only on the holder's own node (R33).
    * `obstacle` is the first thing that prevents an approval on this page.
    * `needs_only_passkey` is true if a holder's node has approved, and only the passkey's vote is missing.
    * `takes_code` is false if none of the holders' nodes sends or accepts a confirmation code.
    * `can_approve` is false if a passkey's approval would achieve nothing without that code.
    * `is_approver` is true if the viewer votes as a listed approver (R42), and `has_approved` if they can
      withdraw. Only `passkey` is set besides.
    """

    voters: tuple[Voter, ...] = ()
    passkey: PasskeyVoteUrls | None = None
    awaiting_node: tuple[Voter, ...] = ()
    unlisted: tuple[Voter, ...] = ()
    obstacle: VoteObstacle | None = None
    needs_only_passkey: bool = False
    takes_code: bool = True
    can_approve: bool = True
    is_approver: bool = False
    has_approved: bool = False


def load_vote_options(viewer: Viewer, request: TssRequest) -> VoteOptions | None:
    """Return the viewer's voting options, or None if the vote is over or the viewer has voted.

    Prefetch `voters` with their owners, and `approvals`. Raises CanonicalError or WireError if the stored
    documents are corrupt.
    """
    if request.state != State.AWAITING_APPROVAL:
        return None
    for voter_id in viewer.member_ids.intersection(get_outside_voters(request).approvers):
        decision = get_holder_decisions(request).get(voter_id)
        if decision in (None, Decision.APPROVE) and not has_approved_otherwise(request, voter_id):
            urls = account_urls.vote_urls(request)
            return VoteOptions(passkey=urls, is_approver=True, has_approved=decision is not None)
    voters = selectors.own_open_votes(viewer, request)
    if not voters:
        obstacle = _explain_no_vote(viewer, request)
        return VoteOptions(obstacle=obstacle) if obstacle else None
    if not any(voter.node.owner and voter.node.owner.role in VOTING_ROLES for voter in voters):
        reason = "Your role in the web console is read-only, so you can decide only on your node's page."
        return VoteOptions(voters, obstacle=VoteObstacle(reason))
    cards = get_holder_cards(request)
    # A passkey counts only if it is in the roster and is still on the holder's current card.
    listed = {
        voter.node_id
        for voter in voters
        if voter.node_id in cards
        and {credential.id.hex() for credential in cards[voter.node_id].credentials}
        & card_passkey_ids(voter.node)
    }
    lacking = find_missing_signatures(request)
    awaiting_node = tuple(voter for voter in voters if lacking.get(voter.node_id) == SignedBy.NODE)
    # Only the listed holders can vote by passkey, and each can do so once.
    can_use_passkey = listed - {voter.node_id for voter in awaiting_node}
    unlisted = tuple(
        voter for voter in voters if voter.node_id not in listed and card_passkey_ids(voter.node)
    )
    has_passkey = bool(can_use_passkey or awaiting_node or unlisted)
    refusals = load_current_refusals(request)
    takes_code = any(may_get_code(request, voter.node, refusals.get(voter.node_id)) for voter in voters)
    # A node without notifications does not report whether its rules accept a passkey alone.
    passkey_counts = any(
        cards[voter.node_id].needs_passkey or has_notifications_off(voter.node)
        for voter in voters
        if voter.node_id in can_use_passkey
    )
    return VoteOptions(
        voters,
        account_urls.vote_urls(request) if has_passkey else None,
        () if can_use_passkey else awaiting_node,
        unlisted,
        _find_setup_obstacle(request, voters, refusals, has_passkey=has_passkey),
        any(lacking.get(node_id) == SignedBy.PASSKEY for node_id in can_use_passkey),
        takes_code,
        takes_code or passkey_counts,
    )


def _explain_no_vote(viewer: Viewer, request: TssRequest) -> VoteObstacle | None:
    """Return why a member of the request's organisation has no vote, or None if they have already voted."""
    own = [voter for voter in request.voters.all() if viewer.owns(voter.node)]
    if own and {voter.node_id for voter in own} <= set(request.excluded_nodes.split()):
        return VoteObstacle("Your approval does not count, because your node is replaced or cannot sign.")
    if request.organisation_id not in viewer.organisations or any(
        find_holder_ability(voter) == Ability.VOTE for voter in own
    ):
        return None
    if viewer.member_ids.intersection(get_outside_voters(request).approvers):
        return None
    if not own and viewer.member_ids.intersection(each.id for each in parse_policy(request.policy).approvers):
        return VoteObstacle(
            "This request does not ask you. Approvers vote only on payments above a tier, and not if they"
            " made the request, have a node in the group that signs, or have lost their listed passkeys."
        )
    if any(voter.source for voter in own):
        return VoteObstacle(
            "You cannot approve this request, because you made it. Other holders must approve it."
        )
    if own:
        link = ActionLink("Object on my node", node_page_url(f"/request/{request.digest}"))
        return VoteObstacle("You have no vote on this request, but you can object to it.", link)
    members = Member.objects.filter(user=viewer.user, organisation=request.organisation_id)
    role, node_count = members.annotate(node_count=Count("nodes")).values_list("role", "node_count")[0]
    if role not in VOTING_ROLES:
        return VoteObstacle("You cannot approve requests, because your role is read-only.")
    if not node_count:
        link = ActionLink("Set up approvals", reverse("admin:setup"))
        return VoteObstacle("You cannot approve yet, because you have no signer node.", link)
    link = ActionLink("See the key holders", reverse("admin:vault_holders", args=[request.vault_id]))
    return VoteObstacle(
        "You cannot approve this request, because your node is not in a group that votes.", link
    )


def _find_setup_obstacle(
    request: TssRequest, voters: tuple[Voter, ...], refusals: dict[str, Refusal], *, has_passkey: bool
) -> VoteObstacle | None:
    """Return the first setup step that the viewer's nodes lack for an approval on this page."""
    nodes = [voter.node for voter in voters]
    codes = {refusals[node.pk].code if node.pk in refusals else "" for node in nodes}
    if codes == {REFRESH_NEEDED}:
        return VoteObstacle(
            "Your node cannot sign this request, because it was restored from a backup. Other holders must "
            "approve it. You can still reject it."
        )
    if NO_ANCHOR in codes:
        return VoteObstacle("Your node must join this vault before you can approve.", PAIRING)
    if UNPINNED in codes:
        return VoteObstacle("Your node must pin the other holders before you can approve.", PAIRING)
    if not has_passkey:
        reason = "You cannot approve on this page yet, because no passkey is linked to your node."
        if request.type in SHARING_TYPES and any(voter.target for voter in voters):
            # The roster of the new shares contains the node's card, which a new passkey would change (R7).
            reason += " Linking one now would invalidate this request, so decide on your node's page first."
            return VoteObstacle(reason, ActionLink("Setup checklist", reverse("admin:setup")))
        return VoteObstacle(reason, ActionLink("Link a passkey", account_urls.PASSKEYS))
    if all(map(has_notifications_off, nodes)):
        link = ActionLink("Set up notifications", node_page_url("/messages"))
        return VoteObstacle("Your node sends no confirmation codes, because its notifications are off.", link)
    return None
