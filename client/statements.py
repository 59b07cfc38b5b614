"""Statements and daily rates (docs/api/deposits.md), for the synchronous and asyncio clients."""

from collections.abc import Iterable
from datetime import date
from decimal import Decimal
from typing import TypedDict

from .api_fields import to_api_fields
from .responses import ResponseBody
from .steps import Steps, fetch_pages, request_json


class StatementParams(TypedDict, total=False):
    """The keyword arguments of `Vault.statement`. Give each end as a day, or in Unix milliseconds."""

    first_day: date | str
    last_day: date | str
    start_timestamp: int
    end_timestamp: int
    time_zone: str
    currency: str
    chain_id: int
    network: str


class DailyRate(TypedDict):
    """The price of one unit of `asset` in `currency`."""

    date: date | str
    asset: str
    currency: str
    rate: str | int | Decimal


def get_statement(vault_id: str, params: StatementParams) -> Steps[ResponseBody]:
    return request_json("GET", f"/vaults/{vault_id}/statement", query=_query(params))


def list_movements(vault_id: str, params: StatementParams, limit: int | None) -> Steps[list[ResponseBody]]:
    return fetch_pages(f"/vaults/{vault_id}/statement/movements", _query(params), limit)


def save_rates(rates: Iterable[DailyRate]) -> Steps[int]:
    rows = [to_api_fields(each, DailyRate) | {"date": str(each["date"])} for each in rates]
    return int((yield from request_json("POST", "/rates", body={"rates": rows}))["saved"])


def delete_rates(asset: str, currency: str, first_day: date | str, last_day: date | str) -> Steps[int]:
    body = {"asset": asset, "currency": currency, "first_day": str(first_day), "last_day": str(last_day)}
    return int((yield from request_json("POST", "/rates/delete", body=body))["deleted"])


def _query(params: StatementParams) -> dict[str, str]:
    return {name: str(value) for name, value in to_api_fields(params, StatementParams).items()}
