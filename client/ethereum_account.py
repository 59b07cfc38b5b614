"""A vault's address as an account of eth-account, which web3.py and programs built on it take.

web3.py signs with subclasses of LocalAccount only, so this is one that has no private key.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NoReturn

from eth_account import Account
from eth_account.datastructures import SignedMessage, SignedTransaction
from eth_account.messages import SignableMessage, encode_typed_data
from eth_account.signers.local import LocalAccount
from eth_utils import keccak
from hexbytes import HexBytes

from .answers import Address
from .errors import NotVerified, QuorateError
from .ethereum_transaction import signed, v_of

if TYPE_CHECKING:
    from .blocking import Vault

_PERSONAL = b"E"
# EIP-712: what a domain may have, in this order.
_DOMAIN = {
    "name": "string",
    "version": "string",
    "chainId": "uint256",
    "verifyingContract": "address",
    "salt": "bytes32",
}


class VaultAccount(LocalAccount):  # type: ignore[misc] # without types where it is not installed
    """Each signature is asked for and waited for; raises what `Request.wait` does."""

    def __init__(self, vault: "Vault", address: Address, timeout: float) -> None:
        self._vault, self._path, self._timeout = vault, address.path, timeout
        self._address = address.address

    @property
    def key(self) -> NoReturn:
        raise QuorateError("Nobody has this account's private key.", "Its holders sign together.")

    def sign_transaction(self, transaction_dict: Mapping[str, Any], blobs: Any = None) -> SignedTransaction:
        """Checked to be the transaction that was asked for, under this address."""
        if blobs is not None:
            raise QuorateError(
                "Transactions with blobs are made elsewhere.", "Give `sign` the unsigned bytes."
            )
        made = self._vault.signed(evm=transaction_dict, path=self._path, timeout=self._timeout)
        (signature,) = made.signatures
        r, s = _numbers(signature.signature)
        v = v_of(transaction_dict, signature.recovery_id or 0)
        raw = signed(transaction_dict, v, r, s)
        self._check(Account.recover_transaction(raw))
        return SignedTransaction(HexBytes(raw), HexBytes(keccak(raw)), r, s, v)

    def sign_message(self, signable_message: SignableMessage) -> SignedMessage:
        """What `encode_defunct` makes."""
        if signable_message.version != _PERSONAL:
            raise QuorateError("Holders cannot read this message.", "Typed data goes to sign_typed_data.")
        return self._signed(signable_message, text=signable_message.body)

    def sign_typed_data(
        self,
        domain_data: dict[str, Any] | None = None,
        message_types: dict[str, Any] | None = None,
        message_data: dict[str, Any] | None = None,
        full_message: dict[str, Any] | None = None,
    ) -> SignedMessage:
        document = full_message or _document(domain_data or {}, message_types or {}, message_data or {})
        return self._signed(encode_typed_data(full_message=document), typed=_plain(document))

    def _signed(self, message: SignableMessage, **wanted: Any) -> SignedMessage:
        signature = self._vault.signed(path=self._path, timeout=self._timeout, **wanted).signature
        self._check(Account.recover_message(message, signature=signature))
        r, s = _numbers(signature)
        digest = keccak(b"\x19" + message.version + message.header + message.body)
        return SignedMessage(HexBytes(digest), r, s, signature[64], HexBytes(signature))

    def _check(self, signer: str) -> None:
        if signer != self._address:
            raise NotVerified(
                f"What came back is signed by {signer}, or is not what was asked for.",
                "Do not send it, and tell the site's operator.",
            )

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise QuorateError("Holders sign only what they can read.", "A bare hash goes through the API.")

    unsafe_sign_hash = sign_authorization = _refuse


def _numbers(signature: bytes) -> tuple[int, int]:
    """r and s."""
    return int.from_bytes(signature[:32]), int.from_bytes(signature[32:64])


def _document(domain: dict[str, Any], types: dict[str, Any], message: dict[str, Any]) -> dict[str, Any]:
    """In one piece, as wallets take it."""
    used = {field["type"].partition("[")[0] for fields in types.values() for field in fields}
    (primary,) = [name for name in types if name not in used] or [next(iter(types))]
    own = [{"name": name, "type": type} for name, type in _DOMAIN.items() if name in domain]
    return {
        "types": {"EIP712Domain": own, **types},
        "primaryType": primary,
        "domain": domain,
        "message": message,
    }


def _plain(value: Any) -> Any:
    """Bytes as hex, for JSON."""
    if isinstance(value, Mapping):
        return {name: _plain(each) for name, each in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(each) for each in value]
    return f"0x{value.hex()}" if isinstance(value, bytes) else value
