"""Tests of a vault's addresses and output descriptors, against published values and an independent
library.
"""

from typing import Any

import pytest
from embit.bip32 import HDKey
from embit.descriptor import Descriptor
from embit.networks import NETWORKS
from nacl.signing import SigningKey

from chains.address_types import ADDRESS_TYPES
from chains.bitcoin.descriptors import electrum_xpub, with_checksum
from mpc.base58 import b58encode
from mpc.curves import ED25519
from mpc.xpub import COBO, ExtendedPublicKey, parse_path
from signers import hd_keys
from tests.chains.bitcoin.psbt_samples import ROOT
from wire.address_list import MAX_COUNT, AddressQuery, list_addresses
from wire.codec.fields import WireError

ED_ROOT = ExtendedPublicKey("ed25519", ED25519.base_multiply(b"\x07" * 32).encoded, b"\x11" * 32)
# Of the test vectors in BIP 49, BIP 84 and BIP 86, and of many wallets' tests.
MNEMONIC = (*["abandon"] * 11, "about")


def listed(*, chain: str, **wanted: Any) -> dict[str, Any]:
    return list_addresses([ED_ROOT, ROOT], AddressQuery(chain=chain, **wanted))


@pytest.mark.parametrize(
    ("chain", "type", "account", "expected"),
    [
        (
            "btc",
            "p2wpkh",
            "m/84h/0h/0h",
            ["bc1qcr8te4kr609gcawutmrza0j4xv80jy8z306fyu", "bc1qnjg0jd8228aq7egyzacy8cys3knf9xvrerkf9g"],
        ),
        (
            "btc",
            "p2tr",
            "m/86h/0h/0h",
            [
                "bc1p5cyxnuxmeuwuvkwfem96lqzszd02n6xdcjrs20cac6yqjjwudpxqkedrcr",
                "bc1p4qhjn9zdvkux4e44uhx8tc55attvtyu358kutcqkudyccelu0was9fqzwh",
            ],
        ),
        ("btc-test", "p2sh-p2wpkh", "m/49h/1h/0h", ["2Mww8dCYPUpKHofjgcXcBCEGmniw9CoaiD2"]),
        ("btc", "p2pkh", "m/44h/0h/0h", ["1LqBGSKuX5yYUonjxT5qGfpUsXKYYWeabA"]),
        ("eth", "", "m/44h/60h/0h/0", ["0x9858EfFD232B4033E47d90003D41EC34EcaEda94"]),
        ("tron", "", "m/44h/195h/0h/0", ["TUEZSdKsoDHQMeZwihtdoBiN46zxhGWYdH"]),
        ("cosmos", "", "m/44h/118h/0h/0", ["cosmos19rl4cm2hmr8afy4kldpxz3fka4jguq0auqdal4"]),
    ],
)
def test_listed_addresses_match_the_published_wallet_vectors(
    chain: str, type: str, account: str, expected: list[str]
) -> None:
    """These wallets have hardened steps, so the list begins below them."""
    master = hd_keys.derive_master_key(hd_keys.mnemonic_to_seed(MNEMONIC))
    above = hd_keys.derive_key(master, hd_keys.parse_hardened_path(account)).public
    answer = list_addresses([above], AddressQuery(chain=chain, type=type, path="m", count=len(expected)))
    assert [each["address"] for each in answer["addresses"]] == expected


def test_the_solana_address_matches_the_published_wallet_vector() -> None:
    """Of the same mnemonic; no list has it, since all steps to it are hardened."""
    path = hd_keys.parse_hardened_path("m/44h/501h/0h/0h")
    key = SigningKey(
        hd_keys.derive_ed25519_seed(hd_keys.mnemonic_to_seed(MNEMONIC), path)
    ).verify_key.encode()
    assert ADDRESS_TYPES["sol"]["ed25519"].address(key) == "HAgk14JpMQLgt6rVgv7cBQFJWFto5Dqxi472uT3DKpqk"


@pytest.mark.core
def test_a_listed_ed25519_child_matches_an_independent_implementation() -> None:
    # tests/mpc/test_xpub.py: the key at m/44/501/0/0/19.
    key = bytes.fromhex("15d21ccd7ee42959562fc8aa63224c8851fb3ec85a3faf66040d380fb9738673")
    root = ExtendedPublicKey("ed25519", key, bytes(range(32)))
    answer = list_addresses([root], AddressQuery(chain="sol", path="m/44/501/0/0", first=19, count=1))
    child = bytes.fromhex("018d3a99ca14bc0c726816f92e71651230697b23040e44cbf724d601651226ea")
    assert answer["addresses"] == [{"path": "m/44/501/0/0/19", "address": b58encode(child)}]


def test_solana_addresses_can_be_listed_by_the_cobo_derivation_rule() -> None:
    (row,) = listed(chain="sol", type="ed25519-cobo", first=3, count=1)["addresses"]
    theirs = ExtendedPublicKey("ed25519", ED_ROOT.key, ED_ROOT.chain_code, rule=COBO)
    assert row == {"path": "m/44/501/3", "address": b58encode(theirs.derive((44, 501, 3)).key)}
    assert row not in listed(chain="sol", first=3, count=1)["addresses"]


@pytest.mark.parametrize("type", ADDRESS_TYPES["btc"])
@pytest.mark.parametrize(
    ("chain", "network"), [("btc", "main"), ("btc-test", "test"), ("btc-regtest", "regtest")]
)
def test_an_independent_library_derives_the_same_addresses_from_the_descriptors(
    chain: str, network: str, type: str
) -> None:
    answer = listed(chain=chain, type=type, first=5, count=2)
    both, *single = map(Descriptor.from_string, answer["descriptors"])
    origin = both.keys[0].origin
    assert origin.fingerprint == ROOT.fingerprint()
    for row in answer["addresses"]:
        *account, branch, number = parse_path(row["path"])
        assert (origin.derivation, branch) == (account, 0)
        for watched in (both, single[0]):
            assert watched.derive(number).address(NETWORKS[network]) == row["address"]
    change = both.derive(5, branch_index=1).script_pubkey()
    assert single[1].derive(5).script_pubkey() == change != both.derive(5).script_pubkey()


@pytest.mark.parametrize(("chain", "network"), [("btc", "main"), ("btc-test", "test")])
def test_the_electrum_xpub_has_the_prefix_of_its_address_type(chain: str, network: str) -> None:
    for type, mark in (("p2wpkh", "zpub"), ("p2sh-p2wpkh", "ypub"), ("p2pkh", "xpub"), ("p2tr", "")):
        both = listed(chain=chain, type=type)["descriptors"][0]
        key = electrum_xpub(both, type)
        if mark:
            theirs = HDKey.from_string(key)
            assert theirs.version == NETWORKS[network][mark]
            assert theirs.key == Descriptor.from_string(both).keys[0].key.key
        assert bool(key) == bool(mark)


def test_the_descriptor_checksum_matches_its_known_answer() -> None:
    # BIP 380, test vectors.
    assert with_checksum("raw(deadbeef)") == "raw(deadbeef)#89f8spxm"


def test_each_chain_defaults_to_its_standard_derivation_path() -> None:
    first = {chain: listed(chain=chain, count=1)["addresses"][0]["path"] for chain in ADDRESS_TYPES}
    assert first == {
        "btc": "m/84/0/0/0/0",
        "btc-test": "m/84/1/0/0/0",
        "btc-regtest": "m/84/1/0/0/0",
        "eth": "m/44/60/0/0/0",
        "sol": "m/44/501/0",
        "tron": "m/44/195/0/0/0",
        "cosmos": "m/44/118/0/0/0",
    }
    assert listed(chain="cosmos", prefix="osmo")["addresses"][0]["address"].startswith("osmo1")


@pytest.mark.core
@pytest.mark.parametrize(
    ("field", "wanted"),
    [
        ("chain", {"chain": ""}),
        ("chain", {"chain": "BTC"}),
        ("type", {"chain": "btc", "type": "taproot"}),
        ("type", {"chain": "eth", "type": "p2wpkh"}),
        ("prefix", {"chain": "eth", "prefix": "osmo"}),
        ("prefix", {"chain": "cosmos", "prefix": "Osmo"}),
        ("prefix", {"chain": "cosmos", "prefix": "inj"}),
        ("count", {"chain": "eth", "count": 0}),
        ("count", {"chain": "eth", "count": MAX_COUNT + 1}),
        ("from", {"chain": "eth", "first": -1}),
        ("from", {"chain": "eth", "first": 2**31 - 1, "count": 2}),
        ("path", {"chain": "eth", "path": "m/44h/60h"}),
        ("path", {"chain": "eth", "path": f"m/{2**31}"}),
        ("path", {"chain": "btc", "path": "m" + "/0" * 254}),
    ],
)
def test_an_invalid_address_query_is_refused_with_the_name_of_the_field(
    field: str, wanted: dict[str, Any]
) -> None:
    with pytest.raises(WireError) as refused:
        listed(**wanted)
    assert refused.value.field == field


def test_the_highest_index_at_the_maximum_depth_can_be_listed() -> None:
    (row,) = listed(chain="btc", path="m" + "/0" * 253, first=2**31 - 1, count=1)["addresses"]
    assert row["path"].endswith(f"/0/{2**31 - 1}")


def test_a_chain_needs_a_key_on_its_curve() -> None:
    with pytest.raises(WireError, match="no ed25519 key"):
        list_addresses([ROOT], AddressQuery(chain="sol"))
