"""Tests of the notifications that a node sends to its holder, which no request can suppress (R17, R33)."""

from dataclasses import replace

import pytest

from chains.addresses import evm_checksum_address
from signers.errors import NodeError
from signers.workflow.notifications import approval_notification, notification_transport
from signers.workflow.notifications.approval_notification import MAX_NOTIFICATION_BYTES
from signers.workflow.requests import request_description, request_status
from tests.chains.evm_builders import USDC, abi_call, transaction
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.fake_coordinator import OPEN, SUCCEEDED
from tests.signers.holder_actions import change_policy, freeze
from tests.signers.node_records import stored_record
from tests.signers.notifications import NotificationInbox
from tests.signers.sign_requests import sign, text_to_sign
from tests.signers.world import ASK_POLICY, VAULT, World
from wire.intents import intent as intent_module
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedRecipient
from wire.summaries.documents import ChangeRow
from wire.summaries.policy_changes import LOOKALIKE


def test_r17_the_old_main_group_is_notified_of_a_recovery_when_its_delay_begins(
    make_world, monkeypatch
) -> None:
    world = make_world(*"abfgx")
    world.keygen("ab")
    recovery_id = world.group_id("fg", "recovery")
    world.run(world.ask.share_to("fg", role="recovery"))
    (world.state("b") / "policy.toml").write_text(f"{ASK_POLICY}delay = 3600\n")
    request = world.ask.recovery({"a": "x"}, source=recovery_id)
    # Holder a is replaced. Holder b stays, and votes when the delay is over.
    for name, advice in (("a", "You have no vote"), ("b", "is waiting until the delay")):
        phone = NotificationInbox(world, monkeypatch, name)
        (notice,) = phone.news()
        assert "permanently replace 1 lost node" in notice
        assert f"Recover Main group: request {request.intent.request_id}" in notice
        assert advice in notice
        world.restart(name)
        assert phone.news() == []


def test_r17_invalid_recoveries_silence_no_other_notice(make_world, monkeypatch) -> None:
    world = make_world(*"abfg")
    world.keygen("ab")
    recovery_id = world.group_id("fg", "recovery")
    world.run(world.ask.share_to("fg", role="recovery"))
    world.approve(change := change_policy(world, erase_grace=1), "a")
    phone = NotificationInbox(world, monkeypatch)
    real = world.ask.recovery_into("fg", source=recovery_id)
    real.policy, policy = replace(real.policy, erase_grace=2), real.policy
    assert ["Your node refuses the request" in each for each in phone.news()] == [True]
    for _ in range(21):
        world.ask.recovery_into("fg", source=recovery_id, protocol="junk/1")
    assert len(phone.news()) == 1
    # The node forgets the request, and is shown it again with the right documents.
    real.state = "AwaitingApproval"
    world.sync("a")
    real.state, real.policy, change.state = OPEN, policy, "Rejected"
    text_to_sign(world)
    texts = " ".join(phone.news())
    for expected in ("You have no vote", "reports it as Rejected", "Invoice 17"):
        assert expected in texts


def test_the_holder_is_notified_of_a_freeze(keyed: World, monkeypatch) -> None:
    freeze(keyed, "b")
    (signed,) = keyed.store("b").freezes.active(VAULT)
    keyed.mailbox.tamper = lambda _, answer: answer.update(
        freezes=[{"freeze": signed.to_json(), "certificates": []}]
    )
    (notice,) = NotificationInbox(keyed, monkeypatch).news()
    assert "froze vault" in notice
    assert "FROZEN" in keyed.command("a", "changes", "list").output


def test_r33_an_unexpected_request_is_rejected_on_the_node(keyed: World, monkeypatch) -> None:
    keyed.nodes["a"].add_passkey(Authenticator().credential("blue key"))
    phone, request = NotificationInbox(keyed, monkeypatch), text_to_sign(keyed)
    (text,) = phone.news()
    assert (
        f"If you did not expect this request, run `reject {request.intent.request_id}` on your node" in text
    )


def test_a_long_notification_fits_ntfy_and_keeps_its_warnings(keyed: World, monkeypatch) -> None:
    phone = NotificationInbox(keyed, monkeypatch)
    calls = (transaction(USDC, abi_call(f"claim{nonce}(uint256)", nonce), nonce=nonce) for nonce in range(64))
    keyed.ask.sign(SignBatch("ecdsa", "keccak256", tuple(map(BatchItem, calls))))
    payees = (
        NamedRecipient(f"\u00fc{each}", "chain 1", evm_checksum_address(bytes([each + 1]) * 20))
        for each in range(100)
    )
    change_policy(keyed, book=AddressBook(tuple(payees)), erase_grace=5)
    texts = phone.news()
    assert max(len(each.encode()) for each in texts) <= MAX_NOTIFICATION_BYTES
    change, signature = sorted(texts, key=lambda each: "Change the policy" not in each)
    assert "This request cannot be fully decoded" in signature
    assert "WEAKENS PROTECTION: Grace period before retired shares" in change
    assert "This request lifts every freeze" in change
    assert f"{100 - change.count(': Recipient ')} more new or changed entries" in change
    assert all("You must decide on your node" in each and each.endswith("/") for each in texts)


@pytest.mark.parametrize("stage", ["decoding", "describing"])
def test_an_error_about_one_request_stops_nothing_else(keyed: World, monkeypatch, stage: str) -> None:
    module, name = (
        (intent_module, "decode_batch")
        if stage == "decoding"
        else (request_description.intent_summary, "summarize_intent")
    )
    working = getattr(module, name)

    def faulty(subject, *arguments):
        batch = subject if stage == "decoding" else subject.intent.sign
        if batch is not None and batch.items[0].message == b"poison":
            raise IndexError("a secret")
        return working(subject, *arguments)

    poison = text_to_sign(keyed, "poison")
    texts = keyed.mailbox.documents(poison)
    keyed.mailbox.requests.remove(poison)
    keyed.mailbox.tamper = lambda _, answer: answer["requests"].append({"documents": texts})
    monkeypatch.setattr(module, name, faulty)
    phone, request = NotificationInbox(keyed, monkeypatch), text_to_sign(keyed)
    assert ["> Invoice 17" in each for each in phone.news()] == [True]
    keyed.restart("a")
    store, record = keyed.store("a"), stored_record(keyed, poison)
    assert "IndexError" in request_status.full_description(store, record)
    assert "a secret" not in request_status.full_description(store, record)
    assert keyed.command("a", "requests").exit_code == 0
    assert "internal_error" in keyed.command("a", "approve", poison.digest, "--yes").output
    sign(keyed, request, "a", "b")
    assert request.state == SUCCEEDED


@pytest.mark.parametrize("address", ["https://[ntfy", "https://ntfy]/topic", "mailtos://a:[b@host"])
def test_a_malformed_notification_url_is_refused(address: str) -> None:
    with pytest.raises(NodeError) as caught:
        notification_transport.make_sender(address)
    assert caught.value.code == "bad_channel"


def test_a_shortened_notification_leaves_room_for_the_advice_and_the_link() -> None:
    entries = [ChangeRow("Recipient", "none", LOOKALIKE, alarm=True, in_book=True)] * 200
    warnings = [f"Warning {number}: {'x' * 500}" for number in range(10)]
    text = approval_notification._abridge("x" * 1000, warnings, entries)
    assert len(text.encode()) <= approval_notification._MAX_BYTES
    assert text.count("Warning") == 10
    assert "200 more new or changed entries in the address book, of which 200 look like" in text


def test_a_shortened_notification_counts_only_the_entries_that_do_not_fit() -> None:
    entry = ChangeRow("Recipient", "none", "payroll", alarm=True, in_book=True)
    few, many = (
        approval_notification._abridge("Change the policy", [], [entry] * count) for count in (2, 200)
    )
    assert (few.count("payroll"), "more new or changed" in few) == (2, False)
    assert "more new or changed entries in the address book.\n" in many


def test_a_notification_lists_only_the_changes_of_holders_that_happen(world: World, monkeypatch) -> None:
    phone = NotificationInbox(world, monkeypatch)
    world.open_request()
    (text,) = phone.news()
    assert ("Gets a share" in text, "Loses its share" in text) == (True, False)
