"""A Solana signer for a vault's address, with the signing methods of solders' `Keypair`."""

import warnings
from typing import Protocol

from solders.message import to_bytes_versioned
from solders.pubkey import Pubkey
from solders.signature import Signature
from solders.transaction import VersionedTransaction

from .errors import NotVerified, StillWaiting
from .responses import Address, RequestData

# This is longer than the holders' rules take to approve automatically.
_AUTO_APPROVAL_S = 5.0


class _Request(Protocol):
    @property
    def notes(self) -> tuple[str, ...]: ...

    def wait(self, timeout: float) -> RequestData: ...


class _Vault(Protocol):
    def sign(self, *, solana: bytes, path: str) -> _Request: ...


class SolanaSigner:
    """A Solana signer that requests each signature from a vault and waits for it.

    The signing methods raise the same exceptions as `Request.wait`. If members have to approve manually, the
    signer warns that a recent blockhash expires in the meantime.
    """

    def __init__(self, vault: _Vault, address: Address, timeout: float) -> None:
        self._vault, self._path, self._timeout = vault, address.path, timeout
        self._key = Pubkey.from_string(address.address)

    def pubkey(self) -> Pubkey:
        return self._key

    def sign_message(self, message: bytes) -> Signature:
        """Have the vault sign a serialized transaction message, and verify the signature."""
        request = self._vault.sign(solana=message, path=self._path)
        try:
            succeeded = request.wait(min(self._timeout, _AUTO_APPROVAL_S))
        except StillWaiting:
            for note in request.notes:
                warnings.warn(note, stacklevel=2)
            succeeded = request.wait(self._timeout - _AUTO_APPROVAL_S)
        signature = Signature.from_bytes(succeeded.signatures[0].signature)
        if not signature.verify(self._key, message):
            raise NotVerified(
                "The returned signature is not valid for this message and the vault's address.",
                "Do not use it, and tell the coordinator's operator.",
            )
        return signature

    def sign_transaction(self, transaction: VersionedTransaction) -> VersionedTransaction:
        """Return the transaction with the vault's signature added. Other signatures are preserved."""
        message, signatures = transaction.message, transaction.signatures
        signatures[message.account_keys.index(self._key)] = self.sign_message(to_bytes_versioned(message))
        return VersionedTransaction.populate(message, signatures)
