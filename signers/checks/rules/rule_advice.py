"""Advice for the holder about the local rules: their risks, and why none of them approves a request."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from signers.checks.checked_request import CheckedRequest
from signers.checks.governance.seen_policies import find_policy
from signers.checks.node_snapshot import NodeSnapshot
from signers.checks.rules.call_rules import list_call_warnings
from signers.checks.rules.local_policy import (
    ASK,
    AUTO,
    BOUNDED_VERSION,
    STRICT_VERSION,
    LocalPolicy,
    LocalRule,
)
from signers.checks.rules.rule_refusals import RuleRefusalError
from signers.errors import RefusalError
from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of, parse_certificate
from wire.holders.quorum_overlap import overlap_warning
from wire.intents.intent import KEY_CREATION_TYPES
from wire.policy.address_book import AddressBook
from wire.policy.fee_limits import DEFAULT_FEES
from wire.trust_anchor import TrustAnchor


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


def list_file_warnings(policy: LocalPolicy) -> Iterator[str]:
    """Yield what the file allows although a new file would not, each with its remedy."""
    remedy = f"write version = {BOUNDED_VERSION} in policy.toml"
    if policy.rules and policy.makes_unproved_keys:
        yield (
            "a new vault may be unproved, so that a compromised coordinator and former holders could take it"
            f" over: {'remove `allow_unproved_keys`' if policy.allow_unproved_keys else remedy}"
        )
    yield from _list_warnings_since_version_7(policy)
    if not policy.rules or policy.version >= BOUNDED_VERSION:
        return
    yield f"your node only warns if service signers and former holders would get the key: {remedy}"
    bounded = [rule.with_default_bounds() for rule in policy.rules]
    if any(rule.fees_per_day for rule in bounded):
        yield f"the coordinator can spend all of `per_day` on the fees of sweeps or gap fillers: {remedy}"
    if any(rule.refreshes_per_day for rule in bounded):
        yield f"the coordinator can run any number of Refreshes, which outdate your backups: {remedy}"


def _list_warnings_since_version_7(policy: LocalPolicy) -> Iterator[str]:
    remedy = f"write version = {STRICT_VERSION} in policy.toml"
    paying = [rule for rule in policy.rules if rule.pays_unattended and not policy.demo]
    if policy.allows_disjoint_quorums and any(rule.lists_api_keys for rule in paying):
        yield (
            "one `external_id` can be paid twice in a group whose quorums need not overlap:"
            f" {'remove `allow_disjoint_quorums`' if policy.allow_disjoint_quorums else remedy}"
        )
    if policy.is_strict:
        return
    if any(
        {*rule.types} & {*KEY_CREATION_TYPES} and rule.vaults and rule.action == ASK for rule in policy.rules
    ):
        yield f"a first key can be approved away from your node, even if its policy has alarms: {remedy}"
    if any(rule.for_payments for rule in paying):
        yield f"limits trust names and decimals from an address book that you may not have read: {remedy}"
    if any(rule.for_payments and rule.for_any_requester for rule in paying):
        yield f"the coordinator can split the vault's bitcoin into many tiny coins: {remedy}"


def list_overlap_warnings(store: NodeStore, policy: LocalPolicy, rule: LocalRule) -> Iterator[str]:
    """Yield a warning for each group of this node whose quorums overlap too little for a rule's API keys."""
    own_card = store.card()
    kinds = {pin.node_id: pin.kind for pin in store.pins.all()} | {own_card.node_id: own_card.kind}
    asks = rule.pays_unattended and not policy.allows_disjoint_quorums and own_card.kind != "service"
    outcome = (
        " Your node therefore asks you about each payment of this group. To accept the risk, write"
        " `allow_disjoint_quorums = true` at the top of policy.toml."
    )
    for share in store.shares.active() if rule.lists_api_keys else ():
        if share.role == "recovery" or not {"*", share.vault_id} & {*rule.vaults}:
            continue
        certificate = parse_certificate(share.certificate)
        cards = {node_id: store.cards.newest(node_id) for node_id in holders_of(certificate)}
        services = sum((card.kind if card else kinds.get(x)) == "service" for x, card in cards.items())
        if warning := overlap_warning(certificate.statement.context.threshold, len(cards), services):
            yield f"group {share.group_id} of vault {share.vault_id}: {warning}{outcome * asks}"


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
        effect = (
            "its whole spending limit can be spent on fees"
            if rule.fee is None
            else "fees in this asset are refused"
        )
        yield f"{coin} has no default fee limit, so {effect}: add {coin} to `fee`"
