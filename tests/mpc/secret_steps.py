"""The steps of signing and of the pairwise setup that use secrets, prepared for counting their instructions.

Each entry of `STEPS` takes a kind of secret, and returns a call that runs one party's step with such secrets.
The other party's messages are computed beforehand. All public inputs are the same for every kind, unless they
follow from the secrets. Python code that takes variable time on such public values is patched out here.
"""

import hashlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import cache, partial
from typing import Any

from mpc import base_ot, bip445, ecdsa, ecdsa_messages, rfc9591, vole
from mpc.base_ot import CHOICES_SIZE, SEED_SIZE, TRANSFERS, OtReceiverSeeds, OtSenderSeeds
from mpc.bits import unpack
from mpc.certificate import Statement
from mpc.curves import ED25519, SCALAR_SIZE, SECP256K1, Curve
from mpc.keyshare import KeyShare
from mpc.ot_extension import accept
from mpc.pairs import Pair, Pairs
from mpc.secp256k1 import UNIFORM_SIZE
from mpc.signing import SIGN_ECDSA, SigningContext, SigningItem
from mpc.transfer import OtContext

Call = Callable[[], object]
# The functions of libsecp256k1 that take variable time and are not counted. The first parses public points.
# The second hashes to the curve; see "Timing side channels" in docs/specification/cryptography.md.
UNCOUNTED = ("secp256k1_ec_pubkey_parse", "secp256k1_ellswift_decode")
_TRANSFER = OtContext(bytes(range(32)), 1, 2)
_MESSAGE = hashlib.sha256(b"pay 1").digest()


def _uniform(label: str, size: int) -> bytes:
    return hashlib.shake_128(label.encode()).digest(size)


def _scalar(kind: str, number: int, curve: Curve = SECP256K1) -> bytes:
    """Return the scalar `number` of a kind: `small`, `large`, `short` (half zeros), or else random."""
    random = int.from_bytes(_uniform(f"{kind} scalar {number}", 64))
    special = {"small": 1 + number, "large": -1 - number, "short": random % 2**120 << 8}
    return curve.encode_int(special.get(kind, random))


def _bits(kind: str, size: int) -> bytes:
    """Return choice bits. A small string has one bit set, because Bob's factor must not be 0."""
    special = {"small": bytes(size - 1) + b"\x01", "large": b"\xff" * size}
    return special.get(kind, _uniform(f"{kind} bits", size))


class _Draws:
    """A source of random bytes that returns secrets of one kind, and records them for `_replay`."""

    def __init__(self, kind: str) -> None:
        self.kind = kind
        self.drawn: list[bytes] = []

    def __call__(self, size: int) -> bytes:
        if size in (SCALAR_SIZE, UNIFORM_SIZE):
            self.drawn.append(_scalar(self.kind, len(self.drawn)).ljust(size, b"\0"))
        else:
            self.drawn.append(_bits(self.kind, size))
        return self.drawn[-1]


def _replay(drawn: Sequence[bytes]) -> vole.Random:
    return partial(next, iter(drawn))


@contextmanager
def _returning(owner: Any, name: str, result: object) -> Iterator[None]:
    """Replace a function by one that returns `result`. Importing unittest.mock under callgrind is slow."""
    original = getattr(owner, name)
    setattr(owner, name, lambda *arguments: result)
    try:
        yield
    finally:
        setattr(owner, name, original)


def _fixed_challenges() -> Any:
    """Fix the Fiat-Shamir challenges of products, which are hashes of the messages and Python integers."""
    return _returning(vole, "_challenges", (3**161, 5**110))


def _seeds(kind: str, label: str) -> tuple[OtReceiverSeeds, OtSenderSeeds]:
    """Return both parties' results of a batch of base transfers."""
    choices = _bits(kind, CHOICES_SIZE)
    both = [
        tuple(_uniform(f"{kind} {label} {bit} {k}", SEED_SIZE) for k in range(TRANSFERS)) for bit in (0, 1)
    ]
    # Copies keep pickle from sharing objects, which would make the heap depend on the choices.
    seeds = tuple(bytes(bytearray(both[bit][k])) for k, bit in enumerate(unpack(choices)))
    return OtReceiverSeeds(choices, seeds), OtSenderSeeds(*both)


# ---------------------------------------------------------------------------------------- pairwise setup


def _receiver_secrets(kind: str) -> Any:
    scalars = tuple(_scalar(kind, number) for number in range(TRANSFERS))
    others = tuple(_uniform(f"other {number}", UNIFORM_SIZE) for number in range(TRANSFERS))
    return base_ot._OtReceiverSecrets(_bits(kind, CHOICES_SIZE), scalars, others)


def base_ot_receiver(kind: str) -> Call:
    return partial(_run_receiver, _receiver_secrets(kind), _scalar(kind, 0))


def _run_receiver(secrets: Any, seed: bytes) -> None:
    base_ot._derive_receiver_secrets(_TRANSFER, seed)
    # No seed is known that expands to small or large secrets.
    with _returning(base_ot, "_derive_receiver_secrets", secrets):
        offer = base_ot.choose(_TRANSFER, seed)
        base_ot.receive(_TRANSFER, seed, offer, bip445.G)


def base_ot_sender(kind: str) -> Call:
    return partial(base_ot.send, _TRANSFER, _scalar(kind, 0), base_ot.choose(_TRANSFER, _MESSAGE))


# ---------------------------------------------------------------------------------------- ECDSA


def products(kind: str) -> Call:
    """Prepare both sides of a product. In a whole signature, a share of zero makes Alice's share random."""
    draws = _Draws(kind)
    arguments = *_seeds(kind, "product"), (_scalar(kind, 10), _scalar(kind, 11))
    _run_products(*arguments, draws)
    return partial(_run_products, *arguments, _replay(draws.drawn))


def _run_products(
    chosen: OtReceiverSeeds, offered: OtSenderSeeds, inputs: Sequence[bytes], random: vole.Random
) -> None:
    with _fixed_challenges():
        wanted, request = vole.want(_TRANSFER, _MESSAGE, offered, 1, random)
        correlation = accept(_TRANSFER, _MESSAGE, chosen, request)
        _, message = vole.multiply(_TRANSFER, correlation, 0, inputs, random)
        vole.complete(_TRANSFER, wanted, 0, message)


@cache
def _key(protocol: str) -> tuple[SigningContext, Statement, int]:
    """Return a signing context of a 2-of-2 key, the key's statement and its private key."""
    # These modules are imported here, so that the process under callgrind does not load them.
    from tests.mpc.ceremony import interpolate_secret, run_keygen
    from tests.mpc.signing import signing_context

    base = run_keygen(2, 2, curves=(SECP256K1.name,))
    shares = {index: share.secret_shares[0] for index, share in base.shares.items()}
    context = signing_context(base, protocol, (1, 2), [SigningItem(_MESSAGE, (0, 7))])
    return context, base.statement, interpolate_secret(SECP256K1, shares)


def _shares_of(key: int, kind: str) -> tuple[bytes, bytes]:
    """Return a share of this kind for holder 1, and the share with which holder 2 completes `key`."""
    first = _scalar(kind, 20)
    return first, SECP256K1.encode_int(2 * SECP256K1.decode_int(first) - key)


def ecdsa_signer(kind: str) -> Call:
    """Prepare all rounds of signer 1 up to its partial signature. The rest uses only public values."""
    context, statement, key = _key(SIGN_ECDSA)
    shares = [KeyShare(index, statement, (each,)) for index, each in enumerate(_shares_of(key, kind), 1)]
    (chosen_1, offered_2), (chosen_2, offered_1) = _seeds(kind, "first"), _seeds(kind, "second")
    pairs = [
        Pairs(context.certificate_hash, 1, {2: Pair(chosen_1, offered_1)}),
        Pairs(context.certificate_hash, 2, {1: Pair(chosen_2, offered_2)}),
    ]
    draws = _Draws(kind)
    with _fixed_challenges(), _unsigned_announcements():
        first, sent = ecdsa.EcdsaSigning.start(context, 1, shares[0], _no_signature, pairs[0], random=draws)
        second, request = ecdsa.EcdsaSigning.start(
            context, 2, shares[1], _no_signature, pairs[1], random=_Draws("peer")
        )
        multiplication = second.receive({1: sent.outgoing[0].body})
        bodies = [step.outgoing[0].body for step in (request, multiplication)]
        first.receive({2: bodies[0]})
    return partial(_run_ecdsa, context, shares[0], pairs[0], _replay(draws.drawn), bodies)


def _no_signature(message: bytes) -> bytes:
    return bytes(64)


@contextmanager
def _unsigned_announcements() -> Iterator[None]:
    """Skip the checks of the announcements' public signatures, which take variable time."""
    with (
        _returning(ecdsa_messages, "is_announced", True),
        _returning(ecdsa, "proves_two_announcements", False),
    ):
        yield


def _run_ecdsa(
    context: SigningContext, share: KeyShare, pairs: Pairs, random: vole.Random, bodies: Sequence[bytes]
) -> None:
    # `residue` reduces the message and the signature's public r, as Python integers.
    with _fixed_challenges(), _unsigned_announcements(), _returning(ecdsa, "residue", _MESSAGE):
        machine, _ = ecdsa.EcdsaSigning.start(context, 1, share, _no_signature, pairs, random=random)
        for body in bodies:
            machine.receive({2: body})


# ---------------------------------------------------------------------------------------- FROST


def bip340_signer(kind: str) -> Call:
    key = 7**90
    shares = _shares_of(key, kind)
    public = [SECP256K1.base_multiply(each).encoded for each in (*shares, SECP256K1.encode_int(key))]
    signers = bip445.SignersContext(2, 2, (0, 1), tuple(public[:2]), public[2])
    session = bip445.SessionContext(signers, bip445.nonce_gen(_MESSAGE)[1], (), _MESSAGE)
    return partial(_run_bip340, session, shares[0], _scalar(kind, 0), _scalar(kind, 1) + _scalar(kind, 2))


def _run_bip340(session: bip445.SessionContext, share: bytes, random: bytes, nonces: bytes) -> None:
    # The generated nonces are hashes, so other nonces of the wanted kind sign.
    bip445.nonce_gen(random, share)
    # The self-check verifies the public partial signature, in variable time.
    with _returning(bip445, "partial_sig_verify_internal", True):
        bip445.sign(bytearray(nonces), share, 0, session)


def ed25519_signer(kind: str) -> Call:
    share, random, *nonces = (_scalar(kind, number, ED25519) for number in range(4))
    _, commitment = rfc9591.commit(_MESSAGE, b"1", b"2")
    package = rfc9591.SigningPackage(commitment.hiding, _MESSAGE, {1: commitment, 2: commitment})
    return partial(_run_ed25519, package, share, random, b"".join(nonces))


def _run_ed25519(package: rfc9591.SigningPackage, share: bytes, random: bytes, nonces: bytes) -> None:
    rfc9591.commit(share, random, random)
    rfc9591.sign(1, share, bytearray(nonces), package)


STEPS: dict[str, Callable[[str], Call]] = {
    "base-ot-receiver": base_ot_receiver,
    "base-ot-sender": base_ot_sender,
    "products": products,
    "ecdsa-2": ecdsa_signer,
    "bip340": bip340_signer,
    "ed25519": ed25519_signer,
}
