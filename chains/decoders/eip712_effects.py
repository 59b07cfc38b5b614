"""Decoder for the effects of EIP-712 typed data: permits, authorizations, Safe and ERC-4337 transactions.

The contract address and the chain id determine what a signature is for. The names in the domain are free text
and are not trusted.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from chains.confusables import visible_text
from chains.decoders.effects import (
    UNLIMITED,
    AllowanceEffect,
    Asset,
    Effect,
    PaymentEffect,
    UnknownEffect,
    deadline_or_none,
)
from chains.decoders.eip712 import ChecksumAddress, TypedData, Value
from chains.decoders.evm_contracts import ContractCaller, decode_safe_transaction, permit_deadline
from chains.decoders.smart_accounts import ENTRY_POINT_08, PACKED_TYPE, decode_user_operation
from chains.evm_networks import display_name, evm_chain

# Permit2 has this address on nearly all chains (Uniswap/permit2). Permits for another address are reported as
# unknown.
_PERMIT2 = "0x000000000022D473030F116dDEE9F6B43aC78BA3"
_PERMIT2_UNLIMITED = 2**160 - 1


@dataclass(frozen=True)
class _Eip712Context:
    """The chain and contract for which typed data is signed. `signer` is the address of the signing key."""

    chain: str
    contract: ChecksumAddress
    signer: str

    def token(self) -> Asset:
        """Return the verifying contract as a token."""
        return Asset(self.chain, self.contract)

    def owner_field(self, owner: str) -> str:
        """Return `owner` as effects store it, which is "" for the signing key itself."""
        return "" if owner == self.signer else str(owner)


def decode_effects(data: TypedData, signer: str) -> Iterator[Effect]:
    """Yield the effects of typed data, at least one. `signer` is the address of the signing key."""
    domain, name = data.domain, data.type.partition("(")[0]
    chain = evm_chain(domain.get("chainId"))
    contract = domain.get("verifyingContract")
    decoder = _DECODERS.get(
        data.type, _decode_permit2_transfer if _TRANSFER_FROM.fullmatch(data.type) else None
    )
    decoded: list[Effect] = []
    if decoder and contract and (decoder not in _PERMIT2_DECODERS or contract == _PERMIT2):
        decoded += decoder(_Eip712Context(chain, contract, signer), data.message)
    # A known type can also yield nothing, such as a batch permit with an empty list of tokens.
    if not decoded:
        unknown = f"typed data ({name}) for {contract or 'any contract'} on {display_name(chain)}"
        warning = _blind_signing_warning(name, data.message)
        yield UnknownEffect(f"{unknown}{warning}", forbidden=bool(warning))
        # An ERC-4337 operation of a Safe. Its type differs between versions of the module.
        safe, call = data.message.get("safe"), data.message.get("callData")
        if name == "SafeOp" and isinstance(safe, ChecksumAddress) and isinstance(call, bytes):
            yield from ContractCaller(chain).find_safe_takeovers(safe, call)
        return
    if "chainId" not in domain:
        yield UnknownEffect("the typed data has no chain id, so its signature is valid on every chain")
    yield from decoded


def _blind_signing_warning(name: str, message: Mapping[str, Value]) -> str:
    """Return a warning if the message may stand for any permit or payment, or else "".

    Contract accounts sign digests in their own name. A Safe that owns another Safe signs that Safe's
    transactions as 66 bytes, so only a text is harmless in a SafeMessage.
    """
    content = next(iter(message.values())) if len(message) == 1 else None
    if not isinstance(content, bytes):
        return ""
    if len(content) == 32:
        return ", with a 32-byte value that may be a digest"
    if name == "SafeMessage" and visible_text(content) is None:
        return f", with {len(content)} bytes that may authorise any transaction"
    return ""


_MessageDecoder = Callable[[_Eip712Context, Mapping[str, Value]], Iterator[Effect]]
_DECODERS: dict[str, _MessageDecoder] = {}


def _decodes(*types: str) -> Callable[[_MessageDecoder], _MessageDecoder]:
    """Return a decorator that registers a decoder for messages with these EIP-712 type strings."""

    def register(decoder: _MessageDecoder) -> _MessageDecoder:
        _DECODERS.update(dict.fromkeys(types, decoder))
        return decoder

    return register


# Tokens


@_decodes("Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)")
def _decode_permit(context: _Eip712Context, message: Mapping[str, Value]) -> Iterator[Effect]:
    """Yield the allowance that an ERC-2612 permit grants."""
    owner, deadline = context.owner_field(message["owner"]), permit_deadline(message["deadline"])
    yield AllowanceEffect(
        context.token(), message["value"], message["spender"], owner=owner, deadline=deadline
    )


@_decodes("Permit(address holder,address spender,uint256 nonce,uint256 expiry,bool allowed)")
def _decode_dai_permit(context: _Eip712Context, message: Mapping[str, Value]) -> Iterator[Effect]:
    """Yield the allowance of a DAI permit, which predates ERC-2612 and is either unlimited or zero.

    An expiry of 0 means that the permit never expires.
    """
    amount, owner = UNLIMITED if message["allowed"] else 0, context.owner_field(message["holder"])
    deadline = permit_deadline(message["expiry"])
    yield AllowanceEffect(context.token(), amount, message["spender"], owner=owner, deadline=deadline)


@_decodes(
    *(
        f"{name}WithAuthorization(address from,address to,uint256 value,uint256 validAfter,"
        "uint256 validBefore,bytes32 nonce)"
        for name in ("Transfer", "Receive")
    )
)
def _decode_transfer_authorization(context: _Eip712Context, message: Mapping[str, Value]) -> Iterator[Effect]:
    """Yield the payment that an ERC-3009 authorization allows."""
    payer, deadline = context.owner_field(message["from"]), deadline_or_none(message["validBefore"])
    yield PaymentEffect(context.token(), message["value"], message["to"], payer, deadline)


# Permit2, a contract that can transfer every token for which the owner has approved it

_DETAILS = "PermitDetails(address token,uint160 amount,uint48 expiration,uint48 nonce)"
# In the variants with a witness, additional fields describe what the spender's contract promises in return.
_TRANSFER_FROM = re.compile(
    r"Permit(Batch)?(Witness)?TransferFrom\(TokenPermissions(\[\])? permitted,address spender,uint256 nonce,"
    r"uint256 deadline(,[^)]*)?\)(.*\))?TokenPermissions\(address token,uint256 amount\).*"
)


@_decodes(
    f"PermitSingle(PermitDetails details,address spender,uint256 sigDeadline){_DETAILS}",
    f"PermitBatch(PermitDetails[] details,address spender,uint256 sigDeadline){_DETAILS}",
)
def _decode_permit2_allowances(context: _Eip712Context, message: Mapping[str, Value]) -> Iterator[Effect]:
    for details in _as_list(message["details"]):
        amount = UNLIMITED if details["amount"] == _PERMIT2_UNLIMITED else details["amount"]
        # Expiration 0 means the block in which the permit is submitted (Allowance.updateAll), and the
        # spender may choose any block up to the signature's deadline.
        until, deadline = (
            deadline_or_none(details["expiration"] or message["sigDeadline"]),
            deadline_or_none(message["sigDeadline"]),
        )
        token = Asset(context.chain, details["token"])
        yield AllowanceEffect(token, amount, message["spender"], until=until, deadline=deadline)


def _decode_permit2_transfer(context: _Eip712Context, message: Mapping[str, Value]) -> Iterator[Effect]:
    """Yield the one-time allowances of a Permit2 signature transfer. A witness is reported as unknown."""
    for permission in _as_list(message["permitted"]):
        token, until = Asset(context.chain, permission["token"]), deadline_or_none(message["deadline"])
        yield AllowanceEffect(token, permission["amount"], message["spender"], until=until)
    if len(message) > len(("permitted", "spender", "nonce", "deadline")):
        yield UnknownEffect(
            f"the conditions that {message['spender']} must meet in return ({', '.join([*message][4:])})"
        )


def _as_list(value: Value) -> list[Value]:
    return value if isinstance(value, list) else [value]


_PERMIT2_DECODERS = (_decode_permit2_allowances, _decode_permit2_transfer)

# Safe


@_decodes(
    *(
        f"SafeTx(address to,uint256 value,bytes data,uint8 operation,uint256 safeTxGas,uint256 {gas},"
        "uint256 gasPrice,address gasToken,address refundReceiver,uint256 nonce)"
        # The field is called dataGas before Safe 1.0.0, and baseGas since then.
        for gas in ("dataGas", "baseGas")
    )
)
def _decode_safe_transaction(context: _Eip712Context, message: Mapping[str, Value]) -> Iterator[Effect]:
    """Yield the effects of a Safe transaction that the key signs as one of the Safe's owners."""
    yield from decode_safe_transaction(
        ContractCaller(context.chain),
        context.contract,
        _address_to_int(message["to"]),
        message["value"],
        message["data"],
        message["operation"],
        message["gasPrice"],
        _address_to_int(message["refundReceiver"]),
    )


@_decodes(PACKED_TYPE)
def _decode_user_operation(context: _Eip712Context, message: Mapping[str, Value]) -> Iterator[Effect]:
    """Yield the effects of an ERC-4337 user operation, which is typed data since version 0.8."""
    if context.contract == ENTRY_POINT_08:
        yield from decode_user_operation(context.chain, message, context.signer)


def _address_to_int(account: ChecksumAddress) -> int:
    return int(account, 16)
