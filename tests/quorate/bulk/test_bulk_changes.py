"""A bulk change creates ordinary requests in stages, once, and only while its requester may."""

from datetime import timedelta
from functools import partial

import pytest
from django.core import mail
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from quorate.bulk import new_vaults, progress, worker
from quorate.bulk.api import representation
from quorate.bulk.planning import start_change
from quorate.dashboard.models import BulkChange, BulkItem, Letter
from quorate.restore import access, detection, guard
from quorate.restore.access import close_gate
from tests.due_jobs import list_due, run_due
from tests.quorate.console.browsing import words
from tests.tss.request_helpers import create_member, intent
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tss.ceremonies import node_room
from tss.ceremonies.driver import JOBS
from tss.job_queue import JobKind
from tss.models import TssRequest
from vaults import services
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import ApiKey, Group, Member, Vault
from vaults.policies import current_policy
from vaults.revocations import kinds
from vaults.scopes import ALL_SCOPES, KEY_CHANGE_SCOPE

WAITING = "AwaitingApproval"
UNIT = {"vault_labels": ["unit"]}


def test_vaults_get_their_groups_stage_by_stage_and_a_failure_stops_only_its_vault(company):
    groups = {"main": company.main, "signing": company.join("S1", "S2"), "recovery": company.join("R1", "R2")}
    path = company.start(
        "CreateVaults", names=["A", "B", "C"], labels=["Unit"], policy={"erase_grace": 0}, **groups
    )
    assert not Vault.objects.filter(name="A").exists()
    company.work()
    assert company.items(path, "state") == [(WAITING,)] * 3 + [("Planned",)] * 6
    a, b, c = company.open_requests()
    company.complete(a, c)
    assert list_due(worker.JOB) == []
    company.site.signers[0].decide(b, "reject", reason="no")
    company.work()
    assert (
        company.items(path, "state")[3:] == [(WAITING,), ("NotRequested",), (WAITING,)] + [("Planned",)] * 3
    )
    company.finish()
    result = company.api.get(path).json
    assert (result["state"], result["succeeded"], result["failed"]) == ("Incomplete", 6, 3)
    assert "has no key" in result["items"][4]["state_reason"]

    assert company.api.post(f"{path}/retry", {}).status == 201
    company.finish()
    assert company.api.get(path).json["state"] == "Succeeded"
    assert company.api.post(f"{path}/retry", {}).error == (400, 2029, "")
    for vault in Vault.objects.filter(name__in="ABC"):
        types = vault.groups.filter(retired_at=None).order_by("type").values_list("type", "status")
        assert list(types) == [(x, "Valid") for x in ("MainGroup", "RecoveryGroup", "SigningGroup")]
        assert (vault.labels.get().name, current_policy(vault).erase_grace) == ("unit", 0)


def test_a_repeated_call_returns_the_first_change_and_other_parameters_are_refused(company):
    body = {"names": ["A"], "main": company.main, "external_id": "first"}
    path = company.start("CreateVaults", **body)
    assert company.post("CreateVaults", **body | {"external_id": "second"}).error == (400, 2040, "names")
    company.work()
    assert company.start("CreateVaults", **body) == path
    assert company.post("CreateVaults", **body | {"names": ["B"]}).error == (400, 2040, "external_id")
    assert (BulkChange.objects.count(), TssRequest.objects.count()) == (1, 1)


def test_a_crash_inside_an_item_doubles_nothing_and_an_error_stops_no_other_item(company, monkeypatch):
    path = company.start("CreateVaults", names=["A", "B", "C"], main=company.main)
    create, errors = new_vaults.create_request, {"B": KeyboardInterrupt, "A": ZeroDivisionError}

    def create_and_fail(params):
        request = create(params)
        if error := errors.pop(params.vault.name, None):
            raise error
        return request

    monkeypatch.setattr(new_vaults, "create_request", create_and_fail)
    with pytest.raises(KeyboardInterrupt):
        company.work()
    BulkChange.objects.update(leased_until=None, look_at=timezone.now() - timedelta(minutes=1))
    company.work()
    assert company.items(path, "state") == [("NotRequested",), (WAITING,), (WAITING,)]
    assert sorted(TssRequest.objects.values_list("vault__name", flat=True)) == ["B", "C"]
    assert not Vault.objects.filter(name="A").exists()


@pytest.mark.parametrize(
    ("withdraw", "reason"),
    [
        (lambda key: ApiKey.objects.update(revoked_at=timezone.now()), "revoked"),
        (lambda key: ApiKey.objects.update(expires_at=timezone.now()), "expired"),
        (lambda key: ApiKey.objects.update(scopes=[KEY_CHANGE_SCOPE]), "lacks the scope mpc_vault.create"),
        (lambda key: services.set_enabled(actor=SYSTEM, user=key.member.user, enabled=False), "disabled"),
        (lambda key: services.change_role(actor=SYSTEM, member=key.member, role="approver"), "role"),
        (
            lambda key: services.limit_member(actor=SYSTEM, member=key.member, vault_labels=["x"]),
            "may not act",
        ),
    ],
)
def test_a_later_stage_needs_the_requesters_current_rights(company, withdraw, reason):
    key, client = company.make_key(member=create_member(company.site, "olga"))
    company.start("CreateVaults", client, names=["A"], main=company.main, signing=company.join("S1", "S2"))
    company.work()
    company.complete()
    withdraw(key)
    company.work()
    assert reason in BulkItem.objects.get(stage=2).problem
    assert not Group.objects.filter(type="SigningGroup").exists()


def test_each_kind_of_change_is_requested_in_the_vaults_of_a_label_and_in_those_named(company):
    a, b = company.create_vaults("A", "B", recovery=company.join("R1", "R2"))
    keyless, (x, y, z) = str(company.site.vault.pk), company.main["tss_node_ids"]
    new, newer = company.join("N1", "N2")["tss_node_ids"]
    changes = {
        "Refresh": {"group_type": "RecoveryGroup"},
        "PolicyChange": {"policy": {"erase_grace": 60_000}},
        "Reshare": {"replacements": [{"tss_node_id": x, "new_tss_node_id": new}]},
        "Recovery": {"replacements": [{"tss_node_id": y, "new_tss_node_id": newer}]},
    }
    for type, body in changes.items():
        path = company.start(type, vault_ids=[keyless], description="ticket 7", **UNIT, **body)
        company.work()
        assert company.items(path, "vault_id", "state") == [
            (a, WAITING),
            (b, WAITING),
            (keyless, "NotRequested"),
        ]
        group = body.get("group_type", "MainGroup")
        assert {(x.type, x.description, x.target_group.type) for x in company.open_requests()} == {
            (type, "ticket 7", group)
        }
        company.finish()
    company.start("Reshare", tss_node_ids=[z, new, newer], threshold=3, **UNIT)
    company.finish()
    for group in Group.objects.filter(vault__in=(a, b), type="MainGroup"):
        assert (group.threshold, {each.node_id for each in group.holders.all()}) == (3, {z, new, newer})
        assert current_policy(group.vault).erase_grace == 60_000
    assert intent(TssRequest.objects.filter(type="Reshare").earliest("pk")).replaces[0].old == x


def test_a_replacement_is_not_set_in_a_vault_whose_request_is_refused(company):
    company.create_vaults("A")
    old, new = company.main["tss_node_ids"][0], company.join("N1")["tss_node_ids"][0]
    path = company.start("Recovery", replacements=[{"tss_node_id": old, "new_tss_node_id": new}], **UNIT)
    company.work()
    assert company.items(path, "state_reason") == [("The vault has no Recovery group.",)]
    assert not Group.objects.filter(holders__replacement=new).exists()
    (other,) = company.join("N2")["tss_node_ids"]
    path = company.start("Reshare", replacements=[{"tss_node_id": new, "new_tss_node_id": other}], **UNIT)
    company.work()
    assert "has none of the nodes" in company.items(path, "state_reason")[0][0]


def test_invalid_input_is_refused_before_anything_is_stored(company):
    company.create_vaults("A")
    other, main = SimulatedCoordinator.make(), company.main
    foreign, own = other.signers[0].node_id, main["tss_node_ids"]
    new = {"names": ["N"], "main": main}
    pair = lambda old, new: {"replacements": [{"tss_node_id": old, "new_tss_node_id": new}], **UNIT}  # noqa: E731
    cases = [
        ("Offboarding", {}, "type"),
        ("CreateVaults", {"main": main}, "names"),
        ("CreateVaults", {"names": ["N"]}, "main"),
        ("CreateVaults", new | {"names": ["N", "N"]}, "names"),
        ("CreateVaults", new | {"names": ["N", "A"]}, "names"),
        ("CreateVaults", new | {"names": ["N", " x"]}, "names[1]"),
        ("CreateVaults", new | {"main": main | {"threshold": 4}}, "main"),
        ("CreateVaults", new | {"main": main | {"tss_node_ids": [own[0], foreign]}}, "main"),
        ("CreateVaults", new | {"signing": main, "policy": {"shared_nodes": False}}, "signing"),
        ("CreateVaults", new | {"recovery": main}, "recovery"),
        ("CreateVaults", new | {"policy": {"required_approvals": 4}}, "main"),
        ("CreateVaults", new | {"labels": ["no space"]}, "labels"),
        ("CreateVaults", new | UNIT, "vault_labels"),
        ("Refresh", {}, "vault_ids"),
        ("Refresh", {"vault_ids": [str(other.vault.pk)], **UNIT}, "vault_ids"),
        ("Refresh", {"vault_labels": ["unit", "typo"]}, "vault_labels"),
        ("Refresh", {"threshold": 2, **UNIT}, "threshold"),
        ("Refresh", {"group_type": "Main", **UNIT}, "group_type"),
        ("Refresh", {"description": "a\x07", **UNIT}, "description"),
        ("Reshare", UNIT, "replacements"),
        ("Reshare", pair(own[0], foreign), "replacements"),
        ("Reshare", pair(foreign, own[0]), "replacements"),
        ("Reshare", {"tss_node_ids": [own[0], foreign], **UNIT}, "tss_node_ids"),
        ("Reshare", {"tss_node_ids": own, "threshold": 4, **UNIT}, "threshold"),
        ("PolicyChange", UNIT, "policy"),
        ("PolicyChange", {"policy": {"required_approvals": 1}, **UNIT}, "policy.required_approvals"),
    ]
    for type, body, field in cases:
        reply = company.post(type, **body)
        assert (reply.status, reply.json.get("field")) == (400, field), (type, body)
    assert (BulkChange.objects.count(), Vault.objects.filter(name="N").count()) == (1, 0)


def test_a_bulk_change_has_at_most_400_vaults(company):
    names, organisation = [f"V{number}" for number in range(401)], company.site.organisation
    start = partial(start_change, actor=Actor.of_api_key(company.key), organisation=organisation)
    vaults = Vault.objects.bulk_create(Vault(organisation=organisation, name=f"Old {x}") for x in names)
    for type, field, values, others in (
        ("CreateVaults", "names", names, {"main": company.main}),
        ("Refresh", "vault_ids", [str(each.pk) for each in vaults], {}),
    ):
        with pytest.raises(ServiceError, match="1 to 400"):
            start(type=type, parameters={field: values, **others})
        assert start(type=type, parameters={field: values[1:], **others}).items.count() == 400


def test_a_bulk_change_needs_the_scopes_of_the_calls_that_it_stands_for(company):
    company.create_vaults("A")
    new, (old, *_) = {"names": ["N"], "main": company.main}, company.main["tss_node_ids"]
    pair = {"tss_node_id": old, "new_tss_node_id": company.join("N1")["tss_node_ids"][0]}
    for scopes, type, body in (
        ([KEY_CHANGE_SCOPE], "CreateVaults", new),
        ([KEY_CHANGE_SCOPE, "mpc_vault.create"], "CreateVaults", new | {"policy": {"erase_grace": 0}}),
        (ALL_SCOPES, "CreateVaults", new | {"labels": ["unit"]}),
        ([KEY_CHANGE_SCOPE], "Reshare", {"replacements": [pair], **UNIT}),
    ):
        assert company.post(type, company.make_key(scopes)[1], **body).error == (403, 2025, "")


def test_a_limited_key_reaches_only_its_own_vaults(company):
    a, b = company.create_vaults("A", "B")
    _, client = company.make_key(vault_ids=[a])
    assert company.post("CreateVaults", client, names=["N"], main=company.main).error == (403, 2025, "")
    assert company.post("Refresh", client, vault_ids=[b]).error == (400, 2006, "vault_ids")
    assert company.items(company.start("Refresh", client, **UNIT), "vault_id") == [(a,)]
    path = company.start("Refresh", **UNIT)
    seen = client.get(path).json
    assert (seen["open"], [each["vault_id"] for each in seen["items"]]) == (1, [a])
    assert client.post(f"{path}/cancel", {}).error == (403, 2025, "")
    assert client.post(f"{path}/retry", {}).error == (403, 2025, "")
    assert client.get(company.start("Refresh", vault_ids=[b])).status == 404


def test_cancelling_ends_the_waiting_and_the_planned_requests_also_after_a_restore(company):
    path = company.start(
        "CreateVaults", names=["A", "B"], main=company.main, signing=company.join("S1", "S2")
    )
    company.work()
    company.complete(company.open_requests()[0])
    assert company.api.post(f"{path}/cancel", {}).status == 201
    company.work()
    assert company.items(path, "state") == [
        ("Succeeded",),
        ("Cancelled",),
        ("NotRequested",),
        ("NotRequested",),
    ]
    assert company.api.post(f"{path}/cancel", {}).error == (400, 2029, "")
    BulkItem.objects.filter(stage=2).update(task="request")
    change_id = path.rpartition("/")[2]
    assert kinds.APPLY["bulk_change"](change_id, kinds.GRANTED) is None
    assert kinds.APPLY["bulk_change"](change_id, kinds.NOTHING)
    assert list_due(worker.JOB) == []


def test_a_later_request_gets_the_next_place_on_nodes_that_a_bulk_change_has_filled(company, monkeypatch):
    monkeypatch.setattr(node_room, "MAX_SHARE_CEREMONIES", 2)
    company.start("CreateVaults", names=["A", "B", "C", "D"], main=company.main)
    company.work()
    requests = [*company.open_requests(), company.site.request()]
    for request in requests:
        company.site.start_job(company.site.approve(request))
    assert [reload_request(each).state for each in requests] == ["Running"] * 2 + ["Approved"] * 3
    for ended, following in ((0, 4), (1, 3), (4, 2)):
        company.site.finish(requests[ended].ceremonies.get())
        run_due(JOBS[JobKind.START_CEREMONY])
        assert reload_request(requests[following]).state == "Running"
        assert TssRequest.objects.filter(state="Running").count() == 2


def test_a_holder_gets_one_email_for_each_stage_when_all_its_requests_exist(company, sweep, monkeypatch):
    def send():
        mail.outbox.clear()
        for _ in range(2):
            Letter.objects.update(due_at=timezone.now() - timedelta(minutes=1))
            sweep()
        return [each.body.partition(",")[0] for each in mail.outbox]

    services.set_email(actor=SYSTEM, user=Member.objects.get(name="ann").user, email="ann@example.com")
    path = company.start(
        "CreateVaults", names=["A", "B", "C"], main=company.main, signing=company.join("S1", "S2")
    )
    with monkeypatch.context() as patch:
        patch.setattr(worker, "_ITEMS_PER_STEP", 2)
        worker.JOB.run_next(BulkChange.objects.get().pk)
    assert send() == []
    company.work()
    assert send() == ["This e-mail stands for 3 requests of one bulk change"]
    assert f"/admin/desk/bulk/{path.rpartition('/')[2]}/" in mail.outbox[0].body
    assert not Letter.objects.filter(sent_at=None).exists()
    company.complete()
    company.work()
    assert send() == ["This e-mail stands for 3 requests of one bulk change"]


def test_the_call_and_the_pages_make_as_many_queries_for_many_vaults_as_for_few(company, ada):
    def measure(act):
        with CaptureQueriesContext(connection) as queries:
            act()
        return len(queries)

    def count(names):
        organisation, template = company.site.organisation, {"names": list(names), "main": company.main}
        start = partial(start_change, actor=Actor.of_api_key(company.key), organisation=organisation)
        call = measure(lambda: start(type="CreateVaults", parameters=template))
        company.work()
        change = BulkChange.objects.latest("created_at")
        return [
            call,
            measure(lambda: list(map(representation.item, progress.list_items(change.pk, None)))),
            measure(lambda: words(ada.get(f"/admin/desk/bulk/{change.pk}/"))),
            measure(lambda: words(ada.get(f"/admin/desk/in/{organisation.pk}/bulk/"))),
        ]

    count("Z")
    assert count("AB") == count("CDEFGH")


def test_a_restore_drops_the_planned_requests_until_somebody_retries(company):
    path = company.start("CreateVaults", names=["A"], main=company.main)
    close_gate()
    company.work()
    assert not company.open_requests()
    assert "was restored" in BulkItem.objects.get(change=path.rpartition("/")[2]).problem


def test_the_worker_notices_a_restore_that_leaves_the_gate_open(company, monkeypatch):
    company.start("CreateVaults", names=["A"], main=company.main)
    monkeypatch.setattr(access, "catch_up_after_restore", lambda: ([], True))
    counter = detection.load_counter()
    guard.raise_mark(counter.key, counter.count + 5)
    company.work()
    assert not access.is_gate_closed()
    assert not company.open_requests()
    assert "was restored" in BulkItem.objects.get().problem
