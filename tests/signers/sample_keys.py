"""Sample private keys in the formats that wallets export."""

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
)
from embit import bip32 as independent

from mpc.curves import ED25519, SECP256K1

SECP, ED = SECP256K1.name, ED25519.name
WALLET = independent.HDKey.from_seed(b"\x01" * 32).derive("m/84h/0h/0h")
SECRET = WALLET.key.secret
SEED = bytes.fromhex("9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60")  # RFC 8032, 7.1
MNEMONIC = "abandon " * 11 + "about"


def pkcs8(curve: str, encoding: Encoding = Encoding.PEM, password: str = "") -> bytes:
    key = (
        ec.derive_private_key(int.from_bytes(SECRET, "big"), ec.SECP256K1())
        if curve == SECP
        else Ed25519PrivateKey.from_private_bytes(SEED)
    )
    lock = BestAvailableEncryption(password.encode()) if password else NoEncryption()
    return key.private_bytes(encoding, PrivateFormat.PKCS8, lock)
