"""The API against the models and the operations of Cobo's SDK. tests/live/cobo sends real requests."""

import subprocess
import sys

import jsonschema_rs
import pytest

from config.middleware.response_signing import public_key
from foundation.events.models import OutboxEvent
from product import ROOT
from quorate.webhooks.representation import payload
from quorate.webhooks.sample_events import sample_data
from tests.interface.cobo_operations import PAGE, find_operation, list_operations, render_page, with_ids
from tests.live.sdk_bridge import running_sdk
from tests.live.sdk_runner import NEWEST
from tests.quorate.bitcoin.conftest import BTC, PAYEE
from tests.quorate.cobo.guide import follow_guide
from tests.quorate.console.live_server import serve
from tests.quorate.deposits.recorded import deposit, record_block
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Client
from tests.wire.cobo_bodies import fee, typed
from tss.api.record_schemas import derive_schema
from vaults.scopes import WALLET_SCOPES
from vaults.services import generate_api_key
from wire.signing.cobo_request import CoboTransfer

pytestmark = pytest.mark.paired


@pytest.fixture(scope="module", autouse=True)
def installed_sdk():
    """Install the SDK, which plain pytest does not do."""
    subprocess.run([sys.executable, "-m", "bin._bootstrap", "cobo-waas2"], cwd=ROOT, check=True)


def test_the_manual_lists_the_operations_that_are_served():
    assert PAGE.read_text() == render_page(), "Run `python -m tests.interface.cobo_operations --update`."


@pytest.mark.django_db(transaction=True)
def test_every_other_operation_is_refused_by_name():
    client = Client("01" * 32)
    others = [
        (method, with_ids(path)) for _, method, path in list_operations() if not find_operation(method, path)
    ]
    assert len(others) > 200
    for method, path in others:
        assert (
            f"does not support {method} /v2{path}."
            in client.send(client.sign(method, path)).json["error_message"]
        )


def test_the_sdks_models_write_the_bodies_and_read_every_event(backend, pipeline):
    with running_sdk(NEWEST) as sdk:
        body = sdk.parse(TransferParams=backend.body(fee=fee(5, 1), category_names=["a"]))
        schema = jsonschema_rs.Draft202012Validator(derive_schema(CoboTransfer))
        bodies = body, body | {"pre_check": {}}, body | {"fee_level": "Free"}, body | {"source": {}}
        assert [*map(schema.is_valid, bodies)] == [True, False, False, False]
        backend.replace(backend.broadcast(**body), "drop")
        backend.sign()
        backend.broadcast("message_sign", destination=typed())
        backend.create("contract_call")
        pipeline.reject()
        pipeline.settle()
        backend.work()
        deposit(backend.address, arrives=False, number=1)
        deposit(backend.address, is_final=False, number=2, sender=backend.address)
        record_block([], number=2, is_final=False)
        events = [payload(each, "") for each in OutboxEvent.objects.filter(type__startswith="wallets.trans")]
        assert len({each["data"]["status"] for each in events}) == 7
        additions = ("state_reason", "waits_for", "creditable", "not_creditable_reason", "test")
        for event in (*events, events[0] | {"data": sample_data(events[0]["type"])}):
            sent = {name: value for name, value in event["data"].items() if name not in additions}
            assert sdk.parse(WebhookEvent=event)["data"] == sent


@pytest.mark.story
def test_cobos_guide_runs_on_bitcoin(bitcoin):
    def wait_for(probe):
        if bitcoin.account.transfers.exists():
            bitcoin.sign()
        bitcoin.mine()
        return probe() or pytest.fail("The transaction is not there yet.")

    key = generate_api_key(
        actor=SYSTEM, organisation=bitcoin.vault.organisation, name="sdk", scopes=WALLET_SCOPES
    )
    with serve() as origin, running_sdk(NEWEST, f"{origin}/v2", key.secret, public_key()) as sdk:
        follow_guide(sdk, str(bitcoin.vault.pk), PAYEE, lambda to: bitcoin.node.pay({to: BTC}), wait_for)
        events = [
            payload(each, "") for each in OutboxEvent.objects.filter(type="wallets.transaction.succeeded")
        ]
        parsed = [sdk.parse(WebhookEvent=each)["data"] for each in events]
    assert [each["destination"] for each in parsed] == [each["data"]["destination"] for each in events]
    assert (len(events), bitcoin.paid()) == (2, [0.25])
