"""Sample EVM transactions to compare with a transfer request."""

from dataclasses import replace

from chains.addresses import evm_account
from chains.decoders.ethereum import EvmTransaction
from tests.chains.evm_builders import PAYEE
from tests.wire.builders import EXPECTED

SENDER = evm_account(EXPECTED[0].child_key((0, 1), ""))
PAYMENT = EvmTransaction(2, 7, 40, 21_000, PAYEE, 15 * 10**17, b"", chain_id=1, tip=2)
EMPTY = replace(PAYMENT, to=SENDER, value=0)
