"""The warnings about a request that only this node can give, because they come from its own records.

The command line, the node's page and notifications show them, and `signers/checks/verdict.py` accepts neither
a confirmation code nor `passkey_alone` for a request that has one.
"""

from collections.abc import Iterator

from signers.checks import decision_facts
from signers.checks.checked_request import Verdict
from signers.checks.governance.objections import list_objections
from signers.checks.governance.seen_policies import load_seen_book
from signers.checks.history.proved_history import parse_entries
from signers.checks.payments import payment_memory
from signers.errors import format_utc, sanitize
from signers.store.store import RESTORED_UNTIL, NodeStore, clock
from signers.store.tables.pending_changes import change_outcome
from wire.holders.manifest import UUID_PATTERN
from wire.intents.intent import GOVERNANCE_TYPES, Intent
from wire.intents.payloads import is_repeated
from wire.policy.address_book import AddressBook
from wire.policy.attachments import MissingAttachmentError
from wire.signing.conflict_keys import conflict_keys, is_replaced, recorded_keys
from wire.summaries.effects import describe_effect, is_fee, summarize_effects

RESTORED = (
    "RESTORED NODE: this node was restored from a backup. The request may have been paid or rejected since"
    " the backup was made: check that with the other holders and on the chain."
)
UNREAD = "UNREAD ADDRESS BOOK"
_UNPROVED_NONCE = (
    "Both name the same nonce account, so either can void the other. This node cannot check the nonce, so"
    " both may also take effect."
)
_UNKNOWN_TOTALS = (
    "UNKNOWN DAILY TOTAL: when your node checked this request, it did not know what it had paid between its"
    " backup and its restore. Check on the chain that the payment is within your daily limit."
)
_MAX_NAMES = 5


def list_warnings(store: NodeStore, intent: Intent, book: AddressBook) -> list[str]:
    """Return the warnings about a request. `book` is the address book of its vault policy."""
    if intent.sign is None:
        warnings = [*_warn_of_unconfirmed_sets(store, intent), *_warn_of_history(store, intent)]
        if intent.type in GOVERNANCE_TYPES:
            warnings += [
                *_warn_of_conflicting_changes(store, intent),
                *_warn_of_lifted_freezes(store, intent),
            ]
        return [*list_objections(store, intent.digest().hex()), *warnings]
    # This uses the system clock, so that a request can be displayed even while that clock is behind (R15).
    return [
        *payment_memory.examine(store, intent, now := clock(), in_full=True).warnings,
        *_warn_of_replacements(store, intent, book),
        *_warn_of_changed_names(store, intent, book),
        *_warn_of_unread_names(store, intent, book),
        *[RESTORED] * is_restored(store, now),
    ]


def is_restored(store: NodeStore, now: int) -> bool:
    """Return whether the node was restored, and its holder has not resumed its rules since (R30).

    A service signer is exempt: it has nobody to ask, and does not protect against the coordinator (R1).
    """
    return now < int(store.setting(RESTORED_UNTIL) or 0) and store.card().kind != "service"


def warn_of_verdict(store: NodeStore, verdict: Verdict) -> str:
    """Return the warning about what a verdict's rule lacks: "not frozen" statements or daily totals."""
    labels = {pin.node_id: sanitize(pin.label) for pin in store.pins.all()} if verdict.silent_nodes else {}
    names = ", ".join(labels.get(node_id) or node_id for node_id in verdict.silent_nodes)
    frozen = names and (
        f'POSSIBLY FROZEN: your rule needs a recent "not frozen" statement from the node of {names}. It is'
        " offline, or the coordinator is withholding a freeze. Call its holder before you approve."
    )
    return " ".join(filter(None, (frozen, _UNKNOWN_TOTALS * verdict.lacks_totals)))


def _warn_of_replacements(store: NodeStore, intent: Intent, book: AddressBook) -> Iterator[str]:
    """Yield a warning for each other request that this node has signed for the same nonces or coins."""
    keys, digest = recorded_keys(intent), intent.digest().hex()
    outcome = "Only one of the two can take effect." if conflict_keys(intent) else _UNPROVED_NONCE
    for request_id in sorted({use.request_id for use in store.signed_nonces.find_compacted(keys)}):
        yield (
            f"REPLACES request {request_id}, which this node has signed for the same nonce or coins;"
            f" this node no longer stores its details. {outcome}"
        )
    # The coordinator chooses the order of arrival, so that order counts only once both requests are signed.
    signed = store.requests.get(digest) if store.signed_nonces.kind_of(digest) else None
    # A Solana message that only advances a nonce also cancels with a recent blockhash in place of the value.
    effects = (effect for each in intent.decoded_payloads if not is_repeated(each) for effect in each.effects)
    advanced = [*keys] if outcome == _UNPROVED_NONCE and all(map(is_fee, effects)) else []
    voided = {store.signed_nonces.find_newest_key(key.rpartition(" ")[0], digest) for key in advanced}
    for record in store.signed_nonces.find_conflicting({*keys, *voided}, digest):
        other = Intent.parse(record.intent.encode())
        is_voided = is_replaced(other, intent) or not (voided - {*keys}).isdisjoint(recorded_keys(other))
        if is_voided and (signed is None or record.received_at < signed.received_at):
            summary = summarize_effects((decoded.effects for decoded in other.decoded_payloads), book)
            yield f"REPLACES request {other.request_id}, which this node has signed: {summary} {outcome}"


def _warn_of_changed_names(store: NodeStore, intent: Intent, book: AddressBook) -> Iterator[str]:
    """Yield a warning for each pending PolicyChange that changes an address book entry of the request."""
    for change in store.pending_changes.of_vault(intent.vault_id):
        if not change.new_policy:
            continue
        try:
            changed = _find_changed_names(
                intent, book, store.attachments.parse_policy(change.new_policy).book
            )
        except MissingAttachmentError:
            changed = ["entries that this node cannot read"]
        if changed:
            yield sanitize(
                f"WARNING: ADDRESS BOOK CHANGED. You approved the policy change {change.request_id}, which"
                f" removes or changes what this request uses: {_join_names(changed)}. The names shown here"
                " are the old ones."
            )


def _warn_of_unread_names(store: NodeStore, intent: Intent, book: AddressBook) -> Iterator[str]:
    """Yield a warning if the request's description uses address book entries that the holder has not seen."""
    seen = load_seen_book(store, intent.vault_id, book)
    if seen is not None and (names := _find_changed_names(intent, book, seen)):
        yield sanitize(
            f"{UNREAD}: your node has never shown you what these names stand for: {_join_names(names)}. Read"
            " the vault's policy under Vaults on your node's page, or with `vault-policy confirm`."
        )


def _join_names(names: list[str]) -> str:
    more = f" and {len(names) - _MAX_NAMES} more" if len(names) > _MAX_NAMES else ""
    return ", ".join(names[:_MAX_NAMES]) + more


def _find_changed_names(intent: Intent, old: AddressBook, new: AddressBook) -> list[str]:
    """Return the names of the request's recipients, contracts and tokens that differ in the `new` book."""
    effects = [effect for decoded in intent.decoded_payloads for effect in decoded.effects]
    # A description names what the decoders found. The arguments of other calls are only in the bytes.
    texts = [text for each in effects if (text := describe_effect(each, old)) != describe_effect(each, new)]
    used = f"{effects!r} {[decoded.data.hex() for decoded in intent.decoded_payloads]}".lower()
    entries = [(each.name, each.address) for each in {*old.payees} - {*new.payees}]
    entries += [(each.name, each.address) for each in {*old.contracts} - {*new.contracts}]
    entries += [(each.symbol, each.contract) for each in {*old.tokens} - {*new.tokens}]
    names = {name for name, address in entries if address and address.lower().removeprefix("0x") in used}
    return sorted(names) or [f'"{text}"' for text in texts]


def _warn_of_unconfirmed_sets(store: NodeStore, intent: Intent) -> Iterator[str]:
    """Yield a warning for each share set of the request that former holders may have invented."""
    # In a proved history, the source proves itself, and its holders refuse an unknown target.
    groups = (each.named_set for each in (intent.source, intent.target) if each)
    named = (
        intent.history.sets if intent.history else {each.certificate_hash: each for each in groups}.values()
    )
    for share_set in named:
        if store.anchors.is_unfiled(share_set.certificate_hash, intent.vault_id):
            yield (
                f"UNCONFIRMED GROUP: this node cannot confirm that group {share_set.group_id} got its shares"
                " from holders of the key. Former holders could have invented it. Ask a holder who took part"
                " in its creation."
            )
    if intent.remaining_recovery and not _is_confirmed(store, intent, intent.remaining_recovery):
        yield "UNCONFIRMED GROUP: this node cannot confirm that another Recovery group remains."


def _is_confirmed(store: NodeStore, intent: Intent, set_hash: bytes) -> bool:
    """Return whether a set has an entry, and is filed and in use."""
    entries = parse_entries(store, intent.vault_id)
    is_proved = any(each.set_hash == set_hash for each in entries)
    has_ended = (group_id := store.anchors.group_of(set_hash)) and store.anchors.is_out_of_use(
        intent.vault_id, group_id
    )
    return is_proved and not has_ended and not store.anchors.is_unfiled(set_hash, intent.vault_id)


def _warn_of_history(store: NodeStore, intent: Intent) -> Iterator[str]:
    """Yield the warnings about the switch and the settlement of a conflict."""
    link, anchors = intent.history, store.anchors
    if link is not None and link.sets:
        named = [each.group_id for each in link.sets]
        known = (
            each
            for each in anchors.groups(intent.vault_id)
            if not anchors.is_out_of_use(intent.vault_id, each)
        )
        omitted = ", ".join(sorted(set(known) - set(named)))
        yield (
            "SWITCHES TO A PROVED HISTORY: from now on, every change of this vault needs proofs of key"
            " shares. This cannot be undone. The live groups are"
            f" {', '.join(named)}."
            + (
                f" This node also knows {omitted}: check that these were deleted or erased."
                if omitted
                else ""
            )
        )
        if odd := ", ".join(each for each in named if not UUID_PATTERN.fullmatch(each)):
            yield f"INVALID GROUP ID: no other coordinator can restore {odd}. Replace that group."
    if link is not None and link.settles:
        overruled = ", ".join(each.hex()[:16] for each in link.settles[:8] if each != link.after)
        kept = "".join(
            f" Group {each.group_id} continues with epoch {each.epoch}, which is held by"
            f" {', '.join(anchors.list_set_holders(each.certificate_hash)) or 'unknown nodes'}."
            for each in link.keeps
        )
        yield (
            f"SETTLES A CONFLICT: the vault continues from change {link.after.hex()[:16]}, with the policy"
            f" and the groups of this request{overruled and f', and overrules {overruled}'}.{kept} The Vaults"
            " page and `changes list` show the sides. Agree on this with the holders of all sides first."
        )


def _warn_of_conflicting_changes(store: NodeStore, intent: Intent) -> Iterator[str]:
    """Yield a warning if this node has approved a change from the same state to another state.

    An approved change never expires, so the coordinator could deliver each of the two to different nodes.
    """
    anchor = store.anchors.unauthenticated(intent.vault_id)
    for other, _ in decision_facts.load_approved_changes(store, intent, intent.type):
        is_settled = (
            bool(other.original_main) and anchor is not None and other.not_before <= anchor.main_since
        )
        if intent.history is not None and other.history is not None:
            is_settled = other.history.after != intent.history.after
        if not is_settled and change_outcome(other) != change_outcome(intent):
            yield (
                f"CONFLICTING CHANGE: you also approved request {other.request_id}, which has"
                " another outcome. If enough holders approved both, a compromised coordinator can deliver"
                " each to different nodes. Ask the other holders whether they approved that request."
            )
            return


def _warn_of_lifted_freezes(store: NodeStore, intent: Intent) -> Iterator[str]:
    """Yield a warning for each freeze that a PolicyChange names."""
    known = {freeze.reference(): freeze for freeze in store.freezes.active(intent.vault_id)}
    labels = store.pins.labels()
    labels[store.card().node_id] = "Your node"
    for named in intent.lifts:
        who, when = labels.get(named.node_id, f"Node {named.node_id}"), format_utc(named.time)
        if named in known:
            reason = sanitize(known[named].reason) or "no reason given"
            yield f"LIFTS A FREEZE: {who} froze the vault at {when}: {reason}"
        else:
            yield (
                f"LIFTS A FREEZE: {who} is said to have frozen the vault at {when}, but that freeze never"
                " reached this node. Ask its holder why."
            )
