"""API authentication: signs each HTTP request and verifies the signature of each response
(docs/reference/rest-api.md).
"""

import time
from collections.abc import Generator
from hashlib import sha256

import httpx2
from nacl.exceptions import BadSignatureError
from nacl.signing import SigningKey, VerifyKey

from .errors import NotVerified

_SERVER_ERROR = 500


class SignedCalls(httpx2.Auth):
    """An httpx2 authentication class for Quorate's API. It also works with your own `httpx2.Client`.

    `key` is the API key's secret, an Ed25519 seed in hex. `response_key` is the public key with which the
    coordinator signs its responses, in hex.
    """

    requires_request_body = True
    requires_response_body = True

    def __init__(self, key: str, response_key: str) -> None:
        self._key = SigningKey(bytes.fromhex(key))
        self._response_key = VerifyKey(bytes.fromhex(response_key))

    def auth_flow(self, request: httpx2.Request) -> Generator[httpx2.Request, httpx2.Response]:
        """Sign the request and verify the response. Raises `NotVerified` if the signature is invalid.

        An unsigned 5xx response passes unverified, because it comes from a proxy in front of the coordinator.
        """
        path, _, query = request.url.raw_path.partition(b"?")
        nonce = str(time.time_ns() // 1_000_000)
        signed = b"|".join((request.method.encode(), path, nonce.encode(), query, request.content))
        request.headers["BIZ-API-KEY"] = self._key.verify_key.encode().hex()
        request.headers["BIZ-API-NONCE"] = nonce
        request.headers["BIZ-API-SIGNATURE"] = self._key.sign(_double_sha256(signed)).signature.hex()
        response = yield request
        signature = response.headers.get("BIZ-RESP-SIGNATURE", "")
        if not signature and response.status_code >= _SERVER_ERROR:
            return
        try:
            signed_response = response.content + b"|" + response.headers.get("BIZ-TIMESTAMP", "").encode()
            self._response_key.verify(_double_sha256(signed_response), bytes.fromhex(signature))
        except ValueError, BadSignatureError:
            raise NotVerified(
                f"The response from {request.url.host} (HTTP {response.status_code}) has no valid signature"
                " of the coordinator.",
                "Check the URL and response_key with the coordinator's operator.",
            ) from None


def _double_sha256(data: bytes) -> bytes:
    return sha256(sha256(data).digest()).digest()
