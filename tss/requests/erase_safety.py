"""The coordinator's copy of the nodes' check that an Erase leaves the key with the Main group (R16)."""

from tss.documents import parse_intent
from tss.models import Decision, RequestType, TssRequest
from vaults.models import Group
from wire.history.erase_safety import MainKnowledge
from wire.history.state import VaultState
from wire.intents.intent import HistoryLink


def find_erase_risk(state: VaultState | None, link: HistoryLink, main_set: bytes, group: Group) -> str:
    """Return why nodes would refuse an Erase of `group` with this link, or "" if they would not."""
    if state is None:
        return ""
    main = MainKnowledge(state.entries.values(), link.after, main_set, is_unanimous=bool(link.approvals))
    if main.may_miss_change():
        return "some Main nodes may not know of the last RoleChange or settlement"
    # A node cannot know that a request has failed, or that a withdrawn approval was never used.
    recoveries = TssRequest.objects.filter(
        organisation=group.vault.organisation_id,
        type=RequestType.RECOVERY,
        source_group=group,
        approvals__decision__in=(Decision.APPROVE, Decision.WITHDRAW),
    )
    for recovery in recoveries.order_by("pk"):
        if (its_link := parse_intent(recovery.intent).history) and main.may_follow(its_link):
            return f"nodes cannot rule out that the group's Recovery request {recovery.pk} still takes effect"
    return ""
