"""A customer's address that signs its own payments, so that deposits share their blocks with outflows."""

from coincurve import PrivateKey

from chains.addresses import evm_account, evm_checksum_address
from chains.decoders.ethereum import DYNAMIC_FEE, EvmTransaction
from mpc.message_hash import hash_message
from mpc.signing import Signature

_KEY, _VALUE = PrivateKey(b"\7" * 32), 10**14


class Spender:
    """No transfer tracks these payments, so the provider may lie about all their receipts."""

    address = evm_checksum_address(evm_account(_KEY.public_key.format()))

    def __init__(self, treasury):
        self._treasury, self._ask, self._sent = treasury, treasury.chain.ask, set()

    def pay(self, to):
        treasury, chain_id = self._treasury, int(self._ask("eth_chainId"), 16)
        nonce = treasury.nonce(self.address, "pending")
        transaction = EvmTransaction(DYNAMIC_FEE, nonce, 10**10, 600_000, to, _VALUE, b"", chain_id, 10**9)
        signature = _KEY.sign_recoverable(hash_message("keccak256", transaction.encode()), hasher=None)
        raw = transaction.signed(Signature(signature[:64], b"", signature[64]))
        self._sent.add(self._ask("eth_sendRawTransaction", f"0x{raw.hex()}"))
        treasury.stack.wait_for(lambda: treasury.nonce(self.address, "pending") > nonce, "the mempool")

    def sum_spent(self):
        """Return the wei that have left, by the true receipts. A reorg has dropped those without one."""
        receipts = [*filter(None, (self._ask("eth_getTransactionReceipt", each) for each in self._sent))]
        assert {each["status"] for each in receipts} == {"0x0", "0x1"}
        return sum(
            int(each["gasUsed"], 16) * int(each["effectiveGasPrice"], 16) + int(each["status"], 16) * _VALUE
            for each in receipts
        )
