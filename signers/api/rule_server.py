"""Asking a rule server: a signed question, a signed answer to exactly that question, and no in every other
case.

Both are JWTs in the body of a POST: the question signed with the node's ES256 key (GET /identity-pubkey), the
answer with the key that the rule names. It must repeat `request_id` and have `"approved": true`.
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

from signers.api.errors import ApiError, bad_params
from signers.api.rules import Act
from signers.api.schemes import ECDSA, uncompressed
from signers.coordinator.transport import unsent_because
from signers.store.sealing import DataKey, Place
from signers.store.store import Store
from signers.threads import start

JWT_ALGORITHMS = ("ES256", "RS256")
_SETTING = "api_rule_key"
_CONNECT_S, _READ_S, _MAX_ANSWER = 3.0, 10.0, 1 << 16
# For the whole answer: one that comes byte by byte is none.
_ANSWER_S = 15.0


class RuleServers:
    """The node's side of the conversation."""

    def __init__(self, store: Store, data_key: DataKey, node_id: str) -> None:
        self._key = _signing_key(store, data_key, node_id)

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        # Loading the certificate authorities costs more than a question.
        return ssl.create_default_context()

    def identity(self) -> str:
        """The public key that questions verify with, PEM."""
        encoding, form = serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        return self._key.public_key().public_bytes(encoding, form).decode()

    def ask(self, rule: Mapping[str, Any], act: Act) -> None:
        """Raises ApiError policy_validation_failed unless the rule's server approves."""
        request_id = str(uuid.uuid4())
        question = jwt.encode(_question(act, request_id), self._key, algorithm="ES256")
        try:
            answer = jwt.decode(
                start(lambda: self._post(rule["url"], question.encode())).result(_ANSWER_S),
                rule["pubkey"],
                algorithms=[rule["jwt_alg"]],
                options={"verify_aud": False},
            )
        except urllib3.exceptions.HTTPError as error:
            raise _denied(rule, f"gave no valid answer ({unsent_because(error)[1]})") from None
        except (jwt.PyJWTError, ValueError, TimeoutError) as error:
            raise _denied(rule, f"gave no valid answer ({str(error) or 'none in time'})") from None
        if answer.get("request_id") != request_id:
            raise _denied(rule, "answered another question")
        if answer.get("approved") is not True:
            raise _denied(rule, "does not approve")

    def _post(self, url: str, body: bytes) -> str:
        # A new connection: a server may close an idle one just as it is reused, and a question cannot be
        # sent again, because the server may count it against a limit.
        tls = self._tls if url.lower().startswith("https:") else None
        with urllib3.PoolManager(retries=False, ssl_context=tls) as pool:
            response = pool.request(
                "POST",
                url,
                body=body,
                headers={"Content-Type": "application/jwt"},
                timeout=urllib3.Timeout(connect=_CONNECT_S, read=_READ_S),
                preload_content=False,
                decode_content=False,
                redirect=False,
            )
            with response:
                data = response.read(_MAX_ANSWER + 1)
        if response.status != 200 or len(data) > _MAX_ANSWER:
            raise ValueError("no answer")
        return data.decode("ascii").strip()


def check_public_key(pem: str, algorithm: str) -> None:
    """Can answers be verified with this key? Raises ApiError bad_request_params."""
    try:
        key: PublicKeyTypes | None = serialization.load_pem_public_key(pem.encode())
    except (ValueError, UnsupportedAlgorithm):
        key = None
    es256 = isinstance(key, ec.EllipticCurvePublicKey) and isinstance(key.curve, ec.SECP256R1)
    rs256 = isinstance(key, rsa.RSAPublicKey) and key.key_size >= 2048
    if not (es256 if algorithm == "ES256" else rs256):
        raise bad_params("pubkey", f"must be a PEM public key for {algorithm}")


def _question(act: Act, request_id: str) -> dict[str, Any]:
    request: dict[str, Any] = {}
    if act.sign:
        ecdsa, (item,) = act.scheme == ECDSA.name, act.sign.items
        key = uncompressed(act.derived_pubkey) if ecdsa else act.derived_pubkey
        request = {"msg": item.message.hex(), "derivation_path": list(item.path), "derived_pubkey": key.hex()}
        if ecdsa:
            request["hash_algo"] = act.sign.hash
    return {
        "action": f"{act.action}_{act.scheme}",
        "request": request,
        "extra_data": act.extra_data.hex(),
        "request_id": request_id,
        "iat": act.time // 1000,
    }


def _denied(rule: Mapping[str, Any], what: str) -> ApiError:
    return ApiError("policy_validation_failed", f"the server of rule {rule['name']} {what}")


def _signing_key(store: Store, data_key: DataKey, node_id: str) -> ec.EllipticCurvePrivateKey:
    """Made once, sealed in the store."""
    place = Place("rule-key", node_id, domain="local")
    if not (sealed := store.setting(_SETTING)):
        made = ec.generate_private_key(ec.SECP256R1()).private_numbers().private_value
        sealed = data_key.seal(place, made.to_bytes(32, "big")).hex()
        store.set_setting(_SETTING, sealed)
    secret = int.from_bytes(data_key.open(place, bytes.fromhex(sealed)), "big")
    return ec.derive_private_key(secret, ec.SECP256R1())
