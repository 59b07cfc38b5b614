"""The balances of a vault's accounts, as the RPC providers report them, less what is queued."""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

from quorate.evm import accounts
from quorate.evm.accounts import Sender
from quorate.evm.provider import RpcProvider
from quorate.evm.transfers import queue
from quorate.evm.transfers.preparation import describe_payment, read_balance
from quorate.payments.errors import ProviderUnavailable
from vaults import policies
from vaults.errors import ServiceError
from vaults.models import Vault
from wire.policy.address_book import AddressBook, NamedToken
from wire.signing.transfer_request import EvmCall, list_assets


@dataclass(frozen=True)
class AssetBalance:
    """An account's balance of one asset, and the most that its queued transfers can spend, in base units."""

    asset: NamedToken
    balance: int
    queued: int

    @property
    def available(self) -> int:
        return max(0, self.balance - self.queued)


@dataclass(frozen=True)
class AccountBalances:
    """An account's balances on one chain. `error` says why all of them, or some tokens, are missing."""

    chain_id: int
    address: str
    block_number: int | None = None
    assets: tuple[AssetBalance, ...] = ()
    error: str = ""


@dataclass(frozen=True)
class _Reading:
    """What the provider reported for an account at one block."""

    block_number: int
    mined_count: int
    balances: dict[NamedToken, int | ServiceError]


def read_balances(vault: Vault, chain_ids: Sequence[int], sender: Sender) -> list[AccountBalances]:
    """Return the sender's balances on each chain. The chains are read at once, and each may fail alone."""
    book = policies.current_policy(vault).book
    with ThreadPoolExecutor(max(1, len(chain_ids))) as threads:
        readings = list(threads.map(partial(_read_chain, book, sender), chain_ids))
    results = []
    for chain_id, reading in zip(chain_ids, readings, strict=True):
        if isinstance(reading, str):
            results.append(AccountBalances(chain_id, sender.address, error=reading))
            continue
        account = accounts.find_account(vault, chain_id, sender)
        queued = queue.QueueSnapshot(account, reading.mined_count).reserved_funds()
        assets = (
            AssetBalance(asset, balance, queued[asset.contract])
            for asset, balance in reading.balances.items()
            if isinstance(balance, int)
        )
        error = " ".join(
            f"The balance of {asset.symbol} could not be read. {problem.message}"
            for asset, problem in reading.balances.items()
            if isinstance(problem, ServiceError)
        )
        results.append(AccountBalances(chain_id, sender.address, reading.block_number, tuple(assets), error))
    return results


def list_balance_assets(book: AddressBook, chain_id: int) -> list[NamedToken]:
    """Return the assets whose balances are read on a chain: its coin, even without a name, and its tokens."""
    coin = describe_payment(EvmCall(b"", 0, b""), book, chain_id).asset
    return list(dict.fromkeys((coin, *list_assets(book, chain_id))))


def try_read_balance(provider: RpcProvider, address: str, token: str, block: int) -> int | ServiceError:
    """Return a balance, or the error of a token that fails alone. Raises `ProviderUnavailable`."""
    try:
        return read_balance(provider, address, token, block)
    except ServiceError as error:
        if token == queue.COIN:
            raise
        if isinstance(error, ProviderUnavailable):
            # A broken token can look like an outage. In a real outage, this request fails too.
            read_balance(provider, address, queue.COIN, block)
        return error


def _read_chain(book: AddressBook, sender: Sender, chain_id: int) -> _Reading | str:
    """Return the account's state on one chain, or the reason why it could not be read."""
    try:
        provider = RpcProvider(chain_id)
        block = provider.latest_block().number
        balances = {
            asset: try_read_balance(provider, sender.address, asset.contract, block)
            for asset in list_balance_assets(book, chain_id)
        }
        return _Reading(block, provider.transaction_count(sender.address, block), balances)
    except ServiceError as error:
        return error.message
