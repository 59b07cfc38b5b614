"""Signed API requests, built as a client builds them but without the product's code."""

import json
from hashlib import sha256

from coincurve import PrivateKey
from nacl.signing import SigningKey

from wire.signing.signed_request import SignedHttpRequest, SignedRequestChain


class ApiClient:
    def __init__(self, seed=1, curve="ed25519"):
        secret = bytes([seed]) * 32
        if curve == "ed25519":
            self.key = bytes(SigningKey(secret).verify_key).hex()
            self._sign = lambda digest: SigningKey(secret).sign(digest).signature
        else:
            self.key = PrivateKey(secret).public_key.format().hex()
            self._sign = lambda digest: PrivateKey(secret).sign(digest, hasher=None)

    def call(self, path, body, time, method="POST", query=""):
        message = f"{method}|/v2{path}|{time}|{query}|{json.dumps(body)}".encode()
        return SignedHttpRequest(message, self._sign(sha256(sha256(message).digest()).digest()))


def forwarded(*calls):
    return SignedRequestChain(calls).encode().decode()


def evm_body(*transactions, **fields):
    payloads = [{"as": "evm", "data": f"0x{each.hex()}", "path": "m/0/1"} for each in transactions]
    return {
        "type": "Sign",
        "sign": {"scheme": "ecdsa", "payloads": payloads},
        "external_id": "inv-17",
        **fields,
    }
