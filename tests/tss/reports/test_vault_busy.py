"""The explanation says `vault_busy` only if the request really waits for another ceremony (R24)."""

from tests.tss.push_network import text_batch
from tests.tss.simulation import SimulatedCoordinator, reload_request
from tss.ceremonies import startup, supervisor
from tss.models import State, TssRequest
from tss.reports.explanation import explain_request


def is_explained_as_busy(request: TssRequest) -> bool:
    explanation = explain_request(reload_request(request))
    assert explanation["state"] == State.APPROVED
    return "vault_busy" in [reason["code"] for reason in explanation["waiting_for"]]


def has_to_wait(request: TssRequest) -> bool:
    return startup.start_request(request.pk) is not None


def test_a_sign_request_does_not_wait_for_a_change_of_shares(keyed: SimulatedCoordinator) -> None:
    # A Sign request starts with its last approval, but is Approved again between two attempts.
    ceremony = keyed.started(type="Sign", batch=text_batch("hello"))
    supervisor.fail_ceremony(ceremony, actor=keyed.actor, reason="a node restarted", blamed=[])
    request = ceremony.request
    keyed.started(type="Refresh")
    assert not is_explained_as_busy(request)
    assert not has_to_wait(request)


def test_a_change_of_shares_does_not_wait_for_a_sign_request(keyed: SimulatedCoordinator) -> None:
    keyed.started(type="Sign", batch=text_batch("hello"))
    request = keyed.approved(type="Refresh")
    assert not is_explained_as_busy(request)
    assert not has_to_wait(request)
