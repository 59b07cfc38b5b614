"""Every first key is proved, and unused nodes can be retired."""

from io import StringIO

import pytest
from django.core.management import CommandError, call_command

from foundation.audit.sequencer import current_rows
from product import VERSION
from quorate.waas.services.environments import create_environment
from tests.tss.history.sides import report_version
from tests.tss.request_helpers import create_member, intent, replace_holder, request_error
from tests.tss.simulation import SYSTEM, SimulatedSigner, earlier_release, reload_request
from tss import services
from tss.models import TssRequest
from tss.requests.expiry import recheck_requests
from tss.services.node_retirement import retire_node
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Node
from vaults.services import HolderChoice


@pytest.fixture
def dora(coordinator):
    """An old node that is in no group."""
    [signer] = coordinator.join("Dora")
    report_version("0.4.0", signer)
    return signer


@pytest.mark.security
def test_a_replaced_node_can_be_retired_once_it_has_left(keyed):
    (alice, bob, lost), [spare] = keyed.signers, keyed.join("Spare")
    report_version("0.4.0", lost)
    replace_holder(keyed, lost, spare)
    for each in (lost, spare):
        with pytest.raises(ServiceError, match="in the vault Treasury"):
            retire_node(actor=SYSTEM, node=each.row)
    keyed.succeeded(
        type="Reshare", holders=[HolderChoice(x.node_id) for x in (alice, bob, spare)], threshold=2
    )
    request = services.request_first_key(
        actor=SYSTEM,
        organisation=keyed.organisation,
        vault_name="New",
        nodes=[alice.row, bob.row],
        threshold=2,
    )
    assert intent(request).history is not None
    retire_node(actor=SYSTEM, node=lost.row)
    assert lost.row.retired_at


@pytest.mark.core
def test_a_retired_node_does_not_count_and_joins_nothing(coordinator, dora):
    with pytest.raises(ServiceError, match="Only an administrator"):
        retire_node(actor=Actor.of_member(create_member(coordinator, "olga", "operator")), node=dora.row)
    for _ in range(2):
        retire_node(actor=SYSTEM, node=dora.row)
    assert current_rows().filter(act="node.retired").count() == 1
    assert intent(coordinator.request()).history is not None
    with pytest.raises(ServiceError, match="not available"):
        coordinator.new_group(signers=[dora, *coordinator.signers])
    with pytest.raises(ServiceError, match="is retired"):
        create_environment(actor=SYSTEM, organisation=coordinator.organisation, name="App", signer=dora.row)


def test_a_joining_node_is_retired_only_after_its_request_and_gets_no_retry(keyed):
    [dave] = keyed.join("Dave")
    holders = [HolderChoice(each.node_id) for each in (*keyed.signers, dave)]
    ceremony = keyed.started(type="Reshare", holders=holders, threshold=2)
    with pytest.raises(ServiceError, match=f"open request {ceremony.request_id}"):
        retire_node(actor=SYSTEM, node=dave.row)
    dave.abort(ceremony, 0, code="operator", message="stopped")
    retire_node(actor=SYSTEM, node=dave.row)
    with pytest.raises(ServiceError, match="has been retired"):
        services.retry_request(actor=SYSTEM, request=ceremony.request)


@pytest.mark.security
def test_an_old_node_leaves_no_key_unproved_and_no_caller_can_ask_for_that(coordinator, dora):
    for params in ({"history": "unproved"}, {"history": "proved", "type": "Refresh"}):
        error = request_error(coordinator, **params)
        assert (error.code, error.field) == (2006, "history")
    assert intent(coordinator.request()).history is not None


@pytest.mark.released
def test_an_open_request_for_an_unproved_key_ends_and_is_proved_when_it_is_resubmitted(coordinator):
    with earlier_release():
        request = coordinator.request()
    recheck_requests(coordinator.vault)
    assert reload_request(request).state == "Unsatisfiable"
    assert intent(services.resubmit_request(actor=SYSTEM, request=reload_request(request))).history


@pytest.mark.core
def test_the_command_accepts_only_a_proved_history(coordinator):
    command = ("create_key", "--vault=New", "--holders=Holder A,Holder B", "--threshold=2")
    with pytest.raises(CommandError, match="invalid choice"):
        call_command(*command, "--history=unproved")
    call_command(*command, "--history=proved", stderr=StringIO())
    assert intent(TssRequest.objects.get()).history is not None


@pytest.mark.parametrize(
    ("path", "field"),
    [
        ("/vaults/{}/requests", "target_group_id"),
        ("/wallets/mpc/vaults/{}/tss_requests", "target_key_share_holder_group_id"),
    ],
)
def test_both_apis_accept_only_a_proved_history(tenant, path, field):
    vault_id = tenant.vault()

    def create(**choice):
        body = {"type": "KeyGen", field: tenant.group(vault_id), **choice}
        return tenant.client.post(path.format(vault_id), body)

    Node.objects.update(software=VERSION)
    assert create(history="unproved").error[1] == 2006
    for created in (create(), create(history="proved")):
        assert created.json["history"] == {"proved": True, "conflict": False, "nodes_to_upgrade": []}


def test_only_its_own_organisation_retires_a_node(tenant, other_tenant):
    (old := SimulatedSigner("Dora")).enrol(tenant.organisation)
    assert other_tenant.client.post(f"/nodes/{old.node_id}/retire", {}).error[1] == 2028
    assert tenant.client.post(f"/nodes/{old.node_id}/retire", {}).json["retired"]
