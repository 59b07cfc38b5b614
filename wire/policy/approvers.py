"""The approvers that a vault policy lists: people without a share, who vote on payments by passkey (R42)."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated

from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Id, Record, list_of, text
from wire.holders.fingerprint import grouped_code
from wire.holders.manifest import UUID_PATTERN
from wire.holders.passkey_credential import MAX_CREDENTIALS, PasskeyCredential
from wire.policy.recipient_names import MAX_NAME_LENGTH, find_name_problem, name_appearances

MAX_APPROVERS = 32


@dataclass(frozen=True)
class Approver(Record):
    """A listed approver. Their votes have `id` as their `node_id`, and no node's id is a UUID."""

    id: Id
    name: Annotated[str, text(max_length=MAX_NAME_LENGTH)]
    credentials: Annotated[tuple[PasskeyCredential, ...], list_of(PasskeyCredential, MAX_CREDENTIALS)]

    def find_credential(self, credential_id: bytes) -> PasskeyCredential | None:
        return next((each for each in self.credentials if each.id == credential_id), None)

    def check(self, fields: FieldReader) -> None:
        if not UUID_PATTERN.fullmatch(self.id):
            raise WireError(fields.path("id"), "must be a UUID in lower case")
        if problem := find_name_problem(self.name):
            raise WireError(fields.path("name"), problem)
        if not self.credentials:
            raise WireError(fields.path("credentials"), "must list at least one passkey")


def short_fingerprint(credential: PasskeyCredential) -> str:
    """Return the 128 bits of a passkey's fingerprint that an approver reads out to the holders (R4)."""
    return grouped_code(credential.fingerprint()[:16])


def check_distinct_approvers(approvers: Sequence[Approver], path: str) -> None:
    """Raise `WireError` if two approvers share an id or a passkey, or have names that look alike."""
    owners: dict[object, Approver] = {}
    for position, each in enumerate(approvers):
        keys = (key for credential in each.credentials for key in (credential.id, credential.public_key))
        for key in (each.id, *name_appearances(each.name), *keys):
            if (other := owners.setdefault(key, each)) is not each:
                raise WireError(f"{path}[{position}]", f"has the id, the name or a passkey of {other.name}")
