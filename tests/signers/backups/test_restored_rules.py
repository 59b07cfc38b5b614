"""What a restored node remembers of its payments, and how it treats what it has forgotten (R30, R35)."""

from dataclasses import replace

import pytest

from signers.checks.payments.gap_fillers import load_nonce_history
from signers.checks.request_warnings import is_restored
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.backup_files import back_up, restore_from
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
from tests.signers.holder_actions import reject
from tests.signers.node_records import description_after_sync, stored_record
from tests.signers.world import DAY, now_ms

pytestmark = pytest.mark.security
BY_PASSKEY = f'version = 2\n{RULE}to = ["*"]\nmost = {{ ETH = "2" }}\naction = "passkey"\n'


def action(transfers, request) -> str:
    transfers.world.sync("a")
    return transfers.world.nodes["a"].check(stored_record(transfers.world, request)).verdict.action


@pytest.mark.parametrize(
    ("rules", "before", "after"),
    [
        (AUTO, "auto", "node"),
        (BY_PASSKEY, "passkey", "node"),
        (f'version = 3\npasskey_alone = ["Sign"]\n{ASK}', "passkey", "node"),
        (f"version = 3\n{ASK}", "ask", "ask"),
    ],
    ids=["auto", "passkey", "passkey alone", "ask"],
)
def test_a_restored_node_signs_nothing_unattended_until_its_holder_says_so(keyed, rules, before, after):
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
    assert action(transfers, request) == before
    assert "RESTORED" not in description_after_sync(keyed, request)
    assert "not suspended" in keyed.command("a", "backup", "resume-rules", "--yes").output


def test_the_rules_resume_after_the_longest_request_lifetime(keyed, monkeypatch):
    transfers = Transfers(keyed, AUTO)
    restore_from(keyed, "a", back_up(keyed))
    for delay, verdict in ((7 * DAY - 60_000, "ask"), (7 * DAY, "auto")):
        move_clock(monkeypatch, delay)
        assert transfers.verdict(present_later(transfers, PAYMENT, delay)) == verdict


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
    restore_from(keyed, "a", back_up(keyed)).resume_rules()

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
