"""Held deposits and unexplained balances: who settles them, and what an upgrade or a rollback does."""

import pytest
from django.urls import reverse

from chains.evm_networks import NETWORKS
from foundation.audit.models import PendingEvent
from foundation.events.models import OutboxEvent
from quorate.deposits.models import AddressBalance, Adjustment, ChainCursor, Deposit, TraceGap
from quorate.evm.scanning import metrics, worker
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.ledger import Ledger
from quorate.evm.scanning.reading.networks import RULES
from quorate.evm.scanning.settlement import settle_deposit
from tests.quorate.deposits.recorded import allocate, deposit, visible_text
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import ApiKey


@pytest.fixture
def held(vault):
    worker.create_cursors()
    made = deposit(allocate(vault, "customer"), arrives=False, number=5)
    find_difference(made, -made.amount)
    return made


def find_difference(source, amount):
    ledger = Ledger(1)
    ledger.add(source, amount, is_unexplained=True)
    ledger.save()


def settle(browser, held, outcome, **fields):
    fields = {"version": held.version, "outcome": outcome, "note": "Compared the balances."} | fields
    return browser.post(reverse("desk:settle_deposit", args=[held.pk]), fields)


def events():
    rows = OutboxEvent.objects.filter(type__regex="deposit|adjusted").order_by("sequence")
    return [(row.type.rpartition(".")[2], bool(row.data.get("settled_by"))) for row in rows]


def test_every_well_known_network_says_how_it_is_read():
    assert RULES.keys() == {each.id for each in NETWORKS.values()}


def test_a_held_deposit_is_shown_with_its_reason(pipeline, ada, held):
    deposit(allocate(held.vault, "other"), number=7)
    (listed,) = pipeline.api.get("/deposits", "held=true").json["data"]
    assert (listed["state"], listed["hold_reason"]) == ("Mined", "balance_too_low")
    for name, key in (("deposit", held.pk), ("vault_receive", held.vault_id)):
        assert "balance grew by less" in visible_text(ada.get(reverse(f"admin:{name}", args=[key])))


@pytest.mark.parametrize(("outcome", "unexplained"), [("confirm", -(10**6)), ("void", 0)])
def test_an_administrator_settles_a_held_deposit_once(ada, held, outcome, unexplained):
    assert "has changed" in settle(ada, held, outcome, version=0).text
    assert settle(ada, held, outcome).status_code == 302
    assert "Only a held deposit" in settle(ada, held, outcome).text
    assert events() == [("mined", False), ("held", False), (f"{outcome}ed", True)]
    assert AddressBalance.objects.values_list("balance", "unexplained").get() == (0, unexplained)
    assert PendingEvent.objects.filter(act="vault.deposit_settled").count() == 1


def test_the_metrics_count_held_deposits_and_untraced_blocks(held):
    for vault in (None, held.vault):
        TraceGap.objects.create(chain_id=1, vault=vault, first=3, last=5, retry_at=held.created_at)
    values = {each.name: sum(sample.value for sample in each.samples) for each in metrics.collect()}
    assert (values["quorate_deposits_held"], values["quorate_deposit_scan_untraced_blocks"]) == (1, 6)


def test_an_api_key_cannot_settle_a_deposit(held):
    actor = Actor.of_api_key(ApiKey.objects.first())
    with pytest.raises(ServiceError, match="Only an administrator"):
        settle_deposit(actor=actor, deposit=held, version=held.version, arrived=True, note="")


@pytest.mark.security
def test_an_amount_with_wrong_decimals_cannot_be_confirmed(ada, held):
    Deposit.objects.update(hold_reason="wrong_decimals")
    assert "power of ten" in settle(ada, held, "confirm").text


def test_an_adjustment_explains_a_final_surplus_once_and_is_no_deposit(ada, held):
    def book(amount):
        form = reverse("desk:adjust_balance", args=[held.vault_id, AddressBalance.objects.get().pk])
        return ada.post(form, {"amount": amount, "note": "A reward"})

    AddressBalance.objects.update(block_number=9)
    assert "not in a final block" in book(-held.amount).text
    ChainCursor.objects.update(final_number=9)
    assert "Confirm or void it first" in book(-held.amount).text
    settle(ada, held, "void")
    find_difference(held, 7)
    assert book(7).status_code == 302
    assert "has changed" in book(7).text
    assert (Adjustment.objects.get().amount, events()[3:]) == (7, [("adjusted", False)])
    assert deposit(held.address.address, 7, number=8).hold_reason == "adjusted"


def test_an_adjustment_is_offered_only_where_it_can_be_booked(ada, held):
    tab = reverse("admin:vault_receive", args=[held.vault_id])
    ChainCursor.objects.update(final_number=9)
    assert "Book an adjustment" not in ada.get(tab).text
    settle(ada, held, "void")
    find_difference(held, 7)
    assert "Book an adjustment" in ada.get(tab).text


def test_money_that_was_booked_as_an_adjustment_covers_no_later_deposit(vault):
    first = deposit(allocate(vault, "customer"), number=5)
    Adjustment.objects.create(
        **Holding.of(first)._asdict(), vault=vault, decimals=6, amount=7, block_number=6
    )
    assert deposit(first.address.address, 7, number=8).hold_reason == "balance_too_low"
