"""Every form does what it showed, once.

Each form is filled in by two administrators, Ada and Bob. Ada submits it twice, which changes its subject.
Bob then submits his old page. A new form fails the first test until it has a case here.
"""

import json
from dataclasses import dataclass, field

import pytest
from django.contrib import admin
from django.contrib.auth.models import User
from django.urls import reverse

from foundation.events import outbox
from foundation.events.models import Delivery
from quorate.accounts.services import invitations
from quorate.console import urls
from quorate.console.address_book.presets import PRESETS
from quorate.deposits.models import AddressBalance, ChainCursor, Rate, VaultScan
from quorate.evm import addresses
from quorate.evm.scanning import rescans, worker
from quorate.evm.scanning.ledger import Ledger
from quorate.rpc.rpc_keys import create_key
from quorate.vault_setup import archiving, key_plans
from quorate.webhooks.services import create_endpoint, update_endpoint
from tests.quorate.bitcoin.conftest import NETWORK, PAYEE, bitcoin
from tests.quorate.console.browsing import database_snapshot, words
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.forms.html_forms import FormReader, fill_in
from tests.quorate.console.payments.paying import PAYMENT, PAYOUT, build_psbt
from tests.quorate.deposits.recorded import allocate, deposit
from tests.quorate.deposits.sweeping import Customers
from tests.quorate.payments.conftest import RECIPIENT, pipeline
from tests.quorate.payments.fake_chain import TOKEN
from tests.quorate.restore.conftest import site
from tests.signers.world import now_ms
from tests.tss import key_transfers, sign_requests
from tests.tss.history.sides import fork_policy
from tests.tss.paying_servers import OFFICERS, add_person
from tests.tss.request_helpers import (
    create_member,
    group_with_shares,
    node_ids_of,
    overwrite_policy,
    replace_holder,
)
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tests.vaults.api.endpoints import insert_bulk_change
from tss import services as tss
from tss.api.key_import import KeyImportBody
from tss.models import TssRequest
from tss.nodes.key_risk import try_release_addresses
from tss.services import guarded_group_changes
from vaults import services as vaults
from vaults.models import ApiKey, Member
from wire.votes.freeze import SignedFreeze

__all__ = ["bitcoin", "pipeline", "site"]
pytestmark = pytest.mark.paired

# These URLs only show something. Two of them have a button, which computes a result and stores nothing.
PAGES = {"home", "people", "api_keys", "api_key", "webhooks", "log_export", "payments", "payments_form"}
PAGES |= {"sweep_progress", "coins", "book_export", "tools", "bulk_changes", "key_report", "key_report_file"}
COMPUTING = {"log", "book_descriptor"}
# What Bob's old page does. It is refused, shows a new review, or adds another object, as Bob has asked.
REFUSED, REVIEWED, ADDED = "refused", "reviewed", "added"
_CONFIRMATIONS = ("Submit request", "Start the sweep", "Start the rescan")
CASES = {}


@dataclass
class Case:
    """A form with Ada's values. `bobs` replaces some of them, and `change` runs before Bob submits."""

    args: list
    values: dict = field(default_factory=dict)
    bobs: dict = field(default_factory=dict)
    outcome: str = REFUSED
    query: str = ""
    button: str = ""
    change: object = None


def case(name, world="pipeline"):
    """Register a function that prepares a form's subject. It gets the fixture `world`, and Ada."""
    return lambda prepare: CASES.setdefault(name, []).append((world, prepare))


def of_vault(name, values=None, **options):
    case(name)(lambda world, ada: Case([world.coordinator.vault.pk], values or {}, **options))


def of_organisation(name, values, **options):
    case(name)(lambda world, ada: Case([ada.organisation_id], values, **options))


def empty_vault(ada):
    return vaults.create_vault(
        actor=SYSTEM, organisation=ada.organisation, name="Empty", type="Org-Controlled"
    )


def holders(world):
    return {"key_share_holders": node_ids_of(*world.coordinator.signers), "threshold": 2}


def planned_vault(ada):
    people = list(Member.objects.filter(name__in=("ada", "bob")))
    key_plans.plan_key(
        requester=ada, vault=(vault := empty_vault(ada)), holders=people, threshold=2, network=None
    )
    return vault


def endpoint(ada):
    return create_endpoint(
        actor=SYSTEM,
        organisation=ada.organisation,
        url="https://hooks.example/hook",
        subscribed_events=["mpc_vaults.created"],
    )


def demand_three_approvals(world):
    return lambda: overwrite_policy(world.coordinator, required_approvals=3)


HOOK = {"url": "https://hooks.example/hook", "subscribed_events": ["mpc_vaults.created"]}
of_organisation("set_up_vault", {"name": "New", "holders": "a@example.com\nb@example.com"})
of_organisation("time_zone", {"time_zone": "Europe/Berlin"}, bobs={"time_zone": "Asia/Tokyo"})
of_organisation("reminders", {"remind_after_hours": 2}, bobs={"remind_after_hours": 3})


@case("approvers")
def approvers(world, ada):
    olga, omar = (add_person(world.coordinator, name) for name in OFFICERS)
    return Case([world.coordinator.vault.pk], {"approvers": [olga.pk]}, {"approvers": [omar.pk]})


of_organisation("invite", {"name": "Cy", "username": "cy"})
of_organisation("new_node", {"name": "Cy"}, outcome=ADDED)
of_organisation("new_key", {"name": "payouts"}, outcome=ADDED)
of_organisation("new_token", {"name": "wall"}, outcome=ADDED)
of_organisation("new_webhook", HOOK, bobs={"url": "https://hooks.example/other"}, outcome=ADDED)
of_organisation("rates", {"file": b"date,asset,currency,rate\n2026-02-28,ETH,EUR,2000\n"}, outcome=ADDED)
of_vault("rename", {"name": "Ada's"}, bobs={"name": "Bob's"})
of_vault("labels", {"labels": "europe"}, bobs={"labels": "asia"})
of_vault("new_address", {"external_id": "customer"})
of_vault("watch_address", {"index": 7000}, bobs={"index": 7001}, outcome=ADDED)
of_vault("first_free_index", {"index": 500}, bobs={"index": 400})
of_vault("new_tool", {"name": "cast"}, outcome=ADDED)
of_vault("refresh")
of_vault("rules", {"erase_grace": 48})
of_vault("payout", {"file": PAYOUT.encode(), "external_id": "june"})
of_vault("message", {"text": "Hello"}, outcome=REVIEWED)
of_vault("pay", PAYMENT, outcome=REVIEWED)
RECIPIENT_ROW = {"name": "Acme", "chain": "chain 1", "address": RECIPIENT}
# Each member has a draft of their own.
of_vault("book_entry", RECIPIENT_ROW, outcome=ADDED)
of_vault("book_contract", RECIPIENT_ROW, outcome=ADDED)
of_vault("book_import", {"rows": f"name,network,address\nAcme,Ethereum,{RECIPIENT}"}, outcome=ADDED)
of_vault("book", query="?table=tokens", button="Remove", outcome=ADDED)
case("new_vault")(lambda world, ada: Case([ada.organisation_id], {"name": "New"} | holders(world)))
case("first_key")(lambda world, ada: Case([empty_vault(ada).pk], holders(world)))
case("archive")(lambda world, ada: Case([empty_vault(ada).pk]))
case("cancel_setup")(lambda world, ada: Case([planned_vault(ada).pk]))
case("revoke_key")(lambda world, ada: Case([ApiKey.objects.get().pk]))
case("cancel")(lambda world, ada: Case([world.coordinator.request(type="Refresh").pk]))
case("retire_node")(lambda world, ada: Case(node_ids_of(*world.coordinator.join("Dora"))))
case("invitation")(lambda world, ada: Case([create_member(world.coordinator, "cy").pk], outcome=ADDED))
case("edit_webhook")(lambda world, ada: Case([endpoint(ada).pk], {"description": "A"}, {"description": "B"}))
case("webhook")(lambda world, ada: Case([endpoint(ada).pk], button="Send test event", outcome=ADDED))
case("rotate_webhook_secret")(lambda world, ada: Case([endpoint(ada).pk]))
case("replace_transfer")(lambda world, ada: Case([world.broadcast().pk]))


@case("delete_webhook")
def _(world, ada):
    return Case([update_endpoint(actor=SYSTEM, endpoint=endpoint(ada), status="STATUS_INACTIVE").pk])


@case("book_presets")
def _(world, ada):
    preset = next(each for each in PRESETS if each.chain != "chain 1" and each.contract)
    return Case([world.coordinator.vault.pk], {"presets": [preset.id]}, outcome=ADDED)


@case("book_draft")
def _(world, ada):
    for name in ("ada", "bob"):
        url = reverse("desk:book_entry", args=[world.coordinator.vault.pk])
        fill_in(recently_logged_in(name), url, **RECIPIENT_ROW).send()
    return Case([world.coordinator.vault.pk], button="Preview", change=demand_three_approvals(world))


@case("invited_holders")
def _(world, ada):
    return Case([planned_vault(ada).pk], {"holders": "ada\na@example.com"}, {"holders": "bob\nb@example.com"})


@case("person")
def _(world, ada):
    return Case([create_member(world.coordinator, "cy").pk], {"role": "auditor"}, {"role": "admin"})


@case("person")
def _(world, ada):
    return Case([create_member(world.coordinator, "cy").pk], button="Create account", outcome=ADDED)


@case("own_node")
def _(world, ada):
    for member in Member.objects.filter(name__in=("ada", "bob")):
        member.user.last_login = None
        member.user.save()
        invitations.invite(actor=SYSTEM, member=member, by_email=False, may_add_node=True)
        member.invitation.code.used_at = member.invitation.code.created_at
        member.invitation.code.save()
    return Case([ada.organisation_id], outcome=ADDED)


@case("owner")
def _(world, ada):
    bob = Member.objects.get(name="bob")
    return Case(node_ids_of(world.coordinator.signers[0]), {"owner": ada.pk}, {"owner": bob.pk})


@case("replace")
def _(world, ada):
    dora, erin = ({"new_tss_node_id": x} for x in node_ids_of(*world.coordinator.join("Dora", "Erin")))
    return Case(node_ids_of(world.coordinator.signers[0]), dora, erin)


@case("revoke_token")
def _(world, ada):
    return Case([vaults.create_read_token(actor=SYSTEM, member=ada, name="wall").token.pk])


@case("revoke_tool")
def _(world, ada):
    return Case(
        [create_key(actor=world.coordinator.actor, vault=world.coordinator.vault, name="cast").key.pk]
    )


def fail_delivery(ada):
    target, data = endpoint(ada), {"data_type": "MPCVault"}
    event = outbox.emit(organisation_id=str(ada.organisation_id), type="mpc_vaults.created", data=data)
    Delivery.objects.update(status="Failed", next_attempt_at=None)
    return [target.pk, event.event_id]


case("webhook_event")(lambda world, ada: Case(fail_delivery(ada), outcome=ADDED))


@case("delete_rates")
def _(world, ada):
    Rate.objects.create(
        organisation=ada.organisation, day="2026-03-01", asset="ETH", currency="EUR", rate="1"
    )
    days = dict.fromkeys(("first_day", "last_day"), "2026-03-01")
    return Case([ada.organisation_id], {"asset": "ETH", "currency": "EUR"} | days)


@case("unarchive")
def _(world, ada):
    archiving.archive_vault(actor=SYSTEM, vault=(vault := empty_vault(ada)))
    return Case([vault.pk])


@case("schedule")
def _(world, ada):
    name = f"days_{world.coordinator.group.pk}"
    return Case([world.coordinator.vault.pk], {name: 30}, {name: 60})


@case("new_group")
def _(world, ada):
    chosen = {"key_share_holders": node_ids_of(*world.coordinator.join("Dora", "Erin"))}
    return Case([world.coordinator.vault.pk], chosen, change=demand_three_approvals(world))


@case("reshare")
def _(world, ada):
    return Case([world.coordinator.vault.pk, world.coordinator.group.pk], {"threshold": 3})


@case("recover")
def _(world, ada):
    group_with_shares(world.coordinator, "RecoveryGroup", "Dora", "Erin")
    replace_holder(world.coordinator, world.coordinator.signers[0], *world.coordinator.join("Frida"))
    return Case([world.coordinator.vault.pk])


@case("promote")
def _(world, ada):
    group_with_shares(world.coordinator, "SigningGroup", "Dora", "Erin")
    return Case([world.coordinator.vault.pk])


@case("erase")
def _(world, ada):
    group = group_with_shares(world.coordinator, "SigningGroup", "Dora", "Erin")
    overwrite_policy(world.coordinator, creators={"Erase": ["admin"]})
    return Case([group.vault_id, group.pk])


@case("delete_group")
def _(world, ada):
    group = group_with_shares(world.coordinator, "SigningGroup", "Dora", "Erin")
    return Case([group.vault_id, group.pk])


@case("undelete_group")
def _(world, ada):
    group = group_with_shares(world.coordinator, "SigningGroup", "Dora", "Erin")
    guarded_group_changes.delete_group(actor=world.coordinator.actor, group=group)
    return Case([group.vault_id, group.pk])


@case("import")
def _(world, ada):
    vault, brought = empty_vault(ada), key_transfers.import_params(world.coordinator.signers[0])["brought"]
    tss.guarded_group_changes.set_first_policy(
        actor=SYSTEM, vault=vault, changes={"creators": {"Import": ["admin"]}}
    )
    printed = KeyImportBody(node_id=world.coordinator.signers[0].node_id, keys=brought.keys).to_json()
    return Case([vault.pk], {"printed": json.dumps(printed)} | holders(world))


@case("export")
def _(world, ada):
    overwrite_policy(world.coordinator, creators={"Export": ["admin"]}, export_approvals=2)
    printed = json.dumps(key_transfers.export_params(world.coordinator)["recipient"].to_json())
    change = lambda: overwrite_policy(world.coordinator, export_approvals=3)  # noqa: E731
    return Case([world.coordinator.vault.pk], {"printed": printed}, change=change)


@case("unfreeze")
def _(world, ada):
    signer, vault = world.coordinator.signers[0], world.coordinator.vault
    freeze = SignedFreeze(str(vault.pk), signer.card, now_ms(), "").signed_by(signer.sign)
    tss.freeze_vault(actor=SYSTEM, node=signer.row, word=freeze)
    return Case([vault.pk], change=demand_three_approvals(world))


@case("settle_conflict")
def _(world, ada):
    fork_policy(world.coordinator)
    return Case([world.coordinator.vault.pk])


case("prove_history", "unproved_vault")(lambda world, ada: Case([world.vault.pk]))


@case("retry")
def _(world, ada):
    world.create()
    return Case([world.fail().pk])


@case("remind")
def _(world, ada):
    return Case([world.coordinator.request(type="Refresh").pk])


@case("comment")
def _(world, ada):
    return Case([world.coordinator.request(type="Refresh").pk], {"text": "Ticket 7"}, outcome=ADDED)


@case("again")
def _(world, ada):
    request = world.coordinator.request(type="Refresh")
    tss.cancel_request(actor=world.coordinator.actor, request=request)
    return Case([request.pk])


@case("stuck")
def _(world, ada):
    request = sign_requests.signed_payment(world.coordinator, sign_requests.PAYMENT.encode())
    return Case([request.pk], change=demand_three_approvals(world))


@case("bitcoins")
def _(world, ada):
    psbt = build_psbt(world.coordinator, "p2wpkh").serialize()
    return Case([world.coordinator.vault.pk], {"file": psbt}, outcome=REVIEWED)


@case("fill_gap")
def _(world, ada):
    transfer = world.create(nonce=1)
    world.sign()
    world.track()
    return Case([transfer.pk])


@case("settle_transfer")
def _(world, ada):
    transfer = world.broadcast(asset="USDC")
    world.chain.token_accepts = False
    world.settle()
    return Case([transfer.pk], {"outcome": "paid", "note": "Checked."}, {"outcome": "unpaid"})


def leave_unexplained(source, amount):
    ledger = Ledger(1)
    ledger.add(source, amount, is_unexplained=True)
    ledger.save()


def follow_chain(world):
    addresses.watch_next_addresses()
    worker.create_cursors()
    return world.coordinator.vault


@case("settle_deposit")
def _(world, ada):
    held = deposit(allocate(follow_chain(world), "customer"), arrives=False, number=5)
    leave_unexplained(held, -held.amount)
    return Case([held.pk], {"outcome": "void", "note": "Checked."}, {"outcome": "confirm"})


@case("adjust_balance")
def _(world, ada):
    leave_unexplained(deposit(allocate(vault := follow_chain(world), "customer")), 7)
    ChainCursor.objects.update(final_number=10**6)
    return Case([vault.pk, AddressBalance.objects.get().pk], {"note": "A reward."})


@case("sweep")
def _(world, ada):
    vault, customers = follow_chain(world), Customers(world)
    values = {"min_amount": "1", "to": world.sender, "gas_from": customers.gas_from, "max_gas": "1"}
    more = lambda: deposit(allocate(vault, "late"), 10**9)  # noqa: E731
    return Case([vault.pk], values, query=f"?asset=1-{TOKEN}", change=more)


def scan_some_blocks(world):
    vault = follow_chain(world)
    ChainCursor.objects.update(final_number=9, head_number=9)
    VaultScan.objects.get_or_create(vault=vault, chain_id=1)
    return vault


@case("rescan")
def _(world, ada):
    return Case([scan_some_blocks(world).pk], {"from_block": 0}, {"from_block": 1}, outcome=ADDED)


@case("cancel_rescan")
def _(world, ada):
    rescans.start_rescan(actor=SYSTEM, vault=(vault := scan_some_blocks(world)), chain_id=1, from_block=0)
    return Case([vault.pk])


def of_coins(name, values=None, *, is_frozen=False, **options):
    @case(name, "bitcoin")
    def _(world, ada):
        coin, *_ = world.fund("0.01", "0.02", "0.03")
        query = f"?network={NETWORK}" + f"&coin={coin}" * name.endswith("freeze_coin")
        if is_frozen:
            url = reverse("desk:freeze_coin", args=[world.vault.pk]) + query
            recently_logged_in("ada").post(url, {"reason": "A court order."})
        return Case([world.vault.pk], values or {}, query=query, **options)


of_coins("freeze_coin", {"reason": "A court order."}, bobs={"reason": "It is dust."})
of_coins("unfreeze_coin", is_frozen=True)
of_coins("send_all_coins", {"to": PAYEE})
of_coins("consolidate_coins", {"max_fee_rate": "5"})
of_coins("pay", {"to": PAYEE, "amount": "0.001"}, outcome=REVIEWED)
of_coins("payout", {"rows": f"recipient,amount\n{PAYEE},0.001", "external_id": "june"})


def lose_a_transfer(site):
    site.back_up()
    lost = site.send("lost", amount="2")
    site.chain.mempool.clear()
    site.restore()
    site.answer("Alice")
    return lost


@case("restore", "site")
def _(site, ada):
    lose_a_transfer(site)
    return Case([site.vault.pk], {"reason": "Checked."})


@case("held_transfer", "site")
def _(site, ada):
    lost = lose_a_transfer(site)
    recently_logged_in("ada").post(reverse("desk:restore", args=[site.vault.pk]), {"reason": "Checked."})
    return Case([lost.pk], {"decision": "cancel"}, {"decision": "resume"})


@case("lost_vaults", "site")
def _(site, ada):
    site.back_up()
    site.vault = site.holders.vault = empty_vault(ada)
    site.holders.succeed("KeyGen", site.holders.group("Alice", "Bob"))
    root_key = site.vault.root_keys.get(curve="SECP256K1").root_extended_public_key
    site.restore()
    for node in (site.nodes["Alice"], site.nodes["Bob"]):
        node.restore_uploader.upload_missing(node.transport)
    return Case([ada.organisation_id], {"root_key": root_key, "name": "Newer"})


@pytest.fixture
def unproved_vault(db):
    return SimulatedCoordinator.with_key(proved=False)


@pytest.mark.core
@case("new_vaults")
def _(world, ada):
    return Case([ada.organisation_id], {"names": "One\nTwo", "main": node_ids_of(*world.coordinator.signers)})


@case("change_vaults")
def _(world, ada):
    return Case([ada.organisation_id], {"vault_ids": [world.coordinator.vault.pk]}, outcome=ADDED)


@case("bulk_change")
def _(world, ada):
    return Case([insert_bulk_change(ada.organisation, world.coordinator.vault.pk)], button="Retry")


@case("offboard")
def _(world, ada):
    return Case([create_member(world.coordinator, "leaver").pk])


def test_every_form_has_a_case():
    assert CASES.keys() | PAGES | COMPUTING == {each.name for each in urls.urlpatterns}


def test_the_admin_has_only_two_forms_and_they_act_once(keyed, root, ada, rf):
    request, actions = rf.get("/"), {}
    request.user = User.objects.get(username="root")
    for table in admin.site._registry.values():
        rights = table.has_add_permission, table.has_change_permission, table.has_delete_permission
        assert not any(each(request) for each in rights), table
        actions |= dict.fromkeys(table.get_actions(request), table.model)
    assert actions == {"resend": Delivery, "revoke": ApiKey}
    fail_delivery(Member.objects.get(name="ada"))
    for action, model in actions.items():
        url = reverse(f"admin:{model._meta.app_label}_{model._meta.model_name}_changelist")
        form = fill_in(root, url, action=action, _selected_action=model.objects.get().pk)
        before, _ = database_snapshot(), form.send()
        assert (done := database_snapshot()) != before
        assert "This form was already submitted" in form.send(follow=True).text
        assert database_snapshot() == done


def prepare(browser, url, button, values):
    """Fill in a form. Return the submission that leads to its review, if any, and the one that acts."""
    first = fill_in(browser, url, button, **values)
    if not any(label.startswith(("Review", "Preview")) for label in list_buttons(browser.get(url))):
        return None, first
    return first, confirm(first)


def confirm(first):
    review = first.send()
    assert review.status_code == 200, words(review, review.status_code)
    return first.continue_with(review, next(each for each in list_buttons(review) if each in _CONFIRMATIONS))


@pytest.mark.django_db(transaction=True)
def test_a_further_deposit_to_a_reviewed_address_needs_a_new_review_of_the_sweep(pipeline):
    ((_, build),) = CASES["sweep"]
    form = build(pipeline, create_member(pipeline.coordinator, "ada", "admin"))
    url = reverse("desk:sweep", args=form.args) + form.query
    _, submission = prepare(recently_logged_in("ada"), url, form.button, form.values)
    deposit(allocate(pipeline.coordinator.vault, "customer-0"), 10**9)
    assert "something has changed since your review" in words(submission.send(), 400)


def list_buttons(response):
    return [label for form in FormReader(response.text).forms for label in form.buttons]


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize(
    ("name", "world", "build"),
    [pytest.param(x, *each, id=f"{x}-{number}") for x in CASES for number, each in enumerate(CASES[x])],
)
def test_a_form_acts_once_and_an_old_page_does_nothing_unseen(name, world, build, request):
    world = request.getfixturevalue(world)
    coordinator = getattr(getattr(world, "pipeline", world), "coordinator", world)
    members = [create_member(coordinator, each, "admin") for each in ("ada", "bob")]
    try_release_addresses(coordinator.vault)  # The first page with an address would record this.
    form = build(world, members[0])
    ada, bob = map(recently_logged_in, ("ada", "bob"))
    url = reverse(f"desk:{name}", args=form.args) + form.query
    to_review, adas = prepare(ada, url, form.button, form.values)
    _, bobs = prepare(bob, url, form.button, form.values | form.bobs)

    before, response = database_snapshot(), adas.send()
    assert response.status_code in (200, 302), words(response, response.status_code)
    assert (done := database_snapshot()) != before
    assert "This form was already submitted" in adas.send(follow=True).text
    # After Back, the browser loads the review again.
    if to_review and to_review.send().status_code == 200 and name != "rescan":
        assert "This form was already submitted" in confirm(to_review).send(follow=True).text
    assert database_snapshot() == done

    if form.outcome == REVIEWED:
        overwrite_policy(coordinator, required_approvals=3)
    elif form.change:
        form.change()
    before, response = database_snapshot(), bobs.send()
    assert response.status_code in ((200, 302) if form.outcome == ADDED else (302, 400, 404))
    assert (database_snapshot() != before) == (form.outcome == ADDED)
    if form.outcome == REVIEWED:
        assert "something has changed since your review" in words(response, 400)
        count = TssRequest.objects.count()
        assert bobs.continue_with(response, "Submit request").send().status_code == 302
        assert TssRequest.objects.count() == count + 1
