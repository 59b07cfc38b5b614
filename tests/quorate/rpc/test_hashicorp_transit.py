"""The HashiCorp Vault transit API, through which Solana signers request signatures from a vault."""

import json
from base64 import b64decode, b64encode
from typing import Any

import pytest
from nacl.signing import VerifyKey

from quorate.rpc import rpc_keys
from tests.chains.test_solana import LASTING, TRANSFER
from tests.quorate.rpc.conftest import Tool
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Reply, SignedCall, send
from tss.models import TssRequest
from vaults import services


def call(tool: Tool, method: str, place: str, body: Any = None, token: str | None = None) -> Reply:
    headers = {"X-Vault-Token": tool.key.token if token is None else token}
    content = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
    return send(SignedCall(method, f"/v1/transit/{place}", "", content, headers))


def sign(tool: Tool, message: bytes, number: str = "") -> str:
    """The signature, or why there is none yet."""
    place, body = f"sign/{tool.site.vault.id}{number}", {"input": b64encode(message).decode()}
    reply = call(tool, "POST", place, body)
    if reply.status == 200:
        return str(reply.json["data"]["signature"])
    assert reply.status == 403
    (error,) = reply.json["errors"]
    return str(error)


def test_it_signs_once_people_have_decided(tool: Tool) -> None:
    place = f"keys/{tool.site.vault.id}.3"
    described = call(tool, "GET", place).json["data"]
    assert (described["type"], described["supports_signing"]) == ("ed25519", True)
    for _ in range(2):
        told = sign(tool, LASTING, ".3")
        assert "stays good until it is sent" in told
        assert "run the same command again; it pays once" in told
    assert TssRequest.objects.filter(type="Sign").count() == 1
    tool.decide()
    vault, version, signature = sign(tool, LASTING, ".3").split(":")
    assert (vault, version) == ("vault", "v1")
    public = described["keys"][str(described["latest_version"])]["public_key"]
    VerifyKey(b64decode(public)).verify(LASTING, b64decode(signature))


def test_it_says_what_will_have_lapsed_and_who_said_no(tool: Tool) -> None:
    told = sign(tool, TRANSFER)
    assert "will have lapsed by the time people have decided. A durable nonce" in told
    assert "the same command" not in told
    tool.decide("reject")
    assert sign(tool, TRANSFER).startswith("User denied")
    assert "nobody could read" in sign(tool, b"d" * 32)


def test_what_is_refused(tool: Tool) -> None:
    vault = tool.site.vault
    other = services.create_vault(
        actor=SYSTEM, organisation=tool.site.organisation, name="Other", type="Org-Controlled"
    )
    strange = rpc_keys.make_key(actor=SYSTEM, vault=other, name="other")
    place, good = f"sign/{vault.id}", {"input": b64encode(TRANSFER).decode()}
    for token in ("", "x", tool.key.token + "0", strange.token):
        assert call(tool, "POST", place, good, token).status == 403
    for named in ("treasury", f"{vault.id}.x", "a" * 36):
        assert "the vault's id" in call(tool, "POST", f"sign/{named}", good).json["errors"][0]
    assert "no key" in call(tool, "GET", f"keys/{other.id}", token=strange.token).json["errors"][0]
    for body in (b"{", [], {}, {"input": "?"}, {"input": 7}, good | {"prehashed": True}):
        assert call(tool, "POST", place, body).status == 400
    assert call(tool, "GET", place).status == 405
    assert not TssRequest.objects.filter(type="Sign").exists()
    assert call(tool, "POST", f"{place}/sha2-256", good | {"prehashed": False}).status == 403
    assert TssRequest.objects.filter(type="Sign").exists()


@pytest.mark.parametrize("setting", [{"API_RATE": 1, "API_BURST": 1}])
def test_calls_are_counted(tool: Tool, settings: Any, own_rates: None, setting: dict[str, int]) -> None:
    settings.QUORATE = settings.QUORATE | setting
    place = f"keys/{tool.site.vault.id}"
    assert [call(tool, "GET", place).status for _ in range(3)][::2] == [200, 429]
