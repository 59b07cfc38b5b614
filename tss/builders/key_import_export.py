"""Builders for the import and export of whole private keys (R8, R11, R19)."""

from tss.builders.context import CreationContext
from tss.builders.draft import Draft
from tss.builders.keygen_reshare import build_key_gen
from tss.builders.rosters import get_holder_info
from tss.builders.source_holders import get_expected_keys, select_all_voters
from vaults.errors import invalid, missing, wrong_state
from vaults.models import NodeKind


def build_import(context: CreationContext) -> Draft:
    """Draft the import of private keys by one holder of a New Main group. Every holder must approve."""
    if context.params.brought is None:
        raise missing("import")
    draft = build_key_gen(context)
    if context.params.brought.importer.node_id not in draft.manifest.node_ids:
        raise invalid("import.node_id", "must be a holder of the group that receives the key")
    _refuse_service_node(context.params.brought.importer.node_id, "import.node_id", context)
    return Draft(
        target=draft.target,
        manifest=draft.manifest,
        holder_info=draft.holder_info,
        expected=context.params.brought.keys,
    )


def build_export(context: CreationContext) -> Draft:
    """Draft the export of the private keys to one recipient. All holders of the Main group may vote."""
    if context.params.recipient is None:
        raise missing("export")
    if not context.params.recipient.verify(str(context.vault.id)):
        raise invalid(
            "export.signature",
            "is not the recipient's signature for this vault; run `export offer` on the recipient's node",
        )
    _refuse_service_node(context.params.recipient.node_id, "export.node_id", context)
    main = context.main
    if main is None:
        raise wrong_state("The vault has no key yet.")
    if context.params.source_group_id or (context.params.target_group_id and context.target().pk != main.pk):
        raise invalid(
            context.names.target,
            "only the Main group can export the private keys; name no other target group and no source group",
        )
    active_set = context.require_active_set(main, context.names.target)
    return Draft(
        target=main,
        manifest=active_set.manifest,
        holder_info=get_holder_info(active_set.holders),
        held=active_set,
        source=select_all_voters(active_set, context),
        expected=get_expected_keys(active_set),
    )


def _refuse_service_node(node_id: str, field: str, context: CreationContext) -> None:
    # R1: every node would refuse this. Checking here tells the requester before any holder is asked.
    if any(node.kind == NodeKind.SERVICE for node in context.get_nodes([node_id]).values()):
        raise invalid(field, "is a service signer, which must never hold a whole private key")
