"""The JSON-RPC payments of release 0.2.0 become transfers, and none that it has sent is sent again."""

from datetime import timedelta
from importlib import import_module

import pytest
from django.db import connection
from django.db.migrations.loader import MigrationLoader
from django.utils import timezone

from quorate.payments.models import Transfer
from tests.quorate.payments.conftest import RECIPIENT
from tss.compaction import compact_next_batch
from tss.services import replace_request

pytestmark = [pytest.mark.paired, pytest.mark.embedded]

migration = import_module("quorate.rpc.migrations.0005_payments_become_transfers")


@pytest.fixture(scope="module")
def old_apps():
    """Today's models, but with the fields of `Asked` that the migration reads."""
    loader = MigrationLoader(None)
    others = [key for key in loader.graph.leaf_nodes() if key[0] != "rpc"]
    return loader.project_state([*others, ("rpc", "0005_payments_become_transfers")]).apps


@pytest.fixture
def apps(old_apps, pipeline):
    """The same models, on a table to which the columns that later migrations dropped are added."""
    with connection.cursor() as cursor:
        columns = {each.name for each in connection.introspection.get_table_description(cursor, "rpc_asked")}
        fields = old_apps.get_model("rpc", "Asked")._meta.fields
        for field in (each for each in fields if each.column not in columns):
            cursor.execute(f"ALTER TABLE rpc_asked ADD {field.column} {field.db_type(connection)}")
    return old_apps


@pytest.fixture
def send(rpc_client):
    return lambda value: rpc_client.ask("eth_sendTransaction", {"to": RECIPIENT, "value": value})


def states():
    return {each.value: each.state for each in Transfer.objects.all()}


def roll_back(apps):
    """Leave only the rows that release 0.2.0 knows. The upgrade campaign uses the release's own program."""
    migration.to_payments(apps, None)
    assert not Transfer.objects.exists()


@pytest.mark.released
def test_migrated_open_payments_complete_and_their_repeats_are_still_deduplicated(apps, pipeline, send):
    for value in (1, 2, 3):
        send(value)
        pipeline.sign()
        pipeline.track()
        if value == 1:
            pipeline.chain.mine()
    send(4)
    send(5)
    pipeline.reject()
    hashes = [send(value) for value in (1, 2, 3)]
    roll_back(apps)
    migration.to_transfers(apps, None)
    assert states() == {1: "Mined", 2: "Broadcast", 3: "Broadcast", 4: "AwaitingApproval", 5: "Cancelled"}
    pipeline.sign(Transfer.objects.get(value=4))
    pipeline.settle()
    assert states() == dict.fromkeys((1, 2, 3, 4), "Confirmed") | {5: "Cancelled"}
    assert ([send(value) for value in (1, 2, 3)], pipeline.chain.paid_to(RECIPIENT)) == (hashes, 10)
    assert all(each.fee_paid for each in Transfer.objects.filter(state="Confirmed"))
    assert sorted(pipeline.payment_events()) == ["mined"] * 4 + ["sent"] * 4


@pytest.mark.released
@pytest.mark.parametrize(
    "columns", [{"error": ""}, {"sent_at": None, "look_at": None, "error": "underpriced"}]
)
def test_a_payment_that_was_dropped_or_refused_is_not_sent_and_yields_its_nonce(
    apps, pipeline, send, columns
):
    send(1)
    pipeline.sign()
    pipeline.track()
    roll_back(apps)
    pipeline.chain.mempool.clear()
    apps.get_model("rpc", "Asked").objects.update(**columns)
    migration.to_transfers(apps, None)
    pipeline.settle()
    old = Transfer.objects.get()
    assert (pipeline.chain.mined(), "not broadcast again" in old.state_reason) == ([], True)
    assert pipeline.broadcast().nonce == 0
    pipeline.settle()
    assert pipeline.state(old) == "Replaced"


@pytest.mark.released
def test_an_old_payment_and_its_cancellation_become_one_final_transfer(apps, pipeline, send):
    send(1)
    request = pipeline.sign()
    pipeline.track()
    cancellation = replace_request(actor=pipeline.coordinator.actor, request=request, call_off=True)
    pipeline.sign()
    pipeline.settle()
    hash, long_ago = Transfer.objects.get().included_hash, timezone.now() - timedelta(days=30)
    roll_back(apps)
    apps.get_model("rpc", "Asked").objects.create(
        vault_id=request.vault_id,
        request_id=cancellation.pk,
        chain_id=1,
        sender=pipeline.sender,
        transaction_hash=hash,
        **dict.fromkeys(("sent_at", "mined_at", "closed_at"), long_ago),
    )
    migration.to_transfers(apps, None)
    transfer = Transfer.objects.get()
    assert (transfer.state, transfer.block_number, transfer.account.look_at) == ("Cancelled", 1, None)
    assert [each.cancels for each in transfer.attempts.all()] == [False, True]


@pytest.mark.released
@pytest.mark.core
def test_a_compacted_payment_stays_reverted_if_a_rollback_is_given_up(apps, pipeline, send):
    send(1)
    request = pipeline.sign()
    pipeline.track()
    pipeline.settle()
    request.events.filter(kind="payment_mined").update(kind="payment_failed")
    assert compact_next_batch(timezone.now() + timedelta(days=9))
    assert not request.events.exists()
    roll_back(apps)
    apps.get_model("rpc", "Asked").objects.update(mined_at=timezone.now() - timedelta(days=30))
    migration.to_transfers(apps, None)
    assert Transfer.objects.values_list("state", "block_number").get() == ("Reverted", 1)
