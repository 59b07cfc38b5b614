"""The hostile coordinator replays orders across changes of groups, and gets nothing paid twice (R35).

Each order is paid once, and then shown with another nonce to a quorum that has not signed it.
"""

from dataclasses import replace
from itertools import count
from unittest.mock import Mock

import pytest

from signers.checks.decision_facts import record_older_decisions
from signers.checks.payments import payment_memory
from signers.checks.payments.repetition_rules import BEFORE_RECORDS, CLIENT_CLOCK_MS
from signers.store.tables.facts import Fact
from tests.chains.evm_builders import PAYEE_TEXT
from tests.signers.checks.client_requests import ASK, CLIENT, PAYMENT, RULE, Transfers, move_clock
from tests.signers.erasure_steps import complete_erase
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.holder_actions import change_policy, write_policies
from tests.signers.node_records import description_of
from tests.signers.proved_vaults import Withholding, announce, complete, ids, settlement
from tests.signers.world import ASK_POLICY, DAY, GROUP, VAULT, now_ms
from tests.wire.cobo_bodies import output, source
from wire.signing.cobo_ids import derive_wallet_id

pytestmark = [pytest.mark.security, pytest.mark.paired]
RULES = (
    f'version = 7\n{RULE}requesters = ["{CLIENT.key}"]\nper_day = {{ ETH = "9" }}\naction = "auto"\n'
    f"cobo_api = true\n{ASK}"
)


class Replay:
    """A vault whose rules pay a client's orders. These use Cobo's API, and so need not name a group."""

    def __init__(self, world, monkeypatch, holders, threshold):
        world.keygen(holders, threshold)
        self.world, self._monkeypatch, self._numbers, self._delay = world, monkeypatch, count(1), 0
        self._transfers = Transfers(world, RULES)

    def wait(self, delay=2 * CLIENT_CLOCK_MS):
        self._delay += delay
        move_clock(self._monkeypatch, self._delay)

    def order(self):
        sender = source(derive_wallet_id(VAULT, "0a1b2c3d"), f"0x{self._transfers.sender.hex()}")
        body = {"source": sender, "token_id": "ETH", "destination": output(PAYEE_TEXT)}
        body["request_id"] = f"inv-{next(self._numbers)}"
        return CLIENT.call("/transactions/transfer", body, now_ms() + self._delay)

    def is_paid(self, order, names, group=GROUP):
        """Show the order with a new nonce to these nodes alone, and return whether their rules sign it."""
        world, start = self.world, now_ms() + self._delay
        write_policies(world, RULES)
        for name in names:
            world.nodes[name].signing.pairwise_setup.finish_one()
        payment = replace(PAYMENT, nonce=next(self._numbers))
        request = self._transfers.present(
            payment, order, group_id=group, not_before=start, expires=start + DAY
        )
        is_signed = self._transfers.sign_by(names, request)
        self.text = description_of(world, names[0], request)
        world.mailbox.requests.remove(request)
        write_policies(world, ASK_POLICY)
        return is_signed

    def pay(self, names, group=GROUP):
        """Return a new order that these nodes have paid, after the margin for clients' clocks."""
        self.wait()
        order = self.order()
        assert self.is_paid(order, names, group), self.text
        return order

    def assert_left_to_holder(self, order, names, group=GROUP):
        assert not self.is_paid(order, names, group), "one order has been paid twice"
        assert BEFORE_RECORDS in self.text

    def upgrade_from_0_7_0(self, names):
        """Restart nodes without the records that release 0.7.0 did not write."""
        for name in names:
            self.world.store(name).database.execute("DELETE FROM facts WHERE subject LIKE 'joined group %'")
            self.world.store(name).set_setting("facts_recorded", "4")
            self.world.restart(name)


@pytest.fixture
def start(make_world, monkeypatch):
    def make(holders, threshold=2, others=""):
        world = make_world(*sorted({*holders, *others}), kinds={"s": "service"})
        replay = Replay(world, monkeypatch, holders, threshold)
        write_policies(world, ASK_POLICY)
        return replay, world

    return make


@pytest.mark.parametrize(
    ("before", "first", "after", "second"),
    [("abcde", "abc", "cde", "de"), ("abc", "ab", "cs", "cs"), ("abc", "ab", "acd", "cd")],
    ids=["fewer holders", "a service signer", "a new holder"],
)
def test_after_a_reshare_rules_pay_only_new_orders(start, before, first, after, second):
    replay, world = start(before, len(first), after)
    order = replay.pay(first)
    world.run(world.ask.reshare(after))
    replay.assert_left_to_holder(order, second)
    replay.pay(second)


def test_another_threshold_alone_lets_the_records_begin(start):
    replay, world = start("abc", 3)
    order = replay.order()
    world.run(world.ask.reshare("abc", 2))
    replay.assert_left_to_holder(order, "bc")


def test_a_first_key_a_refresh_and_another_group_leave_the_records_complete(start):
    replay, world = start("abc", others="d")
    paid, waiting = replay.pay("ab"), replay.order()
    world.run(world.ask.refresh())
    world.run(world.ask.reshare("cba"))
    world.run(world.ask.share_to("cd"))
    replay.upgrade_from_0_7_0("bc")
    assert not replay.is_paid(paid, "bc")
    assert replay.is_paid(waiting, "bc")


def test_a_new_signing_group_pays_only_new_orders(start):
    replay, world = start("abc", others="d")
    order = replay.pay("ab")
    signing_id = world.group_id("cd")
    world.run(world.ask.share_to("cd"))
    replay.assert_left_to_holder(order, "cd", signing_id)
    replay.pay("cd", signing_id)


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_the_main_group_pays_no_order_of_an_erased_signing_group(start, is_upgraded):
    replay, world = start("abc", others="de")
    signing_id = world.group_id("de")
    world.run(world.ask.share_to("de"))
    creators = {**world.ask.policy.creators, "Erase": ("admin", "robot")}
    complete(world, change_policy(world, creators=creators), "abc")
    announce(world, "abcde")
    order = replay.pay("de", signing_id)
    complete_erase(world, world.ask.erase(signing_id), "abc")
    announce(world, "abc")
    replay.upgrade_from_0_7_0("ab" * is_upgraded)
    replay.assert_left_to_holder(order, "ab")
    replay.pay("ab")


@pytest.mark.parametrize("in_place", [True, False])
def test_a_recovery_pays_no_order_again(start, in_place):
    replay, world = start("abc", others="fgst")
    recovery_id = world.group_id("fg", "recovery")
    world.run(world.ask.share_to("fg", role="recovery"))
    order = replay.pay("ab")
    new_main = world.group_id("ct", "main")
    world.run(
        world.ask.recovery({"a": "s"}, recovery_id)
        if in_place
        else world.ask.recovery_into("ct", recovery_id)
    )
    replay.assert_left_to_holder(order, "cs" if in_place else "ct", GROUP if in_place else new_main)


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_a_promoted_group_pays_no_order_of_the_former_main_group(start, is_upgraded):
    replay, world = start("abc", others="de")
    signing_id = world.group_id("de")
    world.run(world.ask.share_to("de"))
    order = replay.pay("ab")
    complete(world, world.ask.role_change(signing_id), "abde")
    announce(world, "de")
    replay.upgrade_from_0_7_0("de" * is_upgraded)
    replay.assert_left_to_holder(order, "de", signing_id)
    replay.pay("de", signing_id)


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_a_main_group_that_becomes_the_signing_group_pays_no_order_again(start, is_upgraded):
    replay, world = start("abc", others="de")
    signing_id = world.group_id("de")
    world.run(world.ask.share_to("de"))
    order = replay.pay("de", signing_id)
    complete(world, world.ask.role_change(signing_id, original_main="signing"), "abde")
    announce(world, "ab")
    replay.upgrade_from_0_7_0("ab" * is_upgraded)
    replay.assert_left_to_holder(order, "ab")
    replay.pay("ab")


def test_a_holder_who_slept_through_two_changes_pays_no_order_from_between_them(start):
    replay, world = start("abc", others="d")
    world.names = [*"abd"]
    world.run(world.ask.reshare("abd"))
    order = replay.pay("ad")
    world.names = [*"abcd"]
    world.run(world.ask.reshare("abc"))
    replay.assert_left_to_holder(order, "cb")


def test_the_holders_who_settle_a_conflict_pay_no_earlier_order(start):
    replay, world = start("abcd")
    with Withholding(world, "ab") as withheld:
        first = complete(world, change_policy(world, erase_grace=1), "ab").intent.digest()
    second = complete(world, change_policy(world, erase_grace=2), "cd").intent.digest()
    withheld.release("abcd")
    order = replay.order()
    complete(world, settlement(world, second, first), "ac")
    announce(world, "abcd")
    replay.assert_left_to_holder(order, "bd")


def test_dealers_from_whom_the_end_of_a_reshare_is_withheld_do_not_pay_beside_the_new_holders(start):
    replay, world = start("abc", others="de")
    old = world.mailbox.groups[GROUP]

    def withhold(node_id, response):
        if node_id not in ids(world, "de"):
            messages = [each for each in response["messages"] if each["round"] < 3]
            response |= {"messages": messages, "ended": [], "certificates": [], "closed": []}

    world.mailbox.tamper, world.names = withhold, [*"abde"]
    world.approve(reshare := world.ask.reshare("de"), *"abde")
    world.sync(*"abde" * 10)
    assert (reshare.state, world.epochs()) == (SUCCEEDED, {"a": 1, "b": 1, "d": 2, "e": 2})
    order = replay.pay("de")
    world.mailbox.requests.remove(reshare)
    world.mailbox.tamper, world.mailbox.groups[GROUP] = withhold_only_certificates, old
    world.mailbox.certificates.pop()
    replay.assert_left_to_holder(order, "ac")
    assert "has not finished on this node" in replay.text


def withhold_only_certificates(_, response):
    response["certificates"] = []


@pytest.mark.released
@pytest.mark.parametrize("change", ["Reshare", "new group"])
def test_an_upgrade_adds_the_changes_that_0_7_0_did_not_record_with_their_own_time(start, change):
    replay, world = start("abc", others="s")
    signing_id = world.group_id("cs")
    paid, group = replay.pay("ab"), GROUP if change == "Reshare" else signing_id
    world.run(world.ask.reshare("cs") if change == "Reshare" else world.ask.share_to("cs"))
    replay.upgrade_from_0_7_0("c")
    replay.assert_left_to_holder(paid, "cs", group)

    replay.wait(2 * DAY)
    waiting = replay.order()
    replay.upgrade_from_0_7_0("c")
    assert replay.is_paid(waiting, "cs", group)


def test_a_refresh_ends_the_wait_for_a_change_that_has_failed(start):
    replay, world = start("abc")
    world.store("a").facts.add(Fact(f"changing group {GROUP}", "a session", "", now_ms()))
    replay.assert_left_to_holder(replay.order(), "ab")
    order = replay.order()
    world.run(world.ask.refresh())
    replay.assert_left_to_holder(order, "ab")
    replay.pay("ab")


def test_a_damaged_entry_does_not_keep_a_node_from_starting(keyed):
    assert keyed.store("a").database.execute("UPDATE history SET documents = '{}'")
    record_older_decisions(keyed.store("a"), again=True)


def test_a_start_reads_no_more_certificates_for_a_late_refresh_than_for_an_early_one(keyed, monkeypatch):
    parse = Mock(wraps=payment_memory.parse_certificate)
    monkeypatch.setattr(payment_memory, "parse_certificate", parse)
    counts = []
    for _ in range(3):
        keyed.run(keyed.ask.refresh())
        parse.reset_mock()
        record_older_decisions(keyed.store("a"), again=True)
        counts.append(parse.call_count)
    assert counts[2] - counts[1] == counts[1] - counts[0] > 0
