"""Customers' addresses with tokens and without gas on the fake chain, and the steps of a sweep."""

import secrets

from foundation.runtime import db_clock
from quorate.evm import accounts
from quorate.evm.sweeps import worker
from quorate.payments.models import Sweep
from tests.quorate.deposits.recorded import SENDER, allocate, deposit
from tests.quorate.payments.fake_chain import ETHER
from tss.models import State, TssRequest


def advance():
    """Let a worker take one step of each running sweep."""
    for _ in range(Sweep.objects.exclude(look_at=None).update(look_at=db_clock.now_for_write())):
        assert worker.JOB.run_next(1)


def create_finished_sweep(vault_id):
    """Return a sweep for tests that need only its id or its page."""
    terms = {"chain_id": 1, "asset": "ETH", "decimals": 18, "to": SENDER, "min_amount": 0, "max_gas": 0}
    sweep = Sweep.objects.create(vault_id=vault_id, external_id=secrets.token_hex(8), has_more=False, **terms)
    sweep.senders.create(index=100, address=SENDER, skip_reason="The address has no ETH.")
    return sweep


class Customers:
    """Three addresses with 1,000 USDC each. Only the first one has gas."""

    def __init__(self, pipeline):
        self.pipeline, vault, chain = pipeline, pipeline.coordinator.vault, pipeline.chain
        self.gas_from = accounts.sender_at(vault, 4).address
        self.addresses = [allocate(vault, f"customer-{number}") for number in range(3)]
        for address in self.addresses:
            deposit(address, 10**9)
        self.without_gas, balance = set(self.addresses[1:]), chain.eth_getBalance
        chain.eth_getBalance = lambda address, block: hex(
            int(balance(address, block), 16)
            + chain.paid_to(address)
            - 100 * ETHER * (address in self.without_gas)
        )

    def post(self, **changes):
        body = {"chain_id": 1, "asset": "USDC", "to": self.pipeline.sender, "min_amount": "5"}
        body |= {"gas_from": self.gas_from, "max_gas": "1", "external_id": "sweep"}
        return self.pipeline.api.post(f"{self.pipeline.path}/sweeps", body | changes)

    def step(self):
        """Advance the sweeps, and sign and mine what they have requested."""
        advance()
        holders = self.pipeline.coordinator
        for request in TssRequest.objects.filter(state=State.AWAITING_APPROVAL):
            holders.sign(holders.start(holders.approve(request)))
        self.pipeline.settle()

    def finish(self, reply):
        for _ in range(8):
            sweep = self.pipeline.api.get(f"/sweeps/{reply.json['sweep_id']}").json
            if sweep["state"] == "Finished":
                return sweep
            self.step()
        raise AssertionError(sweep)
