"""Tests of threshold ECDSA against a second implementation, based only on docs/specification/protocol.md.

It must produce the bytes of docs/vectors.json, because no test vectors of DKLs23 exist. It uses only the
curve arithmetic of the project's own code.
"""

import hmac
import json
from collections.abc import Mapping, Sequence
from functools import reduce
from hashlib import sha256, sha512, shake_128, shake_256
from pathlib import Path

import pytest
from coincurve import PrivateKey, PublicKey
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from nacl.signing import SigningKey

from mpc.secp256k1 import point_from_uniform

VECTORS = json.loads((Path(__file__).parents[2] / "docs" / "vectors.json").read_text())["signing"]
SET = VECTORS["sets"]["secp256k1"]
ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
SIGNERS = (1, 2)
LAGRANGE = {1: 2, 2: -1}


def number(data: bytes) -> int:
    return int.from_bytes(data, "big")


def scalar(value: int) -> bytes:
    return (value % ORDER).to_bytes(32, "big")


def scalars(data: bytes) -> list[int]:
    return [number(data[at : at + 32]) for at in range(0, len(data), 32)]


def uniform(data: bytes) -> int:
    first = number(data[:32])
    return first if 0 < first < ORDER else number(data[32:])


def point_multiply(factor: int, point: bytes = b"") -> bytes:
    """factor * point, or factor * G."""
    if point:
        return PublicKey(point).multiply(scalar(factor)).format()
    return PrivateKey(scalar(factor)).public_key.format()


def point_add(*points: bytes) -> bytes:
    return PublicKey.combine_keys([PublicKey(point) for point in points]).format()


def bits(data: bytes) -> list[int]:
    return [byte >> (7 - at) & 1 for byte in data for at in range(8)]


def xor(left: bytes, right: bytes) -> bytes:
    return (number(left) ^ number(right)).to_bytes(len(left), "big")


def u16(value: int) -> bytes:
    return value.to_bytes(2, "big")


def u32(value: int) -> bytes:
    return value.to_bytes(4, "big")


def encode_fields(tag: str, *fields: bytes) -> bytes:
    name = tag.encode()
    return u16(len(name)) + name + u32(len(fields)) + b"".join(u32(len(each)) + each for each in fields)


def tagged_hash(tag: str, *fields: bytes) -> bytes:
    return sha256(encode_fields(tag, *fields)).digest()


class SessionHashes:
    """H and H2 between a sender and a receiver of one session."""

    def __init__(self, session: bytes, sender: int, receiver: int) -> None:
        self._names = session, u16(sender), u16(receiver)

    def h(self, tag: str, *fields: bytes) -> bytes:
        return tagged_hash(tag, *self._names, *fields)

    def h2(self, tag: str, *fields: bytes) -> bytes:
        return sha512(encode_fields(tag, *self._names, *fields)).digest()


def column_hash(key: bytes, column: bytes) -> bytes:
    """h: GHASH under both keys, and the last 256 bits added."""

    def ghash(half: bytes) -> bytes:
        # One block of zeros: the point of GHASH.
        point = number(Cipher(algorithms.AES(half), modes.ECB()).encryptor().update(bytes(16)))  # noqa: S305
        said = column[:-32] + bytes(-(len(column) - 32) % 16)
        blocks = (number(said[at : at + 16]) for at in range(0, len(said), 16))
        # The last factor is what is left of the block of lengths.
        total = gf_multiply(reduce(lambda sum, block: gf_multiply(sum ^ block, point), blocks, 0), point)
        return total.to_bytes(16, "big")

    return xor(ghash(key[:32]) + ghash(key[32:]), column[-32:])


def gf_multiply(left: int, right: int) -> int:
    """In the field of NIST SP 800-38D."""
    product = 0
    for at in range(127, -1, -1):
        product ^= right if left >> at & 1 else 0
        right = right >> 1 ^ (0xE1 << 120 if right & 1 else 0)
    return product


class Pair:
    """The 128 base transfers in one direction: the receiver's choices, the sender's two seeds of each."""

    def __init__(self, ssid: bytes, sender: int, receiver: int, secrets: Mapping[int, bytes]) -> None:
        names = SessionHashes(ssid, sender, receiver)
        secret = uniform(sha512(encode_fields("quorate/base-ot-sender/v1", secrets[sender])).digest())
        fields = encode_fields("quorate/base-ot-secrets/v1", secrets[receiver], names.h("quorate/base-ot/v1"))
        drawn = shake_256(fields).digest(16 + 256 * 64)
        wide = [drawn[at : at + 64] for at in range(16, len(drawn), 64)]
        self.choices, self.seeds = bits(drawn[:16]), []
        for k in range(128):

            def hashed(i: int, point: bytes, k: int = k) -> bytes:
                return point_from_uniform(names.h2("quorate/base-ot-point/v1", bytes([k, i]), point)).encoded

            chosen, other = self.choices[k], point_from_uniform(wide[128 + k]).encoded
            own = point_add(point_multiply(uniform(wide[k])), point_multiply(-1, hashed(chosen, other)))
            pair = (other, own) if chosen else (own, other)
            exchanged = [point_multiply(secret, point_add(pair[i], hashed(i, pair[1 - i]))) for i in (0, 1)]
            assert exchanged[chosen] == point_multiply(uniform(wide[k]), point_multiply(secret))
            self.seeds.append(
                [
                    names.h(
                        "quorate/base-ot-seed/v1",
                        bytes([k, i]),
                        b"".join(pair),
                        sha256(exchanged[i]).digest(),
                    )
                    for i in (0, 1)
                ]
            )


@pytest.fixture(scope="module")
def pairs() -> dict[tuple[int, int], Pair]:
    """By sender and receiver, from what the holders drew in the KeyGen."""
    session = tagged_hash("quorate/session/v1", bytes.fromhex(SET["context"]))
    ssid = tagged_hash("quorate/transcript/v1", session, b"\0", *map(bytes.fromhex, SET["bodies"][0]))
    label = encode_fields("quorate/dealing/pair-setup/v1")
    secrets = {
        index: hmac.digest(bytes.fromhex(drawn[1]), label, "sha512")[:32]
        for index, drawn in enumerate(SET["drawn"], start=1)
    }
    return {(sender, 3 - sender): Pair(ssid, sender, 3 - sender, secrets) for sender in SIGNERS}


class Request:
    """What receiver r asks of sender s in round 0."""

    def __init__(self, names: SessionHashes, pair: Pair, nonce: bytes, choices: bytes, mask: bytes) -> None:
        vector, binding = choices + mask, names.h("quorate/ot-expansion/v1", nonce)
        columns = [[shake_128(binding + seed).digest(len(vector)) for seed in seeds] for seeds in pair.seeds]
        sent = b"".join(xor(xor(zero, one), vector) for zero, one in columns)
        self.challenge = names.h("quorate/ot-extension/v1", nonce, sent)
        key = names.h2("quorate/ot-extension-key/v1", self.challenge)
        hashes = b"".join(column_hash(key, zero) for zero, _ in columns)
        proof = names.h("quorate/ot-extension-check/v1", self.challenge, hashes)
        self.message = sent + column_hash(key, vector) + proof
        self.transcript = names.h("quorate/ot-extension-transcript/v1", nonce, self.message)
        self.choices, self.delta = bits(choices), pair.choices
        spread = [bits(zero) for zero, _ in columns]
        self.rows = [[column[j] for column in spread] for j in range(len(self.choices))]


class Product:
    """The message of s about its two scalars, and both sides' shares."""

    def __init__(self, names: SessionHashes, request: Request, inputs: Sequence[int]) -> None:
        gadget = scalars(shake_256(encode_fields("quorate/gadget/v1")).digest(32 * len(request.rows)))
        binding, item = names.h("quorate/product-pads/v1", request.challenge, u16(0)), u16(0)

        def pad(j: int, row: Sequence[int], flip: int) -> list[int]:
            value = sum(
                (bit ^ flip & delta) << 127 - k
                for k, (bit, delta) in enumerate(zip(row, request.delta, strict=True))
            )
            return scalars(shake_128(binding + u32(j) + value.to_bytes(16, "big")).digest(96))

        known = [pad(j, row, 0) for j, row in enumerate(request.rows)]
        unknown = [pad(j, row, 1) for j, row in enumerate(request.rows)]
        ordered = [(u, k) if x else (k, u) for x, k, u in zip(request.choices, known, unknown, strict=True)]
        corrections = [[zero[m] - one[m] + inputs[m] for m in range(3)] for zero, one in ordered]
        encoded = b"".join(scalar(each) for three in corrections for each in three)
        first, second = scalars(names.h2("quorate/product-challenge/v2", request.transcript, item, encoded))
        checked = b"".join(scalar(zero[2] + first * zero[0] + second * zero[1]) for zero, _ in ordered)
        opened = scalar(inputs[2] + first * inputs[0] + second * inputs[1])
        self.message = encoded + opened + names.h("quorate/product-check/v1", item, checked)
        self.factor = sum(g for g, x in zip(gadget, request.choices, strict=True) if x)
        self.sender = [
            -sum(g * zero[m] for g, (zero, _) in zip(gadget, ordered, strict=True)) for m in (0, 1)
        ]
        self.receiver = [
            sum(
                g * (pad[m] + x * correction[m])
                for g, pad, x, correction in zip(gadget, known, request.choices, corrections, strict=True)
            )
            for m in (0, 1)
        ]


def child_tweak() -> int:
    """What leads from the root key to m/0/7, as BIP 32 has it."""
    certificate = bytes.fromhex(SET["certificate"])
    # The statement ends with chain code and pair hash; behind it are four signatures.
    code, total = certificate[-4 * 64 - 64 : -4 * 64 - 32], 0
    root = point_add(
        *(point_multiply(LAGRANGE[index] * int(SET["shares"][index - 1][0], 16)) for index in SIGNERS)
    )
    for step in (0, 7):
        derived = hmac.digest(
            code, (point_add(root, point_multiply(total)) if total else root) + u32(step), "sha512"
        )
        total, code = total + number(derived[:32]), derived[32:]
    return total


def test_an_implementation_of_the_written_specification_reproduces_the_test_vectors(
    pairs: dict[tuple[int, int], Pair],
) -> None:
    run = VECTORS["runs"]["sign-ecdsa/2"]
    session = tagged_hash("quorate/signing-session/v1", bytes.fromhex(run["context"]))
    drawn = {index: [bytes.fromhex(each) for each in run["drawn"][index - 1]] for index in SIGNERS}
    nonce, phi, ephemeral = ({index: uniform(drawn[index][at]) for index in SIGNERS} for at in (0, 1, 4))

    said, signed, requests = {}, {}, {}
    for index in SIGNERS:
        salt, fresh = drawn[index][2:4]
        commitment = tagged_hash(
            "quorate/nonce-commitment/v1", session, u16(index), salt, point_multiply(nonce[index])
        )
        said[index] = fresh + point_multiply(ephemeral[index]) + commitment
        message = tagged_hash("quorate/ecdsa-announcement/v1", session, u16(index), said[index])
        key = SigningKey(bytes.fromhex(SET["signing_seeds"][index - 1]))
        signed[index] = said[index] + key.sign(message).signature
        other = 3 - index
        # Who asks here was the sender of the base transfers.
        names = SessionHashes(session, other, index)
        requests[other, index] = Request(names, pairs[index, other], fresh, *drawn[index][5:7])
        assert body(signed[index] + requests[other, index].message) == run["bodies"][0][index - 1]

    ssid = tagged_hash("quorate/ecdsa-session/v1", session, said[1], said[2])
    common = sha256(point_multiply(ephemeral[1], point_multiply(ephemeral[2]))).digest()
    zero = uniform(SessionHashes(ssid, 1, 2).h2("quorate/zero-share/v1", u16(0), common))
    shares = {index: int(SET["shares"][index - 1][0], 16) + child_tweak() for index in SIGNERS}
    secret = {index: LAGRANGE[index] * shares[index] + (zero if index == 1 else -zero) for index in SIGNERS}
    products = {
        (index, 3 - index): Product(
            SessionHashes(ssid, index, 3 - index),
            requests[index, 3 - index],
            (nonce[index], secret[index], number(drawn[index][7])),
        )
        for index in SIGNERS
    }
    psi = {index: phi[index] - products[3 - index, index].factor for index in SIGNERS}
    for index in SIGNERS:
        product = products[index, 3 - index]
        points = (
            point_multiply(nonce[index])
            + point_multiply(secret[index])
            + b"".join(map(point_multiply, product.sender))
        )
        echo = signed[1] + signed[2]
        whole = echo + drawn[index][2] + points + scalar(psi[index]) + product.message
        assert body(whole) == run["bodies"][1][index - 1]

    point, hashed, sums = (
        point_add(point_multiply(nonce[1]), point_multiply(nonce[2])),
        number(sha256(b"pay 1").digest()),
        [0, 0],
    )
    for index in SIGNERS:
        mask = phi[index] + psi[3 - index]
        both = products[index, 3 - index].sender, products[3 - index, index].receiver
        u = nonce[index] * mask + sum(each[0] for each in both)
        v = secret[index] * mask + sum(each[1] for each in both)
        w = hashed * phi[index] + number(point[1:]) * v
        assert body(point + scalar(w) + scalar(u)) == run["bodies"][2][index - 1]
        sums = [sums[0] + w, sums[1] + u]
    s = sums[0] * pow(sums[1], -1, ORDER) % ORDER
    assert (scalar(number(point[1:])) + scalar(min(s, ORDER - s))).hex() == run["signatures"][0]["signature"]


def body(data: bytes) -> str:
    """As the vectors have it."""
    return data.hex() if len(data) <= 2048 else f"sha256:{sha256(data).hexdigest()}"
