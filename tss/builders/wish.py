"""What a caller asks for, with the names that its API gives to the fields at fault."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from tss.documents import policy_of
from tss.models import TssRequest
from vaults.actors import Actor
from vaults.errors import invalid, missing, not_found
from vaults.models import Group, GroupStatus, GroupType, Vault
from vaults.selectors import parse_id
from vaults.services import HolderChoice
from wire.batch import Batch
from wire.canonical import Json
from wire.intent import ExpectedKey
from wire.policy import VaultPolicy
from wire.signed_request import SignedCall
from wire.transfer import Importer, Recipient


@dataclass(frozen=True)
class FieldNames:
    """How errors name what was given."""

    target: str
    source_object: str
    source: str
    source_nodes: str


COMPATIBLE = FieldNames(
    target="target_key_share_holder_group_id",
    source_object="source_key_share_holder_group",
    source="source_key_share_holder_group.key_share_holder_group_id",
    source_nodes="source_key_share_holder_group.tss_node_ids",
)
NATIVE = FieldNames(
    target="target_group_id",
    source_object="source_group_id",
    source="source_group_id",
    source_nodes="source_node_ids",
)


class Brought(NamedTuple):
    """Of an Import: who brings the private keys, and the public ones that they belong to."""

    importer: Importer
    keys: tuple[ExpectedKey, ...]


@dataclass(frozen=True, kw_only=True)
class Wish:
    """A request as it is asked for; what each type takes and needs: docs/api.md.

    source_node_ids: None leaves the choice of source holders to us; holders, threshold: of a Reshare; policy:
    what a PolicyChange would change; original_main: of a RoleChange; batch: what a Sign signs, without items
    where payloads say them, and without scheme where these are PSBTs; recipient: of an Export; brought: by an
    Import; replaces: whose payments a Sign takes the place of; signed_call: the API request that asks for it,
    if its body has an external_id (R35).
    """

    actor: Actor
    vault: Vault
    type: str
    target_group_id: str = ""
    source_group_id: str = ""
    source_node_ids: Sequence[str] | None = None
    description: str = ""
    accept_overlap: bool = False
    holders: Sequence[HolderChoice] = ()
    threshold: int | None = None
    policy: Mapping[str, Json] | None = None
    original_main: str = ""
    batch: Batch | None = None
    recipient: Recipient | None = None
    brought: Brought | None = None
    replaces: TssRequest | None = None
    external_id: str = ""
    signed_call: SignedCall | None = None
    names: FieldNames = COMPATIBLE

    @property
    def vault_policy(self) -> VaultPolicy:
        """The policy that governs the request."""
        return policy_of(self.vault.policy)

    def target(self, *, retired_too: bool = False) -> Group:
        """The group that it is for. Raises ServiceError 2003, 2006, 2028."""
        return self._group(self.target_group_id, self.names.target, "target", retired_too=retired_too)

    def source(self) -> Group:
        """The group whose holders deal and decide. Raises ServiceError 2003, 2006, 2028."""
        return self._group(self.source_group_id, self.names.source, "source")

    def active_main(self) -> Group | None:
        """The vault's Main group, once there is a key."""
        return Group.objects.filter(
            vault=self.vault, type=GroupType.MAIN, status=GroupStatus.VALID, retired_at__isnull=True
        ).first()

    def _group(self, group_id: str, field: str, what: str, *, retired_too: bool = False) -> Group:
        if not group_id:
            raise missing(field)
        key = parse_id(group_id)
        if key is None:
            raise invalid(field, "must be a UUID")
        group = Group.objects.filter(pk=key, vault=self.vault).first()
        if group is None or (group.retired_at is not None and not retired_too):
            raise not_found(f"{what} key share holder group")
        return group
