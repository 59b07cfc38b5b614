"""The title of a request: one short line for page titles, list rows and e-mail subjects.

A title is decoded from the intent, so the requester's note never appears in it. Addresses are never
shortened, because an attacker can generate an address with the same first and last characters.
"""

from collections.abc import Iterator, Mapping, Sequence

from chains.addresses import evm_checksum_address
from chains.amounts import format_amounts
from chains.decoders.effects import (
    AllowanceEffect,
    ContractCallEffect,
    DetailEffect,
    Effect,
    Login,
    OperationEffect,
    OwnerChangeEffect,
    PaymentEffect,
    TextEffect,
    UnknownEffect,
)
from wire.intents import intent as intents
from wire.intents.intent import Intent
from wire.policy.address_book import AddressBook
from wire.policy.required_approvals import keeps_policy
from wire.policy.spending import total_spent
from wire.policy.vault_policy import VaultPolicy
from wire.signing.conflict_keys import evm_payments
from wire.signing.own_addresses import list_own_moves
from wire.summaries.documents import ROLE_NAMES, describe_history_change, verified_book
from wire.summaries.effects import format_amount, format_operation, is_fee

TYPE_TITLES: Mapping[str, str] = {
    intents.KEY_GEN: "Generate key",
    intents.KEY_GEN_FROM_KEY_GROUP: "Create shares for another group",
    intents.RECOVERY: "Recover Main group",
    intents.REFRESH: "Rotate key shares",
    intents.RESHARE: "Change holders",
    intents.SIGN: "Sign",
    intents.IMPORT: "Import private key",
    intents.EXPORT: "Export private key",
    intents.ROLE_CHANGE: "Change Main group",
    intents.POLICY_CHANGE: "Change vault policy",
    intents.ERASE: "Erase group shares",
}
# A title names the action that is most dangerous, so that harmless actions cannot cover it.
_BY_DANGER = (
    OwnerChangeEffect,
    UnknownEffect,
    ContractCallEffect,
    AllowanceEffect,
    OperationEffect,
    PaymentEffect,
    TextEffect,
)
_MAX_ASSETS = 2


def intent_title(intent: Intent, policy: VaultPolicy) -> str:
    """Return the title of a request, such as "Pay 1,500 USDC to Acme".

    It looks up one address in the address book, and those that are paid with different memos.
    """
    group = f"{ROLE_NAMES[intent.target.role]} group"
    match intent.type:
        case intents.SIGN:
            return _sign_title(intent, verified_book(intent, policy))
        case intents.KEY_GEN_FROM_KEY_GROUP:
            return f"Create shares for a {group}"
        case intents.REFRESH:
            return f"Rotate key shares of the {group}"
        case intents.POLICY_CHANGE if purpose := describe_history_change(intent):
            title = purpose + ", change vault policy" * (not keeps_policy(intent, policy))
            return title + " and lift the freeze" * bool(intent.lifts)
        case intents.POLICY_CHANGE if keeps_policy(intent, policy):
            return "Lift the freeze"
        case intents.POLICY_CHANGE if intent.lifts:
            return "Change vault policy and lift the freeze"
        case intents.ERASE:
            return f"Erase the shares of a {'former ' * (intent.target.role == 'main')}{group}"
    return TYPE_TITLES[intent.type]


def _sign_title(intent: Intent, book: AddressBook) -> str:
    actions = list(_list_actions(intent))
    payments = [action for action in actions if isinstance(action, PaymentEffect)]
    if not actions:
        return "Sign a transaction that pays only a fee"
    indexes = [move.index for move in list_own_moves(intent)]
    if indexes and len(total := total_spent(payments, book) or {}) == 1:
        if intent.gas_for:
            return f"Send {format_amounts(total)} as gas to {len(indexes)} of this vault's addresses"
        if len({*indexes}) == 1:
            return f"Move {format_amounts(total)} to this vault's address {indexes[0]}"
    if len(payments) == len(actions) > 1:
        return _payments_title(payments, book)
    if len(actions) == 1 and (nonce := _find_cancelled_nonce(intent, actions[0])) is not None:
        return f"Cancel or skip nonce {nonce} with an empty transaction"
    title = _action_title(min(actions, key=lambda action: _BY_DANGER.index(type(action))), book)
    more = len(actions) - 1
    return f"{title}, and {more:,} more action{'s' * (more > 1)}" if more else title


def _list_actions(intent: Intent) -> Iterator[Effect]:
    """Yield the intent's effects, without fees, details, and whatever only accompanies an action."""
    for payload in intent.decoded_payloads:
        effects = [
            effect
            for effect in payload.effects
            if not is_fee(effect) and not isinstance(effect, DetailEffect)
        ]
        yield from [effect for effect in effects if not _only_accompanies(effect)] or effects


def _only_accompanies(effect: Effect) -> bool:
    return isinstance(effect, TextEffect) or (isinstance(effect, OperationEffect) and effect.is_secondary)


def _find_cancelled_nonce(intent: Intent, action: Effect) -> int | None:
    """Return the nonce of an EVM transaction that sends nothing to its own sender, or else None."""
    if not isinstance(action, PaymentEffect) or action.amount or action.asset.contract or action.via:
        return None
    for _, transaction, account in evm_payments(intent):
        if not transaction.data and action.to == evm_checksum_address(account):
            return transaction.nonce
    return None


def _payments_title(payments: Sequence[PaymentEffect], book: AddressBook) -> str:
    recipients = _count_recipients(payments, book)
    to = _recipient_name(payments[0], book) if recipients == 1 else f"{recipients:,} recipients"
    total = total_spent(payments, book)
    if total is None or len(total) > _MAX_ASSETS:
        return f"Make {len(payments):,} payments to {to}"
    return f"Pay {format_amounts(total)} to {to}" + f" in {len(payments):,} payments" * (
        len(payments) > recipients
    )


def _count_recipients(payments: Sequence[PaymentEffect], book: AddressBook) -> int:
    """Count the addresses that are paid. An address that requires memos counts once for each memo."""
    by_address: dict[tuple[str, str], dict[tuple[str, ...], PaymentEffect]] = {}
    for payment in payments:
        by_address.setdefault((payment.asset.chain, payment.to), {})[payment.memos] = payment

    def requires_memo(payment: PaymentEffect) -> bool:
        listed = book.list_recipients_at(payment.asset.chain, payment.to, payment.asset.contract)
        return any(recipient.memo for recipient in listed)

    return sum(
        len(by_memos) if len(by_memos) > 1 and any(map(requires_memo, by_memos.values())) else 1
        for by_memos in by_address.values()
    )


def _action_title(action: Effect, book: AddressBook) -> str:
    match action:
        case PaymentEffect(asset, amount):
            return f"Pay {format_amount(asset, amount, book, short=True)} to {_recipient_name(action, book)}"
        case AllowanceEffect(asset, amount, spender, more):
            limit = f"{'an additional ' * more}{format_amount(asset, amount, book, short=True)}"
            return f"Allow {_name(asset.chain, spender, book)} to spend {limit}"
        case ContractCallEffect(chain, contract):
            listed = book.find_contract(chain, contract)
            name = listed.name if listed else _name(chain, contract, book)
            return f"Call {'program' if chain == 'Solana' else 'contract'} {name}"
        case OwnerChangeEffect(chain, safe):
            return f"Change who controls Safe {_name(chain, safe, book)}"
        case OperationEffect(chain, contract=contract):
            title = format_operation(action, book, short=True)
            listed = book.find_contract(chain, contract) if contract else None
            place = f" at {listed.name if listed else f'unlisted contract {contract}'}" if contract else ""
            others = action.other_parties
            party = f", with {others[0].role} {_name(chain, others[0].address, book)}" if others else ""
            return f"{title[:1].upper()}{title[1:]}{place}{party}"
        case TextEffect(is_memo=True):
            return "Sign a transaction that has only a memo"
        case TextEffect(login=Login(origin)):
            return f"Sign in to {origin}"
        case TextEffect() | DetailEffect():
            return "Sign a text message"
        case UnknownEffect():
            return "Sign data that cannot be decoded"


def _recipient_name(payment: PaymentEffect, book: AddressBook) -> str:
    return _name(payment.asset.chain, payment.to, book, payment.asset.contract, payment.memos)


def _name(chain: str, address: str, book: AddressBook, token: str = "", memos: tuple[str, ...] = ()) -> str:
    """Return the name of an address in the address book, or else the full address."""
    if recipient := book.find_recipient(chain, address, token, memos):
        return recipient.name
    if contract := book.find_contract(chain, address):
        return f"contract {contract.name}"
    if book.list_recipients_at(chain, address, token):
        return f"{address} without the required memo"
    return f"look-alike address {address}" if book.find_lookalike(address) else address
