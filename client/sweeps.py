"""Sweeps (docs/api/deposits.md), for the synchronous and asyncio clients."""

from dataclasses import dataclass
from decimal import Decimal
from typing import NotRequired, TypedDict

from .api_fields import from_api_fields, to_api_fields
from .responses import ResponseBody
from .steps import ExpectedGroups, Steps, path_id, poll, request_json


class NewSweepParams(TypedDict):
    """The keyword arguments of `Vault.start_sweep`. Give `senders`, `min_amount` or both.

    `gas_from` is the address that tops up senders without gas, and `max_gas` is the most that it spends, in
    the chain's coin. `TransferParams` describes the other arguments.
    """

    chain_id: int
    asset: str
    to: str
    external_id: str
    senders: NotRequired[list[str]]
    min_amount: NotRequired[str | int | Decimal]
    gas_from: NotRequired[str]
    max_gas: NotRequired[str | int | Decimal]
    note: NotRequired[str]
    group: NotRequired[str]


@dataclass(frozen=True)
class SweepSender:
    """One address of a sweep. `state` is "Pending", "Skipped", or that of the transfer that empties it."""

    address: str
    address_index: int
    state: str
    state_reason: str
    amount: Decimal | None
    transfer_id: str | None
    gas_amount: Decimal | None
    gas_transfer_id: str | None


@dataclass(frozen=True)
class Sweep:
    """A snapshot of a sweep. `state` is "Running" or "Finished", and `senders` has the results."""

    sweep_id: str
    external_id: str
    state: str
    state_reason: str
    chain_id: int
    asset: str
    to: str
    amount_confirmed: Decimal
    has_more: bool
    senders: tuple[SweepSender, ...]


def start_sweep(vault_id: str, params: NewSweepParams, groups: ExpectedGroups) -> Steps[Sweep]:
    """Start a sweep. The signed body has only the caller's own values."""
    body = to_api_fields(params, NewSweepParams)
    query = yield from groups.query(body.get("external_id", ""), body)
    return _parse((yield from request_json("POST", f"/vaults/{vault_id}/sweeps", query=query, body=body)))


def get_sweep(id: str, timeout: float) -> Steps[Sweep]:
    """Fetch a sweep, waiting up to `timeout` seconds for it to finish."""

    def fetch(wait_s: int) -> Steps[Sweep]:
        return _parse((yield from request_json("GET", f"/sweeps/{path_id(id)}", wait_s=wait_s)))

    return (yield from poll(fetch, lambda each: each.state == "Finished", timeout))


def _parse(body: ResponseBody) -> Sweep:
    return from_api_fields(
        Sweep, body, senders=tuple(from_api_fields(SweepSender, each) for each in body["senders"])
    )
