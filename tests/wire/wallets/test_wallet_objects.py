"""Tests of wallet users' tokens and the documents that bind a wallet's ceremony: each has one meaning or is
refused.
"""

from base64 import b64encode, urlsafe_b64encode
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from tests.refusals import refusal_code
from wire.ceremonies.envelope import MAX_ENVELOPE
from wire.codec.canonical_json import CanonicalError, canonical_bytes, parse_json
from wire.codec.fields import WireError
from wire.wallets.room import RoomResponse, parse_party_id, party_id
from wire.wallets.user_token import MAX_TOKEN, Issuer, TokenError, claimed_environment, verify
from wire.wallets.wallet_order import RoomInvitation, WalletOperation, WalletOrder

NOW = 1_800_000_000
CLAIMS: dict[str, Any] = {"iss": "shop", "sub": "alice", "jti": "1", "exp": NOW + 60, "environment_id": "e"}
EC_KEY = ec.generate_private_key(ec.SECP256R1())
RSA_KEY = rsa.generate_private_key(65537, 2048)
ORDER = WalletOrder(
    operation=WalletOperation.REFRESH,
    environment_id="e",
    wallet_id="w",
    room_id="r",
    chain="EVM",
    share_set="ab" * 32,
    threshold=2,
    client_ids=("phone",),
    server_shares=1,
)


def public_pem(key: Any) -> str:
    text: bytes = key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    return text.decode()


ISSUERS = (
    Issuer("shop", "ES256", public_pem(EC_KEY)),
    Issuer("shop", "RS256", public_pem(RSA_KEY), "wallets"),
)


def token_refusal(text: str, now: int = NOW) -> str:
    return refusal_code(TokenError, verify, text, ISSUERS, now=now)


def token(key: Any = EC_KEY, algorithm: str = "ES256", **changes: Any) -> str:
    claims = {name: value for name, value in (CLAIMS | changes).items() if value is not None}
    return jwt.encode(claims, key, algorithm=algorithm)


def test_a_valid_token_of_each_configured_issuer_verifies() -> None:
    read = verify(token(), ISSUERS, now=NOW)
    assert (read.environment_id, read.subject, read.token_id, read.expires) == ("e", "alice", "1", NOW + 60)
    assert verify(token(RSA_KEY, "RS256", aud="wallets"), ISSUERS, now=NOW) == read
    assert claimed_environment(token()) == "e"


def test_token_times_in_milliseconds_are_converted_to_seconds() -> None:
    """As an issuer writes them that forgets to divide: the token must expire none the later."""
    written = token(exp=1000 * (NOW + 60), iat=1000 * NOW)
    assert verify(written, ISSUERS, now=NOW).expires == NOW + 60
    assert token_refusal(written, NOW + 60) == "expired"


def test_expired_forged_and_malformed_tokens_are_refused_with_their_codes() -> None:
    assert token_refusal(token(), NOW + 60) == "expired"
    assert token_refusal(token(iat=NOW + 61)) == token_refusal(token(nbf=NOW + 61)) == "not_yet_valid"
    assert token_refusal(token(iss="bank")) == "unknown_issuer"
    assert token_refusal(token(ec.generate_private_key(ec.SECP256R1()))) == "bad_signature"
    assert token_refusal(token(RSA_KEY, "RS256", aud="others")) == "bad_signature"
    # The issuer's algorithm counts, not the one that a token asks for (RFC 8725, 3.1).
    assert token_refusal(token("x" * 64, "HS256")) == "bad_signature"
    for name in ("sub", "jti", "exp", "environment_id"):
        missing: dict[str, Any] = {name: None}
        assert token_refusal(token(**missing)) == "malformed"
    assert (
        token_refusal(token(exp="soon"))
        == token_refusal(token(sub="x" * 201))
        == token_refusal(token(sub="a\nb"))
        == "malformed"
    )
    assert token_refusal(token(environment_id=1)) == token_refusal(token(sub="")) == "malformed"
    for exp in (True, -1, 2**53, float("inf")):
        assert token_refusal(token(exp=exp)) == "malformed", exp


def test_text_that_is_not_a_jwt_is_refused_as_malformed() -> None:
    assert (
        token_refusal(token(more="x" * MAX_TOKEN))
        == token_refusal("e30")
        == token_refusal(token() + ".")
        == "malformed"
    )
    for claims in (b"[]", b"{", b"\xff", b"[" * 6000):
        assert token_refusal(f"e30.{urlsafe_b64encode(claims).decode()}.") == "malformed", claims[:9]


def test_token_times_are_checked_against_the_callers_clock_with_a_minute_of_skew() -> None:
    """Whoever verifies says what time it is, and an issuer may be a minute ahead."""
    for now in (1_000_000_000, 4_000_000_000):
        written = token(exp=now + 60, iat=now + 60, nbf=now + 60)
        assert verify(written, ISSUERS, now=now).expires == now + 60
    assert verify(token(nbf=0), ISSUERS, now=NOW).subject == "alice"


def test_an_issuer_without_a_name_or_a_matching_public_key_is_refused() -> None:
    private = EC_KEY.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    for name, algorithm, key in (
        ("", "ES256", public_pem(EC_KEY)),
        ("shop", "HS256", "a secret of 32 bytes or somewhat more"),
        ("shop", "ES256", private),
        ("shop", "ES256", public_pem(RSA_KEY)),
        ("shop", "RS256", public_pem(EC_KEY)),
        ("shop", "EdDSA", public_pem(EC_KEY)),
        ("shop", "ES256", "no key"),
        ("shop", "EdDSA", "no key"),
    ):
        with pytest.raises(TokenError, match=r"^(an issuer needs|the key of shop is) ") as refused:
            Issuer(name, algorithm, key)
        assert refused.value.code == "bad_issuer"


def test_an_order_round_trips_and_a_noncanonical_encoding_is_refused() -> None:
    assert WalletOrder.parse(ORDER.encode()) == ORDER
    with pytest.raises(CanonicalError):
        WalletOrder.parse(ORDER.encode() + b" ")
    invitation = RoomInvitation(ORDER, ("server",))
    assert RoomInvitation.parse(invitation.encode()) == invitation


@pytest.mark.parametrize(
    "changes",
    [
        {"threshold": 1},
        {"server_shares": 2},
        {"threshold": 3},
        {"share_set": ""},
        {"old_threshold": 2},
        {"message_hash": "ab" * 32},
        {"recipient": "phone"},
        {"operation": "sign"},
        {"operation": "erase"},
        {"domain": "vault"},
        {"v": 2},
        {"more": 1},
        {"client_ids": ["phone", "phone"]},
        {"imported": 0},
    ],
)
def test_R32_an_invalid_wallet_order_is_refused(changes: dict[str, Any]) -> None:
    """Among them all in which the service's shares would be enough."""
    value = parse_json(ORDER.encode()) | changes
    with pytest.raises((WireError, ValueError)):
        WalletOrder.parse(canonical_bytes(value))


def test_a_party_id_must_be_base58_of_exactly_two_keys() -> None:
    keys = b"s" * 32, b"e" * 32
    text = party_id(*keys)
    assert parse_party_id(text) == keys
    for other in ("", text[:-2], f"1{text}", f"0{text[1:]}", text * 2):
        with pytest.raises(WireError, match="is not a valid party id"):
            parse_party_id(other)


ROOM = {"size": 2, "parties": ["a", "b"], "envelopes": []}


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"parties": ["b", "a"]}, "parties: must be sorted"),
        ({"size": 1}, "more entries than the room's size"),
        ({"envelopes": [1]}, "envelopes: must be Base64 strings"),
        *(({"envelopes": [each]}, "envelopes: are not valid Base64") for each in ("YQ", "Y Q==", "\u00e4")),
    ],
)
def test_a_malformed_response_of_a_relay_is_refused_with_the_reason(change, reason) -> None:
    with pytest.raises(WireError, match=reason):
        RoomResponse.from_json(ROOM | change)


def test_a_room_carries_the_largest_envelope_and_refuses_longer_text_before_decoding_it() -> None:
    largest = b64encode(bytes(MAX_ENVELOPE)).decode()
    assert len(RoomResponse.from_json(ROOM | {"envelopes": [largest]}).envelopes[0]) == MAX_ENVELOPE
    with pytest.raises(WireError, match=f"at most {MAX_ENVELOPE} bytes each"):
        RoomResponse.from_json(ROOM | {"envelopes": [largest + "!" * 8]})


def test_the_limits_of_a_token_are_inclusive() -> None:
    longest = token().ljust(MAX_TOKEN, "A")
    assert claimed_environment(longest) == "e"
    assert refusal_code(TokenError, claimed_environment, longest + "A") == "malformed"
    assert verify(token(sub="x" * 200), ISSUERS, now=NOW).subject == "x" * 200
    # This is the first time that counts as milliseconds.
    assert token_refusal(token(exp=10**11)) == "expired"
