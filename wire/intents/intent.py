"""The intent: a canonical JSON document that describes everything that a request would do.

Members and nodes approve the intent's digest (R8).
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from hashlib import sha256
from typing import Annotated, Self

from mpc.certificate import Statement
from mpc.curves import CURVE_NAMES, curve_named
from mpc.errors import MPCError
from mpc.signing import MAX_ITEMS
from mpc.xpub import ExtendedPublicKey
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import (
    Codec,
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
    integers,
    list_of,
    nested,
    text,
    texts,
)
from wire.holders.manifest import MAX_PARTICIPANTS, ROLES, Manifest
from wire.intents.key_import_export import ExportRecipient, Importer
from wire.intents.payloads import DecodedPayload, decode_batch, derive_items
from wire.intents.sign_batch import SignBatch
from wire.software_version import parse_version

KEY_GEN, KEY_GEN_FROM_KEY_GROUP, RECOVERY = "KeyGen", "KeyGenFromKeyGroup", "Recovery"
REFRESH, RESHARE = "Refresh", "Reshare"
SIGN = "Sign"
IMPORT, EXPORT = "Import", "Export"
ROLE_CHANGE, POLICY_CHANGE = "RoleChange", "PolicyChange"
ERASE = "Erase"
# Funds at a higher index would be hard to find without the coordinator (docs/holders/disaster-recovery.md).
MAX_GAS_INDEX = 999_999
# The request types that create a share set.
SHARING_TYPES = (KEY_GEN, KEY_GEN_FROM_KEY_GROUP, RECOVERY, REFRESH, RESHARE, IMPORT)
# The request types that give a vault its key.
KEY_CREATION_TYPES = (KEY_GEN, IMPORT)
# Governance changes run no protocol. They change only what the nodes know about a vault
# (docs/specification/protocol.md).
GOVERNANCE_TYPES = (ROLE_CHANGE, POLICY_CHANGE)
REQUEST_TYPES = (*SHARING_TYPES, SIGN, EXPORT, *GOVERNANCE_TYPES, ERASE)
CURVES = CURVE_NAMES
# These requests can end the share or the role of a holder who has no vote, and who can object (R17).
NOTIFYING_TYPES = (RECOVERY, RESHARE, ROLE_CHANGE, ERASE)
REQUESTER_KINDS = ("member", "robot")
# The possible fates of the old Main group when another group is promoted (R16).
RETIRED, CONVERTED = "retired", "signing"
MAX_LIFETIME_MS = 7 * 24 * 3600 * 1000  # The limit for `expires` minus `not_before` (R15).
# A PolicyChange that requires this software lifts exactly the freezes in `lifts`. Any other lifts every
# freeze that is older than itself.
NAMED_FREEZES_SINCE = "0.4.0"
# This is the first release that reads `history`.
PROVED_HISTORY_SINCE = "0.5.0"
# This is the first release in which a switch can do without the approvals of a PolicyChange.
EASED_SWITCH_SINCE = "0.8.0"
_MAX_RETIRED, _MAX_LIFTED, _MAX_SETTLED, MAX_NAMED_SETS = 16, 1024, 4096, 256
_DIGEST_TAG = b"quorate/intent/v1"
# Root keys are cached, because validating an Ed25519 point takes longer than parsing an intent.
_root_key = lru_cache(maxsize=256)(ExtendedPublicKey)


@dataclass(frozen=True)
class IntentRequester(Record):
    """The member or service account ("robot") that created a request.

    `api_key` is the public API key that signed the request, in hex.
    """

    kind: Annotated[str, text(choices=REQUESTER_KINDS)]
    id: Annotated[str, text(max_length=64)]
    api_key: Annotated[str, text(max_length=66, empty=True)]


@dataclass(frozen=True)
class GroupReference(Record):
    """A reference to a group, its manifest and one of its share sets.

    For a source group, `certificate_hash` and `epoch` identify the share set that is used. For a target
    group, `certificate_hash` identifies the share set that the group holds before the request, and is empty
    if it holds none. A target's `epoch` is that of the new share set, or of the current one if the request
    creates none.
    """

    group_id: Id
    role: Annotated[str, text(choices=ROLES)]
    manifest_hash: Hash
    threshold: Annotated[int, integer(low=1, high=MAX_PARTICIPANTS)]
    participants: Annotated[int, integer(low=1, high=MAX_PARTICIPANTS)]
    epoch: Positive
    certificate_hash: OptionalHash = b""

    @classmethod
    def of(cls, roster: Manifest, certificate_hash: bytes) -> Self:
        """Return the reference to a roster and to the share set with this hash."""
        sizes = roster.threshold, roster.participants
        return cls(roster.group_id, roster.role, roster.hash(), *sizes, roster.epoch, certificate_hash)

    @property
    def named_set(self) -> NamedSet:
        return NamedSet(self.group_id, self.epoch, self.certificate_hash)

    def check(self, fields: FieldReader) -> None:
        if self.threshold > self.participants:
            raise WireError(fields.path("threshold"), f"must be between 1 and {self.participants}")


@dataclass(frozen=True)
class ExpectedKey(Record):
    """A root key that must not change. `root_key` is the encoded curve point."""

    curve: Annotated[str, text(choices=CURVES)]
    root_key: Annotated[bytes, data(high=33)]
    chain_code: Hash

    @classmethod
    def of(cls, statement: Statement) -> tuple[Self, ...]:
        """Return the root keys of a share set, one for each curve."""
        return tuple(cls(each.curve, each.root_key, each.chain_code) for each in statement.curves)

    def check(self, fields: FieldReader) -> None:
        size = curve_named(self.curve).point_size
        if len(self.root_key) != size:
            raise WireError(fields.path("root_key"), f"must be {2 * size} lower-case hex digits")

    def extended(self, rule: str = "") -> ExtendedPublicKey:
        """Return the extended public key, which derives child keys by `rule` (`mpc.xpub`)."""
        return _root_key(self.curve, self.root_key, self.chain_code, rule=rule)

    def child_key(self, path: Sequence[int], rule: str = "") -> bytes:
        """Return the encoded public key at a non-hardened path. Raises as `ExtendedPublicKey.child` does."""
        return self.extended(rule).derive(path).key


@dataclass(frozen=True)
class NodeReplacement(Record):
    """The replacement of a node in the target group by a new node. The old node id is revoked (R6)."""

    old: Id
    new: Id


@dataclass(frozen=True)
class RetiredSets(Record):
    """All share sets of a group up to `epoch`, which a request retires.

    `certificate_hash` identifies the certified set of that epoch. The sets are erased after the request has
    created its own share set (R26).
    """

    group_id: Id
    epoch: Positive
    certificate_hash: Hash


@dataclass(frozen=True)
class LiftedFreeze(Record):
    """A holder's freeze that a PolicyChange lifts, together with the same holder's earlier freezes."""

    node_id: Id
    time: Time


@dataclass(frozen=True)
class NamedSet(Record):
    """One share set of a group."""

    group_id: Id
    epoch: Positive
    certificate_hash: Hash


_NAMED_SETS = replace(list_of(NamedSet, MAX_NAMED_SETS), sparse=True)
_SETTLED = Codec(
    lambda fields, name: fields.hex_list(name, 32, max_length=_MAX_SETTLED),
    lambda hashes: [each.hex() for each in hashes],
    sparse=True,
)


@dataclass(frozen=True)
class HistoryLink(Record):
    """A request's place in the proved history of its vault (`wire/history/state.py`).

    `after` is the digest of the latest governance entry, and is empty for a root: a first key, or the
    PolicyChange that switches an older vault to proved entries. That switch names the live `sets`. A
    settlement lists the entries that it overrules in `settles`, or else repeats `after` there. For each group
    with rival share sets, `keeps` names the set that continues. The settlement needs at least `approvals` of
    its source holders, and an Erase can demand all of them in the same way. `starts_line` marks a Refresh or
    Reshare of a set from before the switch, which the switch does not name. `repairs` lists the staying
    holders who get a new share, or who approve a switch, without proving an old share.
    """

    after: OptionalHash = b""
    sets: Annotated[tuple[NamedSet, ...], _NAMED_SETS] = ()
    settles: Annotated[tuple[bytes, ...], _SETTLED] = ()
    approvals: Annotated[int, replace(integer(high=MAX_PARTICIPANTS), sparse=True)] = 0
    keeps: Annotated[tuple[NamedSet, ...], _NAMED_SETS] = ()
    starts_line: Annotated[bool, Codec(FieldReader.boolean, sparse=True)] = False
    repairs: Annotated[tuple[str, ...], replace(texts(max_length=MAX_PARTICIPANTS), sparse=True)] = ()


@dataclass(frozen=True)
class Intent(Record):
    """Everything that a request would do. Times are in Unix milliseconds.

    * `source` is the share set that deals, signs or is exported, and is None for KeyGen and Import. For
      RoleChange, PolicyChange and Erase it is the Main set, whose holders decide. A RoleChange whose Main
      group is lost names a Recovery set.
    * `target` is the group that receives shares. For RoleChange it is the group that becomes Main, and for
      Erase the group whose shares are erased. For Sign, Export and PolicyChange it repeats the source.
    * `expected` lists the root keys that are preserved, used, exported or imported. It is empty for KeyGen.
    * `eligible` lists the source holders that may vote and take part, in order of preference (R21).
    * `sign`, `export` and `importer` are present only in the request type of that name.
    * `gas_for` marks a Sign as gas top-ups. It has the index of the vault's EVM address that each item pays.
    * `policy_hash` identifies the current policy (R12). `new_policy_hash` is for PolicyChange only.
    * `original_main` is for RoleChange only, and is `RETIRED` or `CONVERTED`.
    * `operators_needed` is the smallest number of operators who could use the key afterwards (R29).
    * `overlap_accepted` means that the requester knows that nearly the same people hold the source and target
      groups (R29).
    * `protocol` is "" if no ceremony runs, and `domain` is the authority domain (R2).
    * `remaining_recovery` is for the Erase of a Recovery group. It is the certificate hash of another
      Recovery group, or empty if none remains.
    * `lifts` is for PolicyChange only. It names the freezes that the change lifts (`wire/votes/freeze.py`).
    * `history` is in every request of a proved vault except a Sign.
    """

    NAME, VERSION = "intent", 1

    organisation_id: Id
    vault_id: Id
    request_id: Annotated[str, identifier(max_length=32)]
    type: Annotated[str, text(choices=REQUEST_TYPES)]
    target: GroupReference
    curves: Annotated[tuple[str, ...], texts(choices=CURVES)]
    protocol: Annotated[str, text(max_length=32, empty=True)]
    min_software: Annotated[str, identifier(max_length=32)]
    policy_hash: Hash
    requester: IntentRequester
    not_before: Time
    expires: Time
    nonce: Hash
    description: Annotated[str, text(max_length=1000, empty=True)]
    operators_needed: Annotated[int, integer(low=1, high=MAX_PARTICIPANTS)]
    source: GroupReference | None = None
    expected: Annotated[tuple[ExpectedKey, ...], list_of(ExpectedKey, len(CURVES))] = ()
    eligible: Annotated[tuple[str, ...], texts(max_length=MAX_PARTICIPANTS)] = ()
    replaces: Annotated[tuple[NodeReplacement, ...], list_of(NodeReplacement, MAX_PARTICIPANTS)] = ()
    retires: Annotated[tuple[RetiredSets, ...], list_of(RetiredSets, _MAX_RETIRED)] = ()
    new_policy_hash: OptionalHash = b""
    original_main: Annotated[str, text(choices=("", RETIRED, CONVERTED), empty=True)] = ""
    overlap_accepted: bool = False
    sign: Annotated[SignBatch | None, nested(SignBatch, sparse=True)] = None
    export: Annotated[ExportRecipient | None, nested(ExportRecipient, sparse=True)] = None
    importer: Annotated[Importer | None, nested(Importer, name="import", sparse=True)] = None
    remaining_recovery: Annotated[bytes, replace(hexadecimal(32), sparse=True)] = b""
    domain: Annotated[str, text(choices=("vault",))] = "vault"
    lifts: Annotated[tuple[LiftedFreeze, ...], replace(list_of(LiftedFreeze, _MAX_LIFTED), sparse=True)] = ()
    history: Annotated[HistoryLink | None, nested(HistoryLink, sparse=True)] = None
    gas_for: Annotated[
        tuple[int, ...], replace(integers(high=MAX_GAS_INDEX, max_length=MAX_ITEMS), sparse=True)
    ] = ()

    @property
    def extends_chain(self) -> bool:
        """Return whether this becomes a governance entry, which later requests name in `history.after`."""
        return self.type in (*KEY_CREATION_TYPES, *GOVERNANCE_TYPES, RECOVERY)

    @property
    def is_switch(self) -> bool:
        """Return whether this is the PolicyChange that gives an unproved vault a proved history."""
        return bool(self.history and self.history.sets)

    @property
    def rule_type(self) -> str:
        """Return the type whose rules and delay apply. A Recovery group's switch counts as a Recovery."""
        return RECOVERY if self.is_switch and self.source and self.source.role == "recovery" else self.type

    @property
    def makes_shares(self) -> bool:
        return self.type in SHARING_TYPES

    @property
    def runs_ceremony(self) -> bool:
        return self.type not in GOVERNANCE_TYPES

    @property
    def names_freezes(self) -> bool:
        """Return whether this is a PolicyChange that lifts no other freezes than those in `lifts`."""
        is_new = parse_version(self.min_software) >= parse_version(NAMED_FREEZES_SINCE)
        return self.type == POLICY_CHANGE and is_new

    @cached_property
    def decoded_payloads(self) -> tuple[DecodedPayload, ...]:
        """Return a Sign request's decoded payloads or messages, as approvers and rules see them (R34)."""
        return decode_batch(self.sign, self._root(self.sign)) if self.sign else ()

    def _root(self, batch: SignBatch) -> ExtendedPublicKey:
        return next(key for key in self.expected if key.curve == batch.curve).extended(batch.derivation_rule)

    def digest(self) -> bytes:
        """Return SHA-256("quorate/intent/v1" || JCS(intent)), 32 bytes."""
        return self._digest

    @cached_property
    def _digest(self) -> bytes:
        return intent_digest(self.encode())

    @classmethod
    def _parse_uncached(cls, data: bytes) -> Self:
        intent = super()._parse_uncached(data)
        # An intent has only one encoding (R8), so the input can be hashed without serializing it again.
        vars(intent)["_digest"] = intent_digest(data)
        return intent

    def check(self, fields: FieldReader) -> None:
        """Check that the fields fit the request type.

        Fields that the type does not use must be empty, so that no two encodings have the same meaning.
        """

        def require(condition: bool, field: str, message: str) -> None:
            if not condition:
                raise WireError(fields.path(field), f"{message} for {self.type}")

        for name, type, member in (
            ("sign", SIGN, self.sign),
            ("export", EXPORT, self.export),
            ("import", IMPORT, self.importer),
        ):
            require(
                (member is None) == (self.type != type),
                name,
                "is missing" if member is None else "is not allowed",
            )

        has_no_source, is_key_gen = self.type in KEY_CREATION_TYPES, self.type == KEY_GEN
        require(
            (self.source is None) == has_no_source,
            "source",
            "must be null" if has_no_source else "is missing",
        )
        require(
            tuple(key.curve for key in self.expected) == (() if is_key_gen else self.curves),
            "expected",
            "must be empty" if is_key_gen else "must have one entry per curve, in the order of curves,",
        )
        require(
            bool(self.eligible) != has_no_source,
            "eligible",
            "must be empty" if has_no_source else "must not be empty",
        )
        require(
            self.source is None or self.source.certificate_hash != b"",
            "source.certificate_hash",
            "must not be empty",
        )
        require(
            bool(self.protocol) == self.runs_ceremony,
            "protocol",
            "must be set exactly if a ceremony runs, so it is invalid",
        )
        require(not self.replaces or self.type in (RECOVERY, RESHARE), "replaces", "must be empty")
        require(not self.retires or self.makes_shares or self.type == ERASE, "retires", "must be empty")
        require(
            not self.remaining_recovery or (self.type, self.target.role) == (ERASE, "recovery"),
            "remaining_recovery",
            "is not allowed",
        )
        require(
            all(self.names_freezes and freeze.time <= self.not_before for freeze in self.lifts),
            "lifts",
            f"needs a PolicyChange with min_software {NAMED_FREEZES_SINCE}, and no time after not_before, so"
            " it is invalid",
        )
        require(
            bool(self.new_policy_hash) == (self.type == POLICY_CHANGE),
            "new_policy_hash",
            "must be set in a PolicyChange and nowhere else, so it is invalid",
        )
        require(
            bool(self.original_main) == (self.type == ROLE_CHANGE),
            "original_main",
            "must be set in a RoleChange and nowhere else, so it is invalid",
        )
        require(
            self.sign is None or self.sign.curve in self.curves,
            "curves",
            "must include the curve of the signature scheme",
        )
        if self.gas_for:
            items = self.sign.items if self.sign else ()
            is_one_each = len({*self.gas_for}) == len(self.gas_for) == len(items)
            require(is_one_each, "gas_for", "must have a different index for each signed item")
        if self.sign is not None and self.sign.payloads:
            self._check_payloads(self.sign, fields.path("sign"))
        if self.history is not None:
            require(self._fits(self.history), "history", "has fields that are not allowed, or lacks one,")

    def _fits(self, link: HistoryLink) -> bool:
        """Return whether the link has exactly the fields that this type of request needs."""
        if self.source is None:
            return link == HistoryLink()
        if any(len({each.group_id for each in sets}) < len(sets) for sets in (link.sets, link.keeps)):
            return False
        if link.starts_line and self.type not in (REFRESH, RESHARE):
            return False
        if link.repairs and not ((self.makes_shares or link.sets) and self.target.certificate_hash):
            return False
        if link.after:
            plain = HistoryLink(link.after, starts_line=link.starts_line, repairs=link.repairs)
            is_unanimous = self.type == ERASE and link == replace(plain, approvals=self.source.participants)
            is_settlement = bool(link.settles) and self.extends_chain
            return self.type != SIGN and not link.sets and (is_settlement or is_unanimous or link == plain)
        is_switch = self.type == POLICY_CHANGE and link == HistoryLink(sets=link.sets, repairs=link.repairs)
        return is_switch and {self.source.named_set, self.target.named_set} <= {*link.sets}

    def _check_payloads(self, batch: SignBatch, path: str) -> None:
        """Check that the items follow from the payloads, so that what is shown is what is signed (R34)."""
        try:
            expected_batch = derive_items(batch, self._root(batch))
        except WireError as error:
            raise WireError(f"{path}.{error.field}", error.message) from None
        except MPCError as error:
            raise WireError(f"{path}.payloads", str(error)) from None
        if expected_batch != batch:
            raise WireError(f"{path}.items", "do not match the payloads")


def intent_digest(encoded: bytes) -> bytes:
    """Return the 32-byte digest of a canonically encoded intent."""
    return sha256(_DIGEST_TAG + encoded).digest()
