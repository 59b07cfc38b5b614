"""A customer's backend, which uses a wallet with one address on the fake chain."""

import secrets

from django.core.management import call_command

from foundation.events.models import OutboxEvent
from foundation.runtime import db_clock
from quorate.cobo import worker
from quorate.cobo.models import Order
from tests.quorate.payments.conftest import RECIPIENT
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Client
from tests.wire.cobo_bodies import TEXT, contract, fee, output, source
from tss.documents import parse_intent
from vaults.scopes import WALLET_SCOPES
from vaults.services import generate_api_key
from wire.signing.signed_request import verify

KINDS = {
    "transfer": {"token_id": "ETH", "destination": output(RECIPIENT)},
    "contract_call": {"chain_id": "ETH", "destination": contract(RECIPIENT)},
    "message_sign": {"chain_id": "ETH", "destination": TEXT},
}


def succeeded(reply):
    assert reply.status in (200, 201), reply.body
    return reply.json


def adopt(wallet, first, last, *options):
    call_command(
        "cobo",
        "adopt-addresses",
        f"--wallet={wallet}",
        "--chain=ETH",
        f"--first={first}",
        f"--last={last}",
        *options,
    )


class Backend:
    def __init__(self, pipeline):
        self.pipeline, self.vault = pipeline, pipeline.coordinator.vault
        self.api = self.new_client()
        self.wallet, (self.address,) = self.create_wallet()
        self.source = source(self.wallet, self.address)

    def new_client(self, member=None):
        values = {"name": "backend", "scopes": WALLET_SCOPES, "member": member}
        return Client(generate_api_key(actor=SYSTEM, organisation=self.vault.organisation, **values).secret)

    def wallet_body(self):
        kind = {"wallet_type": "MPC", "wallet_subtype": "Org-Controlled"}
        return kind | {"name": "Hot", "vault_id": str(self.vault.pk)}

    def create_wallet(self, count=1):
        id = succeeded(self.api.post("/wallets", self.wallet_body()))["wallet_id"]
        made = succeeded(self.api.post(f"/wallets/{id}/addresses", {"chain_id": "ETH", "count": count}))
        return id, [each["address"] for each in made]

    def body(self, kind="transfer", **changes):
        return {"request_id": secrets.token_hex(8), "source": self.source} | KINDS[kind] | changes

    def post(self, kind="transfer", **changes):
        return self.api.post(f"/transactions/{kind}", self.body(kind, **changes))

    def create(self, kind="transfer", **changes):
        return succeeded(self.post(kind, **changes))["transaction_id"]

    def sign(self):
        """Sign and broadcast the newest request, whose requester a node must be able to verify."""
        request = self.pipeline.sign()
        assert verify(request.signed_request, parse_intent(request.intent), request.policy).is_cobo
        self.pipeline.track()

    def broadcast(self, kind="transfer", **changes):
        id = self.create(kind, **changes)
        self.sign()
        return id

    def replace(self, id, action, **changes):
        return self.api.post(
            f"/transactions/{id}/{action}", {"request_id": action, "fee": fee(9, 2)} | changes
        )

    def get(self, id):
        return succeeded(self.api.get(f"/transactions/{id}"))

    def status(self, id):
        shown = self.get(id)
        return f"{shown['status']} {shown.get('sub_status', '')}".strip()

    def find(self, query=""):
        return [each["transaction_id"] for each in succeeded(self.api.get("/transactions", query))["data"]]

    def events(self, id):
        """Return the transaction's events, except `updated`."""
        rows = OutboxEvent.objects.filter(data__transaction_id=str(id)).exclude(type__endswith="updated")
        return [row.type.removeprefix("wallets.transaction.") for row in rows.order_by("sequence")]

    def work(self):
        Order.objects.exclude(look_at=None).update(look_at=db_clock.now_for_write())
        while worker.JOB.run_next(self.vault.organisation_id):
            pass
