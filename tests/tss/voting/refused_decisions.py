"""A check that the coordinator refuses a holder's decision and stores nothing of it."""

from typing import Any

from tests.refusals import refusal_code
from tests.tss.simulation import SimulatedSigner, submit_decision
from tss.errors import ItemRefused
from tss.models import Approval, RequestEvent, TssRequest


def decision_refusal(
    signer: SimulatedSigner, value: dict[str, Any], unchanged=(Approval, RequestEvent, TssRequest)
) -> str:
    """Return the error code for the decision, after checking that the given tables are unchanged."""

    def stored_rows():
        return [list(model.objects.order_by("pk").values()) for model in unchanged]

    before = stored_rows()
    code = refusal_code(ItemRefused, submit_decision, node=signer.row, value=value)
    assert stored_rows() == before
    return code
