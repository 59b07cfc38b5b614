"""What a Signing group changes, in the words that forms and requests show before the vote."""

from collections.abc import Iterator

from quorate.status.readiness import count_payment_approvals
from tss.documents import parse_intent, parse_policy
from tss.models import OPEN_STATES, RequestType, TssRequest
from vaults.models import Group, GroupType
from vaults.selectors import groups_in_use
from wire.intents.intent import CONVERTED

SIGNS_INSTEAD = "A Signing group signs instead of the Main group, even while its own holders are offline."


def explain_new_signing_group(request: TssRequest) -> Iterator[str]:
    """Yield the consequences for payments, if the open request creates a Signing group."""
    group = _find_new_signing_group(request) if request.state in OPEN_STATES else None
    if group is None:
        return
    needed, most = count_payment_approvals(group.threshold, group.participants, parse_policy(request.policy))
    spare = group.participants - needed
    outcome = "it can sign nothing" if spare < 0 else f"{spare or 'none'} of them can be absent"
    if spare > 0 and not parse_policy(request.policy).requester_votes:
        outcome += " or be the requester"
    name = "This group" if group.type == GroupType.SIGNING else "The current Main group becomes one. It"
    text = (
        f"{SIGNS_INSTEAD} {name} has {group.participants} holders and a payment needs {needed}, so {outcome}."
    )
    if needed <= group.participants < most:
        text += f" It can never sign a payment in the highest spending tier, which needs {most} approvals."
    others = groups_in_use().filter(vault=request.vault_id, type=GroupType.SIGNING)
    if others.exclude(pk=request.target_group_id).exists():
        text += " With several Signing groups, every payment must name its group, also in the API."
    yield text


def _find_new_signing_group(request: TssRequest) -> Group | None:
    if request.type == RequestType.ROLE_CHANGE and parse_intent(request.intent).original_main == CONVERTED:
        return groups_in_use().filter(vault=request.vault_id, type=GroupType.MAIN).first()
    if request.type == RequestType.KEY_GEN_FROM_KEY_GROUP and request.target_group.type == GroupType.SIGNING:
        return request.target_group
    return None
