"""Tests of a node's checks in group pairing (R37). `hostile/steps/pairing.py` plays whole calls."""

import random
import time
from contextlib import suppress
from dataclasses import replace
from hashlib import sha256

import pytest

from mpc.encoding import encode_fields
from signers.coordinator.transport import TransportError
from signers.errors import NodeError
from signers.workflow.holders import pairing
from signers.workflow.holders.pairing import PairingRun
from signers.workflow.node import SignerNode
from tests.refusals import refusal_code
from tests.signers.builders import DAY
from tests.signers.pairing_relay import (
    EARLY_NONCE,
    entry_of,
    forged_message,
    origin_of,
    stranger,
    with_entries,
)
from tests.signers.world import VAULT
from wire.codec.fields import WireError
from wire.holders import pairing as wire_pairing
from wire.holders.pairing import PairingEntry, PairingMessage, PairingProposal

DORA, SERVICE = stranger("Dora"), stranger("Service", "service")


def propose(world, *others, key=b"", threshold=2):
    """Show node a a list that has itself and `others`, whom the relay plays."""
    entries = (entry_of("a", world.card("a")), *others)
    proposal = PairingProposal(VAULT, "Treasury", key, "main", threshold, entries)
    world.mailbox.pairing.shown[world.node_id("a")] = proposal
    return proposal


def run_to_code(world, *others, **options):
    run = PairingRun(world.nodes["a"], propose(world, *others, **options))
    run.advance()
    return run


def pinned(world):
    return {pin.label: pin.kind for pin in world.store("a").pins.all() if pin.checked_how != "test"}


def let_time_pass(monkeypatch, milliseconds):
    later = time.time_ns() + milliseconds * 1_000_000
    monkeypatch.setattr(time, "time_ns", lambda: later)


@pytest.fixture
def newcomer(make_world, keyed):
    """Return a world whose node a knows nothing, and whose relay offers the anchor of `keyed`."""
    world = make_world("a")
    world.mailbox.pairing.origin = origin_of(keyed.mailbox.requests[0])
    return world


@pytest.fixture
def key(keyed):
    return keyed.nodes["a"].anchor(VAULT).vault_fingerprint_hash()


@pytest.mark.core
def test_commitment_and_code_follow_the_specification():
    entries = tuple(
        PairingEntry(name, name.encode() * 32, name.upper().encode() * 32, "api", True) for name in "ab"
    )
    proposal, nonces = PairingProposal("v", "Treasury", b"", "main", 2, entries), [b"1" * 32, b"2" * 32]

    def tagged(tag, *fields):
        return sha256(encode_fields(f"quorate/pairing-{tag}/v1", *fields)).digest()

    list_hash = tagged("proposal", proposal.encode())
    assert proposal.commitment("quoA", nonces[0]) == tagged("commitment", list_hash, b"quoA", nonces[0])
    assert proposal.code(nonces) == "2715 5906 9689"
    assert (
        int(proposal.code(nonces).replace(" ", ""))
        == int(tagged("code", list_hash, *nonces).hex(), 16) % 10**12
    )


@pytest.mark.parametrize("field", ["name", "signing_key", "encryption_key"])
def test_a_list_with_a_repeated_name_or_key_is_malformed(world, field):
    twin = replace(stranger("Erin"), **{field: getattr(DORA, field)})
    with pytest.raises(WireError, match=f"same {field} twice"):
        PairingProposal.from_json(propose(world, DORA, twin).to_json())


def test_r37_all_entries_are_pinned_at_once_and_existing_pins_stay(world):
    before = world.store("a").pins.all()
    renamed = entry_of("The boss", world.card("b"))
    run = run_to_code(world, DORA, SERVICE, renamed)
    assert (pinned(world), pairing.list_names(world.nodes["a"], run.proposal)[renamed.node_id]) == ({}, "b")
    run.confirm([2, 3, 4], 0, " Our  treasury ", "ann")
    assert pinned(world) == {"Dora": "api", "Service": "service"}
    assert len(world.mailbox.setup_reports[world.node_id("a")].trusted) == 4
    assert set(before) < set(world.store("a").pins.all())
    assert world.store("a").vault_names.all() == {VAULT: "Our treasury"}
    assert refusal_code(NodeError, run.confirm, [2, 3, 4], 0, "Again", "ann") == "pairing_stopped"


@pytest.mark.parametrize("ticked", [[], [2], [3], [1, 2, 3]])
def test_r37_an_unclaimed_entry_ends_the_run_for_good(world, ticked):
    run = run_to_code(world, DORA, SERVICE)
    assert refusal_code(NodeError, run.confirm, ticked, 0, "Treasury", "ann") == "pairing_stopped"
    assert refusal_code(NodeError, run.confirm, [2, 3], 0, "Treasury", "ann") == "pairing_stopped"
    assert refusal_code(NodeError, run.advance) == "pairing_stopped"
    assert pinned(world) == {}


@pytest.mark.core
def test_r37_the_nonce_stays_secret_until_all_commitments_are_known(world):
    relay = world.mailbox.pairing
    relay.shown[DORA.node_id] = proposal = propose(world, DORA)
    run = run_to_code(world, DORA)
    assert (relay.sent[world.node_id("a")].nonce, run.missing) == (b"", [DORA])
    relay.sent[DORA.node_id] = PairingMessage(proposal.commitment(DORA.node_id, EARLY_NONCE))
    run.advance()
    assert (len(relay.sent[world.node_id("a")].nonce), run.code) == (32, "")
    assert refusal_code(NodeError, run.confirm, [2], 0, "Treasury", "ann") == "pairing_stopped"


@pytest.mark.parametrize("attack", ["late nonce", "late commitment", "own slot", "reflection", "short list"])
def test_r37_an_altered_message_stops_the_pairing(world, attack):
    proposal = propose(world, DORA)

    def tamper(node_id, sent, messages):
        if attack == "late nonce":
            messages[1] = replace(messages[1], nonce=bytes(32))
        elif attack == "late commitment" and sent.nonce:
            messages[1] = replace(forged_message(proposal, DORA, bytes(32)), nonce=b"")
        elif attack == "own slot":
            messages[0] = forged_message(proposal, proposal.entries[0], bytes(32))
        elif attack == "reflection":
            messages[1] = sent
        elif attack == "short list":
            messages.pop()

    world.mailbox.pairing.tamper = tamper
    assert refusal_code(NodeError, run_to_code, world, DORA) == "pairing_stopped"


def test_a_lost_response_neither_ends_the_run_nor_counts_twice(world):
    def lose(node_id, sent, messages):
        if sent.nonce:
            raise TransportError("unreachable", "lost")

    run, world.mailbox.pairing.tamper = PairingRun(world.nodes["a"], propose(world, DORA)), lose
    assert {refusal_code(NodeError, run.advance) for _ in range(12)} == {"unreachable"}
    world.mailbox.pairing.tamper = None
    run.advance()
    code, world.mailbox.pairing.tamper = run.code, lose
    run.advance()
    assert run.code == code != ""


def test_r37_ten_runs_a_day_are_the_limit_also_after_a_restart_and_in_parallel(world, monkeypatch):
    let_time_pass(monkeypatch, 0)
    assert len({run_to_code(world, DORA).code for _ in range(9)}) == 9
    parallel = PairingRun(world.restart("a"), propose(world, DORA))
    run_to_code(world, DORA)
    assert refusal_code(NodeError, parallel.advance) == "too_many_pairings"
    assert world.mailbox.pairing.sent[world.node_id("a")].nonce == b""
    assert refusal_code(NodeError, PairingRun, world.nodes["a"], propose(world, DORA)) == "too_many_pairings"
    let_time_pass(monkeypatch, DAY)
    assert run_to_code(world, DORA).code


def test_r37_a_code_expires_after_an_hour(world, monkeypatch):
    let_time_pass(monkeypatch, 0)
    run = run_to_code(world, DORA)
    let_time_pass(monkeypatch, DAY // 24)
    run.advance()
    let_time_pass(monkeypatch, 1)
    assert refusal_code(NodeError, run.confirm, [2], 0, "Treasury", "ann") == "pairing_stopped"


@pytest.mark.parametrize(("checks_openings", "low", "high"), [(True, 1, 55), (False, 200, 200)])
def test_r37_a_coordinator_that_tries_many_nonces_matches_the_code_only_by_chance(
    world, monkeypatch, checks_openings, low, high
):
    """With one digit, 20 of 200 runs should hit. The bounds fail by chance less than once in 10**9 times."""
    monkeypatch.setattr(wire_pairing, "CODE_DIGITS", 1)
    monkeypatch.setattr(pairing, "MAX_RUNS_PER_DAY", 200)
    if not checks_openings:
        monkeypatch.setattr(PairingRun, "_check_openings", lambda run, nonces: None)
    proposal, hits = propose(world, DORA), 0

    def search(node_id, sent, messages):
        while sent.nonce and proposal.code([sent.nonce, messages[1].nonce]) != "7":
            messages[1] = replace(messages[1], nonce=random.randbytes(32))

    world.mailbox.pairing.tamper = search
    for _ in range(200):
        with suppress(NodeError):
            hits += run_to_code(world, DORA).code == "7"
    assert low <= hits <= high


@pytest.mark.core
def test_r37_pairing_is_refused_unless_the_list_has_this_node_and_another_person(world):
    node, own = world.nodes["a"], entry_of("a", world.card("a"))
    for entries in (
        [DORA, stranger("a")],
        [DORA, stranger("E"), replace(own, kind="service")],
        [own, SERVICE],
    ):
        assert (
            refusal_code(NodeError, PairingRun, node, with_entries(propose(world), *entries))
            == "pairing_refused"
        )


def test_r37_a_service_signer_does_not_pair_even_if_it_is_listed_as_a_person(make_world):
    world = make_world("a", kinds={"a": "service"})
    proposal = with_entries(propose(world), replace(entry_of("a", world.card("a")), kind="api"), DORA)
    assert refusal_code(NodeError, PairingRun, world.nodes["a"], proposal) == "pairing_refused"


def test_r1_service_signers_must_stay_below_the_threshold(world):
    others = DORA, SERVICE, stranger("Second", "service")
    assert refusal_code(NodeError, run_to_code, world, *others) == "service_has_threshold"
    assert run_to_code(world, *others, threshold=3).code


@pytest.mark.parametrize("during_the_call", [False, True])
@pytest.mark.parametrize("change", ["unpinned", "replaced", "replaced elsewhere", "kind"])
def test_r37_pairing_refuses_a_revoked_node_and_a_changed_node_kind(world, change, during_the_call):
    store, others = world.store("a"), (DORA, entry_of("b", world.card("b")))
    run = run_to_code(world, *others)
    {
        "unpinned": lambda: store.pins.remove(world.node_id("b")),
        "replaced": lambda: store.anchors.revoke(VAULT, world.node_id("b")),
        "replaced elsewhere": lambda: store.anchors.revoke("other", DORA.node_id),
        "kind": lambda: world.pin("a", world.nodes["b"].identity.card("service"), "b"),
    }[change]()
    attempt = (
        (run.confirm, [2, 3], 0, "Treasury", "ann") if during_the_call else (run_to_code, world, *others)
    )
    assert refusal_code(NodeError, *attempt) == ("pin_mismatch" if change == "kind" else "revoked_node")
    assert (pinned(world), store.vault_names.all()) == ({}, {})


def test_a_replacement_in_another_vault_does_not_block_nodes_that_are_already_trusted(world):
    for name in "ab":
        world.store("a").anchors.revoke("other", world.node_id(name))
    assert run_to_code(world, entry_of("b", world.card("b"))).code


@pytest.mark.parametrize("name", ["", "x" * 31, "TREASURY", "Tre\u0430sury"])
def test_a_vault_cannot_take_the_name_of_another_and_the_name_can_be_corrected(world, name):
    world.store("a").vault_names.set("other", "Treasury")
    run = run_to_code(world, DORA)
    assert refusal_code(NodeError, run.confirm, [2], 0, name, "ann") == "bad_vault_name"
    assert pinned(world) == {}
    run.confirm([2], 0, "Payroll", "ann")
    world.store("a").vault_names.set(VAULT, "PAYROLL")
    assert world.store("a").vault_names.get(VAULT) == "PAYROLL"


def test_notifications_call_a_vault_by_its_name_or_else_by_its_id(store):
    store.vault_names.set(VAULT, "x" * 30)
    assert [store.vault_names.label(each) for each in (VAULT, "other")] == [
        f'"{"x" * 30}"',
        "with the id other",
    ]


@pytest.mark.core
def test_r6_only_a_node_with_a_share_vouches_for_the_anchor(keyed, newcomer, key):
    assert run_to_code(keyed, DORA, key=key).vouches
    run_to_code(newcomer, DORA, key=key).confirm([2], 2, "Treasury", "ann")
    assert newcomer.nodes["a"].anchor(VAULT) == keyed.nodes["a"].anchor(VAULT)
    again = run_to_code(newcomer, DORA, key=key)
    assert (again.vouches, again.new_anchors) == (False, [])


@pytest.mark.parametrize("voucher", [0, 1, 3, 4], ids=["nobody", "itself", "service signer", "no entry"])
def test_r6_pairing_stops_unless_another_person_vouches_for_the_new_anchor(newcomer, key, voucher):
    run = run_to_code(newcomer, DORA, SERVICE, key=key)
    assert refusal_code(NodeError, run.confirm, [2, 3], voucher, "Treasury", "ann") == "pairing_stopped"
    assert (pinned(newcomer), newcomer.store("a").anchors.all()) == ({}, [])


def test_r6_the_anchor_must_be_the_one_that_the_code_covers(newcomer):
    assert refusal_code(NodeError, run_to_code, newcomer, DORA, key=bytes(32)) == "bad_anchor"


@pytest.mark.parametrize("shown", [b"", bytes(32)])
def test_r6_pairing_for_a_known_vault_with_a_different_or_missing_key_is_refused(keyed, shown):
    assert refusal_code(NodeError, run_to_code, keyed, DORA, key=shown) == "anchor_known"


def test_r6_an_anchor_that_was_pinned_during_the_call_stays(keyed, newcomer, key):
    run, newer = run_to_code(newcomer, DORA, key=key), replace(keyed.nodes["a"].anchor(VAULT), main_since=7)
    newcomer.nodes["a"].pin_anchor(newer, checked_how="file", pinned_by="ann")
    run.confirm([2], 2, "Treasury", "ann")
    assert newcomer.nodes["a"].anchor(VAULT) == newer


@pytest.mark.core
@pytest.mark.parametrize(
    ("answers", "error"),
    [
        ("y y y 2 Ours", ""),
        (f"y y y 2 {'x' * 31} Ours", ""),
        ("n", "nothing_to_pair"),
        ("y y n", "pairing_stopped"),
        ("y y y 0 X", "pairing_stopped"),
    ],
)
def test_the_pair_command_pins_nodes_only_if_the_operator_confirms_them(
    newcomer, key, monkeypatch, answers, error
):
    monkeypatch.setattr(SignerNode, "transport", newcomer.nodes["a"].transport)
    propose(newcomer, DORA, SERVICE, key=key)
    result = newcomer.command("a", "pair", input=answers.replace(" ", "\n") + "\n")
    assert (error or "I am number 1, and I see the code") in result.output
    assert result.exit_code == bool(error)
    assert pinned(newcomer) == ({} if error else {"Dora": "api", "Service": "service"})


@pytest.mark.core
def test_the_command_says_which_nodes_and_names_come_only_from_the_coordinator(keyed, key, monkeypatch):
    monkeypatch.setattr(SignerNode, "transport", keyed.nodes["a"].transport)
    propose(keyed, DORA, key=key)
    first, second = (keyed.command("a", "pair", input="y\ny\n\n").output for _ in range(2))
    assert "Paired." in second
    for warning in ("(new to this node)", "The coordinator chose this name"):
        assert (first.count(warning), second.count(warning)) == (1, 0)
