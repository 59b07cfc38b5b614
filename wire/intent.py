"""The intent: the canonical JSON of all that a request would do.

Its digest is what people and nodes approve (R8).
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from hashlib import sha256
from typing import Annotated, Self

from mpc.curves import CURVE_NAMES, curve_named
from mpc.errors import MPCError
from mpc.xpub import ExtendedPublicKey
from wire.batch import Batch
from wire.fields import Fields, WireError
from wire.manifest import MAX_PARTICIPANTS, ROLES
from wire.payloads import Reading, derived, read
from wire.record import (
    Hash,
    Id,
    OptionalHash,
    Positive,
    Record,
    Time,
    data,
    hexadecimal,
    identifier,
    integer,
    one,
    several,
    text,
    texts,
)
from wire.transfer import Importer, Recipient

KEY_GEN, KEY_GEN_FROM_KEY_GROUP, RECOVERY = "KeyGen", "KeyGenFromKeyGroup", "Recovery"
REFRESH, RESHARE = "Refresh", "Reshare"
SIGN = "Sign"
IMPORT, EXPORT = "Import", "Export"
ROLE_CHANGE, POLICY_CHANGE = "RoleChange", "PolicyChange"
ERASE = "Erase"
# Those that make a share set.
SHARING_TYPES = (KEY_GEN, KEY_GEN_FROM_KEY_GROUP, RECOVERY, REFRESH, RESHARE, IMPORT)
# Those that give a vault its key.
FIRST_TYPES = (KEY_GEN, IMPORT)
# Those that run no protocol: they change what the nodes know about a vault (docs/protocol.md).
DECREE_TYPES = (ROLE_CHANGE, POLICY_CHANGE)
TYPES = (*SHARING_TYPES, SIGN, EXPORT, *DECREE_TYPES, ERASE)
CURVES = CURVE_NAMES
REQUESTER_KINDS = ("member", "robot")
# What becomes of the old Main group when another is promoted (R16).
RETIRED, CONVERTED = "retired", "signing"
MAX_LIFETIME_MS = 7 * 24 * 3600 * 1000  # R15: expiry minus not-before
_MAX_RETIRED = 16
_DIGEST_TAG = b"quorate/intent/v1"
# To check a point of Ed25519 takes longer than to read an intent.
_root_key = lru_cache(maxsize=256)(ExtendedPublicKey)


@dataclass(frozen=True)
class Requester(Record):
    """Who asked: a member or a robot of the organisation, and the public API key (hex) that signed."""

    kind: Annotated[str, text(choices=REQUESTER_KINDS)]
    id: Annotated[str, text(max_length=64)]
    api_key: Annotated[str, text(max_length=66, empty=True)]


@dataclass(frozen=True)
class GroupReference(Record):
    """A group, its roster and a share set of it.

    manifest_hash: 32 bytes. certificate_hash: for a source, of the set that deals, 32 bytes; for a target, of
    the set that the group holds before, empty when it holds none. epoch: for a source, of that set; for a
    target, of the set that would be made, or where none is made, of the one that it holds.
    """

    group_id: Id
    role: Annotated[str, text(choices=ROLES)]
    manifest_hash: Hash
    threshold: Annotated[int, integer(low=1, high=MAX_PARTICIPANTS)]
    participants: Annotated[int, integer(low=1, high=MAX_PARTICIPANTS)]
    epoch: Positive
    certificate_hash: OptionalHash = b""

    def check(self, fields: Fields) -> None:
        if self.threshold > self.participants:
            raise WireError(fields.path("threshold"), f"must be between 1 and {self.participants}")


@dataclass(frozen=True)
class ExpectedKey(Record):
    """A root key that must not change. root_key: encoded point; chain_code: 32 bytes."""

    curve: Annotated[str, text(choices=CURVES)]
    root_key: Annotated[bytes, data(high=33)]
    chain_code: Hash

    def check(self, fields: Fields) -> None:
        size = curve_named(self.curve).point_size
        if len(self.root_key) != size:
            raise WireError(fields.path("root_key"), f"must be {2 * size} lower-case hex digits")

    def extended(self, rule: str = "") -> ExtendedPublicKey:
        """rule: for children."""
        return _root_key(self.curve, self.root_key, self.chain_code, rule=rule)

    def child(self, path: Sequence[int], rule: str = "") -> bytes:
        """The public key at a non-hardened path, encoded. Raises what ExtendedPublicKey.child raises."""
        return self.extended(rule).derive(path).key


@dataclass(frozen=True)
class Replacement(Record):
    """A node of the target group that another one takes the place of; its old id is revoked (R6)."""

    old: Id
    new: Id


@dataclass(frozen=True)
class RetiredSets(Record):
    """All sets of a group up to an epoch, whose certified one has this hash; erased once the request has made
    its own (R26)."""

    group_id: Id
    epoch: Positive
    certificate_hash: Hash


@dataclass(frozen=True)
class Intent(Record):
    """All that a request would do.

    domain: authority domain (R2); source: the share set that deals, signs or is exported, None for KeyGen and
    Import (for RoleChange and PolicyChange the Main set whose holders decide; a RoleChange whose Main is lost
    names a Recovery set); target: the group that gets shares (RoleChange: the group that becomes Main; Sign,
    Export and PolicyChange: the source again); expected: root keys that must stay, sign, leave or come in,
    empty for KeyGen; eligible: source holders that may vote and take part, the preferred first (R21); sign,
    export, importer: of the type with that name only, and then alone is the member there; new_policy_hash:
    PolicyChange only; original_main: RoleChange only, RETIRED or CONVERTED; operators_needed: how few
    operators could use the key afterwards (R29); overlap_accepted: the requester knows that source and target
    group are nearly the same people (R29); protocol: "" where no ceremony runs; times in Unix milliseconds;
    nonce: 32 bytes; policy_hash: 32 bytes (R12).

    In an Erase, the source is the Main group and the target is the group whose shares are erased. If that is
    a Recovery group, remaining_recovery is the certificate hash of another Recovery group, or empty for none.
    """

    NAME, VERSION = "intent", 1

    organisation_id: Id
    vault_id: Id
    request_id: Annotated[str, identifier(max_length=32)]
    type: Annotated[str, text(choices=TYPES)]
    target: GroupReference
    curves: Annotated[tuple[str, ...], texts(choices=CURVES)]
    protocol: Annotated[str, text(max_length=32, empty=True)]
    min_software: Annotated[str, identifier(max_length=32)]
    policy_hash: Hash
    requester: Requester
    not_before: Time
    expires: Time
    nonce: Hash
    description: Annotated[str, text(max_length=1000, empty=True)]
    operators_needed: Annotated[int, integer(low=1, high=MAX_PARTICIPANTS)]
    source: GroupReference | None = None
    expected: Annotated[tuple[ExpectedKey, ...], several(ExpectedKey, len(CURVES))] = ()
    eligible: Annotated[tuple[str, ...], texts(max_length=MAX_PARTICIPANTS)] = ()
    replaces: Annotated[tuple[Replacement, ...], several(Replacement, MAX_PARTICIPANTS)] = ()
    retires: Annotated[tuple[RetiredSets, ...], several(RetiredSets, _MAX_RETIRED)] = ()
    new_policy_hash: OptionalHash = b""
    original_main: Annotated[str, text(choices=("", RETIRED, CONVERTED), empty=True)] = ""
    overlap_accepted: bool = False
    sign: Annotated[Batch | None, one(Batch, sparse=True)] = None
    export: Annotated[Recipient | None, one(Recipient, sparse=True)] = None
    importer: Annotated[Importer | None, one(Importer, name="import", sparse=True)] = None
    remaining_recovery: Annotated[bytes, replace(hexadecimal(32), sparse=True)] = b""
    domain: Annotated[str, text(choices=("vault",))] = "vault"

    @property
    def makes_shares(self) -> bool:
        return self.type in SHARING_TYPES

    @property
    def runs_ceremony(self) -> bool:
        return self.type not in DECREE_TYPES

    @cached_property
    def readings(self) -> tuple[Reading, ...]:
        """What a Sign request signs, as people and rules are to see it: payload by payload, or message by
        message (R34)."""
        return read(self.sign, self._root(self.sign)) if self.sign else ()

    def _root(self, batch: Batch) -> ExtendedPublicKey:
        return next(key for key in self.expected if key.curve == batch.curve).extended(batch.rule)

    def digest(self) -> bytes:
        """SHA-256("quorate/intent/v1" || JCS(intent)), 32 bytes."""
        return self._digest

    @cached_property
    def _digest(self) -> bytes:
        return intent_digest(self.encode())

    @classmethod
    def _read(cls, data: bytes) -> Self:
        intent = super()._read(data)
        # An intent has one text (R8), so it need not be written again to be hashed.
        vars(intent)["_digest"] = intent_digest(data)
        return intent

    def check(self, fields: Fields) -> None:
        """What a type does not use is empty, so that no two texts mean the same."""

        def need(condition: bool, field: str, message: str) -> None:
            if not condition:
                raise WireError(fields.path(field), f"{message} for {self.type}")

        for name, type, member in (
            ("sign", SIGN, self.sign),
            ("export", EXPORT, self.export),
            ("import", IMPORT, self.importer),
        ):
            need(
                (member is None) == (self.type != type),
                name,
                "is missing" if member is None else "is unknown",
            )

        fresh, unknown = self.type in FIRST_TYPES, self.type == KEY_GEN
        need((self.source is None) == fresh, "source", "must be null" if fresh else "is missing")
        need(
            tuple(key.curve for key in self.expected) == (() if unknown else self.curves),
            "expected",
            "must be empty" if unknown else "must have one entry for each of curves in that order",
        )
        need(bool(self.eligible) != fresh, "eligible", "must be empty" if fresh else "is empty")
        need(
            self.source is None or self.source.certificate_hash != b"",
            "source.certificate_hash",
            "must not be empty",
        )
        need(bool(self.protocol) == self.runs_ceremony, "protocol", "is wrong")
        need(not self.replaces or self.type in (RECOVERY, RESHARE), "replaces", "must be empty")
        need(not self.retires or self.makes_shares or self.type == ERASE, "retires", "must be empty")
        need(
            not self.remaining_recovery or (self.type, self.target.role) == (ERASE, "recovery"),
            "remaining_recovery",
            "is unknown",
        )
        need(
            bool(self.new_policy_hash) == (self.type == POLICY_CHANGE),
            "new_policy_hash",
            "must name a policy in a PolicyChange only; is wrong",
        )
        need(
            bool(self.original_main) == (self.type == ROLE_CHANGE), "original_main", "is for RoleChange only"
        )
        need(self.sign is None or self.sign.curve in self.curves, "curves", "lacks that of the scheme")
        if self.sign is not None and self.sign.payloads:
            self._check_payloads(self.sign, fields.path("sign"))

    def _check_payloads(self, batch: Batch, path: str) -> None:
        """Nobody can show one thing and have another signed (R34)."""
        try:
            right = derived(batch, self._root(batch))
        except WireError as error:
            raise WireError(f"{path}.{error.field}", error.message) from None
        except MPCError as error:
            raise WireError(f"{path}.payloads", str(error)) from None
        if right != batch:
            raise WireError(f"{path}.items", "are not what the payloads give")


def intent_digest(encoded: bytes) -> bytes:
    """The digest of a canonical intent, 32 bytes."""
    return sha256(_DIGEST_TAG + encoded).digest()
