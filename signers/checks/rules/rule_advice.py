"""Advice for the holder about the local rules: their risks, and why none of them approves a request."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from signers.checks.checked_request import CheckedRequest
from signers.checks.governance.seen_policies import find_policy
from signers.checks.node_snapshot import NodeSnapshot
from signers.checks.payments import lost_totals
from signers.checks.request_warnings import is_restored
from signers.checks.rules.call_rules import list_call_warnings
from signers.checks.rules.local_policy import (
    AUTO,
    BY_PASSKEY,
    LocalPolicy,
    LocalRule,
)
from signers.checks.rules.rule_input import add_up, keep_approved
from signers.checks.rules.rule_refusals import RuleRefusalError
from signers.errors import RefusalError, format_utc
from signers.store.store import NodeStore, clock
from signers.store.tables.anchors import holders_of, parse_certificate
from wire.holders.quorum_overlap import overlap_warning
from wire.intents.intent import SIGN
from wire.policy.address_book import AddressBook
from wire.policy.fee_limits import DEFAULT_FEES
from wire.trust_anchor import TrustAnchor

_UPGRADE = 'review and update it with `policy --upgrade`, or under "Rules and limits" on the node\'s page'
PAUSED = f"policy.toml is outdated, so this node approves no payment by itself: {_UPGRADE}"
_NEW_IN_VERSION = {
    3: "payments with a memo, operations such as staking and deposits, user operations, and Safe batches",
    4: "the coins of test networks, Linea and other newer networks, and more forms of Solana and Tron",
    6: "Bitcoin transfers of listed API keys, large PSBTs, and Solana's nonce accounts and transfer fees",
    7: "Bitcoin transfers of a vault's whole balance and consolidations, if a listed API key orders them",
}


def explain_waiting(request: CheckedRequest, known: NodeSnapshot) -> Iterator[str]:
    """Yield, for each automatic or passkey rule of the vault, why it has not approved a waiting payment."""
    for number, rule in enumerate(known.rules.rules, start=1):
        if rule.pays_unattended and {"*", request.intent.vault_id} & {*rule.vaults}:
            yield f"Rule {number} {_explain_rule(rule, request, known)}."


def _explain_rule(rule: LocalRule, request: CheckedRequest, known: NodeSnapshot) -> str:
    if not rule.applies_to(request.intent):
        return "does not cover this key, this kind of signature or this organisation"
    try:
        replace(known.rules, rules=(rule,)).rule_for(known.rule_input)
    except RuleRefusalError as refusal:
        return refusal.of_rule
    except RefusalError as refusal:
        return f"does not match: {refusal.message}"
    if request.by_passkey:
        return (
            "matches now, but did not when the request arrived" if request.automatic else "needs your passkey"
        )
    if request.verdict.rule != rule:
        return "matches, but another rule decides first, or the request could cancel a transfer"
    return f"matches, but {request.verdict.node_only_reason or 'a pending change of the vault is stricter'}"


def find_address_book(store: NodeStore, anchor: TrustAnchor) -> AddressBook | None:
    """Return the address book of a vault, or None if this node has not received it."""
    policy = find_policy(store, anchor)
    return policy.book if policy else None


def explain_suspension(store: NodeStore, policy: LocalPolicy, rule: LocalRule) -> str:
    """Return until when a rule approves nothing although it says so, or "" if it is in force."""
    if rule.action not in (AUTO, BY_PASSKEY):
        return ""
    if is_restored(store, clock()):
        return "SUSPENDED after the restore, until you resume your rules."
    if policy.is_paused and rule.pays_unattended:
        return "SUSPENDED until you update your rules."
    vault_ids = {x.vault_id for x in store.shares.quarantines() if {"*", x.vault_id} & {*rule.vaults}}
    vaults = ", ".join(sorted(map(store.vault_names.label, vault_ids)))
    return vaults and f"SUSPENDED in vault {vaults}, until the quarantine ends."


def describe_daily_use(store: NodeStore, rule: LocalRule) -> Iterator[str]:
    """Yield how much of the rule's daily limit is used, in each of its vaults."""
    for anchor in (each.anchor for each in store.anchors.all()) if rule.per_day else ():
        if {"*", anchor.vault_id} & {*rule.vaults}:
            payments = store.payments.sum_last_24_hours(anchor.vault_id, clock(), "", ())
            payments = keep_approved(payments) if rule.outside_approvals else payments
            used = rule.describe_use(add_up(payments, find_address_book(store, anchor) or AddressBook()))
            text = f"In vault {store.vault_names.label(anchor.vault_id)}, {used}"
            if until := lost_totals.find_unknown_until(store, anchor.vault_id, clock()):
                text += (
                    ", and an unknown amount that its backup lacks. The rule leaves payments to you until"
                    f" {format_utc(until)}, or until you state that amount"
                )
            yield f"{text}."


def list_file_warnings(policy: LocalPolicy) -> Iterator[str]:
    """Yield the problems of the file as a whole, each with its remedy."""
    if policy.is_paused:
        yield PAUSED
    elif policy.is_outdated:
        yield f"policy.toml is outdated, so a payment gets the longest `delay` of its rules: {_UPGRADE}"
    for name in ("allow_old_ecdsa", "allow_unproved_keys"):
        if getattr(policy, name) is not None:
            yield f"`{name}` is obsolete: remove it from policy.toml"
    paying = (rule for rule in policy.rules if rule.pays_unattended and not policy.demo)
    if policy.allows_disjoint_quorums and any(rule.pays_once for rule in paying):
        yield (
            "one order or invoice can be paid twice in a group whose quorums need not overlap: remove"
            " `allow_disjoint_quorums`"
        )


def describe_upgrade(policy: LocalPolicy) -> list[str]:
    """Return what the rules of an older file newly cover in the current version."""
    is_signing = any(SIGN in rule.types for rule in policy.rules)
    return [text for version, text in _NEW_IN_VERSION.items() if policy.version < version and is_signing]


def list_overlap_warnings(store: NodeStore, policy: LocalPolicy, rule: LocalRule) -> Iterator[str]:
    """Yield a warning for each group of this node whose quorums overlap too little for a rule."""
    own_card = store.card()
    kinds = {pin.node_id: pin.kind for pin in store.pins.all()} | {own_card.node_id: own_card.kind}
    asks = rule.pays_unattended and not policy.allows_disjoint_quorums and own_card.kind != "service"
    outcome = (
        " Your node therefore asks you about each payment of this group. To accept the risk, write"
        " `allow_disjoint_quorums = true` at the top of policy.toml."
    )
    for share in store.shares.active() if rule.pays_once else ():
        if share.role == "recovery" or not {"*", share.vault_id} & {*rule.vaults}:
            continue
        certificate = parse_certificate(share.certificate)
        cards = {node_id: store.cards.newest(node_id) for node_id in holders_of(certificate)}
        services = sum((card.kind if card else kinds.get(x)) == "service" for x, card in cards.items())
        if warning := overlap_warning(certificate.statement.context.threshold, len(cards), services):
            vault = store.vault_names.with_id(share.vault_id)
            yield f"group {share.group_id} of vault {vault}: {warning}{outcome * asks}"


def list_rule_warnings(rule: LocalRule, books: Collection[AddressBook]) -> Iterator[str]:
    """Yield a warning for each way in which a compromised coordinator could abuse `rule`."""
    for entry, problem in rule.find_missing_safeguards().items():
        yield f"`{entry}` {problem}"
    fees = {*(rule.fee or ())}
    for symbol in sorted(fees.difference(DEFAULT_FEES, *(book.fee_symbols(fees) for book in books))):
        yield f"`fee` names {symbol}, but this node knows no chain with fees in {symbol}: check the symbol"
    yield from list_call_warnings(rule.calls or (), books)
    if not rule.pays_unattended:
        return
    if rule.action == AUTO and rule.requesters is not None and rule.for_any_requester:
        yield "a compromised coordinator can request everything that this rule allows, every day"
    if rule.fee_limit is None:
        if not rule.pays_nothing:
            yield "this rule has no fee limit, so the whole balance could be spent on fees"
        return
    named = {*(rule.most or ()), *(rule.per_day or ())}
    for coin in sorted({coin for book in books for coin in book.fee_symbols(named)} - {*rule.fee_limit}):
        yield f"{coin} has no default fee limit, so fees in this asset are refused: add {coin} to `fee`"
