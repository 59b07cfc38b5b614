"""The rules of a wallet signer for one environment, and the key of its token issuer."""

from uuid import uuid4

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

ENVIRONMENT, WALLET, SET = str(uuid4()), str(uuid4()), "ab" * 32
KEY, STRANGER = Ed25519PrivateKey.generate(), Ed25519PrivateKey.generate()


def rules_text(*operations: str, ceremonies: int = 2, version: int = 2) -> str:
    public_key = KEY.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
    return f'''version = {version}
[[environment]]
id = "{ENVIRONMENT}"
operations = {list(operations)}
ceremonies_per_token = {ceremonies}
[[environment.issuer]]
name = "shop"
algorithm = "EdDSA"
public_key = """
{public_key}"""
'''
