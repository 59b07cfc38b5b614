"""Transfers and balances on EVM chains (docs/api/transfers.md), for the synchronous and asyncio clients."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Generic, NotRequired, TypedDict, TypeVar

from . import steps
from .errors import TransferNotPaid, TransferPending
from .responses import AccountBalances, Balance, Origin, ResponseBody, TransferData
from .steps import ExpectedGroups, Steps, request_json

T = TypeVar("T", bound=TransferData)


class TransferParams(TypedDict):
    """The keyword arguments of `Vault.transfer`.

    * `asset` is the symbol of the chain's coin, or of a token in the vault's address book.
    * `amount` is in whole units of the asset, so "1.5" with "ETH" is 1.5 ether, and 2 is 2 ether. A float is
      refused, because it cannot hold most decimal amounts exactly.
    * `external_id` is your id of the payment. Repeating it returns the existing transfer, however old it is.

    The other arguments are optional.

    * `sender` is the paying address. The default is the vault's first address.
    * `note` is shown to the approvers.
    * `group` is the id of the Signing group that must sign, if the vault has several.
    * `nonce`, `gas` and the two fees, which are in wei, replace the coordinator's choice.
    """

    chain_id: int
    to: str
    asset: str
    amount: str | int | Decimal
    external_id: str
    sender: NotRequired[str]
    note: NotRequired[str]
    group: NotRequired[str]
    nonce: NotRequired[int]
    gas: NotRequired[int]
    max_fee_per_gas: NotRequired[int]
    max_priority_fee_per_gas: NotRequired[int]


class TransferFilters(TypedDict, total=False):
    """The keyword arguments of `Vault.transfers`. A list matches any of its elements. Times are in Unix
    milliseconds.
    """

    state: str | list[str]
    chain_id: int
    sender: str | list[str]
    to: str | list[str]
    asset: str | list[str]
    external_id: str | list[str]
    tss_request_id: str | list[str]
    min_created_timestamp: int
    max_created_timestamp: int


_API_NAMES = {"sender": "from", "note": "description", "group": "target_group_id"}
_DECIMAL_FIELDS = ("amount", "max_fee_per_gas", "max_priority_fee_per_gas")


@dataclass(frozen=True)
class TransferSteps(Generic[T]):
    """The operations on transfers. `wrap` turns a response body into the client's transfer class."""

    wrap: Callable[[ResponseBody], T]

    def _wrap(self, body: ResponseBody, external_id: str) -> T:
        """Wrap a response. `external_id` is the one that the caller gave, or ""."""
        transfer = self.wrap(body)
        transfer.origin = Origin(external_id)
        return transfer

    def create(self, vault_id: str, params: TransferParams, groups: ExpectedGroups | None = None) -> Steps[T]:
        """Create a transfer. Every retry sends the same body, and so the same external id."""
        body = _to_api_fields(params, TransferParams)
        body |= {name: _format_decimal(name, body[name]) for name in _DECIMAL_FIELDS if name in body}
        if "from" not in body:
            body["from"] = (yield from steps.address(vault_id, "eth", 0, "")).address
        external_id = body.get("external_id", "")
        query = (yield from groups.query(external_id, body)) if groups else {}
        response = yield from request_json("POST", f"/vaults/{vault_id}/transfers", query=query, body=body)
        return self._wrap(response, external_id)

    def get(self, id: str, wait_s: int = 0, external_id: str = "") -> Steps[T]:
        """Fetch a transfer, waiting up to `wait_s` seconds for it to become final."""
        return self._wrap((yield from request_json("GET", f"/transfers/{id}", wait_s=wait_s)), external_id)

    def find(self, vault_id: str, filters: TransferFilters, limit: int | None) -> Steps[list[T]]:
        """Fetch the vault's matching transfers, newest first."""
        query = _to_api_fields(filters, TransferFilters)
        # The API would read an empty text or list as "no filter", and return every transfer.
        if empty := next((name for name, value in filters.items() if value in ("", [""])), ""):
            raise ValueError(f"{empty} must not be empty; leave it out to match every transfer")
        if [] in query.values():
            return []
        rows = yield from steps.fetch_pages(f"/vaults/{vault_id}/transfers", query, limit)
        # With several ids in the filter, only the coordinator says which transfer has which.
        wanted = query.get("external_id", "")
        external_id, *others = [wanted] if isinstance(wanted, str) else wanted
        return [self._wrap(row, "" if others else external_id) for row in rows]

    def replace(
        self, transfer: TransferData, action: str, rise: int | None, note: str, external_id: str = ""
    ) -> Steps[T]:
        """Apply `action`, which is "speed_up" or "cancel", to a transfer."""
        # Nodes with `requesters` in their rules recognise the payment by the external id in the signed body.
        external_id = external_id or transfer.origin.external_id
        body = {"rise": rise, "description": note, "external_id": external_id or None}
        response = yield from request_json("POST", f"/transfers/{transfer.id}/{action}", body=body)
        return self._wrap(response, external_id)

    def wait(self, id: str, timeout: float, external_id: str = "") -> Steps[T]:
        """Poll until the transfer is confirmed. Raises `TransferNotPaid` or `TransferPending`."""
        transfer = yield from steps.poll(
            lambda wait_s: self.get(id, wait_s, external_id), lambda each: each.is_final, timeout
        )
        if not transfer.is_final:
            raise TransferPending(transfer)
        if transfer.state != "Confirmed":
            raise TransferNotPaid(transfer)
        return transfer


def balances(vault_id: str, chain_id: int | None, address: str | None) -> Steps[list[AccountBalances]]:
    """Fetch the balances of one of the vault's EVM addresses, with one entry for each chain."""
    given = {"chain_id": chain_id, "address": address}
    query = {name: value for name, value in given.items() if value is not None}
    body = yield from request_json("GET", f"/vaults/{vault_id}/balances", query=query)
    return [
        AccountBalances(
            entry["chain_id"],
            entry["address"],
            tuple(map(_parse_balance, entry["assets"])),
            entry["error"] or "",
        )
        for entry in body["data"]
    ]


def _parse_balance(entry: ResponseBody) -> Balance:
    amounts = (Decimal(entry[name]) for name in ("balance", "queued", "available"))
    return Balance(entry["asset"] or "", entry["token_contract"] or "", *amounts)


def _to_api_fields(arguments: Mapping[str, Any], allowed: type) -> dict[str, Any]:
    """Return keyword arguments under the API's names, without None. Raises `TypeError` for unknown names."""
    if unknown := arguments.keys() - allowed.__annotations__.keys():
        raise TypeError(f"unexpected arguments: {', '.join(sorted(unknown))}")
    return {_API_NAMES.get(name, name): value for name, value in arguments.items() if value is not None}


def _format_decimal(name: str, value: object) -> str:
    """Return a number as the API's decimal string, without rounding. Raises `TypeError` for a float."""
    if isinstance(value, bool) or not isinstance(value, str | int | Decimal):
        raise TypeError(f'{name} must be a str such as "12.5", an int or a Decimal, not {value!r}')
    return format(value, "f") if isinstance(value, Decimal) else str(value)
