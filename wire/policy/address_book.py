"""A vault's address book: the names of recipients, tokens and contracts, which a transaction lacks.

The address book is part of the vault's policy, so the Main group approves every change to it (R35).
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Annotated, cast

from chains import evm_networks
from chains.address_validation import ADDRESS_VALIDATORS, bitcoin_script
from chains.addresses import REGTEST, TESTNET, bitcoin_script_address, evm_checksum_address
from chains.amounts import MAX_DECIMALS
from chains.confusables import is_visible
from chains.decoders.effects import Asset, PaymentEffect
from chains.erc7730.descriptor import Descriptor
from chains.ibc_addresses import is_cosmos_recipient, strip_channel
from chains.solana_token_account import (
    TOKEN_ACCOUNT_LABEL,
    find_unstated_mint,
    is_unstated_token,
    list_token_accounts,
)
from wire.codec.canonical_json import CanonicalError, Json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Record, hexadecimal, identifier, integer, list_of
from wire.policy.attachments import (
    MAX_ATTACHMENT_BYTES,
    NO_ATTACHMENTS,
    AttachmentLoader,
    MissingAttachmentError,
    attachment_hash,
)
from wire.policy.contract_descriptors import MAX_TOTAL_BYTES, ContractDescriptors
from wire.policy.recipient_names import (
    MAX_NAME_LENGTH,
    find_lookalike_names,
    find_name_problem,
    is_simple_name,
)

MAX_RECIPIENTS, MAX_TOKENS, MAX_CONTRACTS = 5000, 100, 500
MAX_MEMO_LENGTH = 256
_MAX_INLINE_RECIPIENTS = 100
# Deriving a recipient's token accounts takes about a millisecond, and the requester chooses the token. With
# more Solana recipients than this, only accounts for the address book's own tokens get names.
_MAX_DERIVED_OWNERS = 100
_SYMBOL = re.compile(r"[A-Za-z0-9][A-Za-z0-9._+-]{0,15}")
_EVM_CHAIN = re.compile(r"chain [1-9][0-9]{0,18}")
_COSMOS_CHAIN = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,49} \(Cosmos\)")
_MEMO_CHAINS = ("Solana", "Tron")
_DENOMINATION = re.compile(r"[!-~]{3,100}")
_EVM_ADDRESS = re.compile(r"0x[0-9a-fA-F]{40}")
# The prefix that all addresses of one type share, and the number of characters that people usually compare
# after that prefix and at the end of an address.
_COMMON_PREFIX = re.compile(r"0x|bc1.|[a-z]{2,20}1|")
_COMPARED_CHARACTERS = 3


def _parse_name(fields: FieldReader, name: str) -> str:
    text = fields.text(name, max_length=MAX_NAME_LENGTH)
    if problem := find_name_problem(text):
        raise WireError(fields.path(name), problem)
    return text


def _parse_chain(fields: FieldReader, name: str) -> str:
    chain = fields.text(name, max_length=64)
    if (
        chain not in ADDRESS_VALIDATORS
        and not _EVM_CHAIN.fullmatch(chain)
        and not _COSMOS_CHAIN.fullmatch(chain)
    ):
        canonical = evm_networks.canonical_name(chain)
        if canonical != chain:
            raise WireError(fields.path(name), f'must be "{canonical}"')
        others = f'{", ".join(ADDRESS_VALIDATORS)} or "cosmoshub-4 (Cosmos)"'
        raise WireError(
            fields.path(name), f'must be an EVM chain with its id, such as "chain 1", or {others}'
        )
    return chain


def _parse_symbol(fields: FieldReader, name: str) -> str:
    symbol = fields.text(name, max_length=16)
    if not _SYMBOL.fullmatch(symbol):
        raise WireError(fields.path(name), "must be 1 to 16 letters and digits")
    return symbol


def _parse_memo(fields: FieldReader, name: str) -> str:
    memo = fields.text(name, max_length=MAX_MEMO_LENGTH)
    if memo != memo.strip() or not all(map(is_visible, memo)):
        raise WireError(fields.path(name), "must be visible text on one line, without spaces at either end")
    return memo


def _check_address(address: str, chain: str, path: str) -> None:
    """Raise `WireError` unless the address is valid and spelled exactly as the decoders spell it.

    An address in another spelling would never match a decoded transaction.
    """
    if chain in ADDRESS_VALIDATORS:
        if not ADDRESS_VALIDATORS[chain](address):
            raise WireError(path, f"is not a valid address on {chain}: copy it again")
    elif _COSMOS_CHAIN.fullmatch(chain):
        if not is_cosmos_recipient(address):
            raise WireError(path, f"is not a valid address on {chain}: copy it again")
    elif not _EVM_ADDRESS.fullmatch(address):
        raise WireError(path, "must be 0x followed by 40 hex digits")
    elif address != (checksummed := evm_checksum_address(bytes.fromhex(address[2:]))):
        # A wrong checksum means a copying error, so no corrected address is suggested for it.
        hint = f"write it with its checksum, {checksummed}" if address == address.lower() else "copy it again"
        raise WireError(path, f"does not have a valid EIP-55 checksum: {hint}")


_Chain = Annotated[str, Codec(_parse_chain)]


@dataclass(frozen=True)
class NamedRecipient(Record):
    """A named recipient. `chain` and `address` are spelled as in decoded effects.

    `memo` is the memo or tag that every payment to this recipient must have, or "" for none.
    """

    name: Annotated[str, Codec(_parse_name)]
    chain: _Chain
    address: Annotated[str, identifier(max_length=100)]
    memo: Annotated[str, Codec(_parse_memo, sparse=True)] = ""

    def check(self, fields: FieldReader) -> None:
        _check_address(self.address, self.chain, fields.path("address"))
        if self.memo and self.chain not in _MEMO_CHAINS and not _COSMOS_CHAIN.fullmatch(self.chain):
            raise WireError(
                fields.path("memo"), "must be empty, because only Solana, Tron and Cosmos chains have memos"
            )


@dataclass(frozen=True)
class NamedContract(Record):
    """A named contract on an EVM chain. `chain` and `address` are spelled as in decoded effects.

    `descriptor` is the hash of an attachment (`wire.policy.contract_descriptors`). It is empty for a contract
    that only needs to be listed, such as WETH. `asset` is the symbol of the token that an ERC-4626 contract
    takes and pays out, which its calls do not name.
    """

    name: Annotated[str, Codec(_parse_name)]
    chain: _Chain
    address: Annotated[str, identifier(max_length=100)]
    descriptor: Annotated[bytes, replace(hexadecimal(32), sparse=True)] = b""
    asset: Annotated[str, Codec(_parse_symbol, sparse=True)] = ""

    @property
    def chain_id(self) -> int:
        return cast(int, evm_networks.evm_chain_id(self.chain))

    def check(self, fields: FieldReader) -> None:
        if not _EVM_CHAIN.fullmatch(self.chain):
            raise WireError(fields.path("chain"), "must be an EVM chain")
        _check_address(self.address, self.chain, fields.path("address"))


@dataclass(frozen=True)
class NamedToken(Record):
    """A named token.

    On Cosmos chains, `contract` is the denomination. It is "" for the native coin of an EVM chain that has
    no `evm_networks.native_symbol`.
    """

    chain: _Chain
    contract: Annotated[str, Codec(partial(FieldReader.text, max_length=100, empty=True))]
    symbol: Annotated[str, Codec(_parse_symbol)]
    decimals: Annotated[int, integer(high=MAX_DECIMALS)]

    def check(self, fields: FieldReader) -> None:
        if not self.contract:
            if self.chain in ADDRESS_VALIDATORS or evm_networks.native_symbol(self.chain):
                raise WireError(
                    fields.path("contract"),
                    "is required, because the chain's native coin already has a symbol",
                )
            return
        if not _COSMOS_CHAIN.fullmatch(self.chain):
            _check_address(self.contract, self.chain, fields.path("contract"))
        elif not _DENOMINATION.fullmatch(self.contract):
            raise WireError(
                fields.path("contract"), "must be the coin's denomination on the chain, such as uatom"
            )
        if self.symbol.lower() in map(str.lower, evm_networks.NATIVE_SYMBOLS):
            raise WireError(fields.path("symbol"), f"{self.symbol} is reserved for a chain's native coin")


@dataclass(frozen=True)
class AddressBook(Record):
    """A vault's address book of named recipients (`payees`), tokens and contracts. It is falsy when empty.

    A name has at most one address on each chain, and an address on a chain has one name, or one name for
    each memo. An address can be both a recipient and a contract.
    """

    NAME, MAX_BYTES = "book", MAX_ATTACHMENT_BYTES

    payees: Annotated[tuple[NamedRecipient, ...], list_of(NamedRecipient, MAX_RECIPIENTS)] = ()
    tokens: Annotated[tuple[NamedToken, ...], list_of(NamedToken, MAX_TOKENS)] = ()
    contracts: Annotated[
        tuple[NamedContract, ...], replace(list_of(NamedContract, MAX_CONTRACTS), sparse=True)
    ] = ()

    def __bool__(self) -> bool:
        return bool(self.payees or self.tokens or self.contracts)

    def check(self, fields: FieldReader) -> None:
        unique: tuple[tuple[str, Iterable[tuple[str, ...]]], ...] = (
            ("payees", ((entry.name.casefold(), "on", entry.chain) for entry in self.payees)),
            ("payees", (_recipient_key(entry) for entry in self.payees)),
            ("tokens", ((entry.chain, entry.symbol.lower()) for entry in self.tokens)),
            ("tokens", ((entry.chain, entry.contract) for entry in self.tokens)),
            ("contracts", ((entry.name.casefold(), "on", entry.chain) for entry in self.contracts)),
            ("contracts", ((entry.chain, entry.address) for entry in self.contracts)),
        )
        for name, keys in unique:
            if duplicate := next((key for key, count in Counter(keys).items() if count > 1), None):
                raise WireError(fields.path(name), f"contains {' '.join(duplicate)} twice")
        self._check_memos(fields.path("payees"))
        # Holders may have approved look-alike names under release 0.2.0, and that policy must stay valid.
        if self.is_inline:
            return
        names = [entry.name for entry in self.payees] + [entry.name for entry in self.contracts]
        for position, first in find_lookalike_names(names):
            beyond = position - len(self.payees)
            entry_path = f"payees[{position}]" if beyond < 0 else f"contracts[{beyond}]"
            raise WireError(
                f"{fields.path(entry_path)}.name",
                f"looks like {first}: use the same spelling, or choose another name",
            )
        if self.contracts:
            self._check_contract_names(fields.path("contracts"))
        for position, contract in enumerate(self.contracts):
            # The coin of a network that is added later must not change which address books are valid.
            known = (each.symbol for each in self.tokens if each.chain == contract.chain)
            if contract.asset not in ("", evm_networks.native_symbol(contract.chain), *known):
                raise WireError(
                    f"{fields.path('contracts')}[{position}].asset",
                    f"must be the symbol of a token on the same chain: add {contract.asset} to the tokens",
                )

    def _check_memos(self, path: str) -> None:
        """Raise `WireError` if an address is listed with a memo and also without, for any memo."""
        with_memo = {(entry.chain, entry.address): entry.name for entry in self.payees if entry.memo}
        for position, entry in enumerate(self.payees if with_memo else ()):
            if not entry.memo and (other := with_memo.get((entry.chain, entry.address))):
                raise WireError(
                    f"{path}[{position}].memo",
                    f"is required, because {other} has the same address and a memo",
                )

    def _check_contract_names(self, path: str) -> None:
        """Raise `WireError` if a contract shares only its name or only its address with a recipient."""
        names = {(entry.chain, entry.address): entry.name for entry in self.payees}
        addresses = {(entry.chain, entry.name): entry.address for entry in self.payees}
        for position, contract in enumerate(self.contracts):
            if (name := names.get((contract.chain, contract.address), contract.name)) != contract.name:
                problem = f"must be {name}, because the recipient with this address has that name"
            elif addresses.get((contract.chain, contract.name), contract.address) != contract.address:
                problem = "is the name of a recipient with another address: choose another name"
            else:
                continue
            raise WireError(f"{path}[{position}].name", problem)

    @cached_property
    def is_inline(self) -> bool:
        """Return whether a policy contains this book itself. The hashes of stored policies depend on it."""
        return (
            len(self.payees) <= _MAX_INLINE_RECIPIENTS
            and not self.contracts
            and not any(each.memo or strip_channel(each.address) != each.address for each in self.payees)
            and len({recipient.name.casefold() for recipient in self.payees}) == len(self.payees)
            and all(is_simple_name(recipient.name) for recipient in self.payees)
        )

    @cached_property
    def hash(self) -> bytes:
        """Return the hash by which a policy names this address book as an attachment."""
        return attachment_hash(self.encode().decode())

    @cached_property
    def _index(self) -> _Index:
        return _Index(self.payees, self.tokens, self.contracts)

    @property
    def is_missing(self) -> bool:
        """Return whether this is an attachment whose content is not available."""
        return False

    @property
    def loader(self) -> AttachmentLoader:
        """Return the source of the contracts' descriptors."""
        return NO_ATTACHMENTS

    def with_descriptors(
        self, descriptors: Iterable[ContractDescriptors], others: AttachmentLoader = NO_ATTACHMENTS
    ) -> AddressBook:
        """Return this address book with descriptors that are not stored yet. `others` supplies the rest."""
        if self.is_inline:
            return self
        texts = [self.encode().decode(), *(each.encode().decode() for each in descriptors)]
        return AttachedAddressBook(self.hash, others.including(texts))

    def find_contract(self, chain: str, address: str) -> NamedContract | None:
        """Return the contract with this address on `chain`, or None. No descriptor is loaded."""
        return self._index.contracts_by_address.get((chain, address))

    def find_token(self, chain: str, contract: str) -> NamedToken | None:
        """Return the token with this contract, or the native coin for "". Listed entries come first."""
        listed = self._index.tokens_by_contract.get((chain, contract))
        network = evm_networks.NETWORKS.get(chain)
        if listed or contract or network is None:
            return listed
        # The coin must not share the limits of a listed asset. No listed symbol contains a space.
        prefix = "native " if network.symbol.lower() in self._index.taken_symbols else ""
        return NamedToken(chain, "", prefix + network.symbol, evm_networks.COIN_DECIMALS)

    @property
    def descriptor_hashes(self) -> tuple[bytes, ...]:
        """Return the hashes of the attachments that the contracts name, without duplicates."""
        return tuple(dict.fromkeys(entry.descriptor for entry in self.contracts if entry.descriptor))

    def check_descriptors(self, old: AddressBook | None = None) -> None:
        """Check the descriptors of the contracts that `old` lacks, and the size of all descriptors.

        Raises MissingAttachmentError, or WireError if a descriptor is invalid or made for another contract.
        """
        known = set(old.contracts if old else ())
        new = [(at, each) for at, each in enumerate(self.contracts) if each.descriptor and each not in known]
        if not new:
            return
        if sum(len(self.loader.read(hash)) for hash in self.descriptor_hashes) > MAX_TOTAL_BYTES:
            problem = f"must have at most {MAX_TOTAL_BYTES >> 20} MiB of descriptors; remove some"
            raise WireError("policy.book.contracts", problem)
        # Contracts with the same descriptor follow each other, so that it is parsed once.
        for position, contract in sorted(new, key=lambda each: each[1].descriptor):
            path = f"policy.book.contracts[{position}].descriptor"
            try:
                descriptors = self.loader.load(ContractDescriptors, contract.descriptor)
            except WireError as error:
                raise WireError(path, error.message) from None
            descriptors.check_made_for(contract.chain_id, contract.address, path)

    def load_descriptors(self, contract: NamedContract) -> tuple[Descriptor, ...]:
        """Return the descriptors of a contract. Raises MissingAttachmentError, or WireError if invalid."""
        if not contract.descriptor:
            return ()
        return self.loader.load(ContractDescriptors, contract.descriptor).descriptors

    def find_recipient(
        self, chain: str, address: str, token: str = "", memos: tuple[str, ...] = ()
    ) -> NamedRecipient | None:
        """Return the recipient who gets funds that are sent to this address on `chain`, or None.

        `token` is the contract of the token that is paid. On Solana, a recipient's associated token account
        for that token also matches. A recipient that requires a memo matches only if that is the only one
        in `memos`, because nobody knows which of several memos an exchange would read.
        """
        by_memo = self._find_by_memo(chain, address, token)
        return by_memo.get("") or (by_memo.get(memos[0]) if len(memos) == 1 else None)

    def find_payee(self, payment: PaymentEffect) -> NamedRecipient | None:
        """Return the recipient of a payment, or None if the address book does not list it."""
        return self.find_recipient(payment.asset.chain, payment.to, payment.asset.contract, payment.memos)

    def list_recipients_at(self, chain: str, address: str, token: str = "") -> Collection[NamedRecipient]:
        """Return all recipients with this address, whichever memo they require."""
        return self._find_by_memo(chain, address, token).values()

    def _find_by_memo(self, chain: str, address: str, token: str) -> Mapping[str, NamedRecipient]:
        if token and address.startswith(TOKEN_ACCOUNT_LABEL):
            mint = self.resolve_token(chain, token)
            owners = {} if is_unstated_token(mint) else self._index.owners_by_token_account(chain, mint)
            address = owners.get(address, "")
        listed = self._index.recipients_by_address
        # The decoder cannot tell regtest from the other test networks, so it spells every script as tb1.
        if address.startswith("tb1") and (chain, address) not in listed:
            address = bitcoin_script_address(bitcoin_script(address, TESTNET), REGTEST)
        return listed.get((chain, address), {})

    def resolve_token(self, chain: str, token: str) -> str:
        """Return the listed mint of a Solana transfer that does not state one, or else `token` itself."""
        if not is_unstated_token(token):
            return token
        mints = (entry.contract for entry in self.tokens if entry.chain == chain)
        return find_unstated_mint(token, mints) or token

    def find_lookalike(self, address: str) -> NamedRecipient | NamedContract | None:
        """Return an entry whose address differs from `address` but begins and ends alike, or None.

        Such an address was probably made for an address poisoning attack.
        """
        entry = self._index.entries_by_ends.get(_address_ends(address))
        return entry if entry and entry.address != address else None

    def symbol_and_decimals(self, asset: Asset) -> tuple[str, int] | None:
        """Return the symbol and decimals of an asset, or None if it has no name or is an NFT."""
        if asset.number is not None:
            return None
        if asset.symbol:
            return asset.symbol, asset.decimals or 0
        token = self.find_token(asset.chain, self.resolve_token(asset.chain, asset.contract))
        if token is None or asset.decimals not in (None, token.decimals):
            return None
        return token.symbol, token.decimals

    def find_asset(self, chain: str, symbol: str) -> Asset | None:
        """Return the native coin or the listed token that has this symbol on an EVM chain, or None."""
        if symbol == evm_networks.native_symbol(chain):
            return Asset(chain, symbol=symbol, decimals=18)
        tokens = (token for token in self.list_assets(chain) if token.symbol == symbol)
        return next((Asset(chain, token.contract) for token in tokens), None)

    def list_assets(self, chain: str) -> list[NamedToken]:
        """Return the named assets of a chain: its coin, which has no `contract`, and then its tokens."""
        coin = self.find_token(chain, "")
        tokens = [token for token in self.tokens if token.chain == chain and token.contract]
        return [coin, *tokens] if coin else tokens

    @property
    def symbols(self) -> frozenset[str]:
        """Return the symbols that a vault policy may use, which nodes of every release know."""
        return evm_networks.NATIVE_SYMBOLS.union(token.symbol for token in self.tokens)

    @property
    def network_symbols(self) -> frozenset[str]:
        """Return the symbols of the well-known networks' coins, which the rules of a node may use too."""
        coins = (self.find_token(chain, "") for chain in evm_networks.NETWORKS)
        return frozenset(coin.symbol for coin in coins if coin)

    def fee_symbols(self, symbols: Iterable[str]) -> frozenset[str]:
        """Return those of `symbols` in which network fees can be paid."""
        fee_tokens = (
            token for token in self.tokens if not token.contract or _COSMOS_CHAIN.fullmatch(token.chain)
        )
        fee_coins = evm_networks.NATIVE_SYMBOLS.union(token.symbol for token in fee_tokens)
        return (fee_coins | self.network_symbols).intersection(symbols)


class AttachedAddressBook(AddressBook):
    """An address book that a policy names by its hash. Its entries are loaded when they are first read.

    Reading them raises MissingAttachmentError if the loader lacks the attachment, or WireError if the
    attachment is invalid. The address book therefore never looks empty.
    """

    _loader: AttachmentLoader

    def __init__(self, hash: bytes, loader: AttachmentLoader = NO_ATTACHMENTS) -> None:
        vars(self).update(hash=hash, is_inline=False, _loader=loader)

    @property
    def is_missing(self) -> bool:
        try:
            self._loader.load(AddressBook, self.hash)
        except MissingAttachmentError:
            return True
        return False

    def __bool__(self) -> bool:
        return True

    def to_json(self) -> dict[str, Json]:
        return self.load().to_json()

    def __eq__(self, other: object) -> bool:
        return isinstance(other, AddressBook) and other.hash == self.hash

    def __hash__(self) -> int:
        return hash(self.hash)

    def __repr__(self) -> str:
        return f"AttachedAddressBook({self.hash.hex()})"

    def load(self) -> AddressBook:
        """Return the parsed attachment. Only the loader's cache holds it, which bounds the memory."""
        book = self._loader.load(AddressBook, self.hash)
        if book.is_inline:
            # Otherwise the same policy would have two encodings (R8).
            raise WireError("policy.book", "must be inline, because it is small and simple enough")
        return book

    @property
    def payees(self) -> tuple[NamedRecipient, ...]:  # type: ignore[override,unused-ignore]
        return self.load().payees

    @property
    def tokens(self) -> tuple[NamedToken, ...]:  # type: ignore[override,unused-ignore]
        return self.load().tokens

    @property
    def contracts(self) -> tuple[NamedContract, ...]:  # type: ignore[override,unused-ignore]
        return self.load().contracts

    @property
    def loader(self) -> AttachmentLoader:
        return self._loader

    @property
    def _index(self) -> _Index:  # type: ignore[override,unused-ignore]
        return self.load()._index


class _Index:
    """The lookup tables of an address book, with which no lookup has to read all recipients."""

    def __init__(
        self,
        recipients: tuple[NamedRecipient, ...],
        tokens: tuple[NamedToken, ...],
        contracts: tuple[NamedContract, ...],
    ) -> None:
        self.contracts_by_address = {(entry.chain, entry.address): entry for entry in contracts}
        self.recipients_by_address: dict[tuple[str, str], dict[str, NamedRecipient]] = {}
        named: list[NamedRecipient | NamedContract] = [*contracts, *recipients]
        self.entries_by_ends = {_address_ends(entry.address): entry for entry in named}
        self.tokens_by_contract = {(token.chain, token.contract): token for token in tokens}
        self.taken_symbols = {token.symbol.lower() for token in tokens if not _is_network_coin(token)}
        self._addresses_by_chain: dict[str, set[str]] = {}
        for entry in recipients:
            self.recipients_by_address.setdefault((entry.chain, entry.address), {})[entry.memo] = entry
            self._addresses_by_chain.setdefault(entry.chain, set()).add(entry.address)
        self._owners: dict[tuple[str, str], Mapping[str, str]] = {}

    def owners_by_token_account(self, chain: str, token: str) -> Mapping[str, str]:
        """Return the recipients' addresses on `chain` by their associated token accounts for `token`."""
        if (chain, token) in self._owners:
            return self._owners[chain, token]
        addresses = self._addresses_by_chain.get(chain, set())
        is_listed = (chain, token) in self.tokens_by_contract
        if not is_listed and len(addresses) > _MAX_DERIVED_OWNERS:
            return {}
        owners = {account: owner for owner in addresses for account in list_token_accounts(owner, token)}
        if is_listed:
            self._owners[chain, token] = owners
        return owners


def list_descriptor_hashes(text: str) -> tuple[bytes, ...]:
    """Return the hashes of the descriptors that an address book's text names. An invalid text names none."""
    try:
        return AddressBook.parse(text.encode()).descriptor_hashes if '"descriptor"' in text else ()
    except CanonicalError, WireError:
        return ()


def _is_network_coin(token: NamedToken) -> bool:
    """Return whether an entry names a coin with a reserved symbol, or as the table of networks does."""
    network = evm_networks.NETWORKS.get(token.chain)
    symbols = {*evm_networks.NATIVE_SYMBOLS, *([network.symbol] if network else ())}
    return not token.contract and token.symbol.lower() in map(str.lower, symbols)


def _recipient_key(entry: NamedRecipient) -> tuple[str, ...]:
    return entry.chain, entry.address, *(("with the memo", entry.memo) if entry.memo else ())


def _address_ends(address: str) -> tuple[str, str]:
    """Return the characters at the start and the end of an address that people usually compare."""
    address = strip_channel(address)
    start = _COMMON_PREFIX.match(address)
    rest = address[start.end() if start else 0 :].lower()
    return rest[:_COMPARED_CHARACTERS], rest[-_COMPARED_CHARACTERS:]


EMPTY_ADDRESS_BOOK = AddressBook()
