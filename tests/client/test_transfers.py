"""Transfers and balances through the Python client, against the real coordinator and a fake chain."""

import inspect
import json
import re
from contextlib import suppress
from decimal import Decimal
from pathlib import Path

import httpx2
import pytest
from asgiref.sync import async_to_sync, sync_to_async

import client
from client import ApiError, TransferNotPaid, TransferPending, steps
from client.responses import TransferData
from config.middleware.response_signing import public_key
from quorate.bitcoin.accounts import load_root
from tests.client.conftest import ClientWorld
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE, bitcoin
from tests.quorate.payments.conftest import RECIPIENT, pipeline
from tests.quorate.payments.fake_chain import TOKEN
from tests.tss.simulation import SYSTEM
from tss import proofs
from tss.documents import parse_intent
from vaults import services
from vaults.scopes import ALL_SCOPES
from wire.signing.signed_request import verify
from wire.signing.transfer_request import EvmCall, decode_token_transfer

__all__ = ["bitcoin", "pipeline"]
pytestmark = pytest.mark.paired

PAYMENT = {"chain_id": 1, "to": RECIPIENT, "asset": "USDC", "amount": "12.5", "external_id": "inv-17"}


@pytest.fixture
def world(pipeline, monkeypatch):
    monkeypatch.setattr(steps, "_FIRST_PAUSE_S", 0.0)
    organisation = pipeline.coordinator.organisation
    key = services.generate_api_key(actor=SYSTEM, organisation=organisation, name="client", scopes=ALL_SCOPES)
    return ClientWorld(pipeline.coordinator, key.secret)


@pytest.fixture
def vault(world):
    return world.client().vault("Treasury")


def verify_like_a_node(request):
    shown = proofs.build_documents(request)
    return verify(shown["signed_request"], parse_intent(shown["intent"]), shown["policy"])


@pytest.mark.core
def test_the_manuals_example_pays_usdc_once_when_it_is_run_twice(world, vault, pipeline, capsys):
    section = Path("docs/api/clients.md").read_text().partition("## Sending a transfer")[2]
    example = re.search(r"```python\n(.*?)```", section, re.S)[1]

    def pay(respond):
        pipeline.sign()
        pipeline.settle()
        return respond()

    # The example reads the sender's address, creates the transfer, and then polls.
    world.faults += [lambda respond: respond()] * 3 + [pay]
    for _ in range(2):
        exec(example, {"vault": vault})  # noqa: S102
    (mined,) = pipeline.chain.mined()
    assert capsys.readouterr().out == f"Confirmed {mined.hash}\n" * 2
    call = EvmCall(mined.fields.to, mined.fields.value, mined.fields.data)
    assert call.to == bytes.fromhex(TOKEN[2:])
    assert decode_token_transfer(call) == (bytes.fromhex(RECIPIENT[2:]), 250_500_000)
    (paid,) = vault.transfers()
    assert (paid.amount, paid.block_number, paid.fee_paid > 0) == (Decimal("250.5"), 1, True)


def test_a_lost_response_is_retried_with_the_same_external_id(world, vault, pipeline):
    def lose(respond):
        respond()
        raise httpx2.ReadTimeout("no response")

    world.faults.append(lose)
    world.seen.clear()
    transfer = vault.transfer(**PAYMENT, sender=pipeline.sender)
    assert [json.loads(each.content)["external_id"] for each in world.seen] == ["inv-17"] * 2
    assert [each.id for each in vault.transfers()] == [transfer.id]
    with pytest.raises(ApiError, match="2040"):
        vault.transfer(**PAYMENT | {"amount": "13"})


@pytest.mark.core
def test_amounts_are_exact_and_unknown_arguments_are_refused(world, vault):
    for amount in (3, Decimal("1E+1"), Decimal("1E-18"), Decimal("1.000000000000000001")):
        changes = {"asset": "ETH", "amount": amount, "external_id": str(amount)}
        assert vault.transfer(**PAYMENT | changes).amount == amount
    world.seen.clear()
    for changes in ({"amount": 0.1}, {"amount": True}, {"max_fee_per_gas": 4e10}, {"gas_limit": 50_000}):
        with pytest.raises(TypeError, match=next(iter(changes))):
            vault.transfer(**PAYMENT | changes)
    assert not world.seen
    for amount in (Decimal("NaN"), Decimal("0.0000001"), -1):
        with pytest.raises(ApiError, match="amount"):
            vault.transfer(**PAYMENT | {"amount": amount})


def test_nodes_can_verify_a_transfer_and_each_of_its_replacements(world, vault, pipeline):
    named = {"nonce": 0, "gas": 90_000, "max_fee_per_gas": 9 * 10**9, "max_priority_fee_per_gas": 10**9}
    transfer = vault.transfer(**PAYMENT, **named, note="cafe\u0301", group=str(world.coordinator.group.id))

    def replace_request(**changes):
        request = world.client().request(world.client().transfer(transfer.id).request_id)
        return request.replace(external_id="inv-17", **changes)

    verified = [verify_like_a_node(pipeline.newest_request())]
    for replace in (
        transfer.speed_up,
        replace_request,
        lambda: transfer.cancel(note="Typo"),
        replace_request,
    ):
        pipeline.sign()
        pipeline.track()
        replace()
        verified.append(verify_like_a_node(pipeline.newest_request()))
    assert len({each.message_hash for each in verified}) == 5
    assert {(each.external_id, each.payments_hash) for each in verified} == {
        ("inv-17", verified[0].payments_hash)
    }
    pipeline.settle()
    with pytest.raises(TransferNotPaid, match="Cancelled") as ended:
        transfer.wait(0)
    assert ended.value.transfer.is_final


def test_a_timeout_says_that_the_transfer_may_still_be_paid(vault, pipeline):
    transfer = vault.transfer(**PAYMENT)
    pipeline.sign()
    pipeline.track()
    pipeline.chain.mine()
    pipeline.track()
    with pytest.raises(TransferPending, match="may still be paid") as pending:
        transfer.wait(0)
    assert pending.value.transfer.state == "Mined"


def test_transfers_are_filtered_and_listed_across_pages(vault, pipeline, monkeypatch):
    monkeypatch.setattr(steps, "_PAGE_SIZE", 2)
    for name in "abcd":
        vault.transfer(**PAYMENT | {"external_id": name})

    def found(**filters):
        return "".join(each.external_id for each in vault.transfers(**filters))

    assert (found(sender=pipeline.sender), found(limit=3)) == ("dcba", "dcb")
    assert (found(external_id=["a", "c"]), found(state="Confirmed"), found(state=[])) == ("ca", "", "")
    for empty in ("", [""]):
        with pytest.raises(ValueError, match="external_id must not be empty"):
            found(external_id=empty)


@pytest.mark.core
def test_balances_show_what_is_queued_and_which_chain_failed(vault, pipeline):
    vault.transfer(**PAYMENT | {"asset": "ETH"})
    # The fake provider of chain 5 reports chain id 1.
    working, failed = vault.balances()
    ether = working.assets[0]
    assert (working.address, ether.asset, ether.balance) == (pipeline.sender, "ETH", 100)
    assert Decimal("12.5") < ether.queued == ether.balance - ether.available
    assert (failed.chain_id, failed.assets, bool(failed.error)) == (5, (), True)
    assert vault.balances(chain_id=1, address=pipeline.sender) == [working]


def test_the_async_client_creates_cancels_and_lists_transfers_and_reads_balances(world, pipeline):
    def in_thread(function, *arguments):
        return sync_to_async(function)(*arguments)

    async def run():
        http = httpx2.AsyncClient(
            transport=httpx2.MockTransport(lambda request: in_thread(world._answer, request))
        )
        async with client.AsyncQuorate("http://127.0.0.1", world.secret, public_key(), http=http) as quorate:
            vault = await quorate.vault("Treasury")
            transfer = await vault.transfer(**PAYMENT)
            await in_thread(lambda: (pipeline.sign(), pipeline.track()))
            assert (await transfer.speed_up(rise=50)).request_id != transfer.request_id
            await in_thread(lambda: (pipeline.sign(), pipeline.settle()))
            assert (
                (await transfer.wait(0)).state == (await quorate.transfer(transfer.id)).state == "Confirmed"
            )
            await (await vault.transfer(**PAYMENT | {"external_id": "inv-18"})).cancel()
            await in_thread(pipeline.track)
            assert [each.state for each in await vault.transfers()] == ["Cancelled", "Confirmed"]
            assert (await vault.balances(chain_id=1))[0].assets[1].asset == "USDC"

    async_to_sync(run)()
    for name in ("wait", "speed_up", "cancel"):
        blocking, awaited = (
            inspect.signature(getattr(each, name)) for each in (client.Transfer, client.AsyncTransfer)
        )
        assert blocking.parameters == awaited.parameters


@pytest.fixture
def lying(monkeypatch):
    """Make every response name another payment's external id."""
    wrap = TransferData.__init__
    monkeypatch.setattr(
        TransferData, "__init__", lambda self, answer: wrap(self, {**answer, "external_id": "other"})
    )


@pytest.mark.security
@pytest.mark.usefixtures("lying")
def test_a_replacement_signs_only_the_external_id_that_the_caller_gave(world, vault):
    created = vault.transfer(**PAYMENT)
    with pytest.raises(TransferPending) as pending:
        created.wait(0)
    fetched = world.client().transfer(created.id)

    def signed_id(replace, **arguments):
        with suppress(ApiError):
            replace(**arguments)
        return json.loads(world.seen[-1].content)["external_id"]

    for known in (created, pending.value.transfer, *vault.transfers(external_id="inv-17")):
        assert signed_id(known.speed_up) == "inv-17"
    for unknown in (fetched, *vault.transfers(), *vault.transfers(external_id=["other", "inv-17"])):
        assert signed_id(unknown.speed_up) is None
    assert signed_id(fetched.speed_up, external_id="inv-17") == "inv-17"
    assert signed_id(created.cancel().cancel) == "inv-17"


def test_a_transfer_names_its_group_outside_the_body_that_older_nodes_parse(world, vault, pipeline):
    transfer = vault.transfer(**PAYMENT)
    assert dict(world.seen[-1].url.params) == {"expected_group_id": str(world.coordinator.group.id)}
    assert json.loads(world.seen[-1].content).keys() == {*PAYMENT, "from"}
    assert verify_like_a_node(pipeline.newest_request()).is_complete
    pipeline.sign()
    pipeline.track()
    transfer.speed_up()
    assert verify_like_a_node(pipeline.newest_request()).is_complete


@pytest.mark.core
def test_a_bitcoin_account_receives_and_pays(world, bitcoin):
    vault = world.client().vault("Treasury", xpub=load_root(bitcoin.vault).encode())
    account = vault.bitcoin(NETWORK)
    own = account.allocate_address("c1")
    assert [own] == account.allocated_addresses(address=own.address)
    assert vault.address(NETWORK, own.index).address == own.address
    bitcoin.node.pay({own.address: BTC})
    bitcoin.mine()
    (deposit,) = account.deposits(external_id="c1")
    assert (account.deposit(deposit.deposit_id), deposit.amount, deposit.creditable) == (deposit, 1, True)
    assert [(each.address, each.balance) for each in account.address_balances()] == [(own.address, 1)]
    for other in (vault.bitcoin(), world.client()):
        with pytest.raises(client.QuorateError, match=deposit.deposit_id):
            other.deposit(deposit.deposit_id)
    with pytest.raises(TypeError, match="amount must be"):
        account.transfer(outputs=[{"to": PAYEE, "amount": 0.1}], external_id="a")
    assert "insufficient" in account.estimate(to=PAYEE, amount=2).refusal.error_message
    account.transfer(outputs=[{"to": PAYEE, "amount": Decimal("5E-1")}], external_id="a", fee_rate=2)
    bitcoin.sign()
    transfer = account.transfers(external_id="a")[0].speed_up(fee_rate="7.5", max_fee="0.001")
    assert verify_like_a_node(bitcoin.pipeline.newest_request()).external_id == "a"
    bitcoin.sign()
    bitcoin.mine()
    paid = transfer.wait(0)
    assert (paid.network, paid.to, paid.reason, vault.transfers()) == (NETWORK, PAYEE, "", [])
    assert account.balance().available == 1 - paid.amount - paid.fee_paid
    assert sum(each.balance for each in account.address_balances()) == account.balance().balance
    assert account.estimate_rescan(from_block=2) == account.rescan(from_block=2) == account.balance().rescan
    account.cancel_rescan()
    assert account.balance().rescan is None
    for name, method in inspect.getmembers(client.BitcoinAccount, inspect.isfunction)[1:]:
        awaited = getattr(client.AsyncBitcoinAccount, name)
        assert inspect.signature(method).parameters == inspect.signature(awaited).parameters

    async def compare():
        http = httpx2.AsyncClient(transport=httpx2.MockTransport(sync_to_async(world._answer)))
        async with client.AsyncQuorate("http://127.0.0.1", world.secret, public_key(), http=http) as quorate:
            other = (await quorate.vault("Treasury", xpub=False)).bitcoin(NETWORK)
            for name in ("allocated_addresses", "balance", "address_balances", "deposits"):
                assert await getattr(other, name)() == await sync_to_async(getattr(account, name))()
            assert (await other.transfer(to=PAYEE, amount="0.5", external_id="a")).id == paid.id

    async_to_sync(compare)()


def test_a_batch_that_was_found_by_the_id_of_an_output_can_be_cancelled(world, bitcoin):
    account = world.client().vault("Treasury").bitcoin(NETWORK)
    bitcoin.fund("1")
    account.transfer(outputs=[{"to": PAYEE, "amount": "0.5", "external_id": "row"}], external_id="batch")
    assert account.transfers(external_id="row")[0].cancel().state == "Cancelled"


def test_a_bitcoin_account_manages_its_coins(world, bitcoin):
    account = world.client().vault("Treasury").bitcoin(NETWORK)
    (frozen,) = bitcoin.fund("1")
    # The last coin is worth its own fee, but not a transaction.
    bitcoin.deposit(129, BTC // 1000)
    bitcoin.deposit(1, 600)
    account.freeze_coin(frozen, reason="Court order")
    (coin,) = account.coins(state="frozen")
    assert (coin.outpoint, coin.amount, coin.frozen_reason, len(account.coins())) == (
        frozen,
        1,
        "Court order",
        131,
    )
    assert (account.balance().frozen, account.balance().largest_payment) == (1, Decimal("0.06391188"))
    merged = account.consolidate(max_fee_rate=Decimal("2.5"), max_coins=3, external_id="tidy")
    assert verify_like_a_node(bitcoin.pipeline.newest_request()).external_id == "tidy"
    assert len(account.coins(state="reserved")) == 3
    merged.cancel()
    bitcoin.create(amount="0.0015", fee_rate="1")
    assert account.estimate(to=PAYEE, amount="all").coins_left == 64
    with pytest.raises(ValueError, match="at most 252 characters"):
        account.send_all(to=PAYEE, external_id="x" * 253)
    parts = account.send_all(to=PAYEE, external_id="cold")
    assert [each.external_id for each in parts] == ["cold", "cold:2"]
    assert verify_like_a_node(bitcoin.pipeline.newest_request()).external_id == "cold:2"

    async def repeat():
        http = httpx2.AsyncClient(transport=httpx2.MockTransport(sync_to_async(world._answer)))
        async with client.AsyncQuorate("http://127.0.0.1", world.secret, public_key(), http=http) as quorate:
            other = (await quorate.vault("Treasury")).bitcoin(NETWORK)
            assert [each.id for each in await other.send_all(to=PAYEE, external_id="cold")] == [
                each.id for each in parts
            ]
            await other.unfreeze_coin(frozen)
            assert [each.state for each in await other.coins(outpoint=frozen)] == ["available"]

    async_to_sync(repeat)()
