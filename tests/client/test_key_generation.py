"""The Python client requests a first key."""

from tests.tss.request_helpers import intent
from tests.tss.simulation import SYSTEM
from vaults.services import create_vault


def test_a_key_is_proved(world):
    coordinator = world.coordinator
    row = create_vault(actor=SYSTEM, organisation=coordinator.organisation, name="New", type="Org-Controlled")
    vault = world.client().vault(str(row.pk))
    for history in ("", "proved"):
        request = vault.generate_key(str(coordinator.new_group(vault=row).pk), history=history)
        assert intent(world.row(request)).history is not None
