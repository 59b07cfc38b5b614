"""The reader of Bitcoin's networks."""

from collections.abc import Iterator

from quorate.bitcoin.models import BitcoinAttempt, BitcoinDeposit, BitcoinTransfer
from quorate.bitcoin.statement import BitcoinSource
from quorate.networks.reader import Reader
from vaults.models import Vault


class BitcoinReader(Reader[BitcoinTransfer, BitcoinAttempt, BitcoinDeposit]):
    deposits = BitcoinDeposit.objects

    def list_sources(self, vault: Vault) -> Iterator[BitcoinSource]:
        return map(BitcoinSource, vault.bitcoin_accounts.exclude(first_block=None).order_by("network"))
