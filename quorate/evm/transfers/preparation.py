"""The checks that need the chain, before anybody is asked to approve: nonces, balances, gas and fees.

Everything here runs outside a database transaction, because a provider may take seconds to respond.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from typing import Any, cast
from uuid import UUID

from chains.addresses import evm_checksum_address
from chains.decoders.ethereum import ACCESS_LIST, DYNAMIC_FEE, LEGACY, EvmTransaction
from chains.evm_networks import evm_chain
from mpc.message_hash import hash_message
from mpc.signing import MAX_ITEMS
from quorate.evm import accounts
from quorate.evm.accounts import Sender
from quorate.evm.provider import Block, RpcProvider, has_provider, parse_quantity
from quorate.evm.token_decimals import NoContract, check_paid_coin, check_paid_token
from quorate.evm.transfers import fees, gas_cap, queue
from quorate.evm.transfers.l1_fee import read_l1_reserve
from quorate.evm.transfers.node_fee_limit import NodeFeeLimit
from quorate.payments.errors import ProviderRefusal, ProviderUnavailable, RowError
from quorate.restore.state import require_not_restored
from vaults import policies
from vaults.errors import ErrorCode, ServiceError, invalid, wrong_state
from vaults.models import Vault
from wire.policy.address_book import AddressBook, NamedToken
from wire.signing.fee_bump import raise_fees
from wire.signing.transfer_request import (
    COIN_DECIMALS,
    EvmCall,
    FeeChoice,
    decode_token_transfer,
    list_assets,
)

MAX_ROWS = MAX_ITEMS
_BALANCE_OF = hash_message("keccak256", b"balanceOf(address)")[:4]
_ERROR_STRING = hash_message("keccak256", b"Error(string)")[:4]
# Without a provider, the tip is only a guess, so callers should name it.
_OFFLINE_TIP = 10**9
_MAX_REASON = 200
_FALSE = f"0x{bytes(32).hex()}"
# This is the JSON-RPC error code of a call that failed (EIP-1474).
_EXECUTION_ERROR = 3
# Each entry is an address with its storage keys (EIP-2930).
_AccessList = Sequence[tuple[bytes, Sequence[bytes]]]


@dataclass(frozen=True)
class TransferOrder:
    """One transfer as a caller ordered it. `nonce`, `type` and the parts of `fees` may be left open."""

    call: EvmCall
    external_id: str = ""
    description: str = ""
    nonce: int | None = None
    fees: FeeChoice = field(default_factory=FeeChoice)
    type: int | None = None
    access_list: tuple[Any, ...] = ()
    # This is true for a script's call, which may need an earlier transaction's effect. A payment never does.
    may_depend_on_queue: bool = False
    # This is true if the coordinator chooses the amount (`quorate.evm.transfers.whole_balance`).
    sends_all: bool = False
    # See `Transfer` for these two.
    sweep_id: UUID | None = None
    gas_for: int | None = None
    # The id is random unless the caller derives it.
    transfer_id: UUID | None = None
    # The prices that the coordinator chooses are raised by this percentage.
    rise: int = 0


@dataclass(frozen=True)
class Payment:
    """What a call pays, as people read it. For a contract call, that is only its value in the coin."""

    asset: NamedToken
    recipient: str
    amount: int


@dataclass(frozen=True)
class PreparedRow:
    """An order with its complete transaction, whose nonce is only a placeholder unless it was named."""

    order: TransferOrder
    transaction: EvmTransaction
    payment: Payment
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True)
class ChainView:
    """An account as its provider reported it. `mined_count` and `balances` are from the same block.

    `balances` maps token contracts and `queue.COIN` to base units. It omits tokens that are not checked.
    """

    mined_count: int
    pending_count: int
    balances: Mapping[str, int]


@dataclass(frozen=True)
class PreparedTransfers:
    """Transfers of one account that are ready for `services.create_transfers`.

    `chain` is None if the chain has no RPC provider. The transfers are then signed, but not broadcast.
    `l1_reserve` is the wei that each of them needs on the OP Stack, in addition to its value and its gas.
    """

    vault: Vault
    chain_id: int
    sender: Sender
    rows: tuple[PreparedRow, ...]
    chain: ChainView | None
    l1_reserve: int = 0


def prepare_transfers(
    vault: Vault,
    chain_id: int,
    sender: Sender,
    orders: Sequence[TransferOrder],
    provider: RpcProvider | None = None,
) -> PreparedTransfers:
    """Complete and simulate the transactions of 1 to 64 orders, and read the account's nonce and balances.

    Raises ServiceError: 2006 for an invalid order, 2029 for a transaction that would fail, and
    `ProviderUnavailable`. With several orders, an error in one of them is a `RowError`.
    """
    if not 0 < len(orders) <= MAX_ROWS:
        raise ServiceError(
            ErrorCode.INVALID, f"One approval covers 1 to {MAX_ROWS} transfers, not {len(orders)}."
        )
    require_not_restored(vault.pk)
    book = policies.current_policy(vault).book
    payments = [describe_payment(order.call, book, chain_id) for order in orders]
    for position, payment in enumerate(payments):
        # A gap filler has no amount, and must stay possible.
        if payment.amount and not payment.asset.contract:
            with row_errors(position, len(orders)):
                check_paid_coin(payment.asset)
    fee_limit = NodeFeeLimit.of(book, chain_id)
    if not has_provider(chain_id):
        offline = [_complete_offline(order, chain_id) for order in orders]
        fee_warnings = (tuple(fee_limit.warn(each)) for each in offline)
        rows = map(PreparedRow, orders, offline, payments, fee_warnings, strict=True)
        return PreparedTransfers(vault, chain_id, sender, tuple(rows), None)

    provider = provider or RpcProvider(chain_id)
    head = provider.latest_block()
    market = fees.read_market_fees(provider, head)
    mined_count = provider.transaction_count(sender.address, head.number)
    pending_count = max(mined_count, provider.transaction_count(sender.address, "pending"))
    balances = {queue.COIN: read_balance(provider, sender.address, queue.COIN, head.number)}
    first_unused, next_nonce = mined_count, pending_count
    # A plain payment gets its nonce only under the account's lock, so the queue does not matter here.
    needs_queue = any(order.nonce is not None or order.may_depend_on_queue for order in orders)
    if needs_queue and (account := accounts.find_account(vault, chain_id, sender)):
        first_unused = queue.first_unused_nonce(account, mined_count)
        next_nonce = queue.next_free_nonce(account, pending_count)

    prepared = []
    token_warnings: dict[str, list[str]] = {}
    for position, (order, payment) in enumerate(zip(orders, payments, strict=True)):
        nonce = next_nonce if order.nonce is None else order.nonce
        with row_errors(position, len(orders)):
            if nonce < first_unused:
                raise nonce_too_low(nonce, next_nonce)
            transaction = _build_transaction(order, chain_id, nonce, market)
            if order.fees.gas is not None:
                check_named_gas(provider, head, sender, transaction)
            # A call may depend on a transaction that is not mined yet, as a deposit depends on its approval.
            # It cannot be simulated then, so the caller's gas limit is taken on trust.
            is_behind = order.may_depend_on_queue and nonce > first_unused
            is_simulated, token = not (is_behind and order.fees.gas), payment.asset.contract
            if token and is_simulated and token not in balances:
                balances[token] = read_balance(provider, sender.address, token, head.number)
            if token and token not in token_warnings:
                # An earlier transaction of the queue may deploy the token.
                with nullcontext() if is_simulated else suppress(NoContract):
                    token_warnings[token] = check_paid_token(provider, payment.asset)
            if is_simulated:
                estimate = _simulate(provider, sender, order, transaction, is_behind=is_behind)
                gas = order.fees.gas or choose_gas(provider, head, sender.address, estimate)
                transaction = replace(transaction, gas=gas)
        if order.fees.max_fee_per_gas is None:
            transaction = raise_fees(transaction, order.rise) if order.rise else transaction
            transaction = fee_limit.fit(transaction, market)
        warnings = (*token_warnings.get(token, ()), *fee_limit.warn(transaction))
        if nonce > next_nonce and all(each.nonce != nonce - 1 for each in orders):
            warnings += (
                f"The nonce is {nonce}, but the next free nonce was {next_nonce} when this was requested. It"
                " cannot be mined until other transactions have used every nonce before it.",
            )
        prepared.append(PreparedRow(order, transaction, payment, warnings))
    l1_reserve = read_l1_reserve(provider, [row.transaction for row in prepared])
    chain = ChainView(mined_count, pending_count, balances)
    return PreparedTransfers(vault, chain_id, sender, tuple(prepared), chain, l1_reserve)


def choose_gas(provider: RpcProvider, head: Block, sender: str, estimate: int) -> int:
    """Return the gas limit for an estimate. Raises ServiceError 2029 if no transaction can have that much."""
    gas = gas_cap.limit_gas(provider, head, sender, fees.add_gas_headroom(estimate))
    if gas < estimate:
        raise wrong_state(
            f"The transaction needs {estimate} gas, which is more than {gas_cap.describe_limit(gas)}."
            " Split it into smaller transactions."
        )
    return gas


def estimate_gas(provider: RpcProvider, sender: str, transaction: EvmTransaction) -> int:
    """Return the gas that the transaction needs now, whatever its gas limit and fees.

    Raises `ProviderRefusal` if it would fail.
    """
    return provider.simulate(_parse_estimate, "eth_estimateGas", _call_parameters(sender, transaction))


def describe_payment(call: EvmCall, book: AddressBook, chain_id: int) -> Payment:
    """Return the token payment that a call makes if the address book names the token, or else its value."""
    assets = {asset.contract: asset for asset in list_assets(book, chain_id)}
    to = evm_checksum_address(call.to) if call.to else ""
    if to in assets and (decoded := decode_token_transfer(call)):
        return Payment(assets[to], evm_checksum_address(decoded[0]), decoded[1])
    return Payment(
        assets.get(queue.COIN) or NamedToken(evm_chain(chain_id), "", "", COIN_DECIMALS), to, call.value
    )


def build_balance_call(address: str, token: str) -> dict[str, str]:
    """Return the parameter of an eth_call that asks for an account's balance of a token."""
    data = _BALANCE_OF + bytes.fromhex(address[2:]).rjust(32, b"\0")
    return {"to": token, "data": f"0x{data.hex()}"}


def read_balance(provider: RpcProvider, address: str, token: str, block: int) -> int:
    """Return an account's balance of a token or of `queue.COIN`. Raises ServiceError 2029 for a non-token."""
    if token == queue.COIN:
        return provider.quantity("eth_getBalance", address, hex(block))
    try:
        balance = provider.simulate(
            lambda result: None if result == "0x" else parse_quantity(result[:66]),
            "eth_call",
            build_balance_call(address, token),
            hex(block),
        )
    except ProviderRefusal as refusal:
        if not refusal.is_revert:
            raise ProviderUnavailable(provider.chain_id, f"JSON-RPC error {refusal.rpc_code}") from None
        message = (
            f"The token contract at {token} on chain {provider.chain_id} reverts when asked for a balance."
        )
        raise wrong_state(message, "asset") from None
    if balance is None:
        raise wrong_state(f"There is no token contract at {token} on chain {provider.chain_id}.", "asset")
    return balance


def nonce_too_low(nonce: int, next_nonce: int) -> ServiceError:
    return wrong_state(
        f"nonce too low: nonce {nonce} is already used. The next nonce is {next_nonce}.", "nonce"
    )


@contextmanager
def row_errors(position: int, row_count: int) -> Iterator[None]:
    """Turn an error into a `RowError` for the row at `position`, if there are several rows."""
    try:
        yield
    except ServiceError as error:
        if row_count == 1 or isinstance(error, ProviderUnavailable):
            raise
        raise RowError(position, error) from None


def check_named_gas(provider: RpcProvider, head: Block, sender: Sender, transaction: EvmTransaction) -> None:
    """Raise ServiceError 2006 for a named gas limit with which the chain would refuse the transaction."""
    gas = transaction.gas
    minimum = fees.intrinsic_gas(EvmCall(transaction.to, transaction.value, transaction.data))
    if gas < minimum:
        # Under EIP-2780 some transactions need less.
        with suppress(ProviderRefusal):
            minimum = min(minimum, estimate_gas(provider, sender.address, transaction))
    _check_min_gas(gas, minimum)
    if (limit := gas_cap.limit_gas(provider, head, sender.address, gas)) < gas:
        raise invalid("gas", f"must be at most {gas_cap.describe_limit(limit)}")


def _check_min_gas(gas: int, minimum: int) -> None:
    if gas < minimum:
        raise invalid("gas", f"must be at least {minimum} for this transaction")


def _build_transaction(
    order: TransferOrder, chain_id: int, nonce: int, market: fees.MarketFees
) -> EvmTransaction:
    """Return the order's transaction. Its gas limit is 0 unless the caller named one."""
    type, max_fee, tip = fees.choose_prices(order.fees, order.type, market)
    if type == LEGACY and order.access_list:
        type = ACCESS_LIST
    return EvmTransaction(
        type, nonce, max_fee, order.fees.gas or 0, *order.call, chain_id, tip, order.access_list
    )


def _complete_offline(order: TransferOrder, chain_id: int) -> EvmTransaction:
    """Return the transaction for a chain without a provider. The nonce and the fee are never guessed."""
    if order.nonce is None or order.fees.max_fee_per_gas is None:
        name = "nonce" if order.nonce is None else "max_fee_per_gas"
        message = f"{name} is required, because the coordinator has no RPC provider for chain {chain_id}."
        raise ServiceError(ErrorCode.MISSING, message, name)
    transaction = _build_transaction(order, chain_id, order.nonce, fees.MarketFees(0, _OFFLINE_TIP))
    if order.fees.gas is not None:
        _check_min_gas(order.fees.gas, fees.intrinsic_gas(order.call))
    return replace(transaction, gas=order.fees.gas or fees.OFFLINE_GAS)


def _simulate(
    provider: RpcProvider,
    sender: Sender,
    order: TransferOrder,
    transaction: EvmTransaction,
    *,
    is_behind: bool,
) -> int:
    """Return the gas that the transaction needs. Raises `ProviderRefusal` if it would fail."""
    parameters = _estimate_parameters(sender, order, transaction)
    try:
        gas = provider.simulate(_parse_estimate, "eth_estimateGas", parameters)
        # ERC-20 allows a token to refuse a transfer by returning false, without reverting.
        if decode_token_transfer(order.call):
            call = {name: parameters[name] for name in ("from", "to", "data")}
            if provider.simulate(str, "eth_call", call, "latest") == _FALSE:
                raise ProviderRefusal(_EXECUTION_ERROR, "the token's transfer function returns false")
    except ProviderRefusal as refusal:
        reason = _revert_reason(refusal.data)
        detail = refusal.message if reason in refusal.message else f"{refusal.message}: {reason}"
        advice = (
            " If it depends on a transfer that is not mined yet, name its gas limit." if is_behind else ""
        )
        message = f"The transaction would fail: {detail.rstrip('.')}.{advice}"
        raise ProviderRefusal(refusal.rpc_code, message, refusal.data) from None
    return gas


def _parse_estimate(result: Any) -> int:
    """Parse the result of eth_estimateGas. Raises ValueError for 0, with which no transaction can run."""
    if not (gas := parse_quantity(result)):
        raise ValueError
    return gas


def _estimate_parameters(sender: Sender, order: TransferOrder, transaction: EvmTransaction) -> dict[str, Any]:
    """Return the transaction object for eth_estimateGas, with every field that the caller named.

    The nonce is left out, because providers refuse to simulate any nonce but the next.
    """
    parameters = _call_parameters(sender.address, transaction)
    if order.fees.gas:
        parameters["gas"] = hex(order.fees.gas)
    if (order.fees.max_fee_per_gas, order.fees.max_priority_fee_per_gas) != (None, None):
        if transaction.type == DYNAMIC_FEE:
            parameters |= {
                "maxFeePerGas": hex(transaction.gas_price),
                "maxPriorityFeePerGas": hex(transaction.tip),
            }
        else:
            parameters["gasPrice"] = hex(transaction.gas_price)
    return parameters


def _call_parameters(sender: str, transaction: EvmTransaction) -> dict[str, Any]:
    """Return the transaction object for a simulation, without a nonce, a gas limit and fees."""
    parameters: dict[str, Any] = {
        "from": sender,
        "value": hex(transaction.value),
        "data": f"0x{transaction.data.hex()}",
    }
    if transaction.to:
        parameters["to"] = f"0x{transaction.to.hex()}"
    if access_list := cast(_AccessList, transaction.access_list):
        parameters["accessList"] = [
            {"address": f"0x{address.hex()}", "storageKeys": [f"0x{key.hex()}" for key in keys]}
            for address, keys in access_list
        ]
    return parameters


def _revert_reason(data: Any) -> str:
    """Return the text in revert data of the form Error(string), or "" for any other data."""
    try:
        encoded = bytes.fromhex(data.removeprefix("0x"))
    except AttributeError, ValueError:
        return ""
    if not encoded.startswith(_ERROR_STRING):
        return ""
    length = min(int.from_bytes(encoded[36:68]), _MAX_REASON)
    return "".join(each for each in encoded[68 : 68 + length].decode(errors="replace") if each.isprintable())
