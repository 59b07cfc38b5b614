"""Tests of the notifier: a node notifies its holder, and accepts its code together with a passkey vote as the
holder's approval (R33).
"""

import re
import sys
from collections.abc import Iterator
from contextlib import closing
from socketserver import StreamRequestHandler, ThreadingTCPServer
from typing import ClassVar

import pytest

from signers import threads
from signers.coordinator.responses import TypedCode
from signers.errors import NodeError
from signers.store.tables.requests import CODE
from signers.store.tables.shares import Quarantine
from signers.workflow.notifications import notification_transport, notifier
from tests.chains.evm_builders import PAYEE, transaction, usdc_transfer
from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.webhooks.receiver import Receiver, ReceiverReply
from tests.signers.holder_actions import list_payroll, submit_code, vote
from tests.signers.node_records import stored_decision
from tests.signers.sign_requests import text_to_sign
from tests.signers.world import VAULT, World, now_ms
from wire.intents.sign_batch import BatchItem, SignBatch

PASSWORD = "s3cret-topic"


@pytest.fixture
def phone() -> Iterator[Receiver]:
    with closing(Receiver()) as receiver:
        yield receiver


@pytest.fixture
def device() -> Authenticator:
    return Authenticator()


@pytest.fixture
def notifying_world(world: World, device: Authenticator, phone: Receiver) -> World:
    """Return a world in which node a notifies the phone and has a passkey, but votes need only the node."""
    world.nodes["a"].add_passkey(device.credential("blue key"))
    world.nodes["a"].notifier.address = f"{phone.url}/{PASSWORD}"
    return world


def received_notification(world: World, phone: Receiver, number: int = 1) -> str:
    """Return the received notification, once the node has recorded its delivery."""
    world.sync("a")
    world.sync("a")
    text: str = phone.wait(number)[number - 1].body.decode()
    while world.nodes["a"].notifier.send_next(world.nodes["a"].policy()):
        pass
    return text


def code_in(text: str) -> str:
    found = re.search(r"Code (\d{3}) (\d{3})", text)
    assert found, text
    return found[1] + found[2]


@pytest.mark.core
def test_r33_a_confirmation_code_approves_a_request_only_together_with_a_passkey(
    notifying_world: World, phone: Receiver, device: Authenticator
) -> None:
    request = notifying_world.open_plain_request()
    text = received_notification(notifying_world, phone)
    assert "Generate a new root key" in text
    assert text.endswith(f"/admin/request/{request.intent.request_id}/")
    code = code_in(text)
    # Neither counts alone, and a code without a vote costs no try.
    submit_code(notifying_world, request, code)
    assert stored_decision(notifying_world, request) is None
    notifying_world.mailbox.vote(request, vote(notifying_world, request, device))
    notifying_world.sync("a")
    assert stored_decision(notifying_world, request) is None
    assert notifying_world.store("a").notifications.get(request.digest).tries == 0
    submit_code(notifying_world, request, code)
    assert stored_decision(notifying_world, request) is not None
    assert (
        notifying_world.store("a").requests.decision_origin(request.digest, notifying_world.node_id("a"))
        == "code"
    )
    assert notifying_world.store("a").database.rows("SELECT origin FROM decisions") == [(CODE,)]
    notifying_world.approve(request, "b", "c")
    notifying_world.finish(request)
    assert request.state == "succeeded"


@pytest.mark.core
def test_r33_a_confirmation_code_is_valid_for_one_request_and_three_attempts(
    notifying_world: World, phone: Receiver, device: Authenticator
) -> None:
    shown, wanted = (
        notifying_world.open_plain_request(),
        notifying_world.open_plain_request(manifest=notifying_world.manifest(group_id="group-2")),
    )
    codes = {
        code_in(received_notification(notifying_world, phone)),
        code_in(received_notification(notifying_world, phone, 2)),
    }
    other, right = (
        notifying_world.nodes["a"].notifier.confirmation_code(bytes.fromhex(each.digest))
        for each in (shown, wanted)
    )
    assert codes == {right, other}
    notifying_world.mailbox.vote(wanted, vote(notifying_world, wanted, device))
    notifying_world.sync("a")
    for left in (2, 1, 0):
        submit_code(notifying_world, wanted, other)
        notifying_world.sync("a")
        assert wanted.refusals[notifying_world.node_id("a")] == (
            "wrong_code",
            f"the confirmation code is wrong for this request; attempts left: {left}",
        )
    # Also after a restart.
    notifying_world.restart("a")
    submit_code(notifying_world, wanted, right)
    notifying_world.sync("a")
    assert stored_decision(notifying_world, wanted) is None
    assert "codes are no longer accepted" in wanted.refusals[notifying_world.node_id("a")][1]
    # The holder can still approve on the node, despite the wrong codes.
    notifying_world.approve(wanted, "a")
    assert stored_decision(notifying_world, wanted) is not None


@pytest.mark.core
def test_r33_the_notification_of_an_undecodable_or_overlong_request_has_no_code(
    notifying_world: World, phone: Receiver
) -> None:
    made = notifying_world.open_plain_request()
    received_notification(notifying_world, phone)
    notifying_world.run(made)
    plain, hidden, long, many = (
        text_to_sign(notifying_world),
        notifying_world.ask.sign(SignBatch("ed25519", "none", (BatchItem(b"\xff" * 40),))),
        text_to_sign(notifying_world, "all of it " * 400),
        notifying_world.ask.sign(
            SignBatch("ecdsa", "keccak256", tuple(BatchItem(usdc_transfer(each)) for each in range(1, 10)))
        ),
    )
    said = {received_notification(notifying_world, phone, number) for number in (2, 3, 4, 5)}
    by_end = {each.rsplit("/", 2)[1]: each for each in said}
    assert "> Invoice 17" in by_end[plain.intent.request_id]
    assert code_in(by_end[plain.intent.request_id])
    assert "because the request cannot be decoded completely" in by_end[hidden.intent.request_id]
    assert "because the request is too long for a notification" in by_end[long.intent.request_id]
    assert all(f"Pay {each} base units" in by_end[many.intent.request_id] for each in range(1, 10))
    assert code_in(by_end[many.intent.request_id])
    assert all("Code" not in by_end[each.intent.request_id] for each in (hidden, long))


def test_r33_method_both_and_a_quarantine_require_approval_on_the_node(
    notifying_world: World, phone: Receiver, device: Authenticator
) -> None:
    notifying_world.nodes["a"].set_method("both")
    request = notifying_world.open_plain_request()
    assert "Code" not in received_notification(notifying_world, phone)
    notifying_world.mailbox.vote(request, vote(notifying_world, request, device))
    notifying_world.sync("a")
    submit_code(
        notifying_world,
        request,
        notifying_world.nodes["a"].notifier.confirmation_code(bytes.fromhex(request.digest)),
    )
    notifying_world.sync("a")
    assert stored_decision(notifying_world, request) is None
    assert "you must decide on your node" in request.refusals[notifying_world.node_id("a")][1]
    node = notifying_world.nodes["a"]
    node.store.notifications.set_code_feedback(request.digest, "")
    typed = TypedCode(digest=request.digest, code=node.notifier.confirmation_code(request.intent.digest()))
    assert not node.notifier.verify_codes([typed], node.policy())
    assert "you must decide on your node" in str(node.store.notifications.get(request.digest))
    notifying_world.run(request)
    quarantine = Quarantine(VAULT, "main", 2, "rolled_back", "went back", now_ms())
    notifying_world.store("a").shares.set_quarantine(quarantine)
    notifying_world.ask.refresh()
    assert "your node rules or your approval method require it" in received_notification(
        notifying_world, phone, 2
    )


def test_r33_the_confirmation_code_of_a_small_payment_does_not_approve_a_large_one(
    keyed: World, phone: Receiver, device: Authenticator
) -> None:
    keyed.nodes["a"].add_passkey(device.credential("blue key"))
    keyed.nodes["a"].notifier.address = phone.url
    asked = {}
    for number, amount in enumerate((1, 1000), start=1):
        item = BatchItem(transaction(PAYEE, value=amount * 10**18), (0, 1))
        request = keyed.ask.sign(SignBatch("ecdsa", "keccak256", (item,)))
        text = received_notification(keyed, phone, number)
        assert f"Pay {amount:,} ETH" in text
        asked[amount] = request, code_in(text)
    large, small_code = asked[1000][0], asked[1][1]
    keyed.mailbox.vote(large, vote(keyed, large, device))
    keyed.sync("a")
    submit_code(keyed, large, small_code)
    assert stored_decision(keyed, large) is None


def test_r33_a_passkey_approves_under_a_passkey_rule_but_not_under_a_node_rule(
    keyed: World, phone: Receiver, device: Authenticator
) -> None:
    """Payments that the node has read within a rule's limits take less, what a rule is strict with more."""
    list_payroll(keyed)
    node, rules = keyed.nodes["a"], keyed.state("a") / "policy.toml"
    node.add_passkey(device.credential("blue key"))
    node.notifier.address = phone.url
    limited = (
        'version = 7\n[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\nto = ["payroll"]\nmost = { ETH = "1" }\n'
    )
    strict = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\naction = "node"\n'
    rules.write_text(f'{limited}action = "passkey"\n{strict}')
    for amount, enough in ((10**17, True), (2 * 10**18, False)):
        message = transaction(PAYEE, value=amount)
        request = keyed.ask.sign(SignBatch("ecdsa", "keccak256", (BatchItem(message, (0, 1)),)))
        assert ("Code" in received_notification(keyed, phone, 1 if enough else 2)) == enough
        keyed.mailbox.vote(request, vote(keyed, request, device))
        keyed.sync("a")
        keyed.sync("a")
        assert (stored_decision(keyed, request) is not None) == enough
    for text in (
        f"{strict.replace('node', 'passkey')}",
        limited.replace("Sign", "Refresh") + 'action = "passkey"',
    ):
        rules.write_text(text if text.startswith("version") else f"version = 7\n{text}")
        with pytest.raises(NodeError):
            node.policy()


def test_r35_a_passkey_alone_approves_only_payments_within_the_passkey_rules_limits(
    keyed: World, device: Authenticator
) -> None:
    list_payroll(keyed)
    node = keyed.nodes["a"]
    node.add_passkey(device.credential("blue key"))
    node.set_method("passkey")
    rule = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\n'
    small = f'{rule}to = ["payroll"]\nmost = {{ ETH = "1" }}\naction = "passkey"\n'
    (keyed.state("a") / "policy.toml").write_text(f'version = 7\n{small}{rule}action = "ask"\n')
    for amount, enough in ((10**17, True), (2 * 10**18, False)):
        item = BatchItem(transaction(PAYEE, value=amount), (0, 1))
        request = keyed.ask.sign(SignBatch("ecdsa", "keccak256", (item,)))
        keyed.sync("a")
        keyed.mailbox.vote(request, vote(keyed, request, device))
        keyed.sync("a")
        keyed.sync("a")
        assert (stored_decision(keyed, request) is not None) == enough


@pytest.mark.core
def test_a_failed_notification_is_retried_later(
    notifying_world: World, phone: Receiver, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    phone.answer = lambda request: ReceiverReply(500)
    request = notifying_world.open_plain_request()
    received_notification(notifying_world, phone)
    assert notifying_world.store("a").notifications.get(request.digest).failures == 1
    notifying_world.sync("a")
    assert len(phone.received) == 1
    monkeypatch.setattr(notifier, "_FIRST_PAUSE_MS", 0)
    phone.answer = lambda request: ReceiverReply()
    notifying_world.store("a").notifications.mark_failed(request.digest, 0)
    assert code_in(received_notification(notifying_world, phone, 2))
    notifying_world.sync("a")
    assert (
        len(phone.received),
        notifying_world.store("a").notifications.get(request.digest).sent_at > 0,
    ) == (2, True)
    assert PASSWORD not in caplog.text


def test_notifications_are_limited_per_hour(
    notifying_world: World, phone: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(notifier, "_MAX_PER_HOUR", 1)
    notifying_world.open_plain_request()
    notifying_world.open_plain_request(manifest=notifying_world.manifest(group_id="group-2"))
    received_notification(notifying_world, phone)
    notifying_world.sync("a")
    assert not notifying_world.nodes["a"].notifier.send_next(notifying_world.nodes["a"].policy())
    assert len(phone.received) == 1


class MailServer(StreamRequestHandler):
    """SMTP, as far as a client needs it."""

    letters: ClassVar[list[bytes]] = []

    def handle(self) -> None:
        self.wfile.write(b"220 here\r\n")
        for line in self.rfile:
            if line.lower().startswith(b"data"):
                self.wfile.write(b"354 go on\r\n")
                self.letters.append(b"".join(iter(self.rfile.readline, b".\r\n")))
            self.wfile.write(b"250 ok\r\n")


def test_mail_goes_out_through_apprise() -> None:
    with ThreadingTCPServer(("127.0.0.1", 0), MailServer) as server:
        threads.start_thread(lambda: server.serve_forever(0.01))
        address = f"mailto://127.0.0.1:{server.server_address[1]}?from=node@example.com&to=alice@example.com"
        notification_transport.make_sender(address)("Code 482 913")
        server.shutdown()
    (letter,) = MailServer.letters
    assert b"alice@example.com" in letter
    assert b"Code 482 913" in letter
    with pytest.raises(NodeError, match="could not be delivered") as caught:
        notification_transport.make_sender(address)("Code 482 913")
    assert "482" not in str(caught.value)


@pytest.mark.core
def test_the_address_is_sealed_and_never_shown(
    notifying_world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(sys.modules, "apprise", None)
    assert PASSWORD in notifying_world.nodes["a"].notifier.address
    assert PASSWORD not in str(notifying_world.store("a").database.rows("SELECT name, value FROM settings"))
    for address, code in (
        ("http://example.com/" + PASSWORD, "bad_channel"),
        (PASSWORD, "bad_channel"),
        ("mailtos://" + PASSWORD, "apprise_missing"),
    ):
        with pytest.raises(NodeError) as caught:
            notification_transport.make_sender(address)
        assert caught.value.code == code
        assert PASSWORD not in caught.value.message


def test_r33_a_holder_without_a_passkey_gets_no_confirmation_code(world: World, phone: Receiver) -> None:
    world.nodes["a"].notifier.address = phone.url
    world.open_plain_request()
    assert "because your node's card has no passkey" in received_notification(world, phone)
