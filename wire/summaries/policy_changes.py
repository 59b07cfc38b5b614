"""The differences between two vault policies, and whether each of them weakens the protection."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from operator import attrgetter, itemgetter

from chains import evm_networks
from chains.amounts import format_amounts, is_within
from wire.codec.canonical_json import Json
from wire.intents.intent import POLICY_CHANGE
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook, NamedRecipient
from wire.policy.approvers import Approver, short_fingerprint
from wire.policy.recipient_names import name_appearances
from wire.policy.vault_policy import OPTIONS, SpendingTier, VaultPolicy
from wire.summaries.documents import ChangeRow, ParsedDocuments
from wire.summaries.titles import TYPE_TITLES

# This text marks a recipient whose address resembles a known address.
LOOKALIKE = "WARNING: this address resembles"
# A summary lists at most this many changes of the address book. `address_book_changes` returns all of them.
MAX_ADDRESS_BOOK_ROWS = 200
CREATOR_LABELS = {
    "admin": "administrators",
    "operator": "operators",
    "approver": "approvers",
    "robot": "service accounts",
}
_UNITS = ("day", 86_400_000), ("hour", 3_600_000), ("minute", 60_000), ("second", 1000), ("millisecond", 1)
_NONE, _NATIVE = "none", "the native coin"
_CREATORS_LABELS = {type: f'Who may create "{title}" requests' for type, title in TYPE_TITLES.items()}
_TIERS_LABEL = "Approvals required for a payment"
_CALL_LABEL = "Contract call whose amounts decide its spending tier"
_UNCOMPARED_BOOK = ChangeRow(
    "Address book",
    "not available here",
    "replaced as a whole, so every entry is listed as new. The coordinator may be withholding the current"
    " address book to hide a changed address. Check every entry, and ask the other holders whether it is"
    " really lost",
    alarm=True,
)


def policy_changes(documents: ParsedDocuments) -> Iterable[ChangeRow]:
    """Yield the differences of the new policy from the current one, and from one that is overruled."""
    holders = documents.manifest.participants
    for row in documents.compare_policies(lambda old, new: _compare(old, new, holders)):
        # The console offers this option. It gives nothing to a coordinator, which names the requester anyway.
        is_usual = documents.intent.source is None and row.what == _SETTING_LABELS["requester_votes"]
        yield replace(row, alarm=False) if is_usual else row


def describe_settings(policy: VaultPolicy) -> list[tuple[str, str]]:
    """Return the label and the value of each setting of a policy, apart from its address book."""
    values = dict.fromkeys(OPTIONS, False) | policy.to_json()
    return [
        *(
            (label, _format_value(values[name], name))
            for name, label in _SETTING_LABELS.items()
            if name in values
        ),
        *((_CREATORS_LABELS[type], _format_value([*who])) for type, who in policy.creators.items()),
        (_TIERS_LABEL, _describe_tiers(policy)),
        *((_CALL_LABEL, call.description) for call in policy.calls),
    ]


def describe_approver(approver: Approver) -> tuple[str, str]:
    """Return the label of a listed approver, and the fingerprint of each passkey."""
    codes = (f"passkey {short_fingerprint(each)}" for each in approver.credentials)
    return f"Approver of payments: {approver.name}", ", ".join(codes)


def _compare(policy: VaultPolicy, new_policy: VaultPolicy, holders: int) -> Iterable[ChangeRow]:
    old, new = policy.to_json(), new_policy.to_json()
    for name in (*old, *(name for name in new if name not in old)):
        default = False if name in OPTIONS else None
        before, after = old.get(name, default), new.get(name, default)
        if (
            name not in ("predecessor", "v", "creators", "book", "spending", "calls", "approvers")
            and before != after
        ):
            # Unless old shares wait for backups, the grace period is the only time in which to make one.
            hurries = name == "erase_grace" and not new_policy.erase_after_backup
            hurries &= new_policy.erase_grace < policy.erase_grace
            values = _SETTING_LABELS.get(name, name), _format_value(before, name), _format_value(after, name)
            yield ChangeRow(*values, hurries or _is_looser(name, before, after))
    for type in dict.fromkeys((*policy.creators, *new_policy.creators)):
        old_creators, new_creators = (
            list[Json](each.creators.get(type, ())) for each in (policy, new_policy)
        )
        if old_creators != new_creators or (type in policy.creators) != (type in new_policy.creators):
            is_wider = any(creator not in old_creators for creator in new_creators)
            yield ChangeRow(
                _CREATORS_LABELS[type],
                _format_value(old_creators),
                _format_value(new_creators),
                is_wider,
            )
    # Export approvals and spending tiers also protect the policy itself (`VaultPolicy.approvals_for`).
    needed, needed_after = (each.approvals_for(POLICY_CHANGE, holders) for each in (policy, new_policy))
    is_lower = needed_after < needed and needed > policy.required_approvals
    if is_lower or needed_after > max(needed, new_policy.required_approvals):
        yield ChangeRow("Minimum approvals for a policy change", str(needed), str(needed_after), is_lower)
    yield from _summarize_address_book_changes(policy.book, new_policy.book)
    if policy.spending != new_policy.spending:
        yield ChangeRow(
            _TIERS_LABEL,
            _describe_tiers(policy),
            _describe_tiers(new_policy),
            not all(
                _is_as_strict(new_policy.spending, policy.spending, attrgetter(number))
                for number in ("approvals", "outside_approvals")
            ),
        )
    for approver in (each for each in policy.approvers if each not in new_policy.approvers):
        yield ChangeRow(*describe_approver(approver), _NONE)
    for label, passkeys in (describe_approver(x) for x in new_policy.approvers if x not in policy.approvers):
        yield ChangeRow(label, _NONE, passkeys, alarm=True, to_verify="the fingerprint with this person")
    # An added entry lowers a call's tier. So can a removed one, if another entry or a decoder takes over.
    if policy.calls != new_policy.calls:
        old_calls, new_calls = ([call.description for call in each.calls] for each in (policy, new_policy))
        rows = [(each, _NONE) for each in old_calls if each not in new_calls]
        rows += [(_NONE, each) for each in new_calls if each not in old_calls]
        for row in rows or [("; ".join(old_calls), "; ".join(new_calls))]:
            yield ChangeRow(_CALL_LABEL, *row, alarm=True)


def address_book_changes(old: AddressBook, new: AddressBook) -> list[ChangeRow]:
    """Return a row for each entry that differs between two address books, riskiest first.

    A new or changed entry is an alarm, because nodes may then pay a new address or count amounts differently.
    """
    if old == new or new.is_missing:
        return []
    old = EMPTY_ADDRESS_BOOK if old.is_missing else old
    rows, known_names = [], {key for entry in old.payees for key in name_appearances(entry.name)}
    new_descriptors = {(entry.name, entry.chain): entry.descriptor for entry in new.contracts}
    for label, before, after in (
        ("Recipient", _describe_recipients(old, old), _describe_recipients(new, old)),
        ("Token", _describe_tokens(old), _describe_tokens(new)),
        ("Contract", _describe_contracts(old, old), _describe_contracts(new, old)),
    ):
        for key in dict.fromkeys((*before, *after)):
            if before.get(key) == after.get(key):
                continue
            name, values = key[0], (before.get(key, _NONE), after.get(key, _NONE))
            row = ChangeRow(f"{label} {name}", *values, alarm=key in after, in_book=True)
            is_native = label == "Token" and row.after.startswith(_NATIVE)
            row = replace(row, to_verify="the decimals" if is_native else "this address")
            if label == "Contract" and (descriptor := new_descriptors.get(key)):
                row = replace(row, descriptor=descriptor.hex())
            risks = (
                # A token decides how every limit counts. All tokens fit into a summary, so none is left out.
                label == "Token" and row.alarm,
                LOOKALIKE in row.after,
                row.alarm,
                key in before,
                # Approvers trust a name that they know, and their rules may allow it on every chain.
                not known_names.isdisjoint(name_appearances(name)),
            )
            rows.append((risks, row))
    return [row for _, row in sorted(rows, key=itemgetter(0), reverse=True)]


def _summarize_address_book_changes(old: AddressBook, new: AddressBook) -> list[ChangeRow]:
    """Return at most `MAX_ADDRESS_BOOK_ROWS` changes. If there are more, the first row counts them all."""
    if old != new and new.is_missing:
        return [
            ChangeRow("Address book", "as before", "another one, which is not available here", alarm=True)
        ]
    if old != new and old.is_missing:
        return [_UNCOMPARED_BOOK, *_summarize_address_book_changes(EMPTY_ADDRESS_BOOK, new)]
    rows = address_book_changes(old, new)
    if len(rows) <= MAX_ADDRESS_BOOK_ROWS:
        return rows
    added = sum(row.before == _NONE for row in rows)
    removed = sum(row.after == _NONE for row in rows)
    lookalikes = sum(LOOKALIKE in row.after for row in rows)
    after = (
        f"{_count_addresses(new):,} addresses; {added:,} entries added,"
        f" {len(rows) - added - removed:,} changed and"
        f" {removed:,} removed"
        + (f", of which {lookalikes:,} look like a known address" if lookalikes else "")
        + f". Only {MAX_ADDRESS_BOOK_ROWS} of {len(rows):,} changes are listed here. Read all of them on"
        " your node's page, or with `show --all-changes`, before you approve"
    )
    total = ChangeRow(
        "Address book",
        f"{_count_addresses(old):,} addresses",
        after,
        alarm=removed < len(rows),
    )
    return [total, *rows[:MAX_ADDRESS_BOOK_ROWS]]


def _count_addresses(book: AddressBook) -> int:
    return len(book.payees) + len(book.contracts)


def _describe_recipients(book: AddressBook, old: AddressBook) -> dict[tuple[str, str], str]:
    """Return the description of each address by name and chain."""
    return {(entry.name, entry.chain): _describe_recipient(entry, old) for entry in book.payees}


def _describe_recipient(recipient: NamedRecipient, old: AddressBook) -> str:
    """Describe a recipient, with a warning if its address resembles one in the `old` address book."""
    lookalike = old.find_lookalike(recipient.address)
    warning = f" ({LOOKALIKE} {lookalike.name}, whose address is {lookalike.address})" if lookalike else ""
    memo = f' with the memo "{recipient.memo}"' if recipient.memo else ""
    return f"{recipient.address} on {evm_networks.labelled_name(recipient.chain)}{warning}{memo}"


def _describe_contracts(book: AddressBook, old: AddressBook) -> dict[tuple[str, str], str]:
    """Return the description of each contract by name and chain. It has no text from a descriptor."""
    descriptions = {}
    for entry in book.contracts:
        descriptor = f"descriptor {entry.descriptor.hex()}" if entry.descriptor else "no descriptor"
        place = _describe_recipient(NamedRecipient(entry.name, entry.chain, entry.address), old)
        asset = f" and the underlying token {entry.asset}" if entry.asset else ""
        descriptions[entry.name, entry.chain] = f"{place}, with {descriptor}{asset}"
    return descriptions


def _describe_tokens(book: AddressBook) -> dict[tuple[str, str], str]:
    """Return the description of each token by label and chain."""
    descriptions = {}
    for token in book.tokens:
        description = f"{token.contract or _NATIVE}, {token.decimals} decimals"
        descriptions[f"{token.symbol} on {evm_networks.labelled_name(token.chain)}", token.chain] = (
            description
        )
    return descriptions


def _describe_tiers(policy: VaultPolicy) -> str:
    tiers = (
        f"{tier.approvals}"
        + f", and {tier.outside_approvals} by people outside the group," * bool(tier.outside_approvals)
        + f" for amounts above {format_amounts(tier.above, 'or')}"
        for tier in policy.spending
    )
    return "; ".join(tiers) or "the same as for any signature"


def _is_as_strict(
    new: Sequence[SpendingTier], old: Sequence[SpendingTier], number: Callable[[SpendingTier], int]
) -> bool:
    """Return whether no payment needs fewer approvals under the `new` spending tiers than under the `old`."""
    return all(
        any(
            number(new_tier) >= number(old_tier) and is_within(new_tier.above, old_tier.above)
            for new_tier in new
        )
        for old_tier in old
    )


_SETTING_LABELS = {
    "request_lifetime": "Request lifetime",
    "required_approvals": "Minimum approvals from the source group",
    "export_approvals": "Minimum approvals for a key export",
    "erase_grace": "Grace period before retired shares are erased",
    "erase_after_backup": "Nodes before 0.8.0 also keep old shares until the new ones are saved",
    "requester_votes": "The requester's own approval counts",
    "shared_nodes": "A node may be in several groups",
}


def format_duration(milliseconds: int) -> str:
    """Return a duration in the largest unit that states it exactly, such as "36 hours"."""
    unit, size = next((unit, size) for unit, size in _UNITS if milliseconds % size == 0)
    count = milliseconds // size
    return f"{count:,} {unit}{'s' * (count != 1)}"


def _format_value(value: Json, setting: str = "") -> str:
    if isinstance(value, list):
        return ", ".join(CREATOR_LABELS.get(str(each), str(each)) for each in value) or "nobody"
    if isinstance(value, int) and setting in ("request_lifetime", "erase_grace"):
        return format_duration(value)
    if value is None:
        return "none"
    return {True: "yes", False: "no"}[value] if isinstance(value, bool) else str(value)


def _is_looser(name: str, before: Json, after: Json) -> bool:
    """Return whether the changed value protects less. A setting that is not listed here counts as looser."""
    if name == "export_approvals" and None in (before, after):
        # This setting appears and disappears with the right to request an Export, which has its own row.
        return False
    if name == "erase_after_backup":
        return not after
    if not isinstance(before, int) or not isinstance(after, int):
        return True
    if name in ("required_approvals", "export_approvals"):
        return after < before
    # Approvals and retired shares stay usable for longer, or a node counts where it did not.
    return (
        name not in ("request_lifetime", "erase_grace", "shared_nodes", "requester_votes") or after > before
    )
