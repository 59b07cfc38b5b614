"""Tests of the Python client, from key generation to signature, and of the errors that it raises."""

import asyncio
import inspect
from typing import Any

import httpx2
import pytest

import client
from chains.decoders.ethereum import EvmTransaction
from client import ApiError, Cancelled, NotVerified, QuorateError, Rejected, StillWaiting, Unreachable
from client.endpoint import ApiEndpoint
from mpc.signing import Signature
from tests.chains.decoders.solana_samples import LASTING, TRANSFER
from tests.chains.eip712_builders import encode_document, permit
from tests.client.conftest import ClientWorld
from tests.client.payments import PAYMENT
from tss.models import TssRequest
from vaults import services


def lose_response(forward: Any) -> httpx2.Response:
    """Let the coordinator handle the request, and then break the connection."""
    forward()
    raise httpx2.ReadError("gone")


def bad_gateway(forward: Any) -> httpx2.Response:
    return httpx2.Response(502, content=b"<html>")


def service_unavailable(forward: Any) -> httpx2.Response:
    return httpx2.Response(503, content=b"")


@pytest.mark.core
@pytest.mark.paired
def test_a_payment_is_signed_once_despite_lost_responses_and_gateway_errors(world: ClientWorld) -> None:
    vault = world.client().vault("Treasury")
    world.faults += [lose_response, bad_gateway, lose_response, service_unavailable]
    request = vault.sign(evm=PAYMENT, note="Invoice 17")
    assert TssRequest.objects.filter(type="Sign").count() == 1
    assert request.url.endswith(f"/{request.id}/")
    world.decide(request)
    signed = request.wait()
    assert (signed.state, signed.answer["description"]) == ("Succeeded", "Invoice 17")
    (made,) = signed.signatures
    asked = EvmTransaction.parse(bytes.fromhex(_unsigned(PAYMENT)))
    assert signed.transaction == asked.signed(Signature(made.signature, b"", made.recovery_id))


def _unsigned(payment: dict[str, Any]) -> str:
    return client.payloads.sign_request({"evm": payment})["sign"]["payloads"][0]["data"]


@pytest.mark.parametrize(
    "wanted",
    [
        {"typed": encode_document(permit()).decode()},
        {"text": "I agree"},
        {"evm": [PAYMENT, PAYMENT | {"nonce": 1}]},
        {"evm": PAYMENT, "path": "m/44/60/0/0/3", "idempotency_key": "inv-17"},
    ],
    ids=["typed", "text", "two", "named"],
)
def test_sign_accepts_each_payload_kind_and_reuses_a_request_only_by_idempotency_key(
    world: ClientWorld, wanted: dict[str, Any]
) -> None:
    vault = world.client().vault(str(world.coordinator.vault.id))
    first, second = (vault.sign(**wanted) for _ in range(2))
    assert first.state == "AwaitingApproval"
    assert (first.id == second.id) == ("idempotency_key" in wanted)


@pytest.mark.core
def test_wait_raises_a_distinct_error_for_a_pending_rejected_or_cancelled_request(world: ClientWorld) -> None:
    vault = world.client().vault("Treasury")
    request = vault.sign(text="I agree")
    with pytest.raises(StillWaiting, match="is waiting for approval from Holder A") as waiting:
        request.wait(timeout=0)
    assert request.url in str(waiting.value)
    world.coordinator.signers[0].decide(world.row(request), "reject")
    with pytest.raises(Rejected) as rejected:
        waiting.value.request.wait()
    assert rejected.value.request.state == "Rejected"
    with pytest.raises(Cancelled):
        vault.sign(text="I agree").cancel().wait()


def test_a_solana_request_warns_that_its_recent_blockhash_may_expire_before_approval(
    world: ClientWorld,
) -> None:
    vault = world.client().vault("Treasury")
    (note,) = vault.sign(solana=LASTING).notes
    assert "stays valid until it is broadcast" in note
    request = vault.sign(solana=TRANSFER.hex())
    assert "recent blockhash" in request.notes[0]
    with pytest.raises(StillWaiting, match="will probably expire before people have approved it"):
        request.wait(timeout=0)


def test_client_errors_name_the_cause_or_the_remedy(world: ClientWorld) -> None:
    quorate = world.client()
    with pytest.raises(QuorateError, match=r"No vaults are named Tresaury\. Use the vault's id"):
        quorate.vault("Tresaury")
    with pytest.raises(ApiError, match="Check the id") as missing:
        quorate.request("1")
    assert (missing.value.status, missing.value.code) == (404, 2028)
    with pytest.raises(ApiError, match="an API key that is valid"):
        world.client(key="11" * 32).get("/wallets/mpc/vaults", vault_type="Org-Controlled")
    with pytest.raises(NotVerified, match="response_key"):
        world.client(response_key="11" * 32).vault("Treasury")
    world.faults += [bad_gateway] * 5
    with pytest.raises(Unreachable, match="responded with HTTP 502"):
        quorate.vault("Treasury")
    with pytest.raises(TypeError, match="maxFeePerGas, chainId"):
        quorate.vault("Treasury").sign(evm={"nonce": 0, "gas": 1, "maxPriorityFeePerGas": 1})


def test_a_vault_is_found_on_any_page(world: ClientWorld) -> None:
    coordinator = world.coordinator
    for number in range(60):
        services.create_vault(
            actor=coordinator.actor,
            organisation=coordinator.organisation,
            name=f"Vault {number}",
            type="Org-Controlled",
        )
    assert {world.client().vault(f"Vault {number}").name for number in (0, 59)} == {"Vault 0", "Vault 59"}


def test_the_sync_and_async_clients_have_the_same_methods_and_parameters() -> None:
    """But for what libraries call without `await`."""
    for one in (client.Quorate, client.Vault, client.Request):
        other = getattr(client, f"Async{one.__name__}")
        public = {name for name in vars(one) if not name.startswith("_")}
        assert public - set(vars(other)) == (
            {"eth_account", "solana_signer"} if one is client.Vault else set()
        )
        for name in public & set(vars(other)):
            mine, theirs = (inspect.signature(getattr(each, name)).parameters for each in (one, other))
            assert [*map(str, mine.values())] == [*map(str, theirs.values())], name


@pytest.mark.paired
def test_signed_asks_the_coordinator_to_wait_and_polls_if_it_does_not(world: ClientWorld) -> None:
    vault = world.client().vault("Treasury")

    def decided(forward: Any) -> httpx2.Response:
        world.decide(TssRequest.objects.get(type="Sign"))
        return forward()

    world.faults += [lambda forward: forward(), decided]
    world.seen.clear()
    assert vault.signed(text="I agree", timeout=7.9).signature
    made, read = world.seen
    assert (made.method, made.headers["Prefer"], read.method) == ("POST", "wait=7", "GET")
    assert read.headers["Prefer"].startswith("wait=")
    # A client of one's own gives up after 5 s.
    assert made.extensions["timeout"] == {"connect": 5, "read": 5 + 7, "write": 5, "pool": 5}
    with pytest.raises(StillWaiting):
        vault.signed(text="I agree", timeout=0)


def test_a_long_poll_that_a_proxy_cuts_off_is_retried_without_the_prefer_header(world: ClientWorld) -> None:
    request = world.client().vault("Treasury").sign(text="I agree").cancel()
    world.faults.append(bad_gateway)
    world.seen.clear()
    with pytest.raises(Cancelled):
        request.wait()
    assert ["Prefer" in each.headers for each in world.seen[:2]] == [True, False]


def test_the_async_client_can_hold_more_than_100_requests_open_at_once() -> None:
    async def run(count: int) -> None:
        all_there = asyncio.Barrier(count)

        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.readuntil(b"\r\n\r\n")
            await all_there.wait()
            writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")
            writer.close()

        async with await asyncio.start_server(answer, "127.0.0.1", backlog=count) as server:
            url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            async with httpx2.AsyncClient(**ApiEndpoint(url, "11" * 32, "22" * 32).options()) as http:
                await asyncio.gather(*(http.get(url) for _ in range(count)))

    asyncio.run(asyncio.wait_for(run(101), 20))
