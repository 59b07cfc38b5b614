"""Tests of external ids: a request that the client signs and the coordinator forwards passes a node's
verification (R35).
"""

import uuid

import pytest

from client import ApiError, steps
from mpc.xpub import ExtendedPublicKey
from tests.chains.decoders.solana_samples import TRANSFER
from tests.chains.eip712_builders import encode_document, permit
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.client.payments import PAYMENT
from tests.tss.simulation import SYSTEM
from tss import proofs
from tss.documents import parse_intent
from vaults import representation, services
from vaults.scopes import ALL_SCOPES
from wire.signing.signed_request import verify


def verify_forwarded_request(world, request):
    shown = proofs.build_documents(world.row(request))
    return (
        verify(shown["signed_request"], parse_intent(shown["intent"])) if "signed_request" in shown else None
    )


@pytest.mark.paired
def test_every_kind_of_request_has_a_verified_requester(world):
    vault = world.client().vault("Treasury")
    kinds = [
        {"evm": [PAYMENT, PAYMENT | {"nonce": 1}]},
        {"typed": encode_document(permit()).decode()},
        {"text": "I agree"},
    ]
    kinds.append({"solana": TRANSFER, "note": "cafe\u0301", "group": str(world.coordinator.group.id)})
    assert len({verify_forwarded_request(world, vault.sign(**each)).external_id for each in kinds}) == len(
        kinds
    )

    xpub = world.coordinator.vault.root_keys.get(curve="SECP256K1").root_extended_public_key
    outputs = [(10**7, PAYEE), Coin(10**7, place="1/0")]
    psbt = payment(ExtendedPublicKey.parse(xpub, "secp256k1"), [Coin(2 * 10**7 + 1000)], outputs)
    # The coordinator and the nodes find the paths that this PSBT leaves out.
    psbt.inputs[0].bip32_derivations.clear()
    first = vault.sign(psbt=psbt.serialize(), idempotency_key="inv-17")
    world.decide(first)
    original, bump = verify_forwarded_request(world, first), verify_forwarded_request(world, first.replace())
    assert (bump.external_id, bump.payments_hash) == ("inv-17", original.payments_hash)


def test_an_idempotency_key_cannot_be_used_for_another_payment(world):
    vault = world.client().vault("Treasury")
    first = vault.sign(evm=PAYMENT, idempotency_key="inv-17")
    assert vault.sign(evm=PAYMENT, idempotency_key="inv-17").id == first.id
    with pytest.raises(ApiError, match="12009"):
        vault.sign(evm=PAYMENT | {"nonce": 1}, idempotency_key="inv-17")


@pytest.mark.paired
def test_only_the_same_key_with_the_same_external_id_is_the_requester_of_a_replacement(world):
    client = world.client()
    vault = client.vault("Treasury")
    first = vault.sign(evm=PAYMENT, idempotency_key="inv-17")
    world.decide(first)
    with pytest.raises(ApiError, match=r"same as the external_id of the replaced request \(inv-17\)"):
        client.post(f"/requests/{first.id}/replace", {"external_id": "inv-18"})
    for bad in ("x" * 256, "é", 17):
        with pytest.raises(ApiError, match="external_id"):
            client.post(f"/vaults/{vault.id}/requests", {"type": "Sign", "external_id": bad})
    other = services.generate_api_key(
        actor=SYSTEM, organisation=world.coordinator.organisation, name="other", scopes=ALL_SCOPES
    )
    replacement = world.client(key=other.secret).request(first.id).replace(external_id="inv-17")
    assert (replacement.external_id, verify_forwarded_request(world, replacement)) == ("inv-17", None)


@pytest.mark.security
@pytest.mark.paired
def test_a_replacement_signs_what_the_client_sent_and_not_what_the_coordinator_returned(world):
    first = world.client().vault("Treasury").sign(evm=PAYMENT, idempotency_key="inv-17")
    world.decide(first)
    paid = first.wait(0)
    paid.answer = {**paid.answer, "external_id": "other"}
    cancellation = paid.replace(call_off=True)
    world.decide(cancellation)
    with pytest.raises(ApiError, match="replaces_hash: must be the SHA-256"):
        cancellation.replace(replaces_hash=first.origin.content_hash)
    with pytest.raises(ApiError, match="replaces_hash: must be 64 hex digits"):
        cancellation.replace(replaces_hash="1")
    for request in (first, cancellation, bump := cancellation.wait(0).replace()):
        verified = verify_forwarded_request(world, request)
        assert (verified.external_id, verified.is_complete) == ("inv-17", True)
    world.decide(bump)
    assert verify_forwarded_request(world, world.client().request(bump.id).replace()) is None


def test_a_repeated_external_id_keeps_its_signing_group_and_a_new_id_uses_the_current_one(world, monkeypatch):
    vault, group, other = world.client().vault("Treasury"), str(world.coordinator.group.id), str(uuid.uuid4())
    first = vault.sign(text="I agree", idempotency_key="a")
    serialize = representation.vault_with_signing_group
    monkeypatch.setattr(
        representation, "vault_with_signing_group", lambda row: serialize(row) | {"signing_group_id": other}
    )
    monkeypatch.setattr(steps, "_GROUP_MAX_AGE_S", -1.0)

    def expected_group(vault, key):
        request = vault.sign(text="I agree", idempotency_key=key)
        return world.seen[-1].url.params.get("expected_group_id"), request.id == first.id

    assert expected_group(vault, "a") == (group, True)
    assert expected_group(vault, "b") == (other, False)
    # After a restart, the key still finds its request.
    assert expected_group(world.client().vault("Treasury"), "a") == (other, True)
    monkeypatch.setattr(representation, "vault_with_signing_group", representation.vault)
    assert expected_group(world.client().vault("Treasury"), "a") == (None, True)
