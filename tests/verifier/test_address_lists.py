"""Tests of verifying an address list, as a payer does, against a known holder's node or an anchor (R3)."""

import base64
import json
from dataclasses import replace
from typing import Any

import pytest

from chains.address_types import ADDRESS_TYPES
from mpc.certificate import Certificate
from mpc.xpub import ExtendedPublicKey
from tests.verifier.documents import another_vault, signed_by_all
from tests.verifier.sample_vault import Document, b64, node_id, vault
from tests.wire.builders import VAULT
from verifier.quorate_verify import Fault, VerificationReport, base58, extended_root, parse_path, verify
from wire.address_list import AddressQuery, list_addresses

ALICE = node_id("alice")


def address_list_response(chain: str = "eth", type: str = "", **changes: Any) -> Document:
    """Return an address list as the coordinator's response has it."""
    roots = [ExtendedPublicKey(key.curve, key.root_key, key.chain_code) for key in vault().keys]
    held = next(each for each in vault().groups.values() if each.roster.role == "main")
    attested = {"certificate": b64(held.certificate), "manifest": held.roster.encode().decode()}
    found = list_addresses(roots, AddressQuery(chain=chain, type=type, first=3, count=1))
    return {**found, "attested": attested, **changes}


def check(
    document: Document, *, anchor: str | None = None, node: str | None = ALICE
) -> tuple[VerificationReport, Fault | None]:
    return verify(json.dumps(document), anchor, node_id=node)


def fault_of(document: Document, **known: Any) -> str:
    _, fault = check(document, **known)
    assert fault is not None
    return str(fault)


@pytest.mark.parametrize(
    ("chain", "type"), [(chain, type) for chain in ADDRESS_TYPES for type in ADDRESS_TYPES[chain]]
)
def test_r3_an_address_list_verifies_against_one_known_holders_node_id(chain: str, type: str) -> None:
    document = address_list_response(chain, type)
    if chain == "btc-regtest":
        assert "must be one of" in fault_of(document)
        return
    report, fault = check(document)
    assert fault is None, fault
    assert document["addresses"][0]["address"] in dict(report.passed).values()


def test_r3_a_changed_address_path_or_descriptor_fails_verification() -> None:
    document = address_list_response("btc")
    (row,) = document["addresses"]
    stranger = {**row, "address": "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"}
    assert "does not belong to this key" in fault_of(document | {"addresses": [stranger]})
    moved = {**row, "path": "m/84/0/0/0/4"}
    assert "does not belong to this key" in fault_of(document | {"addresses": [moved]})
    watched = [each.replace("/84/", "/85/") for each in document["descriptors"]]
    assert "descriptors" in fault_of(document | {"descriptors": watched})
    # There are none where nothing is listed, and none of a kind that has none.
    assert check(document | {"addresses": [], "descriptors": []})[1] is None
    for changes in ({"addresses": []}, {"type": "p2sh"}):
        assert "descriptors" in fault_of(document | changes)


def test_r3_an_address_of_another_chain_fails_verification() -> None:
    """Who sends coins to one of the same key on another chain may never see them again."""
    eth, btc, sol = (address_list_response(chain)["addresses"][0] for chain in ("eth", "btc", "sol"))
    root = next(each for each in vault().anchor().to_json()["root_keys"] if each["curve"] == "secp256k1")
    below = extended_root(root).descend(parse_path(sol["path"]))
    disguised = {"path": sol["path"], "address": base58(below.key[1:])}
    for chain, row in (("btc", eth), ("eth", btc), ("eth", sol), ("sol", eth), ("sol", disguised)):
        assert "does not belong to this key" in fault_of(
            address_list_response(chain, addresses=[row], descriptors=[])
        ), (chain, row)


def test_r3_a_key_that_the_known_node_has_not_signed_fails_verification() -> None:
    """The coordinator shows a key of its own, with everything in order."""
    assert f"{node_id('carol')} is not a holder" in fault_of(address_list_response(), node=node_id("carol"))
    other = another_vault().groups[vault().anchor().main_group_id]
    attested = {"certificate": b64(other.certificate), "manifest": other.roster.encode().decode()}
    assert "does not belong to this key" in fault_of(address_list_response(attested=attested))
    ours = address_list_response()["attested"]
    assert "manifest_hash" in fault_of(
        address_list_response(attested=ours | {"manifest": attested["manifest"]})
    )


def test_r3_r25_a_certificate_with_a_bad_signature_or_a_non_vault_domain_fails_verification() -> None:
    attested = address_list_response()["attested"]
    certificate = bytearray(base64.b64decode(attested["certificate"]))
    certificate[-1] ^= 1
    unsigned = base64.b64encode(certificate).decode()
    assert "is not a valid signature by" in fault_of(
        address_list_response(attested=attested | {"certificate": unsigned})
    )
    statement = Certificate.parse(base64.b64decode(attested["certificate"])).statement
    local = signed_by_all(replace(statement, context=replace(statement.context, domain="local")))
    assert "is not the domain of a vault" in fault_of(
        address_list_response(attested=attested | {"certificate": b64(local)})
    )


def test_r3_a_list_of_another_vault_fails_verification_if_the_vault_id_is_given() -> None:
    """The coordinator could show one with the same name."""
    report, fault = check(address_list_response())
    assert fault is None
    assert [VAULT in note for note in report.notes] == [True]
    text = json.dumps(address_list_response())
    assert verify(text, None, node_id=ALICE, vault=VAULT)[0].notes == []
    _, fault = verify(text, None, node_id=ALICE, vault=VAULT[::-1])
    assert str(fault) == f"vault: the addresses belong to vault {VAULT}"


def test_r3_an_address_list_verifies_only_against_its_own_trust_anchor() -> None:
    anchor = vault().anchor().encode().decode()
    plain = address_list_response()
    del plain["attested"]
    assert check(plain, anchor=anchor, node=None)[1] is None
    assert check(address_list_response(), anchor=anchor)[1] is None
    assert "request it with attest=1" in fault_of(plain)
    assert "cannot be verified without --anchor, or --node" in fault_of(address_list_response(), node=None)
    other = another_vault().anchor().encode().decode()
    assert "for a different key than the trust anchor" in fault_of(address_list_response(), anchor=other)
    elsewhere = replace(vault().anchor(), vault_id="another").encode().decode()
    assert "vault_id: does not match the trust anchor" in fault_of(address_list_response(), anchor=elsewhere)
    for attested in ({}, None, address_list_response()["attested"] | {"more": ""}):
        assert fault_of(address_list_response(attested=attested)).startswith("list.attested")
