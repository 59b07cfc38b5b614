"""Allocated addresses, deposits and recorded balances on EVM chains, for both Python clients."""

from dataclasses import dataclass
from decimal import Decimal
from typing import TypedDict

from .api_fields import fetch_matches, from_api_fields, without_none
from .derivation import Xpub, check_address
from .errors import NotVerified, QuorateError
from .responses import Address, ResponseBody
from .steps import Steps, request_json


@dataclass(frozen=True)
class AllocatedAddress(Address):
    """An address that was allocated for one `external_id`, such as a customer's id."""

    index: int
    label: str
    external_id: str
    created_timestamp: int


@dataclass(frozen=True)
class Deposit:
    """An incoming payment. Credit it once for each `deposit_id`, when it is "Confirmed" and `creditable`.

    `external_id` is that of the receiving address. `internal` means that the vault paid itself. `resembles`
    is the known address that `sender` imitates. Times are in Unix milliseconds. `hold_reason` says why a
    final deposit stays "Mined". `transfer_id` names the transfer of an internal deposit, and `is_gas` marks
    gas.
    """

    deposit_id: str
    vault_id: str
    state: str
    version: int
    chain_id: int
    sender: str
    to: str
    address_index: int
    address_label: str
    external_id: str | None
    asset: str | None
    token_contract: str | None
    amount: Decimal
    internal: bool
    resembles: str | None
    transaction_hash: str
    position: int
    block_number: int
    block_hash: str
    mined_timestamp: int
    created_timestamp: int
    updated_timestamp: int
    amount_base_units: int | None = None
    decimals: int | None = None
    hold_reason: str | None = None
    settled_by: str | None = None
    transfer_id: str | None = None
    is_gas: bool = False
    creditable: bool | None = None
    not_creditable_reason: str | None = None


@dataclass(frozen=True)
class RecordedBalance:
    """An amount of one asset. `unexplained` is the part for which there is no deposit or transfer."""

    asset: str | None
    token_contract: str | None
    balance: Decimal
    unexplained: Decimal


@dataclass(frozen=True)
class AddressBalance(RecordedBalance):
    """What one watched address holds of one asset."""

    chain_id: int
    address: str
    address_index: int
    address_label: str
    external_id: str | None


@dataclass(frozen=True)
class TotalBalances:
    """What all watched addresses hold on one chain, and how far the coordinator has followed that chain."""

    chain_id: int
    block_number: int | None
    final_block_number: int | None
    checked_timestamp: int | None
    rescan: ResponseBody | None
    error: str | None
    assets: tuple[RecordedBalance, ...]
    held_deposits: int = 0
    untraced_blocks: int = 0


class AddressFilters(TypedDict, total=False):
    """The keyword arguments of `Vault.allocated_addresses`."""

    external_id: str
    address: str


class BalanceFilters(TypedDict, total=False):
    """The keyword arguments of `Vault.address_balances`."""

    chain_id: int
    asset: str
    unexplained: bool


class DepositFilters(TypedDict, total=False):
    """The keyword arguments of `Vault.deposits`. A list matches any of its elements."""

    state: str | list[str]
    chain_id: int
    sender: str | list[str]
    to: str | list[str]
    asset: str | list[str]
    external_id: str | list[str]
    transaction_hash: str | list[str]
    internal: bool
    held: bool
    min_created_timestamp: int
    max_created_timestamp: int
    min_updated_timestamp: int


def get_deposit(id: str) -> Steps[Deposit]:
    body = yield from request_json("GET", f"/deposits/{id}")
    if "network" in body:
        raise QuorateError(f"Deposit {id} is on {body['network']}.", "Use `vault.bitcoin(network).deposit`.")
    return from_api_fields(Deposit, body)


@dataclass(frozen=True)
class DepositSteps:
    """The operations on the vault at the API path `path`. They check its addresses against `xpub` (R3)."""

    path: str
    xpub: Xpub
    network: str | None = None

    def _require_xpub(self) -> None:
        if self.xpub is None:
            raise ValueError(
                "A deposit address must be verified. Use quorate.vault(name, xpub=KEY) with the key that"
                " `quorate-signer keys` prints on a holder's node, or xpub=False to trust the coordinator."
            )

    def allocate(self, external_id: str, label: str | None) -> Steps[AllocatedAddress]:
        self._require_xpub()
        body = without_none(external_id=external_id, label=label, network=self.network)
        row = yield from request_json("POST", f"{self.path}/addresses", body=body)
        return self._parse_address(row, external_id)

    def addresses(self, filters: AddressFilters, limit: int | None) -> Steps[list[AllocatedAddress]]:
        self._require_xpub()
        rows = yield from fetch_matches(
            f"{self.path}/addresses/allocated", filters, AddressFilters, limit, self.network
        )
        return [self._parse_address(row, filters.get("external_id")) for row in rows]

    def _parse_address(self, row: ResponseBody, owner: str | None) -> AllocatedAddress:
        # A response's signature does not cover its request, so a proxy could replay another customer's.
        if owner is not None and str(owner) != row["external_id"]:
            raise NotVerified(
                f"The address {row['address']} belongs to another external_id.", "Do not use it."
            )
        check_address(self.xpub, row["index"], row["address"], row["path"], self.network or "")
        # Watch-only wallets give out the lower indexes, and the recovery script ends before the higher ones.
        if self.network and row["index"] not in range(1000, 1_000_000):
            raise NotVerified(f"The index of {row['address']} is not one for customers.", "Do not use it.")
        return from_api_fields(AllocatedAddress, row)

    def find(self, filters: DepositFilters, limit: int | None) -> Steps[list[Deposit]]:
        rows = yield from fetch_matches(f"{self.path}/deposits", filters, DepositFilters, limit)
        return [from_api_fields(Deposit, row) for row in rows]

    def rescan(
        self, chain_id: int, from_block: int | None = None, to_block: int | None = None, action: str = ""
    ) -> Steps[ResponseBody]:
        body = without_none(chain_id=chain_id, from_block=from_block, to_block=to_block)
        return request_json("POST", f"{self.path}/deposits/rescan{action}", body=body)

    def balances(self, filters: BalanceFilters, limit: int | None) -> Steps[list[AddressBalance]]:
        rows = yield from fetch_matches(f"{self.path}/balances/addresses", filters, BalanceFilters, limit)
        # Callers send gas to these addresses before a sweep.
        for row in rows:
            check_address(self.xpub, row["address_index"], row["address"])
        return [from_api_fields(AddressBalance, row) for row in rows]

    def totals(self, chain_id: int | None) -> Steps[list[TotalBalances]]:
        query = without_none(chain_id=chain_id)
        body = yield from request_json("GET", f"{self.path}/balances/total", query=query)
        return [
            from_api_fields(
                TotalBalances,
                row,
                assets=tuple(from_api_fields(RecordedBalance, each) for each in row["assets"]),
            )
            for row in body["data"]
        ]
