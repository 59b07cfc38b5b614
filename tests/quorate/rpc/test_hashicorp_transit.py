"""The HashiCorp Vault transit API, through which Solana signers request signatures from a vault."""

from base64 import b64decode, b64encode
from typing import Any

import pytest
from nacl.signing import VerifyKey

from quorate.rpc import rpc_keys
from tests.chains.decoders.solana_samples import LASTING, TRANSFER
from tests.quorate.rpc.conftest import VaultRpcClient
from tests.quorate.rpc.transit_client import call_transit
from tests.tss.simulation import SYSTEM
from tss.models import TssRequest
from vaults import services


def sign(tool: VaultRpcClient, message: bytes, number: str = "") -> str:
    """The signature, or why there is none yet."""
    place, body = f"sign/{tool.coordinator.vault.id}{number}", {"input": b64encode(message).decode()}
    reply = call_transit(tool, "POST", place, body)
    if reply.status == 200:
        return str(reply.json["data"]["signature"])
    assert reply.status == 403
    (error,) = reply.json["errors"]
    return str(error)


@pytest.mark.core
def test_a_repeated_sign_request_returns_the_signature_after_approval(rpc_client: VaultRpcClient) -> None:
    place = f"keys/{rpc_client.coordinator.vault.id}.3"
    described = call_transit(rpc_client, "GET", place).json["data"]
    assert (described["type"], described["supports_signing"]) == ("ed25519", True)
    for _ in range(2):
        told = sign(rpc_client, LASTING, ".3")
        assert "stays valid until it is broadcast" in told
        assert "send the same request again within a day" in told
    assert TssRequest.objects.filter(type="Sign").count() == 1
    rpc_client.decide()
    vault, version, signature = sign(rpc_client, LASTING, ".3").split(":")
    assert (vault, version) == ("vault", "v1")
    public = described["keys"][str(described["latest_version"])]["public_key"]
    VerifyKey(b64decode(public)).verify(LASTING, b64decode(signature))


@pytest.mark.core
def test_sign_errors_explain_blockhash_expiry_rejection_and_blind_signing(rpc_client: VaultRpcClient) -> None:
    told = sign(rpc_client, TRANSFER)
    assert "will probably expire before people have approved it. A durable nonce" in told
    assert "the same request" not in told
    rpc_client.decide("reject")
    assert sign(rpc_client, TRANSFER).startswith("User denied")
    assert "Blind signing is not allowed" in sign(rpc_client, b"d" * 32)


@pytest.mark.core
def test_a_wrong_token_key_name_body_or_method_is_refused(rpc_client: VaultRpcClient) -> None:
    vault = rpc_client.coordinator.vault
    other = services.create_vault(
        actor=SYSTEM, organisation=rpc_client.coordinator.organisation, name="Other", type="Org-Controlled"
    )
    strange = rpc_keys.create_key(actor=SYSTEM, vault=other, name="other")
    place, good = f"sign/{vault.id}", {"input": b64encode(TRANSFER).decode()}
    for token in ("", "x", rpc_client.key.token + "0", strange.token):
        assert call_transit(rpc_client, "POST", place, good, token).status == 403
    for named in ("treasury", f"{vault.id}.x", "a" * 36):
        assert "the vault's id" in call_transit(rpc_client, "POST", f"sign/{named}", good).json["errors"][0]
    assert (
        "has no ed25519 key"
        in call_transit(rpc_client, "GET", f"keys/{other.id}", token=strange.token).json["errors"][0]
    )
    for body in (b"{", [], {}, {"input": "?"}, {"input": 7}, good | {"prehashed": True}):
        assert call_transit(rpc_client, "POST", place, body).status == 400
    assert call_transit(rpc_client, "GET", place).status == 405
    assert not TssRequest.objects.filter(type="Sign").exists()
    assert call_transit(rpc_client, "POST", f"{place}/sha2-256", good | {"prehashed": False}).status == 403
    assert TssRequest.objects.filter(type="Sign").exists()


@pytest.mark.parametrize("setting", [{"API_RATE": 1, "API_BURST": 1}])
def test_transit_requests_above_the_rate_limit_get_429(
    rpc_client: VaultRpcClient, settings: Any, isolated_rate_limits: None, setting: dict[str, int]
) -> None:
    settings.QUORATE = settings.QUORATE | setting
    place = f"keys/{rpc_client.coordinator.vault.id}"
    assert [call_transit(rpc_client, "GET", place).status for _ in range(3)][::2] == [200, 429]


def test_put_signs_like_post(rpc_client: VaultRpcClient) -> None:
    """HashiCorp's Go client and `vault write` send PUT."""
    vault_id, body = rpc_client.coordinator.vault.id, {"input": b64encode(LASTING).decode()}
    assert call_transit(rpc_client, "PUT", f"sign/{vault_id}", body).status == 403
    rpc_client.decide()
    for version in (1, "1"):
        reply = call_transit(rpc_client, "PUT", f"sign/{vault_id}/sha2-256", body | {"key_version": version})
        assert reply.json["data"]["signature"] == sign(rpc_client, LASTING)
    assert call_transit(rpc_client, "PUT", f"sign/{vault_id}", body | {"key_version": 2}).status == 400
    assert call_transit(rpc_client, "DELETE", f"sign/{vault_id}").status == 405
