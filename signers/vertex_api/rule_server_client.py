"""The client of rule servers, which decide the external rules of a policy.

The request and the response are JWTs in the bodies of an HTTP POST. The node signs the request with its ES256
key (GET /identity-pubkey), and the server signs the response with the key that the rule names. The response
must repeat `request_id` and contain `"approved": true`. Every other outcome is a denial.
"""

import ssl
import uuid
from collections.abc import Mapping
from functools import cached_property
from typing import Any

import jwt
import urllib3
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes

from signers.coordinator.transport import classify_network_error
from signers.errors import NodeError
from signers.outbound_http import open_pool
from signers.store.engine.encryption import AssociatedData, DataKey
from signers.store.store import NodeStore
from signers.threads import start_thread
from signers.vertex_api.errors import VertexError, bad_params
from signers.vertex_api.rules import KeyUse
from signers.vertex_api.schemes import ECDSA, decompress_public_key

JWT_ALGORITHMS = ("ES256", "RS256")
_SIGNING_KEY_SETTING = "api_rule_key"
_CONNECT_TIMEOUT_S, _READ_TIMEOUT_S, _MAX_RESPONSE_BYTES = 3.0, 10.0, 1 << 16
# The deadline for the whole response, which also stops a server that sends it byte by byte.
_TOTAL_TIMEOUT_S = 15.0


class RuleServerClient:
    """A client that signs requests to rule servers and verifies their responses."""

    def __init__(self, store: NodeStore, data_key: DataKey, node_id: str) -> None:
        self._key = _load_signing_key(store, data_key, node_id)

    @cached_property
    def _tls_context(self) -> ssl.SSLContext:
        # This is cached, because loading the CA certificates takes longer than a request.
        return ssl.create_default_context()

    def public_key_pem(self) -> str:
        """Return the public key with which rule servers verify this node's requests."""
        encoding, key_format = serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        return self._key.public_key().public_bytes(encoding, key_format).decode()

    def require_approval(self, rule: Mapping[str, Any], use: KeyUse) -> None:
        """Ask the rule's server. Raises VertexError policy_validation_failed unless the server approves."""
        request_id = str(uuid.uuid4())
        token = jwt.encode(_request_claims(use, request_id), jwt.Key.load(self._key, "ES256"))
        try:
            claims = jwt.decode(
                start_thread(lambda: self._post(rule["url"], token.encode())).result(_TOTAL_TIMEOUT_S),
                jwt.Key.load(rule["pubkey"], rule["jwt_alg"]),
                options={"verify_aud": False},
            )
        except urllib3.exceptions.HTTPError as error:
            raise _denial(rule, f"sent no valid response ({classify_network_error(error)[1]})") from None
        except NodeError as error:
            raise _denial(rule, f"cannot be reached ({error.message})") from None
        except (jwt.PyJWTError, ValueError, TimeoutError) as error:
            raise _denial(rule, f"sent no valid response ({str(error) or 'timed out'})") from None
        if claims.get("request_id") != request_id:
            raise _denial(rule, "responded with the wrong request_id")
        if claims.get("approved") is not True:
            raise _denial(rule, "did not approve the request")

    def _post(self, url: str, body: bytes) -> str:
        # Each request has a new connection, because a server may close an idle connection just as it is
        # reused. A request cannot be retried, because the server may count it against a limit.
        tls = self._tls_context if url.lower().startswith("https:") else None
        with open_pool(url, tls) as pool:
            response = pool.request(
                "POST",
                url,
                body=body,
                headers={"Content-Type": "application/jwt"},
                timeout=urllib3.Timeout(connect=_CONNECT_TIMEOUT_S, read=_READ_TIMEOUT_S),
                preload_content=False,
                decode_content=False,
                redirect=False,
            )
            with response:
                data = response.read(_MAX_RESPONSE_BYTES + 1)
        if response.status != 200 or len(data) > _MAX_RESPONSE_BYTES:
            raise ValueError("the HTTP status was not 200, or the body was too large")
        return data.decode("ascii").strip()


def validate_public_key(pem: str, algorithm: str) -> None:
    """Raise VertexError bad_request_params unless the key can verify JWTs of this algorithm."""
    try:
        key: PublicKeyTypes | None = serialization.load_pem_public_key(pem.encode())
    except ValueError, UnsupportedAlgorithm:
        key = None
    fits_es256 = isinstance(key, ec.EllipticCurvePublicKey) and isinstance(key.curve, ec.SECP256R1)
    fits_rs256 = isinstance(key, rsa.RSAPublicKey) and key.key_size >= 2048
    if not (fits_es256 if algorithm == "ES256" else fits_rs256):
        raise bad_params("pubkey", f"must be a PEM public key for {algorithm}")


def _request_claims(use: KeyUse, request_id: str) -> dict[str, Any]:
    request: dict[str, Any] = {}
    if use.batch:
        is_ecdsa, (item,) = use.scheme == ECDSA.name, use.batch.items
        key = decompress_public_key(use.derived_pubkey) if is_ecdsa else use.derived_pubkey
        request = {"msg": item.message.hex(), "derivation_path": list(item.path), "derived_pubkey": key.hex()}
        if is_ecdsa:
            request["hash_algo"] = use.batch.hash
    return {
        "action": f"{use.action}_{use.scheme}",
        "request": request,
        "extra_data": use.extra_data.hex(),
        "request_id": request_id,
        "iat": use.time // 1000,
    }


def _denial(rule: Mapping[str, Any], reason: str) -> VertexError:
    return VertexError("policy_validation_failed", f"The rule server for the rule {rule['name']} {reason}.")


def _load_signing_key(store: NodeStore, data_key: DataKey, node_id: str) -> ec.EllipticCurvePrivateKey:
    """Return the node's ES256 key. It is generated on first use and stored encrypted."""
    associated_data = AssociatedData("rule-key", node_id, domain="local")
    if not (sealed := store.setting(_SIGNING_KEY_SETTING)):
        scalar = ec.generate_private_key(ec.SECP256R1()).private_numbers().private_value
        sealed = data_key.seal(associated_data, scalar.to_bytes(32, "big")).hex()
        store.set_setting(_SIGNING_KEY_SETTING, sealed)
    secret = int.from_bytes(data_key.open(associated_data, bytes.fromhex(sealed)), "big")
    return ec.derive_private_key(secret, ec.SECP256R1())
