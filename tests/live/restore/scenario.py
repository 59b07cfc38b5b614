"""One run of the campaign: random business, a dump, more business, a restore, and the work after it."""

import itertools
import random
from dataclasses import dataclass
from datetime import timedelta
from decimal import Decimal
from enum import IntEnum

from django.utils import timezone

from quorate.evm.addresses import FIRST_INDEX
from quorate.payments.models import Sweep
from quorate.restore.state import is_restored
from tests.live.restore import oracle
from tests.live.restore.backend import FINAL_STATES, Backend
from tests.live.restore.books import REFUNDED
from tests.live.restore.chain import CONFIRMATIONS, Movement
from tests.live.restore.installation import OWN_ADDRESSES
from tests.quorate.cobo.backend import succeeded
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Client
from vaults.scopes import ALL_SCOPES
from vaults.services import generate_api_key

_MAX_SYNCS, _MAX_FINAL_ROUNDS = 25, 10
_FIRST_SERVICE_SEED = 31


class Stage(IntEnum):
    """How far a new payment gets before the next thing happens, if nothing holds it up."""

    CREATED, SIGNING, SIGNED, BROADCAST, MINED, FINAL = range(6)


@dataclass(frozen=True)
class Conditions:
    """The circumstances of a run. Any twelve consecutive seeds have each combination of the first three."""

    has_requesters: bool
    runs_command: bool
    sleepers: int
    has_callback: bool
    loses_redis: bool
    loses_mempool: bool
    scan_mode: str
    has_service_signer: bool

    @classmethod
    def of_seed(cls, seed):
        rng = random.Random(f"conditions {seed}")
        flags = [rng.random() < 0.5 for _ in range(3)]
        scan_mode = rng.choice(("selective", "full"))
        return cls(seed % 2 == 0, seed % 4 < 2, seed % 3, *flags, scan_mode, seed >= _FIRST_SERVICE_SEED)


class Scenario:
    backend_class = Backend

    def __init__(self, seed, installation, chain, callback_url, log):
        self._rng, self._conditions = random.Random(seed), Conditions.of_seed(seed)
        self._installation, self._chain, self._log = installation, chain, log
        self._backend = backend = self.backend_class(installation, chain, log)
        self._serials, self._signed = itertools.count(1), {}
        organisation = installation.vault.organisation
        leaked = generate_api_key(actor=SYSTEM, organisation=organisation, name="leaked", scopes=ALL_SCOPES)
        self._leaked = Client(leaked.secret)
        keys = [self._leaked.public_key, backend.native.public_key, backend.cobo.public_key]
        installation.write_rules(keys if self._conditions.has_requesters else [], chain.limits)
        if self._conditions.has_callback:
            installation.manage("cobo", "callback", "--url", callback_url)
        self._opened_at, self._first_block = timezone.now() - timedelta(minutes=1), chain.height

    def run(self):
        """Return the faults that the run has found."""
        rng, installation = self._rng, self._installation
        self._open_exchange()
        self._do_business(rng.randint(1, 4))
        begun = self._withdraw()
        self._pass_time(rng.choice((Stage.SIGNING, *Stage)))
        unsigned = self._withdraw()
        self._log("DUMP")
        installation.dump()
        self._revoke_leaked_key()
        # A node that sleeps through a cancellation cannot refuse the payment afterwards. While two nodes
        # sleep, nothing is signed.
        self._put_to_sleep(rng.choices((0, 1, 2), weights=(3, 3, 1))[0], instead="Bob")
        if rng.random() < 0.5:
            self._backend.cancel(unsigned)
        rng.choice((self._backend.submit, self._backend.speed_up, self._backend.cancel))(begun)
        self._do_business(rng.randint(4, 7))
        # The last payment is anywhere between its approval and the mempool.
        self._withdraw()
        self._pass_time(rng.randint(Stage.SIGNING, Stage.BROADCAST))
        self._restore()
        self._do_business(rng.randint(1, 3))
        self._settle()
        assert not is_restored(installation.vault.pk), "Two of the three nodes cover every signing quorum."
        # Neither a node that wakes up late nor an old signature may change a final status.
        self._put_to_sleep(0)
        self._broadcast_old_signatures()
        assert self._signed, "No old signature was tried."
        self._repeat_ids()
        self._backend.add_customer()
        self._deposit()
        return [
            *self._settle(),
            *oracle.find_faults(self._backend, self._chain),
            *oracle.find_statement_faults(self._backend, self._chain, rng),
        ]

    def _open_exchange(self):
        backend, chain = self._backend, self._chain
        self._adopt_addresses(0, OWN_ADDRESSES - 1)
        for _ in range(2):
            backend.add_customer()
        # The second customer has no coins, so a sweep of the token must send gas.
        first, second = backend.customers
        for address, asset in itertools.product([*backend.own, first], chain.assets):
            chain.deposit(address, asset, 500)
        chain.deposit(second, chain.assets[-1], 500)
        self._mine()

    def _restore(self):
        backend, installation, conditions = self._backend, self._installation, self._conditions
        self._collect_signatures()
        self._log("RESTORE")
        result = installation.restore(
            loses_redis=conditions.loses_redis, runs_command=conditions.runs_command
        )
        self._check_leaked_key(result)
        if conditions.loses_mempool:
            self._chain.empty_mempool()
        self._put_to_sleep(conditions.sleepers, instead="Alice")
        # The backend, the workers and the nodes come back in any order.
        steps = [self._repeat_ids, backend.add_customer, self._mine, self._mine, installation.sync_nodes]
        for step in self._rng.sample(steps, len(steps)):
            step()
        if conditions.has_service_signer:
            self._do_business(2)
            self._pass_time()
            status = installation.manage("restored", "status")
            assert "Too few nodes" in status, (
                f"Only Alice knows what she and the service signer signed: {status}"
            )
            self._put_to_sleep(0)
        elif conditions.sleepers > 1:
            self._do_business(2)
            assert is_restored(installation.vault.pk), "One node cannot know what the other two have signed."
            installation.asleep.remove(self._rng.choice(sorted(installation.asleep)))
        if self._rng.random() < 0.5:
            self._broadcast_old_signatures()
        self._pass_time()
        self._repair_addresses()
        self._repeat_ids()

    def _revoke_leaked_key(self):
        assert self._leaked.get(self._backend.path).status in (200, 503)
        self._installation.manage("access", "revoke-key", "--public-key", self._leaked.public_key)

    def _check_leaked_key(self, result):
        """Check that the revoked key is refused, after the review if the coordinator demands one."""
        installation, path = self._installation, self._backend.path
        if result or self._conditions.loses_redis:
            assert self._leaked.get(path).status == 503
            listed = self._leaked.public_key in installation.manage("restored", "access")
            assert listed == self._conditions.loses_redis
            if listed:
                self._revoke_leaked_key()
            installation.manage("restored", "access", "--reviewed")
        assert self._leaked.get(path).error[:2] == (401, 2024)

    def _repair_addresses(self):
        backend, installation = self._backend, self._installation
        self._log("The operator repairs the addresses.")
        last = max(backend.customers.values())
        installation.manage(
            "address_allocation", "start", "--vault", installation.vault.pk, "--index", last + 1
        )
        installation.run_workers()
        self._adopt_addresses(FIRST_INDEX, last, "--deposits-since", self._opened_at.isoformat())
        body = {"chain_id": self._chain.id, "from_block": self._first_block}
        succeeded(backend.native.post(f"{backend.path}/deposits/rescan", body))

    def _adopt_addresses(self, first, last, *more):
        wallet = "--wallet", self._backend.wallet_id, "--chain", self._chain.cobo_name
        self._installation.manage("cobo", "adopt-addresses", *wallet, "--first", first, "--last", last, *more)

    def _put_to_sleep(self, count, instead=""):
        """Let random nodes sleep. With a service signer, `instead` names the one person who sleeps."""
        is_chosen = instead and self._conditions.has_service_signer
        names = [instead] if is_chosen else self._rng.sample(self._installation.names, count)
        self._installation.asleep = set(names)
        self._log(f"Asleep: {sorted(self._installation.asleep)}")

    def _do_business(self, count):
        actions = [self._deposit, self._add_customer, self._sweep, self._sweep, self._send_gas]
        actions += [self._withdraw, self._withdraw, self._speed_up, self._cancel, self._cancel]
        for action in self._rng.sample(actions, count):
            action()
            self._pass_time(self._rng.choice(list(Stage)))

    def _new_amount(self):
        return self._rng.randint(1, 4) + Decimal(next(self._serials)) / 1000

    def _pick_customer(self):
        return self._rng.choice(list(self._backend.customers))

    def _deposit(self, to=None):
        deposit = to or self._pick_customer(), self._rng.choice(self._chain.assets), self._new_amount()
        self._log(f"Deposit {deposit}")
        self._chain.deposit(*deposit)

    def _add_customer(self):
        self._backend.add_customer()
        self._deposit(list(self._backend.customers)[-1])

    def _sweep(self):
        self._backend.sweep(self._rng.choice(self._chain.assets))
        self._installation.run_workers()

    def _pay(self, *terms, **options):
        movement = Movement(self._rng.choice(self._backend.hot), *terms)
        return self._backend.pay(movement, uses_cobo=self._rng.random() < 0.5, **options)

    def _send_gas(self):
        self._pay(self._pick_customer(), self._chain.coin, self._new_amount() / 1000, is_gas=True)

    def _withdraw(self):
        to = self._rng.choice((self._chain.payee, self._pick_customer()))
        return self._pay(to, self._rng.choice(self._chain.assets), self._new_amount())

    def _speed_up(self):
        self._change_withdrawal(self._backend.speed_up, Stage.BROADCAST)

    def _cancel(self):
        self._change_withdrawal(
            self._backend.cancel,
            self._rng.choice((Stage.CREATED, Stage.SIGNING, Stage.BROADCAST, Stage.BROADCAST)),
        )

    def _change_withdrawal(self, change, stage):
        payment = self._withdraw()
        self._pass_time(stage)
        if payment.transfer_id:
            change(payment)

    def _repeat_ids(self):
        """Repeat requests like a queue that has lost its acknowledgements, except those of refunds."""
        for payment in self._backend.payments.values():
            if self._rng.random() < 0.6 and self._backend.outcome(payment) != REFUNDED:
                self._backend.submit(payment)

    def _collect_signatures(self):
        """Read the signed transactions from the API, because events have none."""
        attempts = (each for transfer in self._backend.list_all("transfers") for each in transfer["attempts"])
        self._signed |= {raw: None for each in attempts if (raw := each["signed_transaction"])}

    def _broadcast_old_signatures(self):
        self._collect_signatures()
        self._log(f"Somebody broadcasts all {len(self._signed)} signed transactions.")
        for signed in self._signed:
            self._chain.offer(signed)

    def _pass_time(self, stage=Stage.FINAL):
        self._log(f"Time passes until {Stage(stage).name}.")
        if stage >= Stage.SIGNING:
            self._installation.ask_callbacks()
            self._installation.sync_nodes(self._rng.randint(1, 7) if stage == Stage.SIGNING else _MAX_SYNCS)
        if stage >= Stage.BROADCAST:
            self._work()
        if stage >= Stage.MINED:
            self._mine(CONFIRMATIONS if stage == Stage.FINAL else 1)

    def _mine(self, blocks=1):
        for _ in range(blocks):
            self._chain.mine()
        self._work()

    def _work(self):
        self._installation.run_workers()
        if self._rng.random() < 0.7:
            self._deliver_events()

    def _deliver_events(self):
        events = self._installation.take_events()
        for event in events:
            if event["type"].startswith(
                ("quorate.transfer.", "quorate.deposit.", "quorate.bitcoin_", "wallets.transaction.")
            ):
                self._log(event["type"], event["resource_version"], _summarize(event["data"]))
        # The order has its own generator, so that one more event does not change the rest of the plan.
        for event in random.Random(self._rng.random()).sample(events, len(events)):
            self._backend.receive(event)

    def _settle(self):
        """Work until everything is final, and return what is not."""
        for _ in range(_MAX_FINAL_ROUNDS):
            self._pass_time()
            self._deliver_events()
            if not (unfinished := list(self._find_unfinished())):
                break
            self._backend.reconcile()
        return unfinished

    def _find_unfinished(self):
        backend = self._backend
        if is_restored(self._installation.vault.pk):
            yield "The vault is still restored."
        yield from (f"{each.id} has no outcome." for each in backend.open_payments())
        yield from (f"{each.external_id} still runs." for each in Sweep.objects.exclude(look_at=None))
        for kind in ("transfers", "deposits"):
            for each in backend.list_all(kind):
                if each["state"] not in FINAL_STATES:
                    yield f"One of the {kind} is not final: {_summarize(each)}"


def _summarize(data):
    names = """
        deposit_id transfer_id transaction_id external_id request_id state status from nonce amount asset held
        anchor creditable hold_reason state_reason waits_for
    """
    return " ".join(f"{name}={data[name]}" for name in names.split() if data.get(name) not in (None, ""))
