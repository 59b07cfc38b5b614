"""The console's forms call the same services as the API, on behalf of the logged-in member."""

import json
import re
from datetime import timedelta
from typing import Any

import pytest
from django.conf import settings
from django.contrib.auth.models import User
from django.test import Client as Browser
from django.urls import reverse

from foundation.audit.sequencer import current_rows
from foundation.events.models import Delivery, WebhookEndpoint
from quorate.accounts.models import RecoveryCode
from quorate.rpc.models import RpcKey
from tests.quorate.console.browsing import (
    open_member,
    post_form,
    preview_and_submit,
    response_text,
    submit_form,
)
from tests.quorate.console.conftest import recently_logged_in
from tests.tss.request_helpers import assign_nodes, create_member, node_ids_of, overwrite_policy
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tss.documents import parse_intent
from tss.models import TssRequest
from tss.services import cancel_request
from vaults import policies
from vaults import services as vaults
from vaults.models import ApiKey, Group, Holder, Member, Node, Vault


@pytest.mark.core
def test_the_new_vault_form_creates_the_vault_and_its_key_gen_request(
    coordinator: SimulatedCoordinator, olga: Browser
) -> None:
    form = {"name": "Payroll", "key_share_holders": node_ids_of(*coordinator.signers), "threshold": 2}
    request = preview_and_submit(olga, "new_vault", coordinator.organisation.id, **form)
    assert (request.type, request.vault.name, request.state) == ("KeyGen", "Payroll", "AwaitingApproval")
    olga_id = Member.objects.get(name="olga").id
    assert parse_intent(request.intent).requester.id == str(olga_id)
    row = current_rows().get(act="vault.created", subject=f"vault:{request.vault_id}")
    assert row.actor == f"member:{olga_id}"
    # What a service refuses stands beside its field, in words for people.
    answer = response_text(
        submit_form(olga, "new_vault", coordinator.organisation.id, **form | {"threshold": 4}), 400
    )
    assert "The threshold cannot be higher than the number of holders (3)." in answer
    taken = submit_form(olga, "rename", request.vault_id, name=coordinator.vault.name)
    assert "the organisation already has a vault named" in response_text(taken, 400).lower()


def test_forms_request_a_new_group_and_request_cancel_and_resubmit_a_refresh(
    keyed: SimulatedCoordinator, olga: Browser
) -> None:
    dora, erin = keyed.join("Dora", "Erin")
    form = {
        "key_share_holder_group_type": "SigningGroup",
        "key_share_holders": node_ids_of(dora, erin),
        "threshold": 2,
        "description": "For the shop",
    }
    request = preview_and_submit(olga, "new_group", keyed.vault.id, **form)
    assert (request.type, request.description) == ("KeyGenFromKeyGroup", "For the shop")
    assert request.target_group.type == "SigningGroup"

    group = str(keyed.group.id)
    refresh = preview_and_submit(olga, "refresh", keyed.vault.id, target_group_id=group)
    assert (refresh.type, str(refresh.target_group_id)) == ("Refresh", group)
    busy = response_text(submit_form(olga, "refresh", keyed.vault.id, target_group_id=group), 400)
    assert "The Main group has an open request" in busy

    assert submit_form(olga, "schedule", keyed.vault.id, **{f"days_{group}": 30}).status_code == 302
    assert Group.objects.get(pk=group).refresh_every == timedelta(days=30)

    assert submit_form(olga, "cancel", refresh.id).status_code == 302
    assert reload_request(refresh).state == "Cancelled"
    again = TssRequest.objects.exclude(pk=refresh.pk).filter(type="Refresh")
    assert submit_form(olga, "again", refresh.id).status_code == 302
    assert again.get().state == "AwaitingApproval"
    assert (
        "the request cannot be cancelled, because its state is cancelled."
        in response_text(submit_form(olga, "cancel", refresh.id), 400).lower()
    )


def test_a_lost_holder_is_replaced_step_by_step(keyed: SimulatedCoordinator, olga: Browser) -> None:
    (dora,) = keyed.join("Dora")
    lost = keyed.signers[1]
    address = reverse("desk:replace", args=[lost.node_id])
    assert "The old node is still a holder of this group." in response_text(olga.get(address))
    assert post_form(olga, address, {"new_tss_node_id": dora.node_id}).status_code == 302
    holder = Holder.objects.get(group=keyed.group, node=lost.node_id)
    assert (holder.status, holder.replacement_id) == ("Changed", dora.node_id)
    page = response_text(olga.get(address))
    next_step = reverse("desk:reshare", args=[keyed.vault.id, keyed.group.id])
    assert next_step in page
    # The form has the new holder in the place of the lost one.
    form = response_text(olga.get(next_step))
    checked = re.findall(r'value="(\w+)"[^>]* checked', form)
    assert set(checked) == {keyed.signers[0].node_id, keyed.signers[2].node_id, dora.node_id}
    request = preview_and_submit(
        olga, "reshare", keyed.vault.id, keyed.group.id, key_share_holders=checked, threshold=2
    )
    assert [each.new for each in parse_intent(request.intent).replaces] == [dora.node_id]
    assert "The change has been requested." in response_text(olga.get(address))


@pytest.mark.core
def test_the_policy_form_requests_a_change_of_only_the_edited_rules(
    keyed: SimulatedCoordinator, olga: Browser
) -> None:
    page = response_text(olga.get(reverse("desk:rules", args=[keyed.vault.id])))
    form: dict[str, Any] = {
        "required_approvals": 3,
        "request_lifetime": 72,
        "erase_grace": 24,
        "shared_nodes": "on",
        **{
            f"may_{type}": list(who)
            for type, who in policies.current_policy(Vault.objects.get(pk=keyed.vault.pk)).creators.items()
        },
    }
    assert 'name="may_Export" value="admin"' in page
    request = preview_and_submit(olga, "rules", keyed.vault.id, **form)
    new = json.loads(request.new_policy)
    old = json.loads(request.policy)
    assert {name for name in new if new[name] != old.get(name)} == {"required_approvals", "predecessor"}
    shown = response_text(
        submit_form(olga, "cancel", request.id) and olga.get(reverse("admin:request", args=[request.id]))
    )
    assert "Change vault policy" in shown


@pytest.mark.core
def test_an_administrator_can_invite_and_edit_members_but_not_demote_the_last_administrator(
    coordinator: SimulatedCoordinator, ada: Browser
) -> None:
    form = {"name": "Ben", "username": "ben", "email": "ben@example.com", "role": "approver"}
    page = response_text(submit_form(ada, "invite", coordinator.organisation.id, **form))
    ben = Member.objects.get(name="Ben")
    assert (ben.role, ben.user.email, ben.user.is_staff) == ("approver", "ben@example.com", False)
    code = re.search(r'class="q-secret q-mono">(\S+)<', page)
    assert code is not None
    assert RecoveryCode.objects.get().user == ben.user
    assert code[1] not in response_text(ada.get(reverse("desk:people", args=[coordinator.organisation.id])))

    change = {"role": "operator", "email": "", "enabled": ""}
    assert open_member(ada, ben)(**change).status_code == 302
    ben = Member.objects.select_related("user").get(pk=ben.pk)
    assert (ben.role, ben.user.email, ben.user.is_active) == ("operator", "", False)
    # Nobody is left outside, and no account is taken that has rights elsewhere.
    herself = Member.objects.get(name="ada")
    last = open_member(ada, herself)(role="auditor")
    assert "This member is the last administrator" in response_text(last, 400)
    other = vaults.create_organisation(actor=SYSTEM, name="Globex")
    vaults.add_member(actor=SYSTEM, organisation=other, user=ben.user, role="admin", name="Ben")
    taken = open_member(ada, ben)(act="code")
    assert "This account also has permissions outside this organisation" in response_text(taken, 400)
    assert RecoveryCode.objects.count() == 1


@pytest.mark.core
def test_inviting_members_and_adding_nodes_or_api_keys_need_a_recent_login(
    coordinator: SimulatedCoordinator, ada: Browser
) -> None:
    session = ada.session
    session["authenticated_at"] = 1
    session.save()
    for name in ("invite", "new_node", "new_key"):
        address = reverse(f"desk:{name}", args=[coordinator.organisation.id])
        assert f"/account/login?next={address.replace('/', '%2F')}" in response_text(ada.get(address))
    form = {"name": "Eve", "username": "eve", "role": "admin"}
    response_text(submit_form(ada, "invite", coordinator.organisation.id, **form), 400)
    assert not User.objects.filter(username="eve").exists()


@pytest.mark.core
def test_an_administrator_gets_a_join_command_and_can_assign_the_owner_of_a_node(
    coordinator: SimulatedCoordinator, ada: Browser
) -> None:
    owner = Member.objects.get(name="ada")
    page = response_text(
        submit_form(ada, "new_node", coordinator.organisation.id, name="Dora", owner=owner.id)
    )
    assert re.search(r"join http://testserver [0-9a-f]{40} --start", page)
    node = coordinator.signers[1].node_id
    assert submit_form(ada, "owner", node, owner=owner.id).status_code == 302
    assert Node.objects.get(pk=node).owner == owner


@pytest.mark.core
def test_an_administrator_can_create_and_revoke_an_api_key(
    coordinator: SimulatedCoordinator, ada: Browser
) -> None:
    form = {"name": "shop", "scopes": "read", "member": "", "valid_ips": "10.0.0.1"}
    page = response_text(submit_form(ada, "new_key", coordinator.organisation.id, **form))
    made = ApiKey.objects.get(name="shop")
    assert made.public_key in page
    assert all(scope.endswith(".read") for scope in made.scopes)
    submit_form(ada, "new_key", coordinator.organisation.id, name="backend", scopes="wallets")
    scopes = ApiKey.objects.get(name="backend").scopes
    assert ("transaction.withdraw" in scopes, "mpc_key_group.create" in scopes) == (True, False)
    page = response_text(ada.get(reverse("desk:api_keys", args=[coordinator.organisation.id])))
    assert re.findall("read only|read and write", page)[:2] == ["read and write", "read only"]
    assert "and start sweeps" in response_text(
        ada.get(reverse("desk:new_key", args=[coordinator.organisation.id]))
    )
    for choice, others in (("sweeps", made.scopes), ("wallets_and_sweeps", scopes)):
        submit_form(ada, "new_key", coordinator.organisation.id, name=choice, scopes=choice)
        assert set(ApiKey.objects.get(name=choice).scopes) ^ set(others) == {"sweep.create"}
    assert submit_form(ada, "revoke_key", made.id).status_code == 302
    made.refresh_from_db()
    assert made.revoked_at is not None


@pytest.mark.core
def test_an_rpc_key_names_its_signing_group(coordinator: SimulatedCoordinator, ada: Browser) -> None:
    groups = [coordinator.new_group(type="SigningGroup", signers=coordinator.signers[:2]) for _ in range(2)]
    Group.objects.filter(type="SigningGroup").update(status="Valid", epoch=1)
    form = {"name": "bot", "chain": 0, "signing_group_id": groups[1].id}
    response_text(submit_form(ada, "new_tool", coordinator.vault.id, **form))
    assert RpcKey.objects.get().signing_group == groups[1]


@pytest.mark.core
def test_an_administrator_can_create_and_revoke_rpc_keys_for_evm_and_solana_clients(
    coordinator: SimulatedCoordinator, ada: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    vault = coordinator.vault.id
    assert "for Solana" in response_text(ada.get(reverse("desk:tools", args=[vault])))
    response_text(submit_form(ada, "new_tool", vault, name="cast", chain=1), 400)
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {1: "https://node.example"})
    assert "future" in response_text(
        submit_form(ada, "new_tool", vault, name="cast", chain=1, expires_at="2020-01-01"), 400
    )
    page = response_text(submit_form(ada, "new_tool", vault, name="cast", chain=1, expires_at="2999-01-31"))
    made = RpcKey.objects.get(owner__user__username="ada", expires_at__date="2999-01-31")
    assert re.search(rf"http://{made.id}:[0-9a-f]{{64}}@localhost:8700/rpc/{vault}/1\b", page)
    solana = response_text(submit_form(ada, "new_tool", vault, name="keychain", chain=0))
    token = f"{RpcKey.objects.get(name='keychain').id}:"
    assert re.search(rf"{token}[0-9a-f]{{64}}\b.*http://localhost:8700\b.*{vault}", solana, re.S)
    assert submit_form(ada, "revoke_tool", made.id).status_code == 302
    assert "revoked" in response_text(ada.get(reverse("desk:tools", args=[vault])))


@pytest.mark.core
def test_a_test_event_is_queued_only_for_an_active_webhook_endpoint(
    coordinator: SimulatedCoordinator, olga: Browser
) -> None:
    form = {"url": "https://hooks.example.com/a", "subscribed_events": ["mpc_vaults.created"]}
    assert submit_form(olga, "new_webhook", coordinator.organisation.id, **form).status_code == 302
    endpoint = WebhookEndpoint.objects.get()
    assert submit_form(olga, "webhook", endpoint.id, act="test", type="mpc_vaults.created").status_code == 302
    assert Delivery.objects.get().type == "mpc_vaults.created"
    assert submit_form(olga, "webhook", endpoint.id, act="STATUS_INACTIVE").status_code == 302
    assert "Enable it first" not in response_text(olga.get(reverse("desk:webhook", args=[endpoint.id])))
    assert "Enable it first" in response_text(
        submit_form(olga, "webhook", endpoint.id, act="test", type="mpc_vaults.created"), 400
    )


@pytest.mark.core
def test_the_audit_log_can_be_searched_verified_and_exported(
    coordinator: SimulatedCoordinator, ada: Browser
) -> None:
    address = reverse("desk:log", args=[coordinator.organisation.id])
    assert "Holder A" in response_text(ada.get(address))
    assert "Holder A" not in response_text(ada.get(f"{address}?text=member"))
    assert "intact: no event has been changed" in response_text(ada.post(address))
    row = current_rows().order_by("sequence").first()
    assert row is not None
    current_rows().filter(pk=row.pk).update(act="vault.created")
    assert f"AUDIT LOG VERIFICATION FAILED at row {row.pk}" in response_text(ada.post(address))
    lines = b"".join(ada.get(reverse("desk:log_export", args=[coordinator.organisation.id]) + "?as=json"))  # type: ignore[arg-type]
    assert (
        len(lines.splitlines()) == current_rows().filter(organisation_id=coordinator.organisation.id).count()
    )


def test_cancel_and_resubmit_are_available_only_to_roles_that_may_use_them(
    keyed: SimulatedCoordinator, olga: Browser, ann: Browser
) -> None:
    assign_nodes(Member.objects.get(name="ann"), keyed.signers[0])
    request = keyed.request(type="Refresh")
    page = reverse("admin:request", args=[request.id])
    assert reverse("desk:cancel", args=[request.id]) in response_text(olga.get(page))
    assert reverse("desk:cancel", args=[request.id]) not in response_text(ann.get(page))
    cancel_request(actor=keyed.actor, request=request)
    assert reverse("desk:again", args=[request.id]) in response_text(recently_logged_in("olga").get(page))
    create_member(keyed, "zoe", "auditor")
    assert submit_form(recently_logged_in("zoe"), "again", request.id).status_code == 403


def test_an_erase_is_requested_from_the_page_of_a_group(
    keyed: SimulatedCoordinator, recovery_group: Group, olga: Browser
) -> None:
    ids = keyed.vault.id, recovery_group.id
    refused = response_text(submit_form(olga, "erase", *ids, description=""), 400)
    assert "The vault policy does not allow your role (Operator)" in refused
    overwrite_policy(keyed, creators={"Erase": ["operator"]})
    assert "LAST Recovery group" in response_text(submit_form(olga, "erase", *ids, description=""))
    request = preview_and_submit(olga, "erase", *ids, description="")
    assert (request.type, request.target_group) == ("Erase", recovery_group)
