"""The console, the API and the metrics show what is open after a restore, and let people decide."""

import pytest
from django.urls import reverse

from quorate.evm.addresses import state_first_free_index
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.payments.conftest import read_gauge
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM

pytestmark = pytest.mark.paired


def test_an_administrator_ends_the_state_and_an_operator_decides(site):
    def read(name, key=site.vault.pk):
        response = ada.get(reverse(name, args=[key]))
        assert response.status_code == 200
        return " ".join(response.text.split())

    def decide(transfer, decision):
        return olga.post(
            reverse("desk:held_transfer", args=[transfer.pk]), {"decision": decision}
        ).status_code

    create_member(site.holders, "ada", "admin")
    create_member(site.holders, "olga", "operator")
    wanted = site.pipeline.create(external_id="wanted")
    site.back_up()
    lost = site.send("lost", amount="2")
    site.chain.mempool.clear()
    site.restore()
    site.answer("Alice")
    ada, olga = map(recently_logged_in, ("ada", "olga"))
    url = reverse("desk:restore", args=[site.vault.pk])
    assert url in read("admin:vault")
    assert url in ada.get(reverse("admin:index")).text
    assert "Main group: 1 more answer needed" in read("desk:restore")
    assert site.pipeline.api.get(site.pipeline.path).json["restored"]
    assert olga.post(url, {"reason": "I am sure."}).status_code == 403
    assert [ada.post(url, {"reason": text}).status_code for text in ("", "Checked.", "Again.")] == [
        400,
        302,
        400,
    ]

    assert "2 held transfers" in read("desk:restore")
    assert "Transfers held" in read("admin:vault")
    assert "Transfers held" in ada.get(reverse("admin:index")).text
    assert read_gauge("quorate_transfers_held")["1"] == 2
    assert "Resume or cancel" in read("admin:transfer", lost.pk)
    assert "external id lost" in read("desk:held_transfer", lost.pk)
    rebuilt = site.pipeline.newest_request(lost)
    assert "Held" in read("admin:request", rebuilt.pk)
    for path in ("", "/explain", "/timeline"):
        assert site.pipeline.api.get(f"/requests/{rebuilt.pk}{path}").status == 200

    for transfer, decision in ((wanted, "resume"), (lost, "cancel")):
        assert [decide(transfer, decision) for _ in range(2)] == [302, 400]
        site.sign()
    site.pipeline.settle()
    assert (site.states(), site.paid) == ({"wanted": "Confirmed", "lost": "Cancelled"}, 1)
    assert "Restore unfinished" in read("admin:vault")
    state_first_free_index(actor=SYSTEM, vault=site.vault, index=100)
    assert url not in read("admin:vault")
