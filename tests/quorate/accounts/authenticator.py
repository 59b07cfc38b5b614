"""A software WebAuthn authenticator with real keys. It makes valid and deliberately invalid responses."""

import json
import secrets
from base64 import urlsafe_b64encode
from dataclasses import dataclass, field
from functools import cache
from hashlib import sha256
from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from fido2 import cbor
from fido2.cose import ES256 as Es256Key
from fido2.cose import RS256 as Rs256Key
from fido2.cose import EdDSA
from nacl.signing import SigningKey

from wire.holders.passkey_credential import EDDSA, ES256, RS256, RSA_EXPONENT, PasskeyCredential
from wire.votes.passkey_approval import PasskeyApproval, build_challenge

ORIGIN, RP_ID = "http://localhost", "localhost"
PRESENT, VERIFIED, ATTESTED = 0x01, 0x04, 0x40


def base64url(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


@cache
def _rsa_key(seed: bytes) -> rsa.RSAPrivateKey:
    # The key is not derived from the seed. It is cached because generating it takes 0.1 s and a test needs
    # the same key again.
    return rsa.generate_private_key(RSA_EXPONENT, 2048)


@dataclass
class Authenticator:
    """One passkey. Keyword arguments of its methods override the values that an honest one would send."""

    algorithm: str = ES256
    origin: str = ORIGIN
    rp_id: str = RP_ID
    id: bytes = field(default_factory=lambda: secrets.token_bytes(32))
    seed: bytes = field(default_factory=lambda: secrets.token_bytes(32), repr=False)
    counter: int = 0

    @property
    def p256(self) -> ec.EllipticCurvePrivateKey:
        return ec.derive_private_key(int.from_bytes(self.seed, "big") >> 1, ec.SECP256R1())

    @property
    def public_key(self) -> bytes:
        if self.algorithm == EDDSA:
            return bytes(SigningKey(self.seed).verify_key)
        if self.algorithm == RS256:
            return _rsa_key(self.seed).public_key().public_numbers().n.to_bytes(256, "big")
        return self.p256.public_key().public_bytes(Encoding.X962, PublicFormat.CompressedPoint)

    def sign(self, message: bytes) -> bytes:
        if self.algorithm == EDDSA:
            return SigningKey(self.seed).sign(message).signature
        if self.algorithm == RS256:
            return _rsa_key(self.seed).sign(message, padding.PKCS1v15(), SHA256())
        return self.p256.sign(message, ec.ECDSA(SHA256(), deterministic_signing=True))

    def credential(self, label: str = "", **changes: Any) -> PasskeyCredential:
        fields: dict[str, Any] = {
            "id": self.id,
            "algorithm": self.algorithm,
            "public_key": self.public_key,
            "rp_id": self.rp_id,
            "origins": (self.origin,),
            "label": label,
        }
        return PasskeyCredential(**(fields | changes))

    # The responses that a browser passes to the page.

    def register(self, options: dict[str, Any], **changes: Any) -> dict[str, Any]:
        """Return the result of navigator.credentials.create(options), as JSON."""
        public_key = options["publicKey"]
        cose = {
            EDDSA: lambda: EdDSA({1: 1, 3: -8, -1: 6, -2: self.public_key}),
            ES256: lambda: Es256Key.from_cryptography_key(self.p256.public_key()),  # type: ignore[no-untyped-call]
            RS256: lambda: Rs256Key({1: 3, 3: -257, -1: self.public_key, -2: b"\x01\x00\x01"}),
        }[self.algorithm]()
        attested = bytes(16) + len(self.id).to_bytes(2, "big") + self.id + cbor.encode(dict(cose))
        flags = changes.pop("flags", PRESENT | VERIFIED) | ATTESTED
        data = self._authenticator_data(flags=flags, **changes) + attested
        client_data = self._client_data("webauthn.create", public_key["challenge"], **changes)
        attestation = cbor.encode({"fmt": "none", "attStmt": {}, "authData": data})
        answer = {"clientDataJSON": base64url(client_data), "attestationObject": base64url(attestation)}
        return self._answer(answer)

    def get(self, options: dict[str, Any], **changes: Any) -> dict[str, Any]:
        """Return the result of navigator.credentials.get(options), as JSON."""
        data, client_data, signature = self.assertion(options["publicKey"]["challenge"], **changes)
        return self._answer(
            {
                "clientDataJSON": base64url(client_data),
                "authenticatorData": base64url(data),
                "signature": base64url(signature),
            }
        )

    def assertion(self, encoded_challenge: str, **changes: Any) -> tuple[bytes, bytes, bytes]:
        """Return the authenticator data, the client data and the signature."""
        data = self._authenticator_data(**changes)
        client_data = self._client_data("webauthn.get", encoded_challenge, **changes)
        return data, client_data, self.sign(data + sha256(client_data).digest())

    def vote(
        self,
        *,
        digest: bytes,
        node_id: str,
        time: int,
        decision: str = "approve",
        reason: str = "",
        **changes: Any,
    ) -> PasskeyApproval:
        said: dict[str, Any] = {
            "digest": digest,
            "decision": decision,
            "node_id": node_id,
            "credential_id": self.id,
            "time": time,
            "reason": reason,
        }
        data, client_data, signature = self.assertion(base64url(build_challenge(**said)), **changes)
        return PasskeyApproval(**said, authenticator_data=data, client_data=client_data, signature=signature)

    def _answer(self, response: dict[str, str]) -> dict[str, Any]:
        own_id = base64url(self.id)
        return {"id": own_id, "rawId": own_id, "type": "public-key", "response": response}

    def _authenticator_data(self, **changes: Any) -> bytes:
        self.counter += 1
        rp_id: str = changes.get("rp_id", self.rp_id)
        flags: int = changes.get("flags", PRESENT | VERIFIED)
        counter: int = changes.get("counter", self.counter)
        return sha256(rp_id.encode()).digest() + bytes([flags]) + counter.to_bytes(4, "big")

    def _client_data(self, ceremony: str, encoded_challenge: str, **changes: Any) -> bytes:
        # A field that is None is omitted, as an older browser would omit it.
        said = {
            "type": changes.get("type", ceremony),
            "challenge": changes.get("challenge", encoded_challenge),
            "origin": changes.get("origin", self.origin),
            "crossOrigin": changes.get("cross_origin", False),
        }
        return json.dumps({name: value for name, value in said.items() if value is not None}).encode()
