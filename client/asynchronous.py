"""The asyncio client. Its methods are documented on the synchronous classes in `client/blocking.py`."""

import asyncio
from collections.abc import Iterable
from datetime import date
from types import TracebackType
from typing import Any, Self, Unpack

import httpx2

from . import steps, transfers
from .bitcoin_account import (
    BitcoinAddressBalance,
    BitcoinBalance,
    BitcoinCoin,
    BitcoinDeposit,
    BitcoinEstimate,
    BitcoinEstimateParams,
    BitcoinSteps,
    BitcoinTransferParams,
    CoinFilters,
    ConsolidationParams,
    SendAllParams,
)
from .deposits import (
    AddressBalance,
    AddressFilters,
    AllocatedAddress,
    BalanceFilters,
    Deposit,
    DepositFilters,
    DepositSteps,
    TotalBalances,
    get_deposit,
)
from .derivation import Xpub
from .endpoint import ApiEndpoint
from .payloads import SignParams, erase_request, key_gen_request, sign_request
from .responses import (
    AccountBalances,
    Address,
    Descriptors,
    Estimate,
    Explanation,
    RequestData,
    ResponseBody,
    TransferData,
)
from .statements import DailyRate, StatementParams, delete_rates, get_statement, list_movements, save_rates
from .steps import HOUR_S, ExpectedGroups, RequestSteps, Steps
from .sweeps import NewSweepParams, Sweep, get_sweep, start_sweep
from .transfers import (
    BatchParams,
    BitcoinFees,
    EstimateParams,
    SweepParams,
    SweepResult,
    TransferFilters,
    TransferParams,
    TransferSteps,
)


class AsyncQuorate:
    """The asyncio version of `Quorate`."""

    def __init__(
        self, url: str, key: str, response_key: str, *, http: httpx2.AsyncClient | None = None
    ) -> None:
        self._endpoint = ApiEndpoint(url, key, response_key)
        self._http = http or httpx2.AsyncClient(**self._endpoint.options())
        self._requests = RequestSteps(lambda body: AsyncRequest(self, body))
        self._transfers = TransferSteps(lambda body: AsyncTransfer(self, body))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, type: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self) -> None:
        await self._http.aclose()

    async def get(self, path: str, **query: Any) -> Any:
        return await self.run(steps.request_json("GET", path, query=query))

    async def post(self, path: str, body: Any = None, *, idempotency_key: str = "", wait_s: int = 0) -> Any:
        return await self.run(
            steps.request_json("POST", path, body=body, once=idempotency_key, wait_s=wait_s)
        )

    async def put(self, path: str, body: Any) -> Any:
        return await self.run(steps.request_json("PUT", path, body=body))

    async def vault(self, name: str, *, xpub: Xpub = None) -> AsyncVault:
        return AsyncVault(self, await self.run(steps.vault(name)), xpub)

    async def request(self, id: str) -> AsyncRequest:
        return await self.run(self._requests.get(id))

    async def transfer(self, id: str) -> AsyncTransfer:
        return await self.run(self._transfers.get(id))

    async def sweep(self, id: str, *, timeout: float = 0) -> Sweep:
        return await self.run(get_sweep(id, timeout))

    async def save_rates(self, rates: Iterable[DailyRate]) -> int:
        return await self.run(save_rates(rates))

    async def delete_rates(
        self, asset: str, currency: str, first_day: date | str, last_day: date | str
    ) -> int:
        return await self.run(delete_rates(asset, currency, first_day, last_day))

    async def deposit(self, id: str) -> Deposit:
        return await self.run(get_deposit(id))

    async def run[T](self, wanted: Steps[T]) -> T:
        response: httpx2.Response | httpx2.TransportError | None = None
        while True:
            try:
                step = wanted.send(response)
            except StopIteration as stop:
                result: T = stop.value
                return result
            response = None
            if isinstance(step, steps.Pause):
                await asyncio.sleep(step.seconds)
                continue
            try:
                response = await self._http.request(**self._endpoint.arguments(step, self._http.timeout))
            except httpx2.TransportError as error:
                response = error


class AsyncVault:
    """The asyncio version of `Vault`."""

    def __init__(self, client: AsyncQuorate, answer: ResponseBody, xpub: Xpub = None) -> None:
        self._client, self.answer = client, answer
        self.id, self.name = steps.path_id(answer["vault_id"]), str(answer["name"])
        self._groups = ExpectedGroups(answer)
        self._xpub, self._deposits = xpub, DepositSteps(f"/vaults/{self.id}", xpub)

    async def address(self, chain: str, index: int = 0, *, type: str = "") -> Address:
        return await self._client.run(steps.address(self.id, chain, index, type, self._xpub))

    def bitcoin(self, network: str = "btc") -> AsyncBitcoinAccount:
        operations = BitcoinSteps(self.id, network, self._xpub, self._client._transfers, self._groups)
        return AsyncBitcoinAccount(self._client, operations)

    async def descriptors(self, chain: str = "btc", type: str = "p2wpkh") -> Descriptors:
        return await self._client.run(steps.descriptors(self.id, chain, type, self._xpub))

    async def transfer(self, **params: Unpack[TransferParams]) -> AsyncTransfer:
        return await self._client.run(
            self._client._transfers.create(self.id, params, self._groups, self._xpub)
        )

    async def transfers(
        self, *, limit: int | None = None, **filters: Unpack[TransferFilters]
    ) -> list[AsyncTransfer]:
        return await self._client.run(self._client._transfers.find(self.id, filters, limit))

    async def balances(
        self, *, chain_id: int | None = None, address: str | None = None, index: int | None = None
    ) -> list[AccountBalances]:
        return await self._client.run(transfers.balances(self.id, chain_id, address, index))

    async def estimate(self, **params: Unpack[EstimateParams]) -> Estimate:
        return await self._client.run(transfers.estimate(self.id, params, self._xpub))

    async def transfer_batch(self, **params: Unpack[BatchParams]) -> list[AsyncTransfer]:
        return await self._client.run(self._client._transfers.create_batch(self.id, params, self._xpub))

    async def start_sweep(self, **params: Unpack[NewSweepParams]) -> Sweep:
        return await self._client.run(start_sweep(self.id, params, self._groups))

    async def sweep(self, **params: Unpack[SweepParams]) -> list[SweepResult[AsyncTransfer]]:
        return await self._client.run(self._client._transfers.sweep(self.id, params, self._groups))

    async def allocate_address(self, external_id: str, *, label: str | None = None) -> AllocatedAddress:
        return await self._client.run(self._deposits.allocate(external_id, label))

    async def allocated_addresses(
        self, *, limit: int | None = None, **filters: Unpack[AddressFilters]
    ) -> list[AllocatedAddress]:
        return await self._client.run(self._deposits.addresses(filters, limit))

    async def deposits(self, *, limit: int | None = None, **filters: Unpack[DepositFilters]) -> list[Deposit]:
        return await self._client.run(self._deposits.find(filters, limit))

    async def rescan(self, *, chain_id: int, from_block: int, to_block: int | None = None) -> ResponseBody:
        return await self._client.run(self._deposits.rescan(chain_id, from_block, to_block))

    async def estimate_rescan(
        self, *, chain_id: int, from_block: int, to_block: int | None = None
    ) -> ResponseBody:
        return await self._client.run(self._deposits.rescan(chain_id, from_block, to_block, "/estimate"))

    async def cancel_rescan(self, *, chain_id: int) -> None:
        await self._client.run(self._deposits.rescan(chain_id, action="/cancel"))

    async def total_balances(self, *, chain_id: int | None = None) -> list[TotalBalances]:
        return await self._client.run(self._deposits.totals(chain_id))

    async def statement(self, **params: Unpack[StatementParams]) -> ResponseBody:
        return await self._client.run(get_statement(self.id, params))

    async def statement_movements(
        self, *, limit: int | None = None, **params: Unpack[StatementParams]
    ) -> list[ResponseBody]:
        return await self._client.run(list_movements(self.id, params, limit))

    async def address_balances(
        self, *, limit: int | None = None, **filters: Unpack[BalanceFilters]
    ) -> list[AddressBalance]:
        return await self._client.run(self._deposits.balances(filters, limit))

    async def sign(self, **wanted: Unpack[SignParams]) -> AsyncRequest:
        body, key = sign_request(wanted), wanted.get("idempotency_key", "")
        return await self._client.run(self._client._requests.make(self.id, body, key, groups=self._groups))

    async def signed(self, *, timeout: float = HOUR_S, **wanted: Unpack[SignParams]) -> AsyncRequest:
        body, key = sign_request(wanted), wanted.get("idempotency_key", "")
        return await self._client.run(
            self._client._requests.make_and_wait(self.id, body, key, timeout, self._groups)
        )

    async def generate_key(
        self, group_id: str, *, history: str = "", description: str = "", idempotency_key: str = ""
    ) -> AsyncRequest:
        body = key_gen_request(group_id, history, description)
        return await self._client.run(self._client._requests.make(self.id, body, idempotency_key))

    async def erase(self, group_id: str, *, description: str = "", idempotency_key: str = "") -> AsyncRequest:
        body = erase_request(group_id, description)
        return await self._client.run(self._client._requests.make(self.id, body, idempotency_key))


class AsyncBitcoinAccount:
    """The asyncio version of `BitcoinAccount`."""

    def __init__(self, client: AsyncQuorate, operations: BitcoinSteps[AsyncTransfer]) -> None:
        self._run, self._steps = client.run, operations

    async def allocate_address(self, external_id: str, *, label: str | None = None) -> AllocatedAddress:
        return await self._run(self._steps.allocation.allocate(external_id, label))

    async def allocated_addresses(
        self, *, limit: int | None = None, **filters: Unpack[AddressFilters]
    ) -> list[AllocatedAddress]:
        return await self._run(self._steps.allocation.addresses(filters, limit))

    async def balance(self) -> BitcoinBalance:
        return await self._run(self._steps.balance())

    async def address_balances(self, *, limit: int | None = None) -> list[BitcoinAddressBalance]:
        return await self._run(self._steps.address_balances(limit))

    async def deposit(self, id: str) -> BitcoinDeposit:
        return await self._run(self._steps.deposit(id))

    async def deposits(
        self, *, limit: int | None = None, **filters: Unpack[DepositFilters]
    ) -> list[BitcoinDeposit]:
        return await self._run(self._steps.deposits(filters, limit))

    async def rescan(self, *, from_block: int) -> ResponseBody:
        return await self._run(self._steps.rescan(from_block))

    async def estimate_rescan(self, *, from_block: int) -> ResponseBody:
        return await self._run(self._steps.rescan(from_block, "/estimate"))

    async def cancel_rescan(self) -> None:
        await self._run(self._steps.rescan(action="/cancel"))

    async def estimate(self, **params: Unpack[BitcoinEstimateParams]) -> BitcoinEstimate:
        return await self._run(self._steps.estimate(params))

    async def coins(self, *, limit: int | None = None, **filters: Unpack[CoinFilters]) -> list[BitcoinCoin]:
        return await self._run(self._steps.coins(filters, limit))

    async def freeze_coin(self, outpoint: str, *, reason: str = "") -> None:
        await self._run(self._steps.change_freeze("freeze", outpoint=outpoint, reason=reason))

    async def unfreeze_coin(self, outpoint: str) -> None:
        await self._run(self._steps.change_freeze("unfreeze", outpoint=outpoint))

    async def send_all(self, **params: Unpack[SendAllParams]) -> list[AsyncTransfer]:
        return await self._run(self._steps.send_all(params))

    async def consolidate(self, **params: Unpack[ConsolidationParams]) -> AsyncTransfer:
        return await self._run(self._steps.consolidate(params))

    async def transfer(self, **params: Unpack[BitcoinTransferParams]) -> AsyncTransfer:
        return await self._run(self._steps.transfer(params))

    async def transfers(
        self, *, limit: int | None = None, **filters: Unpack[TransferFilters]
    ) -> list[AsyncTransfer]:
        return await self._run(self._steps.transfers(filters, limit))


class AsyncRequest(RequestData):
    """The asyncio version of `Request`."""

    def __init__(self, client: AsyncQuorate, answer: ResponseBody) -> None:
        super().__init__(answer)
        self._client = client

    async def wait(self, timeout: float = HOUR_S) -> AsyncRequest:
        return await self._client.run(self._client._requests.wait(self.id, timeout, self.origin))

    async def explain(self) -> Explanation:
        return await self._client.run(steps.explain(self.id))

    async def cancel(self) -> AsyncRequest:
        return await self._client.run(self._client._requests.act(self.id, "cancel", self.origin))

    async def retry(self) -> AsyncRequest:
        return await self._client.run(self._client._requests.act(self.id, "retry", self.origin))

    async def replace(
        self,
        *,
        call_off: bool = False,
        rise: int | None = None,
        external_id: str = "",
        replaces_hash: str = "",
    ) -> AsyncRequest:
        return await self._client.run(
            self._client._requests.replace(
                self.id,
                call_off,
                rise,
                external_id or self.origin.external_id,
                replaces_hash or self.origin.content_hash,
            )
        )


class AsyncTransfer(TransferData):
    """The asyncio version of `Transfer`."""

    def __init__(self, client: AsyncQuorate, answer: ResponseBody) -> None:
        super().__init__(answer)
        self._client = client

    async def wait(self, timeout: float = HOUR_S) -> AsyncTransfer:
        return await self._client.run(self._client._transfers.wait(self.id, timeout, self.origin.external_id))

    async def speed_up(
        self, *, rise: int | None = None, note: str = "", external_id: str = "", **fees: Unpack[BitcoinFees]
    ) -> AsyncTransfer:
        return await self._client.run(
            self._client._transfers.replace(self, "speed_up", rise, note, external_id, **fees)
        )

    async def cancel(
        self, *, rise: int | None = None, note: str = "", external_id: str = "", **fees: Unpack[BitcoinFees]
    ) -> AsyncTransfer:
        return await self._client.run(
            self._client._transfers.replace(self, "cancel", rise, note, external_id, **fees)
        )
