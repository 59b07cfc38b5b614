"""The generator of docs/vectors.json, with which other implementations of docs/specification/protocol.md can
be checked.

`python -m tests.wire.vectors` adds missing vectors to the file. An existing value never changes, because a
different value would mean a different protocol.
"""

import json
from collections.abc import Iterable, Mapping
from hashlib import sha256, shake_256
from pathlib import Path

import pytest

from mpc import pop
from mpc.curves import curve_named
from mpc.dealing import Dealing
from mpc.encoding import encode_fields, tagged_hash
from mpc.errors import ProtocolAbort
from mpc.protocol import Outgoing
from mpc.schemes import start
from mpc.session import PairSetup
from mpc.signing import (
    SIGN_BIP340,
    SIGN_ECDSA,
    SIGN_ED25519,
    SigningContext,
    SigningItem,
    Tweak,
)
from mpc.xpub import ExtendedPublicKey
from tests.mpc.ceremony import Ceremony, make_context, reshare, signer, signing_key
from tests.wire.builders import (
    EXPECTED,
    anchor,
    approval,
    card,
    checkpoint,
    encryption_key,
    intent,
    main_group,
    policy,
    rosters,
    set_statement,
    witness,
)
from tests.wire.builders import signing_key as identity_key
from tests.wire.passkey_builders import authenticator, vote, with_passkeys
from tests.wire.room_vectors import room_vectors
from wire.audit_checkpoint import link_hash
from wire.ceremonies.ceremony_context import session_context, signing_context
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope
from wire.codec.canonical_json import Json, canonical_bytes
from wire.intents.erase_proof import is_proved
from wire.intents.intent import ERASE, REQUEST_TYPES

FILE = Path(__file__).resolve().parents[2] / "docs" / "vectors.json"
DIGEST = intent().digest()
# Longer bodies are published as their hash.
_LONGEST = 2048


ABOUT = [
    "Values for docs/specification/protocol.md, in its words. Bytes are in hex, texts are canonical JSON.",
    "hashes, identity, documents, signed, sessions, children: objects with their hashes, signatures and ids.",
    "keygen, signing.sets: whole KeyGens, with all bodies by round and participant, and everybody's shares.",
    "signing.runs: holders 1 and 2 of these sets sign with each protocol.",
    "erase: an intent of that type, and its proof.",
    "refresh: a reshare of `keygen` to the same holders, in the same form.",
    "refusals: participant 1 of that run gets participant 2's body with the lowest bit of one byte flipped.",
    "room: a wallet's room, and what party 1 makes of each list of envelopes while it waits for round 0.",
    "drawn: each participant's random values in order. KeyGen: dealing seed, receiving seed, nonce.",
    "FROST: 32 bytes for each item.",
    "ECDSA: for each item 64 bytes for r and 64 for phi; salt, nonce, 64 bytes for the scalar of E; x, its",
    "mask; then for each item a_3, and three times 8 bytes that change no result.",
    "sha256:...: stands for a body of more than 2 KiB.",
]


def make() -> dict[str, Json]:
    """Return all vectors by subject."""
    keygen = Ceremony(make_context(2, 3))
    return {
        "about": ABOUT,
        "hashes": _hashes(),
        "identity": _identity(),
        "documents": _documents(),
        "signed": _signed(),
        "sessions": _sessions(),
        "keygen": _keygen(keygen),
        "signing": _signing(),
        "children": _children(),
        "erase": _erase(),
        "refresh": _keygen(reshare(keygen, 2, (1, 2, 3)), "refresh"),
        "refusals": _refusals(keygen),
        "room": room_vectors(),
    }


def _hashes() -> Json:
    given = [("quorate/manifest/v1", b""), ("quorate/manifest/v1", b"a", b"", b"bc"), ("x",)]
    return [
        {
            "tag": tag,
            "fields": [each.hex() for each in fields],
            "encode_fields": encode_fields(tag, *fields).hex(),
            "tagged_hash": tagged_hash(tag, *fields).hex(),
        }
        for tag, *fields in given
    ]


def _identity() -> Json:
    alice = card("alice")
    return {
        "signing_seed": identity_key("alice").encode().hex(),
        "encryption_private_key": encryption_key("alice").encode().hex(),
        "node_id": alice.node_id,
        "holder_card": alice.to_json(),
        "holder_card_with_passkey": with_passkeys("alice", authenticator().credential("blue key")).to_json(),
    }


def _documents() -> Json:
    credential, said = authenticator().credential("blue key"), vote()
    return {
        "manifest": {"text": main_group().encode().decode(), "hash": main_group().hash().hex()},
        "policy": {"text": policy().encode().decode(), "hash": policy().hash().hex()},
        "anchor": {"text": anchor().encode().decode(), "fingerprint": anchor().fingerprint_hash().hex()},
        "credential": {
            "text": canonical_bytes(credential.to_json()).decode(),
            "fingerprint": credential.fingerprint().hex(),
        },
        "passkey_challenge": {
            "digest": said.digest.hex(),
            "decision": said.decision,
            "node_id": said.node_id,
            "credential_id": said.credential_id.hex(),
            "time": said.time,
            "reason": said.reason,
            "challenge": said.challenge().hex(),
        },
        "intents": {
            type: {"text": intent(type).encode().decode(), "digest": intent(type).digest().hex()}
            for type in REQUEST_TYPES
            if type != ERASE
        },
    }


def _erase() -> Json:
    """Return an Erase intent and a proof for its root keys. The private keys are 1 and the nonce is 2."""
    asked = intent(ERASE)
    bound = tagged_hash("quorate/key-proof/v1", asked.digest())
    proof = b""
    for key in asked.expected:
        curve = curve_named(key.curve)
        proof += pop.prove(
            curve, bound, 0, curve.encode_int(1), curve.parse_point(key.root_key), curve.encode_int(2)
        )
    assert is_proved(asked, proof)
    return {"text": asked.encode().decode(), "digest": asked.digest().hex(), "proof": proof.hex()}


def _signed() -> Json:
    """Return the signed bytes and the signature of each object. Ed25519 signatures are deterministic."""
    node = identity_key("alice")
    envelope = Envelope.seal(
        lambda message: node.sign(message).signature,
        type=ROUND_MESSAGE,
        session_id=bytes(range(32)),
        protocol="keygen/1",
        round=1,
        sender=1,
        recipient=0,
        body=b"message",
    )
    objects = {
        "approval": approval("alice", DIGEST, reason="as agreed"),
        "set_statement": set_statement("alice"),
        "checkpoint": checkpoint(),
        "witness": witness(),
    }
    return {
        **{
            name: {"signed_bytes": each.signed_bytes().hex(), "object": each.to_json()}
            for name, each in objects.items()
        },
        "envelope": {"signed_bytes": envelope.signed_bytes().hex(), "encoded": envelope.encode().hex()},
        "audit_row": {
            "previous_hash": bytes(32).hex(),
            "digest": bytes(32).hex(),
            "hash": link_hash(bytes(32), bytes(32)).hex(),
        },
    }


def _sessions() -> Json:
    """Return the sessions of the sample intents, for attempt 1 with the first eligible holders."""
    sessions = {}
    for type in ("KeyGen", "Refresh", "Sign"):
        (manifest, source), asked = rosters(type), intent(type)
        dealers = asked.eligible[:2]
        context = (
            signing_context(asked, source, 1, dealers)
            if type == "Sign"
            else session_context(asked, manifest, source, 1, dealers)
        )
        sessions[type] = {"context": context.encode().hex(), "session_id": context.session_id().hex()}
    return sessions


class _RecordedRandom:
    """A participant's deterministic source of randomness (SHAKE256), which records every value."""

    def __init__(self, name: str) -> None:
        self._name = name.encode()
        self.values: list[bytes] = []

    def __call__(self, size: int) -> bytes:
        self.values.append(shake_256(self._name + bytes([len(self.values)])).digest(size))
        return self.values[-1]


def _start(ceremony: Ceremony, name: str) -> dict[int, _RecordedRandom]:
    context, drawn = ceremony.context, {}
    for index in context.indices:
        drawn[index] = _RecordedRandom(f"{name} {index}")
        ceremony.machines[index], step = Dealing.start(
            context,
            index,
            ceremony.signer(index),
            source=ceremony.source,
            share=ceremony.held.get(index),
            random=drawn[index],
            notes=b"notes",
        )
        ceremony.sent.setdefault(0, {})[index] = step.outgoing[0].body
    return drawn


def _refusals(keygen: Ceremony) -> Json:
    places = {
        "keygen": [(0, 0), (0, 32), (1, 0), (1, 32), (1, 97), (1, 228), (2, 0), (2, 32), (2, 40), (3, 40)],
        "refresh": [(0, 0), (1, 32), (1, 65), (1, 66), (2, 40), (3, 0), (3, 40)],
    }
    refusals = []
    for name, flips in places.items():
        ceremony = Ceremony(keygen.context) if name == "keygen" else reshare(keygen, 2, (1, 2, 3))
        _start(ceremony, name)
        for number, offset in flips:
            bodies = dict(ceremony.run_until(number).inbox(1, number))
            bodies[2] = bytes(byte ^ (at == offset) for at, byte in enumerate(bodies[2]))
            with pytest.raises(ProtocolAbort) as caught:
                ceremony.machines[1].receive(bodies)
            place = {"run": name, "round": number, "byte": offset}
            refusals.append({**place, "code": caught.value.code, "blamed": caught.value.index})
    return refusals


def _keygen(ceremony: Ceremony, name: str = "keygen") -> Json:
    """Run the ceremony to its end, and return its vectors."""
    context, drawn = ceremony.context, _start(ceremony, name)
    ceremony.run_until(4)
    certificate = ceremony.certificate
    return {
        "context": context.encode().hex(),
        "signing_seeds": [signing_key(index).encode().hex() for index in context.indices],
        "notes": b"notes".hex(),
        "drawn": _in_order(drawn),
        "bodies": [[_body(ceremony.sent[number][index]) for index in context.indices] for number in range(4)],
        "shares": [
            [each.hex() for each in ceremony.shares[index].secret_shares] for index in context.indices
        ],
        "certificate": _body(certificate.encode()),
        "certificate_hash": certificate.hash().hex(),
    }


def _signing() -> Json:
    """Return vectors in which holders 1 and 2 sign with every protocol, with one share set for each curve."""
    paired = Ceremony(make_context(2, 2, curves=("secp256k1",), pair_setup=PairSetup.BASE_OT))
    plain = Ceremony(make_context(2, 2, curves=("ed25519",)))
    sets = {"secp256k1": _keygen(paired), "ed25519": _keygen(plain)}
    tweaked = SigningItem(b"pay 1", (0, 7), (Tweak(bytes(31) + b"\x02", True),))
    runs = {
        SIGN_BIP340: _sign(paired, SIGN_BIP340, (tweaked, SigningItem(b"pay 2"))),
        SIGN_ED25519: _sign(plain, SIGN_ED25519, (SigningItem(b"pay 1", (0, 7)), SigningItem(b"pay 2"))),
        SIGN_ECDSA: _sign(paired, SIGN_ECDSA, (SigningItem(sha256(b"pay 1").digest(), (0, 7)),)),
    }
    return {"sets": sets, "runs": runs}


def _sign(ceremony: Ceremony, protocol: str, items: tuple[SigningItem, ...]) -> Json:
    statement = ceremony.statement
    context = SigningContext(
        domain="vault",
        protocol=protocol,
        digest=bytes(range(32)),
        attempt=1,
        certificate_hash=statement.certificate_hash(),
        signers=statement.context.participants,
        items=items,
    )
    drawn = {index: _RecordedRandom(f"{protocol} {index}") for index in context.indices}
    machines, said, signatures = {}, {}, set()
    for index in context.indices:
        machines[index], step = start(
            context,
            index,
            ceremony.shares[index],
            signer(index),
            pairs=ceremony.pairs.get(index),
            random=drawn[index],
        )
        said[index] = _only(step.outgoing)
    bodies = []
    while said:
        bodies.append([_body(said[index]) for index in context.indices])
        steps = {index: machines[index].receive({3 - index: said[3 - index]}) for index in context.indices}
        said = {index: _only(step.outgoing) for index, step in steps.items() if step.outgoing}
        signatures |= {step.signatures for step in steps.values() if step.signatures}
    (signed,) = signatures
    return {
        "context": context.encode().hex(),
        "drawn": _in_order(drawn),
        "bodies": bodies,
        "signatures": [
            {
                "public_key": each.public_key.hex(),
                "signature": each.signature.hex(),
                "recovery_id": each.recovery_id,
            }
            for each in signed
        ],
    }


def _children() -> Json:
    """Return the keys at m/0/7 below the root keys of the sample anchor."""
    roots = [ExtendedPublicKey(key.curve, key.root_key, key.chain_code) for key in EXPECTED]
    return [
        {"curve": root.curve, "root": root.encode(), "path": [0, 7], "child": root.derive((0, 7)).encode()}
        for root in roots
    ]


def _in_order(drawn: Mapping[int, _RecordedRandom]) -> Json:
    return [[value.hex() for value in drawn[index].values] for index in sorted(drawn)]


def _only(outgoing: Iterable[Outgoing]) -> bytes:
    # With two signers there is one body per round, whether it is a broadcast or a direct message.
    (each,) = outgoing
    return each.body


def _body(data: bytes) -> str:
    return data.hex() if len(data) <= _LONGEST else f"sha256:{sha256(data).hexdigest()}"


def publish(made: dict[str, Json], file: Path = FILE) -> None:
    """Add missing vectors to the file. Raise ValueError if a value other than `about` would change."""
    published = json.loads(file.read_text()) if file.exists() else {}
    changed = [name for name, value in published.items() if made.get(name) != value and name != "about"]
    if changed:
        raise ValueError(f"another protocol: {', '.join(changed)}")
    file.write_text(json.dumps(made, indent=1, ensure_ascii=False) + "\n")


if __name__ == "__main__":
    publish(make())
