"""The synchronous API client, with its `Quorate`, `Vault`, `Request` and `Transfer` classes."""

import time
from collections.abc import Iterable
from datetime import date
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self, Unpack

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

if TYPE_CHECKING:
    from .ethereum_account import VaultAccount
    from .solana_signer import SolanaSigner


class Quorate:
    """A client for a coordinator's API that authenticates with one API key.

    `url` is the coordinator's URL and `key` is the API key's secret, in hex. `response_key` is the public key
    with which the coordinator signs its responses, in hex. Pass your own `http` client to use a proxy or
    custom certificates. `AsyncQuorate` has the same methods for asyncio.
    """

    def __init__(self, url: str, key: str, response_key: str, *, http: httpx2.Client | None = None) -> None:
        self._endpoint = ApiEndpoint(url, key, response_key)
        self._http = http or httpx2.Client(**self._endpoint.options())
        self._requests = RequestSteps(lambda body: Request(self, body))
        self._transfers = TransferSteps(lambda body: Transfer(self, body))

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, type: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        self._http.close()

    def get(self, path: str, **query: Any) -> Any:
        """Send a GET request to any endpoint of docs/reference/rest-api.md and return the JSON body.

        `path` is the part after /v2. A list as a `query` value matches any of its elements.
        """
        return self.run(steps.request_json("GET", path, query=query))

    def post(self, path: str, body: Any = None, *, idempotency_key: str = "", wait_s: int = 0) -> Any:
        """Send a POST request and return the JSON body.

        If the endpoint creates a signing or other vault request, the coordinator may wait up to `wait_s`
        seconds for it to finish before responding.
        """
        return self.run(steps.request_json("POST", path, body=body, once=idempotency_key, wait_s=wait_s))

    def put(self, path: str, body: Any) -> Any:
        """Send a PUT request and return the JSON body."""
        return self.run(steps.request_json("PUT", path, body=body))

    def vault(self, name: str, *, xpub: Xpub = None) -> Vault:
        """Look up a vault by its name or id.

        `xpub` is the vault's secp256k1 key, as `quorate-signer keys` prints it on a node. With it, the
        methods that return EVM or P2WPKH addresses raise `NotVerified` for an address of any other key.
        `allocate_address` and `allocated_addresses` need it, unless you decline the check with `xpub=False`.
        """
        return Vault(self, self.run(steps.vault(name)), xpub)

    def request(self, id: str) -> Request:
        """Fetch the current state of the request with this id."""
        return self.run(self._requests.get(id))

    def transfer(self, id: str) -> Transfer:
        """Fetch the current state of the transfer with this id."""
        return self.run(self._transfers.get(id))

    def sweep(self, id: str, *, timeout: float = 0) -> Sweep:
        """Fetch the sweep with this id when it has finished, or after `timeout` seconds at the latest."""
        return self.run(get_sweep(id, timeout))

    def save_rates(self, rates: Iterable[DailyRate]) -> int:
        """Save daily rates for the organisation's statements, and return their number."""
        return self.run(save_rates(rates))

    def delete_rates(self, asset: str, currency: str, first_day: date | str, last_day: date | str) -> int:
        """Delete an asset's daily rates from `first_day` through `last_day`, and return their number."""
        return self.run(delete_rates(asset, currency, first_day, last_day))

    def deposit(self, id: str) -> Deposit:
        """Fetch the current state of the deposit with this id."""
        return self.run(get_deposit(id))

    def run[T](self, wanted: Steps[T]) -> T:
        """Run the generator `wanted` (see `client/steps.py`) and return its result.

        This method sends the generator's HTTP requests and sleeps for its pauses. It is public for code that
        builds on this client.
        """
        response: httpx2.Response | httpx2.TransportError | None = None
        while True:
            try:
                step = wanted.send(response)
            except StopIteration as stop:
                result: T = stop.value
                return result
            response = None
            if isinstance(step, steps.Pause):
                time.sleep(step.seconds)
                continue
            try:
                response = self._http.request(**self._endpoint.arguments(step, self._http.timeout))
            except httpx2.TransportError as error:
                response = error


class Vault:
    """A vault, which has addresses and signs payloads. `answer` holds the API's response body for it."""

    def __init__(self, client: Quorate, answer: ResponseBody, xpub: Xpub = None) -> None:
        self._client, self.answer = client, answer
        self.id, self.name = steps.path_id(answer["vault_id"]), str(answer["name"])
        self._groups = ExpectedGroups(answer)
        self._xpub, self._deposits = xpub, DepositSteps(f"/vaults/{self.id}", xpub)

    def address(self, chain: str, index: int = 0, *, type: str = "") -> Address:
        """Return the vault's address number `index` on `chain`.

        Compare it with the address that a signer node prints before you fund it (docs/reference/signing.md).
        """
        return self._client.run(steps.address(self.id, chain, index, type, self._xpub))

    def bitcoin(self, network: str = "btc") -> BitcoinAccount:
        """Return the vault's addresses, deposits, balance and transfers on a Bitcoin network."""
        operations = BitcoinSteps(self.id, network, self._xpub, self._client._transfers, self._groups)
        return BitcoinAccount(self._client, operations)

    def descriptors(self, chain: str = "btc", type: str = "p2wpkh") -> Descriptors:
        """Return the output descriptors with which a Bitcoin wallet can watch the vault."""
        return self._client.run(steps.descriptors(self.id, chain, type, self._xpub))

    def transfer(self, **params: Unpack[TransferParams]) -> Transfer:
        """Pay a coin or token on an EVM chain, and return without waiting. `TransferParams` has the details.

        The same `external_id` returns the same transfer, so it is safe to call this again after any error.
        """
        return self._client.run(self._client._transfers.create(self.id, params, self._groups, self._xpub))

    def transfers(self, *, limit: int | None = None, **filters: Unpack[TransferFilters]) -> list[Transfer]:
        """Return the vault's transfers that match the filters, newest first: all, or at most `limit`."""
        return self._client.run(self._client._transfers.find(self.id, filters, limit))

    def balances(
        self, *, chain_id: int | None = None, address: str | None = None, index: int | None = None
    ) -> list[AccountBalances]:
        """Return an EVM address's balances. The defaults are all chains, and the vault's first address."""
        return self._client.run(transfers.balances(self.id, chain_id, address, index))

    def estimate(self, **params: Unpack[EstimateParams]) -> Estimate:
        """Return the fee of a transfer and any refusal, without creating anything."""
        return self._client.run(transfers.estimate(self.id, params, self._xpub))

    def transfer_batch(self, **params: Unpack[BatchParams]) -> list[Transfer]:
        """Create up to 64 transfers with one approval. Rules with `requesters` do not approve a batch."""
        return self._client.run(self._client._transfers.create_batch(self.id, params, self._xpub))

    def start_sweep(self, **params: Unpack[NewSweepParams]) -> Sweep:
        """Start to fund and empty many addresses. The same `external_id` returns the same sweep."""
        return self._client.run(start_sweep(self.id, params, self._groups))

    def sweep(self, **params: Unpack[SweepParams]) -> list[SweepResult[Transfer]]:
        """Send each sender's whole balance of one asset to `to`, and return without waiting.

        The same `external_id` returns the existing transfers, and tries the refused senders again.
        """
        return self._client.run(self._client._transfers.sweep(self.id, params, self._groups))

    def allocate_address(self, external_id: str, *, label: str | None = None) -> AllocatedAddress:
        """Allocate the next unused EVM address. The same `external_id` returns the same address."""
        return self._client.run(self._deposits.allocate(external_id, label))

    def allocated_addresses(
        self, *, limit: int | None = None, **filters: Unpack[AddressFilters]
    ) -> list[AllocatedAddress]:
        """Return the allocated addresses that match the filters: all, or at most `limit`."""
        return self._client.run(self._deposits.addresses(filters, limit))

    def deposits(self, *, limit: int | None = None, **filters: Unpack[DepositFilters]) -> list[Deposit]:
        """Return the vault's deposits that match the filters: all, or at most `limit`."""
        return self._client.run(self._deposits.find(filters, limit))

    def rescan(self, *, chain_id: int, from_block: int, to_block: int | None = None) -> ResponseBody:
        """Start a search for deposits in earlier blocks. `total_balances` shows its progress."""
        return self._client.run(self._deposits.rescan(chain_id, from_block, to_block))

    def estimate_rescan(self, *, chain_id: int, from_block: int, to_block: int | None = None) -> ResponseBody:
        """Return the size of a rescan without starting it."""
        return self._client.run(self._deposits.rescan(chain_id, from_block, to_block, "/estimate"))

    def cancel_rescan(self, *, chain_id: int) -> None:
        self._client.run(self._deposits.rescan(chain_id, action="/cancel"))

    def total_balances(self, *, chain_id: int | None = None) -> list[TotalBalances]:
        """Return the total of each asset over all watched addresses, with one entry for each chain."""
        return self._client.run(self._deposits.totals(chain_id))

    def statement(self, **params: Unpack[StatementParams]) -> ResponseBody:
        """Return each asset's balances and totals for a period. Amounts are exact decimal strings."""
        return self._client.run(get_statement(self.id, params))

    def statement_movements(
        self, *, limit: int | None = None, **params: Unpack[StatementParams]
    ) -> list[ResponseBody]:
        """Return the movements of a period, the oldest first: all, or at most `limit`."""
        return self._client.run(list_movements(self.id, params, limit))

    def address_balances(
        self, *, limit: int | None = None, **filters: Unpack[BalanceFilters]
    ) -> list[AddressBalance]:
        """Return the watched addresses that hold something, with one entry for each asset."""
        return self._client.run(self._deposits.balances(filters, limit))

    def sign(self, **wanted: Unpack[SignParams]) -> Request:
        """Create a Sign request and return it without waiting. `wait()` on the result gets the signatures."""
        body, key = sign_request(wanted), wanted.get("idempotency_key", "")
        return self._client.run(self._client._requests.make(self.id, body, key, groups=self._groups))

    def signed(self, *, timeout: float = HOUR_S, **wanted: Unpack[SignParams]) -> Request:
        """Create a Sign request and wait until it has succeeded, like `sign(...).wait(timeout)`.

        This takes a single HTTP request if rules approve automatically.
        """
        body, key = sign_request(wanted), wanted.get("idempotency_key", "")
        return self._client.run(
            self._client._requests.make_and_wait(self.id, body, key, timeout, self._groups)
        )

    def generate_key(
        self, group_id: str, *, history: str = "", description: str = "", idempotency_key: str = ""
    ) -> Request:
        """Request the vault's first key from a new Main group. `history` may only be "proved"."""
        body = key_gen_request(group_id, history, description)
        return self._client.run(self._client._requests.make(self.id, body, idempotency_key))

    def erase(self, group_id: str, *, description: str = "", idempotency_key: str = "") -> Request:
        """Request that a group's nodes erase their shares. The Main group approves this on its nodes."""
        body = erase_request(group_id, description)
        return self._client.run(self._client._requests.make(self.id, body, idempotency_key))

    def eth_account(self, index: int = 0, *, timeout: float = HOUR_S) -> VaultAccount:
        """Return an eth-account account for web3.py that waits up to `timeout` seconds for each signature."""
        from .ethereum_account import VaultAccount

        return VaultAccount(self, self.address("eth", index), timeout)

    def solana_signer(self, index: int = 0, *, timeout: float = HOUR_S) -> SolanaSigner:
        """Return a signer for solders transactions that waits up to `timeout` seconds for each signature."""
        from .solana_signer import SolanaSigner

        return SolanaSigner(self, self.address("sol", index), timeout)


class BitcoinAccount:
    """A vault on one Bitcoin network. The methods work like those of `Vault` with the same names."""

    def __init__(self, client: Quorate, operations: BitcoinSteps[Transfer]) -> None:
        self._run, self._steps = client.run, operations

    def allocate_address(self, external_id: str, *, label: str | None = None) -> AllocatedAddress:
        return self._run(self._steps.allocation.allocate(external_id, label))

    def allocated_addresses(
        self, *, limit: int | None = None, **filters: Unpack[AddressFilters]
    ) -> list[AllocatedAddress]:
        return self._run(self._steps.allocation.addresses(filters, limit))

    def balance(self) -> BitcoinBalance:
        return self._run(self._steps.balance())

    def address_balances(self, *, limit: int | None = None) -> list[BitcoinAddressBalance]:
        return self._run(self._steps.address_balances(limit))

    def deposit(self, id: str) -> BitcoinDeposit:
        return self._run(self._steps.deposit(id))

    def deposits(
        self, *, limit: int | None = None, **filters: Unpack[DepositFilters]
    ) -> list[BitcoinDeposit]:
        return self._run(self._steps.deposits(filters, limit))

    def rescan(self, *, from_block: int) -> ResponseBody:
        return self._run(self._steps.rescan(from_block))

    def estimate_rescan(self, *, from_block: int) -> ResponseBody:
        return self._run(self._steps.rescan(from_block, "/estimate"))

    def cancel_rescan(self) -> None:
        self._run(self._steps.rescan(action="/cancel"))

    def estimate(self, **params: Unpack[BitcoinEstimateParams]) -> BitcoinEstimate:
        return self._run(self._steps.estimate(params))

    def coins(self, *, limit: int | None = None, **filters: Unpack[CoinFilters]) -> list[BitcoinCoin]:
        """Return the unspent coins, newest first."""
        return self._run(self._steps.coins(filters, limit))

    def freeze_coin(self, outpoint: str, *, reason: str = "") -> None:
        """Keep transfers and uploaded PSBTs from spending a coin, which is named as TXID:POSITION."""
        self._run(self._steps.change_freeze("freeze", outpoint=outpoint, reason=reason))

    def unfreeze_coin(self, outpoint: str) -> None:
        self._run(self._steps.change_freeze("unfreeze", outpoint=outpoint))

    def send_all(self, **params: Unpack[SendAllParams]) -> list[Transfer]:
        """Pay all spendable coins to one recipient, in up to 20 transfers. It is safe to repeat the call.

        Check `coins_left` in the last transfer's `answer`. The transfers get the ids ID, ID:2 and so on, so
        ID has at most 252 characters. A repeated call returns the same transfers. It continues only if the
        last one has left coins, and then also takes new coins. The coins of each wallet of Cobo's API get
        their own transfer.
        """
        return self._run(self._steps.send_all(params))

    def consolidate(self, **params: Unpack[ConsolidationParams]) -> Transfer:
        """Merge the smallest coins into one coin, unless the fee rate is above `max_fee_rate`."""
        return self._run(self._steps.consolidate(params))

    def transfer(self, **params: Unpack[BitcoinTransferParams]) -> Transfer:
        return self._run(self._steps.transfer(params))

    def transfers(self, *, limit: int | None = None, **filters: Unpack[TransferFilters]) -> list[Transfer]:
        return self._run(self._steps.transfers(filters, limit))


class Request(RequestData):
    """A snapshot of a request, with methods to wait for it, cancel it, retry it or replace it."""

    def __init__(self, client: Quorate, answer: ResponseBody) -> None:
        super().__init__(answer)
        self._client = client

    def wait(self, timeout: float = HOUR_S) -> Request:
        """Wait until the request has succeeded and return its new snapshot.

        Raises `StillWaiting` after `timeout` seconds, or a subclass of `Ended` such as `Rejected`, `Expired`
        or `Failed`.
        """
        return self._client.run(self._client._requests.wait(self.id, timeout, self.origin))

    def explain(self) -> Explanation:
        """Return why the request is in its current state and what to do next."""
        return self._client.run(steps.explain(self.id))

    def cancel(self) -> Request:
        return self._client.run(self._client._requests.act(self.id, "cancel", self.origin))

    def retry(self) -> Request:
        """Run a failed request again."""
        return self._client.run(self._client._requests.act(self.id, "retry", self.origin))

    def replace(
        self,
        *,
        call_off: bool = False,
        rise: int | None = None,
        external_id: str = "",
        replaces_hash: str = "",
    ) -> Request:
        """Create a replacement for a stuck payment.

        The replacement raises the fees by `rise` percent. With `call_off`, it pays nothing and so cancels the
        payment. For a request that was fetched by its id, rules with `requesters` need `external_id` and
        `replaces_hash`, which are the two values of the created request's `origin`.
        """
        return self._client.run(
            self._client._requests.replace(
                self.id,
                call_off,
                rise,
                external_id or self.origin.external_id,
                replaces_hash or self.origin.content_hash,
            )
        )


class Transfer(TransferData):
    """A snapshot of a transfer, with methods to wait for it, speed it up or cancel it."""

    def __init__(self, client: Quorate, answer: ResponseBody) -> None:
        super().__init__(answer)
        self._client = client

    def wait(self, timeout: float = HOUR_S) -> Transfer:
        """Wait until the transfer is paid in a final block, and return its new snapshot.

        Raises `TransferPending` after `timeout` seconds, or `TransferNotPaid`.
        """
        return self._client.run(self._client._transfers.wait(self.id, timeout, self.origin.external_id))

    def speed_up(
        self, *, rise: int | None = None, note: str = "", external_id: str = "", **fees: Unpack[BitcoinFees]
    ) -> Transfer:
        """Request the signed transaction again, with fees that are at least `rise` percent higher.

        For a transfer that was fetched by its id, rules with `requesters` need its `external_id`.
        """
        return self._client.run(
            self._client._transfers.replace(self, "speed_up", rise, note, external_id, **fees)
        )

    def cancel(
        self, *, rise: int | None = None, note: str = "", external_id: str = "", **fees: Unpack[BitcoinFees]
    ) -> Transfer:
        """Request the transfer's cancellation. Once signing has begun, the transfer may still be paid.

        `wait()` tells the outcome: it raises `TransferNotPaid` if the cancellation has worked. `external_id`
        is as in `speed_up`.
        """
        return self._client.run(
            self._client._transfers.replace(self, "cancel", rise, note, external_id, **fees)
        )
