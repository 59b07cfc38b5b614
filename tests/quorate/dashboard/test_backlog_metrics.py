"""Each background job has a metric that grows while work waits, and returns to 0 when the job has run."""

from datetime import timedelta

import pytest
from django.utils import timezone

from foundation.audit.sequencer import append_pending
from quorate.accounts.models import Submission
from quorate.dashboard import metrics, retention
from quorate.dashboard.models import Letter
from quorate.search import index
from tss import compaction
from tss import metrics as request_metrics
from tss import retention as request_retention
from tss.models import TssRequest
from vaults import services
from vaults.actors import Actor
from vaults.models import Member, SignedRequest

pytestmark = pytest.mark.embedded

DAY_S = 24 * 3600


def read_days(name):
    family = next(
        each for module in (metrics, request_metrics) for each in module.collect() if each.name == name
    )
    return {sample.labels.get("kind"): round(sample.value / DAY_S) for sample in family.samples}


def skip_days(monkeypatch, days):
    later = timezone.now() + timedelta(days=days)
    monkeypatch.setattr(timezone, "now", lambda: later)


def test_the_compaction_backlog_metric_grows_with_time_and_is_zero_after_compaction(
    keyed, monkeypatch, settings
):
    settings.QUORATE = settings.QUORATE | {"COMPACTION_DELAY_S": DAY_S}
    assert read_days("quorate_compaction_backlog_seconds") == {None: 0}
    skip_days(monkeypatch, 10)
    assert read_days("quorate_compaction_backlog_seconds") == {None: 2}
    compaction.compact_next_batch(timezone.now())
    assert read_days("quorate_compaction_backlog_seconds") == {None: 0}


def test_the_pruning_backlog_metric_grows_with_time_and_is_zero_after_pruning(keyed, ann, monkeypatch):
    now = timezone.now()
    Letter.objects.create(request=TssRequest.objects.first(), member=Member.objects.first(), sent_at=now)
    key = services.generate_api_key(
        actor=Actor.system("tests"),
        organisation=keyed.organisation,
        name="old",
        scopes=["mpc_key_group.create"],
    )
    SignedRequest.objects.create(api_key=key.api_key, status=200, keep_until=now)
    Submission.objects.create(key="form")
    nothing = dict.fromkeys(("signed_requests", "messages", "events", "sessions", "emails", "submissions"), 0)
    assert read_days("quorate_pruning_backlog_seconds") == nothing
    skip_days(monkeypatch, 400)
    days = read_days("quorate_pruning_backlog_seconds")
    assert (all(days.values()), days["signed_requests"], days["emails"]) == (True, 400, 370)
    request_retention.prune()
    retention.prune()
    assert read_days("quorate_pruning_backlog_seconds") == nothing


def test_the_search_backlog_metric_grows_with_time_and_is_zero_after_indexing(keyed, monkeypatch):
    append_pending()
    skip_days(monkeypatch, 3)
    assert read_days("quorate_search_backlog_seconds") == {"new": 3, "old": 3}
    index.index_next_requests()
    assert read_days("quorate_search_backlog_seconds") == {"new": 0, "old": 0}
    Actor.system("tests").record_audit_event("thing.made", "thing:1", {})
    append_pending()
    skip_days(monkeypatch, 3)
    assert read_days("quorate_search_backlog_seconds")["new"] >= 3
