"""The metric for accounts that wait for a worker."""

from datetime import timedelta

import pytest
from django.utils import timezone

from quorate.payments.models import Account
from tests.quorate.payments.conftest import read_gauge

pytestmark = [pytest.mark.paired, pytest.mark.embedded]


def read_hours():
    seconds = read_gauge("quorate_transfer_tracking_backlog_seconds")
    return {chain_id: round(value / 3600) for chain_id, value in seconds.items()}


def test_the_backlog_lasts_until_the_account_is_tracked(pipeline):
    pipeline.broadcast()
    Account.objects.update(look_at=timezone.now() - timedelta(hours=2))
    assert read_hours() == {"1": 2, "5": 0}
    pipeline.track()
    assert read_hours() == {"1": 0, "5": 0}
