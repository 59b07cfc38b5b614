"""Each step of a node's request checks by itself, without a coordinator or a ceremony runner."""

from dataclasses import astuple, replace
from typing import Any

import pytest

from signers.checks import decision_facts, intent_checks
from signers.checks.governance import approvals
from signers.checks.governance import pending_restrictions as restrictions
from signers.checks.governance.freeze_checks import check_not_frozen, describe_freeze, verify_and_store_freeze
from signers.checks.governance.vote_counting import (
    Exclusions,
    check_approval,
    check_dealers,
    check_no_veto,
    count_votes,
)
from signers.checks.payments.gap_fillers import classify_signed, load_nonce_history
from signers.checks.payments.requesters import (
    bind_external_id,
    check_signed_request,
    vetoed_id_subject,
)
from signers.checks.request_checks import RequestChecks
from signers.checks.rules.local_policy import DENY_ALL
from signers.checks.rules.rule_input import RuleInput
from signers.coordinator.responses import RequestDocuments
from signers.errors import NodeError, RefusalError
from signers.store.tables.requests import OPERATOR, RULE
from tests.chains.call_builders import BOOK, SUPPLY_ENTRY, batch_of, supply
from tests.chains.evm_builders import USDC_TEXT
from tests.chains.psbt_builders import Coin, payment
from tests.refusals import refusal_code
from tests.signers.builders import now_ms
from tests.signers.checks import local_rules
from tests.signers.checks.client_requests import load_requester
from tests.signers.checks.governance_steps import approve_on_node, record_governance_change, verify
from tests.signers.checks.verdict_inputs import (
    POLICY,
    SENDER,
    STRICTER,
    change_book,
    decided,
    identify,
    pay,
    pending,
    pin_anchor,
    request,
    rules,
    save,
    vetoed,
)
from tests.signers.vault_history import RULES, SIGNING, SPARE, VAULT, VaultHistory
from tests.wire import batch_builders, builders
from tests.wire.builders import DAY, NOW, anchor, approval, card, intent, node_ids
from tests.wire.signed_requests import evm_body, forwarded
from tests.wire.signing import request_samples
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS, protocol_for
from wire.intents.intent import MAX_LIFETIME_MS, Intent, RetiredSets
from wire.intents.payloads import derive_items
from wire.intents.sign_batch import SignBatch, SignPayload
from wire.policy.address_book import NamedContract
from wire.policy.vault_policy import SpendingTier
from wire.signing.conflict_keys import conflict_keys
from wire.signing.fee_bump import build_replacement_batch
from wire.signing.signed_request import hash_payments
from wire.votes.freeze import MAX_AHEAD_MS, SignedFreeze
from wire.votes.vote_checks import holder_cards


def check_result(check, *arguments: Any, **options: Any) -> str:
    """Return the code of the check's refusal, or "" if it passes."""
    try:
        check(*arguments, **options)
    except RefusalError as error:
        return error.code
    return ""


# Votes


def test_r13_withdrawn_and_replaced_holders_do_not_count_and_are_named() -> None:
    asked, both = request(), node_ids("dave", "erin")
    for exclusions in (vetoed("erin", "withdraw"), Exclusions(revoked=frozenset(both[1:]))):
        with pytest.raises(RefusalError, match=f"no valid approval from {both[1]}$"):
            count_votes(asked.intent, asked.manifest, POLICY, both, exclusions)
    with pytest.raises(RefusalError, match="no other eligible holders"):
        count_votes(asked.intent, asked.manifest, STRICTER, both, Exclusions())


def test_a_refusal_says_who_rejected_the_request() -> None:
    for name, who in (("dave", "the holder of this node"), ("erin", card("erin").node_id)):
        with pytest.raises(RefusalError, match=f"{who} has rejected"):
            check_no_veto(vetoed(name, "reject"), card("dave").node_id)


@pytest.mark.core
def test_r15_a_request_and_its_approvals_are_valid_up_to_the_exact_limits() -> None:
    asked, cards = intent(expires=NOW + MAX_LIFETIME_MS), holder_cards(builders.main_group(), None)
    first = NOW - intent_checks.CLOCK_SKEW_MS
    times = first - 1, first, asked.expires - 1, asked.expires
    assert [check_result(intent_checks.check_time, asked, now) for now in times] == [
        "not_yet_valid",
        "",
        "",
        "expired",
    ]
    for expires in (NOW, asked.expires + 1):
        assert (
            check_result(intent_checks.check_time, replace(asked, expires=expires), NOW)
            == "lifetime_too_long"
        )
    for time in (NOW, asked.expires):
        check_approval(approval("bob", asked.digest(), time=time), asked, asked.digest(), cards)


@pytest.mark.core
def test_r9_a_decision_is_signed_by_a_holder_for_this_request_and_only_an_approval_can_be_late() -> None:
    asked, cards = intent(), holder_cards(builders.main_group(), None)
    digest, late = asked.digest(), asked.expires + 1
    for decision, code in (
        (approval("bob", bytes(32)), "approval_of_other_request"),
        (approval("mallory", digest), "unknown_approver"),
        (replace(approval("bob", digest), time=NOW + 1), "forged_approval"),
        (approval("bob", digest, time=late), "approval_out_of_time"),
        (approval("bob", digest, "reject", late), ""),
    ):
        assert check_result(check_approval, decision, asked, digest, cards) == code


@pytest.mark.core
def test_r21_the_dealers_are_exactly_t_eligible_holders() -> None:
    approved = node_ids("alice", "bob", "carol", "judy")
    for names in (["alice"], ["alice", "bob", "carol"], ["alice", "judy"]):
        assert check_result(check_dealers, intent("Reshare"), node_ids(*names), approved) == "bad_dealers"


def test_r13_only_vetoes_are_stored_and_a_withdrawal_is_reported_as_new_once(store) -> None:
    asked, cards = pay(1), holder_cards(builders.main_group(), None)
    digest = save(store, asked)

    def record(*decisions: tuple[str, str]) -> bool:
        votes = [approval(name, asked.digest(), decision) for name, decision in decisions]
        return approvals.record_vetoes(store, cards, asked.digest(), votes, ())

    assert not record(("alice", "approve"))
    assert store.requests.decisions(digest) == []
    assert record(("alice", "withdraw"))
    assert not record(("alice", "withdraw"))
    assert record(("bob", "withdraw"), ("alice", "withdraw"))
    assert decided(store, pay(2)) == "REJECTED BEFORE"


# Pending changes


def after(states, type: str = "Sign", **changes: Any) -> str:
    asked = RuleInput(request(type, **changes).intent, now=NOW)
    return check_result(restrictions.rules_after_changes, states, rules(), asked)


@pytest.mark.core
def test_r12_a_pending_policy_restricts_only_requests_that_use_the_key() -> None:
    states = pending(original_main="signing") + pending(builders.policy())
    assert (after(states), after(states, "Export"), after(states, "Refresh")) == ("pending_change",) * 2 + (
        "",
    )
    assert not after(pending(replace(POLICY, creators={"Sign": ("robot",)})), "Refresh")


@pytest.mark.parametrize(("old_main", "refused"), [("retired", ["Sign", "Export"]), ("signing", ["Export"])])
def test_r16_a_pending_role_change_restricts_only_the_old_main_group(old_main, refused) -> None:
    states = pending(original_main=old_main)
    for source, expected in ((intent("Export").source, refused), (intent("Sign").source, [])):
        assert [type for type in ("Sign", "Export") if after(states, type, source=source)] == expected


def test_only_a_signature_waits_for_the_address_book_of_a_pending_policy(store) -> None:
    change_book(store, BOOK, attached=False)
    assert check_result(restrictions.load_pending_states, store, pay(1)) == "missing_attachment"
    states = restrictions.load_pending_states(store, intent("PolicyChange"))
    assert [state.policy and state.policy.book.hash for state in states] == [None, BOOK.hash]


# Attachments


def attach(store, **changes: Any) -> str:
    """Store the address book of a policy without its descriptors, and return the policy's text."""
    policy = replace(POLICY, **{"book": BOOK} | changes)
    store.attachments.add(policy.book.encode().decode())
    return policy.encode().decode()


@pytest.mark.core
def test_r12_a_request_needs_only_the_attachments_that_it_uses_or_adopts(store) -> None:
    def check(type: str, *policies: str) -> str:
        return check_result(intent_checks.check_attachments, store.attachments, intent(type), policies)

    plain, missing = POLICY.encode().decode(), replace(POLICY, book=BOOK).encode().decode()
    assert (check("Sign", missing), check("Refresh", missing)) == ("missing_attachment", "")
    contract = NamedContract("USDC", "chain 1", USDC_TEXT, descriptor=bytes(32))
    described = attach(store, book=replace(BOOK, contracts=(contract,)))
    assert check("KeyGen", described) == check("PolicyChange", plain, described) == "missing_attachment"
    assert (
        check("Sign", described) == check("PolicyChange", described, described) == check("KeyGen", "") == ""
    )
    assert check("Sign", attach(store, spending=(SpendingTier({"DAI": 1}, 3),))) == "bad_vault_policy"
    assert check_result(intent_checks.load_vault_policy, store.attachments, "{") == "bad_vault_policy"


# Former Main groups


def role_change(time: int, source: str, target: str, old_main: str, role: str = "main") -> Intent:
    change = intent("RoleChange", not_before=time, expires=time + DAY, original_main=old_main)
    return replace(
        change,
        source=replace(change.source, group_id=source, role=role),
        target=replace(change.target, group_id=target),
    )


RECOVERY = intent("Recovery", not_before=1, retires=(RetiredSets("a", 1, bytes(32)),))


# Freezes


def test_a_freeze_shows_its_reason_and_blocks_signing_but_not_a_refresh() -> None:
    freeze = SignedFreeze(VAULT, card("bob"), NOW, "")
    assert describe_freeze(replace(freeze, reason="theft")) == f"{describe_freeze(freeze)[:-1]}: theft."
    codes = [check_result(check_not_frozen, intent(type), [freeze]) for type in ("Sign", "Refresh")]
    assert codes == ["frozen", ""]


@pytest.mark.core
def test_only_a_valid_freeze_of_a_certified_holder_is_accepted(vault: VaultHistory, monkeypatch) -> None:
    node, now = vault.members["d"], now_ms()
    monkeypatch.setattr(node.store, "now", lambda: now)

    def offer(name: str, key: str = "", **changes: Any) -> str:
        freeze = replace(SignedFreeze(VAULT, vault.members[name].card, now, ""), **changes)
        freeze = freeze.signed_by(vault.members[key or name].identity.sign)
        return check_result(verify_and_store_freeze, node.store, node.data_key, freeze)

    assert offer("e", key="x") == offer("e", time=now + MAX_AHEAD_MS + 1) == "bad_freeze"
    assert offer("e", vault_id="other") == "no_anchor"
    assert offer("f") == offer("x") == "not_a_holder"
    node.store.anchors.revoke(VAULT, vault.id("a"))
    assert offer("a") == "revoked_node"
    assert node.store.freezes.active(VAULT) == []
    vault.download("d", SPARE)
    assert offer("f") == offer("e", time=now + MAX_AHEAD_MS) == ""
    newer = replace(vault.members["e"].card, version=2)
    node.store.cards.remember(
        replace(newer, signature=vault.members["e"].identity.sign(newer.signed_bytes()))
    )
    assert offer("e") == "bad_freeze"


# The order of the steps


def test_an_upgraded_node_records_older_decisions_before_its_first_check(lone, store) -> None:
    save(store, pay(1), "reject")
    store.set_setting(decision_facts._UPGRADED, "")
    RequestChecks(store, lone.data_key)
    assert decided(store, pay(2))


@pytest.mark.core
def test_r35_a_signature_records_its_amounts_by_the_matching_rule_its_id_and_its_nonce(lone, store) -> None:
    pin_anchor(lone, anchor())
    batch, now = batch_of(supply(5)), now_ms()
    asked = request(policy=replace(POLICY, book=BOOK), sign=batch, not_before=now, expires=now + DAY)
    holders = (store.card(), *asked.manifest.holders[1:])
    asked = replace(asked, manifest=replace(asked.manifest, holders=holders))
    uncounted = SUPPLY_ENTRY | {"arguments": SUPPLY_ENTRY["arguments"] | {"amount": "any"}}
    local = local_rules.rules({"vaults": ["0" * 32], "calls": [uncounted]}, {"calls": [SUPPLY_ENTRY]})
    digest, record = save(store, asked.intent), identify(store, asked.intent)
    lone.checks.confirm(asked, local)
    (spent,) = store.payments.last_24_hours(builders.VAULT, now_ms(), "")
    assert 5 * 10**6 in [amount for _, amount in spent.paid]
    assert store.signed_requests.binding(record)
    assert [
        each.digest for each in store.signed_nonces.find_conflicting(conflict_keys(asked.intent), "")
    ] == [digest]


def test_the_checks_that_need_no_share_set_come_first(vault: VaultHistory) -> None:
    sign, store = vault.sign(), vault.members["a"].store
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", vault.change_policy(book=BOOK)))
        == "missing_attachment"
    )
    assert vault.judge("a", change := vault.change_policy(erase_grace=1)).new_policy == change.new_policy
    vault.judge("a", sign, signed_request="{}")
    assert "not valid for this intent" in load_requester(store, sign.intent).problem
    approve_on_node(vault, "a", sign)
    store.request_ids.close(sign.intent.digest().hex(), "Cancelled")
    assert refusal_code(RefusalError, lambda: vault.judge("a", sign, manifest="{}")) == "already_ended"


def test_a_refused_request_is_due_for_a_recheck_unless_its_delay_is_running(vault: VaultHistory) -> None:
    refresh, node = vault.refresh(), vault.members["a"]
    approve_on_node(vault, "a", refresh)
    record = node.store.requests.get(refresh.intent.digest().hex())
    due = [node.checks.is_due(record, each) for each in (rules(delay=60), RULES, DENY_ALL)]
    assert due == [False, True, True]


def test_r20_the_last_attempt_starts_and_only_a_stored_request_resumes(vault: VaultHistory) -> None:
    sign = vault.decide(vault.sign().but(eligible=vault.ids("ab")), *"ab")
    assert vault.start("a", sign, "ab", attempt=MAX_ATTEMPTS).voter
    assert check_result(vault.members["a"].checks.load_started, "00" * 32, ()) == "request_missing"


def test_r16_an_erase_is_verified_under_the_newest_policy(vault: VaultHistory) -> None:
    outdated = vault.erase(SIGNING)
    record_governance_change(vault, vault.decide(vault.change_policy(erase_grace=1), *"ab"))
    assert not verify(vault, vault.erase(SIGNING)).voter
    assert refusal_code(RefusalError, lambda: verify(vault, outdated)) == "unknown_policy"


@pytest.mark.core
def test_r16_an_approver_of_a_promotion_approves_no_erase_of_that_group(vault: VaultHistory) -> None:
    approve_on_node(vault, "a", vault.change_role(SIGNING, old_main="signing"))
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.erase(SIGNING))) == "may_be_main"


def test_an_accepted_overlap_needs_no_new_acceptance_for_a_refresh(vault: VaultHistory) -> None:
    recovery_id = vault.group_id("ab", "recovery")
    vault.run(vault.share_to("ab", 2, "recovery").but(overlap_accepted=True), "ab")
    assert vault.judge("a", vault.refresh(recovery_id)).voter


@pytest.mark.core
def test_r34_a_psbt_that_mixes_networks_is_refused_before_any_other_document_is_read(lone) -> None:
    root = builders.EXPECTED[0].extended()
    psbt = payment(root, [Coin(10**8), Coin(600, path="m/84/1/0/0/0")], [Coin(10**8, path="m/84/1/0/1/0")])
    batch = derive_items(SignBatch("ecdsa", "", (), (SignPayload("psbt", psbt.serialize()),)), root)
    text = intent("Sign", sign=batch, protocol=protocol_for("Sign", batch)).encode().decode()
    documents = RequestDocuments(text, "", "", "", "", (), (), ())
    assert check_result(lone.checks.check_request, documents, RULES) == "mixed_networks"


# Requesters and nonces


def test_a_rules_requesters_are_normalized_and_must_be_api_keys() -> None:
    assert local_rules.rules({"requesters": ["*", f" 0x{'AB' * 32}"]}).rules[0].requesters == ("*", "ab" * 32)
    with pytest.raises(NodeError, match=r"requesters\[0\]: must be"):
        local_rules.rules({"requesters": ["secret"]})


def test_r35_the_first_valid_signed_request_stays_and_backs_only_one_intent(store, monkeypatch) -> None:
    monkeypatch.setattr(store, "now", lambda: NOW)
    asked, copy = request_samples.INTENT, replace(request_samples.INTENT, nonce=bytes(32))

    def shown(text: str, to: Intent = asked) -> str:
        save(store, to)
        check_signed_request(store, to, text, "")
        return str(load_requester(store, to))

    assert "no API client signed" in shown("")
    assert shown("{}") != shown("[") != shown("{}")
    assert (
        shown(valid := forwarded(request_samples.CREATED))
        == f"API key {request_samples.CLIENT.key}, external_id inv-17"
    )
    assert "API key" in shown("{}")
    assert "already used for another intent" in shown(valid, copy)


@pytest.mark.core
@pytest.mark.parametrize(("age", "verified"), [(DAY, True), (DAY + 1, False)])
def test_r35_a_fee_bump_of_an_expired_request_counts_only_if_the_node_signed_that(store, age, verified):
    first = request_samples.CLIENT.call(request_samples.PATH, evm_body(request_samples.PAYMENT), NOW - age)
    text = forwarded(
        first, request_samples.CLIENT.call(request_samples.REPLACE, {"external_id": "inv-17"}, NOW)
    )
    bump = replace(
        request_samples.INTENT, sign=build_replacement_batch(request_samples.INTENT, None, call_off=False)
    )
    check_signed_request(store, bump, text, "")
    assert bool(load_requester(store, bump).api_key) == verified
    store.signed_requests.bind(store.signed_requests.get(bump.digest().hex()), "earlier")
    assert load_requester(store, bump).api_key


def test_r35_a_signed_external_id_cannot_be_reused_for_different_payments(store) -> None:
    identify(store, first := pay(1))
    identify(store, second := pay(2), payments_hash="others")
    identify(store, invalid := pay(3), problem="invalid", payments_hash="third")
    for asked in (invalid, pay(4), first):
        bind_external_id(store, asked)
    assert load_requester(store, first).api_key
    assert "already signed different payments" in load_requester(store, second).problem


@pytest.mark.parametrize("transfer", ["", "transfer"])
@pytest.mark.parametrize("cancels", [False, True])
def test_r35_a_veto_of_an_id_ends_only_when_the_node_signs_the_payment(store, transfer, cancels) -> None:
    vetoed_request, again, signs = pay(1), pay(1, description="Again"), pay(1, description="Signed")
    fields = {"payments_hash": hash_payments(signs) if not transfer else "p", "transfer_hash": transfer}
    if cancels:
        # The cancellation of a Bitcoin payment is not empty either.
        signs = filler(1) if transfer else pay(1, SENDER)
    for each in (vetoed_request, again, signs):
        identify(store, each, **fields)
    decision_facts.record_veto(store, save(store, vetoed_request, "reject"))
    assert load_requester(store, vetoed_request).api_key
    assert "a holder rejected" in load_requester(store, again).problem
    bind_external_id(store, signs)
    assert bool(load_requester(store, again).api_key) != cancels


def test_r35_a_payment_with_another_nonce_binds_an_id_whose_cancellation_was_signed(store) -> None:
    cancellation, cancelled, paid = filler(1), pay(1), pay(2)
    for each, nonce in ((cancellation, 1), (cancelled, 1), (paid, 2)):
        identify(store, each, payments_hash=f"nonce {nonce}", transfer_hash="transfer")
    bind_external_id(store, cancellation)
    assert load_requester(store, cancelled).api_key
    # Only a rule for any requester, or the holder, can approve this payment.
    assert not load_requester(store, paid).api_key
    for each in (paid, cancellation, cancelled):
        bind_external_id(store, each)
        assert "already signed different payments" in load_requester(store, cancelled).problem
    assert load_requester(store, paid).api_key


def filler(nonce: int, **changes: Any) -> Intent:
    return pay(nonce, SENDER, value=0, **changes)


def record_signature(store, asked: Intent, origin: str = OPERATOR) -> str:
    digest = save(store, asked, "approve", origin)
    store.signed_nonces.record(conflict_keys(asked), digest, classify_signed(store, asked))
    return digest


@pytest.mark.core
def test_r35_a_cancellation_of_an_unsigned_transfer_cannot_take_another_payment_s_nonce(store) -> None:
    record_signature(store, pay(1))

    def is_verified(asked: Intent, transfer: str = "transfer") -> bool:
        identify(store, asked, transfer_hash=transfer)
        return bool(load_requester(store, asked).api_key)

    assert not is_verified(filler(1))
    assert is_verified(filler(2))
    assert is_verified(pay(1, value=5))
    assert is_verified(filler(1, description="A cancellation that names its nonce"), "")


def test_r35_a_nonce_s_history_tells_payments_from_fillers_and_rules_from_holders(store) -> None:
    both = pay(
        4, sign=batch_builders.evm_batch(*(each.sign.items[0].message for each in (pay(4), filler(5))))
    )
    signatures = [(pay(1), RULE), (filler(1), RULE), (filler(2), RULE), (filler(3), OPERATOR), (both, RULE)]
    for asked, origin in signatures:
        record_signature(store, asked, origin)
    history = [astuple(load_nonce_history(store, pay(nonce, value=9))) for nonce in (1, 2, 3, 5)]
    assert history == [(True, False), (False, True), (False, False), (True, False)]
    batch = batch_builders.evm_batch(*(pay(nonce, value=9).sign.items[0].message for nonce in (1, 2)))
    assert astuple(load_nonce_history(store, pay(1, sign=batch))) == (True, True)


def test_r35_a_nonce_s_history_survives_compaction(store) -> None:
    record = store.requests.get(record_signature(store, pay(1)))
    store.signed_nonces.compact(record, conflict_keys(pay(1)), classify_signed(store, pay(1)))
    assert load_nonce_history(store, filler(1)).has_payment


def test_r35_a_vetoed_id_covers_all_payments_of_one_api_key_under_that_id(store) -> None:
    record = identify(store, pay(1))
    for name in ("payments_hash", "transfer_hash", "requester", "external_id"):
        is_covered = vetoed_id_subject(replace(record, **{name: "other"})) == vetoed_id_subject(record)
        assert is_covered == name.endswith("_hash")


def test_signed_requests_are_kept_only_while_they_are_needed(store) -> None:
    table, now = store.signed_requests, now_ms()
    old = identify(store, pay(1), keep_until=now + DAY)
    assert not table.add(replace(old, message_hash="another"), now)
    orphan = identify(store, pay(2), problem="invalid")
    identify(store, pay(3))
    assert table.get(orphan.digest)
    table.add(replace(orphan, digest="00", message_hash="00"), now + DAY + 1)
    assert (table.get(old.digest), table.get(orphan.digest)) == (None, None)
