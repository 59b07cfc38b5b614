"""The transfer endpoints validate their input, ask the chain first, and never pay an external id twice."""

import httpx2
import pytest
from django.conf import settings

from quorate.evm import balance_cache
from quorate.payments.models import Attempt, Transfer
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import GWEI, TOKEN, RpcFailure
from tss.models import TssRequest
from vaults.models import ApiKey
from vaults.scopes import READ_SCOPES

pytestmark = [pytest.mark.paired, pytest.mark.embedded]

INVALID = [
    ("amount", 1),
    ("amount", "1e3"),
    ("amount", "-1"),
    ("amount", "1,000"),
    ("amount", "0"),
    ("amount", "0.0000000000000000001"),
    ("amount", "9" * 70),
    ("to", RECIPIENT[:-1] + "e"),
    ("to", "0x" + "00" * 20),
    ("to", "alice"),
    ("from", RECIPIENT),
    ("asset", "DOGE"),
    ("chain_id", "1"),
    ("gas", 20_999),
    ("gas", 30_000_001),
    ("max_fee_per_gas", "0x1"),
    ("max_fee_per_gas", "1"),
    ("ammount", "1"),
]


@pytest.mark.core
def test_invalid_input_is_refused_by_name_and_changes_nothing(pipeline):
    for name, value in INVALID:
        assert (value, pipeline.post(**{name: value}).error) == (value, (400, 2006, name))
    assert pipeline.post(asset="USDC", to=TOKEN).error == (400, 2006, "to")
    assert pipeline.post(external_id=None).error == (400, 2003, "external_id")
    assert not Transfer.objects.exists()
    assert not TssRequest.objects.filter(type="Sign").exists()


@pytest.mark.core
def test_a_token_transfer_is_built_from_the_address_book(pipeline):
    pipeline.chain.base_fee = 50 * GWEI
    reply = pipeline.post(asset="usdc", amount="12.50", to=RECIPIENT.lower())
    expected = {"asset": "USDC", "amount": "12.5", "to": RECIPIENT, "token_contract": TOKEN, "data": None}
    assert expected.items() <= reply.json.items()
    unsigned = Attempt.objects.get().transaction
    assert unsigned.data.hex() == "a9059cbb" + RECIPIENT[2:].lower().rjust(64, "0") + f"{12_500_000:064x}"
    assert (unsigned.gas, unsigned.gas_price, unsigned.tip) == (175_000, 151 * GWEI, GWEI)
    # This is the nodes' default fee limit.
    assert unsigned.gas * unsigned.gas_price < 3 * 10**16


def test_fees_come_from_the_provider(pipeline):
    def prices():
        unsigned = pipeline.create().attempts.get().transaction
        return unsigned.type, unsigned.gas_price // GWEI, unsigned.tip // GWEI

    def without_suggestion(method, _):
        if method == "eth_maxPriorityFeePerGas":
            raise RpcFailure("method not found", -32601)

    pipeline.chain.tip = 32 * GWEI
    assert prices() == (2, 35, 32)
    pipeline.chain.intercept = without_suggestion
    assert prices() == (2, 67, 64)
    pipeline.chain.base_fee = None
    assert prices() == (0, 40, 0)


@pytest.mark.parametrize(
    ("asset", "first", "second", "rest"), [("ETH", "60", "40", "39"), ("USDC", "600", "401", "400")]
)
def test_the_balance_must_cover_the_queue_too(pipeline, asset, first, second, rest):
    queued = pipeline.create(asset=asset, amount=first)
    reply = pipeline.post(asset=asset, amount=second)
    assert (reply.error, "queued transfers reserve" in reply.json["error_message"]) == (
        (400, 2029, "amount"),
        True,
    )
    pipeline.create(asset=asset, amount=rest)
    pipeline.reject(queued)
    pipeline.track()
    pipeline.create(asset=asset, amount=second)


def test_the_token_balance_is_checked_even_with_an_explicit_gas_limit(pipeline):
    pipeline.create()
    assert pipeline.post(asset="USDC", amount="1001", gas=100_000).error == (400, 2029, "amount")


def test_an_external_id_still_deduplicates_after_the_idempotency_window(pipeline, monkeypatch):
    transfer = pipeline.broadcast(external_id="rent", amount="99")
    pipeline.settle()
    monkeypatch.setitem(settings.QUORATE, "IDEMPOTENCY_S", -1)
    pipeline.chain.intercept = lambda *_: httpx2.Response(503)
    assert pipeline.create(external_id="rent", amount="99.0") == transfer
    assert pipeline.post(external_id="rent", amount="2").error == (400, 2040, "external_id")
    assert pipeline.post(external_id="rent", amount="99", chain_id=10).error == (400, 2040, "external_id")
    assert pipeline.post().error[:2] == (503, 90001)
    assert Transfer.objects.count() == 1


def test_an_outage_of_the_provider_is_logged_without_a_traceback(pipeline, caplog):
    pipeline.chain.intercept = lambda *_: httpx2.Response(503)
    error_id = pipeline.post().json["error_id"]
    (record,) = [each for each in caplog.records if error_id in each.getMessage()]
    assert "is unavailable" in record.getMessage()
    assert not record.exc_info


def test_a_refused_request_is_still_refused_when_it_is_replayed(pipeline):
    queued = pipeline.create(amount="99")
    body = {
        "chain_id": 1,
        "from": pipeline.sender,
        "to": RECIPIENT,
        "asset": "ETH",
        "amount": "5",
        "external_id": "x",
    }
    call = pipeline.api.sign("POST", f"/vaults/{queued.vault_id}/transfers", body=body)
    assert pipeline.api.send(call).status == 400
    assert pipeline.api.post(f"/transfers/{queued.pk}/cancel").status == 201
    assert (pipeline.state(queued), pipeline.api.send(call).status) == ("Cancelled", 400)


@pytest.mark.parametrize("action", ["speed_up", "cancel"])
def test_a_repeated_replacement_gets_the_stored_response(pipeline, action):
    path = f"/transfers/{pipeline.broadcast().pk}/{action}"
    first, again = (
        pipeline.api.send(pipeline.api.sign("POST", path, body={"rise": 30}, idempotency_key="once"))
        for _ in range(2)
    )
    assert (first.status, again.body, Attempt.objects.count()) == (201, first.body, 2)


def test_a_key_without_the_scope_does_not_reach_the_provider(pipeline):
    ApiKey.objects.update(scopes=list(READ_SCOPES))
    assert (pipeline.post().status, pipeline.chain.calls) == (403, {})


def test_without_a_provider_nothing_is_guessed_or_broadcast(pipeline):
    assert pipeline.post(chain_id=10).error == (400, 2003, "nonce")
    assert pipeline.post(chain_id=10, nonce=7).error == (400, 2003, "max_fee_per_gas")
    transfer = pipeline.create(chain_id=10, nonce=7, max_fee_per_gas=str(GWEI))
    assert pipeline.post(chain_id=10, nonce=7, max_fee_per_gas=str(GWEI)).error == (400, 2029, "nonce")
    pipeline.sign()
    pipeline.track()
    shown = pipeline.get(transfer)
    assert (shown["state"], shown["nonce"], pipeline.chain.calls) == ("Signed", 7, {})
    assert "does not broadcast" in shown["state_reason"]
    assert shown["attempts"][0]["signed_transaction"].startswith("0x02")


def test_each_filter_of_the_transfer_list_selects_the_matching_transfers(pipeline):
    coin, token = pipeline.broadcast(external_id="a"), pipeline.create(asset="USDC")

    def listed(query):
        return [each["transfer_id"] for each in pipeline.api.get("/transfers", query).json["data"]]

    both = [str(token.pk), str(coin.pk)]
    assert listed("") == listed(f"from={pipeline.sender.lower()}&to={RECIPIENT}&chain_id=1") == both
    assert listed("state=Broadcast") == listed("external_id=a") == listed("asset=eth") == both[1:]
    assert listed(f"tss_request_id={pipeline.newest_request().pk}") == both[:1]
    assert (
        listed("chain_id=5") == listed(f"to={TOKEN}") == listed("max_created_timestamp=1700000000000") == []
    )
    assert pipeline.api.get("/transfers", "state=Done").error == (400, 2006, "state")


@pytest.mark.core
def test_a_misspelt_query_parameter_is_refused(pipeline):
    vault = pipeline.coordinator.vault.pk
    for path, name in (
        ("/transfers", "externalId"),
        (f"/vaults/{vault}/transfers", "status"),
        (f"/vaults/{vault}/balances", "from"),
    ):
        assert pipeline.api.get(path, f"{name}={RECIPIENT}").error == (400, 2006, name)
    assert pipeline.api.get("/transfers", f"vault_id={vault}&limit=1").status == 200


def test_a_transfer_with_an_unknown_query_parameter_does_not_reach_the_provider(pipeline, monkeypatch):
    prepared = []
    monkeypatch.setattr("quorate.evm.transfers.orders.prepare_transfers", lambda *args: prepared.append(args))
    body = {"chain_id": 1, "from": pipeline.sender, "to": RECIPIENT, "asset": "ETH", "amount": "1"}
    path = f"/vaults/{pipeline.coordinator.vault.pk}/transfers"
    call = pipeline.api.sign("POST", path, query="dry_run=1", body=body | {"external_id": "a"})
    assert (pipeline.api.send(call).error, prepared) == ((400, 2006, "dry_run"), [])


def test_balances_show_queued_amounts_and_a_failing_chain_does_not_hide_the_others(pipeline):
    pipeline.create(asset="USDC", amount="250")
    one, five = pipeline.api.get(f"/vaults/{pipeline.coordinator.vault.pk}/balances").json["data"]
    amounts = [[each[name] for name in ("asset", "balance", "queued", "available")] for each in one["assets"]]
    assert amounts == [["ETH", "100", "0.0007", "99.9993"], ["USDC", "1000", "250", "750"]]
    assert (five["assets"], "it serves chain 1" in five["error"]) == ([], True)


@pytest.mark.core
@pytest.mark.parametrize(
    "error", [("execution reverted", 3), ("invalid opcode: INVALID",), ("execution aborted (timeout = 5s)",)]
)
def test_a_dead_token_is_named_and_hides_no_other_balance(pipeline, error):
    def intercept(method, parameters):
        if method == "eth_call" and parameters[0]["to"] == TOKEN:
            raise RpcFailure(*error)

    pipeline.chain.intercept, vault = intercept, pipeline.coordinator.vault
    (shown,) = pipeline.api.get(f"/vaults/{vault.pk}/balances", "chain_id=1").json["data"]
    assert [(each["asset"], each["balance"]) for each in shown["assets"]] == [("ETH", "100")]
    assert shown["error"].startswith("The balance of USDC could not be read.")
    balance_cache.schedule_refresh(vault.pk)
    assert balance_cache.JOB.run_next(1)
    holdings = balance_cache.select_snapshots().get(chain_id=1).holdings
    assert [each["balance"] for each in holdings[:2]] == [str(100 * 10**18), None]


def test_a_token_that_would_return_false_is_refused_before_anybody_approves(pipeline):
    pipeline.chain.token_accepts = False
    assert "returns false" in pipeline.post(asset="USDC").json["error_message"]
    assert not Transfer.objects.exists()


def test_an_oversized_body_gets_an_error_of_the_api(pipeline):
    reply = pipeline.post(description="x" * (settings.DATA_UPLOAD_MAX_MEMORY_SIZE + 1))
    assert (reply.status // 100, "error_code" in reply.json) == (4, True)


def test_a_block_without_rewards_does_not_discard_the_fee_history(pipeline):
    history = {"baseFeePerGas": [hex(GWEI), hex(2 * GWEI)], "reward": [[], [hex(GWEI)]]}
    pipeline.chain.eth_feeHistory = lambda *_: history
    assert pipeline.create().attempts.get().transaction.gas_price == 3 * 2 * GWEI + GWEI


def test_the_arguments_of_a_custom_error_are_not_shown_as_the_reason_of_a_revert(pipeline):
    def revert(_):
        raise RpcFailure("execution reverted", 3, f"0x12345678{32:064x}{32:064x}{'41' * 32}")

    pipeline.chain.eth_estimateGas = revert
    assert pipeline.post().json["error_message"] == "The transaction would fail: execution reverted."
