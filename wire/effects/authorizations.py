"""What typed data of Ethereum lets anybody have a contract do: permits, transfers, transactions of a Safe.

Contract and chain say what it is for. Names in the domain are free text, and nobody here believes them.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from wire.effects.chains import spoken
from wire.effects.contracts import Caller, permit_deadline, safe_transaction
from wire.effects.effect import UNLIMITED, Allow, Asset, Effect, Pay, Unknown, end
from wire.effects.typed_data import Address, TypedData, Value
from wire.scripts import visible_text

# The same on nearly all chains (Uniswap/permit2); elsewhere its permits are unknown.
_PERMIT2 = "0x000000000022D473030F116dDEE9F6B43aC78BA3"
_PERMIT2_UNLIMITED = 2**160 - 1


@dataclass(frozen=True)
class _Signed:
    """signer: the address of the key that signs."""

    chain: str
    contract: Address
    signer: str
    legacy: bool

    def token(self) -> Asset:
        return Asset(self.chain, self.contract)

    def of(self, owner: str) -> str:
        """As effects name the owner."""
        return "" if owner == self.signer else str(owner)


def effects(data: TypedData, signer: str, *, legacy: bool = False) -> Iterator[Effect]:
    """At least one. signer: the address of the key that signs."""
    domain, name = data.domain, data.type.partition("(")[0]
    chain = f"chain {domain['chainId']}" if "chainId" in domain else "any chain"
    contract = domain.get("verifyingContract")
    known = _KNOWN.get(data.type, _transfer_from if _TRANSFER_FROM.fullmatch(data.type) else None)
    found: list[Effect] = []
    if known and contract and (known not in _OF_PERMIT2 or contract == _PERMIT2):
        found += known(_Signed(chain, contract, signer, legacy), data.message)
    # A permit for a list of tokens may have none in it.
    if not found:
        unknown = f"typed data ({name}) for {contract or 'any contract'} on {spoken(chain)}"
        hidden = _hidden(name, data.message)
        yield Unknown(f"{unknown}{hidden}", forbidden=bool(hidden))
        # An ERC-4337 operation of a Safe. Its type differs between versions of the module.
        safe, call = data.message.get("safe"), data.message.get("callData")
        if name == "SafeOp" and isinstance(safe, Address) and isinstance(call, bytes):
            yield from Caller(chain).dangers(safe, call)
        return
    if "chainId" not in domain:
        yield Unknown("it names no chain, so that it counts on every one")
    yield from found


def _hidden(name: str, message: Mapping[str, Value]) -> str:
    """Return a warning if the message may stand for any permit or payment, else "".

    Contract accounts sign digests in their own name. A Safe that owns another Safe signs that Safe's
    transactions as 66 bytes, so only a text is harmless in a SafeMessage.
    """
    content = next(iter(message.values())) if len(message) == 1 else None
    if not isinstance(content, bytes):
        return ""
    if len(content) == 32:
        return ": 32 bytes, as a digest has"
    if name == "SafeMessage" and visible_text(content) is None:
        return f": {len(content)} bytes that may stand for any transaction"
    return ""


_Known = Callable[[_Signed, Mapping[str, Value]], Iterator[Effect]]
_KNOWN: dict[str, _Known] = {}


def _typed(*types: str) -> Callable[[_Known], _Known]:
    """Of a message whose type has this text."""

    def known(effects: _Known) -> _Known:
        _KNOWN.update(dict.fromkeys(types, effects))
        return effects

    return known


# Tokens


@_typed("Permit(address owner,address spender,uint256 value,uint256 nonce,uint256 deadline)")
def _permit(signed: _Signed, message: Mapping[str, Value]) -> Iterator[Effect]:
    """ERC-2612."""
    owner, deadline = signed.of(message["owner"]), permit_deadline(message["deadline"])
    yield Allow(signed.token(), message["value"], message["spender"], owner=owner, deadline=deadline)


@_typed("Permit(address holder,address spender,uint256 nonce,uint256 expiry,bool allowed)")
def _all_or_nothing(signed: _Signed, message: Mapping[str, Value]) -> Iterator[Effect]:
    """DAI's, from before ERC-2612; 0 for no expiry."""
    amount, owner = UNLIMITED if message["allowed"] else 0, signed.of(message["holder"])
    deadline = permit_deadline(message["expiry"])
    yield Allow(signed.token(), amount, message["spender"], owner=owner, deadline=deadline)


@_typed(
    *(
        f"{name}WithAuthorization(address from,address to,uint256 value,uint256 validAfter,"
        "uint256 validBefore,bytes32 nonce)"
        for name in ("Transfer", "Receive")
    )
)
def _transfer(signed: _Signed, message: Mapping[str, Value]) -> Iterator[Effect]:
    """ERC-3009."""
    payer, deadline = signed.of(message["from"]), end(message["validBefore"])
    yield Pay(signed.token(), message["value"], message["to"], payer, deadline)


# Permit2, which may take all tokens that their owner lets it take

_DETAILS = "PermitDetails(address token,uint160 amount,uint48 expiration,uint48 nonce)"
# With a witness the spender's contract promises something for it, in fields of its own.
_TRANSFER_FROM = re.compile(
    r"Permit(Batch)?(Witness)?TransferFrom\(TokenPermissions(\[\])? permitted,address spender,uint256 nonce,"
    r"uint256 deadline(,[^)]*)?\)(.*\))?TokenPermissions\(address token,uint256 amount\).*"
)


@_typed(
    f"PermitSingle(PermitDetails details,address spender,uint256 sigDeadline){_DETAILS}",
    f"PermitBatch(PermitDetails[] details,address spender,uint256 sigDeadline){_DETAILS}",
)
def _allowances(signed: _Signed, message: Mapping[str, Value]) -> Iterator[Effect]:
    for each in _several(message["details"]):
        amount = UNLIMITED if each["amount"] == _PERMIT2_UNLIMITED else each["amount"]
        # Expiration 0 means the block in which the permit is submitted (Allowance.updateAll), and the
        # spender may choose any block up to the signature's deadline.
        until, deadline = end(each["expiration"] or message["sigDeadline"]), end(message["sigDeadline"])
        token = Asset(signed.chain, each["token"])
        yield Allow(token, amount, message["spender"], until=until, deadline=deadline)


def _transfer_from(signed: _Signed, message: Mapping[str, Value]) -> Iterator[Effect]:
    """Once."""
    for each in _several(message["permitted"]):
        token, until = Asset(signed.chain, each["token"]), end(message["deadline"])
        yield Allow(token, each["amount"], message["spender"], until=until)
    if len(message) > len(("permitted", "spender", "nonce", "deadline")):
        yield Unknown(f"what {message['spender']} has to do for it ({', '.join([*message][4:])})")


def _several(value: Value) -> list[Value]:
    return value if isinstance(value, list) else [value]


_OF_PERMIT2 = (_allowances, _transfer_from)

# Safe


@_typed(
    *(
        f"SafeTx(address to,uint256 value,bytes data,uint8 operation,uint256 safeTxGas,uint256 {gas},"
        "uint256 gasPrice,address gasToken,address refundReceiver,uint256 nonce)"
        # Before version 1.0.0 and since.
        for gas in ("dataGas", "baseGas")
    )
)
def _safe(signed: _Signed, message: Mapping[str, Value]) -> Iterator[Effect]:
    """One of the signatures that the Safe wants for it."""
    yield from safe_transaction(
        Caller(signed.chain, legacy=signed.legacy),
        signed.contract,
        _number(message["to"]),
        message["value"],
        message["data"],
        message["operation"],
        message["gasPrice"],
        _number(message["refundReceiver"]),
    )


def _number(account: Address) -> int:
    return int(account, 16)
