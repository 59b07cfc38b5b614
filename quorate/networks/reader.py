"""The interface through which the console and the statement read each kind of network."""

from abc import ABC, abstractmethod
from collections.abc import Iterable
from typing import Any, Generic, TypeVar

from django.db.models import Manager, Q
from django.utils.module_loading import import_string

from quorate.deposits.models import BaseDeposit
from quorate.deposits.statements.source import Source
from quorate.payments.drivers import A, Driver, T, list_drivers
from vaults.models import Vault

D = TypeVar("D", bound=BaseDeposit)


class Reader(ABC, Generic[T, A, D]):
    deposits: "Manager[D]"
    is_held = Q(pk__in=[])

    def __init__(self, driver: Driver[T, A]) -> None:
        self.driver = driver

    @abstractmethod
    def list_sources(self, vault: Vault) -> Iterable[Source]:
        """Return the vault's records for the statement."""


def make_reader(driver: Driver[Any, Any]) -> Reader[Any, Any, Any]:
    reader: type[Reader[Any, Any, Any]] = import_string(driver.reader)
    return reader(driver)


def list_readers() -> list[Reader[Any, Any, Any]]:
    return [make_reader(each) for each in list_drivers()]
