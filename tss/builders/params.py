"""The parameters of a new request, and the field names that each API uses for them in errors."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from tss.documents import parse_policy
from tss.models import TssRequest
from tss.notes import NO_DETAILS
from vaults import policies
from vaults.actors import Actor
from vaults.errors import invalid, missing, not_found
from vaults.models import Group, Vault
from vaults.selectors import parse_id
from vaults.services import HolderChoice
from wire.codec.canonical_json import Json
from wire.intents.intent import POLICY_CHANGE, RESHARE, ExpectedKey
from wire.intents.key_import_export import ExportRecipient, Importer
from wire.intents.sign_batch import SignBatch
from wire.policy.vault_policy import VaultPolicy
from wire.signing.signed_request import SignedHttpRequest


@dataclass(frozen=True)
class FieldNames:
    """The names that an API gives to the fields of a new request, for use in error responses."""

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


class ImportedKeys(NamedTuple):
    """The node that imports private keys, and the public keys that belong to them."""

    importer: Importer
    keys: tuple[ExpectedKey, ...]


@dataclass(frozen=True, kw_only=True)
class RequestParams:
    """The parameters of a new request. The OpenAPI document says which of them each request type
    takes.

    * `source_node_ids`: the source holders; None lets the coordinator choose.
    * `holders`, `threshold`: the new roster of a Reshare.
    * `policy`: the rules that a PolicyChange changes.
    * `prove_history`: whether a PolicyChange also switches the vault to a proved history.
    * `history`: "" or "proved" for a KeyGen or an Import. Both mean the same.
    * `original_main`: what a RoleChange does with the old Main group.
    * `batch`: the messages of a Sign. It has no items if payloads determine them, and no scheme if the
      payloads are PSBTs.
    * `recipient`: the recipient of an Export.
    * `brought`: the importing node and the public keys of an Import.
    * `replaces`: the Sign request whose payments this Sign speeds up or cancels.
    * `gas_for`: the index of the vault's address that each item of a Sign tops up.
    * `note_details`: what the caller needs in order to rebuild its own rows after a restore (`tss.notes`).
    * `signed_call`: the API client's signed HTTP request, if its body has an `external_id` (R35).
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
    prove_history: bool = False
    original_main: str = ""
    batch: SignBatch | None = None
    recipient: ExportRecipient | None = None
    brought: ImportedKeys | None = None
    replaces: TssRequest | None = None
    external_id: str = ""
    signed_call: SignedHttpRequest | None = None
    gas_for: tuple[int, ...] = ()
    names: FieldNames = COMPATIBLE
    history: str = ""
    note_details: str = NO_DETAILS

    @property
    def vault_policy(self) -> VaultPolicy:
        """Return the vault's current policy, which governs the request."""
        return parse_policy(self.vault.policy)

    @property
    def counted_type(self) -> str:
        """Return what `wire.policy.required_approvals.find_counted_type` will return for the request."""
        if self.type != POLICY_CHANGE or not (self.vault.history_conflict or self.prove_history):
            return self.type
        current = self.vault_policy
        changed = policies.apply_changes(current, self.policy or {}, predecessor=current.predecessor)
        return RESHARE if changed.hash() == current.hash() else self.type

    def target(self, *, retired_too: bool = False) -> Group:
        """Load the target group. Raises ServiceError 2003, 2006 or 2028."""
        return self._load_group(self.target_group_id, self.names.target, "target", retired_too=retired_too)

    def source(self) -> Group:
        """Load the source group, whose holders deal and vote. Raises ServiceError 2003, 2006 or 2028."""
        return self._load_group(self.source_group_id, self.names.source, "source")

    def _load_group(self, group_id: str, field: str, side: str, *, retired_too: bool = False) -> Group:
        if not group_id:
            raise missing(field)
        key = parse_id(group_id)
        if key is None:
            raise invalid(field, "must be a UUID")
        group = Group.objects.filter(pk=key, vault=self.vault).first()
        if group is None or (group.retired_at is not None and not retired_too):
            raise not_found(f"{side} key share holder group")
        return group
