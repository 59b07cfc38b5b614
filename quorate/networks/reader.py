"""The interface through which the console, the statement and the API read each kind of network.

No method asks an RPC provider. One that has a body describes a kind without that feature.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet
from django.utils.module_loading import import_string

from chains.decoders.effects import Effect
from quorate.deposits.crediting import NotCreditable
from quorate.deposits.models import BaseDeposit
from quorate.networks import descriptions as shown
from quorate.networks.statements.source import Source
from quorate.payments.allocation import AllocationState
from quorate.payments.drivers import Driver, list_drivers
from quorate.payments.models import OPEN_STATES, BaseAttempt, BaseTransfer, TransferState
from tss.models import TssRequest
from vaults.models import Curve, Vault
from wire.policy.address_book import AddressBook

Rows = QuerySet[Any]


class Reader[T: BaseTransfer, A: BaseAttempt, D: BaseDeposit](ABC):
    """The records of one kind of network. Load a transfer with its `account`, and prefetch `attempts`."""

    name: str
    curve = Curve.SECP256K1
    deposit_model: type[D]
    # These select the deposits that are held, and those of them whose transfer a restore may have lost.
    is_held = lacks_transfer = Q(pk__in=[])
    # This introduces the list of waiting transfers. It is "" if they form queues, which have their own list.
    waiting_note = ""
    # The balances are a cache, which is filled when a page asks for them.
    caches_balances = False

    def __init__(self, driver: Driver[T, A]) -> None:
        self.driver = driver

    @property
    def deposits(self) -> QuerySet[D]:
        return self.deposit_model._default_manager.all()

    @abstractmethod
    def list_connected(self) -> list[str]:
        """Return the ids of the networks, or the keys of the EVM chains, that have an RPC provider."""

    def list_chains(self, vault: Vault) -> Iterable[str]:
        """Return the chains that the filter of a vault's history offers besides those of the decoders."""
        return ()

    @abstractmethod
    def search(self, search: shown.Search) -> tuple[Iterable[Rows], Iterable[Rows]]:
        """Return a query for each way in which a transfer can match, and the same for deposits.

        One query with OR could not use their indexes. The caller may read only one of the two results.
        """

    @property
    def attempts_name(self) -> str:
        """Return the name of a request's relation to its attempts."""
        return str(self.driver.attempts.model.request.field.remote_field.related_name)

    def may_have_attempts(self, request: TssRequest) -> bool:
        """Return False if the request's own columns show that it has no attempt of this kind."""
        return True

    @abstractmethod
    def describe_transfer(self, transfer: T, attempt: A, book: AddressBook) -> shown.TransferDescription:
        """Describe a transfer with the maximum fee of `attempt`."""

    @abstractmethod
    def name_transfer(self, transfer: T) -> str:
        """Return the words for a transfer in a sentence of the audit log. It needs no attempts."""

    @abstractmethod
    def load_details(self, transfer: T, book: AddressBook) -> shown.TransferDetails: ...

    @abstractmethod
    def book_attempt(self, attempt: A, effects: Sequence[Effect]) -> shown.Booking:
        """Return the rows of an attempt, whose transaction was decoded to `effects`."""

    def select_unmined(self, vault: Vault) -> QuerySet[T]:
        """Select the vault's open transfers that are in no block, the oldest first."""
        rows = self.driver.transfers.filter(account__vault=vault, state__in=OPEN_STATES, outcome="")
        return rows.order_by("created_at").prefetch_related("account", "attempts")

    def count_signed(self, vault: Vault) -> int:
        return self.select_unmined(vault).exclude(state=TransferState.AWAITING_APPROVAL).count()

    def count_queue(self, request: TssRequest, attempts: Sequence[A]) -> tuple[int, int, int]:
        """Count the transfers ahead of a request's, the unsigned ones among them, and those behind."""
        return 0, 0, 0

    def waits_for_gap(self, transfer: T) -> bool:
        """Return whether the transfer waits for a nonce that no transfer will use."""
        return False

    @abstractmethod
    def select_deposits(self) -> QuerySet[D]:
        """Select all deposits, with the related rows that `locate` needs."""

    @abstractmethod
    def locate(self, row: Any) -> shown.Place:
        """Return the place of a deposit, or of a row from `select_corrections`."""

    @abstractmethod
    def describe_deposit(self, deposit: D) -> shown.DepositDescription: ...

    @abstractmethod
    def explain_deposit(self, deposit: D) -> tuple[T | None, NotCreditable | None]:
        """Return the vault's transfer that made a deposit, and why nobody is credited for the deposit."""

    def select_corrections(self) -> tuple[Rows, Rows]:
        """Select the balances with an `unexplained` part, and the adjustments that were booked."""
        return self.deposits.none(), self.deposits.none()

    @abstractmethod
    def find_own_addresses(self, addresses: Collection[str]) -> dict[tuple[UUID, str], str]:
        """Return the names of the watched ones among these addresses, by their vault and in lower case."""

    @abstractmethod
    def list_addresses(
        self, vault: Vault, parse_filters: Callable[[str], shown.AddressSearch | None]
    ) -> Iterable[shown.AddressList]:
        """Return the vault's lists. `parse_filters` takes a list's network, and gives None for bad input."""

    def read_allocation(self, vault: Vault) -> Iterable[AllocationState]:
        return ()

    def select_counters(self, vaults: Sequence[Vault]) -> Iterable[Rows]:
        """Select the `BaseCounter` rows by which the vaults' addresses are allocated."""
        return ()

    @abstractmethod
    def load_balances(self, vault: Vault, address: str, max_age: timedelta) -> shown.Balances:
        """Return the balances of all addresses for "", of one address, or none if the address is unknown."""

    @abstractmethod
    def load_totals(self, vaults: Sequence[Vault]) -> Iterable[tuple[UUID, shown.Total]]:
        """Return any number of totals for each vault whose balances have been read."""

    def request_balances(self, vault: Vault) -> None:  # noqa: B027
        """Wake a worker that fills the cache of balances."""

    @abstractmethod
    def list_sources(self, vault: Vault) -> Iterable[Source]:
        """Return the vault's records for the statement."""


AnyReader = Reader[Any, Any, Any]


def make_reader(driver: Driver[Any, Any]) -> AnyReader:
    reader: type[AnyReader] = import_string(driver.reader)
    return reader(driver)


def list_readers() -> list[AnyReader]:
    return [make_reader(each) for each in list_drivers()]


def list_vault_readers(vault: Vault) -> list[AnyReader]:
    """Return the readers of the kinds for which the vault has a key. Prefetch `root_keys`."""
    curves = {key.curve for key in vault.root_keys.all()}
    return [each for each in list_readers() if each.curve in curves]


def get_reader(row: BaseTransfer | BaseAttempt | BaseDeposit) -> AnyReader:
    return next(
        each
        for each in list_readers()
        if type(row) in (each.driver.transfers.model, each.driver.attempts.model, each.deposit_model)
    )


def list_connected_chains() -> list[str]:
    """Return the connected EVM chains, and the name of each other kind that has a connected network."""
    evm, *others = list_readers()
    return [*evm.list_connected(), *(each.name for each in others if each.list_connected())]
