"""A node's report of how far its holder has set it up, for the holder's checklist in the web console.

The report is signed only as part of the node's HTTP request. No security decision depends on it.
"""

from dataclasses import dataclass
from typing import Self

from mpc.encoding import tagged_hash
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader

MAX_TRUSTED, MAX_BANS = 2000, 500
# This is also the code with which a service signer then refuses a Sign request.
OUTDATED_RULES = "outdated_rules"
_TAG_SIZE = 16


def trust_tag(node_id: str, trusted_id: str) -> str:
    """Return the hex tag that says that a node has pinned the peer or the vault with the id `trusted_id`.

    A node may trust peers and vaults that the coordinator does not know. The tag does not reveal their ids.
    """
    return tagged_hash("quorate/setup-report/v1", node_id.encode(), trusted_id.encode())[:_TAG_SIZE].hex()


@dataclass(frozen=True)
class SetupReport:
    """The setup state of one node, as its release `software` reports it.

    `trusted` has the `trust_tag` of each pin and each trust anchor. `notifications` is true if the holder has
    confirmed that a test notification arrived, and has not turned notifications off since. `cannot_sign` has
    the ids of the groups in which the node needs a new share. It is omitted if empty, as before 0.5.0.
    `bans` is also omitted if it is empty. It has the certificate hash of a share set and the index of each
    banned peer (R31). `outdated_rules` is omitted unless the version of policy.toml has paused its rules.
    """

    software: str
    trusted: tuple[str, ...]
    notifications: bool
    cannot_sign: tuple[str, ...] = ()
    bans: tuple[tuple[bytes, int], ...] = ()
    outdated_rules: bool = False

    def to_json(self) -> dict[str, Json]:
        return {
            "software": self.software,
            "trusted": list(self.trusted),
            "notifications": self.notifications,
            **({"cannot_sign": list(self.cannot_sign)} if self.cannot_sign else {}),
            **({"bans": [{"set": x.hex(), "peer": peer} for x, peer in self.bans]} if self.bans else {}),
            **({OUTDATED_RULES: True} if self.outdated_rules else {}),
        }

    @classmethod
    def from_json(cls, value: Json) -> Self:
        """Parse the body of a `setup` request. Raises WireError."""
        fields = FieldReader(value, "body")
        bans = fields.objects("bans", max_length=MAX_BANS) if fields.has("bans") else []
        report = cls(
            fields.text("software", max_length=32),
            tuple(tag.hex() for tag in fields.hex_list("trusted", _TAG_SIZE, max_length=MAX_TRUSTED)),
            fields.boolean("notifications"),
            fields.texts("cannot_sign", max_length=MAX_TRUSTED) if fields.has("cannot_sign") else (),
            tuple((each.hex("set", 32), each.integer("peer", low=1)) for each in bans),
            fields.has(OUTDATED_RULES) and fields.boolean(OUTDATED_RULES),
        )
        for each in (fields, *bans):
            each.end()
        return report
