"""The cost of reading a vault's state, which every new request and every vote on a signature does."""

import pytest
from django.db import connection
from django.db.models import OuterRef

from tss.vault_snapshot import select_last_change
from vaults.models import Vault


@pytest.mark.embedded
@pytest.mark.skipif(connection.vendor == "postgresql", reason="its plan depends on table statistics")
def test_sqlite_finds_the_last_governance_change_without_reading_the_vaults_other_requests(db):
    plan = Vault.objects.values_list(select_last_change(OuterRef("pk"))).explain()
    assert "decree_by_vault" in plan
