"""Creation of a vault's first key in one step: the vault, its Main group and the KeyGen request.

Each part is reused if it exists and has its own transaction, so an interrupted call can safely be repeated.
"""

from collections.abc import Sequence

from django.db import transaction
from django.utils import timezone

from tss.builders import RequestParams
from tss.documents import parse_intent
from tss.models import OPEN_STATES, RequestType, State, TssRequest
from tss.requests.expiry import recheck_requests
from tss.requests.preconditions import is_past_commit_point
from tss.services.cancel_retry import retry_request
from tss.services.creation import create_request
from tss.services.guarded_group_changes import set_first_policy
from vaults import selectors
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Group, GroupStatus, GroupType, Node, Organisation, Vault, VaultType
from vaults.policies import current_policy
from vaults.services import HolderChoice
from vaults.services.vaults import check_threshold
from wire.typed_input import normalize_text


def request_first_key(
    *,
    actor: Actor,
    organisation: Organisation,
    vault_name: str,
    nodes: Sequence[Node],
    threshold: int,
    requester_votes: bool = False,
) -> TssRequest:
    """Return the KeyGen request for a `threshold`-of-`nodes` key in the named vault, creating it if needed.

    An open or successful request is returned unchanged, and a failed request is retried if that can help.
    Raises ServiceError like the API does, and 2029 if the vault already has a key with other holders.
    `requester_votes` turns on that option of the vault policy.
    """
    # The input is validated before anything is created.
    check_threshold(len(nodes), threshold)
    if len({node.pk for node in nodes}) < len(nodes):
        raise invalid("holders", "must not list the same node twice")
    group = _get_or_create_main_group(
        actor, _get_or_create_vault(actor, organisation, vault_name), nodes, threshold
    )
    if requester_votes and not current_policy(group.vault).requester_votes:
        set_first_policy(actor=actor, vault=group.vault, changes={"requester_votes": True})
    request = _newest_key_gen(group)
    if request is not None and request.state in (State.RUNNING, State.SUCCEEDED):
        return request
    # An earlier release may have left a request for an unproved key, which cannot start.
    if request is not None and parse_intent(request.intent).history:
        if request.state in OPEN_STATES:
            return request
        if request.state == State.FAILED:
            return retry_request(actor=actor, request=request)
    recheck_requests(group.vault)
    return create_request(
        RequestParams(
            actor=actor,
            vault=group.vault,
            type=RequestType.KEY_GEN,
            target_group_id=str(group.id),
        )
    )


def _get_or_create_vault(actor: Actor, organisation: Organisation, name: str) -> Vault:
    # Release 0.1.0 stored the name without normalizing it.
    existing = Vault.objects.filter(organisation=organisation, name__in=(name, normalize_text(name))).first()
    return existing or vaults.create_vault(
        actor=actor, organisation=organisation, name=name, type=VaultType.ORG_CONTROLLED
    )


def _get_or_create_main_group(actor: Actor, vault: Vault, nodes: Sequence[Node], threshold: int) -> Group:
    with transaction.atomic():
        # The lock makes two concurrent callers find the same group.
        vaults.lock_vault(vault)
        groups = selectors.groups(vault=vault, types=[GroupType.MAIN]).order_by("-created_at", "-id")
        if main := groups.filter(status=GroupStatus.VALID).first():
            if not _is_held_by(main, nodes, threshold):
                names = ", ".join(main.holders.order_by("index").values_list("name", flat=True))
                raise wrong_state(
                    f"The vault {vault.name} already has a key, with the threshold {main.threshold} and "
                    f"these holders: {names}."
                )
            return main
        for group in groups:
            if _is_held_by(group, nodes, threshold) and not _is_unusable(group):
                return group
        return vaults.create_group(
            actor=actor,
            vault=vault,
            type=GroupType.MAIN,
            participants=len(nodes),
            threshold=threshold,
            holders=[HolderChoice(tss_node_id=node.tss_node_id) for node in nodes],
        )


def _is_held_by(group: Group, nodes: Sequence[Node], threshold: int) -> bool:
    held_by = {holder.node_id for holder in group.holders.all()}
    return group.threshold == threshold and held_by == {node.pk for node in nodes}


def _is_unusable(group: Group) -> bool:
    """Return whether the group's KeyGen has failed for good, so that a new group is needed.

    Nodes that activated the failed KeyGen's share set refuse another KeyGen for the same group (R26).
    """
    request = _newest_key_gen(group)
    if request is None or request.state != State.FAILED:
        return False
    is_late = timezone.now() >= request.expires_at and not is_past_commit_point(request)
    return is_late or not request.retryable


def _newest_key_gen(group: Group) -> TssRequest | None:
    rows = TssRequest.objects.filter(target_group=group, type=RequestType.KEY_GEN)
    return rows.order_by("-created_at", "-id").first()
