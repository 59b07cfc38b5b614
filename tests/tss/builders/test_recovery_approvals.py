"""The coordinator builds no policy change that would disable an existing Recovery group (R12)."""

import pytest
from django.utils import timezone

from tests.tss.real_vaults import coordinator, current_main_group
from vaults.errors import ServiceError
from vaults.models import Group

pytestmark = pytest.mark.security

__all__ = ["coordinator"]


def test_required_approvals_cannot_rise_above_the_size_of_a_recovery_group_in_use(coordinator):
    spare = coordinator.group("Alice", "Bob", type="SigningGroup")
    coordinator.succeed("KeyGenFromKeyGroup", spare, source_group_id=str(current_main_group(coordinator).id))
    Group.objects.filter(pk=spare.pk).update(type="RecoveryGroup")
    with pytest.raises(ServiceError, match=f"at most 2, the number of holders in Recovery group {spare.id}"):
        coordinator.ask("PolicyChange", policy={"required_approvals": 3})
    Group.objects.filter(pk=spare.pk).update(retired_at=timezone.now())
    coordinator.succeed("PolicyChange", policy={"required_approvals": 3})
