"""What Cobo's API needs from each kind of network. Chains and tokens have Cobo's ids here."""

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable, Sequence
from typing import Any
from uuid import UUID

from django.db.models import Model, Q, QuerySet
from django.utils.module_loading import import_string

from quorate.cobo.models import Entry, Wallet
from quorate.cobo.responses import CoboAddress, CoboChain, CoboTokenBalance
from quorate.networks.reader import AnyReader, Rows, list_readers
from vaults.actors import Actor
from vaults.models import Vault
from wire.policy.address_book import NamedToken


class CoboAdapter(ABC):
    """The EVM adapter gets each chain and address that no other adapter claims."""

    chains: Collection[str] = ()
    # These are the columns of `Entry`, and the relations that a list of entries loads with them.
    transfer_column: str
    deposit_column: str
    joined: Sequence[str] = ()
    prefetched: Sequence[str]
    # The operator can accept a reorg of final blocks, so a final transaction may open again.
    may_reopen = False

    def __init__(self, reader: AnyReader) -> None:
        self.reader = reader

    @abstractmethod
    def check_chain(self, chain: str, field: str) -> None:
        """Raise ServiceError 2006 unless a list can be filtered by this chain."""

    @abstractmethod
    def list_chains(self) -> Iterable[CoboChain]: ...

    @abstractmethod
    def list_tokens(self, vaults: QuerySet[Vault]) -> Iterable[tuple[str, str, NamedToken]]:
        """Return the id, the chain and the asset of everything that the wallets can hold."""

    def claims_address(self, address: str) -> bool:
        return False

    @abstractmethod
    def is_valid_address(self, chain: str, address: str) -> bool: ...

    @abstractmethod
    def select_addresses(self, wallet: Wallet, chains: list[str] | None, addresses: list[str] | None) -> Rows:
        """Select the wallet's addresses. A filter that is None matches all."""

    @abstractmethod
    def serialize_address(self, row: Any) -> CoboAddress: ...

    @abstractmethod
    def create_address(self, actor: Actor, wallet: Wallet, chain: str, encoding: str) -> CoboAddress:
        """Give the vault's next unused address to the wallet. Raises ServiceError."""

    @abstractmethod
    def adopt_addresses(self, actor: Actor, wallet: Wallet, chain: str, first: int, last: int) -> None:
        """Add the vault's existing addresses with these indexes to the wallet. Raises ServiceError 2029."""

    @abstractmethod
    def load_balances(
        self, wallet: Wallet, address: str, named: list[str]
    ) -> dict[str, CoboTokenBalance] | None:
        """Return the balances by token, or None for an unknown address. The client asks for `named`."""

    @abstractmethod
    def link_transfers(self, transfers: Sequence[Any]) -> Iterable[Entry]:
        """Return the entries of the transfers of one vault that a wallet has made, with fresh copies."""

    @abstractmethod
    def describe_fee(
        self, transfer: Any, attempt: Any, *, is_mined: bool
    ) -> tuple[dict[str, str], dict[str, Any]]:
        """Return the fields of a transaction's `fee`, and the transaction's own fields of this kind."""

    def explain_wait(self, transfer: Any) -> tuple[list[str], object]:
        """Return the reasons for an open transfer's delay, and its `waits_for`."""
        return [], None

    @abstractmethod
    def describe_deposits(self, ids: Sequence[UUID]) -> Iterable[tuple[Any, dict[str, Any]]]:
        """Return those of the deposits that belong to a wallet, by block, with their entries' columns."""

    @abstractmethod
    def explain_not_creditable(self, deposits: Sequence[Any]) -> Iterable[str | None]: ...

    @abstractmethod
    def select_deposits(self, wallet: Wallet, chain: str) -> Rows:
        """Select the deposits to the wallet's addresses that are listed under this chain."""

    @abstractmethod
    def lock_scan(self, deposit: Any) -> Q:
        """Take the lock under which a deposit changes, and return the condition for all deposits under it."""


def list_adapters() -> list[CoboAdapter]:
    return [import_string(x.driver.cobo_adapter)(x) for x in list_readers() if x.driver.cobo_adapter]


def choose_adapter(chain: str) -> CoboAdapter:
    default, *others = list_adapters()
    return next((each for each in others if chain in each.chains), default)


def find_adapter(table: type[Model]) -> CoboAdapter | None:
    """Return the adapter for a model of transfers or deposits, if Cobo's API serves its kind."""
    tables = ((x, (x.reader.driver.transfers.model, x.reader.deposit_model)) for x in list_adapters())
    return next((adapter for adapter, own in tables if table in own), None)
