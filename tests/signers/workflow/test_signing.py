"""Tests of signing on real nodes: what they check, what they erase, and what a hostile coordinator
achieves.
"""

from base64 import b64decode, b64encode
from dataclasses import replace
from typing import Any

import pytest
from coincurve import PublicKey, PublicKeyXOnly
from embit.transaction import Transaction

from benchmarks.sign_throughput import verify
from mpc.curves import SECP256K1
from mpc.errors import FaultyParticipant
from mpc.signing import SigningStep, Tweak
from mpc.xpub import ExtendedPublicKey
from signers.errors import NodeError
from signers.store.store import HIGH_WATER
from signers.workflow.ceremonies.signing_sessions import SigningSessions, _SigningSession
from signers.workflow.requests.request_description import ShownRequest, describe_request
from signers.workflow.requests.request_status import full_description
from signers.workflow.sync import outbox
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.signers.fake_coordinator import FAILED, OPEN, SUCCEEDED, Request
from tests.signers.node_records import code_after_sync
from tests.signers.sign_requests import ECDSA, ITEMS, TEXT, request_payment, sign, sync_until_ended
from tests.signers.world import World, now_ms
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope
from wire.intents.intent import Intent
from wire.intents.payloads import complete_new_batch
from wire.intents.sign_batch import MAX_MESSAGE_BYTES, BatchItem, SignBatch, SignPayload

pytestmark = pytest.mark.paired

COBO = SignBatch("ed25519-cobo", "none", ITEMS)
HASHED = SignBatch("bip340", "sha256", ITEMS)
DIGEST = SignBatch("bip340", "none", (BatchItem(bytes(32)),))


def signatures_json(request: Request) -> list[dict[str, Any]]:
    return [
        {"signature": each.signature.hex(), "public_key": each.public_key.hex()}
        for each in request.ceremony.signatures
    ]


@pytest.mark.core
@pytest.mark.parametrize("batch", [TEXT, COBO, HASHED, ECDSA], ids=lambda batch: batch.scheme)
def test_two_of_three_sign_what_they_approved(keyed: World, batch: SignBatch) -> None:
    request = keyed.ask.sign(batch)
    sign(keyed, request, "a", "c")
    assert request.state == SUCCEEDED
    assert [each.index for each in request.ceremony.context.participants] == [1, 3]
    root = next(key for key in request.intent.expected if key.curve == batch.curve)
    for item, made in zip(batch.items, signatures_json(request), strict=True):
        verify(batch.scheme, item.message, made)
        # What the approvers saw.
        assert root.child_key(item.path, batch.derivation_rule).hex().endswith(made["public_key"])


@pytest.mark.usefixtures("both_kinds")
def test_a_running_node_in_two_groups_signs_for_each_with_that_groups_share(keyed: World) -> None:
    before = keyed.ask.sign(TEXT)
    sign(keyed, before, "a", "b")
    signing_id = keyed.group_id("ab")
    keyed.run(keyed.ask.share_to("ab", role="signing"))
    after = keyed.ask.sign(TEXT, signing_id)
    sign(keyed, after, "a", "b")
    assert (before.state, after.state) == (SUCCEEDED, SUCCEEDED)


def test_r24_a_node_signs_in_several_sessions_at_once(keyed: World) -> None:
    requests = [keyed.ask.sign(TEXT) for _ in range(3)]
    for request in requests:
        keyed.approve(request, "a", "b")
    keyed.sync("a", "b")
    assert len(keyed.nodes["a"].signing.rounds()) == 3
    for request in requests:
        sync_until_ended(keyed, request)
    assert [request.state for request in requests] == [SUCCEEDED] * 3


def test_messages_beyond_the_limit_of_one_sync_are_sent_in_the_next(
    keyed: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """ECDSA of three signers: 33 requests at once have 66 messages a round."""
    monkeypatch.setitem(outbox.MAX_SYNC_ITEMS, "messages", 1)
    requests = [keyed.ask.sign(TEXT) for _ in range(3)]
    for request in requests:
        keyed.approve(request, "a", "b")
    keyed.sync("a", "b")
    node, carried = keyed.nodes["a"], []
    while "messages" in (call := outbox.SyncOutbox.collect(node.store, node.signing)).lists:
        carried.append((len(call.lists["messages"]), call.more))
        node.sync_once(0)
    assert carried[0] == (1, True)
    assert {size for size, _ in carried} == {1}
    for request in requests:
        sync_until_ended(keyed, request)
    assert [request.state for request in requests] == [SUCCEEDED] * 3


@pytest.mark.parametrize(("kind", "scheme"), [("p2wpkh", "ecdsa"), ("p2tr", "bip340")])
def test_r34_a_psbt_is_decoded_by_the_node_and_signed_into_a_valid_transaction(
    keyed: World, kind: str, scheme: str
) -> None:
    root = keyed.ask.sign(HASHED).intent.expected[0].extended()
    psbt = payment(root, [Coin(10**8, kind)], [(10**7, PAYEE), Coin(10**7 * 9 - 500, kind, "1/0")])
    asked = complete_new_batch(SignBatch(scheme, "", (), (SignPayload("psbt", psbt.serialize()),)), root)
    request = keyed.ask.sign(asked)
    assert code_after_sync(keyed, request) == ""
    record = keyed.store("a").requests.get(request.digest)
    assert record is not None
    shown = full_description(keyed.store("a"), record)
    assert shown.startswith("Sign: Pay 0.1 BTC to bc1q")
    assert "a fee of at most 0.000005 BTC" in " ".join(shown.split())
    warnings = [line.strip() for line in shown.splitlines() if "WARNING" in line]
    assert warnings == ["WARNING: Not in the address book."]

    sign(keyed, request, "a", "b")
    (reading,) = request.intent.decoded_payloads
    sent = Transaction.parse(bytes.fromhex(reading.signed(request.ceremony.signatures)["transaction"]))
    witness, digest = sent.vin[0].witness.items, psbt.sighash(0, int(kind == "p2wpkh"))
    if kind == "p2tr":
        output = psbt.inputs[0].witness_utxo.script_pubkey.data[2:]
        assert PublicKeyXOnly(output).verify(witness[0], digest)
    else:
        assert PublicKey(witness[1]).verify(witness[0][:-1], digest, hasher=None)


def test_a_path_that_was_altered_after_the_approval_is_not_signed_for(keyed: World) -> None:
    altered_after_approval(keyed, replace(ITEMS[0], path=(0, 8)))


def test_another_message_than_the_approved_one_is_not_signed(keyed: World) -> None:
    altered_after_approval(keyed, replace(ITEMS[0], message=b"pay 1000"))


@pytest.mark.core
def test_a_tweak_to_another_key_gets_a_warning_and_matches_no_rule_with_paths(keyed: World) -> None:
    """From m/0 back to the root key, by a scalar that the coordinator can compute."""
    root = keyed.ask.sign(HASHED).intent.expected[0]
    there, _ = ExtendedPublicKey(root.curve, root.root_key, root.chain_code).child_tweak(0)
    back = SECP256K1.encode_int(-int.from_bytes(there, "big"))
    item = BatchItem(b"pay 1", (0,), (Tweak(back, x_only=False),))
    request = keyed.ask.sign(SignBatch("bip340", "sha256", (item,)))
    assert code_after_sync(keyed, request) == ""
    record = keyed.store("a").requests.get(request.digest)
    assert record is not None
    shown = describe_request(ShownRequest.from_documents(record.documents(), {}, keyed.node_id("a")))
    assert f"WARNING: THE SIGNING KEY IS {root.root_key.hex()}" in shown
    path = keyed.state("b") / "policy.toml"
    path.write_text(path.read_text() + 'paths = ["m/0"]\n')
    assert code_after_sync(keyed, request, "b") == "no_rule"


def test_a_request_with_an_invalid_tweak_is_described_as_not_displayable(keyed: World) -> None:
    """Whoever shows it must not end the operator's page."""
    item = BatchItem(b"pay 1", (), (Tweak(b"\xff" * 32, x_only=True),))
    request = keyed.ask.sign(SignBatch("bip340", "sha256", (item,)))
    keyed.sync("a")
    record = keyed.store("a").requests.get(request.digest)
    assert record is not None
    assert "cannot be displayed: tweaks: must be" in full_description(keyed.store("a"), record)


def altered_after_approval(world: World, item: BatchItem) -> None:
    """The coordinator shows another intent when the ceremony is to start."""
    request = world.ask.sign(TEXT)
    world.approve(request, "a", "b")
    other = replace(request.intent, sign=replace(TEXT, items=(item, ITEMS[1])))

    def show_other(node_id: str, answer: dict[str, Any]) -> None:
        for start in answer["starts"]:
            start["documents"]["intent"] = other.encode().decode()

    world.mailbox.tamper = show_other
    sync_until_ended(world, request, limit=3)
    assert not request.ceremony.slots
    for name in "ab":
        record = world.store(name).requests.get(other.digest().hex())
        assert record is not None
        assert record.code == "not_approved_here"


@pytest.mark.core
def test_a_signing_start_with_a_wrong_session_id_is_refused(keyed: World) -> None:
    """A session that was opened for other words with the same approvals."""
    request = keyed.ask.sign(TEXT)
    keyed.approve(request, "a", "b")

    def rename(node_id: str, answer: dict[str, Any]) -> None:
        for start in answer["starts"]:
            start["session_id"] = "ab" * 32

    keyed.mailbox.tamper = rename
    sync_until_ended(keyed, request, limit=3)
    assert {code for code, _ in request.refusals.values()} == {"session_id_mismatch"}
    assert not request.ceremony.slots


def test_a_round_that_lacks_a_signer_gets_no_signature_share(keyed: World) -> None:
    def drop(node_id: str, answer: dict[str, Any]) -> None:
        for messages in answer["messages"]:
            messages["envelopes"].clear()

    request = keyed.ask.sign(TEXT)
    keyed.mailbox.tamper = drop
    sign(keyed, request, "a", "b")
    assert (request.ceremony.state, request.ceremony.reason) == (FAILED, "incomplete_round")
    assert not any(request.ceremony.spoke(index, 1) for index in (1, 2))


def test_r35_a_payment_counts_as_spent_only_with_its_signature_share(keyed: World) -> None:
    request = request_payment(keyed, nonce=0)
    keyed.approve(request, "a", "b")

    def is_spent_when_sending(round: int) -> bool:
        for _ in range(5):
            # Node a sends its answer to a round before b can complete the next round.
            keyed.sync("a", "a")
            if request.ceremony.round_for(2, round):
                return bool(keyed.store("a").payments.last_24_hours(request.intent.vault_id, now_ms(), ""))
            keyed.sync("b")
        pytest.fail(f"node a did not send round {round}")

    spent = [is_spent_when_sending(round) for round in range(request.ceremony.rounds)]
    assert spent == [False, False, True]


def test_r18_a_bare_digest_is_refused_without_a_rule_for_it(keyed: World) -> None:
    assert code_after_sync(keyed, keyed.ask.sign(DIGEST)) == "bare_digest"
    path = keyed.state("a") / "policy.toml"
    path.write_text(path.read_text() + "bare_digests = true\n")
    assert code_after_sync(keyed, keyed.ask.sign(DIGEST)) == ""


def test_r11_signing_may_be_automatic_without_a_demo(keyed: World) -> None:
    rule = '\n[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\npaths = ["m/0"]\naction = "auto"\n'
    rule += 'requesters = ["*"]\ntexts_only = true\n'
    for name in "ab":
        (keyed.state(name) / "policy.toml").write_text("version = 7\n" + rule)
    inside = keyed.ask.sign(replace(TEXT, items=ITEMS[:1]))
    sync_until_ended(keyed, inside)
    assert inside.state == SUCCEEDED
    assert code_after_sync(keyed, keyed.ask.sign(TEXT)) == "no_rule"  # its second item is the root key's


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"protocol": "sign-ecdsa/1"}, "unknown_protocol"),
        ({"protocol": "reshare/1"}, "unknown_protocol"),
        ({"domain": "local"}, "bad_intent"),
    ],
    ids=str,
)
def test_a_sign_request_with_a_wrong_protocol_or_unsuitable_fields_is_refused(
    keyed: World, changes: dict[str, Any], code: str
) -> None:
    assert code_after_sync(keyed, keyed.ask.sign(TEXT, **changes)) == code


def test_r27_a_sign_request_whose_target_differs_from_its_source_is_refused(keyed: World) -> None:
    request = keyed.ask.sign(TEXT)
    assert request.intent.source is not None
    other = replace(request.intent, target=replace(request.intent.target, epoch=2))
    request.intent = other
    assert code_after_sync(keyed, request) in ("wrong_target_set", "epoch_mismatch")


@pytest.mark.usefixtures("both_kinds")
def test_r27_a_set_that_was_superseded_signs_nothing(keyed: World) -> None:
    """The old set is approved, and refreshed before the session starts."""
    request = keyed.ask.sign(TEXT)
    keyed.approve(request, "a", "b")
    late = request.ceremonies.pop()
    keyed.run(keyed.ask.refresh())
    request.ceremonies.append(late)
    sync_until_ended(keyed, request, limit=3)
    assert {code for code, _ in request.refusals.values()} == {"source_superseded"}
    assert not late.slots


def test_r27_r30_a_restored_backup_signs_nothing(keyed: World) -> None:
    backup = keyed.back_up("a")
    keyed.run(keyed.ask.refresh())
    keyed.restore("a", backup)
    request = keyed.ask.sign(TEXT)
    keyed.approve(request, "b")
    sync_until_ended(keyed, request, limit=3)
    assert request.refusals[keyed.node_id("a")][0] == "quarantined"
    assert not request.ceremonies


def test_r23_a_restart_ends_the_session_and_another_attempt_has_new_nonces(keyed: World) -> None:
    request = keyed.ask.sign(TEXT)
    keyed.approve(request, "a", "b")
    keyed.sync("a")  # draws its nonces
    keyed.sync("a")  # and sends them
    first = request.ceremony
    (nonces,) = (Envelope.parse(data).body for data in first.slots.values())
    keyed.restart("a")
    keyed.sync("a")
    keyed.sync("a")
    assert request.refusals[keyed.node_id("a")][0] == "stale_attempt"
    assert first.state == FAILED
    second = keyed.mailbox.attempt(request)
    sync_until_ended(keyed, request)
    assert second.state == SUCCEEDED
    again = second.slots[ROUND_MESSAGE, 0, 1, 0]
    assert Envelope.parse(again).body != nonces


def test_r20_a_new_attempt_after_a_successful_signature_is_refused(keyed: World) -> None:
    request = keyed.ask.sign(TEXT)
    sign(keyed, request, "a", "b")
    keyed.sync()  # they hear that it has succeeded
    request.state = OPEN
    again = keyed.mailbox.attempt(request)
    sync_until_ended(keyed, request, limit=3)
    assert request.refusals[keyed.node_id("a")][0] == "already_succeeded"
    assert not again.slots


def test_r13_withdrawing_an_approval_ends_the_signing_session(keyed: World) -> None:
    request = keyed.ask.sign(TEXT)
    keyed.approve(request, "a", "b")
    keyed.sync("a", "b")
    node = keyed.nodes["a"]
    record = node.store.requests.get(request.digest)
    assert record is not None
    node.withdraw(record, "changed my mind")
    sync_until_ended(keyed, request)
    assert (request.ceremony.state, request.ceremony.reason) == (FAILED, "withdrawn")
    assert not request.ceremony.spoke(1, 1)


def test_a_node_whose_clock_went_back_does_not_sign(keyed: World) -> None:
    request = keyed.ask.sign(TEXT)
    keyed.approve(request, "a", "b")
    store = keyed.store("a")
    store.set_setting(HIGH_WATER, str(store.now() + 3600 * 1000))
    with pytest.raises(NodeError) as caught:
        keyed.sync("a")
    assert caught.value.code == "clock_behind"
    assert not request.ceremony.slots


def test_an_expired_request_is_not_signed(keyed: World) -> None:
    """By the node's own clock, whatever the coordinator says."""
    request = keyed.ask.sign(TEXT, expires=now_ms() + 1000)
    keyed.approve(request, "a", "b")
    store = keyed.store("a")
    store.set_setting(HIGH_WATER, str(request.intent.expires))
    keyed.sync("a")
    keyed.sync("a")
    assert request.refusals[keyed.node_id("a")][0] == "expired"


def test_a_signer_that_cheats_in_round_0_is_blamed_and_the_others_sign(keyed: World) -> None:
    request = keyed.ask.sign(TEXT)
    keyed.approve(request, "a", "b", "c")
    keyed.mailbox.forge = corrupting_forger(keyed, "b", 0)
    sync_until_ended(keyed, request)
    assert request.ceremony.said().blamed == 2
    signed_without(keyed, request, "b")


def test_a_signer_that_cheats_in_the_last_round_is_blamed_and_the_others_sign(keyed: World) -> None:
    request = keyed.ask.sign(TEXT)
    keyed.approve(request, "a", "b", "c")
    keyed.mailbox.forge = corrupting_forger(keyed, "b", 1)
    with pytest.raises(FaultyParticipant) as caught:
        sync_until_ended(keyed, request)
    assert caught.value.index == 2
    request.ceremony.state = FAILED
    signed_without(keyed, request, "b")


def signed_without(world: World, request: Request, name: str) -> None:
    """The peers are still usable, for the same request."""
    world.mailbox.forge = None
    assert world.node_id(name) not in world.mailbox.attempt(request, without=(world.node_id(name),)).dealers
    sync_until_ended(world, request)
    assert request.ceremony.state == SUCCEEDED


def corrupting_forger(world: World, name: str, number: int) -> Any:
    identity = world.nodes[name].identity

    def forge(node_id: str, body: dict[str, Any]) -> None:
        for position, item in enumerate(body["messages"]):
            envelope = Envelope.parse(b64decode(item))
            if node_id == identity.node_id and envelope.round == number:
                # No list of nonces, or another scalar than the right one.
                end = b"" if number == 0 else bytes([envelope.body[-1] ^ 1])
                corrupted = replace(envelope, body=envelope.body[:-1] + end)
                corrupted = replace(corrupted, signature=identity.sign(corrupted.signed_bytes()))
                body["messages"][position] = b64encode(corrupted.encode()).decode()

    return forge


def test_an_intent_with_a_batch_of_the_largest_size_reaches_the_nodes(keyed: World) -> None:
    big = SignBatch(
        "ed25519", "none", tuple(BatchItem(bytes(MAX_MESSAGE_BYTES // 64), (number,)) for number in range(64))
    )
    request = keyed.ask.sign(big)
    assert Intent.parse(request.intent.encode()) == request.intent
    sign(keyed, request, "b", "c")
    assert len(request.ceremony.signatures) == 64


@pytest.mark.parametrize("number", [0, 1])
def test_r31_a_signer_that_cheats_in_ecdsa_is_blamed_and_banned_until_a_refresh(
    keyed: World, number: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        cheat(patch, keyed.nodes["b"].signing, number)
        request = keyed.ask.sign(ECDSA)
        keyed.approve(request, "a", "b", "c")
        sync_until_ended(keyed, request)
    assert request.ceremony.said().blamed == 2
    signed_without(keyed, request, "b")
    assert request.intent.source is not None
    assert keyed.store("a").bans.banned_indices(request.intent.source.certificate_hash) == {2}

    # Not even after a restart, and though b is honest now.
    keyed.restart("a")
    again = keyed.ask.sign(ECDSA)
    sign(keyed, again, "a", "b")
    assert (again.ceremony.said().code, again.ceremony.said().blamed) == ("banned_peer", 2)
    # What needs no common secrets goes on.
    other = keyed.ask.sign(TEXT)
    sign(keyed, other, "a", "b")
    assert other.state == SUCCEEDED

    keyed.run(keyed.ask.refresh())
    fresh = keyed.ask.sign(ECDSA)
    sign(keyed, fresh, "a", "b")
    assert fresh.state == SUCCEEDED


def cheat(patch: pytest.MonkeyPatch, signing: SigningSessions, number: int) -> None:
    """The node's messages of a round lie in their last byte; they are sealed and signed all the same."""
    queue = _SigningSession.queue

    def lie(session: _SigningSession, step: SigningStep) -> None:
        own = session in signing._sessions.values()
        outgoing = tuple(
            replace(each, body=each.body[:-1] + bytes([each.body[-1] ^ 1])) if each.round == number else each
            for each in step.outgoing
        )
        queue(session, replace(step, outgoing=outgoing) if own else step)

    patch.setattr(_SigningSession, "queue", lie)


def test_r30_a_restored_node_needs_a_refresh_for_ecdsa(keyed: World) -> None:
    request = keyed.ask.sign(ECDSA)
    keyed.approve(request, "a")
    keyed.store("a").database.execute("DELETE FROM share_pairs")
    keyed.restart("a")
    sign(keyed, request, "b")
    code, message = request.refusals[keyed.node_id("a")]
    assert code == "refresh_needed"
    assert "Refresh" in message
    assert not request.ceremony.spoke(1, 0)
