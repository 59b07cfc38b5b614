"""Tests of the verifier's own derivation of addresses from the anchor's root key (R3)."""

import json
from dataclasses import replace

import pytest

from chains.address_types import ADDRESS_TYPES
from mpc.base58 import b58encode
from mpc.bech32 import bech32
from mpc.hash160 import hash160
from mpc.xpub import COBO, ExtendedPublicKey, parse_path
from tests.verifier.sample_vault import vault
from verifier.quorate_verify import Fault, VerificationReport, addresses, check_address, extended_root, verify
from wire.address_list import AddressQuery, list_addresses


def request_text() -> str:
    return json.dumps(vault().documents["KeyGen"])


def root(curve: str) -> ExtendedPublicKey:
    (key,) = (each for each in vault().anchor().root_keys if each.curve == curve)
    return ExtendedPublicKey(curve, key.root_key, key.chain_code)


def child(path: str) -> ExtendedPublicKey:
    return root("secp256k1").derive(parse_path(path))


def fault_of(path: str, *, address: str | None = None, xpub: str | None = None) -> Fault | None:
    anchor = vault().anchor().encode().decode()
    _, fault = verify(request_text(), anchor, path=path, address=address, xpub=xpub)
    return fault


@pytest.mark.parametrize("path", ["m", "m/0", "m/84/0/2147483647"])
def test_r3_every_address_type_of_the_key_at_a_path_verifies(path: str) -> None:
    key = child(path)
    assert fault_of(path, xpub=key.encode()) is None
    for address in addresses(key.key).values():
        assert fault_of(path, address=address) is None


@pytest.mark.parametrize(
    ("chain", "prefix"),
    [*((chain, "") for chain in ADDRESS_TYPES if chain != "btc-regtest"), ("cosmos", "osmo")],
)
def test_r3_every_address_that_the_coordinator_lists_verifies(chain: str, prefix: str) -> None:
    for type in ADDRESS_TYPES[chain]:
        wanted = AddressQuery(chain=chain, type=type, prefix=prefix, first=3, count=1)
        (row,) = list_addresses([root("secp256k1"), root("ed25519")], wanted)["addresses"]
        assert fault_of(row["path"], address=row["address"]) is None, type


def test_a_cosmos_address_with_bitcoins_prefix_fails_verification() -> None:
    """No program of Bitcoin takes it: its checksum holds, and it has no witness version."""
    address = bech32("bc", hash160(child("m/0").key))
    assert fault_of("m/0", address=address) is not None
    assert fault_of("m/0", address=bech32("osmo", hash160(child("m/0").key))) is None


@pytest.mark.core
def test_an_ethereum_address_verifies_in_lowercase_but_not_with_a_wrong_checksum() -> None:
    address = addresses(child("m/0").key)["Ethereum"]
    assert fault_of("m/0", address=address.lower()) is None
    assert fault_of("m/0", address="0x" + address[2:].swapcase()) is not None


def test_uppercase_segwit_and_ethereum_addresses_verify_but_base58_ones_do_not() -> None:
    own = addresses(child("m/0").key)
    for kind, good in (("Bitcoin P2WPKH", True), ("Ethereum", True), ("Bitcoin P2PKH", False)):
        assert (fault_of("m/0", address=f" {own[kind].upper()}\n") is None) == good, kind


def test_r3_an_address_of_another_key_or_path_fails_verification() -> None:
    own = addresses(child("m/0").key)
    for path, address in (
        ("m/1", own["Bitcoin P2PKH"]),
        ("m", own["Ethereum"]),
        ("m/0", "1BgGZ9tcN4rm9KBzDn7KprQz87SZ26SAMH"),
        ("m/0", ""),
    ):
        fault = fault_of(path, address=address)
        assert fault is not None, (path, address)
        assert fault.what == "address"


def test_an_empty_address_fails_verification_against_an_ed25519_only_anchor() -> None:
    anchor = {"root_keys": vault().anchor().to_json()["root_keys"][1:]}
    with pytest.raises(Fault, match="does not belong to any of the trust anchor's keys"):
        check_address(anchor, "m", "", None, VerificationReport())


@pytest.mark.parametrize("at", [0, 2, 20, -1])
def test_r3_one_changed_character_of_an_address_fails_verification(at: int) -> None:
    for address in addresses(child("m/0").key).values():
        changed = list(address)
        changed[at] = "q" if changed[at] != "q" else "p"
        fault = fault_of("m/0", address="".join(changed))
        assert fault is not None
        assert fault.what == "address"


def test_r3_an_extended_public_key_of_another_path_fails_verification() -> None:
    for path, xpub in (("m", child("m/0")), ("m/0", child("m")), ("m/0", root("ed25519"))):
        fault = fault_of(path, xpub=xpub.encode())
        assert fault is not None
        assert fault.what == "xpub"
    # Nor does a key of one curve pass as one of the other.
    own = extended_root(vault().anchor().to_json()["root_keys"][0])
    assert fault_of("m", xpub=own.text()) is None
    assert fault_of("m", xpub=own.text("02e8de90")) is not None


@pytest.mark.parametrize("rule", ["", COBO])
def test_r3_ed25519_child_keys_verify_under_both_derivation_rules(rule: str) -> None:
    key = replace(root("ed25519"), rule=rule)
    for path in ("m", "m/44/501"):
        below = key.derive(parse_path(path))
        assert fault_of(path, xpub=below.encode()) is None
        assert fault_of(path, address=b58encode(below.key)) is None
    assert fault_of("m/44", xpub=below.encode()) is not None
    assert fault_of("m/44", address=b58encode(below.key)) is not None


def test_an_address_or_xpub_cannot_be_verified_without_an_anchor() -> None:
    for asked in ({"address": addresses(child("m").key)["Ethereum"]}, {"xpub": child("m").encode()}):
        _, fault = verify(request_text(), None, is_open=True, **asked)
        assert fault is not None
        assert fault.what == "address"
    assert verify(request_text(), None, is_open=True)[1] is None


def test_the_node_and_vault_options_are_refused_for_a_request() -> None:
    for known in ({"node_id": "quo"}, {"vault": "6e46d04f"}):
        _, fault = verify(request_text(), vault().anchor().encode().decode(), **known)
        assert fault is not None
        assert fault.what == "node, vault"
