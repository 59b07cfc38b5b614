"""A vault on real nodes and a fake chain, whose database can go back to a dump."""

import secrets

import pytest
from django.conf import settings
from django.core.management import call_command
from django.utils import timezone

from foundation.audit import throttle
from foundation.events.models import OutboxEvent
from foundation.runtime import polling
from quorate.payments.models import Transfer
from quorate.restore import access, detection, ending, guard, state
from quorate.webhooks.representation import event_fields
from tests import fixture_cache
from tests.due_jobs import run_due
from tests.quorate.payments.conftest import RECIPIENT, connect_pipeline, pipeline
from tests.quorate.payments.fake_chain import ETHER
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.restore.helpers import only, sync
from tests.tss.simulation import SYSTEM
from vaults.scopes import ALL_SCOPES
from vaults.services import generate_api_key

__all__ = ["pipeline"]


class Site:
    """The `signers` sign. `events` has what a webhook consumer has received, before and after a restore."""

    def __init__(self, pipeline):
        self.pipeline, self.holders, self.chain = pipeline, pipeline.coordinator, pipeline.chain
        self.vault, self.nodes, self._events = self.holders.vault, self.holders.nodes, {}
        self.signers = "Alice", "Bob"

    def write_rules(self, rules):
        for name in self.nodes:
            (self.holders.folder / name / "policy.toml").write_text(rules)

    def sign(self):
        with only(self.holders, *self.signers):
            request = self.holders.run(self.pipeline.newest_request())
            assert request.state == "Succeeded", self.holders.logs()
            sync(self.holders)
        self.pipeline.track()

    def send(self, external_id, **changes):
        transfer = self.pipeline.create(external_id=external_id, **changes)
        self.sign()
        return transfer

    def pay(self, external_id, **changes):
        transfer = self.send(external_id, **changes)
        self.pipeline.settle()
        return transfer

    def cancel(self, transfer):
        return self.pipeline.api.post(f"/transfers/{transfer.pk}/cancel")

    def back_up(self):
        detection.load_counter()
        access.catch_up()
        polling.poll({detection.count_on_commit: [detection.select_due_counter()]})
        self._dump = fixture_cache.dump_rows()

    def restore(self, *, command=True, keeps_mark=True):
        self.events()
        call_command("flush", interactive=False)
        fixture_cache.load_rows(self._dump)
        throttle.reset()
        if not keeps_mark:
            guard._NAME = secrets.token_hex(8)
        if command:
            call_command("restored", "enter")
            access.record_operator_review(SYSTEM)

    def answer(self, *names):
        """Let these nodes sync, or all of them, and run the workers."""
        state.notice_evidence()
        if access.is_gate_closed():
            access.record_operator_review(SYSTEM)
        self._advance()
        sync(self.holders, *names)
        self._advance()
        self.pipeline.track()

    def _advance(self):
        state.select_open().update(look_at=timezone.now())
        run_due(ending.JOB)

    def end_by_hand(self):
        call_command("restored", "end", "--vault", self.vault.pk, "--reason", "The laptops are lost.")
        self.pipeline.track()

    @property
    def is_restored(self):
        return state.is_restored(self.vault.pk)

    @property
    def paid(self):
        return self.chain.paid_to(RECIPIENT) / ETHER

    def states(self):
        rows = Transfer.objects.exclude(external_id="")
        return {each.external_id: "held" if each.held else each.state for each in rows}

    def events(self, transfer=None):
        self._events |= {each.event_id: event_fields(each) for each in OutboxEvent.objects.order_by("pk")}
        return [
            each
            for each in self._events.values()
            if transfer and each["data"].get("transfer_id") == str(transfer.pk)
        ]


@pytest.fixture
def site(transactional_db, template, tmp_path, monkeypatch):
    # Only online holders may vote, and the age of the cached vault would decide who that is after a restore.
    monkeypatch.setattr("tss.builders.source_holders.is_online", lambda node: True)
    holders = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    key = generate_api_key(actor=SYSTEM, organisation=holders.organisation, name="backend", scopes=ALL_SCOPES)
    connected = connect_pipeline(holders, key.secret, monkeypatch)
    # The pipeline's other chain never responds, and would keep the state Restored open.
    del settings.QUORATE["ETHEREUM_NODES"][5]
    yield Site(connected)
    holders.close()
