"""What a Signing group changes, in the words that forms and requests show before the vote."""

from collections.abc import Iterator

from tss.documents import parse_policy
from tss.models import OPEN_STATES, RequestType, TssRequest
from vaults.models import GroupType
from wire.policy.required_approvals import source_approvals_needed

SIGNS_INSTEAD = "A Signing group signs instead of the Main group, even while its own holders are offline."


def explain_new_signing_group(request: TssRequest) -> Iterator[str]:
    """Yield the consequences for payments, if the open request creates a Signing group."""
    if request.type != RequestType.KEY_GEN_FROM_KEY_GROUP or request.state not in OPEN_STATES:
        return
    group, policy = request.target_group, parse_policy(request.policy)
    if group.type == GroupType.SIGNING:
        needed = source_approvals_needed(RequestType.SIGN, group.threshold, group.participants, policy, ())
        spare = group.participants - needed
        outcome = (
            "it can sign nothing"
            if spare < 0
            else f"{spare or 'none'} of them can be absent or be the requester"
        )
        yield (
            f"{SIGNS_INSTEAD} This group has {group.participants} holders and a payment needs {needed}, "
            f"so {outcome}."
        )
