"""A restored node does not know its daily totals for 24 hours, unless its holder states them (R30, R35)."""

from contextlib import closing
from dataclasses import replace

import pytest

from chains.decoders.effects import Asset
from signers.checks.payments import lost_totals
from signers.checks.rules.rule_advice import describe_daily_use
from signers.errors import NodeError, format_utc
from signers.store.store import RECORDS_LOST_AT
from signers.store.tables.spending import SignedPayment
from signers.workflow import stated_payments
from tests.chains.evm_builders import ETH, PAYEE, USDC_TEXT, transaction
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.backup_files import back_up, restore_from
from tests.signers.checks.client_requests import RULE, move_clock
from tests.signers.holder_actions import list_payroll, write_policies
from tests.signers.node_records import description_of, stored_record
from tests.signers.web.page_client import Browser, words
from tests.signers.world import DAY, VAULT, now_ms
from tests.wire.batch_builders import evm_batch

pytestmark = pytest.mark.security
LIMIT = 'per_day = { ETH = "3", "test BTC" = "1" }\n'
AUTO = f'version = 7\n{RULE}requesters = ["*"]\n{LIMIT}action = "auto"\n'
PASSKEY = f'version = 7\n{RULE}to = ["payroll"]\nmost = {{ ETH = "2" }}\naction = "passkey"\n'


def restore(world, rules=AUTO):
    write_policies(world, rules, "a")
    restore_from(world, "a", path := back_up(world)).resume_rules()
    path.unlink()


@pytest.fixture
def restored(keyed):
    restore(keyed)
    return keyed


def outcome(world, ether, delay=0):
    """Return the action that a new payment needs on node a, or the code of its refusal."""
    batch = evm_batch(transaction(PAYEE, value=int(ether * ETH), nonce=len(world.mailbox.requests)))
    start, node = now_ms() + delay, world.nodes["a"]
    request = world.ask.sign(batch, not_before=start, expires=start + DAY)
    # A restored node has lost the pairwise secrets for ECDSA, which is not the subject here.
    node.store.shares.without_pairs = lambda session_id="": []
    node.decisions.handle_presented(world.mailbox.shown(request), node.policy())
    record = stored_record(world, request)
    return record.code or node.check(record).verdict.action


def state(world, *arguments):
    return world.command("a", "backup", "state-payments", *arguments)


@pytest.mark.parametrize(
    ("rules", "action"),
    [
        (AUTO, "node"),
        (PASSKEY + LIMIT, "node"),
        (PASSKEY, "passkey"),
        (f'version = 7\npasskey_alone = ["Sign"]\n{RULE}{LIMIT}action = "ask"\n', "node"),
        (f'version = 7\n{RULE}{LIMIT}action = "ask"\n', "node"),
    ],
    ids=["auto", "passkey", "passkey without a daily limit", "passkey alone", "ask"],
)
def test_a_resumed_rule_with_a_daily_limit_leaves_payments_to_the_holder(keyed, rules, action):
    list_payroll(keyed)
    keyed.nodes["a"].add_passkey(Authenticator().credential("key"))
    keyed.nodes["a"].set_method("passkey")
    restore(keyed, rules)
    assert outcome(keyed, 0.7) == action
    description = description_of(keyed, "a", keyed.mailbox.requests[-1])
    assert ("UNKNOWN DAILY TOTAL" in description) == (action == "node")
    assert bool(stated_payments.list_unknown(keyed.store("a"), keyed.nodes["a"].policy())) == (
        action == "node"
    )


def test_the_totals_are_known_again_24_hours_after_the_restore(restored, monkeypatch):
    store = restored.store("a")
    until = int(store.setting(RECORDS_LOST_AT)) + DAY
    assert [lost_totals.find_unknown_until(store, VAULT, until + each) for each in (-1, 0)] == [until, 0]
    (used,) = describe_daily_use(store, restored.nodes["a"].policy().rules[0])
    assert "an unknown amount that its backup lacks" in used
    move_clock(monkeypatch, DAY)
    assert outcome(restored, 2.9, DAY) == "auto"


def test_a_stated_amount_counts_for_24_hours_from_the_restore(restored, monkeypatch):
    assert "knows of no ordinary payment" in state(restored).output
    assert outcome(restored, 0.1) == "node"
    result = state(restored, VAULT, "--paid", "2 ETH", "--paid", "0,5 eth", "--paid", "0.25 test BTC")
    assert "has added 2.5 ETH and 0.25 test BTC" in result.output
    assert [outcome(restored, ether) for ether in (0.7, 0.4)] == ["not_now", "auto"]
    (used,) = describe_daily_use(restored.store("a"), restored.nodes["a"].policy().rules[0])
    assert used.endswith("has signed 2.5 ETH and 0.25 test BTC in the last 24 hours.")
    assert "totals_known" in state(restored, VAULT, "--paid", "1 ETH").output
    with pytest.raises(NodeError, match="already knows its daily totals"):
        lost_totals.state_missing(restored.store("a"), VAULT, {}, {})
    move_clock(monkeypatch, DAY)
    assert outcome(restored, 2.9, DAY) == "auto"


def test_a_second_restore_keeps_the_stated_amount_and_needs_a_statement_of_its_own(restored):
    state(restored, "--all", "--paid", "2.5 ETH")
    restore(restored)
    assert outcome(restored, 0.1) == "node"
    assert "knows of 2.5 ETH" in state(restored, VAULT).output
    assert state(restored, "--all", "--nothing").exit_code == 0
    assert [outcome(restored, ether) for ether in (0.7, 0.4)] == ["not_now", "auto"]


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        ((VAULT, "--paid", "2"), "an amount and its asset"),
        ((VAULT, "--paid", "ETH"), "an amount and its asset"),
        ((VAULT, "--paid", ""), "an amount and its asset"),
        ((VAULT, "--paid", "-2 ETH"), "without a sign"),
        ((VAULT, "--paid", "1,250 ETH"), "ambiguous"),
        (
            (VAULT, "--paid", "1 ETH", "--paid-after-approvals", "2 EHT"),
            "your daily limits name: ETH, test BTC",
        ),
        ((VAULT, "--paid", "1 ETH, 2 ETH"), "in one asset"),
        ((VAULT, "--paid", "1 ETH", "--nothing"), "either amounts or --nothing"),
        (("--nothing",), "either a VAULT or --all"),
        ((VAULT.replace("6", "7"), "--nothing"), "vault"),
    ],
    ids=str,
)
def test_a_faulty_statement_changes_nothing(restored, arguments, problem):
    result = state(restored, *arguments)
    assert (result.exit_code != 0, problem in " ".join(result.output.split())) == (True, True), result.output
    assert lost_totals.find_unknown_until(restored.store("a"), VAULT, now_ms())


def test_only_the_vaults_and_assets_of_rules_with_a_daily_limit_can_be_stated(restored):
    store, node = restored.store("a"), restored.nodes["a"]
    write_policies(restored, PASSKEY, "a")
    with pytest.raises(NodeError, match="your daily limits name: none"):
        stated_payments.parse_amounts(["1 ETH"], node.policy())
    (rule,) = node.policy().rules
    for vaults, unknown in (((VAULT,), [VAULT]), (("another",), [])):
        rules = replace(node.policy(), rules=(replace(rule, vaults=vaults, per_day={"ETH": 1}),))
        assert stated_payments.list_unknown(store, rules) == unknown


def test_the_holder_is_shown_the_known_payments_by_the_names_of_the_address_book(keyed):
    list_payroll(keyed)
    store, now = keyed.store("a"), now_ms()
    store.set_setting(RECORDS_LOST_AT, str(now))
    for vault_id in (VAULT, "without a book"):
        paid = ((Asset("chain 1", USDC_TEXT), 5 * 10**6),)
        store.payments.add(vault_id, vault_id, [SignedPayment(now, frozenset(), paid)])
    assert stated_payments.describe_known(store, "without a book").endswith("of no ordinary payment.")
    assert stated_payments.describe_known(store, VAULT) == (
        f"Your node was restored at {format_utc(now)}. In the last 24 hours, it knows of 5 USDC."
    )


def test_the_page_takes_the_statement_once(restored):
    with closing(Browser(restored)) as holder:
        holder.open()
        assert "while its daily totals are unknown" in holder.get("/")[1]

        def post(paid, vaults=VAULT):
            fields = {"vaults": vaults, "confirmed": "payments", "paid": paid, "approved": ""}
            response, page = holder.post("/repairs", **holder.hidden("/repairs") | fields)
            return response.status, page

        assert [post("1 ETH", vaults)[0] for vaults in ("", f"{VAULT} another")] == [409, 409]
        status, page = post("2.5 EHT")
        assert (status, 'value="2.5 EHT"' in page) == (409, True)
        assert "has added 2.5 ETH and 0.5 test BTC" in words(post("2.5 ETH; 0.5 test BTC;")[1])
        assert post("2.5 ETH")[0] == 409
        assert "daily totals are unknown" not in holder.get("/")[1]
    assert [outcome(restored, ether) for ether in (0.7, 0.4)] == ["not_now", "auto"]


def test_a_service_signer_has_nobody_who_could_state_its_totals(make_world):
    world = make_world("s", kinds={"s": "service"})
    world.store("s").set_setting(RECORDS_LOST_AT, str(now_ms()))
    assert not lost_totals.find_unknown_until(world.store("s"), VAULT, now_ms())
