"""Parser for ERC-4337 user operations of versions 0.7 and 0.8, in the JSON format of bundlers (ERC-7769).

Nodes compute the operation's hash themselves. A field that the hash does not cover is rejected, except for
the placeholder signature that clients fill in to estimate gas.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from chains.decoders.effects import Action, DecodeError
from chains.decoders.eip712 import Value, parse_json
from chains.decoders.evm_contracts import format_address
from chains.decoders.smart_accounts import ENTRY_POINT_07, ENTRY_POINT_08, PACKED_TYPE, decode_user_operation
from chains.evm_networks import evm_chain
from chains.wallet_chains import EIP191_PREFIX
from mpc.message_hash import hash_message

# An account expects a signature of the operation's hash itself, or of that hash as a personal message.
_HASH, _PERSONAL = "hash", "personal"
# The version of each entry point, and what the reference account of that version expects.
_ENTRY_POINTS = {ENTRY_POINT_07: ("0.7", _PERSONAL), ENTRY_POINT_08: ("0.8", _HASH)}
_DOMAIN_TYPE = b"EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)"
_EIP7702_FACTORIES = ("0x7702", "0x7702".ljust(42, "0"))
_NUMBER = re.compile(r"[0-9]{1,78}|0x[0-9a-fA-F]{1,64}")
_HEX = re.compile(r"0x[0-9a-fA-F]*")


def _keccak(data: bytes) -> bytes:
    return hash_message("keccak256", data)


@dataclass(frozen=True)
class UserOperation:
    """A parsed user operation.

    `packed` has the fields of `PACKED_TYPE` as they are hashed. `signed` holds the bytes whose Keccak hash
    the key signs.
    """

    chain_id: int
    entry_point: str
    packed: Mapping[str, Value]
    signed: bytes

    @classmethod
    def parse(cls, data: bytes) -> UserOperation:
        """Parse a JSON object with `chainId`, `entryPoint` and `userOperation`. Raises `DecodeError`."""
        document = _Fields(parse_json(data, "the user operation"), "the data")
        chain_id, entry_point = document.number("chainId", 63), document.address("entryPoint")
        if format_address(entry_point) not in _ENTRY_POINTS:
            raise DecodeError(f"entryPoint must be {ENTRY_POINT_07} (v0.7) or {ENTRY_POINT_08} (v0.8)")
        version, sign_as = _ENTRY_POINTS[format_address(entry_point)]
        if document.has("signAs") and (sign_as := document.take("signAs")) not in (_HASH, _PERSONAL):
            raise DecodeError(f'signAs must be "{_HASH}" or "{_PERSONAL}"')
        packed = _pack(_Fields(document.take("userOperation"), "userOperation"), version)
        document.end()
        encoded = b"".join(_encode_field(name, value) for name, value in packed.items())
        chain, contract = chain_id.to_bytes(32), entry_point.rjust(32, b"\0")
        if version == "0.7":
            signed = _keccak(encoded) + contract + chain
        else:
            domain = b"".join(map(_keccak, (_DOMAIN_TYPE, b"ERC4337", b"1"))) + chain + contract
            signed = b"\x19\x01" + _keccak(domain) + _keccak(_keccak(PACKED_TYPE.encode()) + encoded)
        if sign_as == _PERSONAL:
            signed = EIP191_PREFIX + b"32" + _keccak(signed)
        return cls(chain_id, format_address(entry_point), packed, signed)

    @property
    def lines(self) -> list[str]:
        """Return the complete content, formatted for people."""
        return [
            f"User operation (ERC-4337 v{_ENTRY_POINTS[self.entry_point][0]}):",
            f"  chainId: {self.chain_id}",
            f"  entryPoint: {self.entry_point}",
            *(
                f"  {name}: {f'0x{value.hex()}' if isinstance(value, bytes) else value}"
                for name, value in self.packed.items()
            ),
        ]

    def effects(self, signer: str) -> Iterator[Action]:
        """Yield the effects, with the maximum fee last. `signer` is the address of the signing key."""
        return decode_user_operation(evm_chain(self.chain_id), self.packed, signer)


def _encode_field(name: str, value: Value) -> bytes:
    if name in ("initCode", "callData", "paymasterAndData"):
        return _keccak(value)
    return value if isinstance(value, bytes) else (int(value, 16) if name == "sender" else value).to_bytes(32)


def _pack(fields: _Fields, version: str) -> dict[str, Value]:
    """Return the fields of a PackedUserOperation in their order."""

    def pair(high: str, low: str) -> bytes:
        return fields.number(high, 128).to_bytes(16) + fields.number(low, 128).to_bytes(16)

    packed = {
        "sender": format_address(fields.address("sender")),
        "nonce": fields.number("nonce", 256),
        "initCode": _read_init_code(fields, version),
        "callData": fields.data("callData"),
        "accountGasLimits": pair("verificationGasLimit", "callGasLimit"),
        "preVerificationGas": fields.number("preVerificationGas", 128),
        "gasFees": pair("maxPriorityFeePerGas", "maxFeePerGas"),
        "paymasterAndData": b"",
    }
    if fields.has("paymaster"):
        packed["paymasterAndData"] = (
            fields.address("paymaster")
            + pair("paymasterVerificationGasLimit", "paymasterPostOpGasLimit")
            + fields.optional_data("paymasterData")
        )
    fields.optional_data("signature")
    fields.skip_empty(
        "factoryData", "paymasterData", "paymasterVerificationGasLimit", "paymasterPostOpGasLimit"
    )
    fields.end()
    return packed


def _read_init_code(fields: _Fields, version: str) -> bytes:
    """Return the init code as it is hashed. Under EIP-7702, it starts with the account's delegate."""
    if not fields.has("factory"):
        return b""
    if fields.peek("factory") not in _EIP7702_FACTORIES:
        return fields.address("factory") + fields.optional_data("factoryData")
    if version == "0.7":
        raise DecodeError("the factory 0x7702 needs the entry point of v0.8")
    fields.take("factory")
    # The authorisation has its own signature, and the operation's hash covers only its address.
    return _Fields(fields.take("eip7702Auth"), "eip7702Auth").address("address") + fields.optional_data(
        "factoryData"
    )


class _Fields:
    """A reader that takes the fields of a JSON object one by one. A null counts as absent."""

    def __init__(self, value: Value, name: str) -> None:
        if not isinstance(value, dict):
            raise DecodeError(f"{name} must be a JSON object")
        self._unread = {key: each for key, each in value.items() if each is not None}
        self._name = name

    def has(self, name: str) -> bool:
        return name in self._unread

    def peek(self, name: str) -> Value:
        return self._unread[name]

    def take(self, name: str) -> Value:
        if name not in self._unread:
            raise DecodeError(f"{self._name} lacks the field {name}")
        return self._unread.pop(name)

    def number(self, name: str, bits: int) -> int:
        value = self.take(name)
        if isinstance(value, str) and _NUMBER.fullmatch(value):
            value = int(value, 16 if value.startswith("0x") else 10)
        if type(value) is not int or not 0 <= value < 2**bits:
            raise DecodeError(f"{name} must be a whole number of at most {bits} bits")
        return value

    def data(self, name: str) -> bytes:
        value = self.take(name)
        if not isinstance(value, str) or len(value) % 2 or not _HEX.fullmatch(value):
            raise DecodeError(f"{name} must be bytes in hex, starting with 0x")
        return bytes.fromhex(value[2:])

    def optional_data(self, name: str) -> bytes:
        return self.data(name) if self.has(name) else b""

    def address(self, name: str) -> bytes:
        value = self.data(name)
        if len(value) != 20:
            raise DecodeError(f"{name} must be an address of 20 bytes")
        return value

    def skip_empty(self, *names: str) -> None:
        """Take the fields that clients set to zero when there is no factory or paymaster."""
        for name in names:
            if self._unread.get(name) in ("0x", "0x0", "0", 0):
                self.take(name)

    def end(self) -> None:
        if self._unread:
            name = ascii(min(self._unread))[:80]
            raise DecodeError(f"{self._name} has the field {name}, which would not be signed: remove it")
