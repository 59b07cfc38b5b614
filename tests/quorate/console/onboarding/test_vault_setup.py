"""The form that sets up a vault, its invitations, and the automatic steps up to the KeyGen request."""

import re
import socket
from html import unescape
from urllib.parse import parse_qs, urlsplit

import pytest
from django.contrib.auth.models import User
from django.test import Client as Browser
from django.urls import reverse

from foundation.audit.sequencer import current_rows
from product import VERSION
from quorate.dashboard import tasks
from quorate.dashboard.models import KeyPlan
from quorate.vault_setup import key_plans
from quorate.vault_setup.archiving import archive_vault
from tests.quorate.console.browsing import database_snapshot, post_form, submit_form, text_of, words
from tests.quorate.console.conftest import browser_of, recently_logged_in
from tests.quorate.console.onboarding.setup_steps import checklist, link_passkey, report
from tests.services.smtp import find_link
from tests.tss.racing import racers
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, SimulatedSigner
from tss.models import TssRequest
from tss.services import cancel_request
from vaults import policies
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Group, Holder, HolderStatus, Member, Vault

ADDRESSES = ("ben@example.com", "cleo@example.com", "dan@example.com")


def submit(admin, coordinator, **changes):
    form = {"name": "Payroll", "holders": "\r\n".join(ADDRESSES), "threshold": 2, "network": "chain 8453"}
    return admin.post(reverse("desk:set_up_vault", args=[coordinator.organisation.id]), form | changes)


def shown_links(response):
    return re.findall(r"http://[^<\s]+node=\w+", unescape(response.content.decode()))


def join(link):
    signer = SimulatedSigner("holder")
    (code,) = parse_qs(urlsplit(link).fragment)["node"]
    vaults.enrol_node(code=code, holder_card=signer.card.to_json(), software=VERSION)
    return signer


def open_account(link):
    form = {"code": urlsplit(link).fragment, "password": "a long enough password"}
    assert Browser().post("/account/recover", form).url == "/account/passkeys"


def pair(signers):
    for signer in signers:
        report(signer, [other.node_id for other in signers if other is not signer])


def groups():
    return Group.objects.filter(vault__name="Payroll", retired_at=None)


@pytest.mark.core
def test_one_form_leads_to_the_group_and_then_to_the_request(coordinator, ada, smtp, sweep):
    assert submit(ada, coordinator).url == reverse("admin:setup")
    sweep()
    links = [find_link(smtp.wait_for(address), "/account/recover") for address in ADDRESSES]
    tokens = policies.current_policy(Vault.objects.get(name="Payroll")).book.tokens
    assert {(each.symbol, each.chain) for each in tokens} == {("USDC", "chain 8453"), ("EURC", "chain 8453")}
    assert "ETHEREUM_NODES=8453=" in text_of(ada, "setup")

    open_account(links[0])
    signers = [join(link) for link in links[:2]]
    open_account(links[1])
    tasks.advance_plans_and_index()
    states = checklist(ada)
    assert [states[f"Node of {name} joined"] for name in ("ben", "cleo")] == ["Done", "Done"]
    assert states["Waiting for the node of dan"] == "To do"
    assert not groups()

    signers.append(join(links[2]))
    pair(signers)
    report(signers[2], [signers[0].node_id])
    for _ in range(2):
        tasks.advance_plans_and_index()
    assert [(each.type, each.status, each.threshold) for each in groups()] == [("MainGroup", "New", 2)]
    assert "Still missing: dan." in text_of(browser_of(ADDRESSES[0]), "setup")
    assert "Payroll" not in text_of(browser_of("ann"), "setup")
    assert not TssRequest.objects.exists()

    passkey = link_passkey(signers[0], ADDRESSES[0])
    pair(signers)
    for _ in range(2):
        tasks.advance_plans_and_index()
    request = TssRequest.objects.get(type="KeyGen", target_group=groups().get(), requester_member__name="ada")
    assert passkey.credential_id in request.manifest
    assert policies.parse_policy(request.policy).erase_after_backup
    assert request.id in text_of(ada, "setup")


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"holders": "ben@example.com"}, "Enter between 2 and"),
        ({"holders": "ben@example.com, BEN@example.com"}, "listed twice"),
        ({"holders": "ben@example.com; ben@example.org"}, "full names"),
        ({"holders": "ben@example.com\na@example.com b@example.com"}, "not one e-mail address"),
        ({"holders": "ben@example.com\na@example.com <b@example.com>"}, "not one e-mail address"),
        ({"holders": "ben@example.com\nnobody"}, "neither an e-mail address"),
        ({"holders": "ben@example.com\nrob"}, "cannot approve"),
        ({"holders": "ben@example.com\nroot"}, "permissions outside this organisation"),
        ({"holders": f"ben@example.com\n{'x' * 101} <x@example.com>"}, "“x@example.com” cannot be invited"),
        ({"threshold": 4}, "cannot exceed"),
        ({"name": "Treasury"}, "A vault with this name exists"),
        ({"network": "chain 0"}, "valid choice"),
    ],
)
def test_wrong_input_creates_nothing(coordinator, ada, changes, message):
    create_member(coordinator, "rob", "auditor")
    vaults.set_site_administrator(
        actor=SYSTEM, user=create_member(coordinator, "root", "admin").user, enabled=True
    )
    before = database_snapshot()
    response = submit(ada, coordinator, **changes)
    assert (response.status_code, message in response.content.decode()) == (400, True)
    assert database_snapshot() == before


@pytest.mark.core
def test_the_form_needs_a_recent_login(coordinator, ada):
    assert submit(browser_of("ada"), coordinator).status_code == 400
    assert not KeyPlan.objects.exists()


def test_vault_setup_reuses_the_accounts_and_nodes_of_existing_members(coordinator, ada):
    own, new = shown_links(submit(ada, coordinator, holders="ada\nann\nBen Müller <ben@example.com>"))
    assert own.startswith("http://testserver/#node=")
    form = re.search(r'href="([^"]+)"[^>]*>Create a new link', text_of(ada, "setup"))[1]
    assert b" selected>ada<" in ada.get(form).content
    join(own), join(new)
    tasks.advance_plans_and_index()
    assert {each.node.owner.name for each in groups().get().holders.all()} == {"ada", "ann", "Ben Müller"}


def test_a_vault_is_set_up_without_stablecoins_during_a_provider_outage(coordinator, ada, settings):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        providers = {8453: (f"http://127.0.0.1:{closed.getsockname()[1]}",)}
        settings.QUORATE = settings.QUORATE | {"ETHEREUM_NODES": providers}
        assert b"No stablecoins were added" in submit(ada, coordinator).content
    assert not policies.current_policy(Vault.objects.get(name="Payroll")).book
    assert checklist(ada)["Network connected"] == "Done"


@pytest.mark.parametrize("act", ["revoke", "link", "new address"])
def test_the_enrolment_code_ends_with_its_invitation(coordinator, ada, act):
    form = {"name": "Ben", "username": "ben", "email": ADDRESSES[0], "role": "approver", "may_add_node": "on"}
    (link,) = shown_links(ada.post(reverse("desk:invite", args=[coordinator.organisation.id]), form))
    member = Member.objects.get(name="Ben")
    page = reverse("desk:invitation", args=[member.pk])
    if act == "new address":
        vaults.set_email(actor=SYSTEM, user=member.user, email="other@example.com")
    else:
        ada.post(page, {"act": act})
    with pytest.raises(ServiceError, match="expired"):
        join(link)
    join(*shown_links(ada.post(page, {"act": "link"})))
    assert shown_links(ada.post(page, {"act": "link"})) == []


def test_changing_the_invited_holders_replaces_the_planned_group(coordinator, ada):
    signers = [join(link) for link in shown_links(submit(ada, coordinator))]
    tasks.advance_plans_and_index()
    page = reverse("desk:invited_holders", args=[KeyPlan.objects.get().pk])
    form = {"holders": ",".join((*ADDRESSES[:2], "eve@example.com")), "threshold": 3}
    (link,) = shown_links(post_form(ada, page, form))
    tasks.advance_plans_and_index()
    assert not groups()
    pair([*signers[:2], join(link)])
    tasks.advance_plans_and_index()
    group = TssRequest.objects.get().target_group
    assert ({each.name for each in group.holders.all()}, group.threshold) == ({"ben", "cleo", "eve"}, 3)
    assert b"an open request for its key" in post_form(ada, page, form).content


@pytest.mark.parametrize("problem", ["is disabled", "become an auditor", "no longer an administrator"])
def test_a_vault_setup_stops_when_its_creator_or_a_holder_loses_their_rights(coordinator, ada, problem):
    pair([join(link) for link in shown_links(submit(ada, coordinator))])
    if problem == "is disabled":
        User.objects.filter(username=ADDRESSES[0]).update(is_active=False)
    elif problem == "become an auditor":
        Member.objects.filter(name="ben").update(role="auditor")
    else:
        Member.objects.filter(name="ada").update(role="operator")
    tasks.advance_plans_and_index()
    assert problem in text_of(browser_of("ada"), "setup")
    assert not TssRequest.objects.exists()


def add_node_from_checklist(admin, label, name):
    """Follow the checklist's first link with this label, and join a node for the member `name`."""
    page = re.search(rf'href="([^"]+)"[^>]*>{label}', text_of(admin, "setup"))[1]
    owner = Member.objects.get(name=name).pk
    assert page.endswith(f"owner={owner}")
    return join(*shown_links(admin.post(page, {"name": name, "owner": owner})))


def test_a_holder_can_start_again_on_another_computer(coordinator, ada):
    _, *others = [join(link) for link in shown_links(submit(ada, coordinator))]
    tasks.advance_plans_and_index()
    second = add_node_from_checklist(ada, "Use another computer", "ben")
    pair([second, *others])
    tasks.advance_plans_and_index()
    assert TssRequest.objects.get(target_group=groups().get()).voters.filter(node=second.node_id).exists()


def test_a_node_that_joined_with_a_misdirected_invitation_can_be_left_out(coordinator, ada):
    stranger, *_ = [join(link) for link in shown_links(submit(ada, coordinator))]
    tasks.advance_plans_and_index()
    page = reverse("desk:invitation", args=[stranger.row.owner_id])
    assert b"A node has already joined" in ada.post(page, {"act": "revoke"}, follow=True).content
    post_form(ada, reverse("desk:owner", args=[stranger.node_id]), {"owner": ""})
    tasks.advance_plans_and_index()
    assert not groups()
    real = add_node_from_checklist(ada, "Create a new link", "ben")
    tasks.advance_plans_and_index()
    assert groups().get().holders.get(name="ben").node_id == real.node_id


def test_a_replaced_node_gets_no_place_in_a_new_vault(keyed, ada):
    lost = Holder.objects.filter(node__owner__name="ann")
    lost.update(status=HolderStatus.CHANGED, replacement=keyed.signers[1].row)
    *own, new = shown_links(submit(ada, keyed, holders="ann\nben@example.com"))
    join(new)
    tasks.advance_plans_and_index()
    assert not groups()
    successor = join(*own)
    tasks.advance_plans_and_index()
    assert groups().get().holders.filter(node=successor.node_id).exists()


@pytest.mark.core
def test_a_cancelled_setup_requests_no_key(coordinator, ada):
    signers = [join(link) for link in shown_links(submit(ada, coordinator))]
    tasks.advance_plans_and_index()
    page = re.search(r'href="([^"]+)"[^>]*>Cancel the set-up', text_of(ada, "setup"))[1]
    assert (ada.get(page).status_code, groups().count()) == (200, 1)
    assert ada.post(page).status_code == 302
    pair(signers)
    tasks.advance_plans_and_index()
    assert (groups().count(), TssRequest.objects.count()) == (0, 0)
    assert b"has ended" in ada.post(page).content


@pytest.mark.django_db(transaction=True)
def test_concurrent_workers_create_one_group_and_one_request():
    coordinator = SimulatedCoordinator.make()
    create_member(coordinator, "ada", "admin")
    signers = [join(link) for link in shown_links(submit(recently_logged_in("ada"), coordinator))]
    with racers(3) as workers:
        workers.race(*[key_plans.advance_plans] * 3)
        pair(signers)
        workers.race(*[key_plans.advance_plans] * 3)
    assert (groups().count(), TssRequest.objects.count()) == (1, 1)


@pytest.mark.core
def test_each_new_holder_gets_the_chosen_role(coordinator, ada):
    holders = "\n".join(("ada", "ann", *ADDRESSES))
    before = database_snapshot()
    for roles in (["", "admin"], [""] * 5 + ["admin"], ["", "", "auditor"]):
        assert list(submit(ada, coordinator, holders=holders, roles=roles).context["form"].errors) == [
            "roles"
        ]
    assert database_snapshot() == before
    assert (
        submit(ada, coordinator, holders=holders, roles=["admin", "", "operator", "admin"]).status_code == 200
    )
    roles = Member.objects.order_by("name").values_list("role", flat=True)
    assert list(roles) == ["admin", "approver", "operator", "admin", "approver"]


def test_the_forms_for_a_key_lead_to_the_running_setup(coordinator, ada, olga):
    submit(ada, coordinator)
    vault = Vault.objects.get(name="Payroll")
    form = {"key_share_holders": [x.node_id for x in coordinator.signers], "threshold": 2, "act": "send"}
    for name in ("first_key", "import"):
        assert "is setting up this vault" in words(submit_form(olga, name, vault.pk, **form), 400)
    assert "Continue the set-up" in text_of(olga, "vault", vault.pk)
    assert "can replace lost links" in words(submit(ada, coordinator), 400)
    archive_vault(actor=SYSTEM, vault=vault)
    assert "in the archive" in words(submit(ada, coordinator), 400)
    assert "still missing" not in text_of(olga, "vault", vault.pk)


def test_a_request_through_the_api_pauses_the_setup_and_only_a_key_ends_it(coordinator, ada):
    submit(ada, coordinator)
    vault = Vault.objects.get(name="Payroll")
    group = coordinator.new_group(vault=vault)
    request = coordinator.request(group, vault=vault)
    key_plans.advance_plans()
    assert "Cancel it to resume the set-up" in text_of(ada, "setup")
    cancel_request(actor=SYSTEM, request=request)
    key_plans.advance_plans()
    assert KeyPlan.objects.get().problem == ""
    coordinator.succeeded(group, vault=vault)
    key_plans.advance_plans()
    assert not KeyPlan.objects.exists()
    assert current_rows().filter(act="vault.key_plan_cancelled").exists()


def test_a_quoted_name_may_have_a_comma_and_a_holder_pairs_only_within_the_setup(coordinator, ada):
    holders = '"Lee, Ann" <lee@example.com>, ben@example.com; cleo@example.com'
    for link in shown_links(submit(ada, coordinator, holders=holders))[:2]:
        report(join(link), [])
    assert Member.objects.get(user__email="lee@example.com").name == "Lee, Ann"
    assert "their real nodes: ben." in text_of(browser_of("lee@example.com"), "setup")
