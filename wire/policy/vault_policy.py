"""The policy document of a vault, whose hash is part of every intent (R12)."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from typing import Annotated, Self

from chains.amounts import Amounts, is_within
from chains.decoders.effects import Effect
from mpc.encoding import tagged_hash
from wire.codec.canonical_json import CanonicalError, Json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Id, OptionalHash, Record, integer, list_of
from wire.holders.manifest import MAX_PARTICIPANTS
from wire.intents.intent import EXPORT, MAX_LIFETIME_MS, POLICY_CHANGE, REQUEST_TYPES
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook, AttachedAddressBook
from wire.policy.allowed_calls import AllowedCall, apply_allowlist
from wire.policy.approvers import MAX_APPROVERS, Approver, check_distinct_approvers
from wire.policy.attachments import AttachmentLoader
from wire.policy.spending import amounts_codec, total_spent

# The possible creators of a request: members by their role, and service accounts ("robot"), whose API keys
# belong to no member.
CREATORS = ("admin", "operator", "approver", "robot")
# A single approval never decides anything.
MIN_APPROVALS = 2
MAX_GRACE_MS = 90 * 24 * 3600 * 1000
MAX_SPENDING_TIERS, MAX_CALLS = 16, 64
# The encoded policy omits these fields while they are off.
OPTIONS = ("erase_after_backup", "requester_votes")
_TAG = "quorate/policy/v1"


def _parse_creators(fields: FieldReader, name: str) -> dict[str, tuple[str, ...]]:
    entries, path = fields.take(name), fields.path(name)
    allowed = FieldReader(entries, path)
    if unknown := set(entries) - set(REQUEST_TYPES):
        raise WireError(f"{path}.{min(unknown)}", "is not a request type")
    # The result follows the order of `REQUEST_TYPES`, so that equal policies compare equal whatever their
    # input order was.
    return {type: allowed.texts(type, choices=CREATORS) for type in REQUEST_TYPES if type in entries}


def _parse_book(fields: FieldReader, name: str) -> AddressBook:
    book_fields = fields.object(name)
    if book_fields.has("hash"):
        attached = AttachedAddressBook(book_fields.hex("hash", 32))
        book_fields.end()
        return attached
    book = AddressBook.from_fields(book_fields)
    if not book.is_inline:
        raise WireError(
            fields.path(name), "must be an attachment, because nodes of release 0.2.0 cannot read it"
        )
    return book


def serialize_book(book: AddressBook) -> dict[str, Json]:
    """Return the field `book` of an encoded policy: the entries, or the hash of an attachment."""
    return book.to_json() if book.is_inline else {"hash": book.hash.hex()}


_CREATORS = Codec(_parse_creators, lambda creators: {type: list(who) for type, who in creators.items()})
_APPROVALS = integer(low=MIN_APPROVALS, high=MAX_PARTICIPANTS)


@dataclass(frozen=True)
class SpendingTier(Record):
    """A spending tier.

    A Sign request that pays more than `above` in any one symbol needs `approvals` source holders, and
    `outside_approvals` people outside their group (R42).
    """

    above: Annotated[Amounts, amounts_codec(canonical=True)]
    approvals: Annotated[int, _APPROVALS]
    outside_approvals: Annotated[int, replace(integer(low=1, high=MAX_PARTICIPANTS), sparse=True)] = 0

    @property
    def highest_number(self) -> int:
        return max(self.approvals, self.outside_approvals)


@dataclass(frozen=True)
class VaultPolicy(Record):
    """One version of a vault's rules. Each new version is approved under the previous version.

    * `creators` maps each request type to those who may request it. A missing type is not allowed.
    * `request_lifetime` is the time from a request's creation to its expiry, in milliseconds.
    * `required_approvals` is the number of source holders who must approve, at least `MIN_APPROVALS`. The
      protocol's threshold applies if it is higher.
    * `export_approvals` is that number for an Export and for a PolicyChange. A policy that allows Export must
      set it.
    * `erase_grace` is how long a retired share is retained after its successor's certificate, in milliseconds
      (R26). In a proved vault, it also stays until the new shares are saved. Nodes before 0.8.0 wait for that
      only with `erase_after_backup`.
    * `shared_nodes` tells whether one node may hold shares in several groups of the vault.
    * `requester_votes` lets the requester's own approval count. Only the coordinator can enforce it (R14).
    * `book` is the address book, and `spending` requires more approvals for larger payments (R35). An address
      book that nodes of release 0.2.0 can read is part of the encoded policy. Any other is an attachment
      (`wire/policy/attachments.py`), which a parsed policy can read only after `with_attachments`.
    * `calls` lists the contract calls whose amounts decide their spending tier. Any other call that the
      built-in decoders do not know needs the highest tier, even if a descriptor describes it.
    * `approvers` are the people who give outside approvals besides the Main group's holders (R42).
    * `predecessor` is the hash of the policy that this one replaces, and is empty for the first policy.
    """

    NAME, VERSION = "policy", 1
    # The limit is low because every request carries the policy.
    MAX_BYTES = 1 << 16

    vault_id: Id
    creators: Annotated[Mapping[str, tuple[str, ...]], _CREATORS]
    request_lifetime: Annotated[int, integer(low=60_000, high=MAX_LIFETIME_MS)]
    required_approvals: Annotated[int, _APPROVALS]
    erase_grace: Annotated[int, integer(high=MAX_GRACE_MS)]
    shared_nodes: bool
    predecessor: OptionalHash = b""
    export_approvals: Annotated[int, replace(_APPROVALS, sparse=True)] = 0
    book: Annotated[AddressBook, Codec(_parse_book, serialize_book, sparse=True)] = EMPTY_ADDRESS_BOOK
    spending: Annotated[
        tuple[SpendingTier, ...], replace(list_of(SpendingTier, MAX_SPENDING_TIERS), sparse=True)
    ] = ()
    calls: Annotated[tuple[AllowedCall, ...], replace(list_of(AllowedCall, MAX_CALLS), sparse=True)] = ()
    erase_after_backup: Annotated[bool, Codec(FieldReader.boolean, sparse=True)] = False
    requester_votes: Annotated[bool, Codec(FieldReader.boolean, sparse=True)] = False
    approvers: Annotated[tuple[Approver, ...], replace(list_of(Approver, MAX_APPROVERS), sparse=True)] = ()

    @cached_property
    def outside_approvals(self) -> int:
        """Return the highest number of outside approvals in any tier."""
        return max((tier.outside_approvals for tier in self.spending), default=0)

    @property
    def request_types(self) -> tuple[str, ...]:
        """Return the request types that the policy allows."""
        return tuple(self.creators)

    @property
    def attachment_hashes(self) -> tuple[bytes, ...]:
        """Return the hashes of the attachments that the encoded policy names. These can name others."""
        return () if self.book.is_inline else (self.book.hash,)

    def encode_attachments(self, without: Collection[bytes] = ()) -> list[str]:
        """Return the canonical texts of the address book and its descriptors, except for those in `without`.

        Raises MissingAttachmentError or WireError.
        """
        book = self.book
        texts = [] if book.is_inline or book.hash in without else [book.encode().decode()]
        return texts + [book.loader.read(hash) for hash in book.descriptor_hashes if hash not in without]

    def with_attachments(self, loader: AttachmentLoader) -> Self:
        """Return this policy with `loader` as the source of its attachments. Nothing is loaded yet."""
        return (
            self if self.book.is_inline else replace(self, book=AttachedAddressBook(self.book.hash, loader))
        )

    def check_attachments(self) -> None:
        """Load the address book, but none of its descriptors, and validate the policy against it.

        Raises MissingAttachmentError or WireError.
        """
        if self.attachment_hashes:
            self._check_tiers(self.book.symbols, f"{self.NAME}.spending")
            self._check_calls(f"{self.NAME}.calls")

    def to_full_json(self) -> dict[str, Json]:
        """Return the policy as the REST API shows it, with an available attachment in place of its hash."""
        is_readable = self.book and not self.book.is_missing
        return self.to_json() | ({"book": self.book.to_json()} if is_readable else {})

    def approvals_for(self, type: str, holders: int) -> int:
        """Return how many of the `holders` source holders must approve a request of this type."""
        if type == EXPORT:
            return max(self.required_approvals, self.export_approvals)
        if type == POLICY_CHANGE:
            # A policy change needs the highest number in the policy. Otherwise fewer holders could lower that
            # number, and then export or pay. The number is capped at the group's size, or the policy could
            # never change, for example after a withheld change has met a smaller roster.
            tiers = (tier.highest_number for tier in self.spending)
            return min(
                max(self.required_approvals, self.export_approvals, *tiers), max(holders, MIN_APPROVALS)
            )
        return self.required_approvals

    def list_exceeded_tiers(self, effects: Iterable[Effect]) -> list[SpendingTier]:
        """Return the spending tiers that apply to these effects (R35).

        Effects whose total is unknown could pay anything, so they exceed every tier.
        """
        if not self.spending:
            return []
        paid = total_spent(apply_allowlist(effects, self.calls, self.book), self.book)
        return [tier for tier in self.spending if paid is None or not is_within(paid, tier.above)]

    def hash(self) -> bytes:
        return self._hash

    @cached_property
    def _hash(self) -> bytes:
        return policy_hash(self.encode())

    def check(self, fields: FieldReader) -> None:
        if bool(self.export_approvals) != (EXPORT in self.creators):
            raise WireError(
                fields.path("export_approvals"),
                "must be set if the policy allows Export requests, and omitted otherwise",
            )
        check_distinct_approvers(self.approvers, fields.path("approvers"))
        if not self.attachment_hashes:
            self._check_tiers(self.book.symbols, fields.path("spending"))
            self._check_calls(fields.path("calls"))

    def _check_calls(self, calls_path: str) -> None:
        names = {contract.name for contract in self.book.contracts} if self.calls else set()
        for position, call in enumerate(self.calls):
            path = f"{calls_path}[{position}]"
            if call.contract not in names:
                raise WireError(
                    f"{path}.contract",
                    f"is not a contract in the address book: list {call.contract} there, or remove this call",
                )
            if unknown := sorted(call.symbols - self.book.symbols):
                raise WireError(
                    f"{path}.arguments",
                    f"names {unknown[0]}, which is neither a native coin nor a token in the address book",
                )

    def _check_tiers(self, symbols: frozenset[str], tiers_path: str) -> None:
        for position, tier in enumerate(self.spending):
            path = f"{tiers_path}[{position}].above"
            if unknown := sorted(set(tier.above) - symbols):
                problem = "is neither a native coin nor a token in the address book"
                if unknown[0] in self.book.network_symbols:
                    problem = (
                        "needs an entry in the address book: add this coin as a token without a contract"
                    )
                raise WireError(f"{path}.{unknown[0]}", problem)
            if not self.book.fee_symbols(tier.above):
                raise WireError(
                    path,
                    "must include the coin in which fees are paid, such as ETH, or every payment would"
                    " exceed the limit",
                )


@lru_cache(maxsize=256)
def list_attachment_hashes(text: str) -> tuple[bytes, ...]:
    """Return the hashes of the attachments that a policy's text names. An invalid text names none."""
    try:
        return VaultPolicy.parse(text.encode()).attachment_hashes
    except CanonicalError, WireError:
        return ()


def policy_hash(encoded: bytes) -> bytes:
    """Return the 32-byte hash of a canonically encoded policy."""
    return tagged_hash(_TAG, encoded)
