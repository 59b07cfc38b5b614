"""Tests of private key formats: each gives the key that its wallet shows, and no public value is accepted as
a private key.
"""

import json
from base64 import b64encode

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
)
from embit import bip32 as independent
from embit import ec as independent_ec
from nacl.signing import SigningKey

from chains.wallet_chains import get_wallet_chain
from mpc.base58 import b58encode, b58encode_check
from mpc.curves import ED25519, SECP256K1
from mpc.xprv import ExtendedPrivateKey
from mpc.xpub import COBO, ExtendedPublicKey
from signers.errors import NodeError
from signers.hd_keys import derive_ed25519_seed, parse_hardened_path
from signers.private_key_formats import parse_private_key
from signers.wallets.chain_key_formats import format_chain_private_key, parse_chain_private_key
from tests.signers.cli.running import as_key_file, run
from tests.signers.sample_files import sample
from tests.signers.sample_keys import ED, MNEMONIC, SECP, SECRET, SEED, WALLET, pkcs8
from tests.signers.world import VAULT, World

__all__ = ["sample"]

PAIR = SEED + SigningKey(SEED).verify_key.encode()
SCALAR = b"\x06" * 32
OWN = ExtendedPrivateKey(ExtendedPublicKey(ED, ED25519.base_multiply(SCALAR).encoded, b"\x07" * 32), SCALAR)


@pytest.mark.parametrize(
    "text",
    [
        SECRET.hex(),
        f"0x{SECRET.hex().upper()}",
        f"\ufeff  0x{SECRET.hex()}\r\n",
        WALLET.key.wif(),
        independent_ec.PrivateKey(SECRET, compressed=False).wif(),
        b58encode_check(b"\xef" + SECRET + b"\x01"),
        WALLET.to_base58(),
        WALLET.to_base58(bytes.fromhex("04b2430c")),
        f"secp256k1 m {WALLET.to_base58()}",
        pkcs8(SECP).decode(),
        pkcs8(SECP).decode().replace("\n", "\r\n"),
        pkcs8(SECP, Encoding.DER).hex(),
        b64encode(pkcs8(SECP, Encoding.DER)).decode(),
    ],
)
def test_every_format_of_a_secp256k1_key_parses_to_the_same_key(text: str) -> None:
    key = parse_private_key(text, SECP)
    assert (key.secret, key.public_key) == (SECRET, WALLET.get_public_key().sec())
    assert key.chain_code == (WALLET.chain_code if "prv" in text else b"")


@pytest.mark.parametrize(
    "text",
    [
        SEED.hex(),
        f"0x{SEED.hex()}\n",
        PAIR.hex(),
        b58encode(PAIR),
        json.dumps(list(PAIR)),
        json.dumps(list(PAIR), indent=2),
        pkcs8(ED).decode(),
        b64encode(pkcs8(ED, Encoding.DER)).decode(),
    ],
)
def test_every_format_of_an_ed25519_key_parses_to_the_same_key(text: str) -> None:
    assert parse_private_key(text, ED).public_key == SigningKey(SEED).verify_key.encode()


@pytest.mark.parametrize(
    ("chain", "kind", "address"),
    [
        ("EVM", "", "0x9858EfFD232B4033E47d90003D41EC34EcaEda94"),
        ("SVM", "", "HAgk14JpMQLgt6rVgv7cBQFJWFto5Dqxi472uT3DKpqk"),
        ("BTC", "taproot", "bc1p5cyxnuxmeuwuvkwfem96lqzszd02n6xdcjrs20cac6yqjjwudpxqkedrcr"),
        ("BTC", "native_segwit", "bc1qcr8te4kr609gcawutmrza0j4xv80jy8z306fyu"),
    ],
)
def test_a_mnemonic_gives_the_address_that_the_chains_wallets_show(
    chain: str, kind: str, address: str
) -> None:
    on = get_wallet_chain(chain, kind, imported=True)
    assert address in parse_chain_private_key(on, f" {MNEMONIC.title()}\r\n").describe()


@pytest.mark.core
def test_a_path_after_an_xprv_or_mnemonic_selects_the_derived_key() -> None:
    wallet = independent.HDKey.from_seed(b"\x02" * 32)
    for path in ("m/44'/60'/0'", "m/44h/60H/0h/0/3", "m"):
        expected = wallet.derive(path.replace("'", "h").replace("H", "h"))
        key = parse_private_key(f"{wallet.to_base58()} {path}", SECP)
        assert (key.secret, key.chain_code) == (expected.key.secret, expected.chain_code)
    assert parse_private_key(f"{MNEMONIC} m/44'/60'/0'/0/0", SECP).describe().count("0x9858EfFD232B4033")
    # SLIP-0010, test vector 1 for ed25519.
    for path, seed in (
        ("m", "2b4be7f19ee27bbf30c667b642d5f4aa69fd169872f8fc3059c08ebae2eb19e7"),
        ("m/0h/1h/2h/2h", "30d1dc7e5fc04c31219ab25a27ae00b50f6fd66622f6e9c913253d6511d1e662"),
    ):
        assert derive_ed25519_seed(bytes(range(16)), parse_hardened_path(path)).hex() == seed


@pytest.mark.core
def test_an_exported_private_key_parses_back_to_the_same_key() -> None:
    for chain, kind in (("EVM", ""), ("SVM", ""), ("BTC", "taproot"), ("BTC", "native_segwit")):
        on = get_wallet_chain(chain, kind, imported=True)
        root = OWN if chain == "SVM" else ExtendedPrivateKey.parse(WALLET.to_base58(), SECP)
        key = parse_chain_private_key(on, format_chain_private_key(on, root), "scalar")
        assert key.secret == root.secret
    key = parse_private_key(f"ed25519 m {OWN.encode()}", ED)
    assert (key.secret, key.chain_code) == (OWN.secret, OWN.public.chain_code)


@pytest.mark.core
def test_a_cobo_root_key_is_parsed_and_derives_children_by_the_cobo_rule() -> None:
    cobo = OWN.with_rule(COBO)
    assert cobo.encode().startswith("cprv")
    for path, key in (("m", cobo), ("m/44/501", cobo.derive((44, 501)))):
        found = parse_private_key(f"{cobo.encode()} {path}", ED)
        assert (found.secret, found.chain_code) == (key.secret, key.public.chain_code)


PUBLIC = WALLET.get_public_key()
REFUSED = {
    "extended public key": (WALLET.to_public().to_base58(), OWN.public.encode()),
    "public key": (
        PUBLIC.sec().hex(),
        b58encode(PAIR[32:]),
        Ed25519PrivateKey.from_private_bytes(SEED)
        .public_key()
        .public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        .decode(),
    ),
    "address": (
        "0x9858EfFD232B4033E47d90003D41EC34EcaEda94",
        "HAgk14JpMQLgt6rVgv7cBQFJWFto5Dqxi472uT3DKpqk",
        "BC1QCR8TE4KR609GCAWUTMRZA0J4XV80JY8Z306FYU",
        "1BvBMSEYstWetqTFn5Au4m4GFg7xJaNVN2",
        "3J98t1WpEZ73CNmQviecrnyiWrnqRhWNLy",
    ),
    "does not match its seed": (b58encode(SEED + SEED), json.dumps(list(SEED + SEED))),
    "encrypted": (
        pkcs8(ED, password="x").decode(),
        '{"crypto": {}, "version": 3}',
        "6PRVWUbkzzsbcVac2qwfssoUJAN1Xhrg6bNk8J7Nzm5H7kxEbn2Nh2ZoGg",
    ),
    "are not a valid mnemonic": (MNEMONIC.replace("about", "abandon"), "my secret"),
    "outside the valid range": ("00" * 32, SECP256K1.order.to_bytes(32, "big").hex()),
    "63 hex digits": ("5" * 63,),
    "not a private key in a supported format": (
        "",
        "hunter2",
        b58encode_check(b""),
        WALLET.to_base58()[:-1],
        WALLET.key.wif()[:-1],
        "[1, 2]",
        "[a]",
        "[300]",
    ),
    "no child keys can be derived": (f"{WALLET.key.wif()} m/0",),
}


@pytest.mark.core
@pytest.mark.parametrize(("why", "text"), [(why, text) for why, texts in REFUSED.items() for text in texts])
def test_an_invalid_private_key_is_refused_with_the_reason_and_never_quoted(why: str, text: str) -> None:
    for curve in (SECP, ED):
        if why == "outside the valid range" and curve == ED:
            continue  # any 32 bytes are a seed
        with pytest.raises(NodeError) as caught:
            parse_private_key(text, curve)
        assert caught.value.code == "bad_private_key"
        assert not text or text not in caught.value.message
    assert why in caught.value.message or why in parse_error_message(text, SECP)


def parse_error_message(text: str, curve: str) -> str:
    with pytest.raises(NodeError) as caught:
        parse_private_key(text, curve)
    return caught.value.message


@pytest.mark.core
def test_a_key_of_the_wrong_curve_is_refused_with_the_name_of_its_curve() -> None:
    assert "for the curve secp256k1" in parse_error_message(WALLET.key.wif(), ED)
    assert "for the curve secp256k1" in parse_error_message(WALLET.to_base58(), ED)
    for text in (b58encode(PAIR), pkcs8(ED).decode(), OWN.encode()):
        assert "for the curve ed25519" in parse_error_message(text, SECP)
    assert "the key's derivation path" in parse_error_message(MNEMONIC, SECP)


@pytest.mark.core
def test_hex_that_could_be_a_seed_or_a_scalar_requires_the_ed25519_hex_option() -> None:
    assert "--ed25519-hex" in parse_error_message(SCALAR.hex(), ED)
    assert parse_private_key(SCALAR.hex(), ED, ed25519_hex="scalar").secret == SCALAR
    seed = parse_private_key(SCALAR.hex(), ED, ed25519_hex="seed")
    assert seed.public_key == SigningKey(SCALAR).verify_key.encode()
    # Above the group's order it cannot be a scalar; a public key is the one thing that it could be besides.
    assert "if you entered a public key" not in parse_private_key(SEED.hex(), ED).form
    assert "if you entered a public key" in parse_private_key(PAIR[32:].hex(), ED).form
    with pytest.raises(NodeError, match="outside the valid range"):
        parse_private_key(SEED.hex(), ED, ed25519_hex="scalar")


@pytest.mark.core
def test_import_bring_shows_the_public_key_and_reports_if_it_is_already_loaded(world: World) -> None:
    folder = as_key_file(world, "a")
    bring = ("import", "bring", VAULT, "--curve", SECP)
    first = run(folder, *bring, input=f"0x{SECRET.hex()}\r\n")
    assert json.loads(first.stdout)["keys"][0]["root_key"] == PUBLIC.sec().hex()
    assert PUBLIC.sec().hex() in first.stderr
    assert "already loaded" not in first.stderr
    again = run(folder, "import", "bring", f"{{{VAULT.upper()}}}", *bring[3:], input=pkcs8(SECP).decode())
    assert again.stdout == first.stdout
    assert f"already loaded for an import into vault {VAULT}" in again.stderr
    assert len(world.store("a").private_keys.all()) == 1
    for encoding, words in (
        ("utf-16", "is not valid UTF-8, and may be UTF-16"),
        ("latin-1", "is not valid UTF-8"),
    ):
        typed = f"{SECRET.hex()}\u00fc\n".encode(encoding)
        assert f"bad_encoding: the private key {words}" in run(folder, *bring, input=typed).stderr
    assert "Treasury is not a valid id" in run(folder, "import", "bring", "Treasury").stderr


@pytest.mark.parametrize(
    ("chain", "names"),
    [
        ("EVM", ("evm-xprv.key", "evm-xpub-is-public.key", "private-key-0x-crlf.txt")),
        (
            "SVM",
            ("solana-address-is-public.key", "solana-exported-by-quorate.key", "ed25519-seed-rfc8032.hex"),
        ),
    ],
)
def test_sample_key_files_are_parsed_or_refused_with_the_reason(
    chain: str, names: tuple[str, ...], sample
) -> None:
    on = get_wallet_chain(chain, imported=True)
    texts = [sample(name).read_bytes().decode() for name in names]
    if chain == "EVM":
        for text in (texts[0], texts[2]):
            assert (
                "0x6370eF2f4Db3611D657b90667De398a2Cc2a370C" in parse_chain_private_key(on, text).describe()
            )
        assert "extended public key" in parse_error_message(texts[1], SECP)
        return
    assert "Solana address" in parse_error_message(texts[0], ED)
    assert "--ed25519-hex" in parse_error_message(texts[1], ED)
    assert "--ed25519-hex" in parse_error_message(texts[2], ED)
    exported, seed = (
        parse_chain_private_key(on, texts[1], "scalar"),
        parse_chain_private_key(on, texts[2], "seed"),
    )
    assert texts[0].strip() in exported.describe()
    assert seed.public_key == SigningKey(bytes.fromhex(texts[2])).verify_key.encode()
