"""An API client's signed request, which the coordinator forwards together with the intent (R35).

A node verifies the client's signature, and builds from the signed body what the intent must contain. The
organisation is not in the body: the signed path names the vault, and the vault's trust anchor names its
organisation.

A request for a transfer may leave the nonce and the fees to the coordinator, so the node cannot build its
transaction. It compares each field that the client did sign instead. The node's binding of the external id
then fixes the nonce, or on Bitcoin the anchor coin, and its rule limits the fee. A request for a sweep backs
several intents, which the node adds up (`signers/checks/payments/sweeps.py`).
"""

import re
from base64 import b64decode, b64encode
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from hashlib import sha256
from itertools import pairwise
from typing import Annotated
from urllib.parse import parse_qsl

from chains.bitcoin.replace_by_fee import NotReplaceableError
from chains.bitcoin.spend import BitcoinSpend
from chains.decoders.effects import DecodeError
from mpc.errors import MPCError
from wire.codec.canonical_json import CanonicalError, Json, canonical_bytes, parse_json
from wire.codec.client_fields import ClientFields, read_external_id
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Record, data, list_of
from wire.intents.intent import SIGN, Intent
from wire.intents.payloads import DecodedPayload
from wire.intents.sign_batch import SignBatch
from wire.policy.address_book import AddressBook
from wire.policy.attachments import NO_ATTACHMENTS, AttachmentLoader
from wire.policy.vault_policy import VaultPolicy
from wire.signing.api_signature import MAX_SIGNATURE, is_signed_by
from wire.signing.batch_input import parse_batch_input, resolve_batch
from wire.signing.bitcoin_request import BitcoinFees, BitcoinTransferRequest, find_spend, is_bitcoin_body
from wire.signing.cobo_bitcoin import CoboBitcoinReplacement, CoboBitcoinTransfer, is_bitcoin_order
from wire.signing.cobo_ids import derive_transaction_id, derive_wallet_id
from wire.signing.cobo_request import (
    ORDER_PATHS,
    CoboMessage,
    CoboOrder,
    CoboReplacement,
    CoboTransfer,
    Source,
)
from wire.signing.conflict_keys import derive_account, evm_payments
from wire.signing.fee_bump import build_replacement_batch, is_empty_transaction, is_plain_transaction
from wire.signing.sweep_request import SweepRequest
from wire.signing.transfer_request import EvmCall, FeeChoice, TransferRequest

# This limits the time between the client's signature and the creation of the intent. The coordinator accepts
# a client's clock that is two minutes off, and the rest allows for a slow coordinator.
MAX_CREATION_DELAY_MS = 10 * 60 * 1000
# The later intents of a sweep are created only when their gas is mined.
MAX_SWEEP_DELAY_MS = 24 * 3600 * 1000
# The limit counts the request that created a payment and all requests that have replaced it since.
MAX_HTTP_REQUESTS = 32
# The query parameter with the group that a client expects to sign. Unlike `target_group_id`, it leaves the
# body as it was, so that older nodes can parse it and an Idempotency-Key still finds its request.
EXPECTED_GROUP = "expected_group_id"
NO_AMOUNT = "no amount "
_MESSAGE = re.compile(rb"POST\|([^|]*)\|([0-9]{1,16})\|([^|]*)\|(.*)", re.DOTALL)
_CREATE = re.compile(rb"/v2/vaults/([0-9A-Fa-f-]{36})/(requests|transfers|sweeps)")
_REPLACE = re.compile(rb"/v2/requests/[0-9A-Za-z_-]{1,64}/replace")
_REPLACE_TRANSFER = re.compile(rb"/v2/transfers/[0-9A-Za-z_-]{1,64}/(speed_up|cancel)")
_REPLACE_COBO = re.compile(rb"/v2/transactions/([0-9A-Fa-f-]{36})/(speedup|drop)")


def _parse_message(fields: FieldReader, name: str) -> bytes:
    try:
        return b64decode(fields.text(name, max_length=SignedRequestChain.MAX_BYTES), validate=True)
    except ValueError:
        raise WireError(fields.path(name), "must be Base64") from None


@dataclass(frozen=True)
class SignedHttpRequest(Record):
    """One signed HTTP request. `message` holds the signed bytes: METHOD|PATH|TIMESTAMP|QUERY|BODY."""

    message: Annotated[bytes, Codec(_parse_message, lambda message: b64encode(message).decode())]
    signature: Annotated[bytes, data(high=MAX_SIGNATURE)]

    @property
    def content_hash(self) -> str:
        """Return the hash of PATH|BODY, by which a replacement names this request and all its retries."""
        _, path, _, _, body = self.message.split(b"|", 4)
        return sha256(path + b"|" + body).hexdigest()


@dataclass(frozen=True)
class SignedRequestChain(Record):
    """The HTTP request for a signature, followed by each request that sped it up or cancelled it."""

    NAME, VERSION, MAX_BYTES = "signed_request", 1, 1 << 19

    calls: Annotated[tuple[SignedHttpRequest, ...], list_of(SignedHttpRequest, MAX_HTTP_REQUESTS)]

    def check(self, fields: FieldReader) -> None:
        if not self.calls:
            raise WireError(fields.path("calls"), "must not be empty")


@dataclass(frozen=True)
class VerifiedRequest:
    """The facts that a signed request proves about an intent.

    `requester` is the API public key in hex. `payments_hash` covers the vault, the payments and their nonces,
    but not the fees. `message_hash` identifies the last HTTP request. `first_signed_at` and `signed_at` are
    the timestamps of the first and the last HTTP request, in Unix milliseconds. `transfer_hash` covers the
    vault and the payment of a transfer without its nonce, and is "" for any other request. It starts
    with `NO_AMOUNT` if the transfer sends everything or consolidates coins.
    `is_complete` means that the client also signed the group, and what each of its fee bumps replaces.
    `sweep_gas` is a sweep's `max_gas` in wei, as a decimal number, and is "" for any other request.
    `output_ids` are the external ids of a Bitcoin transfer's outputs.
    """

    requester: str
    external_id: str
    payments_hash: str
    message_hash: str
    first_signed_at: int
    signed_at: int
    transfer_hash: str
    is_complete: bool
    sweep_gas: str
    is_cobo: bool
    output_ids: tuple[str, ...]


@dataclass(frozen=True)
class _ParsedHttpRequest:
    path: bytes
    signed_at: int
    json: Json
    body: ClientFields
    groups: tuple[str, ...]
    content_hash: str


def verify(
    text: str, intent: Intent, policy: str = "", attachments: AttachmentLoader = NO_ATTACHMENTS
) -> VerifiedRequest:
    """Verify that the intent's requester signed a request for exactly this intent.

    `text` is a canonically encoded `SignedRequestChain`. A transfer also needs `policy`, the text of the
    vault policy that the intent names, and the policy's `attachments`. Raises `WireError`, which names the
    field at fault.
    """
    try:
        return _verify(SignedRequestChain.parse(text.encode()), intent, policy, attachments)
    except (CanonicalError, NotReplaceableError, MPCError, DecodeError) as error:
        raise WireError(SignedRequestChain.NAME, str(error)) from None


def _verify(
    chain: SignedRequestChain, intent: Intent, policy: str, attachments: AttachmentLoader
) -> VerifiedRequest:
    requests = [_verify_http_request(each, intent.requester.api_key) for each in chain.calls]
    first, last = requests[0], requests[-1]
    cobo = _parse_cobo_order(first)
    external_id = cobo.request_id if cobo else read_external_id(first.body)
    for each in requests[1:]:
        if cobo and (path := _REPLACE_COBO.fullmatch(each.path)):
            own_id = derive_transaction_id(intent.vault_id, external_id)
            _require_equal("transaction_id", path[1].decode().lower(), own_id)
        else:
            _require_equal("external_id", external_id, read_external_id(each.body))
    kind = b""
    if path := _CREATE.fullmatch(first.path):
        _require_equal("vault_id", path[1].decode().lower(), intent.vault_id)
        kind = path[2]
    elif not cobo:
        raise WireError("path", "is not the path that creates a request, a transfer or a sweep")
    max_delay = MAX_SWEEP_DELAY_MS if kind == b"sweeps" else MAX_CREATION_DELAY_MS
    if not -MAX_CREATION_DELAY_MS <= intent.not_before - last.signed_at <= max_delay:
        raise WireError("timestamp", "the signed request had expired, or was not yet valid, at not_before")

    _require_equal("type", SIGN, intent.type)
    message, sweep_gas, output_ids = chain.calls[-1].message, "", tuple[str, ...]()
    if cobo:
        if not _check_replaced_hashes(requests):
            raise WireError("replaces_hash", "is required to raise the fee of a transaction of Cobo's API")
        book = _parse_book(policy, intent, attachments)
        payments_hash, transfer_hash = _check_cobo_order(cobo, requests[1:], intent, book)
    elif kind == b"sweeps":
        if last is not first:
            raise WireError("path", "replaces a request of a sweep, which a client cannot sign")
        sweep = SweepRequest.parse(first.json, _parse_book(policy, intent, attachments))
        sweep.check_intent(intent)
        payments_hash, transfer_hash, sweep_gas = sweep.hash_terms(intent.vault_id), "", str(sweep.max_gas)
        # A node accepts each message hash for one intent only.
        message += intent.digest()
    elif kind == b"transfers" and is_bitcoin_body(first.json):
        order = BitcoinTransferRequest.parse(first.json)
        output_ids = tuple(filter(None, order.output_ids))
        payments_hash, transfer_hash = _check_bitcoin_transfer(order, requests[1:], intent)
    elif kind == b"transfers":
        transfer = TransferRequest.parse(first.json, _parse_book(policy, intent, attachments))
        payments_hash, transfer_hash = _check_transfer(transfer, requests[1:], intent)
    else:
        payments_hash, transfer_hash = _check_sign_request(requests, intent), ""
    _require_equal(
        "description",
        last.body.take("description") if last.body.has("description") else "",
        intent.description,
    )
    # If the client names no group or no holders, the coordinator chooses them.
    for group in first.groups:
        _require_equal("target_group_id", group.lower(), intent.target.group_id)
    if last is first and first.body.has("source_node_ids"):
        _require_equal("source_node_ids", first.body.texts("source_node_ids"), intent.eligible)
    _require_equal(
        "accept_overlap", last is first and _read_flag(first.body, "accept_overlap"), intent.overlap_accepted
    )
    return VerifiedRequest(
        requester=intent.requester.api_key,
        external_id=external_id,
        payments_hash=payments_hash,
        message_hash=sha256(intent.requester.api_key.encode() + message).hexdigest(),
        first_signed_at=first.signed_at,
        signed_at=last.signed_at,
        transfer_hash=transfer_hash,
        is_complete=_check_replaced_hashes(requests) and bool(first.groups),
        sweep_gas=sweep_gas,
        is_cobo=cobo is not None,
        output_ids=output_ids,
    )


def _check_replaced_hashes(requests: Sequence[_ParsedHttpRequest]) -> bool:
    """Check that each fee bump follows the request that it names, and return whether all of them name one.

    Otherwise the coordinator could leave out a cancellation, and bump the payment instead. The speed-up and
    the cancellation of a transfer mean the same whatever they follow.
    """
    named = []
    for replaced, request in pairwise(requests):
        named.append(request.body.has("replaces_hash") or not _REPLACE.fullmatch(request.path))
        if request.body.has("replaces_hash"):
            _require_equal("replaces_hash", request.body.text("replaces_hash").lower(), replaced.content_hash)
    return all(named)


def _check_sign_request(requests: Sequence[_ParsedHttpRequest], intent: Intent) -> str:
    """Check that the intent signs the batch that the requests describe, and return its payments hash."""
    first, *replacements = requests
    if not all(_REPLACE.fullmatch(each.path) for each in replacements):
        raise WireError("path", "is not the path that replaces a request")
    # A client signs each retry of a fee bump again, and the path shows that they are all the same bump.
    if len({each.path for each in requests}) < len(requests):
        raise WireError("path", "replaces the same request twice")
    _require_equal("type", first.body.text("type"), SIGN)
    original = requested = _with_batch(intent, parse_batch_input(first.body.take("sign")))
    for request in replacements:
        rise = request.body.integer("rise") if request.body.has("rise") else None
        requested = _with_batch(
            intent, build_replacement_batch(requested, rise, call_off=_read_flag(request.body, "call_off"))
        )
    _require_equal("sign", requested.sign, intent.sign)
    return hash_payments(original)


def _parse_book(text: str, intent: Intent, attachments: AttachmentLoader) -> AddressBook:
    """Return the address book of the intent's policy. Another book could give a symbol to another token."""
    policy = VaultPolicy.parse(text.encode())
    if policy.hash() != intent.policy_hash:
        raise WireError("policy", "is not the vault policy that the intent names")
    return policy.with_attachments(attachments).book


def _parse_cobo_order(request: _ParsedHttpRequest) -> CoboOrder | CoboBitcoinTransfer | None:
    record = ORDER_PATHS.get(request.path)
    if record is CoboTransfer and is_bitcoin_order(request.json):
        return CoboBitcoinTransfer.from_json(request.json)
    return record.from_json(request.json) if record else None


def _check_cobo_order(
    order: CoboOrder | CoboBitcoinTransfer,
    replacements: Sequence[_ParsedHttpRequest],
    intent: Intent,
    book: AddressBook,
) -> tuple[str, str]:
    """Check the intent against a body of Cobo's API. Return the hashes that a native request would have."""
    _check_cobo_source(order.source, intent)
    if isinstance(order, CoboBitcoinTransfer):
        return _check_bitcoin_transfer(order.resolve(), replacements, intent)
    if not isinstance(order, CoboMessage):
        return _check_transfer(order.resolve(book), replacements, intent)
    if replacements or (batch := intent.sign) is None:
        raise WireError("path", "replaces a message, which has no fee")
    path = batch.items[0].path
    _require_equal("destination", _with_batch(intent, order.build_batch(path)).sign, batch)
    key = next(each for each in intent.expected if each.curve == batch.curve)
    _require_equal("from", order.source.address, derive_account(key, path, batch.derivation_rule))
    return hash_payments(intent), ""


def _check_cobo_source(source: Source, intent: Intent) -> None:
    wallet_id = source.wallet_id.lower()
    _require_equal("wallet_id", wallet_id, derive_wallet_id(intent.vault_id, wallet_id[:8]))
    _require_equal("target_group_id", source.group_id or intent.target.group_id, intent.target.group_id)


def _check_transfer(
    transfer: TransferRequest, replacements: Sequence[_ParsedHttpRequest], intent: Intent
) -> tuple[str, str]:
    """Check that the intent signs the requested transfer, or its requested speed-up or cancellation.

    Return the payments hash and the transfer hash, which are the same for all three.
    """
    cancels, fees = _read_replacements(transfer, replacements, intent)
    payment = next(evm_payments(intent), None)
    if payment is None or intent.sign is None or len(intent.sign.items) != 1:
        raise WireError("sign", "must be exactly one EVM transaction")
    transaction = payment.transaction
    _require_equal("chain_id", transfer.chain_id, transaction.chain_id)
    _require_equal("from", transfer.sender, payment.account)
    if not is_plain_transaction(transaction):
        raise WireError("sign", "must have no access list, blobs or authorizations")
    if not cancels:
        call = EvmCall(transaction.to, transaction.value, transaction.data)
        _require_equal("to, asset or amount", transfer.call, call)
    elif not is_empty_transaction(transaction, payment.account):
        raise WireError("sign", "must be the empty transaction to the sender, because it is a cancellation")

    # A transaction of type 0 or 1 pays its whole gas price to whoever builds the block.
    tip = transaction.tip if transaction.type > 1 else transaction.gas_price
    for field, requested, actual in (
        ("nonce", transfer.nonce, transaction.nonce),
        ("gas", fees.gas, transaction.gas),
        ("max_fee_per_gas", fees.max_fee_per_gas, transaction.gas_price),
        ("max_priority_fee_per_gas", fees.max_priority_fee_per_gas, tip),
    ):
        if requested is not None:
            _require_equal(field, requested, actual)

    to, value, call_data = transfer.call
    parts: list[Json] = [
        intent.vault_id,
        transfer.chain_id,
        transfer.sender.hex(),
        to.hex(),
        str(value),
        call_data.hex(),
    ]
    return _transfer_hash(parts, str(transaction.nonce)), _transfer_hash(parts, "")


def _read_replacements(
    transfer: TransferRequest, replacements: Sequence[_ParsedHttpRequest], intent: Intent
) -> tuple[bool, FeeChoice]:
    """Return whether the replacements end in a cancellation, and the fees that the client last signed."""
    cancels, fees, gas = False, transfer.fees, transfer.fees.gas
    for request in replacements:
        # A native replacement follows the current fees, which the client does not sign.
        fees = FeeChoice()
        if path := _REPLACE_COBO.fullmatch(request.path):
            body = CoboReplacement.from_json(request.json)
            cancels, fees = path[2] == b"drop", body.fee.resolve(transfer.chain_id)
            gas = gas if cancels else fees.gas or gas
            if body.source:
                _check_cobo_source(body.source, intent)
        elif path := _REPLACE_TRANSFER.fullmatch(request.path):
            cancels = path[1] == b"cancel"
        elif _REPLACE.fullmatch(request.path):
            # This endpoint raises the fees of the newest transaction, which may be a cancellation.
            cancels = cancels or _read_flag(request.body, "call_off")
        else:
            raise WireError("path", "is not the path that speeds up or cancels a transfer")
    # The gas limit of the payment binds its speed-ups, but not its cancellation.
    return cancels, fees if cancels else replace(fees, gas=gas)


def _check_bitcoin_transfer(
    transfer: BitcoinTransferRequest, replacements: Sequence[_ParsedHttpRequest], intent: Intent
) -> tuple[str, str]:
    """Check a Bitcoin transfer as `_check_transfer` does, with the anchor coin in place of the nonce."""
    # The coordinator could leave out any replacement but the last, so only the last one counts.
    cancels, attempt = False, transfer
    for request in replacements:
        if path := _REPLACE_COBO.fullmatch(request.path):
            body = CoboBitcoinReplacement.from_json(request.json)
            cancels, attempt = path[2] == b"drop", transfer.replaced(body.resolve(transfer))
            if body.source:
                _check_cobo_source(body.source, intent)
        elif path := _REPLACE_TRANSFER.fullmatch(request.path):
            cancels, attempt = path[1] == b"cancel", transfer.replaced(BitcoinFees.read(request.body))
        else:
            raise WireError("path", "is not the path that speeds up or cancels a transfer")
    if (spend := find_spend(intent)) is None:
        raise WireError("sign", "must be exactly one PSBT")
    attempt.check_spend(spend, cancels=cancels)
    parts = [intent.vault_id, transfer.network, *(each.encode().hex() for each in transfer.payments)]
    # The parts tell the kinds apart, because `SEND_ALL` has the amount 0 and a consolidation has no payment.
    anchor, mark = spend.psbt.transaction.inputs[0].outpoint.hex(), NO_AMOUNT if transfer.kind else ""
    return _transfer_hash(parts, anchor), mark + _transfer_hash(parts, "")


def _transfer_hash(parts: Sequence[Json], nonce: str) -> str:
    return sha256(b"quorate/transfer/v1" + canonical_bytes([*parts, nonce])).hexdigest()


def _verify_http_request(request: SignedHttpRequest, api_key: str) -> _ParsedHttpRequest:
    """Verify that the API key signed a POST request, and return its path, timestamp and body."""
    if not re.fullmatch("[0-9a-f]{64}|[0-9a-f]{66}", api_key):
        raise WireError("requester", "the requester in the intent is not an API key")
    if not is_signed_by(bytes.fromhex(api_key), request.signature, request.message):
        raise WireError("signature", f"is not a signature by API key {api_key}")
    parts = _MESSAGE.fullmatch(request.message)
    if parts is None:
        raise WireError("message", "is not a POST request")
    json = parse_json(parts[4], compose=True)
    body = ClientFields(json, "")
    groups = [value for name, value in parse_qsl(parts[3].decode("latin-1")) if name == EXPECTED_GROUP]
    if body.has("target_group_id") and (group := body.text("target_group_id", empty=True)):
        groups.append(group)
    return _ParsedHttpRequest(parts[1], int(parts[2]), json, body, tuple(groups), request.content_hash)


def _with_batch(intent: Intent, batch: SignBatch) -> Intent:
    """Return a copy of the intent that signs `batch`, with its payloads resolved."""
    return replace(intent, sign=resolve_batch(batch, intent.expected))


def _read_flag(body: ClientFields, name: str) -> bool:
    return body.has(name) and body.boolean(name)


def _require_equal(field: str, requested: object, actual: object) -> None:
    if requested != actual:
        raise WireError(field, "differs from what the requester signed")


def hash_payments(intent: Intent) -> str:
    """Return a hash that stays the same when only fees change."""
    parts = [list(_without_fee(intent, each)) for each in intent.decoded_payloads]
    return sha256(b"quorate/payments/v1" + canonical_bytes([intent.vault_id, parts])).hexdigest()


def _without_fee(intent: Intent, payload: DecodedPayload) -> Iterator[Json]:
    """Yield the JSON values that identify a decoded payload regardless of its fee."""
    if isinstance(payload, BitcoinSpend):
        # A higher fee comes out of the change. The hash must equal those that older releases have stored.
        spend = payload.psbt.transaction
        outputs = (each for each, key in zip(spend.outputs, payload.returned, strict=True) if key is None)
        yield sorted(f"{coin.txid.hex()}:{coin.index}" for coin in spend.inputs)
        yield sorted(f"{each.script.hex()}:{each.amount}" for each in outputs)
    elif payment := next(evm_payments(intent, payload.items), None):
        # The type and the access list change what a transaction costs, not what it does.
        transaction = payment.transaction
        yield [
            payment.account.hex(),
            str(transaction.chain_id),
            str(transaction.nonce),
            transaction.to.hex(),
            str(transaction.value),
        ]
        yield [transaction.data.hex(), [each.hex() for each in transaction.blobs]]
        yield [[part.hex() for part in each] for each in transaction.authorizations]
    elif batch := intent.sign:
        # Other messages have no nonce or coin that makes them exclude each other, so only identical bytes
        # count as the same payment.
        yield [batch.scheme, batch.hash, [each.to_json() for each in payload.items]]
