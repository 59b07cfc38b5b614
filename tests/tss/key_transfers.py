"""The parameters of Import and Export requests for a `SimulatedCoordinator`."""

from typing import Any

from mpc.curves import curve_named
from mpc.sealing import public_key
from tests.tss.simulation import SimulatedCoordinator, SimulatedSigner
from tss.builders.params import ImportedKeys
from wire.intents.intent import ExpectedKey
from wire.intents.key_import_export import ExportRecipient, Importer

FOR_ONE_EXPORT = b"\x09" * 32
PRIVATE_KEYS = {"secp256k1": b"\x05" * 32, "ed25519": b"\x06" * 32}
ALLOWED = {
    "creators": {type: ["operator", "robot"] for type in ("KeyGen", "Refresh", "Import", "Export")},
    "export_approvals": 3,
}


def recipient(coordinator: SimulatedCoordinator, signer: SimulatedSigner) -> ExportRecipient:
    return ExportRecipient.sign(
        signer.sign,
        vault_id=str(coordinator.vault.id),
        signing_key=signer.card.signing_key,
        encryption_key=signer.card.encryption_key,
        key=public_key(FOR_ONE_EXPORT),
    )


def export_params(coordinator: SimulatedCoordinator, **changes: Any) -> dict[str, Any]:
    """Return the arguments of `SimulatedCoordinator.request` for an Export to a recipient who is not a
    holder.
    """
    (dave,) = coordinator.join("Dave")
    return {"type": "Export", "target_group_id": "", "recipient": recipient(coordinator, dave)} | changes


def import_params(importer: SimulatedSigner, **changes: Any) -> dict[str, Any]:
    importer.brought = tuple(PRIVATE_KEYS.values())
    keys = tuple(
        ExpectedKey(name, curve_named(name).base_multiply(secret).encoded, b"\x07" * 32)
        for name, secret in PRIVATE_KEYS.items()
    )
    return {"type": "Import", "brought": ImportedKeys(Importer(importer.node_id), keys)} | changes
