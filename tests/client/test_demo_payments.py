"""The payments that the demo requests through the client when it runs without a chain."""

import pytest

from quickstart.errors import DemoFailed
from quickstart.output import DemoOutput
from quickstart.payments import ExamplePayments
from quickstart.state_file import DemoStateFile


@pytest.mark.core
@pytest.mark.paired
def test_an_interrupted_demo_continues_with_its_payment_unless_that_has_failed(world, tmp_path, monkeypatch):
    api, record = world.client(), DemoStateFile(tmp_path / "tour.json")
    record.update(vault_id=str(world.coordinator.vault.pk), signing_group_id=str(world.coordinator.group.pk))

    def submit_after_restart(allowed=True):
        return ExamplePayments(api, record, DemoOutput(print, verbose=False)).submit(allowed=allowed)

    first = submit_after_restart()
    assert submit_after_restart() == first
    api.post(f"/requests/{first}/cancel")
    second = submit_after_restart()
    assert submit_after_restart() == second != first
    assert submit_after_restart(allowed=False) not in (first, second)
    monkeypatch.setattr("quickstart.payments._MAX_TRIES", 1)
    with pytest.raises(DemoFailed, match="has failed"):
        submit_after_restart()
