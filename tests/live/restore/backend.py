"""An exchange's backend, which uses both APIs as the manual says. A restore does not change its records."""

import itertools
from dataclasses import dataclass

from quorate.evm import accounts
from tests.live.restore.books import REFUNDED, CoboBooks, NativeBooks
from tests.live.restore.chain import Movement
from tests.live.restore.installation import OWN_ADDRESSES
from tests.quorate.cobo.backend import succeeded
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Client
from tests.wire import cobo_bodies
from vaults.scopes import ALL_SCOPES, WALLET_SCOPES
from vaults.services import generate_api_key

FINAL_STATES = ("Confirmed", "Reverted", "Replaced", "Cancelled")


@dataclass
class Payment:
    """A withdrawal, or gas for a customer. No two have the same amount, so the chain shows which was paid."""

    id: str
    movement: Movement
    uses_cobo: bool
    is_gas: bool = False
    transfer_id: str = ""
    is_unwanted: bool = False


class Backend:
    """`customers` maps each deposit address to its index. `log` is called with each request's result."""

    def __init__(self, installation, chain, log):
        self._installation, self._chain, self._log = installation, chain, log
        vault = installation.vault
        self.path, self._numbers = f"/vaults/{vault.pk}", itertools.count(1)
        self.native, self.cobo = (
            Client(
                generate_api_key(
                    actor=SYSTEM, organisation=vault.organisation, name=name, scopes=scopes
                ).secret
            )
            for name, scopes in (("native", ALL_SCOPES), ("cobo", WALLET_SCOPES))
        )
        self.own = [each.address.lower() for each in accounts.list_senders(vault, OWN_ADDRESSES, 0)]
        *self.hot, self._gas_from = self.own
        wallet = {"wallet_type": "MPC", "wallet_subtype": "Org-Controlled", "vault_id": str(vault.pk)}
        self.wallet_id = succeeded(self.cobo.post("/wallets", wallet | {"name": "Exchange"}))["wallet_id"]
        self.native_books, self.cobo_books = NativeBooks(chain.coin), CoboBooks()
        self.customers, self.payments = {}, {}

    def receive(self, event):
        self.native_books.take(event)
        self.cobo_books.take(event)

    def outcome(self, payment):
        return (self.cobo_books if payment.uses_cobo else self.native_books).outcomes.get(payment.id)

    def open_payments(self):
        return [each for each in self.payments.values() if not self.outcome(each)]

    def add_customer(self):
        for made in self._post(
            self.cobo, f"/wallets/{self.wallet_id}/addresses", chain_id=self._chain.cobo_name, count=1
        ):
            assert made["address"].lower() not in self.customers, "Two customers got the same address."
            self.customers[made["address"].lower()] = int(made["path"].rpartition("/")[2])

    def pay(self, movement, **options):
        payment = Payment(f"payment-{next(self._numbers)}", movement, **options)
        self.payments[payment.id] = payment
        self._log(payment)
        self.submit(payment)
        return payment

    def submit(self, payment):
        """Send the request that creates a payment, for the first time or again."""
        sender, to, asset, amount = payment.movement
        if payment.uses_cobo:
            made = self._post(
                self.cobo,
                "/transactions/transfer",
                request_id=payment.id,
                **self._cobo_terms(payment),
                **({"category_names": ["quorate:gas"]} if payment.is_gas else {}),
            )
        else:
            body = {"from": sender, "to": to, "asset": asset, "amount": str(amount)}
            made = self._create("transfers", payment.id, body | ({"is_gas": True} if payment.is_gas else {}))
        payment.transfer_id = made.get("transfer_id") or made.get("transaction_id") or payment.transfer_id

    def speed_up(self, payment):
        if payment.uses_cobo:
            self._replace(payment, "speedup")
        else:
            self._post(self.native, f"/transfers/{payment.transfer_id}/speed_up", external_id=payment.id)

    def cancel(self, payment):
        payment.is_unwanted = True
        if not payment.uses_cobo:
            self._post(self.native, f"/transfers/{payment.transfer_id}/cancel", external_id=payment.id)
        elif not self._post(self.cobo, f"/transactions/{payment.transfer_id}/cancel"):
            self._replace(payment, "drop")

    def sweep(self, asset):
        body = {"asset": asset, "to": self.hot[0], "min_amount": "0.5"}
        gas = {} if asset == self._chain.coin else {"gas_from": self._gas_from, "max_gas": "1"}
        self._create("sweeps", f"sweep-{next(self._numbers)}", body | gas)

    def reconcile(self):
        """Repeat the payments without an outcome, and cancel the held transfers that nobody wants."""
        for transfer in self.list_all("transfers"):
            if transfer["held"]:
                payment = self.payments.get(transfer["external_id"])
                if payment is None:
                    self._cancel_sweep_transfer(transfer["transfer_id"])
                elif payment.is_unwanted or self.outcome(payment) == REFUNDED:
                    self.cancel(payment)
        for payment in self.open_payments():
            self.submit(payment)

    def list_all(self, kind):
        after = ""
        while True:
            page = succeeded(
                self.native.get(
                    f"{self.path}/{kind}", f"{self._chain.query}&limit=50{after and '&after='}{after}"
                )
            )
            yield from page["data"]
            if not (after := page["pagination"]["after"]):
                return

    def _cancel_sweep_transfer(self, transfer_id):
        # Rules with `requesters` approve no replacement in a sweep. Holders approve nothing else by hand.
        if transfer := self._post(self.native, f"/transfers/{transfer_id}/cancel"):
            self._installation.approve_by_hand(transfer["attempts"][-1]["tss_request_id"])

    def _create(self, kind, own_id, body):
        common = {
            "chain_id": self._chain.id,
            "external_id": own_id,
            "target_group_id": self._installation.group_id,
        }
        return self._post(self.native, f"{self.path}/{kind}", **common, **body)

    def _replace(self, payment, action):
        body = {"request_type": "Transfer", "replaced_transaction_id": payment.transfer_id}
        if levels := self._post(self.cobo, "/transactions/estimate_fee", **body, **self._cobo_terms(payment)):
            fee = {"fee_type": levels["fee_type"], "token_id": levels["token_id"], **levels["fast"]}
            fee.pop("fee_amount", None)  # Only Bitcoin's estimates have this field.
            path = f"/transactions/{payment.transfer_id}/{action}"
            self._post(self.cobo, path, request_id=f"{action}-{next(self._numbers)}", fee=fee)

    def _cobo_terms(self, payment):
        sender, to, asset, amount = payment.movement
        return {
            "source": cobo_bodies.source(self.wallet_id, sender),
            "token_id": "ETH" if asset == self._chain.coin else f"ETH_{asset}",
            "destination": cobo_bodies.output(to, str(amount)),
        }

    def _post(self, client, path, **body):
        """Return the response, which is empty after a refusal. Only an event decides a payment's outcome."""
        reply = client.post(path, body or None)
        own_id = body.get("external_id") or body.get("request_id", "")
        self._log(f"POST {path} {own_id}: {reply.status} {reply.json if reply.status >= 400 else ''}")
        assert reply.status != 500, reply.body
        assert b"unknown field" not in reply.body, reply.body
        return reply.json if reply.status < 400 else {}
