"""The first policy of every new vault has `erase_after_backup`, and stored policies keep their bytes."""

from io import StringIO

import pytest
from django.core.management import call_command

from tests.tss.key_transfers import import_params
from tests.tss.simulation import SYSTEM, skip_backup_default
from tests.vaults.client import Client
from tss.documents import parse_policy
from tss.models import TssRequest
from tss.services.guarded_group_changes import set_first_policy
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Node, Vault
from vaults.scopes import ALL_SCOPES


@pytest.fixture
def new(coordinator):
    """A coordinator whose vault has no key."""
    coordinator.vault = vaults.create_vault(
        actor=SYSTEM, organisation=coordinator.organisation, name="New", type="Org-Controlled"
    )
    coordinator.group = coordinator.new_group()
    return coordinator


def has_option(request):
    assert Vault.objects.get(pk=request.vault_id).policy == request.policy
    return parse_policy(request.policy).erase_after_backup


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
def test_a_first_key_has_the_option_at_every_entrance(new, ask):
    ask(new)
    assert has_option(TssRequest.objects.get())


@pytest.mark.security
@pytest.mark.django_db(transaction=True)
def test_the_api_accepts_true_and_refuses_false_with_the_reason(new):
    api, path = api_of(new), f"/vaults/{new.vault.pk}"
    assert api.get(f"{path}/policy").json["policy"]["erase_after_backup"] is True
    assert api.put(f"{path}/policy", {"erase_after_backup": True}).status == 200
    refused = [api.put(f"{path}/policy", {"erase_after_backup": False})]
    new.succeeded()
    refused += [
        api.post(f"{path}/requests", {"type": "PolicyChange", "policy": {"erase_after_backup": False}})
    ]
    assert [(x.status, x.json["error_code"]) for x in refused] == [(400, 2006)] * 2
    assert all("one lost disk" in each.json["error_message"] for each in refused)


def test_a_holder_whose_node_cannot_wait_for_backups_must_upgrade(new):
    Node.objects.filter(pk=new.signers[0].node_id).update(software="0.5.0")
    with pytest.raises(ServiceError, match="software_too_old"):
        new.request()


@pytest.mark.released
def test_a_stored_vault_without_the_option_gets_its_first_key(new):
    skip_backup_default(new.vault)
    assert not has_option(new.succeeded())


@pytest.mark.released
def test_the_stored_policy_of_a_vault_with_a_key_keeps_its_bytes(keyed):
    stored = Vault.objects.get().policy
    assert not parse_policy(stored).erase_after_backup
    assert keyed.request(type="Refresh").policy == Vault.objects.get().policy == stored
