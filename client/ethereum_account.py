"""An eth-account adapter that lets web3.py, and programs built on it, sign with a vault's address.

web3.py signs only with subclasses of `LocalAccount`, so the adapter is such a subclass without a private key.
"""

from collections.abc import Mapping
from typing import Any, NoReturn, Protocol, Unpack

from eth_account import Account
from eth_account.datastructures import SignedMessage, SignedTransaction
from eth_account.messages import SignableMessage, encode_typed_data
from eth_account.signers.local import LocalAccount
from eth_utils import keccak
from hexbytes import HexBytes

from .errors import NotVerified, QuorateError
from .ethereum_transaction import signed, v_of
from .payloads import SignParams
from .responses import Address, RequestData

_PERSONAL = b"E"
# The fields that an EIP-712 domain may have, in their required order.
_DOMAIN = {
    "name": "string",
    "version": "string",
    "chainId": "uint256",
    "verifyingContract": "address",
    "salt": "bytes32",
}


class _Vault(Protocol):
    def signed(self, *, timeout: float, **wanted: Unpack[SignParams]) -> RequestData: ...


class VaultAccount(LocalAccount):  # type: ignore[misc]  # untyped if eth-account is not installed
    """An Ethereum account that requests each signature from a vault and waits for it.

    The signing methods raise the same exceptions as `Request.wait`.
    """

    def __init__(self, vault: _Vault, address: Address, timeout: float) -> None:
        self._vault, self._path, self._timeout = vault, address.path, timeout
        self._address = address.address

    @property
    def key(self) -> NoReturn:
        raise QuorateError(
            "This account has no private key that can be read.",
            "The vault's holders sign together with their key shares.",
        )

    def sign_transaction(self, transaction_dict: Mapping[str, Any], blobs: Any = None) -> SignedTransaction:
        """Have the vault sign a transaction, and verify that this address signed exactly that transaction."""
        if blobs is not None:
            raise QuorateError(
                "This account cannot build blob transactions.", "Pass the unsigned bytes to `Vault.sign`."
            )
        request = self._vault.signed(evm=transaction_dict, path=self._path, timeout=self._timeout)
        (signature,) = request.signatures
        r, s = _split_signature(signature.signature)
        v = v_of(transaction_dict, signature.recovery_id or 0)
        raw = signed(transaction_dict, v, r, s)
        self._check_signer(Account.recover_transaction(raw))
        return SignedTransaction(HexBytes(raw), HexBytes(keccak(raw)), r, s, v)

    def sign_message(self, signable_message: SignableMessage) -> SignedMessage:
        """Have the vault sign an EIP-191 personal message, as created by `encode_defunct`."""
        if signable_message.version != _PERSONAL:
            raise QuorateError(
                "sign_message accepts only personal messages, because holders cannot decode other messages.",
                "Use sign_typed_data for typed data.",
            )
        return self._request_signature(signable_message, text=signable_message.body)

    def sign_typed_data(
        self,
        domain_data: dict[str, Any] | None = None,
        message_types: dict[str, Any] | None = None,
        message_data: dict[str, Any] | None = None,
        full_message: dict[str, Any] | None = None,
    ) -> SignedMessage:
        """Have the vault sign EIP-712 typed data, given in parts or as `full_message`."""
        document = full_message or _build_typed_data(
            domain_data or {}, message_types or {}, message_data or {}
        )
        return self._request_signature(encode_typed_data(full_message=document), typed=_to_json(document))

    def _request_signature(self, message: SignableMessage, **params: Any) -> SignedMessage:
        """Have the vault sign the payload in `params`, and verify the signature against `message`."""
        signature = self._vault.signed(path=self._path, timeout=self._timeout, **params).signature
        self._check_signer(Account.recover_message(message, signature=signature))
        r, s = _split_signature(signature)
        digest = keccak(b"\x19" + message.version + message.header + message.body)
        return SignedMessage(HexBytes(digest), r, s, signature[64], HexBytes(signature))

    def _check_signer(self, signer: str) -> None:
        """Raise `NotVerified` unless the recovered `signer` is this account's address."""
        if signer != self._address:
            raise NotVerified(
                f"The signature is from another address or for other data: it recovers to {signer}.",
                "Do not use it, and tell the coordinator's operator.",
            )

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise QuorateError(
            "This account does not support blind signing.", "To sign a bare hash, use the REST API."
        )

    unsafe_sign_hash = sign_authorization = _refuse


def _split_signature(signature: bytes) -> tuple[int, int]:
    """Return r and s of an ECDSA signature."""
    return int.from_bytes(signature[:32]), int.from_bytes(signature[32:64])


def _build_typed_data(
    domain: dict[str, Any], types: dict[str, Any], message: dict[str, Any]
) -> dict[str, Any]:
    """Combine the domain, the types and the message into one EIP-712 document, as wallets accept it."""
    used = {field["type"].partition("[")[0] for fields in types.values() for field in fields}
    (primary,) = [name for name in types if name not in used] or [next(iter(types))]
    domain_fields = [{"name": name, "type": type} for name, type in _DOMAIN.items() if name in domain]
    return {
        "types": {"EIP712Domain": domain_fields, **types},
        "primaryType": primary,
        "domain": domain,
        "message": message,
    }


def _to_json(value: Any) -> Any:
    """Return a copy of `value` in which all bytes are hex strings, so that it can be serialized as JSON."""
    if isinstance(value, Mapping):
        return {name: _to_json(element) for name, element in value.items()}
    if isinstance(value, list | tuple):
        return [_to_json(element) for element in value]
    return f"0x{value.hex()}" if isinstance(value, bytes) else value
