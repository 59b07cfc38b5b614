"""The command `create_enrolment_code` rejects options that it cannot honour."""

import pytest
from django.core.management import CommandError, call_command

from vaults.models import EnrolmentCode


def test_a_service_signer_cannot_have_an_owner(db: None) -> None:
    with pytest.raises(CommandError, match="--owner cannot be used with --service"):
        call_command("create_enrolment_code", "--service", "--name", "service", "--owner", "ann")
    assert not EnrolmentCode.objects.exists()
