"""The terms by which a request can be found: words, amounts, addresses and transaction hashes.

All terms are case-folded. An amount starts with "=" and an address or hash with "#", so that a search for the
start of a word matches neither.
"""

import logging
import re
from collections.abc import Iterable, Iterator
from hashlib import sha256

from chains.address_validation import bitcoin_script
from chains.addresses import REGTEST, TESTNET, bitcoin_script_address, evm_checksum_address
from chains.amounts import format_decimal
from chains.bitcoin.spend import BitcoinSpend
from chains.bitcoin.transaction import BitcoinTransaction
from chains.decoders.cosmos import CosmosTransaction
from chains.decoders.effects import (
    NETWORK,
    AllowanceEffect,
    Asset,
    ContractCallEffect,
    Effect,
    OperationEffect,
    OwnerChangeEffect,
    PaymentEffect,
    TextEffect,
)
from chains.decoders.ethereum import EvmTransaction
from chains.decoders.registry import parse_transaction
from chains.decoders.solana import SolanaMessage
from chains.decoders.tron import TronTransaction
from chains.ibc_addresses import strip_channel
from chains.solana_token_account import TOKEN_ACCOUNT_LABEL
from mpc.base58 import b58encode
from mpc.message_hash import hash_message
from quorate.dashboard.models import MAX_TERM_LENGTH
from quorate.payments.models import BaseTransfer
from tss.ceremonies import signatures
from tss.models import RequestType, TssRequest
from tss.reports.summaries import load_documents
from wire.intents.intent import Intent
from wire.policy.address_book import AddressBook
from wire.signing.conflict_keys import evm_payments
from wire.typed_input import remove_invisible
from wire.user_input import normalize

logger = logging.getLogger(__name__)

# Only the start of a signed text or a memo is indexed, because such a text can be very long.
_MAX_TEXT = 200


def word_terms(text: str) -> list[str]:
    """Return a term for each word of the text. Punctuation separates words."""
    folded = normalize("NFKC", remove_invisible(text)).casefold()
    return [word[:MAX_TERM_LENGTH] for word in re.findall(r"[^\W_]+", folded)]


def amount_term(amount: int, decimals: int) -> str:
    """Return the term for an amount of base units. It does not depend on the asset's number of decimals."""
    return f"={format_decimal(amount, decimals).replace(',', '')}"[:MAX_TERM_LENGTH]


def identifier_term(text: str) -> str:
    """Return the term for an address or a transaction hash, or for the start of either."""
    return f"#{text.casefold().removeprefix('0x')}"[:MAX_TERM_LENGTH]


def request_terms(request: TssRequest, transfer_texts: Iterable[str]) -> set[str]:
    """Return all terms of a request. `transfer_texts` are the descriptions and ids of its transfers."""
    terms = set(word_terms(" ".join((request.description, request.external_id, *transfer_texts))))
    if request.type == RequestType.SIGN:
        try:
            terms.update(_payload_terms(request))
        except ValueError as error:
            # One corrupt row must not stop the index. The request's page reports the damage.
            logger.warning("request %s cannot be decoded for the search index: %s", request.pk, error)
    return terms


def transfer_terms(transfer: BaseTransfer, book: AddressBook) -> Iterator[str]:
    """Yield the terms of one transfer, without those of the others in its request. Prefetch `attempts`."""
    yield from word_terms(f"{transfer.description} {transfer.external_id}")
    yield identifier_term(transfer.account.address)
    for attempt in transfer.attempts.all():
        yield from map(identifier_term, (attempt.transaction_hash, attempt.request_id))
        for effect in attempt.transaction.effects():
            yield from effect_terms(effect, book)


def _payload_terms(request: TssRequest) -> Iterator[str]:
    documents = load_documents(request)
    intent = documents.intent
    for payload in intent.decoded_payloads:
        for effect in payload.effects:
            yield from effect_terms(effect, documents.book)
    for payment in evm_payments(intent):
        yield identifier_term(evm_checksum_address(payment.account))
    yield from map(identifier_term, _transaction_hashes(request, intent))


def effect_terms(effect: Effect, book: AddressBook) -> Iterator[str]:
    """Yield the terms of one payment or other effect."""
    match effect:
        case PaymentEffect(asset, amount, to, payer) if to != NETWORK:
            yield from _asset_terms(asset, amount, book)
            yield from _address_terms(
                book, asset.chain, to, payer, *effect.via, token=asset.contract, memos=effect.memos
            )
        case AllowanceEffect(asset, allowed, spender, owner=owner):
            yield from _asset_terms(asset, allowed, book)
            yield from _address_terms(book, asset.chain, spender, owner, *effect.via)
        case ContractCallEffect(chain, contract, caller=caller):
            yield from _address_terms(book, chain, contract, caller, *effect.via)
        case OwnerChangeEffect(chain, safe, added, removed):
            yield from _address_terms(book, chain, safe, added, removed, *effect.via)
        case OperationEffect(chain, parties=parties, contract=contract, account=account):
            addresses = (party.address for party in parties)
            yield from _address_terms(book, chain, contract, account, *addresses, *effect.via)
        case TextEffect(text):
            yield from word_terms(text[:_MAX_TEXT])


def _asset_terms(asset: Asset, amount: int | None, book: AddressBook) -> Iterator[str]:
    """Yield the asset's symbol and contract, and the amount as the request's page shows it."""
    symbol, decimals = book.symbol_and_decimals(asset) or ("", asset.decimals or 0)
    yield from word_terms(symbol)
    if asset.contract:
        yield identifier_term(book.resolve_token(asset.chain, asset.contract))
    if amount is not None:
        yield amount_term(amount, decimals)


def _address_terms(
    book: AddressBook, chain: str, *addresses: str, token: str = "", memos: tuple[str, ...] = ()
) -> Iterator[str]:
    """Yield each address that is not empty, and its name in the address book."""
    for address in filter(None, addresses):
        yield identifier_term(strip_channel(address.removeprefix(TOKEN_ACCOUNT_LABEL)))
        # The decoder spells the addresses of all test networks with tb1.
        if address.startswith("tb1"):
            yield identifier_term(bitcoin_script_address(bitcoin_script(address, TESTNET), REGTEST))
        if recipient := book.find_recipient(chain, address, token, memos):
            yield from word_terms(recipient.name)
            # On Solana, the transaction names the recipient's token account instead of this address.
            yield identifier_term(recipient.address)


def _transaction_hashes(request: TssRequest, intent: Intent) -> Iterator[str]:
    """Yield the hashes by which block explorers know the request's transactions, once they are signed."""
    if (batch := intent.sign) is None:
        return
    payloads = intent.decoded_payloads
    parsed = [parse_transaction(batch.scheme, batch.hash, payload.data) for payload in payloads]
    # The signatures take a query, which a request without a transaction does not need.
    has_transaction = any(parsed) or any(isinstance(payload, BitcoinSpend) for payload in payloads)
    if not has_transaction or not (stored := signatures.serialize_signatures(request)):
        return
    outputs = signatures.assemble_signed_payloads(request, stored)
    remaining = iter(stored)
    for payload, transaction, output in zip(payloads, parsed, outputs, strict=True):
        own_signatures = [next(remaining)["signature"] for _ in payload.items]
        signed = bytes.fromhex(output.get("transaction", ""))
        if isinstance(payload, BitcoinSpend):
            # The signatures that an unfinished PSBT lacks do not change the id if its inputs are SegWit.
            spend = BitcoinTransaction.parse(signed) if signed else payload.psbt.transaction
            yield spend.txid[::-1].hex()
            continue
        match transaction:
            case EvmTransaction():
                yield hash_message("keccak256", signed).hex()
            case SolanaMessage():
                yield b58encode(bytes.fromhex(own_signatures[0]))
            case TronTransaction():
                yield sha256(payload.data).hexdigest()
            case CosmosTransaction() if signed:
                yield sha256(signed).hexdigest()
