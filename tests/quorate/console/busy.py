"""A coordinator with requests of every type and outcome."""

from tests.quorate.console.browsing import submit_form
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.live_server import create_requests
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.simulation import SimulatedCoordinator, drive_ceremony
from tss.models import RequestEvent, State, TssRequest
from tss.services import cancel_request
from vaults.models import ApiKey, Member


def make_busy():
    """Return a coordinator with requests of every type, of which some were cancelled, rejected or failed."""
    coordinator = SimulatedCoordinator.with_key()
    ApiKey.objects.update(name="payouts")
    TssRequest.objects.update(requester_name="payouts")
    coordinator.actor.api_key.refresh_from_db()
    failed = coordinator.started(type="Refresh")
    coordinator.participants(failed)[0].abort(failed, 0, code="storage_error", message="the share is old")
    drive_ceremony(failed)
    made = create_requests(coordinator)
    by_key, by_member, stored_earlier = made["RoleChange"], made["Import"], made["Reshare"]
    assign_nodes(create_member(coordinator, "ann", "admin"), coordinator.signers[0])
    cancel_request(actor=coordinator.actor, request=by_key)
    for request in (by_member, stored_earlier, made["KeyGenFromKeyGroup"]):
        assert submit_form(recently_logged_in("ann"), "cancel", request.pk).status_code == 302
    reason = f"cancelled by member:{Member.objects.get(name='ann').pk}"  # Release 0.7.0 stored this.
    TssRequest.objects.filter(pk=stored_earlier.pk).update(state_reason=reason)
    RequestEvent.objects.filter(request=stored_earlier, state=State.CANCELLED).update(
        detail={"reason": reason}
    )
    assert {*TssRequest.objects.values_list("state", flat=True)} >= {"Cancelled", "Rejected", "Failed"}
    return coordinator, made["PolicyChange"]
