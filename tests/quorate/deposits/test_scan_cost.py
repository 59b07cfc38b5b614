"""The operator chooses the reading, and sees what it costs."""

from collections import Counter
from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from config.environment import InvalidSetting, read_scan_modes
from quorate.deposits.models import ChainCursor
from quorate.evm.scanning import usage, worker


@pytest.mark.parametrize("is_new", [True, False])
def test_a_new_chain_is_read_selectively_only_in_a_new_installation(vault, is_new):
    if not is_new:
        ChainCursor.objects.create(chain_id=1, look_at=timezone.now(), starts_at=timezone.now())
    worker.create_cursors()
    assert dict(ChainCursor.objects.values_list("pk", "is_selective")) == {1: is_new, 5: is_new}


@pytest.mark.parametrize("wrong", ["selective", "1=cheap", "1=fuller", "1=full,1=selective"])
def test_each_chain_has_at_most_one_known_mode(monkeypatch, wrong):
    monkeypatch.setenv("MODES", "1=full, 8453=selective")
    assert read_scan_modes("MODES") == {1: "full", 8453: "selective"}
    monkeypatch.setenv("MODES", wrong)
    with pytest.raises(InvalidSetting, match="8453=selective"):
        read_scan_modes("MODES")


def test_the_console_shows_the_requests_of_the_last_day(vault, ada):
    worker.create_cursors()
    row = ChainCursor.objects.filter(pk=1)
    for hours in (30, 20, 10):
        time = timezone.now() - timedelta(hours=hours)
        row.update(**usage.add_requests(row.get(), Counter(eth_call=600, eth_getLogs=1), time))
    assert row.get().requests == {"eth_call": 1800, "eth_getLogs": 3}
    assert "1,202 on Ethereum" in ada.get(reverse("admin:vault_receive", args=[vault.pk])).content.decode()
