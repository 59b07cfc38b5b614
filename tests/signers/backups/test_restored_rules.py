"""What a restored node remembers of its payments, and how it treats what it has forgotten (R30, R35)."""

from contextlib import closing
from dataclasses import replace

import pytest

from signers.checks.payments.gap_fillers import load_nonce_history
from signers.checks.request_warnings import is_restored
from signers.store.store import RESTORED_UNTIL
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.backup_files import back_up, restore_from, resume
from tests.signers.checks.client_requests import (
    ASK,
    AUTO,
    NEXT_NONCE,
    PAYMENT,
    RULE,
    Transfers,
    move_clock,
    order_after_restore,
    present_later,
)
from tests.signers.holder_actions import list_payroll, reject, write_policies
from tests.signers.node_records import description_after_sync, stored_record
from tests.signers.web.page_client import Browser, hidden_fields, words
from tests.signers.world import DAY, now_ms

pytestmark = pytest.mark.security
BY_PASSKEY = f'version = 7\n{RULE}to = ["payroll"]\nmost = {{ ETH = "2" }}\naction = "passkey"\n'


def action(transfers, request) -> str:
    transfers.world.sync("a")
    return transfers.world.nodes["a"].check(stored_record(transfers.world, request)).verdict.action


@pytest.mark.parametrize(
    ("rules", "before", "after"),
    [
        (AUTO, "auto", "node"),
        (BY_PASSKEY, "passkey", "node"),
        (f'version = 7\npasskey_alone = ["Sign"]\n{ASK}', "passkey", "node"),
        (f"version = 7\n{ASK}", "ask", "ask"),
    ],
    ids=["auto", "passkey", "passkey alone", "ask"],
)
def test_a_restored_node_signs_nothing_unattended_until_its_holder_says_so(keyed, rules, before, after):
    list_payroll(keyed)
    transfers = Transfers(keyed, rules)
    keyed.nodes["a"].add_passkey(Authenticator().credential("key"))
    keyed.nodes["a"].set_method("passkey")
    restore_from(keyed, "a", back_up(keyed))
    request = transfers.present(
        PAYMENT, order_after_restore(transfers) if rules == AUTO else transfers.create()
    )
    assert action(transfers, request) == after
    assert "may have been paid or rejected since the backup" in description_after_sync(keyed, request)
    assert "backup resume-rules" in keyed.command("a", "changes", "list").output
    assert keyed.command("a", "backup", "resume-rules", input="n\n").exit_code == 1
    assert action(transfers, request) == after
    assert keyed.command("a", "backup", "resume-rules", "--yes").exit_code == 0
    keyed.command("a", "backup", "state-payments", "--all", "--nothing")
    assert action(transfers, request) == before
    assert "RESTORED" not in description_after_sync(keyed, request)
    assert "not suspended" in keyed.command("a", "backup", "resume-rules", "--yes").output


def test_a_rule_that_was_removed_after_the_backup_does_not_come_back_by_itself(keyed, monkeypatch):
    transfers = Transfers(keyed, AUTO)
    restore_from(keyed, "a", back_up(keyed))
    move_clock(monkeypatch, 400 * DAY)
    assert transfers.verdict(present_later(transfers, PAYMENT, 400 * DAY)) == "ask"


def test_a_restored_node_approves_no_refresh_by_itself(keyed):
    transfers = Transfers(keyed, f"version = 7\n{RULE.replace('Sign', 'Refresh')}action = 'auto'\n")
    node = restore_from(keyed, "a", back_up(keyed))
    assert action(transfers, refresh := keyed.ask.refresh()) == "node"
    node.resume_rules()
    assert action(transfers, refresh) == "auto"


@pytest.mark.released
@pytest.mark.parametrize(("days_left", "verdict"), [(1, "ask"), (-1, "auto")])
def test_a_pause_of_0_7_0_waits_for_the_holder_unless_it_has_ended(keyed, monkeypatch, days_left, verdict):
    transfers = Transfers(keyed, AUTO)
    keyed.store("a").set_setting(RESTORED_UNTIL, str(now_ms() + days_left * DAY))
    keyed.store("a").set_setting("facts_recorded", "4")
    assert keyed.restart("a").store.was_restored
    move_clock(monkeypatch, 2 * DAY)
    assert transfers.verdict(present_later(transfers, PAYMENT, 2 * DAY)) == verdict


def test_the_command_shows_the_rules_and_pins_before_it_asks(keyed):
    Transfers(keyed, f"# A comment\n{AUTO}")
    restore_from(keyed, "a", back_up(keyed))
    shown = keyed.command("a", "backup", "resume-rules", input="n\n").output.partition("[y/N]")[0]
    assert all(text in shown for text in (*AUTO.splitlines(), keyed.node_id("b"), keyed.node_id("c")))
    assert "A comment" not in shown


CHANGES = {
    "rules": lambda world: write_policies(world, AUTO.replace('"9"', '"90"'), "a"),
    "pins": lambda world: world.pin("a", world.card("b"), "Mallory"),
}


@pytest.mark.parametrize("changed", CHANGES)
def test_the_command_resumes_only_what_it_has_shown(keyed, monkeypatch, changed):
    Transfers(keyed, AUTO)
    restore_from(keyed, "a", back_up(keyed))
    monkeypatch.setattr("click.confirm", lambda *_, **__: CHANGES[changed](keyed))
    assert "rules_changed" in keyed.command("a", "backup", "resume-rules").output
    assert is_restored(keyed.store("a"), now_ms())


@pytest.mark.parametrize("changed", CHANGES)
def test_the_page_resumes_only_what_it_has_shown(keyed, changed):
    Transfers(keyed, AUTO)
    store = restore_from(keyed, "a", back_up(keyed)).store
    with closing(Browser(keyed)) as holder:
        holder.open()
        assert "until you resume its rules" in holder.get("/")[1]
        page = holder.get("/repairs")[1]
        assert all(text in words(page) for text in (*AUTO.splitlines(), keyed.node_id("b")))
        CHANGES[changed](keyed)
        assert holder.post("/repairs", **hidden_fields(page), confirmed="rules")[0].status == 409
        assert is_restored(store, now_ms())
        holder.post("/repairs", **holder.hidden("/repairs"), confirmed="rules")
        assert not is_restored(store, now_ms())
        assert "until you resume its rules" not in holder.get("/")[1]


def test_a_restore_does_not_suspend_the_rules_of_a_service_signer(make_world):
    world = make_world("a", "s", kinds={"s": "service"})
    for name, restored in (("a", True), ("s", False)):
        assert is_restored(restore_from(world, name, back_up(world, name)).store, now_ms()) == restored


@pytest.mark.paired
def test_a_backup_keeps_spending_ids_nonces_vetoes_and_cancellations(keyed, monkeypatch):
    # The Refresh that ECDSA needs would end the earlier requests, which this test presents again.
    monkeypatch.setattr("signers.checks.node_snapshot.find_signing_obstacle", lambda *_: None)
    transfers = Transfers(keyed, AUTO.replace('"9"', '"2.5"') + ASK)
    assert transfers.sign_by("ab", transfers.present(PAYMENT, transfers.create()))
    rejected, cancelled = (transfers.present(replace(NEXT_NONCE, value=value)) for value in (1, 2))
    reject(keyed, rejected)
    cancelled.state = "Cancelled"
    keyed.sync("a")
    resume(restore_from(keyed, "a", back_up(keyed)))

    assert "already signed different payments" in description_after_sync(
        keyed, transfers.present(NEXT_NONCE, transfers.create())
    )
    for amount, verdict in ((2, "ask"), (1, "auto")):
        call = order_after_restore(transfers, amount=str(amount), external_id=f"inv-{amount}")
        assert (
            transfers.verdict(transfers.present(replace(NEXT_NONCE, value=amount * PAYMENT.value), call))
            == verdict
        )
    assert load_nonce_history(keyed.store("a"), transfers.present(transfers.empty).intent).has_payment
    for request, code in ((rejected, "rejected"), (cancelled, "already_ended")):
        request.state, request.decisions = "open", {}
        keyed.sync("a")
        assert stored_record(keyed, request).code == code
