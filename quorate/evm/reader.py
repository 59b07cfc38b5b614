"""The reader of EVM chains."""

from collections.abc import Iterator

from quorate.deposits.evm.selectors import IS_HELD
from quorate.deposits.models import Deposit, VaultScan
from quorate.deposits.statements.evm import EvmSource
from quorate.networks.reader import Reader
from quorate.payments.models import Attempt, Transfer
from vaults.models import Vault


class EvmReader(Reader[Transfer, Attempt, Deposit]):
    deposits, is_held = Deposit.objects, IS_HELD

    def list_sources(self, vault: Vault) -> Iterator[EvmSource]:
        for scan in VaultScan.objects.filter(vault=vault).order_by("chain_id"):
            scan.vault = vault
            yield EvmSource(scan)
