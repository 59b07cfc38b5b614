"""What a request leaves behind when it ends: its reason, its repetition, its group and its nodes."""

import pytest
from django.urls import reverse

from foundation.events.models import OutboxEvent
from quorate.console.forms.holder_fields import NOT_OFFERED
from tests.quorate.console.browsing import page, submit_form, words
from tests.tss.racing import racers
from tests.tss.request_helpers import from_main, overwrite_policy, replace_holder
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SimulatedCoordinator, reload_request
from tss.models import TssRequest
from tss.reports.review_flags import list_review_flags
from tss.services import cancel_request, resubmit_request
from vaults import services as vaults
from vaults.services import HolderChoice


def cancelled(coordinator, group=None, **changes):
    return cancel_request(actor=coordinator.actor, request=coordinator.request(group, **changes))


def test_a_cancellation_names_the_person(coordinator, ada):
    request = coordinator.request()
    submit_form(ada, "cancel", request.pk)
    assert reload_request(request).state_reason == "cancelled by ada"
    assert "Cancelled by ada :" not in words(page(ada, "request", request.pk))


@pytest.mark.core
def test_two_colleagues_repeat_a_request_once_and_its_page_links_to_the_repetition(keyed, ada, olga, ann):
    old = cancelled(keyed, **sign_params())
    events = OutboxEvent.objects.filter(type__endswith="request.updated").count()
    (url,) = {submit_form(each, "again", old.pk).url for each in (ada, olga)}
    new = TssRequest.objects.get(type="Sign", state="AwaitingApproval")
    assert url == reverse("admin:request", args=[new.pk])
    assert "no further request was created" in words(olga.get(url))
    assert "Create a new request" not in words(page(ada, "request", old.pk))
    for browser in (ada, ann):
        html = page(browser, "request", old.pk).text
        assert (f'href="{url}"' in html, "Request again" in html) == (True, False)
    assert OutboxEvent.objects.filter(type__endswith="request.updated").count() == events
    cancel_request(actor=keyed.actor, request=new)
    assert submit_form(ada, "again", new.pk).url != url


@pytest.mark.django_db(transaction=True)
def test_concurrent_repetitions_are_one_request():
    keyed = SimulatedCoordinator.with_key()
    old = cancelled(keyed, **sign_params())
    with racers(3) as pool:
        made = pool.race(*[lambda: resubmit_request(actor=keyed.actor, request=reload_request(old)).pk] * 3)
    assert set(made) == {TssRequest.objects.get(type="Sign", state="AwaitingApproval").pk}


def test_a_group_whose_request_has_ended_is_unused_until_it_is_requested_again(keyed, ada):
    group = keyed.new_group(2, "SigningGroup", signers=keyed.join("Dan", "Eve"))
    asked = {"type": "KeyGenFromKeyGroup", **from_main(keyed)}
    request, delete = (
        keyed.request(group, **asked),
        reverse("desk:delete_group", args=[keyed.vault.pk, group.pk]),
    )
    assert "will sign payments" in words(page(ada, "vault_holders", keyed.vault.pk))
    keyed.signers[1].decide(request, "reject")
    holders = page(ada, "vault_holders", keyed.vault.pk)
    assert ("will sign" in words(holders), "Its request: rejected" in words(holders)) == (False, True)
    assert delete in holders.text
    assert delete in page(ada, "request", request.pk).text
    later = keyed.succeeded(group, **asked)
    html = page(ada, "request", request.pk).text
    assert (later.pk in html, "Request again" in html, delete in html) == (True, False, False)


def test_a_node_can_be_retired_after_the_group_of_a_cancelled_key_is_deleted(coordinator, ada):
    request, node = cancelled(coordinator), coordinator.signers[1].node_id
    ids = coordinator.vault.pk, coordinator.group.pk
    assert "delete that group" in words(submit_form(ada, "retire_node", node), 400)
    assert reverse("desk:delete_group", args=ids) in ada.get(reverse("admin:group", args=ids)).text
    assert "Replace a lost holder" not in words(page(ada, "vault_holders", ids[0]))
    assert submit_form(ada, "delete_group", *ids).status_code == 302
    assert submit_form(ada, "retire_node", node).status_code == 302
    assert "Request again" not in words(page(ada, "request", request.pk))


@pytest.mark.security
def test_a_replaced_node_is_marked_and_not_offered_for_another_vault(keyed, ada):
    (a, b, lost), (new,) = keyed.signers[:3], keyed.join("Dora")
    replace_holder(keyed, lost, new)
    keyed.succeeded(type="Reshare", threshold=2, holders=[HolderChoice(x.node_id) for x in (a, b, new)])
    other = vaults.create_vault(
        actor=keyed.actor, organisation=keyed.organisation, name="Other", type="Org-Controlled"
    )
    form = {"name": "Third", "key_share_holders": [b.node_id, lost.node_id], "threshold": 2}
    for name, id in (("first_key", other.pk), ("import", other.pk), ("new_vault", keyed.organisation.pk)):
        assert NOT_OFFERED in words(submit_form(ada, name, id, **form), 400), name
    assert "a thief may have it" in words(ada.get(reverse("desk:first_key", args=[other.pk])))
    assert ada.get(reverse("admin:nodes")).text.count(">replaced</span>") == 1
    by_api = keyed.request(keyed.new_group(2, vault=other, signers=[b, lost]), vault=other)
    flags = {each["code"]: each["node_ids"] for each in list_review_flags(by_api)}
    assert flags["replaced_node"] == [lost.node_id]


def test_an_export_whose_recipient_is_not_a_nodes_output_is_refused(keyed, ada):
    overwrite_policy(keyed, creators={"Export": ["admin"]}, export_approvals=2)
    assert "Paste the complete output" in words(submit_form(ada, "export", keyed.vault.pk, printed="{"), 400)
