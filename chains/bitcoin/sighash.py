"""Bitcoin's signature hashes: the 32-byte digests of a transaction that are signed.

Only SIGHASH_DEFAULT and SIGHASH_ALL are supported, because they let nobody change the transaction later.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import cached_property
from hashlib import sha256

from chains.bitcoin.script import tagged_hash
from chains.bitcoin.serialization import encode_var_bytes, u32
from chains.bitcoin.transaction import BitcoinTransaction, TxOutput
from mpc.message_hash import hash_message

SIGHASH_DEFAULT, SIGHASH_ALL = 0, 1


@dataclass(frozen=True)
class Sighashes:
    """Calculator for the signature hashes of a transaction.

    `spent` holds the outputs that the inputs spend, in input order.
    """

    transaction: BitcoinTransaction
    spent: tuple[TxOutput, ...]

    def legacy(self, index: int, script_code: bytes) -> bytes:
        """Return the pre-SegWit signature hash of an input. `script_code` is the spent output's script."""
        inputs = (
            replace(each, script=script_code if at == index else b"")
            for at, each in enumerate(self.transaction.inputs)
        )
        transaction = replace(self.transaction, inputs=tuple(inputs))
        return hash_message("sha256d", transaction.encode() + u32(SIGHASH_ALL))

    def segwit(self, index: int, script_code: bytes) -> bytes:
        """Return the BIP 143 signature hash of an input. `script_code` is the key's P2PKH script."""
        spending = self.transaction.inputs[index]
        # BIP 143 uses double SHA-256 where Taproot uses single SHA-256.
        outpoints, sequences, outputs = (
            sha256(each).digest() for each in (self._outpoints, self._sequences, self._outputs)
        )
        amount = self.spent[index].amount.to_bytes(8, "little")
        message = (
            u32(self.transaction.version)
            + outpoints
            + sequences
            + spending.outpoint
            + encode_var_bytes(script_code)
            + amount
        )
        message += u32(spending.sequence) + outputs + u32(self.transaction.lock_time) + u32(SIGHASH_ALL)
        return hash_message("sha256d", message)

    def taproot(self, index: int, sighash_type: int) -> bytes:
        """Return the BIP 341 signature hash of an input for a key-path spend.

        `sighash_type` is `SIGHASH_DEFAULT` or `SIGHASH_ALL`.
        """
        transaction = self.transaction
        message = bytes([0, sighash_type]) + u32(transaction.version) + u32(transaction.lock_time)
        message += self._outpoints + self._amounts + self._scripts + self._sequences + self._outputs
        return tagged_hash("TapSighash", message + b"\0" + u32(index))

    @cached_property
    def _outpoints(self) -> bytes:
        return _hash(each.outpoint for each in self.transaction.inputs)

    @cached_property
    def _sequences(self) -> bytes:
        return _hash(u32(each.sequence) for each in self.transaction.inputs)

    @cached_property
    def _outputs(self) -> bytes:
        return _hash(each.encode() for each in self.transaction.outputs)

    @cached_property
    def _amounts(self) -> bytes:
        return _hash(each.amount.to_bytes(8, "little") for each in self.spent)

    @cached_property
    def _scripts(self) -> bytes:
        return _hash(encode_var_bytes(each.script) for each in self.spent)


def _hash(parts: Iterable[bytes]) -> bytes:
    return sha256(b"".join(parts)).digest()
