"""Off-boarding withdraws a member's access, replaces their nodes, and ends when the old shares are erased."""

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from foundation.audit.sequencer import append_pending
from quorate.accounts.models import OneTimeCodes
from quorate.dashboard.models import BulkChange
from quorate.rpc.rpc_keys import create_key
from tests.quorate.console.browsing import words
from tests.quorate.console.forms.html_forms import fill_in
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tests.vaults.client import Client
from tss.models import ShareBackup, ShareSet
from vaults import services
from vaults.actors import Actor
from vaults.models import Group, Holder, Member, Vault
from vaults.scopes import KNOWN_SCOPES, MANAGE_SCOPE

NOTHING = dict.fromkeys(
    ("access", "credentials", "requests", "approver_entries", "replacements", "erasures"), 0
)


@pytest.fixture
def leaver(company):
    """Ann is an administrator, and a Main holder of two vaults. Another administrator can log in."""
    company.create_vaults("A", "B")
    boss = create_member(company.site, "Boss", "admin").user
    boss.set_password("a long password")
    boss.save()
    OneTimeCodes.objects.create(user=boss, sealed=b"", confirmed_at=timezone.now())
    return services.change_role(actor=SYSTEM, member=Member.objects.get(name="ann"), role="admin")


def path_of(member):
    return f"/members/{member.pk}/offboarding"


def replace_with_new_node(company):
    (new,) = company.join("Newcomer")["tss_node_ids"]
    return {"replacements": [{"tss_node_id": company.site.signers[0].node_id, "new_tss_node_id": new}]}


def erase_first_shares(*signers):
    for share_set in ShareSet.objects.filter(epoch=1):
        for signer in signers:
            signer.state(share_set.ceremony, "erased")


def test_it_lists_everything_and_ends_when_the_other_holders_have_erased_their_old_shares(company, leaver):
    site, path, own = company.site, path_of(leaver), Actor.of_member(leaver)
    _, own_client = company.make_key(member=leaver)
    services.create_read_token(actor=own, member=leaver, name="wall")
    create_key(actor=own, vault=Vault.objects.get(name="A"), name="cast")
    services.generate_api_key(actor=own, organisation=site.organisation, name="server", scopes=[])
    ShareBackup.objects.create(
        share_set=ShareSet.objects.get(group__vault__name="B"),
        node=site.signers[0].row,
        made_at=timezone.now(),
    )
    receiving = site.request()
    append_pending()

    before = company.api.get(path).json
    assert (before["state"], before["tss_request_ids"]) == ("NotStarted", [receiving.pk])
    assert [(x["vault_name"], x["retired"], bool(x["backup_timestamp"])) for x in before["shares"]] == [
        ("A", False, False),
        ("B", False, True),
    ]
    assert [(x["name"], x["own"]) for x in before["credentials"]] == [
        ("key", True),
        ("server", False),
        ("wall", True),
        ("cast", True),
    ]

    body = replace_with_new_node(company)
    started = company.api.post(path, body).json
    assert (started["state"], started["missing"]) == ("Open", NOTHING | {"requests": 1, "replacements": 2})
    assert [each["name"] for each in started["credentials"]] == ["server"]
    assert own_client.get("/vaults").status == 401
    for _ in range(2):
        assert company.api.post(path, body).json["bulk_change_ids"] == started["bulk_change_ids"]
        company.work()
    company.api.post(f"/requests/{receiving.pk}/cancel", {})
    company.finish()
    assert not Holder.objects.filter(node__owner=leaver, group__status="Valid").exists()

    # The leaver's word proves nothing, and one other share would still be enough.
    erase_first_shares(*site.signers[:2])
    waiting = company.api.get(path).json
    assert (waiting["state"], waiting["missing"]) == ("Open", NOTHING | {"erasures": 2})
    assert [each["not_erased"] for each in waiting["shares"]] == [[site.signers[2].node_id]] * 2
    erase_first_shares(site.signers[2])
    assert company.api.get(path).json["state"] == "Finished"


def test_the_node_loses_its_vote_in_a_vault_whose_request_is_refused_and_a_later_call_catches_up(
    company, leaver
):
    busy = Vault.objects.get(name="A")
    request = company.site.request(busy.groups.get(), type="PolicyChange", policy={"erase_grace": 0})
    company.api.post(path_of(leaver), replace_with_new_node(company))
    company.work()
    assert [each.vault.name for each in company.open_requests()] == ["B"]
    assert not Holder.objects.get(group__vault=busy, node__owner=leaver).can_approve
    company.api.post(f"/requests/{request.pk}/cancel", {})
    assert len(company.api.post(path_of(leaver), {}).json["bulk_change_ids"]) == 2
    company.work()
    assert [each.vault.name for each in company.open_requests()] == ["A", "B"]


def test_another_replacement_is_refused_until_the_first_is_cancelled(company, leaver):
    path, first, second = path_of(leaver), replace_with_new_node(company), replace_with_new_node(company)
    (change_id,) = company.api.post(path, first).json["bulk_change_ids"]
    for _ in ("planned", "requested"):
        assert company.api.post(path, second).error == (400, 2029, "")
        company.work()
    company.api.post(f"/bulk_changes/{change_id}/cancel", {})
    company.work()
    assert company.api.post(path, second).status == 201
    company.finish()
    assert Holder.objects.filter(node=second["replacements"][0]["new_tss_node_id"]).count() == 2


def test_a_share_of_a_deleted_group_keeps_it_open(company):
    signing, member = company.join("S1", "S2"), create_member(company.site, "sam")
    assign_nodes(member, company.site.others[0])
    (vault_id,) = company.create_vaults("A", signing=signing)
    services.retire_group(actor=SYSTEM, group=Group.objects.get(vault=vault_id, type="SigningGroup"))
    body = {
        "replacements": [dict(zip(("tss_node_id", "new_tss_node_id"), signing["tss_node_ids"], strict=True))]
    }
    for _ in range(2):
        assert company.api.post(path_of(member), body).json["missing"] == NOTHING | {"erasures": 1}
        assert member.nodes.get().retired_at


def test_an_account_with_another_organisation_stays_enabled_but_sees_no_vault(company):
    member, other = create_member(company.site, "sam"), SimulatedCoordinator.make()
    services.add_member(
        actor=SYSTEM, organisation=other.organisation, user=member.user, role="admin", name="S"
    )
    assert company.api.post(path_of(member), {}).json["state"] == "Finished"
    member = Member.objects.get(pk=member.pk)
    assert (member.user.is_active, member.role, member.vault_labels) == (True, "auditor", ["none"])


def test_a_refused_call_changes_nothing(company, leaver):
    path, body, (own, second, _) = (
        path_of(leaver),
        replace_with_new_node(company),
        company.main["tss_node_ids"],
    )
    foreign, new = SimulatedCoordinator.make().signers[0].node_id, body["replacements"][0]["new_tss_node_id"]
    for pair in ((second, new), (own, foreign), (own, own)):
        wrong = {"replacements": [dict(zip(("tss_node_id", "new_tss_node_id"), pair, strict=True))]}
        assert company.api.post(path, wrong).error == (400, 2006, "replacements")
    assert company.make_key([MANAGE_SCOPE])[1].post(path, body).status == 403
    assert company.make_key(vault_labels=["unit"])[1].post(path, body).status == 403
    assert "yourself" in company.make_key(member=leaver)[1].post(path, body).json["error_message"]
    Member.objects.filter(name="Boss").update(role="operator")
    assert "last administrator" in company.api.post(path, body).json["error_message"]
    assert Member.objects.get(pk=leaver.pk).user.is_active
    assert not BulkChange.objects.filter(type="Offboarding").exists()


def test_the_page_guides_through_it_with_as_many_queries_for_more_vaults(company, leaver, ada):
    url, old = f"/admin/desk/person/{leaver.pk}/off-boarding/", company.site.signers[0].node_id
    assert url in ada.get(f"/admin/desk/in/{leaver.organisation_id}/people/").text
    assert "No node can replace Holder A yet" in words(ada.get(url))
    (new,) = company.join("Newcomer")["tss_node_ids"]
    with CaptureQueriesContext(connection) as few:
        ada.get(url)
    count = len(few)
    company.create_vaults("C", "D")
    with CaptureQueriesContext(connection) as many:
        ada.get(url)
    assert len(many) == count
    assert fill_in(ada, url, "Start").send().status_code == 302
    assert "Shares to replace: 4, of which not requested: 4" in words(ada.get(url))
    assert fill_in(ada, url, "Request the replacements", **{old: new}).send().status_code == 302
    company.finish()
    assert "Not erased by Holder B, Holder C" in words(ada.get(url))
    erase_first_shares(*company.site.signers[1:])
    assert "The off-boarding is finished" in words(ada.get(url))


def test_the_administrator_chooses_which_keys_for_others_are_revoked(company, leaver, ada):
    def create(actor, name):
        own = {"organisation": leaver.organisation, "name": name, "scopes": KNOWN_SCOPES}
        return services.generate_api_key(actor=actor, **own)

    def list_names(reply):
        return [each["name"] for each in reply.json["credentials"]]

    path, server = path_of(leaver), create(Actor.of_member(leaver), "server")
    second = create(Actor.of_api_key(server.api_key), "second").api_key
    append_pending()
    assert list_names(company.api.get(path)) == ["second", "server"]
    body = {"revoke": [str(server.api_key.pk)]}
    assert Client(server.secret).post(path, body).error == (400, 2006, "revoke")
    assert company.api.post(path, {"revoke": [str(create(SYSTEM, "x").api_key.pk)]}).error[2] == "revoke"
    for _ in range(2):
        assert list_names(company.api.post(path, body)) == ["second"]
    assert Client(server.secret).get("/vaults").status == 401
    url = f"/admin/desk/person/{leaver.pk}/off-boarding/"
    assert fill_in(ada, url, "Request the replacements", revoke=[str(second.pk)]).send().status_code == 302
    assert list_names(company.api.get(path)) == []


def test_one_call_requests_the_erasure_of_all_ended_groups_but_of_none_in_use(company):
    creators = {"Erase": ["robot"], "KeyGenFromKeyGroup": ["robot"], "KeyGen": ["robot"]}
    company.create_vaults(*"ABCD", signing=company.join("S1", "S2"), policy={"creators": creators})
    assert company.post("Erase", vault_labels=["unit"]).error == (400, 2006, "vault_ids")
    for group in (deleted := Group.objects.filter(vault__name__in="ABC", type="SigningGroup")):
        services.retire_group(actor=SYSTEM, group=group)
    path = company.start("Erase", vault_labels=["unit"])
    deleted.filter(vault__name="C").update(retired_at=None)
    company.work()
    assert [(x.type, x.vault.name) for x in company.open_requests()] == [("Erase", "A"), ("Erase", "B")]
    assert "put back" in company.items(path, "state_reason")[2][0]
    assert company.post("Erase", vault_labels=["unit"]).status == 400
