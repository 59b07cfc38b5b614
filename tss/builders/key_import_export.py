"""Builders for the import and export of whole private keys (R8, R11, R19)."""

from tss.builders.draft import Draft
from tss.builders.keygen_reshare import key_gen
from tss.builders.params import Wish
from tss.builders.rosters import seats_of
from tss.builders.source_holders import electors, expected_keys, held_by
from vaults.errors import invalid, missing, wrong_state
from vaults.models import Node, NodeKind


def import_key(wish: Wish) -> Draft:
    """Draft the import of private keys by one holder of a New Main group. Every holder must approve."""
    if wish.brought is None:
        raise missing("import")
    draft = key_gen(wish)
    if wish.brought.importer.node_id not in draft.manifest.node_ids:
        raise invalid("import.node_id", "must be a holder of the group that gets the key")
    _refuse_service(wish.brought.importer.node_id, "import.node_id")
    return Draft(target=draft.target, manifest=draft.manifest, seats=draft.seats, expected=wish.brought.keys)


def export(wish: Wish) -> Draft:
    """Draft the export of the private keys to one recipient. All holders of the Main group may vote."""
    if wish.recipient is None:
        raise missing("export")
    if not wish.recipient.verify(str(wish.vault.id)):
        raise invalid("export.signature", "is not the recipient's for this vault: run `export offer`")
    _refuse_service(wish.recipient.node_id, "export.node_id")
    main = wish.active_main()
    if main is None:
        raise wrong_state("the vault has no key yet")
    if wish.source_group_id or (wish.target_group_id and wish.target().pk != main.pk):
        raise invalid(wish.names.target, "the MainGroup alone lets the private keys go")
    held = held_by(main, wish.names.target)
    return Draft(
        target=main,
        manifest=held.manifest,
        seats=seats_of(main),
        held=held,
        source=electors(held, wish),
        expected=expected_keys(held),
    )


def _refuse_service(node_id: str, field: str) -> None:
    # R1: every node would refuse this. Checking here tells the requester before any holder is asked.
    if Node.objects.filter(tss_node_id=node_id, kind=NodeKind.SERVICE).exists():
        raise invalid(field, "is a node of the service, which must never hold a whole private key")
