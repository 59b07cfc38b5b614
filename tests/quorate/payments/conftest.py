"""Fixtures for the payment pipeline: a vault with simulated holders, on a chain that the test controls."""

import itertools
import secrets
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import httpx2
import pytest
from django.conf import settings

from foundation.audit import throttle
from foundation.events.models import OutboxEvent
from foundation.runtime import db_clock
from quorate.evm import accounts
from quorate.evm.transfers import metrics
from quorate.evm.transfers.tracking import worker
from quorate.networks.providers import failover
from quorate.payments.models import Account, Attempt, Transfer
from tests.fixture_cache import cached_setup
from tests.provider_notes import forget_providers
from tests.quorate.payments.fake_chain import TOKEN, FakeChain
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tests.vaults.client import ApiReply, Client
from tss.ceremonies import supervisor
from tss.models import State, TssRequest
from vaults.models import ApiKey
from vaults.scopes import ALL_SCOPES
from vaults.services import set_first_policy

RECIPIENT = "0x52908400098527886E0F7030069857D2E4169EE7"
BOOK = {"payees": [], "tokens": [{"chain": "chain 1", "contract": TOKEN, "symbol": "USDC", "decimals": 6}]}
_ids = itertools.count(1_000_000)  # Tests choose smaller numbers for their own ids.


def read_gauge(name: str) -> dict[str, float]:
    """Return a metric of the pipeline by chain id."""
    family = next(each for each in metrics.collect() if each.name == name)
    return {sample.labels["chain_id"]: sample.value for sample in family.samples}


@dataclass
class Pipeline:
    """A vault with an API client. `sender` is its first EVM address."""

    coordinator: SimulatedCoordinator
    api: Client
    sender: str
    chain: FakeChain = field(default_factory=FakeChain)

    @property
    def path(self) -> str:
        return f"/vaults/{self.coordinator.vault.id}"

    def post(self, **changes: Any) -> ApiReply:
        """Request a transfer of 1 ETH under a new external id, with these changes to the body."""
        body = {"chain_id": 1, "from": self.sender, "to": RECIPIENT, "asset": "ETH", "amount": "1"}
        body |= {"external_id": f"invoice-{next(_ids)}"} | changes
        return self.api.post(f"{self.path}/transfers", body)

    def create(self, **changes: Any) -> Transfer:
        reply = self.post(**changes)
        assert reply.status == 201, reply.body
        return Transfer.objects.get(pk=reply.json["transfer_id"])

    def get(self, transfer: Transfer) -> dict[str, Any]:
        return self.api.get(f"/transfers/{transfer.pk}").json

    def newest_request(self, transfer: Transfer | None = None) -> TssRequest:
        """Return the newest Sign request of the transfer, or of the vault."""
        if transfer is None:
            return TssRequest.objects.filter(type="Sign").latest("created_at")
        return Attempt.objects.filter(transfer=transfer).latest("id").request

    def sign(self, transfer: Transfer | None = None) -> TssRequest:
        """Let the holders approve and sign the newest request. No worker has seen the result yet."""
        holders = self.coordinator
        return holders.sign(holders.start(holders.approve(self.newest_request(transfer))))

    def reject(self, transfer: Transfer | None = None) -> TssRequest:
        request = self.newest_request(transfer)
        self.coordinator.signers[0].decide(request, "reject")
        return reload_request(request)

    def fail(self, transfer: Transfer | None = None, *, final: bool = False) -> TssRequest:
        """Approve the newest request, and fail its ceremonies until there is no automatic retry."""
        request = self.coordinator.approve(self.newest_request(transfer))
        while request.state in (State.APPROVED, State.RUNNING):
            ceremony = self.coordinator.start(request)
            supervisor.fail_ceremony(
                ceremony, actor=SYSTEM, reason="node A is offline", blamed=[], final=final
            )
            request = reload_request(request)
        return request

    def track(self, *, later: bool = False) -> None:
        """Run a worker until no account is due. With `later`, every pause has ended before that."""
        if later:
            Attempt.objects.update(send_at=None)
        Account.objects.exclude(look_at=None).update(look_at=db_clock.now_for_write())
        while due := worker.JOB.select_due().first():
            worker.JOB.run_next(due.chain_id)

    def broadcast(self, **changes: Any) -> Transfer:
        """Create a transfer, and take it as far as the mempool."""
        transfer = self.create(**changes)
        self.sign(transfer)
        self.track()
        assert self.state(transfer) == "Broadcast"
        return transfer

    def settle(self) -> None:
        """Broadcast what is signed, mine it, and let its block become final."""
        self.track(later=True)
        self.chain.mine()
        self.chain.finalize()
        self.track()

    def add_provider(self, respond: Callable[[str, list[Any]], httpx2.Response | None]) -> None:
        """Give chain 1 a second URL. Where `respond` returns None, it answers like the chain itself."""
        self.chain.intercept_second = respond
        settings.QUORATE["ETHEREUM_NODES"][1] = ["https://one.example", "https://second.example"]

    def state(self, transfer: Transfer) -> str:
        transfer.refresh_from_db()
        return transfer.state

    def events(self, transfer: Transfer) -> list[tuple[str, str]]:
        """Return the kind and the state of each webhook event of the transfer."""
        rows = OutboxEvent.objects.filter(data__transfer_id=str(transfer.pk)).order_by("sequence")
        return [(row.type.removeprefix("quorate.transfer."), row.data["state"]) for row in rows]

    def payment_events(self) -> list[str]:
        rows = OutboxEvent.objects.filter(type__startswith="quorate.payment.").order_by("sequence")
        return [row.type.removeprefix("quorate.payment.") for row in rows]


def _coordinator_with_book() -> tuple[SimulatedCoordinator, str]:
    coordinator, secret = SimulatedCoordinator.make(), secrets.token_hex(32)
    set_first_policy(actor=coordinator.actor, vault=coordinator.vault, changes={"book": BOOK})
    coordinator.succeeded()
    coordinator.group.refresh_from_db()
    ApiKey.objects.update(public_key=Client(secret).public_key, scopes=list(ALL_SCOPES))
    return coordinator, secret


@pytest.fixture
def pipeline(transactional_db: None, monkeypatch: pytest.MonkeyPatch) -> Pipeline:
    return connect_pipeline(*cached_setup(_coordinator_with_book), monkeypatch)


def connect_pipeline(coordinator: Any, secret: str, monkeypatch: pytest.MonkeyPatch) -> Pipeline:
    throttle.reset()
    forget_providers()
    made = Pipeline(coordinator, Client(secret), accounts.find_sender(coordinator.vault, None).address)
    client = httpx2.Client(transport=httpx2.MockTransport(made.chain.respond))
    monkeypatch.setattr(failover, "_client", lambda: client)
    # A paused URL would make a test depend on the clock. test_provider.py covers the pause.
    monkeypatch.setattr(failover, "_PAUSE_S", 0.0)
    monkeypatch.setitem(
        settings.QUORATE, "ETHEREUM_NODES", {1: "https://one.example", 5: "https://five.example"}
    )
    return made
