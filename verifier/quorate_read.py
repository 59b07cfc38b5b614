"""The verifier's transaction decoder, which describes what a signature does from the signed bytes alone.

Copy this file beside quorate_verify.py, which uses it. It is written from the specifications that it cites
and shares no code with the decoder in Quorate's signer nodes, because two implementations that agree are less
likely to be wrong. Transactions do not contain token symbols or decimals, so these come from the vault's
policy and are never guessed. Nothing is omitted: whatever cannot be decoded is reported as unknown.
"""

from __future__ import annotations

import hashlib
import json
import re
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from fractions import Fraction
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING or __package__:
    from verifier import quorate_verify as public
else:
    import quorate_verify as public

# The recipient of fees. The amount of such a payment is the highest fee that can be charged.
NETWORK = "the network"


class DecodeError(Exception):
    """The bytes are not valid in the format that the decoder expects."""


def expect(condition: bool) -> None:
    """Raise `DecodeError` unless `condition` is true."""
    if not condition:
        raise DecodeError


# --- What a signature can do --------------------------------------------------------------------------------


@dataclass(frozen=True)
class Asset:
    """A native coin, a token, or an item of a collection (NFT).

    `contract` is the token's address, or empty for the chain's native coin. `number` is the id of an item.
    `unsure` means that the contract may be a collection, in which case the amount is an item id.
    """

    chain: str
    contract: str = ""
    symbol: str = ""
    decimals: int | None = None
    number: int | None = None
    unsure: bool = False


class SmartAccount(str):
    """The address in `via` of an ERC-4337 account. Any other address there is a Safe's."""


class Effect:
    """The base class for one thing that a signature does.

    `via` lists the Safes through whose transactions the effect is reached, outermost first.
    """

    via: tuple[str, ...] = ()


@dataclass(frozen=True)
class PaymentEffect(Effect):
    """A payment.

    An empty `payer` means the signing key, as do an empty `owner` and `caller` in the classes below.
    `deadline` is the Unix time in seconds by which the signature must be submitted, or None for no limit.
    `rent` marks the amount as an upper bound for the deposit in a new Solana token account. `memos` are the
    memos that the recipient gets with the payment.
    """

    asset: Asset
    amount: int
    to: str
    payer: str = ""
    deadline: int | None = None
    rent: bool = False
    via: tuple[str, ...] = ()
    memos: tuple[str, ...] = ()


@dataclass(frozen=True)
class AllowanceEffect(Effect):
    """An allowance that lets `spender` take an asset.

    `amount` is None for an unlimited allowance. With `more`, it is added to the existing allowance. `until`
    is the expiry in Unix seconds, or None for no expiry. `deadline` is as in `PaymentEffect`.
    """

    asset: Asset
    amount: int | None
    spender: str
    owner: str = ""
    more: bool = False
    until: int | None = None
    deadline: int | None = None
    via: tuple[str, ...] = ()


@dataclass(frozen=True)
class ContractCallEffect(Effect):
    """A contract call whose effect is unknown."""

    chain: str
    contract: str
    selector: str
    caller: str = ""
    via: tuple[str, ...] = ()
    data: bytes = b""
    value: int = 0


@dataclass(frozen=True)
class Party:
    """An account that gets funds or rights in an operation.

    `own` means that it is the signing key or the acting Safe. `receives` means that it gets the amount.
    """

    role: str
    address: str
    own: bool = False
    receives: bool = False


@dataclass(frozen=True)
class OperationEffect(Effect):
    """A known operation other than a payment, such as staking.

    `asset` and `amount` are None if the signed bytes do not state them. `outgoing` means that the amount
    leaves the account whoever the parties are. `contract` must be in the address book, because it only
    appears to follow a standard. `details` are labelled values that need no check.
    """

    chain: str
    action: str
    asset: Asset | None = None
    amount: int | None = None
    parties: tuple[Party, ...] = ()
    outgoing: bool = False
    contract: str = ""
    details: tuple[tuple[str, str], ...] = ()
    account: str = ""
    via: tuple[str, ...] = ()
    data: bytes = b""
    value: int = 0


@dataclass(frozen=True)
class DetailEffect(Effect):
    """A signed detail that moves nothing."""

    label: str
    value: str
    via: tuple[str, ...] = ()


@dataclass(frozen=True)
class OwnerChangeEffect(Effect):
    """A change of a Safe's owners. `threshold` is None if the threshold does not change."""

    chain: str
    safe: str
    added: str
    removed: str
    threshold: int | None
    via: tuple[str, ...] = ()


@dataclass(frozen=True)
class TextEffect(Effect):
    """A human-readable text that is signed.

    `is_memo` means that it is part of a transaction. `login` is the origin and account of an ERC-4361
    message.
    """

    text: str
    is_memo: bool = False
    login: str = ""


@dataclass(frozen=True)
class UnknownEffect(Effect):
    """Something that cannot be decoded. `takeover` means that it may give away control of a Safe."""

    why: str
    takeover: bool = False
    via: tuple[str, ...] = ()


# The display name and native coin of EVM chains, by chain id (github.com/ethereum-lists/chains, MIT).
CHAINS = {
    "chain 1": ("Ethereum", "ETH"),
    "chain 10": ("OP Mainnet", "ETH"),
    "chain 56": ("BNB Smart Chain", "BNB"),
    "chain 100": ("Gnosis", "xDAI"),
    "chain 137": ("Polygon", "POL"),
    "chain 8453": ("Base", "ETH"),
    "chain 42161": ("Arbitrum One", "ETH"),
    "chain 43114": ("Avalanche", "AVAX"),
}
# An entry of the address book takes the place of the coin of one of these networks.
NAMEABLE_CHAINS = {
    "chain 80094": ("Berachain", "BERA"),
    "chain 81457": ("Blast", "ETH"),
    "chain 42220": ("Celo", "CELO"),
    "chain 57073": ("Ink", "ETH"),
    "chain 59144": ("Linea", "ETH"),
    "chain 5000": ("Mantle", "MNT"),
    "chain 143": ("Monad", "MON"),
    "chain 534352": ("Scroll", "ETH"),
    "chain 146": ("Sonic", "S"),
    "chain 130": ("Unichain", "ETH"),
    "chain 480": ("World Chain", "ETH"),
    "chain 324": ("ZKsync Era", "ETH"),
}
TEST_CHAIN_IDS = {
    "testETH": "300 1301 1337 4801 17000 31337 59141 84532 421614 534351 560048 763373 11155111 11155420"
    " 168587773",
    "testAVAX": "43113",
    "testBERA": "80069",
    "testBNB": "97",
    "testCELO": "11142220",
    "testMNT": "5003",
    "testMON": "10143",
    "testPOL": "80002",
    "testS": "57054",
    "testxDAI": "10200",
}
NAMEABLE_COINS = {chain: coin for chain, (_, coin) in NAMEABLE_CHAINS.items()} | {
    f"chain {number}": coin for coin, numbers in TEST_CHAIN_IDS.items() for number in numbers.split()
}


def chain_name(chain: str) -> str:
    """Return the display name of a chain."""
    return (CHAINS.get(chain) or NAMEABLE_CHAINS.get(chain) or (chain,))[0]


@dataclass(frozen=True)
class Book:
    """The address book in the vault's policy.

    All mappings are keyed by (chain, address). `recipients` gives a recipient's name, `tokens` gives a
    token's symbol and decimals, and `contracts` gives a contract's entry.
    """

    recipients: Mapping[tuple[str, str], str]
    tokens: Mapping[tuple[str, str], tuple[str, int]]
    contracts: Mapping[tuple[str, str], Mapping[str, str]] = field(default_factory=dict)
    # The names of the recipients that require a memo, by that memo. `recipients` does not have them.
    memos: Mapping[tuple[str, str], Mapping[str, str]] = field(default_factory=dict)

    @classmethod
    def of(cls, policy: Mapping[str, Any]) -> Book:
        """Load the address book from a policy, and add the coins of `NAMEABLE_COINS`."""
        book = policy.get("book", {"payees": [], "tokens": []})
        payees, memos = dict[tuple[str, str], str](), dict[tuple[str, str], dict[str, str]]()
        for entry in book["payees"]:
            if "memo" in entry:
                memos.setdefault((entry["chain"], entry["address"]), {})[entry["memo"]] = entry["name"]
            else:
                payees[entry["chain"], entry["address"]] = entry["name"]
        tokens = {
            (entry["chain"], entry["contract"]): (entry["symbol"], entry["decimals"])
            for entry in book["tokens"]
        }
        # A coin never shares the symbol, and so the limits, of another asset in the address book.
        others = {
            symbol.lower()
            for (chain, contract), (symbol, _) in tokens.items()
            if contract or symbol.lower() not in ("eth", NAMEABLE_COINS.get(chain, "").lower())
        }
        for chain, coin in NAMEABLE_COINS.items():
            tokens.setdefault((chain, ""), (f"native {coin}" if coin.lower() in others else coin, 18))
        contracts = {(entry["chain"], entry["address"]): entry for entry in book.get("contracts", [])}
        return cls(payees, tokens, contracts, memos)

    def describe_address(self, chain: str, address: str, token: str = "", memos: Sequence[str] = ()) -> str:
        """Return the full address with its recipient's name, or with a warning if it only resembles a
        recipient.

        `token` is the contract of the token that is paid, which identifies a recipient's Solana token
        account.
        """
        owner, token = address, self.find_mint(token)
        if token and " " not in token and chain == "Solana" and address.startswith("token account "):
            owners = [each for listed_chain, each in (*self.recipients, *self.memos) if listed_chain == chain]
            # Deriving accounts is slow, so a long list is searched only for the address book's own tokens.
            if len(owners) <= 100 or (chain, token) in self.tokens:
                owner = next((each for each in owners if address[14:] in token_accounts(each, token)), "")
        if address.startswith("tb1") and (chain, owner) not in self.recipients:
            # On regtest, the address of the same script has another prefix and another checksum.
            same = (each for _, each in self.recipients if each[:-6] == f"bcrt{address[2:-6]}")
            owner = next(same, owner)
        if (chain, owner) in self.recipients:
            return f"{self.recipients[chain, owner]} ({address})"
        if (chain, owner) in self.memos:
            return describe_memo_address(address, self.memos[chain, owner], memos)
        if (chain, address) in self.contracts:
            return f"contract {self.contracts[chain, address]['name']} ({address})"
        name, listed_address = self.recipients_by_ends.get(address_ends(address), ("", address))
        warning = f" (WARNING: this address only resembles {name}, whose address is {listed_address})"
        return address + warning * (listed_address != address)

    @cached_property
    def recipients_by_ends(self) -> Mapping[tuple[str, str], tuple[str, str]]:
        """Return the name and address of a recipient by the characters of the address that users compare."""
        with_memo = {key: [*names.values()][-1] for key, names in self.memos.items()}
        contracts = {key: each["name"] for key, each in self.contracts.items()}
        return {
            address_ends(key[1]): (name, key[1])
            for key, name in {**contracts, **self.recipients, **with_memo}.items()
        }

    def find_mint(self, token: str) -> str:
        """Return the listed mint of a Solana transfer that names only its source account, or else `token`."""
        if not token.startswith("in account "):
            return token
        _, _, account, _, owner = token.split()
        mints = (mint for chain, mint in self.tokens if chain == "Solana")
        return next((mint for mint in mints if account in token_accounts(owner, mint)), token)

    def symbol_and_decimals(self, asset: Asset) -> tuple[str, int] | None:
        """Return the asset's symbol and decimals, or None if they are unknown."""
        if asset.number is not None:
            return None
        if asset.symbol:
            return asset.symbol, asset.decimals or 0
        token_info = self.tokens.get((asset.chain, self.find_mint(asset.contract)))
        return token_info if token_info and asset.decimals in (None, token_info[1]) else None


NO_BOOK = Book({}, {})


def describe_memo_address(address: str, names: Mapping[str, str], memos: Sequence[str]) -> str:
    """Describe an address whose recipients, given by their memos, each require exactly their own memo."""
    if len(memos) == 1 and memos[0] in names:
        return f'{names[memos[0]]} ({address}, memo "{memos[0]}")'
    (memo, name), *others = names.items()
    required = f'{name} requires the memo "{memo}"'
    if others:
        required = f"each of the {len(names):,} recipients at this address requires its memo"
    found = ("there is none", "this is another one", "there are several")[min(len(memos), 2)]
    return f"{address} (WARNING: {required}, but {found})"


def with_memos(effects: Sequence[Effect], others: Sequence[Effect] = ()) -> list[Effect]:
    """Return the effects with the memos among them and among `others` attached to every payment."""
    memos = tuple(each.text for each in (*effects, *others) if isinstance(each, TextEffect))
    return [replace(each, memos=memos) if isinstance(each, PaymentEffect) else each for each in effects]


def read_memo(memo: bytes, chain: str) -> list[Effect]:
    """Return the memo field of a Tron or Cosmos transaction as an effect, unless it is empty."""
    text = readable_text(memo, "none")
    if text is None:
        return [UnknownEffect(f"a memo on {chain} of {len(memo)} bytes that are not visible text")]
    return [TextEffect(text, is_memo=True)] if text else []


def address_ends(address: str) -> tuple[str, str]:
    """Return the characters that users compare: three after the common prefix, and the last three."""
    rest = re.sub("^(channel-[0-9]+/)?(0x|bc1.|[a-z]{2,20}1)?", "", address).lower()
    return rest[:3], rest[-3:]


def approvals_to_pay(
    policy: Mapping[str, Any], payloads: Sequence[DecodedPayload], number: str = "approvals"
) -> int:
    """Return the approvals that the policy's spending tiers require for these payloads together, or 0.

    `number` is the field of a tier that is asked for: "approvals" or "outside_approvals".
    """
    book, paid, unknown = Book.of(policy), dict[str, Fraction](), False
    for effect, signer in ((effect, payload.signer) for payload in payloads for effect in payload.effects):
        listed = CallCounter(policy.get("calls", []), book, effect, signer).count()
        for asset, amount in list_spending(effect, book) if listed is None else listed:
            token_info = book.symbol_and_decimals(asset) if asset else None
            if token_info is None or amount is None:
                unknown = True
                continue
            paid[token_info[0]] = paid.get(token_info[0], Fraction(0)) + Fraction(amount, 10 ** token_info[1])
    needed = 0
    for tier in policy.get("spending", []):
        above = {symbol: Fraction(amount) for symbol, amount in tier["above"].items()}
        if unknown or any(amount > above.get(symbol, 0) for symbol, amount in paid.items()):
            needed = max(needed, tier.get(number, 0))
    return needed


def list_spending(effect: Effect, book: Book) -> list[tuple[Asset | None, int | None]]:
    """Return the assets and amounts that an effect spends. None stands for anything."""
    if isinstance(effect, (PaymentEffect, AllowanceEffect)):
        return [(effect.asset, effect.amount)]
    if not isinstance(effect, OperationEffect):
        return [] if isinstance(effect, (TextEffect, DetailEffect)) else [(None, None)]
    others = [party for party in effect.parties if not party.own]
    addresses = [*effect.via, *(party.address for party in others)]
    if any((effect.chain, address) not in book.recipients for address in addresses) or (
        effect.contract and (effect.chain, effect.contract) not in book.contracts
    ):
        return [(None, None)]
    leaves = effect.outgoing or any(party.receives for party in others)
    return [(operation_asset(effect, book), effect.amount)] if leaves else []


def operation_asset(effect: OperationEffect, book: Book) -> Asset | None:
    """Return the asset of an operation's amount. The address book can name that of an ERC-4626 contract."""
    symbol = book.contracts.get((effect.chain, effect.contract), {}).get("asset", "")
    return effect.asset or find_asset(book, effect.chain, symbol)


def find_asset(book: Book, chain: str, symbol: str) -> Asset | None:
    """Return the coin or token that has this symbol on an EVM chain, or None."""
    if symbol and symbol == native_coin(chain).symbol:
        return native_coin(chain)
    found = (key for key, (name, _) in book.tokens.items() if key[0] == chain and name == symbol)
    return next((Asset(chain, contract) for _, contract in found), None)


def describe_operation(effect: OperationEffect, book: Book) -> str:
    """Describe an operation as a lower-case phrase."""
    chain, words, asset = effect.chain, [effect.action], operation_asset(effect, book)
    if effect.amount is not None:
        unnamed = f"{effect.amount:,} base units of the contract's underlying token"
        words.append(format_amount(asset, effect.amount, book) if asset else unnamed)
    if (chain, effect.contract) in book.contracts:
        words.append(f"at contract {book.contracts[chain, effect.contract]['name']} ({effect.contract})")
    elif effect.contract:
        words.append(f"at contract {effect.contract}")
        words.append("(WARNING: it is not in the address book, and may do something else)")
    words.append(f"on {chain_name(chain)}")
    if effect.account:
        words.append(f"from {book.describe_address(chain, effect.account)}")
    parts = [
        f"{party.role} {party.address} (the same account)"
        if party.own
        else f"{party.role} {book.describe_address(chain, party.address)}"
        for party in effect.parties
    ]
    parts += [f"{label} {value}" for label, value in effect.details]
    return " ".join(words) + (f", with {' and '.join(parts)}" if parts else "")


def say(effect: Effect, book: Book = NO_BOOK) -> str:
    """Describe an effect in one sentence, with exact amounts and full addresses."""
    phrase, chain, actor = describe_effect(effect, book), "", ""
    if isinstance(effect, (PaymentEffect, AllowanceEffect)):
        chain, actor = effect.asset.chain, effect.payer if isinstance(effect, PaymentEffect) else effect.owner
    elif isinstance(effect, (ContractCallEffect, OwnerChangeEffect)):
        chain, actor = effect.chain, effect.caller if isinstance(effect, ContractCallEffect) else effect.safe
    elif isinstance(effect, OperationEffect):
        chain, actor = effect.chain, effect.account
    elif isinstance(effect, UnknownEffect):
        actor = effect.why
    unnamed = [
        f"{'smart account' if isinstance(address, SmartAccount) else 'Safe'}"
        f" {book.describe_address(chain, address)}"
        for address in dict.fromkeys(effect.via)
        if address not in actor and not isinstance(effect, DetailEffect)
    ]
    if unnamed:
        phrase = f"through {', '.join(unnamed)}, {phrase}"
    return f"{phrase[0].upper()}{phrase[1:]}."


def describe_effect(effect: Effect, book: Book) -> str:
    """Describe an effect as a lower-case phrase, without the Safes that lead to it."""
    if isinstance(effect, PaymentEffect):
        chain = effect.asset.chain
        payer = f" from {book.describe_address(chain, effect.payer)}" if effect.payer else ""
        paid = format_amount(effect.asset, effect.amount, book)
        if effect.to == NETWORK:
            return f"pay a fee of at most {paid}{payer}"
        recipient = book.describe_address(chain, effect.to, effect.asset.contract, effect.memos)
        whom = f"{recipient} on {chain_name(chain)}{payer}"
        if effect.rent:
            return f"pay at most {paid} to {whom}, as rent for its token account"
        return f"pay {paid} to {whom}{describe_deadline(effect.deadline)}"
    if isinstance(effect, AllowanceEffect):
        chain = effect.asset.chain
        owner = f" from {book.describe_address(chain, effect.owner)}" if effect.owner else ""
        taken = ("an additional " if effect.more else "") + format_amount(effect.asset, effect.amount, book)
        long = "with no expiry" if effect.until is None else f"until {format_time(1000 * effect.until)}"
        whom = (
            f"{book.describe_address(chain, effect.spender)} to spend {taken} on {chain_name(chain)}{owner}"
        )
        return f"allow {whom}, {long}{describe_deadline(effect.deadline)}"
    if isinstance(effect, ContractCallEffect):
        caller = f" by {book.describe_address(effect.chain, effect.caller)}" if effect.caller else ""
        name = book.describe_address(effect.chain, effect.contract)
        if listed := book.contracts.get((effect.chain, effect.contract)):
            name = f"{listed['name']} ({effect.contract})"
        what = f"{name} on {chain_name(effect.chain)}{caller}"
        callee, entry = ("program", "instruction") if effect.chain == "Solana" else ("contract", "function")
        return f"call {callee} {what} ({entry} 0x{effect.selector}) with data that cannot be decoded"
    if isinstance(effect, OwnerChangeEffect):
        owners = {"add": effect.added, "remove": effect.removed}
        steps = [
            f"{verb} owner {book.describe_address(effect.chain, who)}" for verb, who in owners.items() if who
        ]
        if effect.threshold is not None:
            steps.append(f"set the threshold to {effect.threshold}")
        where = f"{book.describe_address(effect.chain, effect.safe)} on {chain_name(effect.chain)}"
        return f"CHANGE WHO CONTROLS Safe {where}: {' and '.join(steps)}"
    if isinstance(effect, OperationEffect):
        return describe_operation(effect, book)
    if isinstance(effect, DetailEffect):
        return f"include the {effect.label} {effect.value}"
    if isinstance(effect, UnknownEffect):
        return f"sign data that cannot be fully decoded: {effect.why}"
    if isinstance(effect, TextEffect) and effect.login:
        return f"sign in to {effect.login}"
    return "attach a memo" if isinstance(effect, TextEffect) and effect.is_memo else "sign a text message"


def describe_deadline(deadline: int | None) -> str:
    """Return the phrase for a submission deadline, or "" if there is none."""
    return "" if deadline is None else f" (if submitted by {format_time(1000 * deadline)})"


def format_amount(asset: Asset, amount: int | None, book: Book) -> str:
    """Format an `amount` of base units with the asset's symbol and decimals, as far as they are known."""
    token_info = book.symbol_and_decimals(asset)
    if token_info is not None:
        if amount is None or amount == 2**256 - 1:
            return f"an unlimited amount of {token_info[0]}"
        return f"{format_decimal(amount, token_info[1])} {token_info[0]}"
    if not asset.contract:
        return f"{format_decimal(amount or 0, asset.decimals or 0)} native coins"
    if amount is None:
        return f"all tokens of contract {asset.contract}"
    if asset.number is not None:
        return f"{amount:,} of NFT {asset.number} in collection {asset.contract}"
    if asset.decimals is not None:
        return f"{format_decimal(amount, asset.decimals)} of token {asset.contract}"
    if amount == 2**256 - 1:
        return f"an unlimited amount of token {asset.contract}"
    either = f" (or NFT {amount}, if the contract is an NFT collection)" if asset.unsure else ""
    return f"{amount:,} base units of token {asset.contract}{either}"


def format_decimal(amount: int, decimals: int) -> str:
    """Format an `amount` of base units as an exact decimal number with thousands separators."""
    digits = str(amount).rjust(decimals + 1, "0")
    point = len(digits) - decimals
    fraction = digits[point:].rstrip("0")
    return f"{int(digits[:point]):,}" + (f".{fraction}" if fraction else "")


# --- Ethereum's transactions --------------------------------------------------------------------------------


def split_rlp(data: bytes) -> list[tuple[bool, bytes]]:
    """Split `data` into RLP items (Yellow Paper, appendix B), each as (is a list, content).

    Only the shortest encoding of an item is accepted. With two encodings, one transaction could be displayed
    as another.
    """
    items, at = [], 0
    while at < len(data):
        first, at = data[at], at + 1
        is_list = first >= 0xC0
        if first < 0x80:
            items.append((False, bytes([first])))
            continue
        size = first - (0xC0 if is_list else 0x80)
        if size > 55:
            digits = data[at : at + size - 55]
            expect(len(digits) == size - 55 and digits[0] != 0)
            at, size = at + len(digits), int.from_bytes(digits, "big")
            expect(size > 55)
        content, at = data[at : at + size], at + size
        expect(len(content) == size and (is_list or size != 1 or content[0] >= 0x80))
        items.append((is_list, content))
    return items


class RlpReader:
    """A reader that consumes RLP items in order and checks the type of each."""

    def __init__(self, data: bytes) -> None:
        self.rest = split_rlp(data)

    def take(self, is_list: bool = False) -> bytes:
        """Return the next item's content. The item must be a list if `is_list` is set, else bytes."""
        expect(bool(self.rest) and self.rest[0][0] == is_list)
        return self.rest.pop(0)[1]

    def data(self, *sizes: int) -> bytes:
        """Return the next byte string, whose length must be one of `sizes`."""
        data = self.take()
        expect(len(data) in sizes)
        return data

    def number(self) -> int:
        digits = self.take()
        expect(len(digits) <= 32 and digits[:1] != b"\0")
        return int.from_bytes(digits, "big")

    def entries(self) -> list[bytes]:
        """Return the contents of the inner lists in the next item, which must be a list of lists."""
        entries = split_rlp(self.take(is_list=True))
        expect(all(is_list for is_list, _ in entries))
        return [content for _, content in entries]

    def hashes(self) -> list[bytes]:
        """Return the next item, which must be a list of 32-byte strings."""
        inner = RlpReader(self.take(is_list=True))
        return [inner.data(32) for _ in range(len(inner.rest))]

    def end(self) -> None:
        expect(not self.rest)


def decode_ethereum(message: bytes) -> Iterator[Effect]:
    """Yield the effects of an unsigned EVM transaction, with the fee last.

    This decodes legacy transactions with or without EIP-155, and types 1 to 4 (EIP-2930, 1559, 4844 and
    7702).
    """
    kind = message[0] if message[:1] in (b"\1", b"\2", b"\3", b"\4") else 0
    outer = RlpReader(message[1:] if kind else message)
    fields = RlpReader(outer.take(is_list=True))
    outer.end()
    chain_id = fields.number() if kind else None
    fields.number()  # nonce
    if kind >= 2:
        fields.number()  # the priority fee, which is included in the price
    price, gas = fields.number(), fields.number()
    to, value, data = fields.data(0, 20), fields.number(), fields.take()
    blobs, blob_price = [], 0
    delegates = []
    if kind:
        for entry in fields.entries():
            account = RlpReader(entry)
            account.data(20)
            account.hashes()
            account.end()
    if kind == 3:
        blob_price, blobs = fields.number(), fields.hashes()
    if kind == 4:
        for entry in fields.entries():
            authorization = RlpReader(entry)
            authorization.take()  # chain
            delegates.append(authorization.data(20))
            for _ in ("nonce", "parity", "r", "s"):
                authorization.take()
            authorization.end()
    if not kind and fields.rest:
        chain_id = fields.number()
        fields.data(0)
        fields.data(0)
    fields.end()

    chain = "any chain" if chain_id is None else f"chain {chain_id}"
    coin = native_coin(chain)
    if chain_id is None:
        yield UnknownEffect("the transaction has no chain id, so it is valid on every EVM chain (EIP-155)")
    if to:
        yield from decode_call(chain, "", 0, to, value, data)
    else:
        yield UnknownEffect(
            f"the deployment of a new contract on {chain_name(chain)}, with {len(data)} bytes of code"
        )
        if value:
            yield PaymentEffect(coin, value, "the new contract")
    for contract in delegates:
        delegate = public.ethereum_address(contract)
        yield UnknownEffect(
            f"an account on {chain_name(chain)} comes under the control of contract {delegate} (EIP-7702)"
        )
    if blobs:
        yield UnknownEffect(
            f"{len(blobs)} data blobs, of which the transaction contains only the hashes (EIP-4844)"
        )
    yield PaymentEffect(coin, gas * price + len(blobs) * 2**17 * blob_price, NETWORK)


def native_coin(chain: str) -> Asset:
    return Asset(chain, symbol=CHAINS.get(chain, ("", ""))[1], decimals=18)


# --- Calls of contracts -------------------------------------------------------------------------------------


def decode_call(chain: str, caller: str, depth: int, to: bytes, value: int, data: bytes) -> Iterator[Effect]:
    """Yield the effects of a call from `caller` to the address `to`.

    An empty `caller` is the signing key. `depth` is the number of Safes between the signing key and this
    call.
    """
    contract = public.ethereum_address(to)
    if data[:4].hex() in OPERATIONS and chain != "Tron":
        with suppress(DecodeError):
            yield from decode_operation(chain, caller, contract, value, data)
            return
    if value or not data:
        yield PaymentEffect(TRX if chain == "Tron" else native_coin(chain), value, contract, caller)
    if not data:
        return
    name, values, suffix = FUNCTIONS.get(data[:4].hex(), ""), None, b""
    with suppress(DecodeError):
        values, suffix = decode_abi(name, data[4:], MAX_SUFFIX) if name else (None, b"")
    if values is None:
        yield ContractCallEffect(chain, contract, data[:4].hex(), caller, data=data, value=value)
        yield from find_safe_dangers(chain, contract, depth, data)
    elif data[:4].hex() in SAFE_FUNCTIONS:
        yield from decode_safe_function(chain, contract, depth, name.partition("(")[0], values)
    else:
        yield from decode_token_call(Asset(chain, contract), caller, name.partition("(")[0], values)
    yield from describe_suffix(suffix)


def describe_suffix(suffix: bytes) -> list[Effect]:
    return [DetailEffect("call data suffix", suffix.hex())] if suffix else []


# The functions of WETH9 and ERC-4626, by selector.
OPERATIONS = {
    "d0e30db0": "deposit()",
    "2e1a7d4d": "withdraw(uint256)",
    "6e553f65": "deposit(uint256,address)",
    "94bf804d": "mint(uint256,address)",
    "b460af94": "withdraw(uint256,address,address)",
    "ba087652": "redeem(uint256,address,address)",
}
# The contracts that wrap the native coin of a chain.
WRAPPERS = {
    "chain 1": "c02aaa39b223fe8d0a0e5c4f27ead9083c756cc2",
    "chain 10": "4200000000000000000000000000000000000006",
    "chain 56": "bb4cdb9cbd36b01bd1cbaebf2de08d9173bc095c",
    "chain 100": "e91d153e0b41518a2ce8dd3d7944fa863463a97d",
    "chain 137": "0d500b1d8e8ef31e21c99d1db9a6444d3adf1270",
    "chain 8453": "4200000000000000000000000000000000000006",
    "chain 42161": "82af49447d8a07e3bd95bd0d56f35241523fbab1",
    "chain 43114": "b31f66aa3c1e785363f0875a1b74e27b85fd66c7",
}
MAX_SUFFIX = 256


def decode_operation(chain: str, caller: str, contract: str, value: int, data: bytes) -> list[Effect]:
    """Return the effects of a function in `OPERATIONS`. Raises `DecodeError`."""
    function = OPERATIONS[data[:4].hex()]
    values, suffix = decode_abi(function, data[4:], MAX_SUFFIX)
    expect((value > 0) == (function == "deposit()"))
    action, addresses = function.partition("(")[0], [public.ethereum_address(each) for each in values[1:]]
    roles, outgoing = ("receiver", "owner"), action in ("deposit", "mint")
    parties = tuple(Party(roles[at], each, each == caller, at == 0) for at, each in enumerate(addresses))
    # ERC-4626 counts deposits and withdrawals in a token that the call does not name.
    asset = None if parties and action in ("deposit", "withdraw") else Asset(chain, contract)
    if not parties and WRAPPERS.get(chain) == contract[2:].lower():
        action = "wrap" if value else "unwrap"
    if value or action == "unwrap":
        asset = native_coin(chain)
    effect = OperationEffect(chain, action, asset, value or values[0], parties, outgoing, contract)
    return [replace(effect, account=caller, data=data, value=value), *describe_suffix(suffix)]


def mark_signer(effects: Iterable[Effect], signer: str) -> list[Effect]:
    """Return the effects, in which each party with the address of the signing key is marked as own."""
    return [
        replace(
            each, parties=tuple(replace(one, own=one.own or one.address == signer) for one in each.parties)
        )
        if isinstance(each, OperationEffect)
        else each
        for each in effects
    ]


def find_safe_dangers(chain: str, account: str, depth: int, data: bytes) -> Iterator[Effect]:
    """Yield takeovers and owner changes in a call that is not fully decoded.

    Arguments are found as Solidity's old decoder finds them: at any offset, and without their unused bits.
    """
    name, rest = {**SAFE_FUNCTIONS, **DANGEROUS_FUNCTIONS}.get(data[:4].hex()), data[4:]
    if name is None:
        return
    function, _, types = name[:-1].partition("(")
    values: list[Any] = []
    for at, kind in enumerate(types.split(",")):
        word = rest[32 * at : 32 * at + 32].ljust(32, b"\0")
        number = int.from_bytes(word, "big")
        if kind != "bytes":
            values.append({"address": word[12:], "uint8": word[31]}.get(kind, number))
            continue
        last = number + 32 + int.from_bytes(rest[number : number + 32], "big")
        if last > len(rest):
            yield UnknownEffect(
                f"a malformed transaction may take over Safe {account} and all its assets", True
            )
            return
        values.append(rest[number + 32 : last])
    for effect in decode_safe_function(chain, account, depth, function, values):
        if isinstance(effect, OwnerChangeEffect) or (isinstance(effect, UnknownEffect) and effect.takeover):
            yield effect


def decode_safe_function(
    chain: str, account: str, depth: int, function: str, values: Sequence[Any]
) -> Iterator[Effect]:
    """Yield the effects of a function in `SAFE_FUNCTIONS` or `DANGEROUS_FUNCTIONS` on the Safe at
    `account`.
    """
    if function.startswith("exec"):
        # Modules pass only the first four arguments and get no gas refund.
        yield from decode_safe_transaction(chain, account, depth + 1, [*values, *[0] * (10 - len(values))])
        return
    if function in ("approveHash", "signMessage"):
        yield UnknownEffect(f"an approved hash may authorise any transaction of Safe {account}", True)
        return
    addresses = [public.ethereum_address(value) for value in values if isinstance(value, bytes)]
    if function in TAKEOVERS:
        yield UnknownEffect(
            f"{TAKEOVERS[function]} {addresses[0]} may take over Safe {account} and all its assets", True
        )
    elif function == "setGuard":
        if any(values[0]):
            yield UnknownEffect(f"guard {addresses[0]} may lock Safe {account} permanently", True)
    else:
        added = addresses[-1] if function in ("addOwnerWithThreshold", "swapOwner") else ""
        removed = addresses[1] if function in ("removeOwner", "swapOwner") else ""
        yield OwnerChangeEffect(
            chain, account, added, removed, None if function == "swapOwner" else values[-1]
        )


# The functions of a Safe that are decoded, by selector.
SAFE_FUNCTIONS = {
    "6a761202": "execTransaction(address,uint256,bytes,uint8,uint256,uint256,uint256,address,address,bytes)",
    "610b5925": "enableModule(address)",
    "f08a0323": "setFallbackHandler(address)",
    "7de7edef": "changeMasterCopy(address)",
    "d4d9bdcd": "approveHash(bytes32)",
    "85a5affe": "signMessage(bytes)",
    "0d582f13": "addOwnerWithThreshold(address,uint256)",
    "f8dc5dd9": "removeOwner(address,address,uint256)",
    "e318b52b": "swapOwner(address,address,address)",
    "694e80c3": "changeThreshold(uint256)",
}
# These functions are reported as unknown calls, and are only searched for takeovers and owner changes.
DANGEROUS_FUNCTIONS = {
    "e19a9dd9": "setGuard(address)",
    "468721a7": "execTransactionFromModule(address,uint256,bytes,uint8)",
    "5229073f": "execTransactionFromModuleReturnData(address,uint256,bytes,uint8)",
    "7bb37428": "executeUserOp(address,uint256,bytes,uint8)",
    "541d63c8": "executeUserOpWithErrorString(address,uint256,bytes,uint8)",
}
TAKEOVERS = {
    "enableModule": "module",
    "setFallbackHandler": "fallback handler",
    "changeMasterCopy": "implementation",
}
# The decoded functions of ERC-20, ERC-721, ERC-1155 and Safe, by selector (the first four bytes of the Keccak
# hash of the function's signature).
FUNCTIONS = {
    "a9059cbb": "transfer(address,uint256)",
    "23b872dd": "transferFrom(address,address,uint256)",
    "095ea7b3": "approve(address,uint256)",
    "39509351": "increaseAllowance(address,uint256)",
    "42842e0e": "safeTransferFrom(address,address,uint256)",
    "b88d4fde": "safeTransferFrom(address,address,uint256,bytes)",
    "f242432a": "safeTransferFrom(address,address,uint256,uint256,bytes)",
    "2eb2c2d6": "safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)",
    "a22cb465": "setApprovalForAll(address,bool)",
    "d505accf": "permit(address,address,uint256,uint256,uint8,bytes32,bytes32)",
    **SAFE_FUNCTIONS,
}
MULTI_SEND = "8d80ff0a"
# Safe's official MultiSend contracts: version 1.3.0 has two contracts at two addresses each, and 1.4.1 has
# two.
MULTI_SENDS = (
    *("a238cbeb142c10ef7ad8442c6d1f9e89e07e7761", "998739bfdaadde7c933b942a68053933098f9eda"),
    *("40a2accbd92bca938b02010e17a5b8929b49130d", "a1dabef33b3b82c7814b6d82a79e50f4ac44102b"),
    *("38869bf66a61cf6bdb996a6ae40d5853fd43b526", "9641d764fc13c8b624c04430c7356c1c7c8102e2"),
)
# The MultiSend contracts of version 1.5.0, which treat the zero address as the Safe itself.
NEW_MULTI_SENDS = ("218543288004cd07832472d464648173c77d7eb7", "a83c336b20401af773b6219ba5027174338d1836")
MAX_DEPTH = 4


def split_parameters(text: str) -> list[tuple[str, str]]:
    """Split the text between a signature's parentheses into each parameter's type and name.

    A parameter without a name is named by its position. The types of structs keep their members' names.
    """
    parts, depth = [""], 0
    for character in text:
        depth += {"(": 1, ")": -1}.get(character, 0)
        if character == "," and not depth:
            parts.append("")
        else:
            parts[-1] += character
    parameters = []
    for at, part in enumerate(parts if text.strip() else []):
        found = re.fullmatch(
            r"\s*(?:tuple\s*)?(\(.*\)|\w+)((?:\s*\[\d*\])*)\s*(?:(?:memory|calldata|payable)(?![\w$]))?\s*([\w$]*)\s*",
            part,
        )
        if found is None:
            raise DecodeError
        base = found[1] + "256" * (found[1] in ("int", "uint"))
        parameters.append((base + found[2].replace(" ", ""), found[3] or str(at)))
    return parameters


@cache
def abi_members(kind: str) -> list[tuple[str, str]]:
    """Return the members of a struct type, or of an array of structs. A signature counts as a struct."""
    return split_parameters(kind[kind.index("(") + 1 : kind.rindex(")")])


def canonical_type(kind: str) -> str:
    """Return a type or a signature without names, as selectors are computed from it."""
    if "(" not in kind:
        return kind
    members = ",".join(canonical_type(each) for each, _ in abi_members(kind))
    return f"{kind[: kind.index('(')].strip()}({members}){kind[kind.rindex(')') + 1 :].strip()}"


def is_dynamic(kind: str) -> bool:
    return re.search(r"\[\]|string|bytes(?!\d)", canonical_type(kind)) is not None


def decode_abi(function: str, data: bytes, MAX_SUFFIX: int = 0) -> tuple[list[Any], bytes]:
    """Decode the arguments of `function` by the Solidity ABI in strict mode, and return the rest of `data`.

    The results are 20-byte addresses, numbers, bytes, and lists for arrays and structs. Strict mode requires
    all dynamic values to follow the fixed words in order and without gaps. Raises `DecodeError`.
    """
    values, end = decode_abi_values([kind for kind, _ in abi_members(function)], data, 0)
    expect(len(data) - end <= MAX_SUFFIX)
    return values, data[end:]


def decode_abi_values(kinds: Sequence[str], data: bytes, start: int) -> tuple[list[Any], int]:
    """Decode the members of a struct or an array that begins at `start`, and return where it ends."""
    values, offsets, at = [], [], start
    for position, kind in enumerate(kinds):
        value, at = decode_abi_value("uint256" if is_dynamic(kind) else kind, data, at)
        values.append(value)
        offsets += [position] * is_dynamic(kind)
    for position in offsets:
        expect(values[position] == at - start)
        values[position], at = decode_abi_value(kinds[position], data, at)
    return values, at


def decode_abi_value(kind: str, data: bytes, at: int) -> tuple[Any, int]:
    """Decode the value that begins at `at`, and return where it ends."""
    if kind.endswith(")"):
        return decode_abi_values([each for each, _ in abi_members(kind)], data, at)
    word, end = data[at : at + 32], at + 32
    number = int.from_bytes(word, "big")
    expect(len(word) == 32)
    if kind.endswith("]"):
        element, _, length = kind[:-1].rpartition("[")
        count = int(length or number)
        expect(32 * count <= len(data) - at)
        return decode_abi_values([element] * count, data, at if length else end)
    if kind in ("bytes", "string"):
        last = end + (number + 31) // 32 * 32
        expect(last <= len(data) and not any(data[end + number : last]))
        return data[end : end + number], last
    if kind.startswith("bytes"):
        expect(not any(word[int(kind[5:]) :]))
        return word[: int(kind[5:])], end
    if kind.startswith("int"):
        number = int.from_bytes(word, "big", signed=True)
        expect(-(2 ** (int(kind[3:]) - 1)) <= number < 2 ** (int(kind[3:]) - 1))
        return number, end
    expect(number < 2 ** ({"address": 160, "bool": 1}.get(kind) or int(kind[4:])))
    return word[12:] if kind == "address" else number, end


def decode_token_call(asset: Asset, caller: str, function: str, values: Sequence[Any]) -> Iterator[Effect]:
    """Yield the effects of an ERC-20, ERC-721 or ERC-1155 function.

    In `transferFrom` and `approve`, the number may be a token amount or the id of an item in a collection.
    """
    chain, contract = asset.chain, asset.contract
    either = Asset(chain, contract, unsure=True)
    first = public.ethereum_address(values[0])
    if function == "transfer":
        yield PaymentEffect(asset, values[1], first, caller)
    elif function == "approve":
        yield AllowanceEffect(either, values[1], first, caller)
    elif function == "increaseAllowance":
        yield AllowanceEffect(asset, values[1], first, caller, more=True)
    elif function == "permit":
        spender = public.ethereum_address(values[1])
        yield AllowanceEffect(asset, values[2], spender, first, deadline=time_limit(values[3] or FOREVER))
    elif function == "setApprovalForAll":
        yield AllowanceEffect(asset, None if values[1] else 0, first, caller)
    else:
        to = public.ethereum_address(values[1])
        if function == "transferFrom":
            yield PaymentEffect(either, values[2], to, first)
            return
        # The arguments of a transfer of items are both accounts, the item id, the amount (ERC-1155 only), and
        # data for the recipient.
        data = values[-1] if len(values) > 3 else b""
        numbers, amounts = [values[2]], [values[3] if len(values) == 5 else 1]
        if function == "safeBatchTransferFrom":
            numbers, amounts = values[2], values[3]
        if len(numbers) != len(amounts):
            yield UnknownEffect(
                f"a batch transfer in NFT collection {contract} with different numbers of token ids and"
                " amounts"
            )
            return
        if not numbers:
            yield UnknownEffect(f"a batch transfer in NFT collection {contract} that transfers nothing")
        for at, number in enumerate(numbers):
            yield PaymentEffect(Asset(chain, contract, number=number), amounts[at], to, first)
        if data:
            yield UnknownEffect(f"{len(data)} bytes of data that are passed to {to} with the transfer")


def decode_safe_transaction(chain: str, account: str, depth: int, values: Sequence[Any]) -> Iterator[Effect]:
    """Yield the effects of a Safe's execTransaction, whose arguments are in `values`.

    The Safe makes either a call or a delegatecall. A delegatecall lets foreign code do anything with the
    Safe, so it is decoded only if its target is Safe's own MultiSend contract.
    """
    if depth > MAX_DEPTH:
        yield UnknownEffect(
            f"a transaction of Safe {account} that is nested too deeply in other transactions", True
        )
        return
    to, value, data, operation, _, _, gas_price, _, refund_to, _ = values
    steps = [(operation, to, value, data)]
    is_150 = to.hex() in NEW_MULTI_SENDS
    if operation and (is_150 or to.hex() in MULTI_SENDS) and data[:4].hex() == MULTI_SEND:
        with suppress(DecodeError):
            steps = split_multi_send(decode_abi("multiSend(bytes)", data[4:])[0][0])
    for kind, target, amount, content in steps:
        if is_150 and not any(target):
            target = bytes.fromhex(account[2:])
        code = public.ethereum_address(target)
        why = f"DELEGATECALL: the code of {code} may take over Safe {account} and all its assets"
        why += (
            f" ({f'function 0x{content[:4].hex()}' if content else 'no call data'}, on {chain_name(chain)})"
        )
        effects: Any = (
            [UnknownEffect(why, True)]
            if kind
            else decode_call(chain, account, depth, target, amount, content)
        )
        for effect in effects:
            yield replace(effect, via=(account, *effect.via))
    if not steps:
        yield UnknownEffect(f"a call of Safe {account} with an empty batch")
    if gas_price:
        recipient = (
            public.ethereum_address(refund_to) if any(refund_to) else "whoever submits the transaction"
        )
        yield UnknownEffect(f"Safe {account} pays {recipient} an unknown amount as a gas refund")


def split_multi_send(data: bytes) -> list[tuple[int, bytes, int, bytes]]:
    """Split the packed calls of a MultiSend into (operation, address, value, data)."""
    steps, at = [], 0
    while at < len(data):
        head = data[at : at + 85]
        end = at + 85 + int.from_bytes(head[53:], "big")
        expect(end <= len(data))
        steps.append((head[0], head[1:21], int.from_bytes(head[21:53], "big"), data[at + 85 : end]))
        at = end
    return steps


# --- Calls that a vault's policy lists ----------------------------------------------------------------------

Spending = list[tuple[Any, Any]]


@dataclass(frozen=True)
class CallCounter:
    """The amounts of a contract call according to the `calls` of a vault's policy."""

    entries: Sequence[Mapping[str, Any]]
    book: Book
    call: Any
    signer: str

    def count(self) -> Spending | None:
        """Return what the call spends, or None if the effect is not a call of a listed function."""
        call = self.call
        if not isinstance(call, (ContractCallEffect, OperationEffect)) or not self.find_entries(call.data):
            return None
        try:
            expect(all((call.chain, account) in self.book.recipients for account in call.via))
            amounts = self.count_data(call.data, 0)
        except DecodeError:
            return [(None, None)]
        # A payment reports the value of an unknown call.
        return amounts + [(native_coin(call.chain), call.value)] * (
            isinstance(call, OperationEffect) and call.value > 0
        )

    def find_entries(self, data: bytes) -> list[Mapping[str, Any]]:
        name = self.book.contracts.get((self.call.chain, self.call.contract), {}).get("name")
        return [
            each
            for each in self.entries
            if each["contract"] == name
            and public.keccak256(canonical_type(each["function"]).encode())[:4] == data[:4]
        ]

    def count_data(self, data: bytes, depth: int) -> Spending:
        """Return the amounts by the first entry whose conditions hold. Raises `DecodeError` if none does."""
        for entry in self.find_entries(data) if depth <= 4 else ():
            with suppress(DecodeError):
                expect(entry["payable"] or not self.call.value)
                function = entry["function"].strip()
                values, _ = decode_abi(function, data[4:], MAX_SUFFIX * entry["suffix"])
                return self.count_value(function, values, entry["arguments"], (function, values), depth)
        raise DecodeError

    def count_value(
        self, kind: str, value: Any, condition: Any, root: tuple[str, Any], depth: int
    ) -> Spending:
        """Return the amounts in an argument. `root` has the function and all its arguments."""
        if condition == "any":
            return []
        if kind.endswith("]"):
            parts = [(kind[: kind.rindex("[")], each, condition) for each in value]
        elif kind.endswith(")"):
            expect(isinstance(condition, dict))
            parts = [
                (each, value[at], condition.get(name)) for at, (each, name) in enumerate(abi_members(kind))
            ]
        else:
            expect(isinstance(condition, str))
            return self.count_leaf(kind, value, condition, root, depth)
        return [amount for part in parts for amount in self.count_value(*part, root, depth)]

    def count_leaf(
        self, kind: str, value: Any, condition: str, root: tuple[str, Any], depth: int
    ) -> Spending:
        call, book, word = self.call, self.book, condition.rpartition(" ")[2]
        if condition == "call":
            return self.count_data(value, depth + 1)
        if condition.startswith("amount in "):
            if condition.count(" ") == 2:
                asset = find_asset(book, call.chain, word)
            else:
                asset = Asset(call.chain, public.ethereum_address(find_argument(*root, word)))
            expect(asset is not None and book.symbol_and_decimals(asset) is not None)
            return [(asset, value)] if value else []
        if condition in ("vault", "recipient", "token"):
            address = public.ethereum_address(value)
            account = call.caller if isinstance(call, ContractCallEffect) else call.account
            is_own = address in (self.signer, account)
            is_listed = (call.chain, address) in (book.tokens if condition == "token" else book.recipients)
            expect({"vault": is_own, "recipient": is_own or is_listed, "token": is_listed}[condition])
        elif isinstance(value, bytes):
            expect(word.lower() == "0x" + value.hex())
        else:
            number = int(word == "true") if kind == "bool" else int(word)
            holds = {"equals": value == number, "at most": value <= number, "at least": value >= number}
            expect(holds.get(condition.rpartition(" ")[0], False))
        return []


def find_argument(kind: str, value: Any, path: str) -> Any:
    """Return the argument at a path of names, in which 0 is the first element of an array."""
    for step in path.split("."):
        is_array = kind.endswith("]")
        members = [(kind[: kind.rindex("[")], "0")] if is_array else abi_members(kind)
        names = [name for _, name in members]
        expect(step in names and len(value) > 0)
        kind, value = members[names.index(step)][0], value[names.index(step)]
    return value


# --- Descriptors of contracts (ERC-7730) --------------------------------------------------------------------


def describe_call(effect: Effect, book: Book, descriptors: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the function and raw arguments of a call whose contract has a descriptor, or no lines.

    `descriptors` has the documents by their hash. Only their function signatures are used, not their labels.
    """
    if not isinstance(effect, (ContractCallEffect, OperationEffect)) or not effect.data:
        return []
    contract = book.contracts.get((effect.chain, effect.contract), {})
    if "descriptor" not in contract:
        return []
    source = f"The descriptor of {contract['name']} (hash {contract['descriptor']})"
    if contract["descriptor"] not in descriptors:
        return [f"{source} is not in this file. Call data: 0x{effect.data.hex()}"]
    for function in list_functions(descriptors[contract["descriptor"]]):
        with suppress(DecodeError, ValueError, RecursionError):
            signature = canonical_type(function)
            expect(public.keccak256(signature.encode())[:4] == effect.data[:4])
            values, rest = decode_abi(function, effect.data[4:], len(effect.data))
            arguments = [
                *list_arguments("", function, values),
                *[f"trailing bytes: 0x{rest.hex()}"] * bool(rest),
            ]
            heading = f"{source} names the function {signature}, which does not prove what it does."
            return [heading, *(f"  {argument}" for argument in arguments)]
    return [f"{source} does not match the call data: 0x{effect.data.hex()}"]


def list_functions(documents: Sequence[str]) -> Iterator[str]:
    """Yield the signatures of the functions in the descriptors' ABIs, and then those of their formats."""

    def parameters(entries: Sequence[Mapping[str, Any]]) -> str:
        return f"({','.join(map(parameter, entries))})"

    def parameter(entry: Mapping[str, Any]) -> str:
        kind = entry["type"]
        if kind.startswith("tuple"):
            kind = parameters(entry["components"]) + kind.removeprefix("tuple")
        return f"{kind} {entry.get('name') or ''}"

    for text in documents:
        # Nodes have validated the documents. One that is malformed nevertheless describes nothing.
        with suppress(ValueError, KeyError, TypeError, AttributeError, RecursionError):
            document = json.loads(text)
            abi = document["context"]["contract"].get("abi")
            entries = (
                [each for each in abi if each.get("type") == "function"] if isinstance(abi, list) else []
            )
            functions = [each["name"] + parameters(each.get("inputs", [])) for each in entries]
            functions += [
                " ".join(key.split()) for key in (document.get("display") or {}).get("formats") or {}
            ]
            yield from (
                each for each in functions if re.fullmatch(r"[\w$ ]+\([\w$ ,()\[\]]*\) ?", each, re.A)
            )


def list_arguments(path: str, kind: str, value: Any) -> Iterator[str]:
    """Yield a line for each elementary value in an argument, named by its path."""
    if kind.endswith("]"):
        yield from [f"{path}: empty"] * (not value)
        for at, each in enumerate(value):
            yield from list_arguments(f"{path}[{at}]", kind[: kind.rindex("[")], each)
    elif kind.rstrip().endswith(")"):
        for at, (member, name) in enumerate(abi_members(kind)):
            yield from list_arguments(f"{path}.{name}".lstrip("."), member, value[at])
    elif kind == "address":
        yield f"{path}: {public.ethereum_address(value)}"
    elif kind == "string":
        yield f"{path}: {quote_text(value.decode(errors='backslashreplace'))}"
    elif kind == "bool":
        yield f"{path}: {'true' if value else 'false'}"
    else:
        yield f"{path}: {f'0x{value.hex()}' if isinstance(value, bytes) else value}"


# --- User operations (ERC-4337) -----------------------------------------------------------------------------

ENTRY_POINT_7 = "0x0000000071727De22E5E9d8BAf0edAc6f37da032"
ENTRY_POINT_8 = "0x4337084D9E255Ff0702461CF8895CE9E3b5Ff108"
PACKED_OPERATION = (
    "PackedUserOperation(address sender,uint256 nonce,bytes initCode,bytes callData,bytes32 accountGasLimits,"
    "uint256 preVerificationGas,bytes32 gasFees,bytes paymasterAndData)"
)
# The functions with which accounts make calls: those of the reference accounts, and that of ERC-7579.
ACCOUNT_FUNCTIONS = {
    "b61d27f6": "execute(address,uint256,bytes)",
    "47e1da2a": "executeBatch(address[],uint256[],bytes[])",
    "34fcd5be": "executeBatch((address,uint256,bytes)[])",
    "e9ae5c53": "execute(bytes32,bytes)",
}


def parse_user_operation(data: bytes) -> tuple[str, dict[str, Any], bytes]:
    """Return the chain, the packed fields and the signed bytes of a user operation. Raises `DecodeError`.

    Only hashed fields are read and displayed, so other fields cannot mislead.
    """

    def number(value: Any, size: int) -> bytes:
        return (int(value, 16) if str(value).startswith("0x") else int(value)).to_bytes(size, "big")

    def joined(*names: str) -> bytes:
        return b"".join(
            number(fields[name], 16) if "Gas" in name else bytes.fromhex(fields.get(name, "0x")[2:])
            for name in names
        )

    try:
        document = public.parse_json(data.decode(), "user operation")
        fields = {name: value for name, value in document["userOperation"].items() if value is not None}
        if fields.get("factory", "").ljust(42, "0") == "0x7702".ljust(42, "0"):
            fields["factory"] = fields["eip7702Auth"]["address"]
        chain, entry_point = number(document["chainId"], 32), bytes.fromhex(document["entryPoint"][2:])
        sponsor = ("paymaster", "paymasterVerificationGasLimit", "paymasterPostOpGasLimit", "paymasterData")
        words = {
            "sender": joined("sender").rjust(32, b"\0"),
            "nonce": number(fields["nonce"], 32),
            "initCode": joined("factory", "factoryData"),
            "callData": joined("callData"),
            "accountGasLimits": joined("verificationGasLimit", "callGasLimit"),
            "preVerificationGas": number(fields["preVerificationGas"], 32),
            "gasFees": joined("maxPriorityFeePerGas", "maxFeePerGas"),
            "paymasterAndData": joined(*sponsor) if "paymaster" in fields else b"",
        }
    except (ValueError, KeyError, TypeError, AttributeError, OverflowError, public.Fault):
        raise DecodeError from None
    keccak, address = public.keccak256, public.ethereum_address(entry_point)
    expect(address in (ENTRY_POINT_7, ENTRY_POINT_8) and len(joined("sender")) == 20)
    hashed = b"".join(
        keccak(each) if name.endswith(("Code", "Data")) else each for name, each in words.items()
    )
    signed = keccak(hashed) + bytes(12) + entry_point + chain
    if address == ENTRY_POINT_8:
        kind = b"EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)"
        domain = keccak(kind) + keccak(b"ERC4337") + keccak(b"1") + chain + bytes(12) + entry_point
        signed = b"\x19\x01" + keccak(domain) + keccak(keccak(PACKED_OPERATION.encode()) + hashed)
    if (document.get("signAs") or ("personal" if address == ENTRY_POINT_7 else "hash")) == "personal":
        signed = ETHEREUM_TEXT + b"32" + keccak(signed)
    packed: dict[str, Any] = {**words, "sender": public.ethereum_address(joined("sender"))}
    packed.update({name: int.from_bytes(words[name], "big") for name in ("nonce", "preVerificationGas")})
    return f"chain {int.from_bytes(chain, 'big')}", packed, signed


def decode_user_operation(chain: str, packed: Mapping[str, Any], signer: str) -> Iterator[Effect]:
    """Yield the effects of a packed user operation, with the fee last."""
    sender, code, sponsor = packed["sender"], packed["initCode"], packed["paymasterAndData"]
    account = "" if sender == signer else sender
    via = (SmartAccount(sender),) if account else ()
    takeover = f"may take over account {sender} and all its assets"
    if len(code) > 20 and not account:
        yield UnknownEffect(f"an initialisation call {takeover}", True)
    elif code:
        first = public.ethereum_address(code[:20].ljust(20, b"\0"))
        yield DetailEffect("account factory" if account else "EIP-7702 delegate", first)
    itself, data = bytes.fromhex(sender[2:]), packed["callData"]
    calls: list[list[Any]] = [[itself, 0, data]] if data else []
    suffix = b""
    with suppress(DecodeError):
        calls, suffix = list_account_calls(data)
    effects: list[Any] = []
    if not calls:
        effects.append(UnknownEffect(f"a user operation of account {sender} that makes no call"))
    for target, value, content in calls:
        if content and target in (itself, bytes(20)):
            why = f"a DELEGATECALL or a call of the account's own functions {takeover}"
            call = ContractCallEffect(chain, sender, content[:4].hex(), account, data=content)
            effects += [UnknownEffect(why, True), call]
        else:
            effects += decode_call(chain, account, 1, target, value, content)
    yield from (replace(each, via=(*via, *each.via)) for each in effects)
    yield from describe_suffix(suffix)
    if sponsor:
        paymaster = public.ethereum_address(sponsor[:20].ljust(20, b"\0"))
        yield OperationEffect(chain, "use the paymaster", contract=paymaster, account=account, via=via)
    limits = packed["accountGasLimits"][:16], packed["accountGasLimits"][16:], sponsor[20:36], sponsor[36:52]
    gas = packed["preVerificationGas"] + sum(int.from_bytes(each, "big") for each in limits)
    price = int.from_bytes(packed["gasFees"][16:], "big")
    yield PaymentEffect(native_coin(chain), gas * price, NETWORK, account, via=via)


def list_account_calls(data: bytes) -> tuple[list[list[Any]], bytes]:
    """Return the target, value and data of each call that an account makes, and the call data's suffix."""
    expect(data[:4].hex() in ACCOUNT_FUNCTIONS)
    function = ACCOUNT_FUNCTIONS[data[:4].hex()]
    values, suffix = decode_abi(function, data[4:], MAX_SUFFIX)
    if function == "execute(bytes32,bytes)":
        mode, execution = values
        # The first byte is 0 for one call and 1 for a batch. The second says whether failed calls revert.
        expect(max(mode[:2]) <= 1 and not any(mode[2:]) and (mode[0] or len(execution) >= 52))
        if mode[0]:
            return decode_abi(ACCOUNT_FUNCTIONS["34fcd5be"], execution)[0][0], suffix
        return [[execution[:20], int.from_bytes(execution[20:52], "big"), execution[52:]]], suffix
    if function.startswith("executeBatch(address"):
        targets, amounts, contents = values
        expect(len(contents) == len(targets) and len(amounts) in (0, len(targets)))
        return [
            [each, amounts[at] if amounts else 0, contents[at]] for at, each in enumerate(targets)
        ], suffix
    return values[0] if len(values) == 1 else [values], suffix


# --- Typed data of Ethereum (EIP-712) -----------------------------------------------------------------------

DOMAIN_TYPES = {
    "name": "string",
    "version": "string",
    "chainId": "uint256",
    "verifyingContract": "address",
    "salt": "bytes32",
}
ATOM = re.compile(r"address|bool|string|bytes([1-9]|[12][0-9]|3[0-2])?|u?int([1-9][0-9]{0,2})")
MAX_STRUCTS, MAX_NESTED = 32, 16


@dataclass(frozen=True)
class TypedData:
    """Parsed EIP-712 typed data.

    `signed` holds the bytes whose Keccak hash is signed. `kind` is the encodeType text of the message, which
    names all of its fields. `lines` lists the whole content for display.
    """

    signed: bytes
    domain: Mapping[str, Any]
    kind: str
    message: Mapping[str, Any]
    lines: Sequence[str]


def parse_typed_data(data: bytes) -> TypedData:
    """Parse and hash typed data in the JSON form that wallets receive. Raises `DecodeError`.

    A value that the types do not declare is rejected, because it would be displayed but not signed.
    """
    try:
        document = public.parse_json(data.decode(), "typed data")
    except (UnicodeDecodeError, public.Fault):
        raise DecodeError from None
    expect(isinstance(document, dict) and set(document) == {"types", "domain", "primaryType", "message"})
    types, domain, primary = document["types"], document["domain"], document["primaryType"]
    expect(isinstance(types, dict) and isinstance(domain, dict) and len(types) <= MAX_STRUCTS)
    domain_fields = [{"name": name, "type": kind} for name, kind in DOMAIN_TYPES.items() if name in domain]
    structs = StructTypes({"EIP712Domain": domain_fields, **types})
    expect(all(DOMAIN_TYPES.get(name) == kind for name, kind in structs.fields["EIP712Domain"].items()))
    expect(isinstance(primary, str) and primary != "EIP712Domain" and primary in structs.fields)
    shown_domain, domain_hash = structs.encode_value("", "EIP712Domain", domain, 0)
    message, message_hash = structs.encode_value("", primary, document["message"], 0)
    signed = b"\x19\x01" + domain_hash + message_hash
    return TypedData(signed, shown_domain, structs.encode_type(primary), message, structs.lines)


class StructTypes:
    """The struct types of an EIP-712 document, with their encoder.

    `fields` maps each struct to its field names and types. `lines` collects the encoded values for display.
    """

    def __init__(self, types: Mapping[str, Any]) -> None:
        self.lines: list[str] = []
        self.fields: dict[str, dict[str, str]] = {}
        self.hashes: dict[str, bytes] = {}
        name = re.compile(r"[A-Za-z_$][A-Za-z0-9_$]{0,63}")
        for struct, members in types.items():
            expect(name.fullmatch(struct) is not None and not is_atom(struct) and isinstance(members, list))
            fields = self.fields[struct] = {}
            for member in members:
                expect(isinstance(member, dict) and set(member) == {"name", "type"})
                field, kind = member["name"], member["type"]
                expect(isinstance(field, str) and isinstance(kind, str) and field not in fields)
                lists = re.fullmatch(r"[A-Za-z0-9_$]{1,64}(\[[0-9]{0,5}\]){0,8}", kind)
                expect(name.fullmatch(field) is not None and lists is not None)
                fields[field] = kind
        for fields in self.fields.values():
            for kind in fields.values():
                base = kind.partition("[")[0]
                expect(is_atom(base) or base in self.fields)

    def encode_type(self, struct: str) -> str:
        """Return encodeType of `struct`: its definition, then those of its dependencies by name."""
        needed, seen = [struct], {struct}
        for dependency in needed:
            bases = {kind.partition("[")[0] for kind in self.fields[dependency].values()}
            new = sorted(bases & set(self.fields) - seen)
            needed += new
            seen.update(new)
        parts = []
        for dependency in [struct, *sorted(seen - {struct})]:
            members = ",".join(f"{kind} {name}" for name, kind in self.fields[dependency].items())
            parts.append(f"{dependency}({members})")
        return "".join(parts)

    def encode_value(self, name: str, kind: str, json_value: Any, depth: int) -> tuple[Any, bytes]:
        """Validate a JSON value of type `kind`, and return it with its 32-byte encoding (encodeData)."""
        expect(depth <= MAX_NESTED)
        if kind.endswith("]"):
            inner, size = kind[: kind.rindex("[")], kind[kind.rindex("[") + 1 : -1]
            expect(isinstance(json_value, list) and (size == "" or int(size) == len(json_value)))
            self.add_line(depth, name, "" if json_value else "none")
            elements = [
                self.encode_value(str(at), inner, element, depth + 1)
                for at, element in enumerate(json_value, start=1)
            ]
            return [element for element, _ in elements], public.keccak256(
                b"".join(word for _, word in elements)
            )
        if kind not in self.fields:
            value, word, shown = encode_atom(kind, json_value)
            self.add_line(depth, name, shown)
            return value, word
        fields = self.fields[kind]
        self.add_line(depth, name or kind, "")
        expect(isinstance(json_value, dict))
        if (
            kind == "SafeTx"
            and "baseGas" in json_value
            and json_value.get("dataGas") == json_value["baseGas"]
        ):
            # safe-eth-py also includes baseGas under its older name.
            json_value = {name: value for name, value in json_value.items() if name != "dataGas"}
        expect(set(json_value) == set(fields))
        if kind not in self.hashes:
            self.hashes[kind] = public.keccak256(self.encode_type(kind).encode())
        values, words = {}, [self.hashes[kind]]
        for key, type in fields.items():
            values[key], word = self.encode_value(key, type, json_value[key], depth + 1)
            words.append(word)
        return values, public.keccak256(b"".join(words))

    def add_line(self, depth: int, name: str, shown: str) -> None:
        self.lines.append("  " * depth + (f"{name}: {shown}" if shown else f"{name}:"))


def is_atom(kind: str) -> bool:
    """Return whether `kind` is a built-in EIP-712 type rather than a struct or an array."""
    parts = ATOM.fullmatch(kind)
    return parts is not None and (parts[2] is None or (int(parts[2]) % 8 == 0 and int(parts[2]) <= 256))


def encode_atom(kind: str, value: Any) -> tuple[Any, bytes, str]:
    """Validate a JSON value of a built-in type, and return the value, its 32-byte encoding and its text."""
    if kind == "bool":
        expect(isinstance(value, bool))
        return value, bytes(31) + bytes([value]), str(value).lower()
    if kind == "string":
        expect(isinstance(value, str))
        try:
            hashed = public.keccak256(value.encode())
        except UnicodeEncodeError:
            raise DecodeError from None
        return value, hashed, quote_text(value)
    if "int" in kind:
        if isinstance(value, str):
            digits = re.fullmatch(r"-?[0-9]{1,78}|0x[0-9a-fA-F]{1,64}", value)
            expect(digits is not None)
            value = int(value, 16 if value.startswith("0x") else 10)
        bits = int(kind.partition("int")[2])
        low, high = (0, 2**bits) if kind[0] == "u" else (-(2 ** (bits - 1)), 2 ** (bits - 1))
        expect(type(value) is int and low <= value < high)
        return value, (value % 2**256).to_bytes(32, "big"), str(value)
    expect(isinstance(value, str) and re.fullmatch(r"0x([0-9a-fA-F]{2})*", value) is not None)
    data = bytes.fromhex(value[2:])
    if kind == "address":
        expect(len(data) == 20)
        address = public.ethereum_address(data)
        return address, bytes(12) + data, address
    if kind == "bytes":
        return data, public.keccak256(data), f"0x{data.hex()}"
    expect(len(data) == int(kind[5:]))
    return data, data + bytes(32 - len(data)), f"0x{data.hex()}"


def quote_text(text: str) -> str:
    """Quote `text` as a JSON string in which all invisible characters are escaped."""
    return "".join(
        character.encode("unicode_escape").decode()
        if not character.isprintable() or BLANK.match(character)
        else character
        for character in json.dumps(text, ensure_ascii=False)
    )


# The EIP-712 types that authorize a contract to act: ERC-2612, DAI's older permit, ERC-3009, Permit2 and
# Safe.
PERMIT = "Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)"
DAI_PERMIT = "Permit(address holder,address spender,uint256 nonce,uint256 expiry,bool allowed)"
AUTHORIZATION = (
    "WithAuthorization(address from,address to,uint256 value,uint256 validAfter,uint256 validBefore,"
    "bytes32 nonce)"
)
PERMIT2 = "0x000000000022D473030F116dDEE9F6B43aC78BA3"
ALLOWANCE = re.compile(
    r"Permit(Single\(PermitDetails|Batch\(PermitDetails\[\]) details,address spender,uint256 sigDeadline\)"
    r"PermitDetails\(address token,uint160 amount,uint48 expiration,uint48 nonce\)"
)
# Permit2's single-use permits, with or without witness fields for the spender's contract.
SIGNATURE_TRANSFER = re.compile(
    r"Permit(Batch)?(Witness)?TransferFrom\(TokenPermissions(\[\])? permitted,address spender,uint256 nonce,"
    r"uint256 deadline(,[^)]*)?\)(.*\))?TokenPermissions\(address token,uint256 amount\).*"
)
SAFE = re.compile(
    r"SafeTx\(address to,uint256 value,bytes data,uint8 operation,uint256 safeTxGas,uint256 (data|base)Gas,"
    r"uint256 gasPrice,address gasToken,address refundReceiver,uint256 nonce\)"
)


def decode_typed_data(typed_data: TypedData, signer: str) -> Iterator[Effect]:
    """Yield the effects that signed typed data authorizes. `signer` is the address of the signing key.

    The domain's name is free text, so only its contract and chain identify what the signature is for.
    """
    kind, message = typed_data.kind, typed_data.message
    chain = f"chain {typed_data.domain['chainId']}" if "chainId" in typed_data.domain else "any chain"
    contract = typed_data.domain.get("verifyingContract", "")
    effects: list[Effect] = []

    def owner(address: str) -> str:
        return "" if address == signer else address

    if kind == PERMIT:
        # Some tokens treat a deadline of 0 as no deadline.
        by, until = owner(message["owner"]), time_limit(message["deadline"] or FOREVER)
        asset = Asset(chain, contract)
        effects.append(AllowanceEffect(asset, message["value"], message["spender"], by, deadline=until))
    elif kind == DAI_PERMIT:
        by, until = owner(message["holder"]), time_limit(message["expiry"] or FOREVER)
        amount = 2**256 - 1 if message["allowed"] else 0
        effects.append(
            AllowanceEffect(Asset(chain, contract), amount, message["spender"], by, deadline=until)
        )
    elif kind in (f"Transfer{AUTHORIZATION}", f"Receive{AUTHORIZATION}"):
        by, until = owner(message["from"]), time_limit(message["validBefore"])
        effects.append(PaymentEffect(Asset(chain, contract), message["value"], message["to"], by, until))
    elif contract == PERMIT2 and ALLOWANCE.fullmatch(kind):
        for entry in as_list(message["details"]):
            amount = 2**256 - 1 if entry["amount"] == 2**160 - 1 else entry["amount"]
            # An expiration of 0 means the block in which the permit is used, which may be any block up to the
            # deadline.
            asset, until = (
                Asset(chain, entry["token"]),
                time_limit(entry["expiration"] or message["sigDeadline"]),
            )
            deadline = time_limit(message["sigDeadline"])
            effects.append(AllowanceEffect(asset, amount, message["spender"], until=until, deadline=deadline))
    elif contract == PERMIT2 and SIGNATURE_TRANSFER.fullmatch(kind):
        for entry in as_list(message["permitted"]):
            asset, until = Asset(chain, entry["token"]), time_limit(message["deadline"])
            effects.append(AllowanceEffect(asset, entry["amount"], message["spender"], until=until))
        if more := list(message)[4:]:
            effects.append(
                UnknownEffect(
                    f"the conditions that {message['spender']} must meet in return ({', '.join(more)})"
                )
            )
    elif contract == ENTRY_POINT_8 and kind == PACKED_OPERATION:
        effects += decode_user_operation(chain, message, signer)
    elif contract and SAFE.fullmatch(kind):
        accounts = {name: bytes.fromhex(message[name][2:]) for name in ("to", "gasToken", "refundReceiver")}
        effects += decode_safe_transaction(chain, contract, 1, list({**message, **accounts}.values()))
    if not effects or not contract:
        where = f"{contract or 'any contract'} on {chain_name(chain)}"
        values = [*message.values()]
        name, hides = kind.partition("(")[0], ""
        if len(values) == 1 and isinstance(values[0], bytes):
            if len(values[0]) == 32:
                hides = ", with a 32-byte value that may be a digest"
            elif name == "SafeMessage" and readable_text(values[0], "none") is None:
                hides = f", with {len(values[0])} bytes that may authorise any transaction"
        yield UnknownEffect(f"typed data ({name}) for {where}{hides}", bool(hides))
        # This is an ERC-4337 operation. Without the second condition, a string could pass as the Safe's
        # address.
        if name == "SafeOp" and re.search(r"[(,]address safe[,)]", kind[: kind.index(")") + 1]):
            data = message.get("callData")
            yield from find_safe_dangers(chain, message["safe"], 0, data) if isinstance(data, bytes) else ()
        return
    if "chainId" not in typed_data.domain:
        yield UnknownEffect("the typed data has no chain id, so its signature is valid on every chain")
    yield from effects


def as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


# This is the year 10000, which counts as no limit.
FOREVER = 253_402_300_800


def time_limit(seconds: int) -> int | None:
    """Return a Unix time limit, or None if it is so far away that it is no limit."""
    return seconds if seconds < FOREVER else None


# --- Solana's messages --------------------------------------------------------------------------------------

SOL = Asset("Solana", symbol="SOL", decimals=9)
SYSTEM_PROGRAM = "1" * 32
BUDGET_PROGRAM = "ComputeBudget111111111111111111111111111111"
TOKEN_PROGRAMS = (
    "TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA",
    "TokenzQdBNbLqP5VEhdkAS6EPFLC1PHnBqCXEpPxuEb",
)
ACCOUNT_PROGRAM = "ATokenGPvbdGVxr1b2hvZbsiqW5xWH25efTNsLJA8knL"
STAKE_PROGRAM = "Stake11111111111111111111111111111111111111"
MEMO_PROGRAMS = (
    "Memo1UhkJRfHyvLMcVucJwxXeuD728EqVDDwQDxFMNo",
    "MemoSq4gqABAXKb96qnH8TysNcWxMyWCqXgDLGmfcHr",
    "Memo4c2pN8afCj432Lb7RMVKi9PbQnnW7ewFFaV3oAH",
)
# The highest rent deposit of a new account of each token program, in lamports: for 165 and for 256 bytes.
DEPOSITS = dict(zip(TOKEN_PROGRAMS, (2_039_280, 2_672_640), strict=True))
# The stake program's instructions by number, data size and number of accounts. Each has an action, and the
# role or label of its second account.
STAKE_INSTRUCTIONS = {
    (2, 4, 6): ("delegate stake", "validator"),
    (3, 12, 3): ("split off", "new stake account"),
    (4, 12, 5): ("withdraw", "receiver"),
    (5, 4, 3): ("deactivate stake", ""),
    (7, 4, 5): ("merge stake", "closed stake account"),
}
# The forms without sysvar accounts, each with the form that it stands for.
SHORT_STAKE_FORMS = {(2, 4, 3): (2, 4, 6), (4, 12, 3): (4, 12, 5), (5, 4, 2): (5, 4, 3), (7, 4, 3): (7, 4, 5)}


def token_accounts(owner: str, token: str) -> list[str]:
    """Return the owner's associated token accounts for `token`, one for each token program."""
    return [token_account(owner, program, token) for program in TOKEN_PROGRAMS]


@cache
def token_account(owner: str, program: str, token: str) -> str:
    """Return the address of an associated token account (spl.solana.com/associated-token-account).

    The address is the first candidate hash that is not a point on the curve.
    """
    seeds = b"".join(map(decode_solana_key, (owner, program, token)))
    end = decode_solana_key(ACCOUNT_PROGRAM) + b"ProgramDerivedAddress"
    for number in range(255, -1, -1):
        candidate = hashlib.sha256(seeds + bytes([number]) + end).digest()
        try:
            public.ED25519.decode(candidate, "")
        except public.Fault:
            return public.base58(candidate)
    raise DecodeError


def decode_solana_key(address: str) -> bytes:
    """Decode a Base58 Solana address to 32 bytes."""
    number = 0
    for character in address:
        number = 58 * number + "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz".index(character)
    return number.to_bytes(32, "big")


class SolanaReader:
    """A byte reader for Solana messages.

    Sizes are compact-u16: seven bits in each byte, lowest bits first, in the shortest form only.
    """

    def __init__(self, data: bytes) -> None:
        self.data = data

    def take(self, size: int) -> bytes:
        taken, self.data = self.data[:size], self.data[size:]
        expect(len(taken) == size)
        return taken

    def size(self) -> int:
        size = 0
        for place in range(3):
            byte = self.take(1)[0]
            size += (byte & 127) << 7 * place
            if byte < 128:
                expect(byte > 0 or place == 0)
                return size
        raise DecodeError

    def sized(self) -> bytes:
        """Read a size and then that many bytes."""
        return self.take(self.size())

    def end(self) -> None:
        expect(not self.data)


def parse_solana_v1(
    rest: SolanaReader, size: int, signers: int
) -> tuple[list[str], list[tuple[int, bytes, bytes]], int]:
    """Parse a version 1 message (SIMD-0385) into accounts, instructions and the priority fee in lamports.

    The size limit includes the signatures, which follow the message.
    """
    expect(64 * signers + size <= 4096 and signers <= 12)
    mask = int.from_bytes(rest.take(4), "little")
    rest.take(32)
    number, accounts = rest.take(2)
    expect(mask < 32 and mask & 3 in (0, 3) and number <= 64 and accounts <= 64)
    keys = [public.base58(rest.take(32)) for _ in range(accounts)]
    expect(len(set(keys)) == accounts)
    settings = rest.take(4 * bin(mask).count("1"))
    heads = [rest.take(4) for _ in range(number)]
    steps = [(head[0], rest.take(head[1]), rest.take(head[2] + 256 * head[3])) for head in heads]
    return keys, steps, int.from_bytes(settings[:8], "little") if mask & 3 else 0


@dataclass(frozen=True)
class SolanaStep:
    """An instruction. `places` are the positions of its accounts among the message's `keys`.

    The keys from `first_passive` on neither sign nor can be written to.
    """

    program: str
    places: bytes
    data: bytes
    keys: Sequence[str]
    first_passive: int
    signers: int

    def address(self, at: int) -> str:
        return self.keys[self.places[at]]

    def payer(self, at: int) -> str:
        """Return the address of an account, or "" if it is the only signer."""
        return self.address(at) if self.places[at] or self.signers > 1 else ""

    def party(self, role: str, at: int, receives: bool = True) -> Party:
        return Party(role, self.address(at), not self.payer(at), receives)

    def is_transfer(self, start: bytes, size: int, accounts: int) -> bool:
        """Return whether the step has this form. Further accounts must be references of Solana Pay."""
        are_references = all(place >= self.first_passive for place in self.places[accounts:])
        return (
            self.data.startswith(start)
            and len(self.data) == size
            and len(self.places) >= accounts
            and are_references
        )

    def references(self, first: int) -> list[Effect]:
        return [DetailEffect("payment reference", self.keys[place]) for place in self.places[first:]]

    @property
    def creates_token_account(self) -> bool:
        """Return whether the accounts are a payer, a new token account, its owner and mint, and programs."""
        is_creation = self.program == ACCOUNT_PROGRAM and self.data in (b"", b"\0", b"\1")
        return is_creation and len(self.places) == 6 and self.address(5) in TOKEN_PROGRAMS


def decode_solana_steps(steps: Sequence[SolanaStep]) -> Iterator[Effect]:
    """Yield the effects of a message's instructions, apart from those for its nonce and its fee."""
    created = {
        token_account(step.address(2), step.address(5), step.address(3)): (step.address(2), step.address(3))
        for step in steps
        if step.creates_token_account
    }
    rest = list(steps)
    while rest:
        step = rest.pop(0)
        effects: list[Effect] = []
        if step.program == SYSTEM_PROGRAM and step.is_transfer(b"\2\0\0\0", 12, 2):
            amount = from_little(step.data[4:])
            effects = [PaymentEffect(SOL, amount, step.address(1), step.payer(0)), *step.references(2)]
        elif step.program in TOKEN_PROGRAMS or step.creates_token_account:
            effects = decode_token_step(step, created)
        elif step.program in MEMO_PROGRAMS and (text := readable_text(step.data, "none")) is not None:
            effects = [TextEffect(text, is_memo=True)]
        elif step.program == STAKE_PROGRAM:
            effects = decode_stake_step(step)
        elif rest and (effects := decode_new_account(step, rest[0])):
            rest.pop(0)
        yield from effects or [ContractCallEffect("Solana", step.program, step.data[:8].hex())]


def decode_token_step(step: SolanaStep, created: Mapping[str, tuple[str, str]]) -> list[Effect]:
    """Return the effects of a token instruction, or none if it is unknown.

    `created` has the owner and the mint of each token account that the message creates. Only the chain knows
    those of other accounts.
    """
    if step.creates_token_account:
        rent, owner = DEPOSITS[step.address(5)], step.party("owner", 2)
        if not owner.own:
            return [PaymentEffect(SOL, rent, owner.address, step.payer(0), rent=True)]
        action = "create a token account for a rent of at most"
        return [OperationEffect("Solana", action, SOL, rent, (owner,), outgoing=True, account=step.payer(0))]
    if step.program == TOKEN_PROGRAMS[1] and step.is_transfer(b"\x1a\1", 19, 4):
        # TransferCheckedWithFee is TransferChecked, followed by the part of the amount that is withheld.
        checked: list[Any] = decode_token_step(replace(step, data=b"\x0c" + step.data[2:11]), created)
        fee = format_decimal(from_little(step.data[11:]), step.data[10])
        return [checked[0], DetailEffect("withheld transfer fee", fee), *checked[1:]]
    # TransferChecked has a source, a mint, a destination and an authority. Transfer lacks the mint.
    if step.is_transfer(b"\x0c", 10, 4):
        asset, count = Asset("Solana", step.address(1), decimals=step.data[9]), 4
    elif step.is_transfer(b"\3", 9, 3):
        mints = [created[step.address(at)][1] for at in (1, 0) if step.address(at) in created]
        asset, count = Asset("Solana", [*mints, f"in account {step.address(0)} of {step.address(2)}"][0]), 3
    elif step.data == b"\x09" and len(step.places) == 3:
        action, details = (
            "close a token account and pay out all of its SOL",
            (("token account", step.address(0)),),
        )
        parties = (step.party("receiver", 1),)
        return [OperationEffect("Solana", action, parties=parties, details=details, account=step.payer(2))]
    else:
        return []
    account = step.address(count - 2)
    to = created[account][0] if account in created else f"token account {account}"
    return [
        PaymentEffect(asset, from_little(step.data[1:9]), to, step.payer(count - 1)),
        *step.references(count),
    ]


def decode_stake_step(step: SolanaStep) -> list[Effect]:
    """Return the effect of an instruction for an existing stake account, or none if it is unknown."""
    form = from_little(step.data[:4]), len(step.data), len(step.places)
    form = SHORT_STAKE_FORMS.get(form, form)
    if form not in STAKE_INSTRUCTIONS:
        return []
    action, second = STAKE_INSTRUCTIONS[form]
    effect = OperationEffect(
        "Solana", action, details=(("stake account", step.address(0)),), account=step.payer(-1)
    )
    if action == "merge stake":
        # Idle stake goes to the validator of the remaining account, which anybody may have prepared.
        remaining = step.party("remaining stake account", 0, receives=False)
        effect = replace(effect, parties=(remaining,), details=((second, step.address(1)),))
    elif second.endswith("account"):
        effect = replace(effect, details=(*effect.details, (second, step.address(1))))
    elif second:
        effect = replace(effect, parties=(step.party(second, 1, receives=second == "receiver"),))
    return [replace(effect, asset=SOL, amount=from_little(step.data[4:])) if step.data[4:] else effect]


def decode_new_account(create: SolanaStep, setup: SolanaStep) -> list[Effect]:
    """Return the effects of creating a stake or nonce account and at once setting it up."""
    data, count = create.data, len(create.places)
    is_plain = data[:4] == bytes(4) and (len(data), count) == (52, 2)
    has_seed = data[:4] == b"\3\0\0\0" and len(data) == 92 + from_little(data[36:44]) and count in (2, 3)
    size = {STAKE_PROGRAM: 200, SYSTEM_PROGRAM: 80}.get(setup.program)
    if create.program != SYSTEM_PROGRAM or not (is_plain or has_seed):
        return []
    if (from_little(data[-40:-32]), public.base58(data[-32:])) != (size, setup.program):
        return []
    lamports, account, payer = from_little(data[-48:-40]), create.address(1), create.payer(0)
    form = setup.data[:4], len(setup.data), len(setup.places)
    if setup.program == SYSTEM_PROGRAM:
        # InitializeNonceAccount has the authority, who can withdraw everything.
        authority = Party("nonce authority", public.base58(setup.data[4:36]), own=False, receives=True)
        effect = OperationEffect("Solana", "create a nonce account with", SOL, lamports, (authority,), True)
        effect = replace(effect, details=(("new nonce account", account),), account=payer)
        return [effect] if form == (b"\6\0\0\0", 36, 3) and setup.address(0) == account else []
    if form == (b"\3\0\0\0", 12, 3) and setup.address(1) == account:
        return [*[PaymentEffect(SOL, lamports, account, payer)] * (lamports > 0), *decode_stake_step(setup)]
    # Initialize has two authorities and a lockup, whose time and epoch must be zero.
    # The shorter form has no account for the rent sysvar.
    if (
        form not in ((bytes(4), 116, 1), (bytes(4), 116, 2))
        or setup.address(0) != account
        or setup.data[68:84] != bytes(16)
    ):
        return []
    roles = {"stake authority": 4, "withdraw authority": 36, "lockup custodian": 84}
    keys = {role: public.base58(setup.data[at : at + 32]) for role, at in roles.items()}
    parties = tuple(
        Party(role, key, own=not payer and key == create.address(0), receives=role == "withdraw authority")
        for role, key in keys.items()
        if (role, key) != ("lockup custodian", SYSTEM_PROGRAM)
    )
    details = (("new stake account", account),)
    return [OperationEffect("Solana", "stake", SOL, lamports, parties, True, details=details, account=payer)]


def decode_solana(message: bytes) -> Iterator[Effect]:
    """Yield the effects of a Solana message (legacy, version 0 or version 1), with the fee last."""
    version = message[0] if message[:1] in (b"\x80", b"\x81") else 0
    rest = SolanaReader(message[1:] if version else message)
    signers, signers_read, others_read = rest.take(3)
    tables, tip = list[tuple[bytes, bytes]](), None
    if version == 0x81:
        accounts, steps, tip = parse_solana_v1(rest, len(message), signers)
    else:
        # The size limit is for the whole transaction: the number of signatures, the signatures and the
        # message.
        expect(1 + 64 * signers + len(message) <= 1232)
        accounts = [public.base58(rest.take(32)) for _ in range(rest.size())]
        rest.take(32)  # the recent blockhash or a durable nonce
        steps = [(rest.take(1)[0], rest.sized(), rest.sized()) for _ in range(rest.size())]
        tables = [(rest.take(32), rest.sized() + rest.sized()) for _ in range(rest.size() if version else 0)]
    rest.end()
    expect(signers_read < signers <= len(accounts) - others_read)
    account_count = len(accounts) + sum(len(places) for _, places in tables)
    for program, account_indices, _ in steps:
        expect(0 < program < len(accounts) and all(place < account_count for place in account_indices))

    if tables:
        programs = ", ".join(dict.fromkeys(accounts[program] for program, _, _ in steps))
        why = (
            "the transaction uses accounts from Solana address lookup tables, which the message does not list"
        )
        yield UnknownEffect(f"{why}, and calls {programs}" if programs else why)
    units, unit_price = list[int](), list[int]()
    actions = []
    for at, (program, account_indices, data) in enumerate(steps):
        name = accounts[program]
        # The instructions set the heap size, the unit limit, the unit price and the size of loaded accounts.
        # The runtime reads the number and ignores both the rest of the data and the accounts.
        width = {1: 4, 2: 4, 3: 8, 4: 4}.get(data[0], 0) if data and name == BUDGET_PROGRAM else 0
        # The first instruction may advance a durable nonce, which replaces the recent blockhash.
        is_nonce = (at, name, data, len(account_indices)) == (0, SYSTEM_PROGRAM, b"\4\0\0\0", 3)
        if 0 < width < len(data):
            if data[0] in (2, 3):
                (units if data[0] == 2 else unit_price).append(int.from_bytes(data[1 : 1 + width], "little"))
        elif not (tables or is_nonce):
            actions.append(
                SolanaStep(name, account_indices, data, accounts, len(accounts) - others_read, signers)
            )
    yield from with_memos(list(decode_solana_steps(actions)))
    # The price is in micro-lamports for each compute unit, and there are at most 1.4 million units
    # (solana.com/docs/core/fees).
    unit_limit = min(max(units, default=1_400_000), 1_400_000)
    price = (unit_limit * max(unit_price, default=0) + 999_999) // 1_000_000
    if tip is not None:
        # Version 1 should ignore a price in an instruction, but not every runtime does.
        price = max(tip, price)
    yield PaymentEffect(SOL, 5000 * signers + price, NETWORK, "" if signers == 1 else accounts[0])


# --- Tron's transactions ------------------------------------------------------------------------------------

TRX = Asset("Tron", symbol="TRX", decimals=6)
# The Tron contract types that are decoded, by number and name, with their field layout
# (tronprotocol/protocol, Tron.proto).
TRON_TYPES = {(1, "TransferContract"): "bbn", (31, "TriggerSmartContract"): "bbnb"}


def parse_protobuf(data: bytes, kinds: str) -> list[Any]:
    """Parse a Protocol Buffers message strictly, and return its fields in the order of their numbers.

    `kinds` has one character for each field number, starting at 1: "n" for a number, "b" for bytes, "m" for
    repeated bytes, and "-" for a field that must be absent.
    """
    rest, last = data, 0
    values: list[Any] = [{"n": 0, "b": b"", "m": [], "-": None}[kind] for kind in kinds]

    def number() -> int:
        nonlocal rest
        value = 0
        for place in range(10):
            expect(bool(rest))
            byte, rest = rest[0], rest[1:]
            value += (byte & 127) << 7 * place
            if byte < 128:
                expect((byte > 0 or place == 0) and value < 2**63)
                return value
        raise DecodeError

    while rest:
        field, kind = divmod(number(), 8)
        expect(0 < field <= len(kinds))
        form = kinds[field - 1]
        expect(kind == {"n": 0, "b": 2, "m": 2, "-": -1}[form] and field > last - (form == "m"))
        value: Any = number()
        if kind == 2:
            expect(value <= len(rest))
            value, rest = rest[:value], rest[value:]
        values[field - 1], last = [*values[field - 1], value] if form == "m" else value, field
    return values


def decode_tron(message: bytes) -> Iterator[Effect]:
    """Yield the effects of a Tron transaction, with the fee last."""
    raw = parse_protobuf(message, "b--b---n-bb--n---n")
    number, wrapped, _, _, permission = parse_protobuf(raw[10], "nb--n")
    url, content = parse_protobuf(wrapped, "bb")
    expect(bool(re.fullmatch(rb"type\.googleapis\.com/protocol\.[A-Za-z0-9]{1,64}", url)))
    name, fields, payer = url.decode().rpartition(".")[2], [], ""
    expect(all((number == known[0]) == (name == known[1]) for known in TRON_TYPES))
    with suppress(DecodeError, KeyError):
        fields = parse_protobuf(content, TRON_TYPES[number, name])
    effects: list[Effect] = []
    if fields:
        owner, to, value, *rest = fields
        expect(all(len(each) == 21 and each[0] == 0x41 for each in (owner, to)))
        payer, data = public.base58check(owner), b"".join(rest)
        if value or not data:
            effects.append(PaymentEffect(TRX, value, public.base58check(to), payer))
        if data:
            effects += map(with_tron_addresses, decode_tron_call(payer, to[1:], data))
    else:
        effects.append(UnknownEffect(f"a transaction of type {name} on Tron, which may have fees of its own"))
    yield from with_memos([*effects, *read_memo(raw[9] or b"", "Tron")])
    # The bound adds bandwidth for each byte, including signature and result, the activation of a new account,
    # and the fee for a memo.
    fee = raw[17] + 1000 * (len(message) + 134) + 1_100_000 + 1_000_000 * bool(raw[9])
    # Every permission has up to five keys. Several signatures cost a fee, and each takes 67 bytes.
    signatures = 1_000_000 + 1000 * 4 * 67
    if permission:
        detail = "permission id", str(permission)
        use = OperationEffect(
            "Tron", "use a permission", parties=(Party("account", payer),), details=(detail,)
        )
        yield use if payer else DetailEffect(*detail)
    yield PaymentEffect(TRX, fee + signatures, NETWORK, payer)


def decode_tron_call(payer: str, contract: bytes, data: bytes) -> Iterator[Effect]:
    """Yield the effects of a call on Tron. An address argument of TRC-20 may keep its prefix 0x41."""
    name, cleaned = FUNCTIONS.get(data[:4].hex(), ""), bytearray(data)
    if name.partition("(")[0] in ("transfer", "transferFrom", "approve"):
        for at in range(4, 4 + 32 * name.count("address"), 32):
            if data[at : at + 12] == (0x41).to_bytes(12, "big"):
                cleaned[at + 11] = 0
    yield from decode_call("Tron", payer, 0, contract, 0, bytes(cleaned))


COSMOS_ACCOUNT = re.compile(b"[a-z]{1,20}1[qpzry9x8gf2tvdw0s3jn54khce6mua7l]{38,58}")
# The Cosmos messages that are decoded, by type URL. Each has its name in amino JSON, its protobuf layout and
# the names of its fields.
COSMOS_MESSAGES = {
    "/cosmos.bank.v1beta1.MsgSend": ("MsgSend", "bbm", "from_address to_address amount"),
    "/cosmos.staking.v1beta1.MsgDelegate": (
        "MsgDelegate",
        "bbb",
        "delegator_address validator_address amount",
    ),
    "/cosmos.staking.v1beta1.MsgUndelegate": (
        "MsgUndelegate",
        "bbb",
        "delegator_address validator_address amount",
    ),
    "/cosmos.staking.v1beta1.MsgBeginRedelegate": (
        "MsgBeginRedelegate",
        "bbbb",
        "delegator_address validator_src_address validator_dst_address amount",
    ),
    "/cosmos.distribution.v1beta1.MsgWithdrawDelegatorReward": (
        "MsgWithdrawDelegationReward",
        "bb",
        "delegator_address validator_address",
    ),
    "/ibc.applications.transfer.v1.MsgTransfer": (
        "MsgTransfer",
        "bbbbbbnb",
        "source_port source_channel token sender receiver timeout_height timeout_timestamp memo",
    ),
}
COSMOS_STAKING = {
    "MsgDelegate": "delegate",
    "MsgUndelegate": "undelegate",
    "MsgBeginRedelegate": "redelegate",
    "MsgWithdrawDelegationReward": "claim staking rewards",
}
# A message as both encodings give it: its type as it is signed, its name if it is known, and its fields. A
# coin is a list of its denomination and its amount.
CosmosMessage = tuple[bytes, str, Mapping[str, Any]]


def decode_cosmos(message: bytes) -> Iterator[Effect]:
    """Yield the effects of a Cosmos SignDoc (cosmos/tx/v1beta1/tx.proto), with the fees last."""
    body, auth, chain_id, _ = parse_protobuf(message, "bbbn")
    # The other fields are for unordered transactions, for extension options (1023 and 2047), and for a tip.
    steps, memo, *_ = parse_protobuf(body, "mbnnb".ljust(1022, "-") + "m".ljust(1024, "-") + "m")
    signers, fee, _ = parse_protobuf(auth, "mbb")
    fees, _, payer, granter = parse_protobuf(fee, "mnbb")
    expect(bool(signers))
    chain, messages = cosmos_chain(chain_id), [parse_cosmos_message(step) for step in steps]
    coins = [parse_protobuf(coin, "bb") for coin in fees]
    try:
        parse_protobuf(body, "mbn")
        parse_protobuf(auth, "mb")
    except DecodeError:
        yield UnknownEffect(f"a transaction on {chain} with options that are not supported")
    yield from cosmos_effects(chain, messages, memo, coins, granter or payer)


def parse_cosmos_message(step: bytes) -> CosmosMessage:
    """Parse a message that is packed in a protobuf Any."""
    url, content = parse_protobuf(step, "bb")
    with suppress(DecodeError, KeyError):
        name, layout, names = COSMOS_MESSAGES[url.decode("latin-1")]
        fields = dict(zip(names.split(), parse_protobuf(content, layout), strict=True))
        parse_protobuf(fields.get("timeout_height", b""), "nn")
        for key in {"amount", "token"} & set(fields):
            coins = fields[key] if name == "MsgSend" else [fields[key]]
            fields[key] = [parse_protobuf(coin, "bb") for coin in coins]
        return url, name, fields
    return url, "", {}


def cosmos_chain(chain_id: bytes) -> str:
    expect(bool(re.fullmatch(b"[A-Za-z0-9][A-Za-z0-9_.-]{0,49}", chain_id)))
    return f"{chain_id.decode()} (Cosmos)"


def cosmos_account(address: bytes) -> str:
    expect(bool(COSMOS_ACCOUNT.fullmatch(address)))
    return address.decode()


def cosmos_coin(chain: str, name: bytes, amount: bytes) -> tuple[Asset, int]:
    """Validate a Cosmos denomination and its decimal amount, and return the asset and the amount."""
    expect(bool(re.fullmatch(b"[A-Za-z][A-Za-z0-9/:._-]{2,127}", name)))
    expect(bool(re.fullmatch(b"[1-9][0-9]{0,77}", amount)))
    return Asset(chain, name.decode()), int(amount)


def cosmos_effects(
    chain: str, messages: Sequence[CosmosMessage], memo: bytes, fees: Sequence[Sequence[bytes]], payer: bytes
) -> Iterator[Effect]:
    """Yield the effects of a transaction. `payer` is the account that it names for the fee, if any."""
    expect(bool(messages))
    memos, senders = read_memo(memo, chain), []
    for signed_type, name, fields in messages:
        try:
            sender, effects = decode_cosmos_message(chain, name, fields)
        except DecodeError:
            expect(bool(re.fullmatch(b"[A-Za-z0-9/._-]{1,128}", signed_type)))
            sender, effects = "", [UnknownEffect(f"a message of type {signed_type.decode()} on {chain}")]
        senders.append(sender)
        # The memo of the transaction does not reach the other chain of an IBC transfer.
        yield from with_memos(effects, () if name == "MsgTransfer" else memos)
    if payer:
        senders[0] = cosmos_account(payer)
        yield UnknownEffect(f"a fee on {chain} that is charged to {senders[0]}")
    yield from memos
    yield from (
        PaymentEffect(*cosmos_coin(chain, *coin), NETWORK, senders[0]) for coin in fees if coin[1] != b"0"
    )


def decode_cosmos_message(chain: str, name: str, fields: Mapping[str, Any]) -> tuple[str, list[Effect]]:
    """Return the sender and the effects of a message. Raises `DecodeError` if it is unknown."""
    expect(bool(name))
    coins = [cosmos_coin(chain, *coin) for coin in fields.get("amount", fields.get("token", []))]
    if name == "MsgSend":
        sender, to = cosmos_account(fields["from_address"]), cosmos_account(fields["to_address"])
        expect(bool(coins))
        return sender, [PaymentEffect(*coin, to, sender) for coin in coins]
    if name == "MsgTransfer":
        sender, channel = cosmos_account(fields["sender"]), fields["source_channel"].decode("latin-1")
        expect(
            fields["source_port"] == b"transfer"
            and bool(re.fullmatch("channel-(0|[1-9][0-9]{0,19})", channel))
        )
        # Anybody can open a channel to a chain of their own, so the channel is part of the recipient.
        payment = PaymentEffect(*coins[0], f"{channel}/{cosmos_account(fields['receiver'])}", sender)
        effects = [payment, DetailEffect("IBC channel", channel), *read_memo(fields["memo"], chain)]
        if b"{" in fields["memo"]:
            effects.append(UnknownEffect(f"an IBC memo on {chain} that may send the funds to somebody else"))
        return sender, effects
    sender, *previous, validator = (cosmos_account(fields[key]) for key in fields if key.endswith("_address"))
    effect = OperationEffect(
        chain,
        COSMOS_STAKING[name],
        parties=(Party("validator", validator),),
        outgoing=name in ("MsgDelegate", "MsgBeginRedelegate"),
        details=tuple(("previous validator", each) for each in previous),
        account=sender,
    )
    return sender, [replace(effect, asset=coins[0][0], amount=coins[0][1]) if coins else effect]


def is_amino(text: str) -> bool:
    """Return whether a Cosmos chain may execute the text. Login messages (ADR-036) have no chain id."""
    if text.startswith('{"account_number":"0","chain_id":"","fee":'):
        return False
    return text.lstrip()[:1] == "{" and '"account_number"' in text and '"chain_id"' in text


def json_members(value: Any, kinds: Mapping[str, type]) -> list[Any]:
    """Return the members of a JSON object, which must have exactly these names and types."""
    expect(isinstance(value, dict) and set(value) == set(kinds))
    expect(all(isinstance(value[name], kind) for name, kind in kinds.items()))
    return [value[name] for name in kinds]


def decode_amino(text: str) -> Iterator[Effect]:
    """Yield the effects of a StdSignDoc (SIGN_MODE_LEGACY_AMINO_JSON). The fees come last."""
    try:
        document = json.loads(text)
        canonical = json.dumps(document, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    except (ValueError, RecursionError):
        raise DecodeError from None
    expect(canonical.replace("&", "\\u0026").replace("<", "\\u003c").replace(">", "\\u003e") == text)
    level = [document]
    for _ in range(100):  # A deeper document is malformed, whatever depth this Python can parse.
        lists = [list(each.values()) if isinstance(each, dict) else each for each in level]
        level = [value for each in lists if isinstance(each, list) for value in each]
    expect(not level)
    document.pop("timeout_height", None)
    kinds = {"chain_id": str, "msgs": list, "memo": str, "fee": dict}
    chain_id, steps, memo, fee, _, _ = json_members(
        document, {**kinds, "account_number": object, "sequence": object}
    )
    defaults = {"granter": "", "payer": ""}
    fees, _, granter, payer = json_members(
        defaults | fee, {"amount": list, "gas": object, "granter": str, "payer": str}
    )
    chain, messages = cosmos_chain(chain_id.encode()), [parse_amino_message(step) for step in steps]
    effects = list(
        cosmos_effects(chain, messages, memo.encode(), amino_coins(fees), (granter or payer).encode())
    )
    yield from effects
    if any(isinstance(effect, UnknownEffect) for effect in effects):
        yield TextEffect(text)


def amino_coins(entries: list[Any]) -> list[list[bytes]]:
    return [[part.encode() for part in json_members(each, {"denom": str, "amount": str})] for each in entries]


def parse_amino_message(step: Any) -> CosmosMessage:
    """Parse a message in amino JSON, which leaves out an IBC transfer's empty memo and time limit."""
    signed_type, value = json_members(step, {"type": str, "value": object})
    for name, _, names in COSMOS_MESSAGES.values():
        with suppress(DecodeError):
            expect(signed_type == f"cosmos-sdk/{name}" and isinstance(value, dict))
            special = {"amount": list if name == "MsgSend" else dict, "token": dict, "timeout_height": dict}
            kinds = {key: special.get(key, str) for key in names.split()}
            defaults = {"memo": "", "timeout_timestamp": ""} if name == "MsgTransfer" else {}
            fields = dict(zip(kinds, json_members(defaults | value, kinds), strict=True))
            expect(set(fields.pop("timeout_height", ())) <= {"revision_number", "revision_height"})
            for key, each in fields.items():
                coins = [each] if isinstance(each, dict) else each
                fields[key] = each.encode() if isinstance(each, str) else amino_coins(coins)
            return signed_type.encode(), name, fields
    return signed_type.encode(), "", {}


def decode_protobuf_transaction(message: bytes) -> Iterator[Effect]:
    """Yield the effects of a Tron or Cosmos transaction. No message is valid as both."""
    try:
        yield from list(decode_tron(message))
    except DecodeError:
        yield from decode_cosmos(message)


def tron_addresses(text: str) -> str:
    """Return the text with each Ethereum address written as Tron writes it."""
    return re.sub("0x([0-9a-fA-F]{40})", lambda each: public.base58check(bytes.fromhex(f"41{each[1]}")), text)


def with_tron_addresses(effect: Any) -> Effect:
    """Return the effect with all addresses in Tron's format."""
    changes = dict[str, Any]()
    for name, value in () if isinstance(effect, DetailEffect) else vars(effect).items():
        if name == "parties":
            changes[name] = tuple(map(with_tron_addresses, value))
        elif name == "asset" and value:
            changes[name] = with_tron_addresses(value)
        elif name == "via":
            changes[name] = tuple(map(tron_addresses, value))
        elif isinstance(value, str):
            changes[name] = tron_addresses(value)
    changed: Effect = replace(effect, **changes)
    return changed


# --- Bitcoin's PSBTs (BIP 174, 370, 371) --------------------------------------------------------------------

BTC = Asset("Bitcoin", symbol="BTC", decimals=8)
TEST_BTC = Asset("Bitcoin's test networks", symbol="test BTC", decimals=8)
MAX_SATOSHIS = 21 * 10**14
FieldFormat = tuple[Sequence[int], Any, Any]
LOCK = ((0,), (4,), 2)
# These tables map a PSBT field type to the allowed lengths of its key data, the allowed lengths of its value
# (None for any), and the only PSBT version that has the field (None for both). A type with "!" is required in
# version 2.
COMMON_FIELDS: Mapping[str, FieldFormat] = {
    "00": ((0,), None, 0),
    "01": ((78,), None, None),
    "02!": ((0,), (4,), 2),
    "03": LOCK,
    "04!": ((0,), None, 2),
    "05!": ((0,), None, 2),
    "06": ((0,), (1,), 2),
    "fb": ((0,), (4,), None),
}
INPUT_FIELDS: Mapping[str, FieldFormat] = {
    **dict.fromkeys(("00", "01", "04", "05", "07", "08"), ((0,), None, None)),
    "02": ((33, 65), None, None),
    "03": ((0,), (4,), None),
    "06": ((33, 65), None, None),
    "0e!": ((0,), (32,), 2),
    "0f!": ((0,), (4,), 2),
    **dict.fromkeys(("10", "11", "12"), LOCK),
    "13": ((0,), (64, 65), None),
    "14": ((64,), (64, 65), None),
    "15": (range(33, 33 + 32 * 128 + 1, 32), None, None),
    "16": ((32,), None, None),
    "17": ((0,), (32,), None),
    "18": ((0,), (32,), None),
}
OUTPUT_FIELDS: Mapping[str, FieldFormat] = {
    **dict.fromkeys(("00", "01", "06"), ((0,), None, None)),
    "02": ((33, 65), None, None),
    "03!": ((0,), (8,), 2),
    "04!": ((0,), None, 2),
    "05": ((0,), (32,), None),
    "07": ((32,), None, None),
}


def to_little(number: int, size: int = 4) -> bytes:
    return number.to_bytes(size, "little")


def from_little(data: bytes) -> int:
    return int.from_bytes(data, "little")


class BitcoinReader(SolanaReader):
    """A byte reader for Bitcoin's formats. Sizes are CompactSize, in the shortest form only."""

    def size(self) -> int:
        first = self.take(1)[0]
        width = {0xFD: 2, 0xFE: 4, 0xFF: 8}.get(first)
        size = first if width is None else from_little(self.take(width))
        expect(width is None or size >= {2: 0xFD, 4: 2**16, 8: 2**32}[width])
        return size

    def number(self, size: int = 4) -> int:
        return from_little(self.take(size))


def with_compact_size(data: bytes) -> bytes:
    """Return `data` prefixed with its length as a CompactSize."""
    return compact_size(len(data)) + data


def compact_size(size: int) -> bytes:
    if size < 0xFD:
        return bytes([size])
    first, width = (b"\xfd", 2) if size < 2**16 else (b"\xfe", 4)
    return first + to_little(size, width)


@dataclass(frozen=True)
class Output:
    """A transaction output: an `amount` in satoshis and the `script` that locks it."""

    amount: int
    script: bytes

    @classmethod
    def take(cls, rest: BitcoinReader) -> Output:
        return cls(rest.number(8), rest.sized())

    def encode(self) -> bytes:
        return to_little(self.amount, 8) + with_compact_size(self.script)


@dataclass(frozen=True)
class Input:
    """A transaction input. `spends` is its outpoint: the transaction id and output index, as serialized."""

    spends: bytes
    sequence: int = 2**32 - 1
    script: bytes = b""


@dataclass(frozen=True)
class BitcoinTransaction:
    """A Bitcoin transaction without its witnesses (BIP 141)."""

    version: int
    inputs: Sequence[Input]
    outputs: Sequence[Output]
    lock_time: int

    @classmethod
    def read(cls, data: bytes, *, signed: bool = True) -> BitcoinTransaction:
        """Parse a transaction. With `signed`, it may contain witnesses (BIP 144), which are discarded."""
        rest = BitcoinReader(data)
        version = rest.number()
        has_witnesses = signed and data[4:6] == b"\0\1"
        if has_witnesses:
            rest.take(2)
        inputs = []
        for _ in range(rest.size()):
            spends, script = rest.take(36), rest.sized()
            inputs.append(Input(spends, rest.number(), script))
        outputs = [Output.take(rest) for _ in range(rest.size())]
        # A transaction without any witness must be serialized without the marker.
        expect(not has_witnesses or sum([len(read_witness(rest)) for _ in inputs]) > 0)
        lock_time = rest.number()
        rest.end()
        return cls(version, inputs, outputs, lock_time)

    def encode(self) -> bytes:
        inputs = [
            each.spends + with_compact_size(each.script) + to_little(each.sequence) for each in self.inputs
        ]
        outputs = [each.encode() for each in self.outputs]
        lists = compact_size(len(inputs)) + b"".join(inputs) + compact_size(len(outputs)) + b"".join(outputs)
        return to_little(self.version) + lists + to_little(self.lock_time)


def read_witness(rest: BitcoinReader) -> list[bytes]:
    return [rest.sized() for _ in range(rest.size())]


def double_sha256(data: bytes) -> bytes:
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()


def sha256_of_parts(parts: Sequence[bytes]) -> bytes:
    return hashlib.sha256(b"".join(parts)).digest()


Fields = Mapping[bytes, bytes]


def read_psbt_map(
    rest: BitcoinReader, formats: Mapping[str, Any], version: int | None = None
) -> dict[bytes, bytes]:
    """Read one PSBT key-value map, up to the empty key, and validate the field types in `formats`.

    Fields of unknown types may hold anything. `version` is None for the global map, which declares it.
    """
    fields: dict[bytes, bytes] = {}
    while key := rest.sized():
        expect(key not in fields)
        fields[key] = rest.sized()
    if version is None:
        # An unknown version may use none of the fields that are specific to version 0 or 2.
        version = from_little(fields.get(b"\xfb", b""))
    forms = {bytes.fromhex(field_type.rstrip("!")): form for field_type, form in formats.items()}
    for key, value in fields.items():
        if form := forms.get(key[:1]):
            keys, values, only = form
            fits = len(key) - 1 in keys and (values is None or len(value) in values)
            expect(fits and only in (None, version))
    for field_type in formats:
        expect(not field_type.endswith("!") or version == 0 or bytes.fromhex(field_type[:-1]) in fields)
    return fields


def derivation_paths(fields: Fields, plain: int, taproot: int) -> set[tuple[int, ...]]:
    """Return the BIP 32 paths that a PSBT map claims in the field types `plain` and `taproot`.

    The fingerprint before each path, and the leaf hashes before a Taproot path, are ignored.
    """
    paths = set()
    for key, value in fields.items():
        if key[0] == taproot:
            rest = BitcoinReader(value)
            rest.take(32 * rest.size())
            value = rest.data
        if key[0] in (plain, taproot):
            expect(len(value) >= 4 and len(value) % 4 == 0)
            paths.add(tuple(from_little(value[at : at + 4]) for at in range(4, len(value), 4)))
    return paths


def build_v2_transaction(
    common: Fields, inputs: Sequence[Fields], outputs: Sequence[Fields]
) -> BitcoinTransaction:
    """Assemble the unsigned transaction of a version 2 PSBT from its global, input and output fields."""
    lock_time = from_little(common.get(b"\3", b""))
    bound = [each for each in inputs if b"\x11" in each or b"\x12" in each]
    if bound:
        # BIP 370 takes the latest lock time, and prefers a block height if all inputs allow one.
        kinds = [kind for kind in (b"\x12", b"\x11") if all(kind in each for each in bound)]
        expect(bool(kinds))
        lock_time = max(from_little(each[kinds[0]]) for each in bound)
    return BitcoinTransaction(
        from_little(common[b"\2"]),
        [
            Input(each[b"\x0e"] + each[b"\x0f"], from_little(each.get(b"\x10", b"\xff" * 4)))
            for each in inputs
        ],
        [Output(from_little(each[b"\3"]), each[b"\4"]) for each in outputs],
        lock_time,
    )


def read_psbt(data: bytes) -> tuple[BitcoinTransaction, list[dict[bytes, bytes]], list[dict[bytes, bytes]]]:
    """Parse a PSBT into its transaction, its input maps and its output maps. Raises `DecodeError`."""
    rest = BitcoinReader(data)
    expect(rest.take(5) == b"psbt\xff")
    common = read_psbt_map(rest, COMMON_FIELDS)
    version = 2 if common.get(b"\xfb", b"\0")[0] else 0
    coins = None
    if version == 0:
        expect(b"\0" in common)
        coins = BitcoinTransaction.read(common[b"\0"], signed=False)
        expect(not any(each.script for each in coins.inputs))
        counts = [len(coins.inputs), len(coins.outputs)]
    else:
        counts = [parse_exactly(BitcoinReader.size, common[each]) for each in (b"\4", b"\5")]
    for key, value in common.items():
        expect(key[0] != 1 or (len(value) >= 4 and len(value) % 4 == 0))
    inputs = [read_psbt_map(rest, INPUT_FIELDS, version) for _ in range(counts[0])]
    outputs = [read_psbt_map(rest, OUTPUT_FIELDS, version) for _ in range(counts[1])]
    rest.end()
    for fields in inputs:
        derivation_paths(fields, 0x06, 0x16)
        if b"\0" in fields:
            BitcoinTransaction.read(fields[b"\0"])
        for key, read in ((b"\1", Output.take), (b"\x08", read_witness)):
            if key in fields:
                parse_exactly(read, fields[key])
        # A lock time below 500,000,000 is a block height (BIP 65).
        expect(from_little(fields.get(b"\x11", b"\xff" * 4)) >= 500_000_000)
        expect(0 < from_little(fields.get(b"\x12", b"\1")) < 500_000_000)
    for fields in outputs:
        derivation_paths(fields, 0x02, 0x07)
    return coins or build_v2_transaction(common, inputs, outputs), inputs, outputs


def parse_exactly(read: Callable[[BitcoinReader], Any], data: bytes) -> Any:
    """Parse `data` with `read`, which must consume all of it."""
    rest = BitcoinReader(data)
    value = read(rest)
    rest.end()
    return value


# The BIP 43 purpose of each script type, which is the first step of its keys' standard paths.
PURPOSES = {"p2pkh": 44, "p2sh-p2wpkh": 49, "p2wpkh": 84, "p2tr": 86}


def output_script(kind: str, key: bytes) -> bytes:
    """Return the output script of type `kind` that pays to a single public `key`."""
    if kind == "p2tr":
        return b"\x51\x20" + public.taproot_key(key)
    digest = public.hash160(key)
    if kind == "p2pkh":
        return b"\x76\xa9\x14" + digest + b"\x88\xac"
    program = b"\0\x14" + digest
    return program if kind == "p2wpkh" else b"\xa9\x14" + public.hash160(program) + b"\x87"


def script_type(script: bytes) -> str:
    """Return the type of a script that a single key may spend, or "" for any other script."""
    for kind, begin, size in (
        ("p2pkh", b"\x76\xa9", 25),
        ("p2sh-p2wpkh", b"\xa9\x14", 23),
        ("p2wpkh", b"\0\x14", 22),
        ("p2tr", b"\x51\x20", 34),
    ):
        if script.startswith(begin) and len(script) == size:
            return kind
    return ""


def script_address(script: bytes, test: bool) -> str:
    """Return the address of an output script, or "" if it has none. `test` selects the test networks."""
    kind = script_type(script)
    if kind == "p2pkh" and script[2] == 20 and script[23:] == b"\x88\xac":
        return public.base58check((b"\x6f" if test else b"\0") + script[3:23])
    if kind == "p2sh-p2wpkh" and script[-1] == 0x87:
        return public.base58check((b"\xc4" if test else b"\5") + script[2:22])
    if kind in ("p2wpkh", "p2tr") or (script.startswith(b"\0\x20") and len(script) == 34):
        return public.segwit_address("tb" if test else "bc", 1 if script[0] else 0, script[2:])
    return ""


@dataclass(frozen=True)
class VaultKey:
    """A key of the vault, with its path from the root key and the type of script that it spends."""

    kind: str
    path: tuple[int, ...]
    key: bytes

    @property
    def on_test(self) -> bool:
        """Return whether the second step of the path is 1, as on all test networks (BIP 44)."""
        return self.path[:2] == (PURPOSES[self.kind], 1)


def find_change(
    inputs: Sequence[tuple[VaultKey | None, Output]],
    outputs: Sequence[tuple[VaultKey | None, Output]],
) -> list[VaultKey | None]:
    """Return the key of each output that is change, else None.

    Change is among the first thousand keys of a receiving or change branch. A usual account takes any amount.
    Another account takes only what its own inputs bring, because anybody can pay dust to any account.
    """
    left: dict[Any, int] = {}
    for key, coin in inputs:
        if key:
            account = key.kind, key.path[:-2], len(key.path)
            left[account] = left.get(account, 0) + coin.amount
    networks = {key.on_test for key, _ in inputs if key}
    change = []
    for key, coin in outputs:
        is_change = False
        if key and key.path[-2:-1] <= (1,) and key.path[-1:] < (1000,):
            account = key.kind, key.path[:-2], len(key.path)
            if networks == {key.on_test}:
                is_change = key.path[:-2] == (PURPOSES[key.kind], int(key.on_test), 0)
                if not is_change and left.get(account, -1) >= coin.amount:
                    is_change, left[account] = True, left[account] - coin.amount
        change.append(key if is_change else None)
    return change


def find_vault_key(
    script: bytes, claimed_paths: set[tuple[int, ...]], root: public.ExtendedKey
) -> VaultKey | None:
    """Return the vault's key that spends `script`, or None.

    The key is derived at the path that the PSBT claims, and the script is rebuilt from it for comparison.
    """
    kind = script_type(script)
    if not kind or len(claimed_paths) != 1:
        return None
    (path,) = claimed_paths
    if len(path) > 8 or any(step >= public.HARDENED for step in path):
        return None
    # Wallets may give paths relative to the account key. Then try the first account on mainnet and on a test
    # network.
    begins = [(), (PURPOSES[kind], 0, 0), (PURPOSES[kind], 1, 0)] if len(path) == 2 else [()]
    for full in [begin + path for begin in begins]:
        key = root.descend(full).key
        if output_script(kind, key) == script:
            return VaultKey(kind, full, key)
    return None


@dataclass(frozen=True)
class Spend:
    """A PSBT, decoded from the viewpoint of the vault that owns a root key.

    `spent` lists the outputs that the inputs spend. `keys` has the vault's key for each input, or None for a
    foreign input. `change` has the vault's key for each output that is change, or None. `signing` lists the
    indices of the inputs that this request signs. `mixed` means that the vault's keys use both test and
    mainnet paths.
    """

    transaction: BitcoinTransaction
    inputs: Sequence[Fields]
    spent: Sequence[Output]
    keys: Sequence[VaultKey | None]
    change: Sequence[VaultKey | None]
    signing: Sequence[int]
    mixed: bool = False

    @classmethod
    def read(cls, data: bytes, root: public.ExtendedKey, scheme: str) -> Spend:
        """Parse and validate a PSBT to sign with `scheme` under the key `root`. Raises `DecodeError`."""
        coins, inputs, outputs = read_psbt(data)
        expect(len({each.spends for each in coins.inputs}) == len(coins.inputs))
        spent = [spent_output(coins.inputs[at].spends, each, scheme) for at, each in enumerate(inputs)]
        total = sum(each.amount for each in spent)
        expect(sum(each.amount for each in coins.outputs) <= total <= MAX_SATOSHIS)
        keys = [
            find_vault_key(spent[at].script, derivation_paths(each, 0x06, 0x16), root)
            for at, each in enumerate(inputs)
        ]
        paid = [
            (
                find_vault_key(coins.outputs[at].script, derivation_paths(each, 0x02, 0x07), root),
                coins.outputs[at],
            )
            for at, each in enumerate(outputs)
        ]
        change = find_change([(key, spent[at]) for at, key in enumerate(keys)], paid)
        mixed = len({key.on_test for key in (*keys, *(key for key, _ in paid)) if key}) > 1
        signing = [
            at for at, each in enumerate(keys) if each and (each.kind == "p2tr") == (scheme == "bip340")
        ]
        expect(0 < len(signing) <= 64)
        # Only SIGHASH_ALL and Taproot's DEFAULT are accepted, because all other types let someone change the
        # payment.
        expect(all(from_little(inputs[at].get(b"\3", b"")) in (0, 1) for at in signing))
        return cls(coins, inputs, spent, keys, change, signing, mixed)

    def items(self) -> list[dict[str, Any]]:
        """Return the intent's items for all inputs that this request signs."""
        return [self.item(at, key) for at, key in enumerate(self.keys) if key and at in self.signing]

    def item(self, at: int, key: VaultKey) -> dict[str, Any]:
        """Return the intent's item for input number `at`: its signature hash, key path and tweaks."""
        coins, spending = self.transaction, self.transaction.inputs[at]
        sequences = [to_little(each.sequence) for each in coins.inputs]
        outputs = [each.encode() for each in coins.outputs]
        spends = [each.spends for each in coins.inputs]
        code, tweaks = output_script("p2pkh", key.key), []
        if key.kind == "p2tr":
            # BIP 341, "Common signature message".
            kind = from_little(self.inputs[at].get(b"\3", b""))
            message = (
                bytes([0, kind])
                + to_little(coins.version)
                + to_little(coins.lock_time)
                + sha256_of_parts(spends)
            )
            message += sha256_of_parts([to_little(each.amount, 8) for each in self.spent])
            message += sha256_of_parts([with_compact_size(each.script) for each in self.spent])
            message += sha256_of_parts(sequences) + sha256_of_parts(outputs) + b"\0" + to_little(at)
            digest = public.tagged("TapSighash", message)
            tweaks = [{"scalar": public.tagged("TapTweak", key.key[1:]).hex(), "x_only": True}]
        elif key.kind == "p2pkh":
            blank = [Input(each.spends, each.sequence) for each in coins.inputs]
            blank[at] = Input(spending.spends, spending.sequence, code)
            signed = BitcoinTransaction(coins.version, blank, coins.outputs, coins.lock_time)
            digest = double_sha256(signed.encode() + to_little(1))
        else:
            # SegWit version 0 uses the signature hash of BIP 143.
            message = (
                to_little(coins.version)
                + double_sha256(b"".join(spends))
                + double_sha256(b"".join(sequences))
            )
            message += spending.spends + with_compact_size(code) + to_little(self.spent[at].amount, 8)
            message += to_little(spending.sequence) + double_sha256(b"".join(outputs))
            digest = double_sha256(message + to_little(coins.lock_time) + to_little(1))
        return {"message": digest.hex(), "path": list(key.path), "tweaks": tweaks}

    @property
    def asset(self) -> Asset:
        """Return test BTC if the second step of each input key's path is 1 (BIP 44), and BTC otherwise."""
        test = all(each.on_test for each in self.keys if each)
        return TEST_BTC if test else BTC

    def without_deposits(self) -> Spend:
        """Return the spend in which a receiving address takes as change only what its own inputs bring."""
        change, left = list(self.change), dict[bytes, int]()
        for at, coin in enumerate(self.spent):
            left[coin.script] = left.get(coin.script, 0) + (coin.amount if self.keys[at] else 0)
        for at, output in enumerate(self.transaction.outputs):
            if (key := change[at]) and key.path[-2:-1] == (0,):
                if (rest := left.get(output.script, 0) - output.amount) < 0:
                    change[at] = None
                else:
                    left[output.script] = rest
        return replace(self, change=change)

    def effects(self) -> Iterator[Effect]:
        """Yield the payments and everything that cannot be decoded, with the fee last."""
        if self.mixed:
            yield UnknownEffect(
                "the transaction mixes testnet and mainnet derivation paths, so real coins may appear as"
                " test coins"
            )
        others = [str(at) for at, key in enumerate(self.keys) if key is None]
        if others:
            yield UnknownEffect(
                "the transaction also spends coins that are not known to belong to this vault (input"
                f" {', '.join(others)})"
            )
        for at, output in enumerate(self.transaction.outputs):
            address = script_address(output.script, self.asset is TEST_BTC)
            shown = "0x" + output.script[:80].hex() + "..." * (len(output.script) > 80)
            if self.change[at]:
                continue
            if address:
                yield PaymentEffect(self.asset, output.amount, address)
            elif output.script[:1] == b"\x6a" and output.amount == 0:
                yield UnknownEffect(f"the transaction publishes the data {shown} (OP_RETURN)")
            else:
                yield UnknownEffect(
                    f"the transaction pays {self.format_amount(output)} to script {shown}, which has no"
                    " address"
                )
        fee = sum(each.amount for each in self.spent) - sum(each.amount for each in self.transaction.outputs)
        yield PaymentEffect(self.asset, fee, NETWORK)

    def lines(self) -> Iterator[str]:
        """Yield a line of text for each input and each output."""
        for name, outputs, keys in (
            ("Input", self.spent, self.keys),
            ("Output", self.transaction.outputs, self.change),
        ):
            for at, output in enumerate(outputs):
                key = keys[at]
                whose = f" (belongs to this vault, {'/'.join(['m', *map(str, key.path)])})" if key else ""
                address = script_address(output.script, self.asset is TEST_BTC)
                where = address or f"script 0x{output.script.hex()}"
                yield f"{name} {at}: {self.format_amount(output)}, {where}{whose}"
        left = [str(at) for at, key in enumerate(self.keys) if key and at not in self.signing]
        if left:
            yield f"Needs a separate request with another signature scheme: input {', '.join(left)}"

    def transaction_id(self, signed: Sequence[public.Signed]) -> str:
        """Return the transaction id, or "" if it depends on signatures that other parties have yet to add."""
        signatures = {at: signed[place] for place, at in enumerate(self.signing)}
        inputs = []
        for at, each in enumerate(self.transaction.inputs):
            kind, key, script = script_type(self.spent[at].script), self.keys[at], self.inputs[at].get(b"\7")
            if kind in ("p2wpkh", "p2tr") or self.spent[at].script[:2] == b"\0\x20":
                script = b""
            elif key and kind == "p2sh-p2wpkh":
                script = with_compact_size(output_script("p2wpkh", key.key))
            elif key and at in signatures:
                halves = signatures[at].signature[:32], signatures[at].signature[32:]
                r, s = (int.from_bytes(half, "big") for half in halves)
                script = with_compact_size(public.der(r, s) + b"\1") + with_compact_size(key.key)
            if script is None:
                return ""
            inputs.append(Input(each.spends, each.sequence, script))
        signed_transaction = BitcoinTransaction(
            self.transaction.version, inputs, self.transaction.outputs, self.transaction.lock_time
        )
        return double_sha256(signed_transaction.encode())[::-1].hex()

    def format_amount(self, output: Output) -> str:
        whole, rest = divmod(output.amount, 10**8)
        return f"{whole:,}.{rest:08} {self.asset.symbol}"


def spent_output(spends: bytes, fields: Fields, scheme: str) -> Output:
    """Return the previous output that an input spends, checked against the PSBT's `fields` for that input.

    An ECDSA signature does not cover the amounts of other inputs, so two requests with different false
    amounts could give a fortune to the miners. Therefore the PSBT must contain the previous transaction,
    whose id is signed. A Taproot signature covers all amounts and does not need it.
    """
    output: Output | None = parse_exactly(Output.take, fields[b"\1"]) if b"\1" in fields else None
    if b"\0" in fields:
        previous, number = BitcoinTransaction.read(fields[b"\0"]), from_little(spends[32:])
        expect(double_sha256(previous.encode()) == spends[:32] and number < len(previous.outputs))
        expect(output in (None, previous.outputs[number]))
        output = previous.outputs[number]
    elif scheme != "bip340" or output is None:
        raise DecodeError
    redeem, program = fields.get(b"\4"), fields.get(b"\5")
    hashed = None if redeem is None else b"\xa9\x14" + public.hash160(redeem) + b"\x87"
    expect(hashed in (None, output.script))
    inner = output.script if redeem is None else redeem
    expect(program is None or inner == b"\0\x20" + hashlib.sha256(program).digest())
    return output


# --- Messages of any kind -----------------------------------------------------------------------------------

# The prefix of signed messages on EVM chains, which begins with the byte 0x19 (EIP-191).
SIGNED_TEXT = re.compile(rb"\x19[ -~]+ Signed Message:\n")
ETHEREUM_TEXT = b"\x19Ethereum Signed Message:\n"
DECODERS: Mapping[tuple[str, str], Callable[[bytes], Iterator[Effect]]] = {
    ("ecdsa", "keccak256"): decode_ethereum,
    ("ecdsa", "sha256"): decode_protobuf_transaction,
    ("ed25519", "none"): decode_solana,
    ("ed25519-cobo", "none"): decode_solana,
}
# These characters count as printable but display nothing.
BLANK = re.compile("[\u034f\u115f\u1160\u17b4\u17b5\u180b-\u180f\u2800\u3164\uffa0\U000e0100-\U000e01ef]")


def find_login(text: str) -> str:
    """Return "SITE as ACCOUNT" for a Sign-In with Ethereum message (ERC-4361), and "" for any other text."""
    scheme, date = (
        "[A-Za-z][A-Za-z0-9+.-]{0,31}",
        r"\d{4}-\d\d-\d\d[Tt]\d\d:\d\d:\d\d(\.\d+)?([Zz]|[+-]\d\d:\d\d)",
    )
    host = r"([A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?|\[[0-9A-Fa-f:]{2,39}\])(:\d{1,5})?"
    lines = (
        f"(?P<site>({scheme}://)?{host}) wants you to sign in with your Ethereum account:",
        "0x(?P<account>[0-9A-Fa-f]{40})\n",
        "(.+\n)?",
        f"URI: {scheme}:[!-~]*\nVersion: 1\nChain ID: [0-9]+\nNonce: [A-Za-z0-9]{{8,}}",
        f"Issued At: {date}(\nExpiration Time: {date})?(\nNot Before: {date})?(\nRequest ID: [!-~]*)?",
    )
    found = re.fullmatch("\n".join(lines) + f"(\nResources:(\n- {scheme}:[!-~]*)*)?", text, re.ASCII)
    if not found:
        return ""
    site = found["site"].lower().removeprefix("https://")
    return f"{site} as {public.ethereum_address(bytes.fromhex(found['account']))}"


def decode_message(scheme: str, hash: str, message: bytes) -> list[Effect]:
    """Return all effects of a signature over `message`, given the Sign request's `scheme` and `hash`."""
    text = readable_text(message, hash)
    is_personal = scheme == "ecdsa" and text is not None and text.encode() != message
    texts: list[Effect] = (
        [] if text is None else [TextEffect(text, login=find_login(text) if is_personal else "")]
    )
    if why := blind_signing_reason(message, hash):
        return [UnknownEffect(why), *texts]
    reader = DECODERS.get((scheme, hash))
    try:
        effects = list(reader(message)) if reader else []
    except DecodeError:
        effects = []
    if not effects and text is not None and is_amino(text):
        try:
            return list(decode_amino(text))
        except DecodeError:
            return [UnknownEffect("a Cosmos transaction in amino JSON that is malformed"), *texts]
    nothing = f"{len(message)} bytes that are neither text nor a transaction in a supported format"
    return effects or texts or [UnknownEffect(nothing)]


@dataclass(frozen=True)
class DecodedPayload:
    """A decoded message or payload.

    `items` are the intent's items that are signed for it. `lines` lists its content for display. `spend` is
    set for a PSBT. `signer` is the EVM address of the signing key, if an effect needs it.
    """

    items: Sequence[Mapping[str, Any]]
    effects: Sequence[Effect]
    lines: Sequence[str] = ()
    spend: Spend | None = None
    signer: str = ""


# For each payload type, the schemes that its chain accepts and the hash that it applies ("" for any).
PAYLOADS = {
    "evm": (("ecdsa",), "keccak256"),
    "evm-typed": (("ecdsa",), "keccak256"),
    "evm-userop": (("ecdsa",), "keccak256"),
    "psbt": (("ecdsa", "bip340"), "none"),
    "solana": (("ed25519", "ed25519-cobo"), "none"),
    "raw": (("ecdsa", "bip340", "ed25519", "ed25519-cobo"), ""),
}
# The signed items of these payload types are only digests of their content. An intent has `payloads` only if
# it contains one of these types.
DIGEST_PAYLOADS = ("evm-typed", "evm-userop", "psbt")


def readings(intent: Mapping[str, Any]) -> list[DecodedPayload]:
    """Decode everything that a Sign intent signs, in order.

    Raises `Fault` if the intent's items are not the ones that follow from its payloads.
    """
    sign = intent["sign"]
    payloads = sign.get("payloads")
    if payloads is None:
        plain = [decode_plain_payload(intent, item["message"], item) for item in sign["items"]]
        return [count_once(sign, at, each) for at, each in enumerate(plain)]
    decoded = []
    for position, payload in enumerate(payloads):
        field_path, kind = f"intent.sign.payloads[{position}]", payload["as"]
        schemes, hash = PAYLOADS[kind]
        fits = sign["scheme"] in schemes and hash in ("", sign["hash"])
        public.require(
            fits, field_path, f"is signed with a scheme or hash that does not fit the payload type {kind}"
        )
        item = {"message": payload["data"], "path": payload["path"], "tweaks": []}
        data = bytes.fromhex(payload["data"])
        try:
            if kind not in DIGEST_PAYLOADS:
                if kind != "raw":
                    list(DECODERS[sign["scheme"], sign["hash"]](data))
                decoded.append(decode_plain_payload(intent, payload["data"], item))
                continue
            if kind == "evm-userop":
                decoded.append(decode_user_operation_payload(intent, data, item))
                continue
            decoded.append(
                decode_psbt_payload(intent, data)
                if kind == "psbt"
                else decode_typed_payload(intent, data, item)
            )
        except DecodeError:
            raise public.Fault(field_path, f"cannot be decoded as {kind}") from None
        has_valid_path = kind != "psbt" or not payload["path"]
        public.require(
            has_valid_path, field_path, "must not have a path, because a PSBT contains the paths of its keys"
        )
    hiding = any(payload["as"] in DIGEST_PAYLOADS for payload in payloads)
    public.require(
        hiding,
        "intent.sign.payloads",
        "must be omitted, because the items already contain the complete messages",
    )
    signed = [item for each in decoded for item in each.items]
    public.require(signed == sign["items"], "intent.sign.items", "do not match the payloads")
    return decoded


def count_once(sign: Mapping[str, Any], at: int, payload: DecodedPayload) -> DecodedPayload:
    """Return the payload of item `at`. A Solana message that several keys sign counts at its first item."""
    items = sign["items"]
    same = [place for place, item in enumerate(items) if item["message"] == items[at]["message"]]
    last = payload.effects[-1]
    is_solana = isinstance(last, PaymentEffect) and last.asset == SOL
    if not is_solana or len({tuple(items[place]["path"]) for place in same}) == 1:
        return payload
    effects = decode_message(sign["scheme"], sign["hash"], bytes.fromhex(items[at]["message"]))
    takeovers = payload.effects[: -len(effects)]
    if at > same[0]:
        effects = [DetailEffect("further signature for message", str(same[0] + 1))]
    return replace(payload, effects=[*takeovers, *effects])


def decode_typed_payload(intent: Mapping[str, Any], data: bytes, item: Mapping[str, Any]) -> DecodedPayload:
    """Decode an EIP-712 payload that is signed with the key at the path of `item`."""
    typed_data, signer = parse_typed_data(data), find_signer(intent, item)
    return DecodedPayload(
        [{**item, "message": typed_data.signed.hex()}],
        mark_signer(decode_typed_data(typed_data, signer), signer),
        typed_data.lines,
        signer=signer,
    )


def decode_user_operation_payload(
    intent: Mapping[str, Any], data: bytes, item: Mapping[str, Any]
) -> DecodedPayload:
    """Decode an ERC-4337 user operation that is signed with the key at the path of `item`."""
    (chain, packed, signed), signer = parse_user_operation(data), find_signer(intent, item)
    lines = [
        f"{name}: {'0x' + each.hex() if isinstance(each, bytes) else each}" for name, each in packed.items()
    ]
    effects = mark_signer(decode_user_operation(chain, packed, signer), signer)
    return DecodedPayload([{**item, "message": signed.hex()}], effects, lines, signer=signer)


def find_signer(intent: Mapping[str, Any], item: Mapping[str, Any]) -> str:
    """Return the address of the key that signs an item, on Solana, Tron or an EVM chain."""
    scheme = intent["sign"]["scheme"]
    if scheme.startswith("ed25519"):
        (root,) = (each for each in intent["expected"] if each["curve"] != "secp256k1")
        rule = "cobo" if scheme == "ed25519-cobo" else ""
        return public.base58(public.extended_root(root).descend(tuple(item["path"]), rule).key[1:])
    address = public.ethereum_address(
        public.ethereum_account(secp256k1_root(intent).descend(item["path"]).key)
    )
    return tron_addresses(address) if intent["sign"]["hash"] == "sha256" else address


def secp256k1_root(intent: Mapping[str, Any]) -> public.ExtendedKey:
    (root,) = (each for each in intent["expected"] if each["curve"] == "secp256k1")
    return public.extended_root(root)


def decode_psbt_payload(intent: Mapping[str, Any], data: bytes) -> DecodedPayload:
    """Decode a PSBT payload."""
    spend = Spend.read(data, secp256k1_root(intent), intent["sign"]["scheme"])
    effects = list(spend.without_deposits().effects())
    return DecodedPayload(spend.items(), effects, list(spend.lines()), spend)


def decode_plain_payload(intent: Mapping[str, Any], message: str, item: Mapping[str, Any]) -> DecodedPayload:
    """Decode a hex `message` that is itself the signed item."""
    sign, signer = intent["sign"], ""
    effects = decode_message(sign["scheme"], sign["hash"], bytes.fromhex(message))
    has_call = any(isinstance(each, (ContractCallEffect, OperationEffect)) for each in effects)
    if has_call:
        signer = find_signer(intent, item)
        effects = mark_signer(effects, signer)
        details = [one for each in effects if isinstance(each, OperationEffect) for one in each.details]
        for kind in ("stake account", "nonce account"):
            why = f"the signing address {signer} becomes a {kind}, which others may control"
            effects[:0] = [UnknownEffect(why)] * details.count((f"new {kind}", signer))
    lines = [line for each in effects if isinstance(each, TextEffect) for line in each.text.split("\n")]
    return DecodedPayload([item], effects, lines, signer=signer)


def readable_text(message: bytes, hash: str) -> str | None:
    """Return the message as text if it has only visible characters, spaces and line breaks, or else None.

    The EIP-191 prefix of an Ethereum personal message is removed first.
    """
    if hash == "keccak256" and message.startswith(ETHEREUM_TEXT):
        behind = message[len(ETHEREUM_TEXT) :]
        for digits in range(1, 7):
            if behind[:digits] == str(len(behind) - digits).encode():
                message = behind[digits:]
                break
    try:
        text = message.decode()
    except UnicodeDecodeError:
        return None
    seen = text.replace("\n", "")
    return text if seen.isprintable() and not BLANK.search(seen) else None


def blind_signing_reason(message: bytes, hash: str) -> str:
    """Return a description if the message only refers to data that it does not contain, or else ""."""
    size, text = len(message), SIGNED_TEXT.match(message)
    if size == 32 and not text:
        return "a 32-byte value that may be a digest"
    if hash == "keccak256":
        if message[:2] == b"\x19\x01" and size == 66:
            return "the digest of typed data (EIP-712)"
        if text and message[text.end() :][:2] == b"32" and size == text.end() + 34:
            return "a 32-byte text message that may be a digest (EIP-191)"
        if message[:2] == b"\x19\0" and size == 54:
            return "a 32-byte value for a contract, which may be a digest (EIP-191)"
        if message[:1] == b"\5" and message[1:2] >= b"\xc0":
            return "an authorisation that gives a contract control of an account (EIP-7702)"
    if hash == "sha256d" and size > 156 and message[-2:] == b"\0\0":
        # A BIP 143 preimage has the version, the hashes of inputs and sequences, the outpoint, the script,
        # the amount, the sequence, the hash of the outputs, the lock time and the sighash type.
        digits, extra = (message[105:107], 3) if message[104] == 0xFD else (message[104:105], 1)
        if size == 104 + extra + int.from_bytes(digits, "little") + 52:
            return "a Bitcoin transaction whose outputs are hidden in a hash (BIP 143)"
    if hash == "sha256" and message.startswith(2 * hashlib.sha256(b"TapSighash").digest()):
        return "a Bitcoin transaction whose outputs are hidden in a hash (BIP 341)"
    return ""


# --- The receipt --------------------------------------------------------------------------------------------

PASSKEYS = {"ES256": "P-256", "EdDSA": "Ed25519", "RS256": "RSA"}
ROLES = {"admin": "admins", "operator": "operators", "approver": "approvers", "robot": "service accounts"}
REQUESTERS = {"member": "", "robot": "the service account "}
RECEIPT_FOOTER = """\
Everything above was verified on this machine, from the creation of the key to each approval and signature.
Names of recipients and tokens come from the approved vault policy. Names in quotes come from the coordinator
and are not verified. To see whether a transaction was broadcast and confirmed, look it up on its chain."""


class DisplayNames:
    """The coordinator's display names for members and objects, by id. These names are not signed."""

    def __init__(self, names: Any) -> None:
        self.names = names if isinstance(names, dict) else {}

    def __call__(self, identifier: str) -> str:
        """Return the quoted display name followed by the id, or only the id if there is no name."""
        name = self.names.get(identifier)
        if not isinstance(name, str) or not name:
            return identifier
        # Remove quotes and line breaks, so that a name cannot imitate other parts of the receipt.
        plain = " ".join(name.replace('"', "'").split())
        return f'"{plain}" ({identifier})'


def receipt(
    checked: public.Checked, payloads: Sequence[DecodedPayload], signed: Sequence[public.Signed]
) -> list[str]:
    """Return the lines of a receipt for readers who know no cryptography.

    `payloads` are the decoded payloads, and `signed` has one signature for each of their items.
    """
    intent, policy, manifest = checked.intent, checked.policy, checked.manifest
    requester, named = intent["requester"], DisplayNames(checked.document.get("names"))
    lines = [
        f"RECEIPT {intent['request_id']}",
        f"of vault {named(intent['vault_id'])}",
        "",
        "WHAT WAS SIGNED",
    ]
    rest, book = iter(signed), Book.of(policy)
    descriptors = public.load_descriptors(checked.document, policy)
    for position, each in enumerate(payloads):
        lines += [""] * (position > 0)
        for effect in each.effects:
            lines += [f"  {line}" for line in (say(effect, book), *describe_call(effect, book, descriptors))]
        lines += [f"  | {line}" for line in each.lines]
        signatures = [next(rest) for _ in each.items]
        if each.spend:
            transaction_id = each.spend.transaction_id(signatures)
            lines.append(
                f"  Transaction {transaction_id}"
                if transaction_id
                else "  The transaction also needs other signatures"
            )
        else:
            lines += [
                f"  {line}"
                for signature in signatures
                for line in describe_transaction(intent["sign"], signature)
            ]

    approving = [node_id for node_id in intent["eligible"] if checked.decisions.get(node_id) == "approve"]
    number = f"{len(approving)} of {len(intent['eligible'])} holders ({checked.needed} required)"
    lines += ["", f"APPROVED BY: {number}"]
    cards = public.newest_cards(manifest)
    for node_id in approving:
        lines += [f"  {named(node_id)}", *describe_approvals(checked, node_id, cards[node_id])]
    lines += describe_outside_vote(checked, named)

    lines += ["", "REQUESTED BY", f"  {REQUESTERS[requester['kind']]}{named(requester['id'])}"]
    lines.append(f"    {format_time(intent['not_before'])}")
    if intent["description"]:
        lines.append(f"    with an unverified description: {intent['description']}")

    group = f"{manifest['role'].capitalize()} group {manifest['group_id']}, epoch {manifest['epoch']}"
    lines += [
        *("", "VAULT POLICY", f"  Policy {intent['policy_hash']}"),
        f"    at least {policy['required_approvals']} approvals",
        *(
            f"    {each['approvals']} approvals for amounts above {format_amounts(each['above'])}"
            + (
                f", and {each['outside_approvals']} from outside the group"
                if "outside_approvals" in each
                else ""
            )
            for each in policy.get("spending", [])
        ),
        *(
            f"    calls of {each['function']} at {each['contract']} count by their amounts"
            for each in policy.get("calls", [])
        ),
        f"    may be requested by: {', '.join(ROLES[each] for each in policy['creators']['Sign'])}",
        *("", "KEY SHARES USED", f"  {group}"),
        f"    any {manifest['threshold']} of its {manifest['participants']} holders together",
        f"    certificate {intent['source']['certificate_hash']}",
        *("", *RECEIPT_FOOTER.split("\n")),
    ]
    return lines


def format_amounts(above: Mapping[str, str]) -> str:
    return " or ".join(f"{amount} {symbol}" for symbol, amount in above.items())


def describe_outside_vote(checked: public.Checked, named: DisplayNames) -> Iterator[str]:
    """Yield the section of a receipt that names the people outside the group who approved, if any."""
    vote = checked.outside
    if not vote.needed:
        return
    approving = vote.count(checked.decisions)
    yield from ("", f"APPROVED OUTSIDE THE GROUP BY: {len(approving)} ({vote.needed} required)")
    for each in approving:
        if entry := vote.approvers.get(each):
            yield f"  {entry['name']} ({each}), an approver in the policy"
        else:
            yield f"  {named(each)}, a Main holder"
        yield from describe_approvals(checked, each, entry or vote.holders[each])


def describe_approvals(checked: public.Checked, node_id: str, card: Mapping[str, Any]) -> Iterator[str]:
    """Yield a line for each approval by a voter, which says when and with which credential it was given."""
    passkeys = {each["id"]: each for each in card["credentials"]}
    for each in checked.document["approvals"]:
        if each["node_id"] == node_id and each["decision"] == "approve":
            passkey = passkeys.get(each.get("credential_id"))
            means = "on their own signer node"
            if passkey:
                means = f"with the passkey {passkey['label']} ({PASSKEYS[passkey['algorithm']]})"
            yield f"    {format_time(each['time'])} {means}"


def describe_transaction(sign: Mapping[str, Any], signed: public.Signed) -> list[str]:
    """Return lines with the transaction id and its sender, or with the signing key if there is no id."""
    reader = DECODERS.get((sign["scheme"], sign["hash"]))
    with suppress(DecodeError):
        if reader is decode_ethereum:
            account = public.ethereum_address(public.ethereum_account(signed.key))
            return [f"Transaction 0x{ethereum_transaction_hash(signed)}", f"  from {account}"]
        if reader is decode_protobuf_transaction:
            list(decode_tron(signed.message))
            return [f"Transaction {hashlib.sha256(signed.message).hexdigest()}"]
        if reader is decode_solana:
            list(decode_solana(signed.message))
            # With several signers, the transaction id is the first signature, which may be someone else's.
            if signed.message[:1] == b"\1" or signed.message[:2] in (b"\x80\1", b"\x81\1"):
                return [
                    f"Transaction {public.base58(signed.signature)}",
                    f"  from {public.base58(signed.key)}",
                ]
    return [f"Signed with the key {signed.key.hex()} at {signed.path}"]


def ethereum_transaction_hash(signed: public.Signed) -> str:
    """Return the hash of the signed EVM transaction, in hex. The signature follows all other fields."""
    kind = signed.message[:1] if signed.message[:1] < b"\x80" else b""
    list(decode_ethereum(signed.message))
    fields = split_rlp(signed.message[len(kind) :])[0][1]
    v = int(signed.odd)
    if not kind:
        # In EIP-155, the signature replaces the chain id and two empty fields, and v includes the chain id.
        items = split_rlp(fields)
        chain = int.from_bytes(items[6][1], "big") if len(items) > 6 else None
        fields = fields if chain is None else fields[: -2 - len(rlp_number(chain))]
        v += 27 if chain is None else 35 + 2 * chain
    r, s = (int.from_bytes(half, "big") for half in (signed.signature[:32], signed.signature[32:]))
    content = fields + b"".join(map(rlp_number, (v, r, s)))
    return public.keccak256(kind + rlp_header(0xC0, len(content)) + content).hex()


def rlp_number(number: int) -> bytes:
    """Encode a number as an RLP item."""
    digits = number.to_bytes((number.bit_length() + 7) // 8, "big")
    return digits if len(digits) == 1 and number < 0x80 else rlp_header(0x80, len(digits)) + digits


def rlp_header(kind: int, size: int) -> bytes:
    """Return the RLP length prefix. `kind` is 0x80 for a byte string and 0xC0 for a list."""
    if size <= 55:
        return bytes([kind + size])
    digits = size.to_bytes((size.bit_length() + 7) // 8, "big")
    return bytes([kind + 55 + len(digits)]) + digits


def format_time(milliseconds: int) -> str:
    """Format a Unix time in milliseconds as UTC, to the second."""
    try:
        return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(milliseconds // 1000))
    except (ValueError, OverflowError, OSError):
        return f"{milliseconds} ms"
