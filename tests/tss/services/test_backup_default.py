"""Every request for a first key applies the organisation's default of `erase_after_backup`, if it can."""

from io import StringIO

import pytest
from django.core.management import call_command
from django.db import connection

from tests.tss.key_transfers import import_params
from tests.tss.request_helpers import overwrite_policy
from tests.tss.simulation import SYSTEM, drive_ceremony, reload_request
from tests.vaults.client import Client
from tss.ceremonies import supervisor
from tss.documents import parse_policy
from tss.models import Ceremony, TssRequest
from tss.services import cancel_request, request_first_key, resubmit_request, retry_request
from tss.services.guarded_group_changes import set_first_policy
from vaults import services as vaults
from vaults import upgrades
from vaults.errors import ServiceError
from vaults.models import Node, Organisation, Vault
from vaults.scopes import ALL_SCOPES
from wire.policy.vault_policy import VaultPolicy


@pytest.fixture
def new(coordinator):
    """A coordinator whose vault has no key, and for which nobody has chosen."""
    coordinator.vault = vaults.create_vault(
        actor=SYSTEM, organisation=coordinator.organisation, name="New", type="Org-Controlled"
    )
    coordinator.group = coordinator.new_group()
    return coordinator


def outcome(request):
    """Return whether the request has the option, and the choice that its vault has recorded."""
    vault = Vault.objects.get(pk=request.vault_id)
    assert vault.policy == request.policy
    return parse_policy(request.policy).erase_after_backup, vault.backup_choice


def set_default(new, enabled):
    vaults.set_backup_default(actor=SYSTEM, organisation=new.organisation, enabled=enabled)


def add_old_node(new):
    Node.objects.filter(pk=new.join("Dora")[0].node_id).update(software="0.5.0")


def api_of(new):
    key = vaults.generate_api_key(actor=SYSTEM, organisation=new.organisation, name="api", scopes=ALL_SCOPES)
    return Client(key.secret)


def through_rest(new):
    body = {"type": "KeyGen", "target_group_id": str(new.group.pk)}
    assert api_of(new).post(f"/vaults/{new.vault.pk}/requests", body).status == 201


def through_cobo(new):
    body = {"type": "KeyGen", "target_key_share_holder_group_id": str(new.group.pk)}
    assert api_of(new).post(f"/wallets/mpc/vaults/{new.vault.pk}/tss_requests", body).status == 201


def through_command(new):
    holders = ",".join(each.node_id for each in new.signers)
    call_command("create_key", vault="New", holders=holders, threshold=2, stdout=StringIO())


def through_import(new):
    creators = {"Import": ["robot"], "PolicyChange": ["robot"]}
    set_first_policy(actor=SYSTEM, vault=new.vault, changes={"creators": creators})
    new.request(**import_params(new.signers[0]))


@pytest.mark.core
@pytest.mark.security
@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("ask", [through_rest, through_cobo, through_command, through_import])
def test_a_first_key_of_a_new_organisation_waits_for_backups_at_every_entrance(new, ask):
    ask(new)
    assert outcome(TssRequest.objects.get()) == (True, "applied")


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("value", [False, True, None])
def test_a_choice_for_one_vault_overrides_the_default(new, value):
    set_default(new, not value)
    assert api_of(new).put(f"/vaults/{new.vault.pk}/policy", {"erase_after_backup": value}).status == 200
    set_first_policy(actor=SYSTEM, vault=new.vault, changes={"erase_grace": 0})
    expected = (True, "applied") if value is None else (value, "explicit")
    assert outcome(new.request(prefer_backups=True)) == expected


@pytest.mark.parametrize("obstacle", ["unproved", "upgrade", "old node", "old holder", "full policy"])
def test_the_default_yields_instead_of_failing_the_request(new, obstacle, monkeypatch):
    if obstacle == "upgrade":
        upgrades.reopen(SYSTEM, "0.5.0")
    if obstacle == "old node":
        add_old_node(new)
    if obstacle == "old holder":
        Node.objects.filter(pk=new.signers[0].node_id).update(software="0.5.0")
    if obstacle == "full policy":
        monkeypatch.setattr(VaultPolicy, "MAX_BYTES", len(new.vault.policy))
    assert outcome(new.request(history="unproved" if obstacle == "unproved" else "")) == (False, "yielded")


def test_the_default_does_not_wait_for_the_upgrade_from_a_release_that_reads_the_option(new, during_upgrade):
    assert outcome(new.request()) == (True, "applied")


def test_a_repeated_request_follows_the_default_and_the_nodes_of_its_own_time(new):
    def repeat():
        request = TssRequest.objects.get(state="AwaitingApproval")
        return outcome(resubmit_request(actor=SYSTEM, request=cancel_request(actor=SYSTEM, request=request)))

    new.request()
    set_default(new, False)
    assert repeat() == (False, "")
    set_default(new, True)
    assert repeat() == (True, "applied")
    add_old_node(new)
    assert repeat() == (False, "yielded")
    Node.objects.update(software="0.6.0")
    assert repeat() == (True, "applied")


def test_the_default_yields_after_a_failed_request_whose_retry_is_then_refused(new, monkeypatch):
    monkeypatch.setattr("tss.ceremonies.attempts.MAX_AUTOMATIC_ATTEMPTS", 1)
    ceremony = new.started()
    supervisor.fail_ceremony(ceremony, actor=SYSTEM, reason="timeout", blamed=[])
    failed = reload_request(ceremony.request)
    assert (failed.state, failed.retryable) == ("Failed", True)
    request = new.request(history="unproved")
    assert outcome(request) == (False, "yielded")
    cancel_request(actor=SYSTEM, request=request)
    with pytest.raises(ServiceError, match="policy has changed"):
        retry_request(actor=SYSTEM, request=failed)


def test_a_waiting_request_for_another_group_ends_only_if_the_default_must_yield(new):
    earlier = new.request()
    set_default(new, False)
    assert outcome(new.request(new.new_group(3))) == (True, "applied")
    assert reload_request(earlier).state == "AwaitingApproval"
    set_default(new, True)
    assert outcome(new.request(new.new_group(3), history="unproved")) == (False, "yielded")
    assert reload_request(earlier).state == "Unsatisfiable"


@pytest.mark.parametrize("state", ["open", "stalled"])
def test_the_policy_stays_while_a_ceremony_may_create_the_key(new, state):
    ceremony = new.started()
    if state == "stalled":
        new.play(ceremony, rounds=2)
        Ceremony.objects.update(deadline=ceremony.started_at)
        drive_ceremony(ceremony)
    assert Ceremony.objects.get().state == state
    add_old_node(new)
    assert outcome(new.request(new.new_group(3))) == (True, "applied")


@pytest.mark.parametrize("value", [False, True])
def test_a_change_by_the_previous_release_counts_as_a_choice(new, value):
    set_default(new, not value)
    cancel_request(actor=SYSTEM, request=new.request())
    # Release 0.6.0 changes the policy, and records no choice.
    if value:
        overwrite_policy(new, erase_after_backup=True)
    else:
        Vault.objects.filter(pk=new.vault.pk).update(policy=new.vault.policy)
    assert outcome(new.request())[0] == value


@pytest.mark.released
def test_an_organisation_of_the_previous_release_gets_the_option_only_from_the_console(new):
    # This is how release 0.6.0 inserts an organisation, also on the current schema.
    with connection.cursor() as cursor:
        cursor.execute(
            "INSERT INTO vaults_organisation (id, name, service_signer_enabled, created_at)"
            " VALUES (gen_random_uuid(), 'Old', true, now())"
        )
    old = Organisation.objects.get(name="Old")
    Node.objects.update(organisation=old)
    key = {"actor": SYSTEM, "organisation": old, "nodes": list(Node.objects.all()), "threshold": 2}
    assert outcome(request_first_key(**key, vault_name="API")) == (False, "")
    request = request_first_key(**key, vault_name="Console", prefer_backups=True)
    again = resubmit_request(actor=SYSTEM, request=cancel_request(actor=SYSTEM, request=request))
    assert outcome(again) == (True, "applied")


def test_the_default_does_not_change_a_vault_that_has_a_key(new):
    set_default(new, False)
    new.succeeded()
    set_default(new, True)
    assert outcome(new.request(type="Refresh")) == (False, "")
