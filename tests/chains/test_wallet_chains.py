"""Tests of wallet addresses and message hashes, against published values and an independent library."""

import pytest
from coincurve import PublicKey
from embit import bip32, script
from hypothesis import given
from hypothesis import strategies as st

from chains.wallet_chains import ChainError, WalletChain, get_wallet_chain
from mpc.curves import ED25519, SECP256K1
from mpc.signing import SIGN_BIP340
from mpc.xpub import ExtendedPublicKey

ROOT = ExtendedPublicKey("secp256k1", SECP256K1.base_multiply(b"\x07" * 32).encoded, b"\x11" * 32)
ED_ROOT = ExtendedPublicKey("ed25519", ED25519.base_multiply(b"\x07" * 32).encoded, b"\x11" * 32)


def test_private_key_1_gives_its_known_ethereum_address() -> None:
    key = PublicKey.from_valid_secret(b"\x00" * 31 + b"\x01").format()
    assert get_wallet_chain("EVM").address(key) == "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf"


def test_a_personal_message_is_hashed_as_wallets_do() -> None:
    # The example in the documentation of viem's hashMessage.
    item = get_wallet_chain("EVM").signing_item("hello world", formatted=False, root=ROOT)
    assert item.message.hex() == "d9eba16ed0ecae432b71fe008c98cc872bb4cc214d3220a36f365326cf807d68"


@given(secret=st.binary(min_size=32, max_size=32).filter(lambda data: data[0] not in (0, 0xFF)))
def test_bitcoin_addresses_are_those_of_an_independent_library(secret: bytes) -> None:
    root = ExtendedPublicKey("secp256k1", SECP256K1.base_multiply(secret).encoded, secret)
    theirs = bip32.HDKey.from_string(root.encode())
    segwit = script.p2wpkh(theirs.derive("m/84/0/0/0/0")).address()
    assert get_wallet_chain("BTC", "native_segwit").derive_address(root) == segwit
    assert (
        get_wallet_chain("BTC").derive_address(root) == script.p2tr(theirs.derive("m/86/0/0/0/0")).address()
    )


def test_the_tweaked_taproot_signing_key_matches_the_key_of_the_address() -> None:
    """BIP 341: the key that signs is the internal key with its tweak."""
    item = get_wallet_chain("BTC", "taproot").signing_item("0x" + "ab" * 32, formatted=True, root=ROOT)
    internal = SECP256K1.parse_point(b"\x02" + ROOT.derive(item.path).key[1:])
    (tweak,) = item.tweaks
    output = SECP256K1.add(internal, SECP256K1.base_multiply(tweak.scalar))
    theirs = script.p2tr(bip32.HDKey.from_string(ROOT.encode()).derive("m/86/0/0/0/0"))
    assert theirs.data[2:] == output.encoded[1:]
    assert get_wallet_chain("BTC").protocol == SIGN_BIP340


def test_solana_signs_texts_and_bytes_as_they_are() -> None:
    chain = get_wallet_chain("SVM")
    assert chain.signing_item("grüezi", formatted=False, root=ED_ROOT).message == "grüezi".encode()
    assert chain.signing_item("00ff", formatted=True, root=ED_ROOT).message == b"\x00\xff"
    assert len(chain.derive_address(ED_ROOT)) in (43, 44)


@pytest.mark.parametrize("message", ["", "0x", "zz", "ab" * 31, "ab" * 33, "0x0x" + "ab" * 32])
@pytest.mark.parametrize("chain", [get_wallet_chain("EVM"), get_wallet_chain("BTC")])
def test_a_formatted_message_that_is_not_a_32_byte_hex_digest_is_refused(
    chain: WalletChain, message: str
) -> None:
    with pytest.raises(ChainError) as refused:
        chain.signing_item(message, formatted=True, root=ROOT)
    assert refused.value.code == "invalid_message"


def test_a_plain_text_message_is_refused_for_bitcoin() -> None:
    with pytest.raises(ChainError, match="isFormatted"):
        get_wallet_chain("BTC").signing_item("hello", formatted=False, root=ROOT)


@pytest.mark.parametrize(("name", "kind"), [("ALEO", ""), ("", ""), ("evm", ""), ("BTC", "legacy")])
def test_an_unknown_chain_is_refused_with_the_list_of_supported_chains(name: str, kind: str) -> None:
    with pytest.raises(ChainError, match="BTC, EVM, SVM, TEMPO") as refused:
        get_wallet_chain(name, kind)
    assert refused.value.code == "unsupported_waas_chain"
