"""Decoder for EVM contract calls: tokens (ERC-20), NFT collections (ERC-721, ERC-1155) and Safe accounts."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial

from chains import evm_networks
from chains.addresses import evm_checksum_address
from chains.decoders import evm_operations, solidity_abi
from chains.decoders.effects import (
    FOREVER,
    Action,
    AllowanceEffect,
    Asset,
    ContractCallEffect,
    DecodeError,
    DetailEffect,
    OwnerChangeEffect,
    PaymentEffect,
    UnknownEffect,
    deadline_or_none,
)
from mpc.message_hash import hash_message

# MultiSend and MultiSendCallOnly: 1.3.0, each at two addresses, and 1.4.1 (safe-global/safe-deployments).
_MULTI_SEND = {
    "0xA238CBeb142c10Ef7Ad8442C6D1f9E89e07e7761",
    "0x998739BFdAAdde7C933B942a68053933098f9EDa",
    "0x38869bf66a61cF6bDB996A6aE40D5853Fd43B526",
    "0x40A2aCCbd92BCA938b02010E17A5b8929b49130D",
    "0xA1dabEF33b3B82c7814B6D82A79e50F4AC44102B",
    "0x9641d764fc13c8B624c04430C7356C1C7C8102e2",
}
# The same two contracts in version 1.5.0, in which the zero address stands for the Safe itself.
_MULTI_SEND_150 = {
    "0x218543288004CD07832472D464648173c77D7eB7",
    "0xA83c336B20401Af773B6219BA5027174338D1836",
}
# The maximum nesting of Safes that own Safes. It is more than people use, and far below Python's recursion
# limit.
_MAX_DEPTH = 4
_SELECTOR_SIZE = 4
# Wallets append identifiers to call data, such as Safe's 32 bytes. A known function never reads them.
MAX_SUFFIX = 256
# A Safe's other operation, 1 (DELEGATECALL), lets foreign code do anything with the account.
_OPERATION_CALL = 0
_MULTI_SEND_SELECTOR = hash_message("keccak256", b"multiSend(bytes)")[:_SELECTOR_SIZE]


def format_address(account: bytes | int) -> str:
    """Format an account, given as bytes or as an integer, as a full address with its EIP-55 checksum."""
    return evm_checksum_address(account if isinstance(account, bytes) else account.to_bytes(20))


def native_coin(chain: str) -> Asset:
    """Return the native coin of an EVM chain, which always has 18 decimals."""
    return Asset(chain, symbol=evm_networks.native_symbol(chain), decimals=18)


def describe_suffix(suffix: bytes) -> Iterator[Action]:
    """Yield the detail that shows the bytes after a known function's arguments, if there are any."""
    if suffix:
        yield DetailEffect("call data suffix", suffix.hex())


def is_built_in(selector: bytes) -> bool:
    """Return whether the function is one of a token or a Safe, whose meaning no allowlist may replace."""
    return selector in _FUNCTIONS or selector in _GUARDED


@dataclass(frozen=True)
class ContractCaller:
    """The account on whose behalf contract calls are decoded.

    `account` is "" for the signing key. `depth` is the number of Safes through which the key acts. `native`
    overrides the native coin on a chain that is not an ordinary EVM chain.
    """

    chain: str
    account: str = ""
    depth: int = 0
    native: Asset | None = None

    def decode_call(self, to: bytes | int, value: int, data: bytes) -> Iterator[Action]:
        """Yield all effects of one call to the account `to`."""
        contract, coin = format_address(to), self.native or native_coin(self.chain)
        # The address book lists only EVM contracts.
        if self.native is None:
            operation = evm_operations.decode_operation(coin, contract, self.account, value, data)
            if operation and len(operation[1]) <= MAX_SUFFIX:
                yield from (operation[0], *describe_suffix(operation[1]))
                return
        if value or not data:
            yield PaymentEffect(coin, value, contract, self.account)
        if not data:
            return
        selector = data[:_SELECTOR_SIZE]
        types, decoder = _FUNCTIONS.get(selector, ((), None))
        try:
            decoded = solidity_abi.split_arguments(types, data[_SELECTOR_SIZE:]) if decoder else None
        except DecodeError:
            decoded = None
        if decoder is None or decoded is None or len(decoded[1]) > MAX_SUFFIX:
            yield ContractCallEffect(
                self.chain, contract, selector.hex(), self.account, data=data, value=value
            )
            yield from self.find_safe_takeovers(contract, data)
        else:
            yield from decoder(self, contract, *decoded[0])
            yield from describe_suffix(decoded[1])

    def decode_inner_call(self, to: bytes | int, value: int, data: bytes) -> Iterator[Action]:
        """Yield the effects of a call that a contract account makes. Token effects get the call's data."""
        for effect in self.decode_call(to, value, data):
            if (
                isinstance(effect, PaymentEffect | AllowanceEffect)
                and effect.asset.contract
                and not effect.via
            ):
                yield replace(effect, data=data)
            else:
                yield effect

    def find_safe_takeovers(self, contract: str, data: bytes) -> Iterator[Action]:
        """Yield the ways in which a partly decoded call could take over a Safe or change its owners.

        Contracts accept arguments in many non-canonical forms, and none of them may hide such a change.
        """
        if data[:_SELECTOR_SIZE] not in _GUARDED:
            return
        types, decoder = _GUARDED[data[:_SELECTOR_SIZE]]
        try:
            arguments = solidity_abi.decode_arguments_leniently(types, data[_SELECTOR_SIZE:])
        except DecodeError:
            yield UnknownEffect(
                f"a malformed transaction may take over Safe {contract} and all its assets", True
            )
            return
        for effect in decoder(self, contract, *arguments):
            if isinstance(effect, OwnerChangeEffect) or (
                isinstance(effect, UnknownEffect) and effect.forbidden
            ):
                yield effect


_FunctionDecoder = Callable[..., Iterator[Action]]
_Table = dict[bytes, tuple[tuple[str, ...], _FunctionDecoder]]
# Decoders by selector: for the functions that are decoded from their canonical form, and for the functions
# that `ContractCaller.find_safe_takeovers` searches for.
_FUNCTIONS: _Table = {}
_GUARDED: _Table = {}


def _decodes(
    signature: str, tables: Iterable[_Table] = (_FUNCTIONS,)
) -> Callable[[_FunctionDecoder], _FunctionDecoder]:
    """Return a decorator that registers a decoder for the function with this Solidity signature.

    The decoder receives the caller, the contract's address and the function's arguments.
    """
    types = tuple(signature.partition("(")[2].rstrip(")").split(","))

    def register(decoder: _FunctionDecoder) -> _FunctionDecoder:
        for table in tables:
            table[hash_message("keccak256", signature.encode())[:_SELECTOR_SIZE]] = types, decoder
        return decoder

    return register


_decodes_and_guards = partial(_decodes, tables=(_FUNCTIONS, _GUARDED))
_guards = partial(_decodes, tables=(_GUARDED,))


def permit_deadline(seconds: int) -> int | None:
    """Return the deadline of an ERC-2612 or DAI permit. Some tokens take 0 to mean that there is none."""
    return deadline_or_none(seconds or FOREVER)


# ERC-20, and the functions of ERC-721 that have the same selectors


@_decodes("transfer(address,uint256)")
def _transfer(caller: ContractCaller, token: str, to: int, amount: int) -> Iterator[Action]:
    yield PaymentEffect(Asset(caller.chain, token), amount, format_address(to), caller.account)


@_decodes("transferFrom(address,address,uint256)")
def _transfer_from(caller: ContractCaller, token: str, owner: int, to: int, amount: int) -> Iterator[Action]:
    yield PaymentEffect(
        Asset(caller.chain, token, unsure=True), amount, format_address(to), format_address(owner)
    )


@_decodes("approve(address,uint256)")
def _approve(caller: ContractCaller, token: str, spender: int, amount: int) -> Iterator[Action]:
    yield AllowanceEffect(
        Asset(caller.chain, token, unsure=True), amount, format_address(spender), owner=caller.account
    )


@_decodes("permit(address,address,uint256,uint256,uint8,bytes32,bytes32)")
def _permit(
    caller: ContractCaller, token: str, owner: int, spender: int, amount: int, deadline: int, *_signature: int
) -> Iterator[Action]:
    """Yield the allowance of an ERC-2612 permit, which the owner signed and this call submits."""
    asset = Asset(caller.chain, token)
    yield AllowanceEffect(
        asset,
        amount,
        format_address(spender),
        owner=format_address(owner),
        deadline=permit_deadline(deadline),
    )


@_decodes("increaseAllowance(address,uint256)")
def _increase_allowance(caller: ContractCaller, token: str, spender: int, amount: int) -> Iterator[Action]:
    yield AllowanceEffect(
        Asset(caller.chain, token), amount, format_address(spender), more=True, owner=caller.account
    )


# ERC-721 and ERC-1155


@_decodes("safeTransferFrom(address,address,uint256)")
def _transfer_erc721(
    caller: ContractCaller, token: str, owner: int, to: int, number: int, data: bytes = b""
) -> Iterator[Action]:
    yield from _transfer_erc1155_batch(caller, token, owner, to, [number], [1], data)


_decodes("safeTransferFrom(address,address,uint256,bytes)")(_transfer_erc721)


@_decodes("safeTransferFrom(address,address,uint256,uint256,bytes)")
def _transfer_erc1155(
    caller: ContractCaller, token: str, owner: int, to: int, number: int, amount: int, data: bytes
) -> Iterator[Action]:
    yield from _transfer_erc1155_batch(caller, token, owner, to, [number], [amount], data)


@_decodes("safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)")
def _transfer_erc1155_batch(
    caller: ContractCaller,
    token: str,
    owner: int,
    to: int,
    numbers: list[int],
    amounts: list[int],
    data: bytes,
) -> Iterator[Action]:
    # Compliant contracts reject lists of different lengths. Decoding them would hide the rest of the longer
    # list.
    if len(numbers) != len(amounts):
        yield UnknownEffect(
            f"a batch transfer in NFT collection {token} with different numbers of token ids and amounts"
        )
        return
    if not numbers:
        yield UnknownEffect(f"a batch transfer in NFT collection {token} that transfers nothing")
    for number, amount in zip(numbers, amounts, strict=True):
        yield PaymentEffect(
            Asset(caller.chain, token, number=number), amount, format_address(to), format_address(owner)
        )
    if data:
        yield UnknownEffect(
            f"{len(data)} bytes of data that are passed to {format_address(to)} with the transfer"
        )


@_decodes("setApprovalForAll(address,bool)")
def _approve_all(caller: ContractCaller, token: str, spender: int, approved: int) -> Iterator[Action]:
    yield AllowanceEffect(
        Asset(caller.chain, token), None if approved else 0, format_address(spender), owner=caller.account
    )


# Safe


@_decodes_and_guards(
    "execTransaction(address,uint256,bytes,uint8,uint256,uint256,uint256,address,address,bytes)"
)
def _exec_transaction(
    caller: ContractCaller,
    safe: str,
    to: int,
    value: int,
    data: bytes,
    operation: int,
    _safe_gas: int,
    _base_gas: int,
    gas_price: int,
    _gas_token: int,
    refund_to: int,
    _signatures: bytes,
) -> Iterator[Action]:
    yield from decode_safe_transaction(caller, safe, to, value, data, operation, gas_price, refund_to)


def decode_safe_transaction(
    caller: ContractCaller,
    safe: str,
    to: int,
    value: int,
    data: bytes,
    operation: int,
    gas_price: int,
    refund_to: int,
) -> Iterator[Action]:
    """Yield the effects of a Safe transaction once enough of the Safe's owners have signed it."""
    if caller.depth == _MAX_DEPTH:
        # The inner transaction stays undecoded, and may be a DELEGATECALL.
        yield UnknownEffect(
            f"a transaction of Safe {safe} that is nested too deeply in other transactions", forbidden=True
        )
        return
    inner = replace(caller, account=safe, depth=caller.depth + 1)
    operations = _expand_multi_send(inner, operation, to, value, data)
    for each in operations:
        yield from (replace(effect, via=(safe, *effect.via)) for effect in _decode_operation(inner, *each))
    if not operations:
        yield UnknownEffect(f"a call of Safe {safe} with an empty batch")
    if gas_price:
        recipient = format_address(refund_to) if refund_to else "whoever submits the transaction"
        yield UnknownEffect(f"Safe {safe} pays {recipient} an unknown amount as a gas refund")


@_guards("execTransactionFromModule(address,uint256,bytes,uint8)")
@_guards("execTransactionFromModuleReturnData(address,uint256,bytes,uint8)")
@_guards("executeUserOp(address,uint256,bytes,uint8)")
@_guards("executeUserOpWithErrorString(address,uint256,bytes,uint8)")
def _execute_as_module(
    caller: ContractCaller, safe: str, to: int, value: int, data: bytes, operation: int
) -> Iterator[Action]:
    """Yield what a Safe does for one of its modules, or for its ERC-4337 module."""
    yield from decode_safe_transaction(caller, safe, to, value, data, operation, 0, 0)


def _takeover(role: str, _caller: ContractCaller, safe: str, contract: int) -> Iterator[Action]:
    """Yield the danger of giving `contract` a `role` in which it controls the Safe."""
    yield UnknownEffect(
        f"{role} {format_address(contract)} may take over Safe {safe} and all its assets", forbidden=True
    )


# A module needs no signatures, a fallback handler vouches for any message in the Safe's name (ERC-1271), and
# Safes up to 1.2.0 can replace their own code.
_decodes_and_guards("enableModule(address)")(partial(_takeover, "module"))
_decodes_and_guards("setFallbackHandler(address)")(partial(_takeover, "fallback handler"))
_decodes_and_guards("changeMasterCopy(address)")(partial(_takeover, "implementation"))


@_guards("setGuard(address)")
def _set_guard(_caller: ContractCaller, safe: str, guard: int) -> Iterator[Action]:
    """Yield the danger of a new guard, which can also block its own removal."""
    if guard:
        yield UnknownEffect(f"guard {format_address(guard)} may lock Safe {safe} permanently", forbidden=True)


@_decodes_and_guards("approveHash(bytes32)")
@_decodes_and_guards("signMessage(bytes)")
def _approve_hash(_caller: ContractCaller, safe: str, _content: int | bytes) -> Iterator[Action]:
    """Yield the danger of approving a hash or a message, which may stand for any transaction of the Safe."""
    yield UnknownEffect(f"an approved hash may authorise any transaction of Safe {safe}", forbidden=True)


@_decodes_and_guards("addOwnerWithThreshold(address,uint256)")
def _add_owner(caller: ContractCaller, safe: str, owner: int, threshold: int) -> Iterator[Action]:
    yield OwnerChangeEffect(caller.chain, safe, added=format_address(owner), threshold=threshold)


@_decodes_and_guards("removeOwner(address,address,uint256)")
def _remove_owner(
    caller: ContractCaller, safe: str, _previous: int, owner: int, threshold: int
) -> Iterator[Action]:
    yield OwnerChangeEffect(caller.chain, safe, removed=format_address(owner), threshold=threshold)


@_decodes_and_guards("swapOwner(address,address,address)")
def _swap_owner(caller: ContractCaller, safe: str, _previous: int, old: int, new: int) -> Iterator[Action]:
    yield OwnerChangeEffect(caller.chain, safe, added=format_address(new), removed=format_address(old))


@_decodes_and_guards("changeThreshold(uint256)")
def _change_threshold(caller: ContractCaller, safe: str, threshold: int) -> Iterator[Action]:
    yield OwnerChangeEffect(caller.chain, safe, threshold=threshold)


_SafeOperation = tuple[int, int | bytes, int, bytes]


def _decode_operation(
    safe: ContractCaller, operation: int, to: int | bytes, value: int, data: bytes
) -> Iterator[Action]:
    """Yield the effects of one operation of a Safe. Anything but an ordinary call is forbidden."""
    if operation == _OPERATION_CALL:
        yield from safe.decode_inner_call(to, value, data)
    else:
        function = f"function 0x{data[:_SELECTOR_SIZE].hex()}" if data else "no call data"
        why = (
            f"DELEGATECALL: the code of {format_address(to)} may take over Safe {safe.account} and all its"
            f" assets ({function}, on {evm_networks.display_name(safe.chain)})"
        )
        yield UnknownEffect(why, forbidden=True)


def _expand_multi_send(
    safe: ContractCaller, operation: int, to: int, value: int, data: bytes
) -> list[_SafeOperation]:
    """Return the operations in a DELEGATECALL to Safe's own MultiSend contract.

    Any other operation is returned unchanged, as a list of one.
    """
    single: list[_SafeOperation] = [(operation, to, value, data)]
    is_150 = format_address(to) in _MULTI_SEND_150
    if (
        operation == _OPERATION_CALL
        or not (is_150 or format_address(to) in _MULTI_SEND)
        or not data.startswith(_MULTI_SEND_SELECTOR)
    ):
        return single
    try:
        (packed,) = solidity_abi.decode_arguments(("bytes",), data[_SELECTOR_SIZE:])
        steps = list(_unpack_multi_send(packed)) if isinstance(packed, bytes) else single
    except DecodeError:
        return single
    safe_account = int(safe.account, 16)
    return [
        (kind, safe_account if is_150 and target == bytes(20) else target, amount, content)
        for kind, target, amount, content in steps
    ]


def _unpack_multi_send(packed: bytes) -> Iterator[_SafeOperation]:
    """Yield the operations in MultiSend's packed encoding.

    Each entry consists of operation (1 byte), recipient (20), value (32), data length (32) and data.
    """
    offset = 0
    while offset < len(packed):
        start = offset + 85
        end = start + int.from_bytes(packed[offset + 53 : start])
        if end > len(packed):
            raise DecodeError("a transaction in the batch is truncated")
        yield (
            packed[offset],
            packed[offset + 1 : offset + 21],
            int.from_bytes(packed[offset + 21 : offset + 53]),
            packed[start:end],
        )
        offset = end
