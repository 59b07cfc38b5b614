"""The JSON-RPC methods other than payments, the accepted forms of a call, and authentication."""

import json
from datetime import timedelta
from io import StringIO
from typing import Any

import pytest
from coincurve import PublicKey
from django.conf import LazySettings
from django.core.management import CommandError, call_command
from django.db.models import F

from chains.addresses import evm_checksum_address
from foundation.audit.sequencer import current_rows
from mpc.message_hash import hash_message
from quorate.rpc import rpc_keys
from quorate.rpc.models import RpcKey
from tests.chains.eip712_builders import encode_document, permit
from tests.quorate.rpc.conftest import VaultRpcClient, unknown_login
from tests.tss.request_helpers import overwrite_policy
from tests.tss.simulation import SYSTEM
from tss.models import TssRequest
from vaults import services


@pytest.mark.core
def test_batches_work_and_invalid_requests_get_the_matching_json_rpc_error(
    rpc_client: VaultRpcClient,
) -> None:
    replies = rpc_client.post(
        [{"id": 1, "method": "eth_chainId"}, {"id": "a", "method": "net_version", "params": []}]
    )
    assert [(each["id"], each["result"]) for each in replies.json] == [(1, "0x1"), ("a", "1")]
    assert rpc_client.ask("eth_getTransactionCount", "0x", "latest") == "0x0"
    for method in ("wallet_sendTransaction", "eth_sendRawTransaction", "admin_peers"):
        assert rpc_client.ask(method, {})[0] == -32601
    assert rpc_client.ask("eth_sendTransaction")[0] == -32602
    for body in (b"{", b"[]", b"7", b'{"method": 1}', b'{"method": "eth_call", "params": {}}'):
        assert rpc_client.post(body).json["error"]["code"] == -32600
    rpc_client.chain_id = 7
    assert rpc_client.ask("eth_blockNumber")[0] == 4901


@pytest.mark.core
def test_json_with_duplicate_keys_or_invalid_unicode_is_refused(rpc_client: VaultRpcClient) -> None:
    account = rpc_client.ask("eth_accounts")[0]
    for method, parameters, problem in (
        ("eth_sendTransaction", f'{{"to": "{account}", "value": 1, "value": 2}}', "'value' appears twice"),
        ("personal_sign", f'"\\ud800", "{account}"', "not valid JSON"),
        ("eth_getBalance", "NaN", "not valid JSON"),
        ("eth_getBalance", "1e999", "not valid JSON"),
    ):
        error = rpc_client.post(f'{{"method": "{method}", "params": [{parameters}]}}'.encode()).json["error"]
        assert (error["code"], problem in error["message"]) == (-32600, True)
    assert not TssRequest.objects.filter(type="Sign").exists()


def test_each_request_of_a_batch_counts_towards_the_rate_limit(
    rpc_client: VaultRpcClient, settings: LazySettings, isolated_rate_limits: None
) -> None:
    settings.QUORATE = settings.QUORATE | {"API_RATE": 1, "API_BURST": 2}
    replies = rpc_client.post([{"id": each, "method": "eth_chainId"} for each in range(4)]).json
    assert [each.get("result") for each in replies[:2]] == ["0x1", "0x1"]
    assert replies[3]["error"]["code"] == -32005


@pytest.mark.core
@pytest.mark.paired
def test_texts_and_typed_data_are_signed(rpc_client: VaultRpcClient) -> None:
    account = rpc_client.ask("eth_accounts")[0]
    assert rpc_client.ask("personal_sign", "0x4869", account)[0] == -32002
    rpc_client.decide()
    # The same by other programs: the address comes first, the text as it is.
    signature = bytes.fromhex(rpc_client.ask("eth_sign", account.lower(), "Hi")[2:])
    digest = hash_message("keccak256", b"\x19Ethereum Signed Message:\n2Hi")
    signer = PublicKey.from_signature_and_message(
        signature[:64] + bytes([signature[64] - 27]), digest, hasher=None
    )
    assert (
        evm_checksum_address(hash_message("keccak256", signer.format(compressed=False)[1:])[12:]) == account
    )
    document = json.loads(encode_document(permit()))
    for given in (document, json.dumps(document)):
        assert rpc_client.ask("eth_signTypedData_v4", account, given)[0] == -32002
    assert TssRequest.objects.filter(type="Sign").count() == 2


@pytest.mark.core
def test_r18_personal_sign_refuses_a_32_byte_hash(rpc_client: VaultRpcClient) -> None:
    """Programs for a Safe can have its owners sign the hash of a transaction so."""
    code, text = rpc_client.ask("personal_sign", "0x" + "5a" * 32, rpc_client.ask("eth_accounts")[0])
    assert (code, "eth_signTypedData_v4" in text) == (4100, True)
    assert not TssRequest.objects.filter(type="Sign").exists()


def test_an_rpc_key_works_only_for_its_vault_and_until_it_is_revoked(rpc_client: VaultRpcClient) -> None:
    other = services.create_vault(
        actor=SYSTEM, organisation=rpc_client.coordinator.organisation, name="Other", type="Org-Controlled"
    )
    strange = rpc_keys.create_key(actor=SYSTEM, vault=other, name="other")
    good = f"{rpc_client.key.key.id}:{rpc_client.key.secret}"
    call = {"id": 1, "method": "eth_accounts"}
    for login in (good + "0", unknown_login(rpc_client), f"{strange.key.id}:{strange.secret}", "x", "x:y"):
        assert rpc_client.post(call, login=login).json["error"]["code"] == 4100
    assert "result" in rpc_client.post(call, login=good).json
    rpc_keys.revoke_key(actor=SYSTEM, key=rpc_client.key.key)
    assert rpc_client.post(call, login=good).json["error"]["code"] == 4100


@pytest.mark.core
def test_r12_an_rpc_request_that_the_vault_policy_forbids_is_refused_and_audited(
    rpc_client: VaultRpcClient,
) -> None:
    overwrite_policy(rpc_client.coordinator, creators={"Sign": ["admin"]})
    code, text = rpc_client.ask("eth_sendTransaction", {"to": "0x" + "11" * 20})
    assert (code, "type Sign may be created by only these roles: admin" in text) == (4100, True)
    denied = current_rows().filter(act="api.denied").latest("pk")
    assert denied.actor == f"rpc_key:{rpc_client.key.key.id}"
    assert denied.subject == f"POST /rpc/{rpc_client.coordinator.vault.id}/1"


@pytest.mark.core
def test_the_rpc_command_adds_lists_and_revokes_keys(rpc_client: VaultRpcClient) -> None:
    def run(*arguments: str) -> dict[str, Any]:
        output = StringIO()
        call_command("rpc", *arguments, stdout=output)
        return json.loads(output.getvalue())

    vault = str(rpc_client.coordinator.vault.id)
    made = run("add", "--vault", vault, "--name", "cast", "--chain", "Chain 5")
    login, _, place = made["url"].removeprefix("http://").partition("@")
    assert login == made["token"]
    assert place == f"localhost:8700/rpc/{vault}/5"
    call = {"id": 1, "method": "eth_chainId"}
    assert "result" in rpc_client.post(call, login=login).json
    run("revoke", "--key", made["key"])
    assert "error" in rpc_client.post(call, login=login).json
    assert [(each["name"], each["revoked"]) for each in run("list")["keys"]] == [
        ("deploy script", False),
        ("cast", True),
    ]
    acts = current_rows().filter(subject=f"rpc_key:{made['key']}").values_list("act", flat=True)
    assert [*acts.order_by("sequence")] == ["rpc_key.granted", "rpc_key.revoked"]
    for arguments in (("add", "--vault", made["key"], "--name", "x"), ("revoke", "--key", "x")):
        with pytest.raises(CommandError, match="There is no"):
            run(*arguments)


def test_an_rpc_key_is_refused_once_it_expires_or_its_owner_is_disabled(rpc_client: VaultRpcClient) -> None:
    def member(name: str, role: str) -> Any:
        user = services.create_user(actor=SYSTEM, username=name, password="long enough for this test")
        return services.add_member(
            actor=SYSTEM, organisation=rpc_client.coordinator.organisation, user=user, role=role, name=name
        )

    def made(*options: str) -> dict[str, Any]:
        output = StringIO()
        call_command(
            "rpc",
            "add",
            "--vault",
            str(rpc_client.coordinator.vault.id),
            "--name",
            "x",
            *options,
            stdout=output,
        )
        return json.loads(output.getvalue())

    def refusal(key: dict[str, Any]) -> str:
        answer = rpc_client.post({"id": 1, "method": "eth_chainId"}, login=key["token"]).json
        return answer["error"]["message"] if "error" in answer else ""

    olga, _ = member("olga", "operator"), member("ada", "admin")
    hers, short, old = made("--owner", "olga"), made("--expires-days", "1"), made("--owner", "olga")
    RpcKey.objects.filter(pk=old["key"]).update(owner=None)  # as release 0.2.0 stored it
    assert (hers["owner"], hers["expires_at"], short["owner"]) == ("olga", None, "ada")
    assert [refusal(each) for each in (hers, short, old)] == ["", "", ""]
    call_command("access", "disable-user", "--username", "olga", stdout=StringIO())
    RpcKey.objects.filter(pk=short["key"]).update(expires_at=F("expires_at") - timedelta(days=1))
    assert "owner is disabled" in refusal(hers)
    assert "has expired" in refusal(short)
    assert refusal(old) == ""
    with pytest.raises(CommandError, match=f"{olga.name} is not an active member"):
        made("--owner", "olga")


def test_a_query_parameter_in_the_url_is_refused(rpc_client: VaultRpcClient) -> None:
    reply = rpc_client.post({"jsonrpc": "2.0", "id": 0, "method": "eth_chainId"}, query="chain=5")
    assert "no query parameters" in reply.json["error"]["message"]
