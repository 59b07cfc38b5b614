"""A freeze with a malformed or unknown vault id is refused with an API error."""

import uuid

import pytest
from django.utils import timezone

from tests.tss.simulation import SimulatedCoordinator
from tss import services
from tss.models import Freeze
from tss.representation import milliseconds
from vaults.errors import ErrorCode, ServiceError
from wire.votes.freeze import SignedFreeze


@pytest.mark.parametrize(
    ("vault_id", "code", "field"),
    [("treasury", ErrorCode.INVALID, "freeze.vault_id"), (str(uuid.UUID(int=1)), ErrorCode.NOT_FOUND, "")],
)
def test_a_freeze_with_an_invalid_or_unknown_vault_id_is_refused(
    keyed: SimulatedCoordinator, vault_id: str, code: ErrorCode, field: str
) -> None:
    signer = keyed.signers[0]
    statement = SignedFreeze(vault_id, signer.card, milliseconds(timezone.now()), "").signed_by(signer.sign)
    with pytest.raises(ServiceError) as raised:
        services.freeze_vault(
            actor=keyed.actor, node=signer.row, word=SignedFreeze.from_json(statement.to_json())
        )
    assert (raised.value.code, raised.value.field) == (code, field)
    assert not Freeze.objects.exists()
