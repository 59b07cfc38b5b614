"""A deleted group is reported by e-mail and in the vault's health, and an administrator puts it back."""

import pytest
from django.contrib.auth.models import User
from django.core import mail
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from foundation.events.models import OutboxEvent
from quorate.status import vault_health
from quorate.status.readiness import Survey
from tests.quorate.console.browsing import submit_form, text_of
from tests.quorate.emails.sending import send_due_emails
from tests.tss.request_helpers import assign_nodes, create_member
from tests.tss.simulation import SYSTEM
from tests.vaults.client import Client
from tss.models import ShareBackup, ShareSet
from tss.services.guarded_group_changes import delete_group, undelete_group
from vaults import services
from vaults.actors import Actor
from vaults.models import Group, Member, Node, Vault
from vaults.scopes import ALL_SCOPES


def client(coordinator, name=""):
    member = Member.objects.get(name=name) if name else None
    values = {"organisation": coordinator.organisation, "name": "key", "member": member}
    scopes = ALL_SCOPES if name != "olga" else ["mpc_key_group.update"]
    return Client(services.generate_api_key(actor=SYSTEM, scopes=scopes, **values).secret)


def health():
    Node.objects.update(last_seen_at=timezone.now())
    (found,) = vault_health.assess(Survey(list(Vault.objects.prefetch_related("root_keys")))).values()
    return found


@pytest.mark.django_db(transaction=True)
@pytest.mark.core
@pytest.mark.security
def test_only_an_administrator_puts_back_a_group_that_cobos_call_has_deleted(
    keyed, recovery_group, ada, olga
):
    backend, admin = client(keyed), client(keyed, "ada")
    groups = f"/wallets/mpc/vaults/{keyed.vault.pk}/key_share_holder_groups"
    path = f"/vaults/{keyed.vault.pk}/groups/{recovery_group.pk}/undelete"

    def lists():
        return [backend.get(each).json for each in (groups, groups.replace("_groups", "s"))]

    before = lists()
    assert backend.post(f"{groups}/{recovery_group.pk}/delete").json["submitted"]
    assert [each.post(path).status for each in (backend, client(keyed, "olga"))] == [403, 403]
    assert lists() != before
    OutboxEvent.objects.all().delete()
    assert [admin.post(path).json["retired"] for _ in range(2)] == [False, False]
    assert lists() == before
    assert OutboxEvent.objects.filter(type="quorate.group.updated").count() == 1
    assert current_rows().filter(act="group.undeleted").count() == 1
    assert admin.post(path.replace(str(recovery_group.pk), str(keyed.vault.pk))).status == 404


def test_the_health_says_that_the_group_is_gone_until_the_console_puts_it_back(
    keyed, recovery_group, ada, olga
):
    ids, now = (keyed.vault.pk, recovery_group.pk), timezone.now()
    delete_group(actor=SYSTEM, group=recovery_group)
    assert health().label == "Backups missing"
    assert "A Recovery group was deleted" in health().sentence
    for each in keyed.signers:
        share_set = ShareSet.objects.get(group=keyed.group)
        ShareBackup.objects.create(share_set=share_set, node_id=each.node_id, made_at=now, drilled_at=now)
    assert (health().label, health().level) == ("Group deleted", "warn")
    assert ["Put this group back" in text_of(each, "group", *ids) for each in (ada, olga)] == [True, False]
    assert [submit_form(each, "undelete_group", *ids).status_code for each in (olga, ada)] == [403, 302]
    assert health().label == "Ready"


@pytest.mark.embedded
def test_administrators_and_main_holders_get_one_email_for_each_deletion(
    keyed, recovery_group, ada, olga, settings
):
    settings.QUORATE = settings.QUORATE | {"LETTERS": True}
    assign_nodes(create_member(keyed, "erin", "approver"), keyed.others[0])
    create_member(keyed, "gone", "admin")
    for user in User.objects.all():
        user.email, user.is_active = f"{user.username}@example.com", user.username != "gone"
        user.save()
    delete_group(actor=SYSTEM, group=keyed.new_group(type="SigningGroup", signers=keyed.join("X", "Y")))
    delete_group(actor=SYSTEM, group=recovery_group)
    for _ in range(2):
        send_due_emails(), send_due_emails()
        assert sorted(each.to[0] for each in mail.outbox) == ["ada@example.com", "ann@example.com"]
        assert mail.outbox[0].subject == "A Recovery group of vault Treasury was deleted"
        assert str(recovery_group.pk) in mail.outbox[0].body
        mail.outbox.clear()
        undelete_group(actor=Actor.of_member(Member.objects.get(name="ada")), group=recovery_group)
        delete_group(actor=SYSTEM, group=Group.objects.get(pk=recovery_group.pk))
