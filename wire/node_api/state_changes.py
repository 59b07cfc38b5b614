"""The field `changes` of a sync request, with which a node reports what is new in its epochs and backups.

The coordinator keeps a copy of both. A request says which copy it builds on, so a lost response or a restore
of either side shows as a mismatch, and the copy is rebuilt (docs/specification/protocol.md). Nothing here is
trusted more than a full report is.
"""

from dataclasses import dataclass
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.codec.record import OptionalHash, Record, text

MAX_POSITION = 64
_TAG = "quorate/reported-epoch/v1"

BackupPosition = Annotated[str, text(max_length=MAX_POSITION, empty=True)]


@dataclass(frozen=True)
class StateChanges(Record):
    """The states between which the `epochs` and `backups` of a sync request lead.

    `epochs_from` and `epochs_to` are digests of all the node's epochs, before and after the listed changes.
    `epochs_from` is empty if the node does not know what the coordinator has, and `epochs_to` is empty in a
    request that says nothing about epochs. `backups_from` and `backups_to` say how far the node has reported
    its backups, without and with this request. Only the node interprets these two.
    """

    epochs_from: OptionalHash = b""
    epochs_to: OptionalHash = b""
    backups_from: BackupPosition = ""
    backups_to: BackupPosition = ""


def hash_epoch(group_id: str, epoch: int) -> int:
    """Return a group's term in the digest of a node's epochs, which is the XOR of the terms of all groups.

    The digest can so be updated without reading the other groups. It only has to detect accidents, because
    the node chooses its report anyway.
    """
    return int.from_bytes(tagged_hash(_TAG, group_id.encode(), epoch.to_bytes(8, "big"))) if epoch else 0
