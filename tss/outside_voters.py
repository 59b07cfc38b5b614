"""The people outside the paying group whom a payment has asked for their approval (R42).

They are chosen when the request is created (`tss.builders.outside_approvals`), and never change. A Main
holder votes under the id of a node, and a listed approver under the id of a member.
"""

from collections.abc import Collection
from functools import lru_cache

import msgspec

from tss.models import ShareSet
from vaults.models import Node
from wire.codec.fields import WireError
from wire.holders.manifest import Manifest


class AskedPeople(msgspec.Struct, frozen=True):
    """The content of `TssRequest.outside_voters`.

    `main_set` is the certificate hash of the Main group's share set. `people` maps the id of each voter whose
    approval counts to the person behind it: a member's id, or the id of a node without an owner.
    """

    main_set: str
    people: dict[str, str]

    def encode(self) -> str:
        return msgspec.json.encode(self).decode()

    def keep_one_each(self, voter_ids: Collection[str]) -> tuple[str, ...]:
        """Return the first of these voters for each person."""
        by_person: dict[str, str] = {}
        for voter_id in voter_ids:
            by_person.setdefault(self.people[voter_id], voter_id)
        return tuple(by_person.values())


def person_behind(node: Node) -> str:
    return str(node.owner_id or node.pk)


@lru_cache(maxsize=512)
def parse_asked(text: str) -> AskedPeople:
    return msgspec.json.decode(text, type=AskedPeople)


@lru_cache(maxsize=512)
def load_roster(certificate_hash: str) -> Manifest:
    """Load the roster of a share set. The hash fixes it, so it is cached. Raises WireError."""
    for text in ShareSet.objects.filter(certificate_hash=certificate_hash).values_list("manifest", flat=True):
        return Manifest.parse(text.encode())
    raise WireError("outside_voters", "names a share set that the database lacks")
