#!/usr/bin/env python3
"""Verify a Quorate coordinator's claims about a request, signature, root key or address, on any machine.

The program needs only Python 3.9 or newer, this file, and beside it quorate_read.py, which decodes what a
signature does. It needs no package, network, secret key or other part of Quorate. It handles only public
data, so its arithmetic is written to be readable and is not constant-time.

First export the trust anchor on one of your own signer nodes:
    quorate-signer anchor export VAULT > anchor.json

Verify a request, before or after its approval. With --path and --address, also verify an address of its key:
    GET /v2/requests/{id}/intent            > request.json       the coordinator's claims, all checked here
    python3 quorate_verify.py --anchor anchor.json request.json
    python3 quorate_verify.py --anchor anchor.json request.json --path m/0/7 --address bc1q...

Verify a signature's receipt, and print what was signed, who approved it, and under which policy:
    GET /v2/requests/{id}/receipt           > receipt.json
    python3 quorate_verify.py --anchor anchor.json receipt.json

Verify a vault's addresses before you make a deposit, if you know the id of one holder's node:
    GET /v2/vaults/{id}/addresses?attest=1  > addresses.json     or that holder's `addresses --attest`
    python3 quorate_verify.py --node quo4Xor... --vault 6e46d04f-... addresses.json

Exit status 0 proves the following, provided that SHA-256, Ed25519 and the curves are secure:
  - The digest belongs to the displayed intent, and the rosters and policies are those that the intent names.
  - Every decision is signed with the key of a source or target holder, and enough holders approve.
  - A payment has the outside approvals that its spending tier requires, by approvers whom the policy lists or
    by holders of a certified share set of a Main group. The report names any such holder who has not proved a
    key share, as in receipts from before Quorate 0.9.0.
  - Every participant has signed the request's new share set twice. Its public shares are one sharing of the
    root key with exactly the displayed threshold, and its dealers were holders who approved.
  - A chain of certificates leads from that share set back to the anchor's KeyGen. Each certificate is signed
    by enough holders of the previous set and has the same root keys and chain codes.
  - Each signature in a receipt is over the displayed message, by the key at its path below the anchor's root
    key. Every passkey vote is signed by that passkey.
  - The address or extended public key belongs to the given child of the anchor's root key.
  - The addresses in a list belong to children of the anchor's root key. With --node, they belong to a root
    key that this node and all other holders' nodes have signed, for the vault that is displayed or named by
    --vault.

It does not prove:
  - that the anchor is yours. Export it on your own node, and compare its fingerprint (the grouped code) with
    another holder. A fingerprint is not a secret.
  - who controls a node id, or that two ids are two persons. Compare fingerprints for that. Only the
    coordinator enforces the rule that a requester's own vote does not count.
  - that the group whose holders gave outside approvals was the Main group at that time, with these holders,
    or that a passkey belongs to the person whom the policy names.
  - that holders still have their shares, keep them secret, or have erased old shares.
  - that no later request has replaced this share set, or that the times which holders state are true.
  - that a transaction was broadcast, or that its chain confirmed it and not a replacement. Look it up by its
    id.
  - with --open, anything that is listed in a note that begins with OPEN.
"""

from __future__ import annotations

import argparse
import base64
import hashlib
import hmac
import importlib
import json
import re
import signal
import sys
import unicodedata
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, partial
from io import TextIOWrapper
from pathlib import Path
from typing import Any

MAX_SAFE_INTEGER = 2**53 - 1
MAX_PARTICIPANTS = 100
MAX_APPROVERS = 32
MAX_ATTEMPTS = 5
# This allows one Refresh a day for more than a century.
MAX_CERTIFICATES = 1 << 16
MAX_LIFETIME_MS = 7 * 24 * 3600 * 1000
HARDENED = 2**31
ROLES = ("main", "signing", "recovery")
CURVE_NAMES = ("secp256k1", "ed25519")
SHARING_TYPES = ("KeyGen", "KeyGenFromKeyGroup", "Recovery", "Refresh", "Reshare", "Import")
# The request types that give a vault its key, with their protocols.
FIRST_TYPES = {"KeyGen": "keygen/1", "Import": "import/1"}
TYPES = (*SHARING_TYPES, "Sign", "Export", "RoleChange", "PolicyChange", "Erase")
# Each field of an approval that has a share proof, with its group and the request types that need it.
SHARE_PROOFS = (
    ("proof", "source", ("PolicyChange", "RoleChange", "Export")),
    ("target_proof", "target", ("RoleChange",)),
)


class Fault(Exception):
    """A failed check. `what` is the path of the invalid value in the input, and `message` says why."""

    def __init__(self, what: str, message: str) -> None:
        super().__init__(f"{what}: {message}")
        self.what = what
        self.message = message


def require(condition: bool, what: str, message: str) -> None:
    """Raise a `Fault` about the value at the path `what` unless `condition` is true."""
    if not condition:
        raise Fault(what, message)


# --- Files, as editors and other systems save them ----------------------------------------------------------

NOT_UTF8 = "is not valid UTF-8, and may be UTF-16 or an older encoding: save it as UTF-8"


def read_text(data: bytes, what: str) -> str:
    """Decode UTF-8 text and remove its byte order mark. Raises `Fault` for any other encoding."""
    try:
        text = data.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise Fault(what, NOT_UTF8) from None
    require("\0" not in text, what, NOT_UTF8)
    return text


def read_lines(data: bytes, what: str) -> list[bytes]:
    """Return the non-empty lines of an ASCII file, whatever its line endings are. Raises `Fault`."""
    require(data[:2] not in (b"\xff\xfe", b"\xfe\xff") and b"\0" not in data[:2], what, NOT_UTF8)
    lines = data.removeprefix(b"\xef\xbb\xbf").splitlines()
    return [line.strip(b" \t") for line in lines if line.strip(b" \t")]


# --- Canonical JSON (RFC 8785, with further restrictions) ---------------------------------------------------


def parse_json(text: str, what: str) -> Any:
    """Parse JSON strictly. Raises `Fault` for invalid JSON, duplicate keys and non-integer numbers."""

    def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        names = dict(pairs)
        require(len(names) == len(pairs), what, "contains a duplicate key")
        return names

    def refuse(number: str) -> Any:
        raise Fault(what, f"contains {number}, which is not an integer")

    try:
        return json.loads(text, object_pairs_hook=unique, parse_float=refuse, parse_constant=refuse)
    except (ValueError, RecursionError):
        raise Fault(what, "is not valid JSON") from None


def canonical(value: Any) -> str:
    """Serialize a value without floats by RFC 8785, which sorts keys by their UTF-16 code units."""

    def ordered(item: Any) -> Any:
        if isinstance(item, dict):
            return {name: ordered(item[name]) for name in sorted(item, key=lambda n: n.encode("utf-16-be"))}
        return [ordered(each) for each in item] if isinstance(item, list) else item

    return json.dumps(ordered(value), ensure_ascii=False, separators=(",", ":"))


def is_canonical(text: str, value: Any) -> bool:
    """Return whether `text` is the canonical JSON of `value`, in NFC and encodable as UTF-8."""
    try:
        text.encode()  # fails for a lone surrogate
        return canonical(value) == text and unicodedata.is_normalized("NFC", text)
    except (UnicodeEncodeError, RecursionError):
        return False


def parse_canonical(text: Any, what: str) -> Any:
    """Parse JSON. Raises `Fault` unless `text` is in canonical form."""
    require(isinstance(text, str), what, "must be text")
    value = parse_json(text, what)
    require(is_canonical(text, value), what, "is not in canonical form (RFC 8785, NFC)")
    return value


# --- Schemas of the signed documents: unknown fields are rejected, because their meaning is unknown ---------

Check = Callable[[Any, str], None]


def hexadecimal(size: int, *, optional: bool = False) -> Check:
    """Return a validator for lower-case hex of exactly `size` bytes. `optional` also allows ""."""

    def check(value: Any, what: str) -> None:
        fits = isinstance(value, str) and re.fullmatch(rf"[0-9a-f]{{{2 * size}}}", value) is not None
        require(fits or (optional and value == ""), what, f"must be {2 * size} lower-case hex digits")

    return check


def hex_text(limit: int, *, empty: bool = False) -> Check:
    """Return a validator for lower-case hex of 1 to `limit` bytes. `empty` also allows ""."""

    def check(value: Any, what: str) -> None:
        fits = isinstance(value, str) and re.fullmatch(r"(?:[0-9a-f]{2})*", value) is not None
        fits = fits and (value != "" or empty) and len(value) <= 2 * limit
        require(fits, what, f"must be at most {2 * limit} lower-case hex digits")

    return check


def integer(low: int = 0, high: int = MAX_SAFE_INTEGER) -> Check:
    def check(value: Any, what: str) -> None:
        # The exact type is compared, because True equals 1 in Python.
        require(
            type(value) is int and low <= value <= high, what, f"must be an integer between {low} and {high}"
        )

    return check


def string(limit: int, *, visible: bool = False) -> Check:
    """Return a validator for at most `limit` characters. `visible` requires visible ASCII characters."""

    def check(value: Any, what: str) -> None:
        require(
            isinstance(value, str) and len(value) <= limit,
            what,
            f"must be text of at most {limit} characters",
        )
        if visible:
            require(
                re.fullmatch(r"[!-~]+", value) is not None, what, "must contain only visible ASCII characters"
            )

    return check


def one_of(*choices: Any) -> Check:
    def check(value: Any, what: str) -> None:
        known = any(type(value) is type(choice) and value == choice for choice in choices)
        require(known, what, f"must be one of {', '.join(map(repr, choices))}")

    return check


def list_of(entry: Check, limit: int = MAX_PARTICIPANTS) -> Check:
    def check(value: Any, what: str) -> None:
        require(
            isinstance(value, list) and len(value) <= limit,
            what,
            f"must be a list of at most {limit} entries",
        )
        for position, item in enumerate(value):
            entry(item, f"{what}[{position}]")

    return check


def nullable(inner: Check) -> Check:
    def check(value: Any, what: str) -> None:
        if value is not None:
            inner(value, what)

    return check


def record(**fields: Check) -> Check:
    """Return a validator for a JSON object that has exactly these `fields`."""

    def check(value: Any, what: str) -> None:
        require(isinstance(value, dict), what, "must be an object")
        for name in sorted(set(value) ^ set(fields)):
            raise Fault(
                f"{what}.{name}", "is missing" if name in fields else "is not supported by this program"
            )
        for name, inner in fields.items():
            inner(value[name], f"{what}.{name}")

    return check


def sparse_record(required: Mapping[str, Check], **optional: Check) -> Check:
    """Return a validator like `record` for an object whose `optional` fields are omitted when empty."""

    def check(value: Any, what: str) -> None:
        require(isinstance(value, dict), what, "must be an object")
        record(**required, **{name: each for name, each in optional.items() if value.get(name)})(value, what)

    return check


def root_key_shape(value: Any, what: str) -> None:
    """Validate a root key and its chain code, as intents and anchors list them."""
    is_secp256k1 = isinstance(value, dict) and value.get("curve") == "secp256k1"
    record(
        curve=one_of(*CURVE_NAMES),
        root_key=hexadecimal(33 if is_secp256k1 else 32),
        chain_code=hexadecimal(32),
    )(value, what)


def creators_shape(value: Any, what: str) -> None:
    """Validate a policy's mapping from request types to the roles that may create them."""
    require(isinstance(value, dict), what, "must be an object")
    for name, who in value.items():
        one_of(*TYPES)(name, f"{what}: name")
        list_of(one_of("admin", "operator", "approver", "robot"))(who, f"{what}.{name}")


IDENTIFIER = string(64, visible=True)
VERSION = one_of(1)
BOOLEAN = one_of(True, False)
COUNT = integer(1, MAX_PARTICIPANTS)

GROUP = record(
    group_id=IDENTIFIER,
    role=one_of(*ROLES),
    manifest_hash=hexadecimal(32),
    threshold=integer(2, MAX_PARTICIPANTS),
    participants=COUNT,
    epoch=integer(1),
    certificate_hash=hexadecimal(32, optional=True),
)
PATH = list_of(integer(0, HARDENED - 1), 255)
SIGN_FIELDS: Mapping[str, Check] = {
    "scheme": one_of("ecdsa", "bip340", "ed25519", "ed25519-cobo"),
    "hash": one_of("sha256", "sha256d", "keccak256", "none"),
    "items": list_of(
        record(
            message=hex_text(96 * 1024, empty=True),
            path=PATH,
            tweaks=list_of(record(scalar=hexadecimal(32), x_only=BOOLEAN), 8),
        ),
        limit=64,
    ),
}
PAYLOAD: Mapping[str, Check] = {
    "as": one_of("evm", "evm-typed", "evm-userop", "psbt", "solana", "raw"),
    "data": hex_text(224 * 1024, empty=True),
    "path": PATH,
}


def sign_shape(value: Any, what: str) -> None:
    """Validate an intent's `sign` object. It has `payloads` only if the items alone cannot be decoded."""
    fields = dict(SIGN_FIELDS)
    if isinstance(value, dict) and "payloads" in value:
        fields["payloads"] = list_of(record(**PAYLOAD), limit=64)
    record(**fields)(value, what)


# The fields that only the intents of one request type have.
TYPE_FIELDS: Mapping[str, Mapping[str, Check]] = {
    "Sign": {"sign": sign_shape},
    "Export": {
        "export": record(
            node_id=IDENTIFIER,
            signing_key=hexadecimal(32),
            encryption_key=hexadecimal(32),
            key=hexadecimal(32),
            signature=hexadecimal(64),
        )
    },
    "Import": {"import": record(node_id=IDENTIFIER)},
}
INTENT_FIELDS = {
    "v": VERSION,
    "domain": one_of("vault"),
    "organisation_id": IDENTIFIER,
    "vault_id": IDENTIFIER,
    "request_id": string(32, visible=True),
    "type": one_of(*TYPES),
    "source": nullable(GROUP),
    "target": GROUP,
    "expected": list_of(root_key_shape, len(CURVE_NAMES)),
    "eligible": list_of(IDENTIFIER),
    "replaces": list_of(record(old=IDENTIFIER, new=IDENTIFIER)),
    "retires": list_of(
        record(group_id=IDENTIFIER, epoch=integer(1), certificate_hash=hexadecimal(32)), limit=16
    ),
    "new_policy_hash": hexadecimal(32, optional=True),
    "original_main": one_of("", "retired", "signing"),
    "operators_needed": COUNT,
    "overlap_accepted": BOOLEAN,
    "curves": list_of(one_of(*CURVE_NAMES), len(CURVE_NAMES)),
    "protocol": string(32),
    "min_software": string(32, visible=True),
    "policy_hash": hexadecimal(32),
    "requester": record(kind=one_of("member", "robot"), id=string(64), api_key=string(66)),
    "not_before": integer(),
    "expires": integer(),
    "nonce": hexadecimal(32),
    "description": string(1000),
}


NAMED_SETS = list_of(
    record(group_id=IDENTIFIER, epoch=integer(1), certificate_hash=hexadecimal(32)), limit=256
)
HISTORY = sparse_record(
    {"after": hexadecimal(32, optional=True)},
    sets=NAMED_SETS,
    settles=list_of(hexadecimal(32), limit=4096),
    keeps=NAMED_SETS,
    starts_line=BOOLEAN,
    repairs=list_of(IDENTIFIER),
    approvals=COUNT,
)


def intent_shape(value: Any, what: str) -> None:
    """Validate the fields of an intent, which depend on its type."""
    kind = value.get("type") if isinstance(value, dict) else None
    members = dict(TYPE_FIELDS.get(str(kind), {}))
    if kind == "Erase" and "remaining_recovery" in value:
        members["remaining_recovery"] = hexadecimal(32)
    if kind == "PolicyChange" and value.get("lifts"):
        members["lifts"] = list_of(record(node_id=IDENTIFIER, time=integer()), limit=1024)
    if kind == "Sign" and value.get("gas_for"):
        members["gas_for"] = list_of(integer(0, 999_999), limit=64)
    if kind not in (None, "Sign") and "history" in value:
        members["history"] = HISTORY
    record(**INTENT_FIELDS, **members)(value, what)


PASSKEY = record(
    id=hex_text(1023),
    algorithm=one_of("ES256", "EdDSA", "RS256"),
    public_key=hex_text(512),
    rp_id=string(128),
    origins=list_of(string(128), limit=4),
    user_verification=one_of("required"),
    label=string(40),
)
CARD = record(
    v=VERSION,
    node_id=IDENTIFIER,
    signing_key=hexadecimal(32),
    encryption_key=hexadecimal(32),
    kind=one_of("api", "service"),
    version=integer(1),
    method=one_of("node", "passkey", "both"),
    credentials=list_of(PASSKEY, limit=4),
)
MANIFEST = record(
    v=VERSION,
    organisation_id=IDENTIFIER,
    vault_id=IDENTIFIER,
    group_id=IDENTIFIER,
    role=one_of(*ROLES),
    epoch=integer(1),
    threshold=integer(2, MAX_PARTICIPANTS),
    participants=COUNT,
    holders=list_of(record(index=COUNT, card=CARD, signature=hexadecimal(64))),
)


def amounts_shape(value: Any, what: str) -> None:
    """Validate a mapping from asset symbols to decimal amounts in their canonical text form."""
    require(isinstance(value, dict), what, "must be an object")
    for symbol, amount in value.items():
        written = isinstance(amount, str) and re.fullmatch(r"(0|[1-9][0-9]*)(\.[0-9]*[1-9])?", amount)
        require(bool(written), f"{what}.{symbol}", "must be a decimal number in a string")


POLICY_FIELDS = {
    "v": VERSION,
    "vault_id": IDENTIFIER,
    "creators": creators_shape,
    "request_lifetime": integer(60_000, MAX_LIFETIME_MS),
    "required_approvals": integer(2, MAX_PARTICIPANTS),
    "erase_grace": integer(0, 90 * 24 * 3600 * 1000),
    "shared_nodes": BOOLEAN,
    "predecessor": hexadecimal(32, optional=True),
}


def address_book_shape(max_recipients: int, max_name: int) -> Check:
    entry = {"name": string(max_name), "chain": string(64), "address": string(100, visible=True)}
    token = record(
        chain=string(64), contract=string(100), symbol=string(16, visible=True), decimals=integer(0, 36)
    )
    contract = sparse_record(entry, descriptor=hexadecimal(32), asset=string(16, visible=True))
    recipients = list_of(sparse_record(entry, memo=string(256)), max_recipients)
    return sparse_record({"payees": recipients, "tokens": list_of(token)}, contracts=list_of(contract, 500))


def policy_book_shape(value: Any, what: str) -> None:
    """Validate a policy's address book, which has either a few entries or the hash of an attachment."""
    is_attached = isinstance(value, dict) and "hash" in value
    (record(hash=hexadecimal(32)) if is_attached else address_book_shape(100, 40))(value, what)


def conditions_shape(value: Any, what: str) -> None:
    """Validate the conditions on a call's arguments. A struct has an object with conditions."""
    require(isinstance(value, dict), what, "must be an object")
    for name, each in value.items():
        (conditions_shape if isinstance(each, dict) else string(1024))(each, f"{what}.{name}")


ALLOWED_CALL = record(
    contract=string(64), function=string(2048), arguments=conditions_shape, payable=BOOLEAN, suffix=BOOLEAN
)
TIER = sparse_record(
    {"above": amounts_shape, "approvals": integer(2, MAX_PARTICIPANTS)}, outside_approvals=COUNT
)
APPROVER = record(id=IDENTIFIER, name=string(64), credentials=list_of(PASSKEY, limit=4))


def approvers_shape(value: Any, what: str) -> None:
    """Validate a policy's approvers. Their ids are UUIDs, so that none of them is the id of a node."""
    list_of(APPROVER, MAX_APPROVERS)(value, what)
    require(bool(value), what, "must be omitted if it is empty")
    seen: set[str] = set()
    for position, each in enumerate(value):
        where = f"{what}[{position}]"
        is_uuid = re.fullmatch(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", each["id"]) is not None
        require(is_uuid, f"{where}.id", "must be a UUID in lower case")
        require(bool(each["credentials"]), f"{where}.credentials", "must list at least one passkey")
        own = {each["id"], *passkey_keys(each)}
        require(not own & seen, where, "has the id or a passkey of another approver")
        seen |= own


def passkey_keys(*owners: Mapping[str, Any]) -> set[str]:
    """Return the public keys of the passkeys of these holders' cards or listed approvers."""
    return {each["public_key"] for owner in owners for each in owner["credentials"]}


# The optional fields of a policy.
POLICY_EXTRAS = {
    "book": policy_book_shape,
    "spending": list_of(TIER, 16),
    "approvers": approvers_shape,
    "calls": list_of(ALLOWED_CALL, 64),
    "erase_after_backup": lambda value, what: require(value is True, what, "must be true, or omitted"),
    "requester_votes": lambda value, what: require(value is True, what, "must be true, or omitted"),
}


def policy_shape(value: Any, what: str) -> None:
    require(isinstance(value, dict), what, "must be an object")
    allowed = value.get("creators", {})
    creators_shape(allowed, f"{what}.creators")
    more: dict[str, Check] = {}
    if "Export" in allowed:
        more["export_approvals"] = integer(2, MAX_PARTICIPANTS)
    more |= {name: check for name, check in POLICY_EXTRAS.items() if name in value}
    record(**POLICY_FIELDS, **more)(value, what)


APPROVAL = sparse_record(
    {
        "v": VERSION,
        "digest": hexadecimal(32),
        "decision": one_of("approve", "reject", "withdraw"),
        "node_id": IDENTIFIER,
        "time": integer(),
        "reason": string(500),
        "signature": hexadecimal(64),
    },
    proof=hex_text(65),
    target_proof=hex_text(65),
)
PASSKEY_APPROVAL = record(
    v=VERSION,
    digest=hexadecimal(32),
    decision=one_of("approve", "reject", "withdraw"),
    node_id=IDENTIFIER,
    credential_id=hex_text(1023),
    time=integer(),
    reason=string(500),
    authenticator_data=hex_text(1024),
    client_data=hex_text(2048),
    signature=hex_text(512),
)
ANCHOR = record(
    v=VERSION,
    organisation_id=IDENTIFIER,
    vault_id=IDENTIFIER,
    certificate_hash=hexadecimal(32),
    root_keys=list_of(root_key_shape, len(CURVE_NAMES)),
    policy_hash=hexadecimal(32),
    main_group_id=IDENTIFIER,
    main_since=integer(),
)


# --- Hashes and encodings -----------------------------------------------------------------------------------


def tagged_hash(tag: str, *fields: bytes) -> bytes:
    """Return Quorate's tagged SHA-256 hash of `fields`.

    The input is the u16 length of the tag, the tag, the u32 number of fields, and then the u32 length and the
    bytes of each field.
    """
    parts = [len(tag).to_bytes(2, "big"), tag.encode(), len(fields).to_bytes(4, "big")]
    for each in fields:
        parts += [len(each).to_bytes(4, "big"), each]
    return hashlib.sha256(b"".join(parts)).digest()


def tagged(tag: str, message: bytes) -> bytes:
    """Return the BIP 340 tagged hash of `message`."""
    prefix = hashlib.sha256(tag.encode()).digest()
    return hashlib.sha256(prefix + prefix + message).digest()


def base58(data: bytes) -> str:
    alphabet = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
    number, digits = int.from_bytes(data, "big"), ""
    while number:
        number, digit = divmod(number, 58)
        digits = alphabet[digit] + digits
    return "1" * (len(data) - len(data.lstrip(b"\0"))) + digits


def base58check(payload: bytes) -> str:
    return base58(payload + hashlib.sha256(hashlib.sha256(payload).digest()).digest()[:4])


def segwit_address(prefix: str, version: int | None, program: bytes) -> str:
    """Encode a Bech32 address (BIP 173), with the checksum of BIP 350 from witness version 1 on.

    `version` is None for a Cosmos address, which has no witness version.
    """
    alphabet = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
    number = int.from_bytes(program, "big") << (-8 * len(program) % 5)
    size = (8 * len(program) + 4) // 5
    data = [] if version is None else [version]
    data += [number >> 5 * at & 31 for at in reversed(range(size))]
    expanded = [ord(c) >> 5 for c in prefix] + [0] + [ord(c) & 31 for c in prefix]
    checksum = 1
    for value in [*expanded, *data, 0, 0, 0, 0, 0, 0]:
        top, checksum = checksum >> 25, (checksum & 0x1FFFFFF) << 5 ^ value
        for bit, generator in enumerate((0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)):
            checksum ^= generator if top >> bit & 1 else 0
    checksum ^= 0x2BC830A3 if version else 1
    data += [checksum >> 5 * at & 31 for at in reversed(range(6))]
    return prefix + "1" + "".join(alphabet[value] for value in data)


def ripemd160(data: bytes) -> bytes:
    """Return the RIPEMD-160 hash of `data` (Dobbertin, Bosselaers, Preneel 1996).

    It is implemented here because many builds of OpenSSL 3, and so of hashlib, lack it.
    """
    # `shifts` has one row for each round, with the rotation for each message word. The additive constants of
    # both lines and the functions of the left line follow.
    shifts = (
        "befc5879bdef6798",
        "cdbf6997cfbd7877",
        "dfeb7768dedc5569",
        "ebce8655fcfe9986",
        "fcdd9586ebcb8655",
    )
    left_constants = (0, 0x5A827999, 0x6ED9EBA1, 0x8F1BBCDC, 0xA953FD4E)
    right_constants = (0x50A28BE6, 0x5C4DD124, 0x6D703EF3, 0x7A6D76E9, 0)
    functions: tuple[Callable[[int, int, int], int], ...] = (
        lambda x, y, z: x ^ y ^ z,
        lambda x, y, z: (x & y) | (~x & z),
        lambda x, y, z: (x | ~y) ^ z,
        lambda x, y, z: (x & z) | (y & ~z),
        lambda x, y, z: x ^ (y | ~z),
    )
    rho = (7, 4, 13, 1, 10, 6, 15, 3, 12, 0, 9, 5, 2, 14, 11, 8)

    def rotated(value: int, count: int) -> int:
        value &= 0xFFFFFFFF
        return (value << count | value >> (32 - count)) & 0xFFFFFFFF

    def line(
        order: list[int], constants: Sequence[int], mixers: Sequence[Callable[[int, int, int], int]]
    ) -> list[int]:
        a, b, c, d, e = state
        for number, mix in enumerate(mixers):
            for word in order:
                total = a + mix(b, c, d) + words[word] + constants[number]
                total = rotated(total, int(shifts[number][word], 16))
                a, b, c, d, e = e, (total + e) & 0xFFFFFFFF, b, rotated(c, 10), d
            order = [rho[word] for word in order]
        return [a, b, c, d, e]

    state = [0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476, 0xC3D2E1F0]
    padded = data + b"\x80" + bytes(-(len(data) + 9) % 64) + (8 * len(data)).to_bytes(8, "little")
    for at in range(0, len(padded), 64):
        words = [int.from_bytes(padded[i : i + 4], "little") for i in range(at, at + 64, 4)]
        left = line(list(range(16)), left_constants, functions)
        right = line([(9 * i + 5) % 16 for i in range(16)], right_constants, functions[::-1])
        state = [(state[(i + 1) % 5] + left[(i + 2) % 5] + right[(i + 3) % 5]) & 0xFFFFFFFF for i in range(5)]
    return b"".join(word.to_bytes(4, "little") for word in state)


def hash160(data: bytes) -> bytes:
    return ripemd160(hashlib.sha256(data).digest())


def keccak256(data: bytes) -> bytes:
    """Return Ethereum's Keccak-256, whose original padding lacks the two bits that SHA3-256 adds."""
    return sponge(data, 0x01)


@cache  # the same few addresses recur in a vault's transactions
def ethereum_address(account: bytes) -> str:
    """Format a 20-byte account as an address whose capitalization is a checksum (EIP-55)."""
    plain = account.hex()
    mask = keccak256(plain.encode()).hex()
    return "0x" + "".join(c.upper() if mask[i] >= "8" else c for i, c in enumerate(plain))


def sponge(data: bytes, padding: int) -> bytes:
    """Return 32 bytes of the Keccak[512] sponge. `padding` is the byte that follows the message."""
    rate = 136
    padded = bytearray(data + bytes(rate - len(data) % rate))
    padded[len(data)] ^= padding
    padded[-1] ^= 0x80
    lanes = [0] * 25
    for block in range(0, len(padded), rate):
        for at in range(rate // 8):
            lanes[at] ^= int.from_bytes(padded[block + 8 * at : block + 8 * at + 8], "little")
        lanes = keccak_f(lanes)
    return b"".join(lane.to_bytes(8, "little") for lane in lanes[:4])


def keccak_f(lanes: list[int]) -> list[int]:
    """Apply the Keccak-f permutation (FIPS 202, 3.2 and 3.3). Lane (x, y) is at index x + 5y."""

    def rotated(lane: int, count: int) -> int:
        return (lane << count | lane >> (64 - count)) & (2**64 - 1)

    register = 1
    for _ in range(24):
        sums = [lanes[x] ^ lanes[x + 5] ^ lanes[x + 10] ^ lanes[x + 15] ^ lanes[x + 20] for x in range(5)]
        theta = [sums[(x + 4) % 5] ^ rotated(sums[(x + 1) % 5], 1) for x in range(5)]
        lanes = [lane ^ theta[at % 5] for at, lane in enumerate(lanes)]
        moved, x, y = lanes[:], 1, 0
        for step in range(24):
            lane = rotated(lanes[x + 5 * y], (step + 1) * (step + 2) // 2 % 64)
            x, y = y, (2 * x + 3 * y) % 5
            moved[x + 5 * y] = lane
        for at in range(25):
            row = at - at % 5
            lanes[at] = moved[at] ^ (~moved[row + (at + 1) % 5] & moved[row + (at + 2) % 5])
        for bit in range(7):
            lanes[0] ^= (register & 1) << ((1 << bit) - 1)
            register = register << 1 ^ (0x171 if register & 0x80 else 0)
    return lanes


# --- Curves -------------------------------------------------------------------------------------------------

Point = tuple[int, ...]


class Curve(ABC):
    """An elliptic curve whose `base` point has prime `order`. Compare points by their encodings."""

    order: int
    neutral: Point
    base: Point

    @abstractmethod
    def add(self, left: Point, right: Point) -> Point: ...

    @abstractmethod
    def negate(self, point: Point) -> Point: ...

    @abstractmethod
    def encode(self, point: Point) -> bytes: ...

    @abstractmethod
    def decode(self, data: bytes, what: str) -> Point:
        """Decode a point. Raises `Fault` unless `data` is the canonical encoding of a point on the curve."""

    def multiply(self, scalar: int, point: Point) -> Point:
        result = self.neutral
        while scalar:
            if scalar & 1:
                result = self.add(result, point)
            point, scalar = self.add(point, point), scalar >> 1
        return result

    def is_neutral(self, point: Point) -> bool:
        return self.encode(point) == self.encode(self.neutral)

    @abstractmethod
    def decode_key(self, data: bytes, what: str) -> Point:
        """Decode a public key or share, which must be a non-identity point of the prime-order group."""


class Weierstrass(Curve):
    """The curve y^2 = x^3 + ax + b modulo p.

    Points are affine, and () is the point at infinity. The encoding is the compressed form of SEC 1, 2.3.
    """

    neutral: Point = ()

    def __init__(self, name: str, p: int, a: int, b: int, order: int, base: Point) -> None:
        self.name, self.p, self.a, self.b, self.order, self.base = name, p, a, b, order, base

    def add(self, left: Point, right: Point) -> Point:
        if not left or not right:
            return left or right
        (x1, y1), (x2, y2) = left, right
        if x1 == x2:
            if (y1 + y2) % self.p == 0:
                return ()
            slope = (3 * x1 * x1 + self.a) * pow(2 * y1, -1, self.p)
        else:
            slope = (y2 - y1) * pow(x2 - x1, -1, self.p)
        x = (slope * slope - x1 - x2) % self.p
        return (x, (slope * (x1 - x) - y1) % self.p)

    def multiply(self, scalar: int, point: Point) -> Point:
        """Return scalar * point, using Jacobian coordinates so that only one inversion is needed.

        The triple (x, y, z) represents the point (x / z^2, y / z^3).
        """
        p, x, y, z = self.p, 0, 1, 0
        for bit in bin(scalar)[2:] if point else "":
            square = y * y % p
            s, m = 4 * x * square % p, (3 * x * x + self.a * pow(z, 4, p)) % p
            x, z = (m * m - 2 * s) % p, 2 * y * z % p
            y = (m * (s - x) - 8 * square * square) % p
            if bit == "0":
                continue
            h, r = (point[0] * z * z - x) % p, (point[1] * z**3 - y) % p
            if z == 0 or h == 0:
                # The addition formula does not cover a running sum that is infinity, the point itself, or its
                # negative.
                x, y, z = (*self.add(self.affine(x, y, z), point), 1) if z == 0 or r == 0 else (0, 1, 0)
                continue
            cube, s = h**3 % p, x * h * h % p
            x, z = (r * r - cube - 2 * s) % p, z * h % p
            y = (r * (s - x) - y * cube) % p
        return self.affine(x, y, z)

    def affine(self, x: int, y: int, z: int) -> Point:
        inverse = pow(z, -1, self.p) if z else 0
        return (x * inverse**2 % self.p, y * inverse**3 % self.p) if z else ()

    def negate(self, point: Point) -> Point:
        return (point[0], self.p - point[1]) if point else ()

    def encode(self, point: Point) -> bytes:
        return bytes([2 + point[1] % 2]) + point[0].to_bytes(32, "big") if point else b"\0"

    def decode(self, data: bytes, what: str) -> Point:
        x = int.from_bytes(data[1:], "big")
        square = (x**3 + self.a * x + self.b) % self.p
        # This square root works because p is 3 modulo 4 for both curves.
        y = pow(square, (self.p + 1) // 4, self.p)
        valid = len(data) == 33 and data[0] in (2, 3) and x < self.p and y * y % self.p == square
        require(valid, what, f"is not a point on {self.name}")
        return (x, y if y % 2 == data[0] % 2 else self.p - y)

    def decode_key(self, data: bytes, what: str) -> Point:
        # No further check is needed: the curve has prime order (SEC 2), and infinity has no encoding here.
        return self.decode(data, what)


class Ed25519(Curve):
    """The Ed25519 curve (RFC 8032, 5.1), with points in extended coordinates (X, Y, Z, T)."""

    p = 2**255 - 19
    order = 2**252 + 27742317777372353535851937790883648493
    d = -121665 * pow(121666, -1, p) % p
    neutral: Point = (0, 1, 1, 0)

    def __init__(self) -> None:
        self.base = self.decode(b"\x58" + b"\x66" * 31, "base point")

    def add(self, left: Point, right: Point) -> Point:
        p = self.p
        (x1, y1, z1, t1), (x2, y2, z2, t2) = left, right
        a, b = (y1 - x1) * (y2 - x2) % p, (y1 + x1) * (y2 + x2) % p
        c, d = 2 * t1 * t2 * self.d % p, 2 * z1 * z2 % p
        e, f, g, h = b - a, d - c, d + c, b + a
        return (e * f % p, g * h % p, f * g % p, e * h % p)

    def negate(self, point: Point) -> Point:
        x, y, z, t = point
        return (-x % self.p, y, z, -t % self.p)

    def encode(self, point: Point) -> bytes:
        inverse = pow(point[2], -1, self.p)
        x, y = point[0] * inverse % self.p, point[1] * inverse % self.p
        return (y | (x & 1) << 255).to_bytes(32, "little")

    def decode(self, data: bytes, what: str) -> Point:
        """Decode a point as in RFC 8032, 5.1.3. Raises `Fault`."""
        number = int.from_bytes(data, "little")
        y, sign = number & (1 << 255) - 1, number >> 255
        numerator, denominator = (y * y - 1) % self.p, (self.d * y * y + 1) % self.p
        square = numerator * pow(denominator, -1, self.p) % self.p
        x = pow(square, (self.p + 3) // 8, self.p)
        if x * x % self.p != square:
            x = x * pow(2, (self.p - 1) // 4, self.p) % self.p
        valid = len(data) == 32 and y < self.p and x * x % self.p == square and (x or not sign)
        require(bool(valid), what, "is not a point on Ed25519")
        x = x if x & 1 == sign else self.p - x
        return (x, y, 1, x * y % self.p)

    def decode_key(self, data: bytes, what: str) -> Point:
        point = self.decode(data, what)
        require(is_in_prime_group(point), what, "is not a point in the prime-order subgroup")
        return point


ED25519 = Ed25519()
# The parameters are from SEC 2, 2.4.1 and 2.4.2. Vault keys use secp256k1, and passkeys use P-256.
SECP256K1 = Weierstrass(
    name="secp256k1",
    p=2**256 - 2**32 - 977,
    a=0,
    b=7,
    order=0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141,
    base=(
        0x79BE667EF9DCBBAC55A06295CE870B07029BFCDB2DCE28D959F2815B16F81798,
        0x483ADA7726A3C4655DA4FBFC0E1108A8FD17B448A68554199C47D08FFB10D4B8,
    ),
)
P256 = Weierstrass(
    name="P-256",
    p=2**256 - 2**224 + 2**192 + 2**96 - 1,
    a=-3,
    b=0x5AC635D8AA3A93E7B3EBBD55769886BC651D06B0CC53B0F63BCE3C3E27D2604B,
    order=0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551,
    base=(
        0x6B17D1F2E12C4247F8BCE6E563A440F277037D812DEB33A0F4A13945D898C296,
        0x4FE342E2FE1A7F9B8EE7EB4A7C0F9E162BCE33576B315ECECBB6406837BF51F5,
    ),
)
CURVES: Mapping[str, Curve] = {"secp256k1": SECP256K1, "ed25519": ED25519}


@cache  # all share sets of a vault have the same root key
def is_in_prime_group(point: Point) -> bool:
    """Return whether an Ed25519 point is in the prime-order subgroup and is not the identity."""
    whole = ED25519.multiply(ED25519.order, point)
    return ED25519.is_neutral(whole) and not ED25519.is_neutral(point)


@cache  # a holder's card is often in both rosters
def is_signed(verify_key: bytes, message: bytes, signature: bytes) -> bool:
    """Verify an Ed25519 signature (RFC 8032, 5.1.7, without the cofactor).

    The check is as strict as the signer nodes' library. It accepts only canonical S and canonical encodings,
    and rejects keys and nonces of small order.
    """
    scalar = int.from_bytes(signature[32:], "little")
    if len(signature) != 64 or scalar >= ED25519.order:
        return False
    try:
        key = ED25519.decode(verify_key, "verify key")
    except Fault:
        return False
    digest = hashlib.sha512(signature[:32] + verify_key + message).digest()
    challenge = int.from_bytes(digest, "little") % ED25519.order
    nonce = ED25519.add(
        ED25519.multiply(scalar, ED25519.base), ED25519.negate(ED25519.multiply(challenge, key))
    )
    small = any(ED25519.is_neutral(ED25519.multiply(8, point)) for point in (key, nonce))
    return ED25519.encode(nonce) == signature[:32] and not small


def is_rsa_signed(modulus: bytes, message: bytes, signature: bytes) -> bool:
    """Verify a passkey's RS256 signature: RSASSA-PKCS1-v1_5 with SHA-256 and e = 65537 (RFC 8017, 8.2.2)."""
    number, size = int.from_bytes(modulus, "big"), len(modulus)
    opened = int.from_bytes(signature, "big")
    if not 256 <= size == len(signature) or opened >= number:
        return False
    digest_info = bytes.fromhex("3031300d060960864801650304020105000420") + hashlib.sha256(message).digest()
    padded = b"\x00\x01" + b"\xff" * (size - len(digest_info) - 3) + b"\x00" + digest_info
    return pow(opened, 65537, number).to_bytes(size, "big") == padded


def ecdsa_point(curve: Weierstrass, key: Point, digest: bytes, r: int, s: int) -> Point:
    """Verify an ECDSA signature (SEC 1, 4.1.4), and return its nonce point R, or () if it is invalid."""
    if not (0 < r < curve.order and 0 < s < curve.order):
        return ()
    inverse = pow(s, -1, curve.order)
    of_base = int.from_bytes(digest, "big") * inverse % curve.order
    point = curve.add(curve.multiply(of_base, curve.base), curve.multiply(r * inverse % curve.order, key))
    return point if point and point[0] % curve.order == r else ()


def der(r: int, s: int) -> bytes:
    """Encode the non-negative numbers `r` and `s` as a DER sequence (X.690)."""
    fields = b""
    for number in (r, s):
        digits = number.to_bytes(number.bit_length() // 8 + 1, "big")
        fields += bytes([2, len(digits) & 0xFF]) + digits
    return bytes([0x30, len(fields) & 0xFF]) + fields


def is_p256_signed(public_key: bytes, message: bytes, signature: bytes) -> bool:
    """Verify a passkey's ES256 signature, which must be in canonical DER."""
    numbers, at = [], 2
    for _ in ("r", "s"):
        size = signature[at + 1] if len(signature) > at + 1 else 0
        numbers.append(int.from_bytes(signature[at + 2 : at + 2 + size], "big"))
        at += 2 + size
    if signature != der(*numbers):
        return False
    key = P256.decode(public_key, "passkey")
    return bool(ecdsa_point(P256, key, hashlib.sha256(message).digest(), *numbers))


def is_bip340_signed(key: bytes, message: bytes, signature: bytes) -> bool:
    """Verify a BIP 340 signature. `key` is the 32-byte x-coordinate of a point with an even y."""
    challenge = int.from_bytes(tagged("BIP0340/challenge", signature[:32] + key + message), "big")
    r, s = int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big")
    if len(signature) != 64 or s >= SECP256K1.order:
        return False
    point = SECP256K1.decode(b"\2" + key, "key")
    taken = SECP256K1.negate(SECP256K1.multiply(challenge % SECP256K1.order, point))
    nonce = SECP256K1.add(SECP256K1.multiply(s, SECP256K1.base), taken)
    return bool(nonce) and nonce[1] % 2 == 0 and nonce[0] == r


def is_sharing(curve: Curve, values: Sequence[Point], threshold: int) -> bool:
    """Return whether the `values` at 0, 1, 2, ... lie on a polynomial of degree exactly `threshold` - 1.

    They do if their differences of that order are all equal and not the identity.
    """
    level = list(values)
    for _ in range(threshold - 1):
        level = [curve.add(level[i + 1], curve.negate(level[i])) for i in range(len(level) - 1)]
    differences = {curve.encode(point) for point in level}
    return len(level) > 1 and len(differences) == 1 and curve.encode(curve.neutral) not in differences


# --- Certificates -------------------------------------------------------------------------------------------


class RecordReader:
    """A reader for the binary records of docs/specification/protocol.md: big-endian unsigned integers, u32
    lengths.
    """

    def __init__(self, data: bytes, what: str) -> None:
        self.data, self.at, self.what = data, 0, what

    def take(self, size: int) -> bytes:
        require(self.at + size <= len(self.data), self.what, "is truncated")
        self.at += size
        return self.data[self.at - size : self.at]

    def integer(self, size: int) -> int:
        return int.from_bytes(self.take(size), "big")

    def variable(self) -> bytes:
        return self.take(self.integer(4))

    def text(self) -> str:
        data = self.variable()
        require(bool(re.fullmatch(rb"[ -~]+", data)), self.what, "contains text that is not printable ASCII")
        return data.decode("ascii")

    def version(self) -> None:
        require(self.integer(1) == 1, self.what, "has a version that this program does not support")

    def end(self) -> None:
        require(self.at == len(self.data), self.what, "has trailing bytes")


@dataclass(frozen=True)
class Participant:
    """A participant of a ceremony, with the Ed25519 key that verifies its signatures."""

    node_id: str
    verify_key: bytes


@dataclass(frozen=True)
class KeyResult:
    """One curve's part of a share set. `public_shares` belong to holders 1, 2, and so on."""

    root_key: bytes
    public_shares: tuple[bytes, ...]
    chain_code: bytes


@dataclass(frozen=True)
class Certificate:
    """A share set's certificate: the ceremony's parameters, its result, and all participants' signatures.

    `members` lists all participants, holders first, and `holders` is the number of members that hold a share
    of this set. In a reshare, `dealers` maps each dealer's index to the index of the share that it dealt.
    """

    name: str
    statement: bytes
    domain: str
    protocol: str
    digest: bytes
    attempt: int
    role: str
    epoch: int
    manifest_hash: bytes
    previous: bytes
    threshold: int
    members: tuple[Participant, ...]
    dealers: Mapping[int, int]
    holders: int
    keys: Mapping[str, KeyResult]
    prepared: tuple[bytes, ...]
    activated: tuple[bytes, ...]

    @property
    def hash(self) -> bytes:
        """Return the share set's identity. It excludes the signatures, which have many valid forms."""
        return tagged_hash("quorate/certificate/v1", self.statement_hash)

    @property
    def statement_hash(self) -> bytes:
        return tagged_hash("quorate/statement/v1", self.statement)

    def verify(self) -> None:
        """Verify all signatures with the certificate's own keys, then its public shares. Raises `Fault`."""
        digest = self.statement_hash
        signatures = tagged_hash("quorate/prepared-signatures/v1", *self.prepared)
        for kind, listed, message in (
            ("prepared", self.prepared, tagged_hash("quorate/prepared/v1", digest)),
            ("activated", self.activated, tagged_hash("quorate/activated/v1", digest, signatures)),
        ):
            for position, member in enumerate(self.members):
                what = f"{self.name}.{kind}[{position}]"
                valid = is_signed(member.verify_key, message, listed[position])
                require(valid, what, f"is not a valid signature by {member.node_id}")
        for name, key in self.keys.items():
            curve, what = CURVES[name], f"{self.name}.{name}"
            points = [curve.decode_key(key.root_key, f"{what}.root_key")]
            for position, share in enumerate(key.public_shares):
                points.append(curve.decode_key(share, f"{what}.public_shares[{position}]"))
            is_consistent = is_sharing(curve, points, self.threshold)
            require(
                is_consistent,
                what,
                f"the public shares are not a valid sharing of the root key with threshold {self.threshold}",
            )

    def check_follows(self, before: Certificate) -> None:
        """Check that exactly t holders of `before` dealt this set and that no key changed. Raises `Fault`."""
        require(self.domain == before.domain, f"{self.name}.domain", "does not match the previous share set")
        same_curves = list(self.keys) == list(before.keys)
        require(same_curves, f"{self.name}.curves", "do not match the previous share set")
        require(
            len(self.dealers) == before.threshold,
            f"{self.name}.dealers",
            f"must be {before.threshold} holders of the previous share set",
        )
        for index, source_index in self.dealers.items():
            known = 1 <= source_index <= before.holders
            holds = known and self.members[index - 1] == before.members[source_index - 1]
            require(
                holds,
                f"{self.name}.dealers",
                f"participant {index} is not the holder of the share that it deals",
            )
        for name, key in self.keys.items():
            what = f"{self.name}.{name}"
            earlier = before.keys[name]
            require(
                key.root_key == earlier.root_key, f"{what}.root_key", "does not match the previous share set"
            )
            require(
                key.chain_code == earlier.chain_code,
                f"{what}.chain_code",
                "does not match the previous share set",
            )


def parse_certificate(text: Any, name: str) -> Certificate:
    """Parse a Base64 certificate, without verifying its signatures. Raises `Fault`."""
    try:
        data = base64.b64decode(text, validate=True)
    except (TypeError, ValueError):
        raise Fault(name, "is not valid Base64") from None
    # Base64 has spare bits, so encode again to ensure that each certificate has only one text.
    require(base64.b64encode(data).decode() == text, name, "is not valid Base64")
    outer = RecordReader(data, name)
    outer.version()
    statement = outer.variable()
    inner = RecordReader(statement, f"{name}.statement")
    inner.version()
    context = RecordReader(inner.variable(), f"{name}.context")
    context.version()
    fields: dict[str, Any] = {
        "domain": context.text(),
        "protocol": context.text(),
        "digest": context.take(32),
        "attempt": context.integer(4),
        "role": context.text(),
        "epoch": context.integer(4),
        "manifest_hash": context.take(32),
        "previous": context.variable(),
        "threshold": context.integer(2),
    }
    size = context.integer(2)
    require(
        1 <= size <= MAX_PARTICIPANTS, f"{name}.participants", f"must have 1 to {MAX_PARTICIPANTS} entries"
    )
    members = tuple(Participant(context.text(), context.take(32)) for _ in range(size))
    curves = [context.text() for _ in range(context.integer(1))]
    dealers = [(context.integer(2), context.integer(2)) for _ in range(context.integer(2))]
    holders = size - context.integer(2)
    pair_setup = context.integer(1)
    require(pair_setup <= ("secp256k1" in curves), f"{name}.pair_setup", "is not supported by this program")
    context.end()
    check_context(name, fields, members, curves, dealers, holders)

    inner.take(32)  # the ssid, a hash of the ceremony's transcript, which is not available here
    keys = {}
    for curve in curves:
        point_size = 33 if curve == "secp256k1" else 32
        root_key = inner.take(point_size)
        shares = tuple(inner.take(point_size) for _ in range(holders))
        keys[curve] = KeyResult(root_key, shares, inner.take(32))
    inner.take(32)  # pair_setup_hash, which also needs the transcript
    inner.end()
    prepared = tuple(outer.take(64) for _ in range(size))
    activated = tuple(outer.take(64) for _ in range(size))
    outer.end()
    return Certificate(
        name=name,
        statement=statement,
        members=members,
        dealers=dict(dealers),
        holders=holders,
        keys=keys,
        prepared=prepared,
        activated=activated,
        **fields,
    )


def check_context(
    name: str,
    fields: Mapping[str, Any],
    members: Sequence[Participant],
    curves: Sequence[str],
    dealers: Sequence[tuple[int, int]],
    holders: int,
) -> None:
    """Check that a certificate's ceremony parameters are valid and consistent. Raises `Fault`."""
    size, reshare, is_import = (
        len(members),
        fields["protocol"] == "reshare/1",
        fields["protocol"] == "import/1",
    )
    is_known = reshare or fields["protocol"] in FIRST_TYPES.values()
    require(is_known, f"{name}.protocol", "is not supported by this program")
    require(
        1 <= fields["attempt"] <= MAX_ATTEMPTS, f"{name}.attempt", f"must be between 1 and {MAX_ATTEMPTS}"
    )
    expected_size = 32 if reshare else 0
    require(
        len(fields["previous"]) == expected_size,
        f"{name}.previous",
        "must be set for a reshare, and only for a reshare",
    )
    require(
        2 <= fields["threshold"] <= holders,
        f"{name}.threshold",
        "must be between 2 and the number of holders",
    )
    for values in ({member.node_id for member in members}, {member.verify_key for member in members}):
        require(len(values) == size, f"{name}.participants", "contain a duplicate")
    in_order = list(curves) == [curve for curve in CURVE_NAMES if curve in curves]
    require(bool(curves) and in_order, f"{name}.curves", "must be supported curves, in the standard order")
    indices, sources = [index for index, _ in dealers], [source for _, source in dealers]
    require(
        bool(dealers) == (reshare or is_import),
        f"{name}.dealers",
        "must be set for a reshare or an import, and only for those",
    )
    require(
        (0 in sources) == is_import,
        f"{name}.dealers",
        "must deal certified shares in a reshare, and no certified share in an import",
    )
    require(
        len(dealers) == 1 or not is_import, f"{name}.dealers", "must have exactly one entry for an import"
    )
    require(sources == sorted(set(sources)), f"{name}.dealers", "must deal different shares, in order")
    valid = len(set(indices)) == len(indices) and all(1 <= index <= size for index in indices)
    require(valid, f"{name}.dealers", "must be different participants")
    pure = set(range(holders + 1, size + 1))
    require(pure <= set(indices), f"{name}.pure_dealers", "must all be dealers")


def check_chain(pool: Sequence[Certificate], anchor: Mapping[str, Any]) -> dict[bytes, Certificate]:
    """Verify that all certificates descend from the anchor's KeyGen, and return them by hash.

    A certificate's hash covers its predecessor's hash, so there can be no cycle. If each certificate is the
    KeyGen or follows another one in `pool`, then all of them descend from the KeyGen. Raises `Fault`.
    """
    by_hash = {certificate.hash: certificate for certificate in pool}
    keys = {each["curve"]: (each["root_key"], each["chain_code"]) for each in anchor["root_keys"]}
    for certificate in pool:
        certificate.verify()
        if certificate.protocol != "reshare/1":
            is_anchor = certificate.hash.hex() == anchor["certificate_hash"]
            require(
                is_anchor,
                certificate.name,
                "creates a key, but is not the certificate that the trust anchor names",
            )
            for name, key in certificate.keys.items():
                same = keys.get(name) == (key.root_key.hex(), key.chain_code.hex())
                require(
                    same, f"anchor.root_keys.{name}", "does not match the certificate that created the key"
                )
            require(
                len(keys) == len(certificate.keys),
                "anchor.root_keys",
                "do not match the certificate that created the key",
            )
        else:
            before = by_hash.get(certificate.previous)
            if before is None:
                raise Fault(
                    certificate.name,
                    f"follows certificate {certificate.previous.hex()}, which is missing from the file",
                )
            certificate.check_follows(before)
    return by_hash


# --- The request --------------------------------------------------------------------------------------------

RESPONSE_FIELDS = (
    *("intent", "canonical", "digest", "manifest", "source_manifest", "policy", "new_policy"),
    *("approvals", "certificate", "certificates"),
)


@dataclass
class VerificationReport:
    """The results of a verification.

    `passed` has a (subject, description) pair for each check that succeeded. `notes` are caveats for the
    user. `receipt` has the lines of the receipt, if the input contains signatures.
    """

    passed: list[tuple[str, str]] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    receipt: list[str] = field(default_factory=list)

    def add_passed(self, subject: str, description: str) -> None:
        """Record that the check of `subject` has succeeded."""
        self.passed.append((subject, description))


@dataclass(frozen=True)
class RequiredVote:
    """A vote that a request must win: `needed` approvals from the `node_ids` of one `side`."""

    side: str
    node_ids: Sequence[str]
    needed: int
    explanation: str = ""


def allowed_protocols(intent: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the protocols that the intent may name. ECDSA signing has two versions."""
    if intent["type"] == "Sign":
        scheme = intent["sign"]["scheme"]
        return (f"sign-{scheme}/1", *(("sign-ecdsa/2",) if scheme == "ecdsa" else ()))
    if intent["type"] == "Export":
        return ("export/1",)
    if intent["type"] == "Erase":
        return ("key-proof/1",)
    return (FIRST_TYPES.get(intent["type"], "reshare/1" if intent["type"] in SHARING_TYPES else ""),)


def check_intent(document: Mapping[str, Any]) -> tuple[dict[str, Any], bytes]:
    """Parse and validate the document's intent, and return it with its digest. Raises `Fault`."""
    text = document["canonical"]
    intent: dict[str, Any] = parse_canonical(text, "canonical")
    intent_shape(intent, "canonical")
    # The texts are compared rather than the values, because True equals 1 in Python.
    require(is_canonical(text, document["intent"]), "intent", "does not match the canonical text")
    digest = hashlib.sha256(b"quorate/intent/v1" + text.encode()).digest()
    require(
        document["digest"] == digest.hex(),
        "digest",
        f"does not match the intent, whose digest is {digest.hex(' ', 2)}",
    )
    kind, source = intent["type"], intent["source"]
    shares, fresh = kind in SHARING_TYPES, kind in FIRST_TYPES
    curves = [] if kind == "KeyGen" else intent["curves"]
    for name, fits in {
        "source": (source is None) == fresh and (fresh or source["certificate_hash"] != ""),
        "expected": [key["curve"] for key in intent["expected"]] == curves,
        "eligible": bool(intent["eligible"]) != fresh,
        "protocol": intent["protocol"] in allowed_protocols(intent),
        "replaces": not intent["replaces"] or kind in ("Recovery", "Reshare"),
        "retires": not intent["retires"] or shares or kind == "Erase",
        "remaining_recovery": "remaining_recovery" not in intent or intent["target"]["role"] == "recovery",
        "new_policy_hash": bool(intent["new_policy_hash"]) == (kind == "PolicyChange"),
        "original_main": bool(intent["original_main"]) == (kind == "RoleChange"),
        "expires": 0 < intent["expires"] - intent["not_before"] <= MAX_LIFETIME_MS,
    }.items():
        require(fits, f"intent.{name}", f"is not valid for a request of type {kind}")
    if kind == "Export":
        check_recipient(intent["export"], intent["vault_id"])
    return intent, digest


def check_recipient(recipient: Mapping[str, Any], vault_id: str) -> None:
    """Check that the recipient node of an Export has signed the key to which shares are encrypted.

    Raises `Fault`.
    """
    signing_key, key = bytes.fromhex(recipient["signing_key"]), bytes.fromhex(recipient["key"])
    identity = hashlib.sha256(signing_key + bytes.fromhex(recipient["encryption_key"])).digest()
    matches_keys = recipient["node_id"] == "quo" + base58(identity)
    require(matches_keys, "intent.export.node_id", "does not match the recipient's keys")
    message = tagged_hash("quorate/export-key/v1", vault_id.encode(), key)
    signed = is_signed(signing_key, message, bytes.fromhex(recipient["signature"]))
    require(signed, "intent.export.signature", "is not the recipient's signature of this key")


def check_manifest(
    text: Any, reference: Mapping[str, Any], intent: Mapping[str, Any], what: str
) -> dict[str, Any]:
    """Parse a manifest and check that it is the one that the intent's group `reference` names.

    Raises `Fault`.
    """
    manifest = read_manifest(text, what)
    is_named = tagged_hash("quorate/manifest/v1", text.encode()).hex() == reference["manifest_hash"]
    require(is_named, what, "does not match the hash in the intent")
    for name in ("organisation_id", "vault_id"):
        require(manifest[name] == intent[name], f"{what}.{name}", "does not match the intent")
    for name in ("group_id", "role", "threshold", "participants", "epoch"):
        require(manifest[name] == reference[name], f"{what}.{name}", "does not match the intent")
    return manifest


def read_manifest(text: Any, what: str) -> dict[str, Any]:
    """Parse a manifest (the roster of a group) and verify every holder's signed card. Raises `Fault`."""
    manifest: dict[str, Any] = parse_canonical(text, what)
    MANIFEST(manifest, what)
    holders = manifest["holders"]
    is_complete = manifest["threshold"] <= manifest["participants"] == len(holders)
    require(
        is_complete,
        f"{what}.holders",
        "must have as many entries as participants, and at least as many as the threshold",
    )
    for index, holder in enumerate(holders, start=1):
        where, card = f"{what}.holders[{index - 1}]", holder["card"]
        require(holder["index"] == index, f"{where}.index", f"must be {index}")
        signing_key = bytes.fromhex(card["signing_key"])
        identity = hashlib.sha256(signing_key + bytes.fromhex(card["encryption_key"])).digest()
        require(
            card["node_id"] == "quo" + base58(identity),
            f"{where}.node_id",
            "does not match the keys on the card",
        )
        message = tagged_hash("quorate/holder-card/v1", canonical(card).encode())
        signed = is_signed(signing_key, message, bytes.fromhex(holder["signature"]))
        require(signed, f"{where}.signature", "is not the holder's signature of this card")
    for name in ("node_id", "signing_key", "encryption_key"):
        distinct = len({holder["card"][name] for holder in holders}) == len(holders)
        require(distinct, f"{what}.holders", f"two holders have the same {name}")
    passkeys = [each for holder in holders for each in holder["card"]["credentials"]]
    for name in ("id", "public_key"):
        distinct = len({each[name] for each in passkeys}) == len(passkeys)
        require(distinct, f"{what}.holders", f"two passkeys have the same {name}")
    return manifest


def index_attachments(document: Mapping[str, Any]) -> dict[str, str]:
    """Return the texts of the document's attachments by their hashes. Raises `Fault`."""
    attachments = document.get("attachments", [])
    list_of(string(3 << 20), 502)(attachments, "attachments")
    return {
        tagged_hash("quorate/attachment/v1", text.encode(errors="replace")).hex(): text
        for text in attachments
    }


def load_address_book(document: Mapping[str, Any], book_hash: str, what: str) -> Any:
    """Return the address book with this hash from the document's attachments. Raises `Fault`."""
    text = index_attachments(document).get(book_hash)
    if text is None:
        raise Fault(what, "names an address book that is not in `attachments`: download the file again")
    book = parse_canonical(text, what)
    address_book_shape(5000, 64)(book, what)
    return book


def load_descriptors(document: Mapping[str, Any], policy: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the descriptors that a Sign request's document carries, by their hashes in the address book.

    Raises `Fault` for an attachment that the policy does not name.
    """
    attachments = index_attachments(document)
    if not attachments:
        return {}
    named = {contract.get("descriptor") for contract in policy.get("book", {}).get("contracts", [])}
    book_hash, descriptors = json.loads(document["policy"]).get("book", {}).get("hash"), {}
    for hash, text in attachments.items():
        if hash != book_hash:
            require(hash in named, "attachments", "has a descriptor whose hash is not in the vault policy")
            attachment = parse_canonical(text, "descriptor")
            record(v=VERSION, documents=list_of(string(1 << 20), 32))(attachment, "descriptor")
            descriptors[hash] = attachment["documents"]
    return descriptors


def check_policies(document: Mapping[str, Any], intent: Mapping[str, Any]) -> dict[str, Any]:
    """Verify and return the policy that governs the request, with its whole address book. Raises `Fault`.

    The new policy of a PolicyChange must name that policy as its predecessor.
    """

    def check(name: str, hash_field: str) -> dict[str, Any]:
        policy: dict[str, Any] = parse_canonical(document[name], name)
        policy_shape(policy, name)
        policy_hash = tagged_hash("quorate/policy/v1", document[name].encode()).hex()
        require(policy_hash == intent[hash_field], name, "does not match the hash in the intent")
        require(policy["vault_id"] == intent["vault_id"], f"{name}.vault_id", "does not match the intent")
        if "hash" in policy.get("book", {}):
            policy["book"] = load_address_book(document, policy["book"]["hash"], f"{name}.book")
        return policy

    policy = check("policy", "policy_hash")
    kind = intent["type"]
    if intent.get("history", {}).get("sets") and is_mere_settlement(intent, document["policy"]):
        by_main = kind if policy["creators"].get(kind) else "Reshare"
        kind = "Recovery" if intent["source"]["role"] == "recovery" else by_main
    require(kind in policy["creators"], "policy.creators", f"does not allow {kind} requests")
    lifetime = intent["expires"] - intent["not_before"]
    require(lifetime <= policy["request_lifetime"], "intent.expires", "is later than the policy allows")
    if intent["type"] == "PolicyChange":
        after = check("new_policy", "new_policy_hash")["predecessor"]
        require(
            after == intent["policy_hash"], "new_policy.predecessor", "is not the hash of the current policy"
        )
    else:
        require(
            not document["new_policy"], "new_policy", f"is not allowed in a request of type {intent['type']}"
        )
    return policy


def allows_nodes_before(intent: Mapping[str, Any], version: list[int]) -> bool:
    """Return whether nodes older than `version` could take part."""
    parts = intent["min_software"].split(".")
    return all(part.isascii() and part.isdigit() for part in parts) and [*map(int, parts)] < version


def is_mere_settlement(intent: Mapping[str, Any], policy_text: str) -> bool:
    """Return whether a PolicyChange only settles a conflict or, since 0.8.0, only switches the history."""
    unchanged = canonical(parse_canonical(policy_text, "policy") | {"predecessor": intent["policy_hash"]})
    link = intent.get("history", {})
    return (
        bool(link.get("settles") or (link.get("sets") and not allows_nodes_before(intent, [0, 8, 0])))
        and not (intent.get("lifts") or allows_nodes_before(intent, [0, 4, 0]))
        and intent["new_policy_hash"] == tagged_hash("quorate/policy/v1", unchanged.encode()).hex()
    )


def required_votes(
    intent: Mapping[str, Any],
    holders: Sequence[str],
    policy: Mapping[str, Any],
    only_settles: bool = False,
    people: Sequence[str] = (),
) -> list[RequiredVote]:
    """Return all votes that the request must win.

    `holders` are the node ids of the target group, and `people` those of them that are not service signers.
    """
    everyone = RequiredVote("target", holders, len(holders))
    if intent["type"] in (*FIRST_TYPES, "Refresh"):
        return [everyone]
    needed, explanation = max(intent["source"]["threshold"], policy["required_approvals"]), ""
    if "history" in intent and intent["source"]["role"] == "recovery":
        needed = min(needed, max(len(intent["eligible"]), intent["source"]["threshold"]))
    if intent["type"] == "Export":
        needed = max(needed, policy["export_approvals"])
    if intent["type"] == "PolicyChange":
        tiers = (max(x["approvals"], x.get("outside_approvals", 0)) for x in policy.get("spending", []))
        most = 0 if only_settles else max([policy.get("export_approvals", 0), *tiers])
        # A policy change never needs more approvals than the group has holders.
        needed = min(max(needed, most), max(intent["source"]["participants"], 2))
        if "history" in intent and set(people) <= set(intent["eligible"]):
            needed = min(needed, max(len(intent["eligible"]), intent["source"]["threshold"]))
        # The holders in `repairs` approve a switch without a share proof, so t others must too.
        needed = max(
            needed, intent["source"]["threshold"] + len(intent.get("history", {}).get("repairs", ()))
        )
    if intent["type"] == "Sign" and "spending" in policy:
        by_tiers = required_by_tiers(intent, policy, "approvals")
        if by_tiers > needed and allows_nodes_before(intent, [0, 6, 0]):
            explanation = (
                ". Nodes before 0.6.0 decoded some transactions wrongly, and may have required fewer"
            )
        needed = max(needed, by_tiers)
    needed = max(needed, intent.get("history", {}).get("approvals", 0))
    source = RequiredVote("source", intent["eligible"], needed, explanation)
    if intent["type"] in ("PolicyChange", "Sign", "Export", "Erase"):
        return [source]
    if intent["type"] == "RoleChange":
        threshold = intent["target"]["threshold"]
        voters = people if "history" in intent and len(people) >= threshold else holders
        return [source, RequiredVote("target", voters, threshold)]
    return [source, everyone]


def required_by_tiers(intent: Mapping[str, Any], policy: Mapping[str, Any], number: str) -> int:
    """Return the highest value of the field `number` in the tiers that a payment exceeds. Raises `Fault`."""
    reader = load_reader()
    require(reader is not None, "quorate_read.py", "is missing: copy it into the same folder as this program")
    return int(reader.approvals_to_pay(policy, reader.readings(intent), number))


@dataclass(frozen=True)
class OutsideVote:
    """A payment's vote of people outside the group that signs, of whom `needed` must approve.

    `holders` has the cards of the voters in the roster `main`, and `approvers` those that the policy lists.
    """

    needed: int = 0
    main: Mapping[str, Any] = field(default_factory=dict)
    holders: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    approvers: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)

    def count(self, decisions: Mapping[str, str]) -> list[str]:
        """Return the ids whose approvals count. A holder and an approver who share a passkey count once."""
        holders = [each for each in self.holders if decisions.get(each) == "approve"]
        used = passkey_keys(*(self.holders[each] for each in holders))
        listed = (each for each, entry in self.approvers.items() if not used & passkey_keys(entry))
        return [*holders, *(each for each in listed if decisions.get(each) == "approve")]


def read_outside_vote(
    document: Mapping[str, Any],
    intent: Mapping[str, Any],
    policy: Mapping[str, Any],
    paying: Mapping[str, Any],
) -> OutsideVote:
    """Return who can give the outside approvals that a request needs, if it needs any. Raises `Fault`.

    No intent names the Main group's roster, so the caller must verify it with `check_main_group`.
    """
    has_tier = intent["type"] == "Sign" and any("outside_approvals" in x for x in policy.get("spending", []))
    needed = required_by_tiers(intent, policy, "outside_approvals") if has_tier else 0
    require(
        ("main_manifest" in document) == bool(needed),
        "main_manifest",
        "is missing" if needed else "is not allowed, because the request needs no outside approvals",
    )
    if not needed:
        return OutsideVote()
    main = read_manifest(document["main_manifest"], "main_manifest")
    for name in ("organisation_id", "vault_id"):
        require(main[name] == intent[name], f"main_manifest.{name}", "does not match the intent")
    signers = newest_cards(paying)
    taken = passkey_keys(*signers.values())
    holders = {
        node_id: card
        for node_id, card in newest_cards(main).items()
        if card["kind"] != "service" and node_id not in signers and not taken & passkey_keys(card)
    }
    approvers = {each["id"]: each for each in policy.get("approvers", []) if not taken & passkey_keys(each)}
    return OutsideVote(needed, main, holders, approvers)


def check_outside_vote(
    vote: OutsideVote, decisions: Mapping[str, str], is_open: bool, report: VerificationReport
) -> None:
    """Check that enough people outside the group have approved, or raise `Fault` unless `is_open`."""
    approving = vote.count(decisions)
    summary = f"{len(approving)} of the Main holders and listed approvers approved ({vote.needed} required)"
    if len(approving) < vote.needed:
        require(is_open, "outside vote", summary)
        report.notes.append(f"OPEN: outside vote: {summary}")
        return
    names = (f"{vote.approvers[x]['name']} ({x})" if x in vote.approvers else x for x in approving)
    report.add_passed("outside vote", f"{summary}: {', '.join(names)}")


def check_main_group(
    vote: OutsideVote,
    decisions: Mapping[str, str],
    anchor: Mapping[str, Any],
    by_hash: Mapping[bytes, Certificate],
    approvals: Sequence[Any],
    report: VerificationReport,
) -> None:
    """Check the outside voters' share proofs, and that their roster was a certified Main group at some time.

    Only the vault's history says which share set was Main at which time, and no document has that history.
    Raises `Fault`.
    """
    main = vote.main
    text_hash = tagged_hash("quorate/manifest/v1", canonical(main).encode())
    certificate = next((each for each in by_hash.values() if each.manifest_hash == text_hash), None)
    if certificate is None:
        raise Fault("main_manifest", "is not the roster of any certificate in the file")
    check_holders(certificate, main)
    proved = check_share_proofs(approvals, "proof", certificate)
    if not (holders := [each for each in vote.count(decisions) if each in vote.holders]):
        return
    if proved:
        report.add_passed("main proofs", f"{len(proved)} Main holders have proved that they hold a key share")
    if unproved := ", ".join(each for each in holders if each not in proved):
        report.notes.append(
            f"NO SHARE PROOF: the outside approvals of {unproved} are signed with identity keys alone, which"
            " former holders keep. Only nodes before Quorate 0.9.0 count such approvals."
        )
    # A promoted group keeps the role "signing" in its roster, so only an anchor can vouch for it.
    is_named = main["group_id"] == anchor["main_group_id"]
    require(
        is_named or main["role"] == "main",
        "main_manifest",
        f"is of a {main['role'].capitalize()} group, which the trust anchor does not name as the Main group:"
        " if it was promoted, use an anchor from the time when it was Main",
    )
    group = f"group {main['group_id']}, epoch {main['epoch']}"
    report.add_passed("main roster", f"{group}: {', '.join(member.node_id for member in roster(main))}")
    named = "names that group as Main" if is_named else "names ANOTHER Main group"
    report.notes.append(
        f"Holders of {group}, gave outside approvals. The trust anchor {named}. This file cannot show"
        " whether they were still Main holders when the payment was made. Each signer checked that against"
        " the history that it knew."
    )


def check_share_proofs(
    approvals: Sequence[Any], key: str, share_set: Certificate | None, lacking: Sequence[str] | None = None
) -> set[str]:
    """Verify the share proofs under `key` in the approvals, and return who has given one. Raises `Fault`.

    Exactly the approving holders of `share_set` must have one, unless they are `lacking` a share. If that
    is None, each proof is optional, and also covers the approval's reason.
    """
    is_optional = lacking is None
    if lacking is None:
        lacking = [each["node_id"] for each in approvals if key not in each]
    holders = [member.node_id for member in share_set.members[: share_set.holders]] if share_set else []
    proved = set()
    for position, approval in enumerate(approvals):
        what, node_id = f"approvals[{position}].{key}", approval["node_id"]
        if share_set is None or node_id not in {*holders} - {*lacking} or approval["decision"] != "approve":
            require(key not in approval, what, "is not allowed in this decision")
            continue
        (name, result), index = next(iter(share_set.keys.items())), holders.index(node_id) + 1
        stated = [approval["reason"].encode()] if is_optional and approval["reason"] else []
        message = tagged_hash("quorate/vote-proof/v1", bytes.fromhex(approval["digest"]), b"approve", *stated)
        bound, proof = tagged_hash("quorate/share-proof/v1", share_set.hash, message), approval.get(key, "")
        is_valid = is_key_proof(name, result.public_shares[index - 1], bound, bytes.fromhex(proof), index)
        require(is_valid, what, "is missing, or is not a proof of the holder's key share")
        proved.add(node_id)
    return proved


def check_approvals(
    approvals: Any, intent: Mapping[str, Any], digest: bytes, keys: Mapping[str, bytes]
) -> dict[str, str]:
    """Verify the decisions that nodes have signed, and return them by node id. Raises `Fault`.

    `keys` has the verification key of every holder.
    """
    list_of(APPROVAL, limit=2 * MAX_PARTICIPANTS)(approvals, "approvals")
    decisions: dict[str, str] = {}
    for position, approval in enumerate(approvals):
        what, node_id = f"approvals[{position}]", approval["node_id"]
        require(approval["digest"] == digest.hex(), f"{what}.digest", "belongs to a different request")
        require(node_id in keys, f"{what}.node_id", "is not a holder who may vote on this request")
        require(node_id not in decisions, f"{what}.node_id", "has voted twice")
        texts = (approval["decision"].encode(), node_id.encode(), approval["time"].to_bytes(8, "big"))
        message = tagged_hash("quorate/approval/v1", digest, *texts, approval["reason"].encode())
        signed = is_signed(keys[node_id], message, bytes.fromhex(approval["signature"]))
        require(signed, f"{what}.signature", f"is not a valid signature by {node_id}")
        in_time = intent["not_before"] <= approval["time"] <= intent["expires"]
        require(
            in_time or approval["decision"] != "approve",
            f"{what}.time",
            "is outside the request's validity period",
        )
        decisions[node_id] = approval["decision"]
    return decisions


PASSKEY_SIGNATURES: Mapping[str, Callable[[bytes, bytes, bytes], bool]] = {
    "ES256": is_p256_signed,
    "EdDSA": is_signed,
    "RS256": is_rsa_signed,
}


def check_passkeys(
    approvals: Any, intent: Mapping[str, Any], digest: bytes, cards: Mapping[str, Mapping[str, Any]]
) -> dict[str, str]:
    """Verify the decisions that passkeys have signed (WebAuthn), and return them by node id.

    `cards` has the card of every holder, and the entry of every approver, who may vote. Raises `Fault`.
    """
    list_of(PASSKEY_APPROVAL, limit=2 * MAX_PARTICIPANTS + MAX_APPROVERS)(approvals, "approvals")
    decisions: dict[str, str] = {}
    for position, approval in enumerate(approvals):
        what, node_id = f"approvals (of passkeys)[{position}]", approval["node_id"]
        require(approval["digest"] == digest.hex(), f"{what}.digest", "belongs to a different request")
        require(
            node_id in cards and node_id not in decisions,
            f"{what}.node_id",
            "may not vote on this request, or has voted twice",
        )
        credentials = [key for key in cards[node_id]["credentials"] if key["id"] == approval["credential_id"]]
        require(bool(credentials), f"{what}.credential_id", "is not on the holder's card")
        signed_fields = ("credential_id", "decision", "digest", "node_id", "reason", "time")
        text = canonical({name: approval[name] for name in signed_fields})
        challenge = hashlib.sha256(b"quorate/webauthn/v1" + text.encode()).digest()
        client_data, data = (
            bytes.fromhex(approval["client_data"]),
            bytes.fromhex(approval["authenticator_data"]),
        )
        client_fields = parse_json(client_data.decode(errors="replace"), f"{what}.client_data")
        require(isinstance(client_fields, dict), f"{what}.client_data", "must be an object")
        expected = base64.urlsafe_b64encode(challenge).rstrip(b"=").decode()
        about = (
            client_fields.get("type"),
            client_fields.get("challenge"),
            client_fields.get("crossOrigin", False),
        )
        require(about == ("webauthn.get", expected, False), f"{what}.client_data", "does not match this vote")
        require(
            client_fields.get("origin") in credentials[0]["origins"],
            f"{what}.client_data.origin",
            "is not an origin for which the passkey is registered",
        )
        rp_id_hash = hashlib.sha256(credentials[0]["rp_id"].encode()).digest()
        flags = data[32] if len(data) >= 37 and data[:32] == rp_id_hash else 0
        # Data may follow the fixed 37 bytes only if the flags announce extensions.
        has_valid_length = (len(data) > 37) == bool(flags & 0x80)
        require(
            flags & 0x45 == 0x05 and has_valid_length,
            f"{what}.authenticator_data",
            "is for a different domain, is malformed, or does not show that the user was present and"
            " verified",
        )
        in_time = intent["not_before"] <= approval["time"] <= intent["expires"]
        require(
            in_time or approval["decision"] != "approve",
            f"{what}.time",
            "is outside the request's validity period",
        )
        message, key = (
            data + hashlib.sha256(client_data).digest(),
            bytes.fromhex(credentials[0]["public_key"]),
        )
        signed = PASSKEY_SIGNATURES[credentials[0]["algorithm"]](
            key, message, bytes.fromhex(approval["signature"])
        )
        require(signed, f"{what}.signature", "was not made by this passkey")
        decisions[node_id] = approval["decision"]
    return decisions


def check_votes(
    votes: Sequence[RequiredVote], decisions: Mapping[str, str], is_open: bool, report: VerificationReport
) -> None:
    """Check that every vote is won, or raise `Fault`. With `is_open`, a vote may still be undecided."""
    for node_id, decision in decisions.items():
        if decision == "reject" and not is_open:
            raise Fault("approvals", f"{node_id} has rejected this request")
    for vote in votes:
        approving = [node_id for node_id in vote.node_ids if decisions.get(node_id) == "approve"]
        summary = f"{len(approving)} of {len(vote.node_ids)} holders approved ({vote.needed} required)"
        if len(approving) >= vote.needed:
            report.add_passed(f"{vote.side} vote", f"{summary}: {', '.join(approving)}")
        else:
            require(is_open, f"{vote.side} vote", summary + vote.explanation)
            report.notes.append(f"OPEN: {vote.side} vote: {summary}")


def roster(manifest: Mapping[str, Any]) -> tuple[Participant, ...]:
    """Return the holders of a manifest in index order."""
    cards = [holder["card"] for holder in manifest["holders"]]
    return tuple(Participant(card["node_id"], bytes.fromhex(card["signing_key"])) for card in cards)


def check_holders(certificate: Certificate, manifest: Mapping[str, Any]) -> None:
    """Check that `certificate` belongs to the group that `manifest` describes. Raises `Fault`."""
    name, held = certificate.name, certificate.members[: certificate.holders]
    text_hash = tagged_hash("quorate/manifest/v1", canonical(manifest).encode())
    require(certificate.manifest_hash == text_hash, f"{name}.manifest_hash", "belongs to a different roster")
    for each in ("role", "threshold", "epoch"):
        require(getattr(certificate, each) == manifest[each], f"{name}.{each}", "does not match the roster")
    require(held == roster(manifest), f"{name}.participants", "do not match the roster")


def check_result(
    final: Certificate,
    intent: Mapping[str, Any],
    digest: bytes,
    source: Mapping[str, Any] | None,
    approved: set[str],
) -> None:
    """Check that the new share set `final` is the one that the request and its approvals allow.

    The caller must have checked its roster with `check_holders`. Raises `Fault`.
    """
    name = final.name
    require(final.digest == digest, f"{name}.digest", "belongs to a different request")
    require(final.domain == intent["domain"], f"{name}.domain", "does not match the intent")
    require(final.protocol == intent["protocol"], f"{name}.protocol", "does not match the intent")
    require(list(final.keys) == intent["curves"], f"{name}.curves", "do not match the intent")
    if source is None:
        require(
            final.holders == len(final.members),
            f"{name}.participants",
            "include a participant that is not a holder",
        )
        dealers = [final.members[index - 1].node_id for index in final.dealers]
        named = [intent["import"]["node_id"]] if intent["type"] == "Import" else []
        require(
            dealers == named,
            f"{name}.dealers",
            "must be only the importing node for an Import, and empty otherwise",
        )
        return
    named = final.previous.hex() == intent["source"]["certificate_hash"]
    require(named, f"{name}.previous", "is not the share set that the intent names as its source")
    dealing = [roster(source)[source_index - 1] for source_index in final.dealers.values()]
    for dealer in dealing:
        may = dealer.node_id in intent["eligible"] and dealer.node_id in approved
        require(may, f"{name}.dealers", f"{dealer.node_id} was not eligible or did not approve")
    receivers = final.members[: final.holders]
    pure = tuple(dealer for dealer in dealing if dealer not in receivers)
    require(
        final.members[final.holders :] == pure,
        f"{name}.participants",
        "are not exactly the holders and the dealers",
    )


def check_request(
    document: Mapping[str, Any], anchor: Mapping[str, Any] | None, is_open: bool, report: VerificationReport
) -> None:
    """Verify a whole intent or receipt response from the coordinator. Raises `Fault` at the first failure."""
    for name in RESPONSE_FIELDS:
        require(name in document, name, "is missing")
    intent, digest = check_intent(document)
    kind, summary = intent["type"], f"vault {intent['vault_id']}, digest {digest.hex(' ', 2)}"
    report.add_passed("intent", f"{kind} {intent['request_id']}, {summary}")
    target, source = check_rosters(document, intent, report)
    policy = check_policies(document, intent)
    report.add_passed("policy", intent["policy_hash"])

    outside = read_outside_vote(document, intent, policy, target)
    cards = {**newest_cards(source, target), **outside.holders}
    keys = {node_id: bytes.fromhex(card["signing_key"]) for node_id, card in cards.items()}
    require(isinstance(document["approvals"], list), "approvals", "must be a list")
    by_kind: tuple[list[Any], list[Any]] = ([], [])
    for approval in document["approvals"]:
        by_kind[isinstance(approval, dict) and "credential_id" in approval].append(approval)
    by_passkey = check_passkeys(by_kind[1], intent, digest, {**cards, **outside.approvers})
    decisions = merge_decisions(check_approvals(by_kind[0], intent, digest, keys), by_passkey, cards)
    decisions |= {each: decision for each, decision in by_passkey.items() if each in outside.approvers}
    only_settles = is_mere_settlement(intent, document["policy"])
    holders = [member.node_id for member in roster(target)]
    people = [each["card"]["node_id"] for each in target["holders"] if each["card"]["kind"] != "service"]
    votes = required_votes(intent, holders, policy, only_settles, people)
    check_votes(votes, decisions, is_open, report)
    if outside.needed:
        check_outside_vote(outside, decisions, is_open, report)
    if is_open and kind in FIRST_TYPES and "history" not in intent:
        report.notes.append(
            "UNPROVED KEY: until this vault switches to a proved history, a compromised coordinator and"
            " former holders could take it over and steal its funds"
        )

    if anchor is None:
        require(
            is_open and kind in FIRST_TYPES,
            "anchor",
            "is required to link this request to your key: pass it with --anchor",
        )
        report.notes.append(
            f"OPEN: there is no trust anchor until the {kind} request has succeeded, so only the request's"
            " consistency was verified"
        )
        return
    for name in ("organisation_id", "vault_id"):
        require(anchor[name] == intent[name], f"anchor.{name}", "does not match the request")
    expected = kind == "KeyGen" or intent["expected"] == anchor["root_keys"]
    require(expected, "intent.expected", "do not match the root keys in the trust anchor")
    if anchor["policy_hash"] not in (intent["policy_hash"], intent["new_policy_hash"]):
        report.notes.append(
            "The trust anchor names a different policy: it was exported under an earlier or later policy."
        )

    named = [group for group in (intent["source"], intent["target"]) if group]
    main = [group["group_id"] for group in named if group["role"] == "main" or kind == "RoleChange"]
    if kind == "Erase":
        main = [intent["source"]["group_id"]]
    if main and anchor["main_group_id"] not in main:
        report.notes.append(
            "The trust anchor names a different Main group: it was exported before or after a role change."
        )

    new_certificate, pool = parse_certificates(document)
    by_hash = check_chain(pool, anchor)
    start = f"the trust anchor's certificate {anchor['certificate_hash']}"
    report.add_passed(
        "chain", f"{len(by_hash)} certificates, each signed by all its participants, starting from {start}"
    )
    check_sets_before(intent, target, source, by_hash)
    proved: set[str] = set()
    inside = [each for each in by_kind[0] if each["node_id"] not in outside.holders]
    # These approvals have proofs only if the policy, or a pending one, needs more than t of them.
    is_optional = kind in ("Sign", "Erase", "KeyGenFromKeyGroup", "Reshare", "Recovery")
    lacking = None if is_optional else intent.get("history", {}).get("repairs", ())
    for key, side, types in SHARE_PROOFS:
        is_needed = ("history" in intent and kind in types) or (is_optional and key == "proof")
        share_set = by_hash[bytes.fromhex(intent[side]["certificate_hash"])] if is_needed else None
        proved |= check_share_proofs(inside if key == "proof" else by_kind[0], key, share_set, lacking)
    if proved:
        report.add_passed("share proofs", f"{len(proved)} approvers have proved that they hold a key share")
    if outside.needed:
        by_main = [each for each in by_kind[0] if each["node_id"] in outside.holders]
        check_main_group(outside, decisions, anchor, by_hash, by_main, report)
    if kind == "Sign":
        checked = Checked(document, intent, policy, target, decisions, votes[0].needed, outside)
        check_sign_request(checked, report)
    if kind == "Erase":
        check_erase(document, intent, by_hash, is_open, report)
    if kind not in SHARING_TYPES:
        require(
            new_certificate is None,
            "certificate",
            f"is not allowed, because a request of type {kind} creates no share set",
        )
    elif new_certificate is None:
        require(is_open, "certificate", "is missing: the request has not created a share set")
        report.notes.append("OPEN: the request has not created a share set")
    else:
        check_holders(new_certificate, target)
        approved = {node_id for node_id, decision in decisions.items() if decision == "approve"}
        check_result(new_certificate, intent, digest, source, approved)
        report.add_passed(
            "share set", f"{new_certificate.hash.hex()}, created in attempt {new_certificate.attempt}"
        )


def first_share_set(certificate: Certificate, by_hash: Mapping[bytes, Certificate]) -> bytes:
    """Return the hash of a Recovery group's first certificate, because certificates carry no group id."""
    while certificate.epoch > 1:
        certificate = by_hash[certificate.previous]
    return certificate.hash


def check_erase(
    document: Mapping[str, Any],
    intent: Mapping[str, Any],
    by_hash: Mapping[bytes, Certificate],
    is_open: bool,
    report: VerificationReport,
) -> None:
    """Check what an Erase retires, and the Main group's proof that it can use the key. Raises Fault."""
    target = intent["target"]
    require(target["group_id"] != intent["source"]["group_id"], "intent.target", "is the Main group itself")
    last_set = {name: target[name] for name in ("group_id", "epoch", "certificate_hash")}
    require(intent["retires"] == [last_set], "intent.retires", "must be the target's share set")
    if "remaining_recovery" in intent:
        other = by_hash.get(bytes.fromhex(intent["remaining_recovery"]))
        erased = first_share_set(by_hash[bytes.fromhex(target["certificate_hash"])], by_hash)
        remains = other is not None and other.role == "recovery" and first_share_set(other, by_hash) != erased
        require(
            remains, "intent.remaining_recovery", "is not a certified share set of another Recovery group"
        )
    elif target["role"] == "recovery":
        report.notes.append("This request erases the LAST Recovery group of the vault.")
    if "proof" not in document:
        require(is_open, "proof", "is missing: the Main group has not proved that it can use the key")
        report.notes.append("OPEN: the Main group has not proved that it can use the key")
        return
    string(1000)(document["proof"], "proof")
    try:
        rest = base64.b64decode(document["proof"], validate=True)
    except ValueError:
        raise Fault("proof", "must be Base64") from None
    bound = tagged_hash("quorate/key-proof/v1", bytes.fromhex(document["digest"]))
    for key in intent["expected"]:
        root_key = bytes.fromhex(key["root_key"])
        part, rest = rest[: len(root_key) + 32], rest[len(root_key) + 32 :]
        require(is_key_proof(key["curve"], root_key, bound, part), "proof", f"is invalid on {key['curve']}")
    require(not rest, "proof", "is too long")
    report.add_passed(
        "proof", f"the root keys on {' and '.join(intent['curves'])} have signed this Erase request"
    )


def is_key_proof(name: str, root_key: bytes, bound: bytes, proof: bytes, index: int = 0) -> bool:
    """Return whether `proof`, a nonce point and a response, is a Schnorr proof for the root key.

    With a holder's `index`, `root_key` is that holder's public share.
    """
    nonce, response = proof[: len(root_key)], proof[len(root_key) :]
    fields = (bound, index.to_bytes(2, "big"), name.encode(), root_key, nonce)
    wide = b"".join(tagged_hash("quorate/pop/v1", half, *fields) for half in (b"\0", b"\1"))
    curve: Curve = SECP256K1 if name == "secp256k1" else ED25519
    if name == "secp256k1":
        # The second half is used only if the first half is not a valid scalar.
        first, second, scalar = (int.from_bytes(each, "big") for each in (wide[:32], wide[32:], response))
        challenge = first if 0 < first < curve.order else second
    else:
        challenge, scalar = int.from_bytes(wide, "little"), int.from_bytes(response, "little")
    if len(response) != 32 or scalar >= curve.order:
        return False
    taken = curve.multiply(-challenge % curve.order, curve.decode(root_key, "root_key"))
    point = curve.add(curve.multiply(scalar, curve.base), taken)
    return not curve.is_neutral(point) and curve.encode(point) == nonce


def newest_cards(*manifests: Mapping[str, Any] | None) -> dict[str, Mapping[str, Any]]:
    """Return each holder's card by node id. For a holder in two rosters, the newer version is used."""
    cards: dict[str, Mapping[str, Any]] = {}
    for manifest in manifests:
        for holder in manifest["holders"] if manifest else ():
            card = holder["card"]
            previous = cards.get(card["node_id"])
            if previous is None or card["version"] >= previous["version"]:
                cards[card["node_id"]] = card
    return cards


def merge_decisions(
    by_node: Mapping[str, str], by_passkey: Mapping[str, str], cards: Mapping[str, Mapping[str, Any]]
) -> dict[str, str]:
    """Merge the decisions of nodes and of passkeys into one decision for each holder.

    An approval needs every signature that the holder's card requires. One signature is enough to reject or
    withdraw.
    """
    decisions = dict(by_node)
    for node_id, decision in by_node.items():
        if decision == "approve" and cards[node_id]["method"] != "node" and node_id not in by_passkey:
            del decisions[node_id]
    for node_id, decision in by_passkey.items():
        if decision != "approve" and decisions.get(node_id) != "reject":
            decisions[node_id] = decision
    return decisions


def check_rosters(
    document: Mapping[str, Any], intent: Mapping[str, Any], report: VerificationReport
) -> tuple[dict[str, Any], dict[str, Any] | None]:
    """Verify and return the manifests of the target group and the source group. Raises `Fault`."""
    target, source = check_manifest(document["manifest"], intent["target"], intent, "manifest"), None
    if intent["source"] is None:
        require(
            not document["source_manifest"],
            "source_manifest",
            f"is not allowed in a request of type {intent['type']}",
        )
    else:
        source = check_manifest(document["source_manifest"], intent["source"], intent, "source_manifest")
        eligible = set(intent["eligible"])
        known = eligible <= {member.node_id for member in roster(source)}
        distinct = len(eligible) == len(intent["eligible"])
        require(known and distinct, "intent.eligible", "must be distinct holders of the source group")
    for side, manifest in (("source", source), ("target", target)):
        if manifest:
            ids = ", ".join(member.node_id for member in roster(manifest))
            service = sum(holder["card"]["kind"] == "service" for holder in manifest["holders"])
            beside = manifest["threshold"] - service
            require(
                beside >= 1,
                f"{side} roster",
                "has enough service signers to reach the threshold without another holder",
            )
            size = (
                f"{manifest['threshold']} of {manifest['participants']} ({beside} needed in addition to"
                " service signers)"
            )
            group = f"{manifest['role']} group {manifest['group_id']}, epoch {manifest['epoch']}"
            report.add_passed(f"{side} roster", f"{group}, {size}: {ids}")
    return target, source


def check_sets_before(
    intent: Mapping[str, Any],
    target: Mapping[str, Any],
    source: Mapping[str, Any] | None,
    by_hash: Mapping[bytes, Certificate],
) -> None:
    """Check that the share sets which the intent names are certified and match the rosters.

    Raises `Fault`.
    """

    def certified(side: str) -> Certificate:
        certificate = by_hash.get(bytes.fromhex(intent[side]["certificate_hash"]))
        if certificate is None:
            raise Fault(
                f"intent.{side}.certificate_hash",
                "names a share set whose certificate is missing from the file",
            )
        return certificate

    if source is not None:
        check_holders(certified("source"), source)
    epoch = 1
    if intent["target"]["certificate_hash"]:
        before = certified("target")
        epoch = before.epoch + 1
        if intent["type"] not in SHARING_TYPES:
            epoch = before.epoch
            check_holders(before, target)
    require(target["epoch"] == epoch, "intent.target.epoch", f"must be {epoch}")


def parse_certificates(document: Mapping[str, Any]) -> tuple[Certificate | None, list[Certificate]]:
    """Return the request's own certificate, if any, and all distinct certificates. Raises `Fault`."""
    list_of(string(1 << 20), limit=MAX_CERTIFICATES)(document["certificates"], "certificates")
    names = {text: f"certificates[{position}]" for position, text in enumerate(document["certificates"])}
    own_text = document["certificate"]
    string(1 << 20)(own_text, "certificate")
    if own_text:
        names[own_text] = "certificate"
    parsed = {text: parse_certificate(text, name) for text, name in names.items()}
    return parsed.get(own_text), list(parsed.values())


# --- What was signed ----------------------------------------------------------------------------------------

MESSAGE_HASHES: Mapping[str, Callable[[bytes], bytes]] = {
    "sha256": lambda message: hashlib.sha256(message).digest(),
    "sha256d": lambda message: hashlib.sha256(hashlib.sha256(message).digest()).digest(),
    "keccak256": keccak256,
    "none": bytes,
}


@dataclass(frozen=True)
class Signed:
    """A message with its verified signature.

    `key` is the encoded public key that signed. `odd` says whether the ECDSA nonce point has an odd y.
    """

    message: bytes
    path: str
    key: bytes
    signature: bytes
    odd: bool = False


def load_reader() -> Any:
    """Import and return the decoder module quorate_read.py, or None if the file is missing."""
    if __package__:
        from verifier import quorate_read

        return quorate_read
    # The decoder imports this program by name, and `python3 -I` does not search the program's folder.
    sys.modules.setdefault("quorate_verify", sys.modules[__name__])
    sys.path.append(str(Path(__file__).resolve().parent))
    try:
        return importlib.import_module("quorate_read")
    except ModuleNotFoundError:
        return None


def check_signatures(signatures: Any, intent: Mapping[str, Any]) -> list[Signed]:
    """Verify each item's signature with the key at its path below the intent's root key. Raises `Fault`."""
    sign = intent["sign"]
    curve = "secp256k1" if sign["scheme"] in ("ecdsa", "bip340") else "ed25519"
    roots = [each for each in intent["expected"] if each["curve"] == curve]
    require(bool(roots), "intent.expected", f"has no {curve} key")
    items = sign["items"]
    whole = isinstance(signatures, list) and len(signatures) == len(items)
    require(whole, "signatures", f"must have {len(items)} entries, one for each message")
    verified = []
    for position, item in enumerate(items):
        what, entry = f"signatures[{position}]", signatures[position]
        require(isinstance(entry, dict), what, "must be an object")
        hexadecimal(64)(entry.get("signature"), f"{what}.signature")
        signature, message = bytes.fromhex(entry["signature"]), bytes.fromhex(item["message"])
        rule = "cobo" if sign["scheme"] == "ed25519-cobo" else ""
        below = extended_root(roots[0]).descend(tuple(item["path"]), rule)
        key, is_valid, odd = below.key, False, False
        digest = MESSAGE_HASHES[sign["hash"]](message)
        if sign["scheme"] == "ecdsa":
            r, s = int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big")
            nonce = ecdsa_point(SECP256K1, SECP256K1.decode(key, "key"), digest, r, s)
            is_valid, odd = bool(nonce), bool(nonce) and nonce[1] % 2 == 1
        elif sign["scheme"] == "bip340":
            key = apply_tweaks(key, item["tweaks"])
            is_valid = is_bip340_signed(key, digest, signature)
        else:
            key = key[1:]
            is_valid = is_signed(key, digest, signature)
        path = "/".join(["m", *map(str, item["path"])])
        require(
            is_valid, f"{what}.signature", f"is not a valid signature of this message by the key at {path}"
        )
        verified.append(Signed(message, path, key, signature, odd))
    return verified


@dataclass(frozen=True)
class Checked:
    """The verified parts of a Sign request.

    `manifest` describes the group that signs, and `needed` is the number of approvals that were required.
    """

    document: Mapping[str, Any]
    intent: Mapping[str, Any]
    policy: Mapping[str, Any]
    manifest: Mapping[str, Any]
    decisions: Mapping[str, str]
    needed: int
    outside: OutsideVote


def check_sign_request(checked: Checked, report: VerificationReport) -> None:
    """Report what a Sign request's messages do, and verify a receipt's signatures. Raises `Fault`."""
    document, intent = checked.document, checked.intent
    reader, is_receipt = load_reader(), "signatures" in document
    if reader is None:
        needed = is_receipt or "payloads" in intent["sign"]
        require(not needed, "quorate_read.py", "is missing: copy it into the same folder as this program")
        report.notes.append(
            "NOT DECODED: the signed messages are not shown. Copy quorate_read.py into the same folder as"
            " this program."
        )
        return
    descriptors = load_descriptors(document, checked.policy)
    if descriptors:
        report.add_passed("descriptors", f"{len(descriptors)}, each with the hash in the vault policy")
    payloads, book = reader.readings(intent), reader.Book.of(checked.policy)
    for position, payload in enumerate(payloads, start=1):
        report.add_passed(
            f"message {position} of {len(payloads)}",
            " ".join(reader.say(effect, book) for effect in payload.effects),
        )
        for effect in payload.effects:
            if lines := reader.describe_call(effect, book, descriptors):
                report.add_passed(f"call in message {position}", " ".join(map(str.strip, lines)))
    if is_receipt:
        signed = check_signatures(document["signatures"], intent)
        report.add_passed(
            "signatures", f"{len(signed)} verified, each against its message and the key at its path"
        )
        report.receipt = reader.receipt(checked, payloads, signed)


def apply_tweaks(key: bytes, tweaks: Sequence[Mapping[str, Any]]) -> bytes:
    """Apply BIP 445 tweaks to a public key and return the x-only result (BIP 340)."""
    point = SECP256K1.decode(key, "key")
    for tweak in tweaks:
        if tweak["x_only"] and point[1] % 2:
            point = SECP256K1.negate(point)
        point = SECP256K1.add(point, SECP256K1.multiply(int(tweak["scalar"], 16), SECP256K1.base))
        require(bool(point), "intent.sign.tweaks", "do not result in a valid key")
    return SECP256K1.encode(point)[1:]


# --- From root key to address -------------------------------------------------------------------------------


@dataclass(frozen=True)
class ExtendedKey:
    """A BIP 32 extended public key. `key` is the 33-byte key field of its serialization."""

    key: bytes
    chain_code: bytes
    depth: int = 0
    parent: bytes = bytes(4)
    number: int = 0

    def text(self, version: str = "0488b21e", key: bytes = b"") -> str:
        """Return the Base58Check text. Pass a private key field as `key` to serialize the private key."""
        place = bytes([self.depth]) + self.parent + self.number.to_bytes(4, "big")
        return base58check(bytes.fromhex(version) + place + self.chain_code + (key or self.key))

    def descend(self, path: Sequence[int], rule: str = "") -> ExtendedKey:
        """Derive the descendant at `path`."""
        return cached_child(self.descend(path[:-1], rule), path[-1], rule) if path else self

    def child(self, number: int, rule: str = "") -> ExtendedKey:
        """Derive a non-hardened child by `rule` (see `child_tweak`). Raises `Fault` if BIP 32 skips it."""
        curve: Curve = SECP256K1 if self.key[0] else ED25519
        tweak, chain_code = child_tweak(self.key, self.chain_code, number, rule)
        parent = curve.decode(self.key if self.key[0] else self.key[1:], "key")
        point = curve.add(curve.multiply(tweak, curve.base), parent)
        require(
            tweak < curve.order and not curve.is_neutral(point),
            "path",
            f"has no valid child key at index {number}",
        )
        place = (self.depth + 1, hash160(self.key)[:4], number)
        return ExtendedKey(curve.encode(point).rjust(33, b"\0"), chain_code, *place)


@cache  # the keys of one vault share most of their path
def cached_child(parent: ExtendedKey, number: int, rule: str) -> ExtendedKey:
    return parent.child(number, rule)


def extended_root(key: Mapping[str, str]) -> ExtendedKey:
    """Return the extended key for an entry of an anchor's `root_keys` or an intent's `expected`."""
    prefix = b"" if key["curve"] == "secp256k1" else b"\0"
    return ExtendedKey(prefix + bytes.fromhex(key["root_key"]), bytes.fromhex(key["chain_code"]))


def child_tweak(key: bytes, chain_code: bytes, number: int, rule: str) -> tuple[int, bytes]:
    """Return the scalar offset from a 33-byte `key` to its child `number`, and the child's chain code.

    For Ed25519, the `rule` "cobo" selects Cobo's derivation, and any other value that of
    docs/specification/protocol.md.
    """
    if key[0] or rule == "cobo":
        digest = hmac.digest(chain_code, key + number.to_bytes(4, "big"), "sha512")
        tweak = int.from_bytes(digest[:32], "big")
        return tweak if key[0] else tweak % ED25519.order, digest[32:]
    message = key[1:] + number.to_bytes(4, "little")
    left = hmac.digest(chain_code, b"\2" + message, "sha512")[:28]
    tweak = 8 * int.from_bytes(left, "little") % ED25519.order
    return tweak, hmac.digest(chain_code, b"\3" + message, "sha512")[32:]


def parse_path(text: str) -> list[int]:
    """Parse a non-hardened derivation path, for example "m/0/7" as [0, 7]. Raises `Fault`."""
    plain = re.fullmatch(r"m(/(0|[1-9][0-9]{0,9}))*", text) is not None
    steps = [int(step) for step in text.split("/")[1:]] if plain else []
    valid = plain and len(steps) <= 255 and all(step < HARDENED for step in steps)
    require(valid, "path", "must be m followed by at most 255 non-hardened steps, such as m/0/7")
    return steps


def ethereum_account(key: bytes) -> bytes:
    """Return a key's account: the last 20 bytes of the Keccak hash of x and y (Yellow Paper, appendix F)."""
    return keccak256(b"".join(number.to_bytes(32, "big") for number in SECP256K1.decode(key, "key")))[-20:]


def taproot_key(key: bytes) -> bytes:
    """Return the 32-byte Taproot output key for an internal `key` without scripts (BIP 86, BIP 341)."""
    tweak = int.from_bytes(tagged("TapTweak", key[1:]), "big")
    even = SECP256K1.decode(b"\x02" + key[1:], "key")
    output = SECP256K1.add(even, SECP256K1.multiply(tweak, SECP256K1.base))
    return SECP256K1.encode(output)[1:]


def taproot_address(prefix: str, key: bytes) -> str:
    return segwit_address(prefix, 1, taproot_key(key))


def address_kinds(key: bytes, cosmos_prefix: str = "cosmos") -> dict[str, Callable[[], str]]:
    """Return a function for each address kind that computes the address of a 33-byte secp256k1 `key`."""
    digest = hash160(key)
    kinds: dict[str, Callable[[], str]] = {}
    for network, version, of_script, prefix in (
        ("Bitcoin", 0, 5, "bc"),
        ("Bitcoin testnet", 0x6F, 0xC4, "tb"),
    ):
        kinds[f"{network} P2PKH"] = partial(base58check, bytes([version]) + digest)
        script = hash160(b"\0\x14" + digest)
        kinds[f"{network} P2SH-P2WPKH"] = partial(base58check, bytes([of_script]) + script)
        kinds[f"{network} P2WPKH"] = partial(segwit_address, prefix, 0, digest)
        kinds[f"{network} P2TR (BIP 86)"] = partial(taproot_address, prefix, key)
    kinds["Tron"] = lambda: base58check(b"\x41" + ethereum_account(key))
    kinds["Cosmos"] = partial(segwit_address, cosmos_prefix, None, digest)
    kinds["Ethereum"] = lambda: ethereum_address(ethereum_account(key))
    return kinds


def addresses(key: bytes, cosmos_prefix: str = "cosmos") -> dict[str, str]:
    """Return all addresses of a 33-byte secp256k1 `key`, by kind."""
    return {kind: make() for kind, make in address_kinds(key, cosmos_prefix).items()}


def cosmos_prefix_of(address: str) -> str:
    """Return the Bech32 prefix of a Cosmos address, or "cosmos". Each Cosmos chain has its own prefix."""
    other = re.fullmatch("([a-z][a-z0-9]{0,19})1[a-z0-9]{38}", address)
    return other[1] if other and other[1] not in ("bc", "tb") else "cosmos"


def check_address(
    anchor: Mapping[str, Any], path: str, address: str | None, xpub: str | None, report: VerificationReport
) -> None:
    """Check that `xpub` and `address`, if given, belong to the anchor's key at `path`. Raises `Fault`.

    The report also lists the root keys and, if no `address` is given, all addresses at `path`.
    """
    steps = parse_path(path)
    cosmos = cosmos_prefix_of((address or "").strip())
    names: dict[str, str] = {}
    xpubs = []
    rules = {"": ("0488b21e", "Solana"), "cobo": ("02e8de90", "Solana, by Cobo's rule,")}
    for root_key in anchor["root_keys"]:
        curve, is_secp256k1 = root_key["curve"], root_key["curve"] == "secp256k1"
        key = extended_root(root_key)
        report.add_passed(f"{curve} root key", key.text())
        for rule, (version, kind) in rules.items() if not is_secp256k1 else (("", ("0488b21e", "")),):
            below = key.descend(steps, rule)
            xpubs.append(below.text(version))
            by_kind = addresses(below.key, cosmos) if is_secp256k1 else {kind: base58(below.key[1:])}
            names.update({name: text for name, text in by_kind.items() if text not in names.values()})
    require(
        xpub is None or xpub in xpubs,
        "xpub",
        f"is not the extended public key of the trust anchor's key at {path}",
    )
    if xpub is not None:
        report.add_passed("xpub", f"{xpub} is the key at {path}")
    if address is None:
        for kind, name in names.items():
            report.add_passed(f"{kind} address at {path}", name)
    else:
        # The EIP-55 checksum is optional in an Ethereum address.
        plain = {**names, "Ethereum, without checksum": names.get("Ethereum", "").lower()}
        address = address.strip()
        # QR codes use upper case, which carries no information in these address formats.
        if address[:2].lower() in ("bc", "tb", "0x") and address[2:].isupper():
            address = address.lower()
        kinds = [kind for kind, name in plain.items() if name and name == address]
        require(bool(kinds), "address", f"does not belong to any of the trust anchor's keys at {path}")
        report.add_passed("address", f"{address} belongs to the key at {path} ({kinds[0]})")


# --- Address lists, for depositors --------------------------------------------------------------------------

# For each chain of an address list, the prefix of its address kinds and, on Bitcoin, the extended key
# version.
CHAINS = {
    "btc": ("Bitcoin P", "0488b21e"),
    "btc-test": ("Bitcoin testnet", "043587cf"),
    "eth": ("Ethereum", ""),
    "tron": ("Tron", ""),
    "cosmos": ("Cosmos", ""),
    "sol": ("Solana", ""),
}
# The output descriptor (BIP 380) for each type of Bitcoin address list.
SCRIPTS = {"p2wpkh": "wpkh({})", "p2tr": "tr({})", "p2sh-p2wpkh": "sh(wpkh({}))", "p2pkh": "pkh({})"}
ADDRESS_LIST = {
    "chain": one_of(*CHAINS),
    "type": string(32),
    "descriptors": list_of(string(1000)),
    "addresses": list_of(record(path=string(4000), address=string(200))),
}


def check_address_list(
    document: Mapping[str, Any],
    anchor: Mapping[str, Any] | None,
    node_id: str | None,
    vault: str | None,
    report: VerificationReport,
) -> None:
    """Verify a response of GET /v2/vaults/{id}/addresses. Raises `Fault`.

    The addresses must belong to the anchor's root key, or to a root key that the node `node_id` and the nodes
    of all other holders have signed.
    """
    more = {"attested": attested_shape} if "attested" in document else {}
    record(**ADDRESS_LIST, **more)(document, "list")
    known = anchor is not None or node_id is not None
    require(
        known,
        "list",
        "cannot be verified without --anchor, or --node with the id of a holder's node that you know",
    )
    require(node_id is None or "attested" in document, "list", "has no signatures: request it with attest=1")
    keys, vault_id = (anchor["root_keys"], anchor["vault_id"]) if anchor else ([], "")
    if "attested" in document:
        certificate = parse_certificate(document["attested"]["certificate"], "attested.certificate")
        certificate.verify()
        manifest = read_manifest(document["attested"]["manifest"], "attested.manifest")
        check_holders(certificate, manifest)
        require(certificate.domain == "vault", "attested.certificate.domain", "is not the domain of a vault")
        holders = [member.node_id for member in roster(manifest)]
        require(node_id in (None, *holders), "node", f"{node_id} is not a holder of this key")
        signed = [
            {"curve": curve, "root_key": key.root_key.hex(), "chain_code": key.chain_code.hex()}
            for curve, key in certificate.keys.items()
        ]
        require(keys in ([], signed), "attested.certificate", "is for a different key than the trust anchor")
        require(
            vault_id in ("", manifest["vault_id"]),
            "attested.manifest.vault_id",
            "does not match the trust anchor",
        )
        keys, vault_id = signed, manifest["vault_id"]
        report.add_passed(
            "key",
            f"signed by all its holders; any {manifest['threshold']} of {', '.join(holders)} can use it",
        )
    require(vault in (None, vault_id), "vault", f"the addresses belong to vault {vault_id}")
    if vault is None and anchor is None:
        report.notes.append(
            f"Ask the vault's owners whether {vault_id} is the vault that you want to pay, and pass its id"
            " with --vault."
        )
    report.add_passed("vault", vault_id)
    for position, row in enumerate(document["addresses"]):
        what, steps = f"addresses[{position}]", parse_path(row["path"])
        kind = find_address_kind(row["address"], keys, steps, document)
        require(kind is not None, what, f"{row['address']} does not belong to this key at {row['path']}")
        report.add_passed(f"{kind} address at {row['path']}", row["address"])
    check_descriptors(document, keys)


def attested_shape(value: Any, what: str) -> None:
    record(certificate=string(1 << 20), manifest=string(1 << 20))(value, what)


def find_address_kind(
    address: str, keys: Sequence[Mapping[str, str]], steps: Sequence[int], document: Mapping[str, Any]
) -> str | None:
    """Return the kind of `address` if it belongs to the key at the path `steps`, or else None."""
    begin, _ = CHAINS[document["chain"]]
    for each in keys:
        root = extended_root(each)
        if each["curve"] == "ed25519" and document["chain"] == "sol":
            rule = "cobo" if document["type"] == "ed25519-cobo" else ""
            if base58(root.descend(steps, rule).key[1:]) == address:
                return "Solana"
        elif each["curve"] == "secp256k1" and document["chain"] != "sol":
            for kind, make in address_kinds(root.descend(steps).key, cosmos_prefix_of(address)).items():
                if kind.startswith(begin) and make() == address:
                    return kind
    return None


def check_descriptors(document: Mapping[str, Any], keys: Sequence[Mapping[str, str]]) -> None:
    """Check that a list's Bitcoin output descriptors belong to the vault's key. Raises `Fault`."""
    _, version = CHAINS[document["chain"]]
    expected = []
    if version and document["addresses"] and document["type"] in SCRIPTS:
        (root,) = (extended_root(each) for each in keys if each["curve"] == "secp256k1")
        path = parse_path(document["addresses"][0]["path"])[:-2]
        origin = "/".join([hash160(root.key)[:4].hex(), *map(str, path)])
        key = f"[{origin}]{root.descend(path).text(version)}"
        expected = [SCRIPTS[document["type"]].format(f"{key}/{each}/*") for each in ("<0;1>", "0", "1")]
    # The part after "#" is a checksum, which the importing wallet verifies.
    listed = [each.partition("#")[0] for each in document["descriptors"]]
    require(listed in ([], expected), "descriptors", "do not belong to this key")


# --- Command line -------------------------------------------------------------------------------------------


def printable(text: str) -> str:
    """Escape control characters, so that text from the coordinator cannot manipulate the terminal."""
    return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)


def verify(
    request_text: str,
    anchor_text: str | None,
    *,
    is_open: bool = False,
    path: str = "m",
    address: str | None = None,
    xpub: str | None = None,
    node_id: str | None = None,
    vault: str | None = None,
) -> tuple[VerificationReport, Fault | None]:
    """Verify a request, a receipt or an address list, and return the report and the first fault, if any."""
    report = VerificationReport()
    try:
        anchor = None
        if anchor_text is not None:
            anchor = parse_json(anchor_text, "anchor")
            ANCHOR(anchor, "anchor")
        document = parse_json(request_text, "request")
        require(isinstance(document, dict), "request", "must be an object")
        if "addresses" in document:
            check_address_list(document, anchor, node_id, vault, report)
            return report, None
        require(node_id is None and vault is None, "node, vault", "can be used only with an address list")
        check_request(document, anchor, is_open, report)
        if anchor is not None:
            check_address(anchor, path, address, xpub, report)
        else:
            require(
                address is None and xpub is None,
                "address",
                "can be verified only with a trust anchor: pass it with --anchor",
            )
    except Fault as fault:
        return report, fault
    return report, None


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "request",
        type=Path,
        help="A JSON file with a request, a receipt or an address list, as described above.",
    )
    parser.add_argument(
        "--anchor",
        type=Path,
        help="The trust anchor that you exported on your own node with `anchor export`.",
    )
    parser.add_argument(
        "--node", metavar="ID", help="For an address list: the id of a holder's node that you know."
    )
    parser.add_argument(
        "--vault", metavar="ID", help="For an address list: the id of the vault that you want to pay."
    )
    parser.add_argument(
        "--open", action="store_true", help="Accept a request that is not yet approved or finished."
    )
    parser.add_argument(
        "--path", default="m", help="A non-hardened derivation path below the root keys, such as m/0/7."
    )
    parser.add_argument("--address", help="Verify that this address belongs to the key at --path.")
    parser.add_argument("--xpub", help="Verify that this is the extended public key at --path.")
    parser.add_argument("--json", action="store_true", help="Print the report as JSON.")
    options = parser.parse_args(arguments)
    try:
        request_text = read_text(options.request.read_bytes(), str(options.request))
        anchor_text = read_text(options.anchor.read_bytes(), str(options.anchor)) if options.anchor else None
    except (OSError, Fault) as error:
        parser.error(str(error))
    report, fault = verify(
        request_text,
        anchor_text,
        is_open=options.open,
        path=options.path,
        address=options.address,
        xpub=options.xpub,
        node_id=options.node,
        vault=options.vault,
    )
    if options.json:
        result = {
            "valid": fault is None,
            "holds": [{"thing": subject, "words": description} for subject, description in report.passed],
            "notes": report.notes,
            "receipt": [] if fault else report.receipt,
            "fault": {"what": fault.what, "message": fault.message} if fault else None,
        }
        print(json.dumps(result, indent=2))
        return 1 if fault else 0
    if report.receipt and not fault:
        for line in (*report.receipt, *(f"Note: {note}" for note in report.notes)):
            print(printable(line))
        return 0
    for subject, description in report.passed:
        print(printable(f"ok      {subject}: {description}"))
    for note in report.notes:
        print(printable(f"note    {note}"))
    if fault:
        print(printable(f"FAILED  {fault}"))
        print(
            "Verification stopped at this failure, and the results above depend on the failed check. Do not"
            " rely on this file."
        )
        return 1
    print("All checks passed. Run with --help to see what they do not prove.")
    return 0


def in_words(program: Callable[[], int]) -> int:
    """Run `program` and return its exit status, printing a plain message instead of any traceback."""
    if hasattr(signal, "SIGPIPE"):
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")
    try:
        return program()
    except (EOFError, KeyboardInterrupt):
        print("\nFAILED  The program was interrupted before it finished.")
    except Exception as error:  # noqa: BLE001 - the message is omitted, because it may quote a secret
        print(
            f"FAILED  {type(error).__name__}: the input has an unexpected format, or the program ran out of"
            " memory."
        )
    return 1


if __name__ == "__main__":
    sys.exit(in_words(main))
