"""The recovery kit: a ZIP file with a backup, the recovery scripts, their guide and a sheet to print."""

from hashlib import sha256
from typing import IO
from zipfile import ZipFile

from product import RECOVERY_SCRIPTS, ROOT
from signers.backups.file_format import BackupFile, BackupSet
from signers.backups.snapshot import vault_sets
from signers.errors import format_utc
from signers.web.rendering import PageRenderer
from signers.workflow.node import SignerNode
from wire.address_list import AddressQuery, list_addresses

_CHAINS = {"eth": "EVM chains", "btc": "Bitcoin", "sol": "Solana", "tron": "Tron", "cosmos": "Cosmos"}


def write_kit(node: SignerNode, backup: BackupFile, file: IO[bytes]) -> None:
    """Write the kit of one of the node's backups. It has no password, and nothing from the coordinator."""
    scripts = [ROOT / name for name in RECOVERY_SCRIPTS]
    shares = sorted(vault_sets(backup.sets()), key=lambda each: (each.vault_id, each.role, each.epoch))
    sheet = PageRenderer().render(
        "recovery_sheet.html",
        made_at=format_utc(backup.label.made_at),
        backup=backup.name,
        shares=[_describe_share(node, share) for share in shares],
        scripts=[(path.name, sha256(path.read_bytes()).hexdigest()) for path in scripts],
    )
    # The files of a reproducible build can be older than the ZIP format allows.
    with ZipFile(file, "w", strict_timestamps=False) as kit:
        kit.writestr("print-this-sheet.html", sheet.text)
        for path in (backup.path, *scripts, ROOT / "docs/holders/disaster-recovery.md"):
            kit.write(path, path.name)


def _describe_share(node: SignerNode, share: BackupSet) -> dict[str, object]:
    store, addresses = node.store, []
    roots = [key.extended() for key in store.anchors.require(share.vault_id, node.data_key).anchor.root_keys]
    for chain, name in _CHAINS.items():
        if (query := AddressQuery(chain=chain, count=1)).address_type().curve in {x.curve for x in roots}:
            addresses.append({"chain": name, **list_addresses(roots, query)["addresses"][0]})
    holders = store.anchors.list_set_holders(bytes.fromhex(share.certificate_hash))
    others = [pin.label for pin in store.pins.all() if pin.node_id in holders and pin.label]
    return {
        **share.to_json(),
        "vault": store.vault_names.label(share.vault_id),
        "others": others,
        "addresses": addresses,
    }
