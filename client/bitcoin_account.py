"""A vault's coins on a Bitcoin network (docs/api/transfers.md), for both Python clients."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, NotRequired, TypedDict

from .api_fields import fetch_matches, from_api_fields, to_api_fields, without_none
from .deposits import DepositFilters, DepositSteps
from .derivation import Xpub, check_address
from .errors import ApiError, QuorateError
from .responses import Refusal, ResponseBody, TransferData
from .steps import ExpectedGroups, Steps, fetch_pages, path_id, request_json
from .transfers import BitcoinFees, TransferFilters, TransferSteps

# The coordinator says whether coins are left, and must not get signed orders without end.
_MAX_PARTS = 20
# An id has at most 255 characters, and those of later parts need room for ":20".
_MAX_FIRST_ID = 252


class BitcoinOutput(TypedDict):
    to: str
    amount: str | int | Decimal
    external_id: NotRequired[str]


class _Payment(BitcoinFees, total=False):
    to: str
    amount: str | int | Decimal
    outputs: Sequence[BitcoinOutput]
    note: str
    group: str


class BitcoinTransferParams(_Payment):
    """The arguments of `BitcoinAccount.transfer`: `to` and `amount` in BTC, or else up to 200 `outputs`."""

    external_id: str


class BitcoinEstimateParams(_Payment):
    external_id: NotRequired[str]


class _Order(BitcoinFees):
    external_id: str
    note: NotRequired[str]
    group: NotRequired[str]


class SendAllParams(_Order):
    """The arguments of `BitcoinAccount.send_all`. `max_fee` limits each transfer."""

    to: str


class ConsolidationParams(_Order):
    """The arguments of `BitcoinAccount.consolidate`. It is refused above `max_fee_rate`, in sat/vB."""

    max_fee_rate: str | int | Decimal
    max_coins: NotRequired[int]


class CoinFilters(TypedDict, total=False):
    """The keyword arguments of `BitcoinAccount.coins`. A list matches any of its elements."""

    state: str | list[str]
    outpoint: str | list[str]


@dataclass(frozen=True)
class BitcoinCoin:
    """An unspent output. `state` is "available", "reserved", "frozen", "pending" or "other_types"."""

    outpoint: str
    amount: Decimal
    state: str
    address: str
    path: str
    address_index: int
    address_label: str
    external_id: str | None
    is_change: bool
    block_number: int
    reserved_for: str | None
    frozen_reason: str | None


@dataclass(frozen=True)
class BitcoinEstimate:
    """What a transfer would cost now. `transfer_id` names the transfer that already has its external id."""

    fee: Decimal | None
    fee_rate: Decimal | None
    transfer_id: str | None
    refusal: Refusal | None
    amount: Decimal | None = None
    coins_left: int = 0


@dataclass(frozen=True)
class BitcoinBalance:
    """The unspent coins. `available`, `reserved`, `pending` and `other_types` add up to `balance`."""

    balance: Decimal
    available: Decimal
    reserved: Decimal
    pending: Decimal
    other_types: Decimal
    pending_change: Decimal
    first_block_number: int
    block_number: int
    final_block_number: int
    scanned_timestamp: int | None
    rescan: ResponseBody | None
    error: str | None
    frozen: Decimal = Decimal(0)
    largest_payment: Decimal | None = None
    fee_rate: Decimal | None = None


@dataclass(frozen=True)
class BitcoinAddressBalance:
    """The unspent coins of one address, which may hold change. `xpub` checks those with an `external_id`."""

    address: str
    path: str
    address_index: int
    address_label: str
    external_id: str | None
    balance: Decimal


@dataclass(frozen=True)
class BitcoinDeposit:
    """One received output. Credit it once for each `deposit_id`, when it is "Confirmed" and `creditable`."""

    deposit_id: str
    state: str
    creditable: bool
    not_creditable_reason: str | None
    version: int
    network: str
    to: str
    address_index: int
    address_label: str
    external_id: str | None
    amount: Decimal
    internal: bool
    transfer_id: str | None
    transaction_hash: str
    position: int
    block_number: int
    block_hash: str
    mined_timestamp: int
    created_timestamp: int
    updated_timestamp: int


class BitcoinSteps[T: TransferData]:
    """The operations of one vault on one network."""

    def __init__(
        self,
        vault_id: str,
        network: str,
        xpub: Xpub,
        transfers: TransferSteps[T],
        groups: ExpectedGroups,
    ) -> None:
        if not network:
            raise ValueError('network must name a Bitcoin network, such as "btc"')
        self._id, self._path, self._network = vault_id, f"/vaults/{vault_id}", network
        self._transfers, self._groups = transfers, groups
        self.allocation = DepositSteps(self._path, xpub, network)

    def transfer(self, params: BitcoinTransferParams) -> Steps[T]:
        return self._transfers.post(self._id, self._build_body(params), {}, self._groups)

    def send_all(self, params: SendAllParams) -> Steps[list[T]]:
        """Create transfers until no coin is left. The second gets the id "<external_id>:2", and so on."""
        body = to_api_fields(params, SendAllParams) | {"network": self._network, "amount": "all"}
        if len(str(params["external_id"])) > _MAX_FIRST_ID:
            raise ValueError(f"external_id must have at most {_MAX_FIRST_ID} characters in send_all")
        parts = [(yield from self._transfers.post(self._id, body, {}, self._groups))]
        while parts[-1].answer["coins_left"] and len(parts) < _MAX_PARTS:
            following = body | {"external_id": f"{params['external_id']}:{len(parts) + 1}"}
            try:
                parts.append((yield from self._transfers.post(self._id, following, {}, self._groups)))
            except ApiError as error:
                # The last coins may not be worth a transaction, or another transfer has taken them.
                if "insufficient funds" not in error.body.get("error_message", ""):
                    raise
                break
        return parts

    def consolidate(self, params: ConsolidationParams) -> Steps[T]:
        body = to_api_fields(params, ConsolidationParams) | {"network": self._network}
        body["consolidate"] = {name: body.pop(name) for name in ("max_fee_rate", "max_coins") if name in body}
        return self._transfers.post(self._id, body, {}, self._groups)

    def coins(self, filters: CoinFilters, limit: int | None) -> Steps[list[BitcoinCoin]]:
        rows = yield from fetch_matches(f"{self._path}/coins", filters, CoinFilters, limit, self._network)
        return [from_api_fields(BitcoinCoin, row) for row in rows]

    def change_freeze(self, action: str, **fields: str) -> Steps[None]:
        yield from request_json(
            "POST", f"{self._path}/coins/{action}", body={"network": self._network, **fields}
        )

    def transfers(self, filters: TransferFilters, limit: int | None) -> Steps[list[T]]:
        return self._transfers.find(self._id, filters, limit, self._network)

    def estimate(self, params: BitcoinEstimateParams) -> Steps[BitcoinEstimate]:
        found = yield from request_json(
            "POST", f"{self._path}/transfers/estimate", body=self._build_body(params)
        )
        refusal = found["refusal"] and from_api_fields(Refusal, found["refusal"])
        return from_api_fields(BitcoinEstimate, found, refusal=refusal)

    def _build_body(self, params: Mapping[str, Any]) -> dict[str, Any]:
        body: dict[str, Any] = to_api_fields(params, BitcoinTransferParams) | {"network": self._network}
        if "outputs" in body:
            body["outputs"] = [to_api_fields(each, BitcoinOutput) for each in body["outputs"]]
        return body

    def balance(self) -> Steps[BitcoinBalance]:
        body = yield from request_json(
            "GET", f"{self._path}/balances/total", query={"network": self._network}
        )
        return from_api_fields(BitcoinBalance, body["data"][0])

    def address_balances(self, limit: int | None) -> Steps[list[BitcoinAddressBalance]]:
        rows = yield from fetch_pages(f"{self._path}/balances/addresses", {"network": self._network}, limit)
        for row in (each for each in rows if each["external_id"] is not None):
            check_address(
                self.allocation.xpub, row["address_index"], row["address"], row["path"], self._network
            )
        return [from_api_fields(BitcoinAddressBalance, row) for row in rows]

    def deposits(self, filters: DepositFilters, limit: int | None) -> Steps[list[BitcoinDeposit]]:
        rows = yield from fetch_matches(
            f"{self._path}/deposits", filters, DepositFilters, limit, self._network
        )
        return [from_api_fields(BitcoinDeposit, row) for row in rows]

    def deposit(self, id: str) -> Steps[BitcoinDeposit]:
        body = yield from request_json("GET", f"/deposits/{path_id(id)}")
        # The API calls test coins BTC too.
        if (body["vault_id"], body.get("network")) != (self._id, self._network):
            raise QuorateError(
                f"Deposit {id} is not this vault's on {self._network}.", "Do not credit it here."
            )
        return from_api_fields(BitcoinDeposit, body)

    def rescan(self, from_block: int | None = None, action: str = "") -> Steps[ResponseBody]:
        body = without_none(network=self._network, from_block=from_block)
        return request_json("POST", f"{self._path}/deposits/rescan{action}", body=body)
