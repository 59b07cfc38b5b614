"""The recovery script knows every address that a vault gives out, and its keys suit other wallets."""

import json

import pytest
from embit.descriptor import Descriptor
from embit.descriptor.checksum import add_checksum
from embit.ec import PrivateKey

from chains.address_types import ADDRESS_TYPES
from chains.bitcoin.transfers import LAST_INDEX
from mpc.xpub import ExtendedPublicKey
from verifier import quorate_recover as recover
from wire.address_list import AddressQuery, list_addresses
from wire.signing.own_addresses import FIRST_CUSTOMER_INDEX

ROOTS = [recover.PrivateKey(curve, 7**80, bytes(32)) for curve in ("secp256k1", "ed25519")]
KINDS = [
    (chain, kind, "") for chain in ADDRESS_TYPES if chain != "btc-regtest" for kind in ADDRESS_TYPES[chain]
]


def given_out(**query):
    roots = [ExtendedPublicKey(x.curve, recover.public_point(x.curve, x.secret), x.chain_code) for x in ROOTS]
    return list_addresses(roots, AddressQuery(count=1, **query))["addresses"][0]


@pytest.mark.parametrize(("chain", "kind", "prefix"), [*KINDS, ("cosmos", "", "osmo")])
def test_every_kind_of_address_is_found_at_its_path(chain, kind, prefix):
    row = given_out(chain=chain, type=kind, prefix=prefix, first=2)
    heading, texts = recover.find_address_key(ROOTS, row["address"], 2)
    assert {"path": heading.split()[-1], "address": texts["address"]} == row
    assert recover.find_address_key(ROOTS, row["address"], 1) is None


def test_customers_begin_where_the_coordinator_puts_them():
    [(_, texts)] = recover.list_address_keys(ROOTS, 0, 1)
    assert texts["address"] == given_out(chain="eth", first=FIRST_CUSTOMER_INDEX)["address"]


def test_another_wallet_imports_the_bitcoin_descriptors_and_keys():
    accounts = [texts for _, texts in recover.list_address_keys(ROOTS, 1, 0) if "change descriptor" in texts]
    for kind, texts in zip(ADDRESS_TYPES["btc"], accounts, strict=True):
        assert all(add_checksum(text.partition("#")[0]) == text for text in texts.values())
        receiving, change = (Descriptor.from_string(text).derive(1) for text in texts.values())
        assert receiving.address() == given_out(chain="btc", type=kind, first=1)["address"]
        _, found = recover.find_address_key(ROOTS, change.address(), 1)
        assert PrivateKey.from_wif(found["key to import (WIF)"]).secret == change.keys[0].private_key.secret


@pytest.mark.core
@pytest.mark.parametrize(
    "options",
    [
        ("--find", "0x12"),
        ("--search", "5"),
        ("--customers", "-1"),
        ("--testnet",),
        ("--last-index", "5"),
        ("--core", "--last-index", "1000000"),
    ],
)
def test_an_unusable_option_is_refused_before_any_file_is_read(options):
    with pytest.raises(SystemExit, match="2"):
        recover.main(["reveal", "missing", *options])


def test_only_the_addresses_of_customers_are_labelled_as_such():
    headings = [heading for heading, _ in recover.list_address_keys(ROOTS, 1, 1) if "Ethereum" in heading]
    assert headings == ["Ethereum m/44/60/0/0/0", f"Ethereum (customer) m/44/60/0/0/{FIRST_CUSTOMER_INDEX}"]


@pytest.mark.parametrize("private", [False, True])
def test_the_import_for_bitcoin_core_reaches_the_last_customer(private):
    [(_, texts)] = recover.list_core_imports(ROOTS, private=private)
    imports = json.loads(texts["importdescriptors"])
    assert [each["range"] for each in imports] == [[0, LAST_INDEX], *[[0, 9999]] * 7]
    descriptors = [Descriptor.from_string(each["desc"]) for each in imports]
    assert {each.keys[0].is_private for each in descriptors} == {private}
    assert descriptors[0].derive(LAST_INDEX).address() == given_out(chain="btc", first=LAST_INDEX)["address"]


@pytest.mark.core
def test_a_regtest_address_is_found():
    row = given_out(chain="btc-regtest", first=2)
    assert recover.find_address_key(ROOTS, row["address"], 2)[0].endswith(row["path"])
