"""What to do after a request has changed a vault's key shares, such as making backups."""

from collections.abc import Iterator
from dataclasses import dataclass

from django.template.defaultfilters import pluralize
from django.urls import reverse

from quorate.console.actions import ActionLink
from quorate.console.permissions import Viewer
from quorate.status.node_setup import node_page_url
from tss.documents import parse_intent
from tss.models import RequestType, ShareSet, TssRequest
from tss.nodes.backup_status import select_holders_with_backups
from tss.reports.labels import label_for
from tss.responses import ErasureProgress, Explanation
from vaults.models import GroupType, Node
from vaults.selectors import groups_in_use
from wire.intents.intent import KEY_CREATION_TYPES


@dataclass(frozen=True)
class FollowUp:
    """One item of the list "What comes next". `done` is true if the coordinator knows that it is complete."""

    title: str
    text: str
    link: ActionLink | None = None
    done: bool = False


def list_follow_ups(viewer: Viewer, request: TssRequest, explanation: Explanation) -> tuple[FollowUp, ...]:
    """Return what remains to do after a successful request. Prefetch `voters` with their owners."""
    may_act = viewer.may_work_on(request)
    items = [
        *_backups(viewer, request),
        *_other_groups(explanation, may_act=request.organisation_id in viewer.works_in),
    ]
    if request.type in KEY_CREATION_TYPES:
        items += _first_steps(request, may_act=may_act)
    if (link := parse_intent(request.intent).history) and link.sets:
        text = (
            "Make new backups of the nodes and the database, and rotate the key shares of the other groups."
        )
        items.append(FollowUp("Back up the proved history", text))
    return (*items, *(_erasure(request, erasure) for erasure in explanation["erasure"]))


def new_group_url(vault_id: object, group_type: GroupType) -> str:
    """Return the URL of the form for a new group, with the group's type preselected."""
    return f"{reverse('desk:new_group', args=[vault_id])}?type={group_type}"


def _backups(viewer: Viewer, request: TssRequest) -> Iterator[FollowUp]:
    """Yield the advice to back up the request's shares, as long as these are the group's current shares."""
    share_set = ShareSet.objects.filter(ceremony__request=request, active=True).first()
    if share_set is None:
        return
    # Servers and older laptops also report automatic copies on their own disks, which nobody has tested.
    saved = set(share_set.backups.exclude(drilled_at=None).values_list("node", flat=True))
    missing = [voter.node for voter in request.voters.all() if voter.target and voter.node_id not in saved]
    title = "Back up the new shares"
    if missing:
        names = ", ".join(node.name for node in missing)
        text = (
            "A share without a backup is lost with its machine. Each holder saves a recovery kit and "
            f"confirms that on their node's page, or tests a server's backup. Not backed up yet: {names}."
        )
        link = ActionLink("Back up my share", node_page_url("/backup"))
        yield FollowUp(title, text, link if any(map(viewer.owns, missing)) else None)
    else:
        yield FollowUp(title, "Every holder has reported a backup.", done=True)


def _other_groups(explanation: Explanation, *, may_act: bool) -> Iterator[FollowUp]:
    """Yield the advice to replace a lost node in each other group in which it still holds a share."""
    for membership in explanation["also_holds"]:
        text = (
            f"A replaced node still holds a share of the {label_for(membership['type'])} of the vault "
            f"{membership['vault_name']}."
        )
        if membership["retired"]:
            ids = membership["vault_id"], membership["key_share_holder_group_id"]
            link = ActionLink("View the group", reverse("admin:group", args=ids))
            text += " That group is retired, but its shares are usable until enough nodes have erased them."
            yield FollowUp("Erase the retired group", text, link)
        else:
            url = reverse("desk:replace", args=[membership["tss_node_id"]])
            link = ActionLink("Continue the replacement", url)
            yield FollowUp("Replace the node in its other group", text, link if may_act else None)


def _first_steps(request: TssRequest, *, may_act: bool) -> Iterator[FollowUp]:
    title = "Create a Recovery group"
    if groups_in_use().filter(vault=request.vault_id, type=GroupType.RECOVERY).exists():
        yield FollowUp(title, "The vault has a Recovery group.", done=True)
    else:
        link = ActionLink("Choose its holders", new_group_url(request.vault_id, GroupType.RECOVERY))
        text = "A Recovery group can restore the Main group if too many of its holders are lost."
        yield FollowUp(title, text, link if may_act else None)
    yield FollowUp(
        "Receive funds",
        "Compare an address with the address that your node shows before you send funds to it.",
        ActionLink("See the vault's addresses", reverse("admin:vault_receive", args=[request.vault_id])),
    )


def _erasure(request: TssRequest, erasure: ErasureProgress) -> FollowUp:
    """Return the status of the erasure of one share set that the request has retired."""
    group_id = erasure["key_share_holder_group_id"]
    text = f"{erasure['erased']} of {erasure['participants']} nodes have erased their old shares."
    if erasure["worthless"]:
        text += " Too few are left to use the key."
    else:
        replaced = {each.old for each in parse_intent(request.intent).replaces}
        nodes = Node.objects.filter(pk__in=set(erasure["not_erased"]) - replaced).order_by("name")
        needed = erasure["worthless_after"]
        text += (
            f" These shares can be used until {needed} {pluralize(needed, 'is,are')} erased. Each node "
            "erases its share after the vault's grace period at the earliest, so keep these nodes running: "
            f"{', '.join(node.name for node in nodes)}."
        )
    # After an Erase, the remaining shares are those of the Main group, which is its source.
    successor = request.source_group_id if request.type == RequestType.ERASE else request.target_group_id
    current = select_holders_with_backups().filter(group__vault=request.vault_id)
    tests = list(current.values_list("group", "tested_at"))
    # If that group has been retired since, all the groups in use have taken its place.
    if not all([at for group, at in tests if group == successor] or [at for _, at in tests]):
        text += " Keep the old backups for now, because some of the current shares have no tested backup."
    else:
        text += (
            " Each holder must destroy the backups that contain an old share, once the other holders have"
            " told them that their new backups are saved."
        )
    # The page of a group shows the erasure of its last share set only, so it is of use only once retired.
    is_retired = request.type == RequestType.ERASE or group_id != str(request.target_group_id)
    url = reverse("admin:group", args=[request.vault_id, group_id])
    link = ActionLink("See which nodes have erased their shares", url) if is_retired else None
    return FollowUp("Erase the old shares", text, link, done=erasure["worthless"])
