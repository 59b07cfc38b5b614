"""`manage.py create_key` requests a first key in one command, which can be repeated at any time."""

import io
import json

import pytest
from django.core.management import CommandError, call_command
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from tests.tss.simulation import SYSTEM
from tss.documents import parse_intent
from tss.models import State, TssRequest
from vaults import services as vaults
from vaults.models import Group, Node, Vault


@pytest.fixture
def names(coordinator):
    return [signer.name for signer in coordinator.signers]


def create_key(*holders, vault="Savings", threshold=2, **options):
    out, err = io.StringIO(), io.StringIO()
    call_command(
        "create_key",
        *("--vault", vault, "--holders", ",".join(holders), "--threshold", str(threshold)),
        *(word for name, value in options.items() for word in (f"--{name}", value)),
        stdout=out,
        stderr=err,
    )
    return json.loads(out.getvalue()), err.getvalue()


def test_running_the_command_twice_creates_one_vault_group_and_request(coordinator, names):
    made, words = create_key(*names)
    request = TssRequest.objects.get(pk=made["tss_request_id"])
    assert (request.type, request.state) == ("KeyGen", State.AWAITING_APPROVAL)
    assert (request.vault.name, str(request.target_group_id)) == (
        "Savings",
        made["key_share_holder_group_id"],
    )
    requester = parse_intent(request.intent).requester
    assert (requester.kind, requester.id.split("/")[0]) == ("robot", "shell")
    for name in names:
        assert f"{name}: bin/signer approve {request.id}" in words
    acts = ("vault.created", "group.created", "request.created")
    rows = current_rows().filter(act__in=acts, actor=f"system:{requester.id}")
    assert {row.act for row in rows} >= {"vault.created", "group.created"}
    counted = [each.count() for each in (Vault.objects, Group.objects, TssRequest.objects, current_rows())]
    assert create_key(*reversed(names)) == (made, words)
    assert [
        each.count() for each in (Vault.objects, Group.objects, TssRequest.objects, current_rows())
    ] == counted


def test_the_vault_and_group_of_an_interrupted_run_are_reused(coordinator, names):
    vault = vaults.create_vault(
        actor=SYSTEM, organisation=coordinator.organisation, name="Savings", type="Org-Controlled"
    )
    made, _ = create_key(*names)
    assert made["vault_id"] == str(vault.id)
    TssRequest.objects.filter(pk=made["tss_request_id"]).update(state=State.REJECTED)
    again, _ = create_key(*names)
    assert again["tss_request_id"] != made["tss_request_id"]
    assert again["key_share_holder_group_id"] == made["key_share_holder_group_id"]


def test_a_retryable_failed_request_is_retried_unless_it_has_expired(coordinator, names):
    made, _ = create_key(*names)
    request = TssRequest.objects.filter(pk=made["tss_request_id"])
    request.update(state=State.FAILED, retryable=True)
    again, _ = create_key(*names)
    assert (again["tss_request_id"], again["state"]) == (made["tss_request_id"], State.APPROVED)
    request.update(state=State.FAILED, retryable=True, expires_at=timezone.now())
    late, _ = create_key(*names)
    assert late["key_share_holder_group_id"] != made["key_share_holder_group_id"]


def test_a_new_group_is_created_after_a_request_failed_permanently(coordinator, names):
    made, _ = create_key(*names)
    TssRequest.objects.filter(pk=made["tss_request_id"]).update(state=State.FAILED, retryable=False)
    again, _ = create_key(*names)
    assert again["vault_id"] == made["vault_id"]
    assert again["key_share_holder_group_id"] != made["key_share_holder_group_id"]


def test_other_holders_are_refused_for_a_vault_that_already_has_a_key(keyed, names):
    made, words = create_key(*names, vault=keyed.vault.name)
    assert made["state"] == State.SUCCEEDED
    assert "The key has been generated" in words
    message = f"already has a key, with the threshold 2 and these holders: {', '.join(names)}"
    with pytest.raises(CommandError, match=message):
        create_key(*names[:2], vault=keyed.vault.name)


def test_all_unknown_node_names_are_reported_together_and_no_vault_is_created(coordinator, names):
    vaults.create_enrolment_code(actor=SYSTEM, organisation=coordinator.organisation, name="dora")
    before = Vault.objects.count()
    with pytest.raises(CommandError) as caught:
        create_key(names[0], "dora", "nobody")
    assert str(caught.value).splitlines() == [
        "The node dora has an enrolment code, but has not enrolled yet.",
        "There is no node with the name or id nobody.",
        f"Enrolled nodes: {', '.join(sorted(names))}",
    ]
    assert Vault.objects.count() == before


def test_an_id_tells_nodes_of_one_name_apart(coordinator, names):
    first, second, _ = Node.objects.filter(organisation=coordinator.organisation).order_by("name")
    Node.objects.filter(pk=second.pk).update(name=first.name)
    with pytest.raises(CommandError, match="Use one of these ids") as caught:
        create_key(first.name, names[2])
    assert first.pk in str(caught.value)
    assert second.pk in str(caught.value)
    made, _ = create_key(first.pk, second.pk)
    assert made["state"] == State.AWAITING_APPROVAL


def test_with_several_organisations_one_must_be_named(coordinator, names):
    other = vaults.create_organisation(actor=SYSTEM, name="Globex")
    with pytest.raises(CommandError, match="Choose one with --organisation") as caught:
        create_key(*names)
    assert str(other.id) in str(caught.value)
    made, _ = create_key(*names, organisation=str(coordinator.organisation.id))
    assert made["state"] == State.AWAITING_APPROVAL


@pytest.mark.parametrize(
    ("holders", "threshold", "words"),
    [
        ((0, 1, 2), 4, "threshold"),
        ((0, 1), 1, "threshold"),
        ((0, 1, 0), 2, "holders: must not list the same node twice"),
    ],
)
def test_invalid_holders_or_thresholds_are_refused_before_a_vault_is_created(
    coordinator, names, holders, threshold, words
):
    with pytest.raises(CommandError, match=words):
        create_key(*(names[index] for index in holders), threshold=threshold)
    assert not Vault.objects.filter(name="Savings").exists()
