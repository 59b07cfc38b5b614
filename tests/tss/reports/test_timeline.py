"""The timeline has an entry for every approval, including the one that decides."""

import pytest

from tests.quorate.accounts.authenticator import Authenticator
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import reload_request
from tss.reports.timeline import build_timeline


@pytest.mark.parametrize("by_passkey", [False, True])
def test_the_deciding_approval_is_listed_before_its_transition(keyed, by_passkey):
    first, last = keyed.signers[:2]
    if by_passkey:
        last.new_card("passkey", Authenticator())
        keyed.succeeded(type="Refresh")  # This puts the passkey into the roster.
    request = keyed.request(**sign_params())
    first.decide(request)
    last.decide(request)
    if by_passkey:
        last.touch(request)
    _, *approvals, transition = build_timeline(reload_request(request))["entries"][: 4 + by_passkey]
    assert [(x["kind"], x["detail"]["node"]) for x in approvals] == [
        ("approved", each.node_id) for each in (first, last, *[last] * by_passkey)
    ]
    assert ("passkey" in approvals[-1]["detail"]) == by_passkey
    assert (transition["kind"], transition["state"]) == ("transition", "Approved")
    assert transition["detail"] == {"from": "AwaitingApproval", "reason": ""}
