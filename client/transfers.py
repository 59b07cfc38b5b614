"""Transfers and balances on EVM chains (docs/api/transfers.md), for the synchronous and asyncio clients."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from decimal import Decimal
from http import HTTPStatus
from typing import Any, NotRequired, TypedDict, Unpack

from . import steps
from .api_fields import fetch_matches, from_api_fields, to_api_fields, without_none
from .derivation import Xpub
from .errors import ApiError, TransferNotPaid, TransferPending
from .responses import AccountBalances, Balance, Estimate, Origin, Refusal, ResponseBody, TransferData
from .steps import ExpectedGroups, Steps, path_id, request_json


class _Payment(TypedDict):
    chain_id: int
    to: str
    asset: str
    amount: str | int | Decimal
    sender: NotRequired[str]
    sender_index: NotRequired[int]
    note: NotRequired[str]
    group: NotRequired[str]
    nonce: NotRequired[int]
    gas: NotRequired[int]
    max_fee_per_gas: NotRequired[int]
    max_priority_fee_per_gas: NotRequired[int]
    is_gas: NotRequired[bool]


class TransferParams(_Payment):
    """The keyword arguments of `Vault.transfer`.

    * `asset` is the symbol of the chain's coin, or of a token in the vault's address book.
    * `amount` is in whole units of the asset, so "1.5" with "ETH" is 1.5 ether, and 2 is 2 ether. A float is
      refused, because it cannot hold most decimal amounts exactly. "all" is the whole balance.
    * `external_id` is your id of the payment. Repeating it returns the existing transfer, however old it is.

    The other arguments are optional.

    * `sender` is the paying address. The default is the vault's first address.
    * `sender_index` is its index. It is needed for an address after the first 100 that was not allocated.
    * `note` is shown to the approvers.
    * `group` is the id of the Signing group that must sign, if the vault has several.
    * `nonce`, `gas` and the two fees, which are in wei, replace the coordinator's choice.
    * `is_gas` states that the coin is gas for another address of the vault, so that nobody is credited.
    """

    external_id: str


class EstimateParams(_Payment):
    """The keyword arguments of `Vault.estimate`: those of a transfer, with an optional `external_id`."""

    external_id: NotRequired[str]


class Payout(TypedDict):
    """One transfer of a batch. `TransferParams` describes the fields."""

    to: str
    asset: str
    amount: str | int | Decimal
    external_id: str
    note: NotRequired[str]


class BatchParams(TypedDict):
    """The keyword arguments of `Vault.transfer_batch`. `TransferParams` describes the optional arguments."""

    chain_id: int
    transfers: Sequence[Payout]
    sender: NotRequired[str]
    sender_index: NotRequired[int]
    note: NotRequired[str]
    group: NotRequired[str]


class SweepParams(TypedDict):
    """The keyword arguments of `Vault.sweep`.

    The transfer from each of `senders` gets the id "<external_id>:<sender in lower case>".
    """

    chain_id: int
    senders: Sequence[str]
    to: str
    asset: str
    external_id: str
    note: NotRequired[str]
    group: NotRequired[str]


class BitcoinFees(TypedDict, total=False):
    """`fee_rate` is in satoshis per virtual byte, and `max_fee` is in BTC."""

    fee_rate: str | int | Decimal | None
    max_fee: str | Decimal | None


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


@dataclass(frozen=True)
class SweepResult[T: TransferData]:
    """The transfer that empties `sender`, or its refusal. `missing_gas` is in the chain's coin."""

    sender: str
    transfer: T | None = None
    refusal: Refusal | None = None
    missing_gas: Decimal | None = None


# These are the only values that a sweep takes from the coordinator. The amount of a coin is the balance less
# the maximum fee, so it is valid only together with the other three.
_ESTIMATED = ("amount", "gas", "max_fee_per_gas", "max_priority_fee_per_gas")


@dataclass(frozen=True)
class TransferSteps[T: TransferData]:
    """The operations on transfers. `wrap` turns a response body into the client's transfer class."""

    wrap: Callable[[ResponseBody], T]

    def _wrap(self, body: ResponseBody, external_id: str) -> T:
        """Wrap a response. `external_id` is the one that the caller gave, or ""."""
        transfer = self.wrap(body)
        transfer.origin = Origin(external_id)
        return transfer

    def create(
        self,
        vault_id: str,
        params: TransferParams,
        groups: ExpectedGroups | None = None,
        xpub: Xpub = None,
    ) -> Steps[T]:
        """Create a transfer. Every retry sends the same body, and so the same external id."""
        body, query = yield from _with_sender(vault_id, to_api_fields(params, TransferParams), xpub)
        if body.get("amount") != "all":
            return (yield from self.post(vault_id, body, query, groups))
        result = yield from self._send_all(vault_id, body, query, groups)
        if result.transfer is None:
            raise ApiError(HTTPStatus.BAD_REQUEST, asdict(result.refusal) if result.refusal else {})
        return result.transfer

    def post(
        self, vault_id: str, body: dict[str, Any], query: dict[str, Any], groups: ExpectedGroups | None
    ) -> Steps[T]:
        external_id = body.get("external_id", "")
        if groups:
            query = query | (yield from groups.query(external_id, body))
        response = yield from request_json("POST", f"/vaults/{vault_id}/transfers", query=query, body=body)
        return self._wrap(response, external_id)

    def _send_all(
        self, vault_id: str, body: dict[str, Any], query: dict[str, Any], groups: ExpectedGroups | None
    ) -> Steps[SweepResult[T]]:
        """Send a whole balance as a concrete amount, because rules with `requesters` do not approve "all"."""
        found = yield from _estimate(vault_id, body, query)
        refusal = found.refusal
        if not found.transfer_id and not refusal:
            numbers = to_api_fields({name: getattr(found, name) for name in _ESTIMATED}, TransferParams)
            # Fees that the caller named take precedence.
            concrete = numbers | {name: value for name, value in body.items() if name != "amount"}
            try:
                return SweepResult(body["from"], (yield from self.post(vault_id, concrete, query, groups)))
            except ApiError as error:
                if error.status != HTTPStatus.BAD_REQUEST:
                    raise
                refusal = Refusal("other", error.code, error.body["error_message"])
            # Another run of the same sweep may just have created the transfer, with another amount.
            found = yield from _estimate(vault_id, body, query)
        if found.transfer_id:
            return SweepResult(body["from"], (yield from self.get(found.transfer_id, 0, body["external_id"])))
        return SweepResult(body["from"], None, found.refusal or refusal, found.missing_gas)

    def sweep(
        self, vault_id: str, params: SweepParams, groups: ExpectedGroups
    ) -> Steps[list[SweepResult[T]]]:
        """Empty each sender into one address. A refusal for one sender does not stop the others."""
        common = to_api_fields(params, SweepParams)
        if missing := sorted(name for name in SweepParams.__required_keys__ if common.get(name, "") == ""):
            raise TypeError(f"missing arguments: {', '.join(missing)}")
        senders = list(common.pop("senders"))
        if len({each.lower() for each in (*senders, params["to"])}) <= len(senders):
            raise ValueError("senders must be a list of different addresses, without the address in `to`")
        results = []
        for sender in senders:
            own = {
                "from": sender,
                "amount": "all",
                "external_id": f"{params['external_id']}:{sender.lower()}",
            }
            results.append((yield from self._send_all(vault_id, common | own, {}, groups)))
        return results

    def create_batch(self, vault_id: str, params: BatchParams, xpub: Xpub) -> Steps[list[T]]:
        """Create transfers from one sender that are approved together."""
        rows = [to_api_fields(each, Payout) for each in params["transfers"]]
        body, query = yield from _with_sender(
            vault_id, to_api_fields(params, BatchParams) | {"transfers": rows}, xpub
        )
        created = yield from request_json(
            "POST", f"/vaults/{vault_id}/transfers/batch", query=query, body=body
        )
        return [self._wrap(each, row["external_id"]) for row, each in zip(rows, created["data"], strict=True)]

    def get(self, id: str, wait_s: int = 0, external_id: str = "") -> Steps[T]:
        """Fetch a transfer, waiting up to `wait_s` seconds for it to become final."""
        return self._wrap((yield from request_json("GET", f"/transfers/{id}", wait_s=wait_s)), external_id)

    def find(
        self, vault_id: str, filters: TransferFilters, limit: int | None, network: str | None = None
    ) -> Steps[list[T]]:
        """Fetch the vault's matching transfers, newest first."""
        rows = yield from fetch_matches(
            f"/vaults/{vault_id}/transfers", filters, TransferFilters, limit, network
        )
        # With several ids in the filter, only the coordinator says which transfer has which.
        wanted = filters.get("external_id") or ""
        external_id, *others = [wanted] if isinstance(wanted, str) else wanted
        # The filter also finds a batch by the id of an output, which does not name the transfer.
        output_ids = {each.get("external_id") for row in rows for each in row.get("outputs", ())}
        return [self._wrap(row, "" if others or external_id in output_ids else external_id) for row in rows]

    def replace(
        self,
        transfer: TransferData,
        action: str,
        rise: int | None,
        note: str,
        external_id: str = "",
        **fees: Unpack[BitcoinFees],
    ) -> Steps[T]:
        """Apply `action`, which is "speed_up" or "cancel", to a transfer."""
        # Nodes with `requesters` in their rules recognise the payment by the external id in the signed body.
        external_id = external_id or transfer.origin.external_id
        body = {"rise": rise, "description": note, "external_id": external_id or None}
        body |= to_api_fields(fees, BitcoinFees)
        response = yield from request_json("POST", f"/transfers/{path_id(transfer.id)}/{action}", body=body)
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


def estimate(vault_id: str, params: EstimateParams, xpub: Xpub) -> Steps[Estimate]:
    """Fetch the fee of a transfer and any refusal, without creating anything."""
    body, query = yield from _with_sender(vault_id, to_api_fields(params, EstimateParams), xpub)
    return (yield from _estimate(vault_id, body, query))


def _estimate(vault_id: str, body: Mapping[str, Any], query: Mapping[str, Any]) -> Steps[Estimate]:
    found = yield from request_json("POST", f"/vaults/{vault_id}/transfers/estimate", query=query, body=body)
    return from_api_fields(
        Estimate, found, refusal=found["refusal"] and from_api_fields(Refusal, found["refusal"])
    )


def _with_sender(
    vault_id: str, fields: Mapping[str, Any], xpub: Xpub
) -> Steps[tuple[dict[str, Any], dict[str, Any]]]:
    """Return a body that has `from`, and a query with the sender's index, which nodes refuse in the body."""
    body = dict(fields)
    index = body.pop("from_index", None)
    if "from" not in body:
        body["from"] = (yield from steps.address(vault_id, "eth", index or 0, "", xpub)).address
    return body, without_none(from_index=index)


def balances(
    vault_id: str, chain_id: int | None, address: str | None, index: int | None = None
) -> Steps[list[AccountBalances]]:
    """Fetch the balances of one of the vault's EVM addresses, with one entry for each chain."""
    query = without_none(chain_id=chain_id, address=address, index=index)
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
