"""An administrator archives a vault without a key. A vault that has or may get a key is never hidden."""

import pytest
from django.urls import reverse
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from quorate.dashboard.models import KeyPlan
from quorate.vault_setup.key_plans import plan_key
from tests.quorate.console.browsing import submit_form, text_of, words
from tests.tss.simulation import SYSTEM
from tss.ceremonies.supervisor import fail_ceremony
from tss.models import Ceremony, CeremonyState, TssRequest
from tss.services import cancel_request, retry_request
from vaults.models import Member, Vault


def is_listed(browser):
    shown = {"Treasury" in [each[0].name for each in browser.get(reverse("admin:index")).context["problems"]]}
    shown.add("Treasury" in text_of(browser, "vaults"))
    shown.add("Treasury" not in words(browser.get(reverse("admin:vaults"), {"archived": "true"})))
    (answer,) = shown
    return answer


def fail_key_generation(coordinator):
    request = coordinator.approved()
    while request.state != "Failed":
        fail_ceremony(coordinator.start(request), actor=SYSTEM, reason="a node is offline", blamed=[])
        request.refresh_from_db()
    return request


@pytest.mark.core
def test_only_an_administrator_archives_a_vault_and_undoes_it(coordinator, ada, olga):
    id = coordinator.vault.pk
    assert [reverse("desk:archive", args=[id]) in text_of(x, "vault", id) for x in (ada, olga)] == [
        True,
        False,
    ]
    assert (submit_form(olga, "archive", id).status_code, is_listed(olga)) == (403, True)
    assert [submit_form(ada, "archive", id).status_code for _ in range(2)] == [302, 302]
    assert not is_listed(olga)
    assert "1 archived vault" in text_of(olga, "vaults")
    assert ">Archived<" in text_of(olga, "vault", id)
    assert (submit_form(olga, "unarchive", id).status_code, is_listed(olga)) == (403, False)
    assert [submit_form(ada, "unarchive", id).status_code for _ in range(2)] == [302, 302]
    assert is_listed(olga)
    acts = current_rows().filter(act__endswith="archived").order_by("sequence").values_list("act", flat=True)
    assert list(acts) == ["vault.archived", "vault.unarchived"]


@pytest.mark.core
def test_a_vault_with_a_key_cannot_be_archived_or_hidden(keyed, ada):
    assert "has a key" in words(submit_form(ada, "archive", keyed.vault.pk), 400)
    # An older release, or the upload of a node after a restore, leaves this column as it is.
    Vault.objects.update(archived_at=timezone.now())
    assert is_listed(ada)


def test_an_open_request_prevents_it_and_a_later_request_ends_it(coordinator, ada):
    id, request = coordinator.vault.pk, coordinator.request()
    assert f"The request {request.pk} may still" in words(submit_form(ada, "archive", id), 400)
    for _ in range(2):
        cancel_request(actor=coordinator.actor, request=request)
        assert is_listed(ada)
        submit_form(ada, "archive", id)
        assert not is_listed(ada)
        assert "The key has been requested" not in text_of(ada, "setup")
        request = coordinator.request()
        assert is_listed(ada)


def test_a_retry_or_a_stalled_ceremony_shows_the_vault_again(coordinator, ada):
    request = fail_key_generation(coordinator)
    submit_form(ada, "archive", coordinator.vault.pk)
    assert "Needs attention" not in text_of(ada, "index")
    retry_request(actor=coordinator.actor, request=request)
    assert is_listed(ada)
    TssRequest.objects.update(state="Failed")
    assert not is_listed(ada)
    Ceremony.objects.filter(attempt=1).update(state=CeremonyState.STALLED)
    assert is_listed(ada)
    assert submit_form(ada, "archive", coordinator.vault.pk).status_code == 400


def test_archiving_cancels_a_set_up_and_a_new_set_up_shows_the_vault(coordinator, ada):
    members = list(Member.objects.order_by("name"))
    for _ in range(2):
        plan_key(requester=members[0], vault=coordinator.vault, holders=members, threshold=2, network="")
        assert is_listed(ada)
        submit_form(ada, "archive", coordinator.vault.pk)
        assert (is_listed(ada), KeyPlan.objects.count()) == (False, 0)
