"""Cobo's transactions show what happens to transfers, deposits and Sign requests."""

import httpx2
import pytest
from coincurve import PublicKey
from django.utils import timezone

from chains.addresses import evm_account
from foundation.events.models import OutboxEvent
from mpc.message_hash import hash_message
from quorate.cobo.models import Entry, Order
from quorate.cobo.orders import find_earlier
from quorate.deposits.models import ChainCursor
from quorate.evm.scanning.settlement import settle_deposit
from quorate.payments.models import Transfer
from tests.quorate.cobo.backend import KINDS, succeeded
from tests.quorate.deposits.recorded import allocate, deposit, record_block
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import ETHER
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from tests.vaults.api.callers import in_parallel
from tests.vaults.client import now_ms
from tests.wire.cobo_bodies import GWEI, TEXT, contract, fee, output, typed
from tss.models import TssRequest
from tss.services import retry_request
from vaults.actors import Actor
from vaults.models import Organisation

pytestmark = pytest.mark.paired


@pytest.mark.core
@pytest.mark.embedded
def test_a_transfer_is_completed_only_in_a_final_block(backend, pipeline):
    id = backend.create(token_id="ETH_USDC", category_names=["payout"], description="Rent")
    seen = [backend.get(id)["status"]]
    for step in (backend.sign, pipeline.chain.mine, pipeline.chain.reorg, pipeline.settle):
        step()
        pipeline.track()
        seen.append(backend.get(id)["status"])
    assert seen == ["PendingSignature", "Broadcasting", "Confirming", "Broadcasting", "Completed"]
    shown, native = backend.get(id), pipeline.api.get(f"/transfers/{id}").json
    assert (shown["category"], shown["description"], native["asset"]) == (["payout"], "Rent", "USDC")
    assert shown["fee"]["fee_used"] == native["fee_paid"]
    assert backend.find(f"transaction_hashes={native['transaction_hash']}") == [id]
    assert backend.events(id) == ["created", "succeeded"]
    assert OutboxEvent.objects.get(type="wallets.transaction.succeeded").data == shown | {
        "data_type": "Transaction"
    }


def test_a_revert_fails_only_when_final_and_an_unknown_outcome_never_does(backend, pipeline):
    reverted = backend.broadcast("contract_call")
    pipeline.chain.mine(reverted=True)
    unknown = backend.broadcast(token_id="ETH_USDC")
    assert backend.get(reverted)["status"] == "Confirming"
    pipeline.chain.token_accepts = False
    pipeline.settle()
    assert (backend.status(reverted), backend.events(reverted)) == (
        "Failed FailedOnChain",
        ["created", "failed"],
    )
    assert (backend.get(unknown)["status"], backend.events(unknown)) == ("Confirming", ["created"])


def test_a_held_or_reorged_deposit_is_neither_completed_nor_failed(backend, pipeline):
    good = deposit(backend.address, number=1)
    held = deposit(backend.address, arrives=False, number=2)
    gone = deposit(backend.address, is_final=False, number=3)
    record_block([], number=3, is_final=False)
    assert [backend.status(each.pk) for each in (good, held, gone)] == [
        "Completed",
        "Confirming",
        "Pending ReOrged",
    ]
    (usdc,) = backend.api.get(f"/wallets/{backend.wallet}/tokens", "token_ids=ETH_USDC").json["data"]
    assert (usdc["balance"]["available"], usdc["balance"]["frozen"]) == ("1", "1")
    ChainCursor.objects.create(chain_id=1, look_at=timezone.now(), starts_at=timezone.now())
    admin = Actor.of_member(create_member(pipeline.coordinator, "ada", "admin"))
    settle_deposit(actor=admin, deposit=held, version=held.version, arrived=False, note="Not there")
    assert [backend.events(each.pk)[1:] for each in (good, held, gone)] == [["succeeded"], ["failed"], []]


@pytest.mark.parametrize("kind", ["transfer", "message_sign"])
def test_an_unsigned_transaction_can_be_cancelled_or_rejected(backend, pipeline, kind):
    cancelled, rejected = backend.create(kind), backend.create(kind)
    assert backend.replace(cancelled, "drop").error == (400, 2029, "")
    assert succeeded(backend.api.post(f"/transactions/{cancelled}/cancel"))["status"] == "Failed"
    pipeline.reject()
    pipeline.track()
    backend.work()
    assert [*map(backend.status, (cancelled, rejected))] == [
        "Failed CanceledByAPI",
        "Rejected RejectedBySigner",
    ]
    assert backend.events(cancelled) == backend.events(rejected) == ["created", "failed"]
    retried = backend.create(kind)
    pipeline.fail()
    pipeline.track()
    backend.work()
    assert backend.get(retried)["status"] == "PendingSignature"


def test_a_speed_up_has_the_named_fee_and_stays_the_same_transaction(backend, pipeline):
    id = backend.broadcast(fee=fee(5))
    assert "Drop it" in backend.api.post(f"/transactions/{id}/cancel").json["error_message"]
    assert backend.replace(id, "speedup").error == (400, 2006, "fee")
    assert backend.replace(id, "speedup", fee=fee(9, gas_limit="0")).error == (400, 2006, "fee.gas_limit")
    assert backend.replace(id, "speedup", source=backend.source | {"address": RECIPIENT}).error[2] == "source"
    for name, named in (("second", fee(9, gas_limit="30000")), ("third", fee(20, 10))):
        for _ in range(2):
            assert (
                succeeded(backend.replace(id, "speedup", request_id=name, fee=named))["transaction_id"] == id
            )
        backend.sign()
    pipeline.settle()
    (mined,) = pipeline.chain.mined()
    assert (mined.fields.gas_price, mined.fields.tip, mined.fields.gas) == (20 * GWEI, 10 * GWEI, 30_000)
    assert backend.get(id)["transaction_hash"] == mined.hash
    assert backend.find() == backend.find("request_id=second&statuses=Completed") == [id]


@pytest.mark.parametrize("in_time", [True, False])
def test_either_a_drop_or_its_payment_is_completed(backend, pipeline, in_time):
    id = backend.broadcast()
    drop = succeeded(backend.replace(id, "drop"))["transaction_id"]
    assert backend.replace(id, "speedup", request_id="drop").error == (422, 12009, "request_id")
    if in_time:
        backend.sign()
        assert backend.replace(id, "drop", request_id="again", fee=fee(20, 4)).json["transaction_id"] == drop
        backend.sign()
    pipeline.chain.mine()
    pipeline.track()
    assert backend.events(id) == backend.events(drop) == ["created"]
    pipeline.settle()
    winner, loser = (drop, id) if in_time else (id, drop)
    assert (backend.status(winner), backend.status(loser)) == ("Completed", "Failed ReplacedByNewTransaction")
    assert pipeline.chain.paid_to(RECIPIENT) == (0 if in_time else ETHER)
    assert backend.find(f"transaction_hashes={pipeline.chain.mined()[0].hash}") == [winner]
    assert backend.get(id).get("replacement", {}).get("replaced_by_transaction_id") == (
        drop if in_time else None
    )


def test_an_empty_transaction_cannot_be_dropped(backend):
    id = backend.broadcast("contract_call", destination=contract(backend.address, "0x"))
    assert "nothing to drop" in backend.replace(id, "drop").json["error_message"]


def test_a_message_gets_its_signature_but_its_events_do_not(backend):
    id, other = backend.broadcast("message_sign"), backend.broadcast("message_sign", destination=typed())
    backend.work()
    signature = backend.get(id)["result"]["signature"]
    raw, digest = (
        bytes.fromhex(signature[2:]),
        hash_message("keccak256", b"\x19Ethereum Signed Message:\n5Hello"),
    )
    key = PublicKey.from_signature_and_message(raw[:64] + bytes([raw[64] - 27]), digest, hasher=None)
    assert evm_account(key.format()).hex() == backend.address[2:].lower()
    assert backend.events(id) == backend.events(other) == ["created", "succeeded"]
    assert signature not in str([each.data for each in OutboxEvent.objects.all()])


def test_concurrent_repeats_of_a_request_id_create_one_transaction(backend):
    for kind in KINDS:
        path, body = f"/transactions/{kind}", backend.body(kind)
        calls = [backend.api.sign("POST", path, body=body, nonce=now_ms() + each) for each in range(4)]
        assert len({succeeded(each)["transaction_id"] for each in in_parallel(backend.api, calls)}) == 1
    assert Entry.objects.count() == TssRequest.objects.filter(type="Sign").count() == 3


@pytest.mark.core
def test_one_id_pays_once_across_both_apis(backend, pipeline):
    native = {"from": backend.address}
    first, second = backend.create(request_id="a"), str(pipeline.create(external_id="b", **native).pk)
    pipeline.create(external_id="c")
    pipeline.chain.intercept = lambda *_: httpx2.Response(503)
    assert str(pipeline.create(external_id="a", **native).pk) == first
    assert [backend.create(request_id=each, fee=fee(7, 1)) for each in "ab"] == [first, second]
    for name in "abc":
        assert backend.post(request_id=name, token_id="ETH_USDC").error == (422, 12009, "request_id")
        assert backend.post("message_sign", request_id=name).error == (422, 12009, "request_id")
    assert (Transfer.objects.count(), backend.find(), backend.find("request_id=b")) == (
        3,
        [first, second],
        [second],
    )


def test_each_fee_level_gets_its_estimate(backend):
    def estimate(kind="transfer", **changes):
        body = backend.body(kind, request_type="Transfer") | changes
        return succeeded(backend.api.post("/transactions/estimate_fee", body))

    levels = estimate()
    assert levels["fast"] != levels["recommended"]
    for level in ("Slow", "Recommended", "Fast"):
        id = backend.create(fee_level=level)
        assert backend.get(id)["fee"].items() > levels[level.lower()].items()
    backend.sign()
    succeeded(backend.replace(id, "speedup", fee=fee(0, 0) | estimate(replaced_transaction_id=id)["slow"]))
    assert (
        "gas_price" in estimate("contract_call", request_type="ContractCall", fee_type="EVM_Legacy")["fast"]
    )
    deposit(backend.address, token="")
    assert estimate(source=backend.source | {"address": None}, destination=None) == levels


@pytest.mark.core
def test_what_cannot_be_honoured_is_refused_by_name(backend):
    foreign = backend.create_wallet()[1][0]
    for kind, changes, code, name in [
        ("transfer", {"token_id": "BTC"}, 12002, "BTC"),
        ("transfer", {"token_id": "BASE_ETH"}, 12002, "BASE_ETH"),
        ("transfer", {"destination": output(RECIPIENT, "101")}, 12007, "insufficient"),
        ("transfer", {"destination": output(RECIPIENT, "1001"), "token_id": "ETH_USDC"}, 12007, "USDC"),
        ("transfer", {"destination": output(RECIPIENT, "-1")}, 2006, "destination.account_output.amount"),
        ("transfer", {"destination": output(RECIPIENT, memo="7")}, 2006, "memo"),
        ("transfer", {"destination": {"destination_type": "ExchangeWallet"}}, 2006, "ExchangeWallet"),
        (
            "transfer",
            {"destination": {"destination_type": "Address", "utxo_outputs": [{}]}},
            2006,
            "utxo_outputs",
        ),
        ("transfer", {"source": backend.source | {"source_type": "Asset"}}, 2006, "Asset"),
        ("transfer", {"source": backend.source | {"address": None}}, 2003, "source.address"),
        ("transfer", {"source": backend.source | {"address": foreign}}, 2006, "source.address"),
        ("transfer", {"auto_fuel": "PassiveAutoFuel"}, 2006, "PassiveAutoFuel"),
        ("transfer", {"pre_check": {}}, 2006, "pre_check"),
        ("transfer", {"category_names": ["\0"]}, 2006, "category_names"),
        ("transfer", {"fee": {"fee_type": "Fixed"}}, 2006, "Fixed"),
        ("transfer", {"fee": fee(5), "fee_level": "Fast"}, 2006, "fee_level"),
        ("contract_call", {"chain_id": "SOL"}, 2006, "SOL"),
        ("contract_call", {"destination": contract(RECIPIENT, "0x1")}, 2006, "calldata"),
        ("contract_call", {"destination": contract(RECIPIENT, "0xdead")}, 2029, "paused"),
        ("message_sign", {"chain_id": "X" * 60}, 2006, "chain_id"),
        ("message_sign", {"destination": TEXT | {"message": "é"}}, 2006, "destination.message"),
        ("message_sign", {"destination": typed("e\u0301")}, 2006, "structured_data"),
        ("message_sign", {"destination": typed("\0")}, 2006, "structured_data"),
        ("message_sign", {"destination": typed() | {"structured_data": [1]}}, 2006, "structured_data"),
    ]:
        error = backend.post(kind, **changes).json
        assert (error.get("error_code"), name in error.get("error_message", "")) == (code, True), (
            changes,
            error,
        )
    for query in (
        "types=Stake",
        "chain_ids=BTC",
        "wallet_type=Custodial",
        "asset_ids=a",
        "wallet_ids=",
        "cobo_ids=1",
    ):
        assert backend.api.get("/transactions", query).error == (400, 2006, query.partition("=")[0])
    assert not Entry.objects.exists()


@pytest.mark.embedded
def test_deposits_and_transfers_share_one_list_and_its_filters(backend):
    wallet, (address,) = backend.create_wallet()
    deposit(allocate(backend.vault, "in no wallet"))
    ids = [str(deposit(backend.address).pk), backend.create(request_id="a,b")]
    ids.append(str(deposit(address, sender=backend.address).pk))
    assert backend.get(ids[2])["source"]["wallet_id"] == backend.wallet
    cursor = backend.api.get("/transactions", "limit=1").json["pagination"]["after"]
    time = backend.get(ids[1])["created_timestamp"]
    for query, positions in {
        f"vault_id={backend.vault.pk}&chain_ids=ETH": [0, 1, 2],
        "direction=DESC": [2, 1, 0],
        f"after={cursor}": [1, 2],
        "types=Deposit,MessageSign": [0, 2],
        "statuses=PendingSignature": [1],
        "request_id=a,b": [1],
        "token_ids=ETH_USDC": [0, 2],
        "chain_ids=SETH": [],
        f"wallet_ids={wallet}": [2],
        f"transaction_ids={ids[0]},{ids[1]}": [0, 1],
        f"types=Withdrawal&min_created_timestamp={time}&max_created_timestamp={time}": [1],
        f"types=Withdrawal&min_created_timestamp={time + 1}": [],
    }.items():
        assert backend.find(query) == [ids[each] for each in positions], query


def test_a_message_whose_signature_may_exist_never_fails(backend, pipeline):
    id = backend.create("message_sign")
    retry_request(actor=SYSTEM, request=pipeline.fail())
    assert backend.api.post(f"/transactions/{id}/cancel").error == (400, 2029, "")
    assert pipeline.newest_request().state == "Approved"
    lost = backend.create("message_sign")
    pipeline.fail(final=True)
    backend.work()
    assert (backend.status(lost), backend.events(lost)) == ("PendingSignature", ["created"])
    assert "may exist" in backend.get(lost)["state_reason"]


def test_the_id_of_a_native_sign_request_is_refused(backend, pipeline):
    sign = {"scheme": "ecdsa", "hash": "keccak256", "items": [{"message": "1234", "path": "m/0/1"}]}
    succeeded(
        pipeline.api.post(f"{pipeline.path}/requests", {"type": "Sign", "external_id": "a", "sign": sign})
    )
    assert backend.post(request_id="a").error == (422, 12009, "request_id")


def test_a_repeated_speed_up_must_have_the_same_fee(backend):
    id = backend.broadcast()
    succeeded(backend.replace(id, "speedup"))
    assert backend.replace(id, "speedup", fee=fee(20, 4)).error == (422, 12009, "request_id")


@pytest.mark.core
def test_an_estimate_must_describe_the_replaced_transaction(backend):
    body = backend.body(request_type="Transfer", replaced_transaction_id=backend.broadcast())
    (other,) = succeeded(backend.api.post(f"/wallets/{backend.wallet}/addresses", {"chain_id": "ETH"}))
    for changes in (
        {"destination": output(RECIPIENT, "2")},
        {"destination": None, "token_id": "ETH_USDC"},
        {"source": backend.source | {"address": other["address"]}},
    ):
        assert (
            backend.api.post("/transactions/estimate_fee", body | changes).error[2]
            == "replaced_transaction_id"
        )
    succeeded(backend.api.post("/transactions/estimate_fee", body | {"destination": None}))


def test_a_chain_without_a_base_fee_refuses_the_fee_type(backend, pipeline):
    pipeline.chain.base_fee = None
    assert backend.post(fee=fee(5, 1)).error == (400, 2006, "fee.fee_type")


def test_a_request_id_of_another_organisation_is_no_repetition(backend):
    id, order = backend.create(), Order.objects.get()
    assert str(find_earlier(order)) == id
    order.organisation = Organisation.objects.create(name="Other")
    assert find_earlier(order) is None


@pytest.mark.core
def test_a_drop_is_not_replaced_under_its_own_id(backend):
    drop = succeeded(backend.replace(backend.broadcast(), "drop"))["transaction_id"]
    assert "This is a drop" in backend.replace(drop, "speedup").json["error_message"]
