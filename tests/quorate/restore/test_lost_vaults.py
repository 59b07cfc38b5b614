"""A backup that is older than a vault costs no key."""

import pytest
from django.core.management import CommandError, call_command
from django.urls import reverse

from quorate.evm import addresses
from quorate.restore import state
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.restore.dumps import manage
from tests.tss.restore.helpers import assert_vault_works, change_policy, deal_group
from tests.tss.simulation import SYSTEM
from tss.models import OfferedKey
from tss.restore import first_keys
from tss.services.guarded_group_changes import delete_group
from vaults import services
from vaults.models import Group, Node, Vault

pytestmark = pytest.mark.security


def create_vault(site):
    site.vault = site.holders.vault = services.create_vault(
        actor=SYSTEM, organisation=site.vault.organisation, name="Newer", type="Org-Controlled"
    )


def generate_key(site):
    site.holders.succeed("KeyGen", site.holders.group("Alice", "Bob"))
    return site.vault.root_keys.get(curve="SECP256K1").root_extended_public_key


def upload(site, *names):
    for name in names or ("Alice", "Bob"):
        site.nodes[name].restore_uploader.upload_missing(site.nodes[name].transport)


def accept(root_key):
    return manage("restored", "accept", "--root-key", root_key, "--name", "Newer")


@pytest.fixture
def lost_key(site):
    site.back_up()
    create_vault(site)
    root_key = generate_key(site)
    site.restore()
    upload(site)
    return root_key


@pytest.mark.core
@pytest.mark.parametrize("backup_has", ["nothing", "the empty vault"])
def test_the_first_key_is_accepted_and_the_later_history_follows(site, backup_has):
    site.back_up()
    create_vault(site)
    if backup_has != "nothing":
        site.back_up()
    root_key = generate_key(site)
    change_policy(site.holders, 555_000)
    policy = Vault.objects.get(pk=site.vault.pk).policy
    site.restore()
    upload(site)
    assert not Group.objects.filter(vault=site.vault.pk).exists()
    (offer,) = manage("restored", "status")["lost_vaults"]
    assert (offer["root_keys"]["SECP256K1"], offer["uploaded_by"]) == (root_key, ["Alice", "Bob"])
    assert accept(f" {root_key}\n")["lost_vaults"] == []
    assert state.is_restored(site.vault.pk)
    site.answer()
    assert not state.is_restored(site.vault.pk)
    assert Vault.objects.get(pk=site.vault.pk).policy == policy
    assert addresses.read_state(site.vault).problem
    assert_vault_works(site.holders)


def test_a_group_that_was_deleted_does_not_come_back_with_the_history(site):
    site.back_up()
    deal_group(site.holders, "Alice", "Bob")
    group = delete_group(actor=SYSTEM, group=Group.objects.get(type="SigningGroup"))
    site.restore()
    upload(site)
    assert Group.objects.get(pk=group.pk).retired_at


def test_only_the_key_that_a_holder_has_named_is_accepted_and_only_once(site, lost_key):
    other = Vault.objects.get().root_keys.get(curve="SECP256K1").root_extended_public_key
    for wrong in (other, lost_key[:-1], ""):
        with pytest.raises(CommandError, match="is not the key of a vault"):
            accept(wrong)
    assert Vault.objects.count() == 1
    accept(lost_key)
    with pytest.raises(CommandError, match="is not the key of a vault"):
        accept(lost_key)


def test_rival_offers_with_one_key_need_a_choice(site, lost_key):
    OfferedKey.objects.filter(node__name="Bob").update(entry_id="00" * 32)
    with pytest.raises(CommandError, match="must choose one of the offers"):
        accept(lost_key)


def test_a_node_offers_keys_only_to_its_own_organisation_and_not_without_limit(site, lost_key, monkeypatch):
    OfferedKey.objects.all().delete()
    Node.objects.filter(name="Bob").update(
        organisation=services.create_organisation(actor=SYSTEM, name="Other")
    )
    upload(site, "Bob")
    monkeypatch.setattr(first_keys, "MAX_OFFERS_PER_NODE", 0)
    upload(site, "Alice")
    assert not OfferedKey.objects.exists()


def test_without_any_backup_the_organisation_is_created_again_under_its_id(site):
    vault = site.vault
    root_key = vault.root_keys.get(curve="SECP256K1").root_extended_public_key
    site.holders.succeed("Refresh", vault.groups.get())
    call_command("flush", interactive=False)
    command = (
        "create_organisation",
        "--name",
        "Acme",
        "--admin-username",
        "ada",
        "--id",
        vault.organisation_id,
    )
    manage(*command)
    with pytest.raises(CommandError, match="exists already"):
        manage(*command)
    site.holders.enrol("Alice")
    upload(site, "Alice")
    accept(root_key)
    site.answer()
    assert not site.is_restored
    assert_vault_works(site.holders)


def test_only_an_administrator_accepts_a_vault_in_the_console(site, lost_key):
    own = Vault.objects.get().organisation
    for name, role in (("ada", "admin"), ("olga", "operator")):
        user = services.create_user(actor=SYSTEM, username=name, password=None)
        services.add_member(actor=SYSTEM, organisation=own, user=user, role=role, name=name)
    ada, olga = map(recently_logged_in, ("ada", "olga"))
    url, data = reverse("desk:lost_vaults", args=[own.pk]), {"root_key": lost_key, "name": "Newer"}
    assert [url in each.get("/admin/").text for each in (ada, olga)] == [True, False]
    page = ada.get(url).text
    assert "Alice" in page
    assert lost_key not in page, "the key must come from a holder"
    assert olga.post(url, data).status_code == 403
    assert ada.post(url, data | {"name": "Treasury"}).status_code == 400
    assert [ada.post(url, data).status_code for _ in range(2)] == [302, 400]
    assert url not in ada.get("/admin/").text
