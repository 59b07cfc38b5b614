"""The rows that describe a Sign request: every effect of every payload, with its sender, network and fee."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from chains import evm_networks
from chains.addresses import evm_checksum_address
from chains.amounts import format_amounts
from chains.bitcoin.spend import BitcoinSpend
from chains.decoders.effects import (
    AllowanceEffect,
    Asset,
    ContractCallEffect,
    DetailEffect,
    Effect,
    Login,
    OperationEffect,
    OwnerChangeEffect,
    PaymentEffect,
    TextEffect,
    UnknownEffect,
    account_kind,
)
from chains.decoders.evm_contracts import native_coin
from wire.intents.intent import Intent
from wire.intents.payloads import DecodedPayload, DecodedTypedData, DecodedUserOperation, is_repeated
from wire.policy.address_book import AddressBook
from wire.policy.required_memos import explain_wrong_memo
from wire.policy.spending import total_spent
from wire.signing.own_addresses import list_own_moves
from wire.summaries.descriptions import Describer, find_described
from wire.summaries.effects import format_amount, format_operation, format_time, is_fee, is_fully_decoded
from wire.summaries.facts import NOT_IN_BOOK, CallDescription, Fact, FactSection
from wire.summaries.senders import THIS_VAULT, Origin, find_origin
from wire.summaries.transaction_expiry import validity_facts
from wire.summaries.undecoded import guessed_facts

RECIPIENT, SPENDER = "Recipient", "Spender"


def sign_sections(intent: Intent, book: AddressBook, requester: Fact) -> tuple[FactSection, ...]:
    """Return the sections of a Sign request. Raises `MPCError` for an invalid tweak.

    One payload gives one section. A batch starts with its totals and with the sender and network that all its
    payloads share, and continues with a section for each payload.
    """
    batch, payloads = intent.sign, intent.decoded_payloads
    if batch is None:
        return ()
    root = next(key for key in intent.expected if key.curve == batch.curve)
    described, describer = [], Describer(book)
    purpose = ", as gas" * bool(intent.gas_for)
    own = {
        evm_checksum_address(move.recipient): f"{THIS_VAULT}, address {move.index}{purpose}"
        for move in list_own_moves(intent)
    }
    for payload in payloads:
        origin = find_origin(batch, root, payload)
        descriptions = describer.describe_payload(payload, origin.address)
        validity = tuple(validity_facts(batch, payload, intent.not_before))
        labels = own | dict(_label_receiving_addresses(payload))
        described.append(_PayloadFacts(payload, origin, book, descriptions, labels, validity))
    effects = [effect for payload in payloads for effect in payload.effects]
    totals = list(_payment_total(effects, book))
    if len(described) == 1:
        (only,) = described
        return (FactSection("", (*totals, *only.actions(), *only.account(), *only.details(), requester)),)
    accounts = [each.account() for each in described]
    shared = accounts[0] if len(set(accounts)) == 1 else ()
    distinct = sum(not is_repeated(payload) for payload in payloads)
    count = Fact("Signs", f"{distinct} transactions or messages" if distinct > 1 else "1 transaction")
    return (
        FactSection("", (*totals, count, *shared, *_fee_total(effects, book), requester)),
        *(
            FactSection(
                f"{position} of {len(payloads)}",
                (*each.actions(), *(() if shared else account), *each.details()),
            )
            for position, (each, account) in enumerate(zip(described, accounts, strict=True), start=1)
        ),
    )


def _label_receiving_addresses(payload: DecodedPayload) -> Iterator[tuple[str, str]]:
    """Yield each receiving address of the vault that a PSBT pays, with its label."""
    if isinstance(payload, BitcoinSpend):
        for index, output in enumerate(payload.psbt.transaction.outputs):
            if (key := payload.returned[index]) and not payload.change[index]:
                label = f"{THIS_VAULT}, receiving address {key.path[-1]}, which may be a customer's"
                yield payload.address(output), label


def _payment_total(effects: Sequence[Effect], book: AddressBook) -> Iterator[Fact]:
    """Yield the sum of several payments, unless the request could also move funds in another way."""
    actions = [
        effect
        for effect in effects
        if not is_fee(effect) and not isinstance(effect, TextEffect | DetailEffect)
    ]
    is_only_payments = len(actions) > 1 and all(isinstance(action, PaymentEffect) for action in actions)
    if is_only_payments and (total := total_spent(actions, book)):
        yield Fact("Total", f"{format_amounts(total)} in {len(actions):,} payments", leads=True)


def _fee_total(effects: Sequence[Effect], book: AddressBook) -> Iterator[Fact]:
    if total := total_spent(filter(is_fee, effects), book):
        yield Fact("Maximum fees", format_amounts(total))


def _find_chain(effect: Effect) -> str:
    """Return the chain of an effect, or "" if it has none."""
    if isinstance(effect, PaymentEffect | AllowanceEffect):
        return effect.asset.chain
    return (
        effect.chain if isinstance(effect, ContractCallEffect | OperationEffect | OwnerChangeEffect) else ""
    )


@dataclass(frozen=True)
class _PayloadFacts:
    """The rows of one payload. `descriptions` are keyed by the position of the effect that they follow.

    `own` has the label of each recipient that was derived from the vault's key.
    """

    payload: DecodedPayload
    origin: Origin
    book: AddressBook
    descriptions: Mapping[int, Sequence[CallDescription]]
    own: Mapping[str, str]
    validity: Sequence[Fact]

    def actions(self) -> Iterator[Fact]:
        """Yield the rows of every effect except the fees, each call followed by its description."""
        described = find_described(self.payload.effects, self.descriptions)
        for position, effect in enumerate(self.payload.effects):
            yield from self._effect(effect, position in described)
            yield from (Fact("Description", description=each) for each in self.descriptions.get(position, ()))
        yield from guessed_facts(self.payload, self.book)

    def _effect(self, effect: Effect, is_described: bool) -> Iterator[Fact]:
        if isinstance(effect, TextEffect):
            yield from _login(effect.login)
            yield Fact("Memo" if effect.is_memo else "Text", "" if effect.text else "Empty", text=effect.text)
        elif isinstance(effect, DetailEffect):
            yield Fact(_capitalize(effect.label), address=effect.value)
        elif not is_fee(effect):
            first, *others = self._action(effect, is_described)
            yield from (replace(first, leads=True), *others)
            # Any contract can pose as a Safe, and then does something else than the rows above say.
            chain = _find_chain(effect)
            for safe in dict.fromkeys(effect.via):
                yield self._party(f"Through {account_kind(safe)}", chain, safe, must_be_known=bool(chain))

    def account(self) -> tuple[Fact, ...]:
        """Return the rows of the senders and the network."""
        chains = dict.fromkeys(filter(None, map(_find_chain, self.payload.effects)))
        # Typed data that no decoder knows has a network too.
        if isinstance(self.payload, DecodedTypedData) and "chainId" in self.payload.typed_data.domain:
            chains[evm_networks.evm_chain(self.payload.typed_data.domain["chainId"])] = None
        return *self.origin.senders, *(Fact("Network", evm_networks.labelled_name(each)) for each in chains)

    def details(self) -> Iterator[Fact]:
        """Yield the rows of the change, the fees and the nonce, and the content that was not decoded."""
        payload = self.payload
        if isinstance(payload, BitcoinSpend):
            for output, key in zip(payload.psbt.transaction.outputs, payload.change, strict=True):
                if key:
                    amount = format_amount(payload.coin, output.amount, self.book)
                    yield Fact("Change", f"{amount} back to this vault", payload.address(output))
        for fee in payload.effects:
            if isinstance(fee, PaymentEffect) and is_fee(fee):
                yield Fact("Maximum fee", format_amount(fee.asset, fee.amount, self.book))
                yield from self._other_account("Fee paid by", fee.asset.chain, fee.payer)
        if self.origin.nonce:
            yield self.origin.nonce
        yield from self.validity
        if all(map(is_fully_decoded, payload.effects)):
            return
        if isinstance(payload, BitcoinSpend | DecodedTypedData | DecodedUserOperation):
            yield Fact("Content", text=payload.text or "")
        else:
            yield Fact("Signed data", data=payload.data.hex())

    def _action(self, effect: Effect, is_described: bool) -> Iterator[Fact]:
        match effect:
            case PaymentEffect(asset, amount, to, payer, deadline):
                value = format_amount(asset, amount, self.book, short=True)
                yield Fact(
                    "Amount", f"At most {value}, as rent for a token account" if effect.rent else value
                )
                yield self._asset(asset)
                yield self._party(
                    RECIPIENT, asset.chain, to, asset.contract, effect.memos, must_be_known=True
                )
                yield from self._other_account("Paid from", asset.chain, payer)
                yield from _deadline(deadline)
            case AllowanceEffect(asset, amount, spender, more, owner, until, deadline):
                value = format_amount(asset, amount, self.book, short=True)
                yield Fact("Allowance", f"The spender may take {'an additional ' * more}{value}")
                yield self._asset(asset)
                yield self._party(SPENDER, asset.chain, spender, must_be_known=True)
                yield from self._other_account("Taken from", asset.chain, owner)
                yield Fact("Valid until", "No expiry" if until is None else format_time(until))
                yield from _deadline(deadline)
            case ContractCallEffect(chain, contract, selector, caller):
                callee, entry = ("Program", "Instruction") if chain == "Solana" else ("Contract", "Function")
                warning = "Known only from its description" if is_described else "Cannot be decoded"
                yield Fact("Action", f"{callee} call", warning=warning)
                yield self._party(callee, chain, contract, must_be_known=True)
                yield Fact(entry, f"0x{selector}")
                if effect.data and evm_networks.evm_chain_id(chain) is not None:
                    value = format_amount(native_coin(chain), effect.value, self.book)
                    yield Fact("Value", f"{value}, the amount above" if effect.value else value)
                yield from self._other_account("Called by", chain, caller)
            case OwnerChangeEffect(chain, safe, added, removed, threshold):
                yield Fact("Action", "Change who controls a Safe")
                yield self._party("Safe", chain, safe)
                if added:
                    yield self._party("New owner", chain, added, must_be_known=True)
                if removed:
                    yield self._party("Removed owner", chain, removed)
                if threshold is not None:
                    yield Fact("New threshold", str(threshold))
            case UnknownEffect(why):
                yield Fact("Action", _capitalize(why), warning="Cannot be decoded")
            case OperationEffect():
                yield from self._operation(effect)

    def _operation(self, operation: OperationEffect) -> Iterator[Fact]:
        chain, contract = operation.chain, operation.contract
        yield Fact("Action", _capitalize(format_operation(operation, self.book)))
        if listed := contract and self.book.find_contract(chain, contract):
            yield Fact("Contract", listed.name, contract)
        elif contract:
            yield Fact("Contract", address=contract, warning=f"{NOT_IN_BOOK}, so it may do something else")
        for party in operation.parties:
            row = self._party(_capitalize(party.role), chain, party.address, must_be_known=not party.own)
            yield replace(row, value="The same account") if party.own and not row.value else row
        yield from (Fact(_capitalize(label), address=value) for label, value in operation.details)
        yield from self._other_account("Account", chain, operation.account)

    def _asset(self, asset: Asset) -> Fact:
        if named := self.book.symbol_and_decimals(asset):
            return Fact("Asset", named[0], self.book.resolve_token(asset.chain, asset.contract))
        if not asset.contract:
            return Fact("Asset", "The network's native coin")
        return Fact("Asset", "Token" if asset.number is None else "NFT", asset.contract, NOT_IN_BOOK)

    def _party(
        self,
        label: str,
        chain: str,
        address: str,
        token: str = "",
        memos: tuple[str, ...] = (),
        *,
        must_be_known: bool = False,
    ) -> Fact:
        """Return the row of an address, with its name or else with the warning that applies to it."""
        recipient = self.book.find_recipient(chain, address, token, memos)
        if own := self.own.get(address):
            return Fact(label, f"{own} ({recipient.name})" if recipient else own, address)
        if recipient:
            return Fact(label, recipient.name + ", with the required memo" * bool(recipient.memo), address)
        if problem := explain_wrong_memo(self.book, chain, address, token, memos):
            return Fact(label, address=address, warning=f"Wrong memo: {problem}")
        if self.origin.is_sender(address):
            return Fact(label, THIS_VAULT, address)
        if contract := self.book.find_contract(chain, address):
            # A contract can be sent coins with a call, but funds that it does not expect are usually lost.
            is_paid = label == RECIPIENT and (bool(token) or not self._calls(address))
            return Fact(label, contract.name, address, "A contract, and not a listed recipient" * is_paid)
        if similar := self.book.find_lookalike(address):
            warning = f"{NOT_IN_BOOK}. It only resembles {similar.name}, whose address is {similar.address}"
            return Fact(label, address=address, warning=warning)
        return Fact(label, address=address, warning=NOT_IN_BOOK * must_be_known)

    def _calls(self, contract: str) -> bool:
        calls = (each for each in self.payload.effects if isinstance(each, ContractCallEffect) and each.value)
        return any(call.contract == contract for call in calls)

    def _other_account(self, label: str, chain: str, account: str) -> Iterator[Fact]:
        """Yield the row of the account that acts, unless that account is the sender."""
        if account and not self.origin.is_sender(account):
            yield self._party(label, chain, account)


def _capitalize(text: str) -> str:
    return f"{text[:1].upper()}{text[1:]}"


def _login(login: Login | None) -> Iterator[Fact]:
    if login:
        warning = "" if login.is_plain else "The message also names another site, or delegates rights"
        yield Fact("Action", f"Sign in to {login.origin}", warning=warning, leads=True)
        if not login.own:
            yield Fact("Sign in as", address=login.account, warning="Not the address of the signing key")


def _deadline(seconds: int | None) -> Iterator[Fact]:
    if seconds is not None:
        yield Fact("Submit by", format_time(seconds))
