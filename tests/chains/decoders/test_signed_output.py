"""Tests of signed transactions and encoded signatures, against those of other implementations."""

import pytest

from chains.decoders import rlp
from chains.decoders.effects import DecodeError
from chains.decoders.ethereum import EvmTransaction
from chains.decoders.signed_output import build_signed_output
from mpc.signing import Signature
from tests.chains.decoders.solana_samples import LASTING, NEWEST, TRANSFER
from tests.chains.evm_builders import SIGNED_TRANSACTION

# EIP-155's own example.
UNSIGNED = bytes.fromhex(
    "ec098504a817c800825208943535353535353535353535353535353535353535880de0b6b3a764000080018080"
)


def make_signature(signature: str, recovery_id: int = 0, key: bytes = b"") -> Signature:
    return Signature(bytes.fromhex(signature), key, recovery_id)


def test_the_output_for_an_evm_transaction_is_the_signed_transaction() -> None:
    signature = make_signature(SIGNED_TRANSACTION[-130:-66] + SIGNED_TRANSACTION[-64:])
    assert build_signed_output("ecdsa", "keccak256", UNSIGNED, signature) == {
        "transaction": SIGNED_TRANSACTION
    }
    assert build_signed_output("ecdsa", "sha256", UNSIGNED, signature) == {}
    assert (
        EvmTransaction.parse(UNSIGNED)
        .signed(make_signature("00" * 31 + "01" + "00" * 31 + "02", 1))
        .hex()[-6:]
        == "260102"
    )


def test_the_output_for_a_personal_message_is_a_signature_that_matches_eth_account() -> None:
    """By eth-account, from its manual."""
    text = "I\u2665SF".encode()
    signature = (
        "e6ca9bba58c88611fad66a6ce8f996908195593807c4b38bd528d2cff09d4eb3"
        "3e5bfbbf4d3e39b1a2fd816a7680c19ebebaf3a141b239934ad43cb33fcec8ce"
    )
    message = b"\x19Ethereum Signed Message:\n6" + text
    assert build_signed_output("ecdsa", "keccak256", message, make_signature(signature, 1)) == {
        "signature": signature + "1c"
    }
    assert build_signed_output("ecdsa", "keccak256", text, make_signature(signature, 1)) == {}


def test_a_solana_transaction_is_output_only_if_the_vault_is_its_only_signer() -> None:
    """LASTING needs another signature, which nobody here has."""
    ours = make_signature("aa" * 64, key=b"\1" * 32)
    assert build_signed_output("ed25519", "none", TRANSFER, ours) == {
        "transaction": "01" + "aa" * 64 + TRANSFER.hex()
    }
    assert build_signed_output("ed25519", "none", TRANSFER, make_signature("aa" * 64, key=b"\2" * 32)) == {}
    assert build_signed_output("ed25519", "none", LASTING, ours) == {}
    # Version 1 has the signatures behind it.
    assert build_signed_output("ed25519", "none", NEWEST, ours) == {"transaction": NEWEST.hex() + "aa" * 64}


@pytest.mark.parametrize("item", [b"text", [b"r", b"s"]])
def test_rlp_without_room_for_a_signature_is_not_a_signed_transaction(item) -> None:
    with pytest.raises(DecodeError, match="not an Ethereum transaction"):
        EvmTransaction.parse_signed(rlp.encode(item))


@pytest.mark.parametrize("v", [0, 26, 29, 34])
def test_a_legacy_signature_with_a_v_that_eip_155_does_not_define_is_refused(v) -> None:
    *fields, _, r, s = rlp.decode(bytes.fromhex(SIGNED_TRANSACTION))
    with pytest.raises(DecodeError, match="has an invalid signature"):
        EvmTransaction.parse_signed(rlp.encode([*fields, rlp.encode_integer(v), r, s]))
