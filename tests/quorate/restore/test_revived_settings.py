"""A restore revives nothing that was taken away, and every kind of audit event is judged for that."""

import pytest
from django.core.management import call_command
from django.utils import timezone

from foundation.events.models import Delivery, WebhookEndpoint
from quorate.cobo import callbacks
from quorate.console.audit.audit_sentences import SENTENCES
from quorate.restore import access, detection
from quorate.webhooks import delivery_worker
from quorate.webhooks import services as webhooks
from quorate.webhooks.signing import build_signer
from tests import fixture_cache
from tests.due_jobs import run_due
from tests.quorate.restore.dumps import lose_redis, manage
from tests.tss.restore.helpers import SIGN
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tss import services as requests
from tss.services.guarded_group_changes import delete_group, replace_holder
from tss.services.node_retirement import retire_node
from vaults import services
from vaults.errors import ServiceError
from vaults.models import ApiKey, Group, Holder, Node, Organisation
from vaults.revocations import kinds

pytestmark = pytest.mark.security
URL, EVENTS = "https://hooks.example.com/a", ["quorate.node.offline", "quorate.node.online"]

# These events take something away, and each names the kinds of entries that repeat it after a restore.
RECORDED = {
    "logout": "user.sessions",
    "provider.linked": "user.single_sign_on",
    "passkey.removed": "passkey",
    "password.changed": "user.password",
    "password.reset": "user.password",
    "recovery.begun": "user.links",
    "recovery.credentials_removed": "user.password user.totp passkey",
    "recovery.done": "user.links user.password",
    "recovery.done_by_provider": "user.links user.single_sign_on",
    "one_time_codes.added": "user.totp",
    "one_time_codes.removed": "user.totp",
    "user.email_set": "user.email",
    "user.disabled": "user.enabled",
    "user.site_administrator_set": "user.site_administrator",
    "organisation.service_signer_set": "organisation.service_signer",
    "member.invited": "user.links",
    "member.invitation_revoked": "user.links enrolment_code",
    "member.role_changed": "member.role",
    "member.limited": "member.limit",
    "vault.labels_set": "vault.label",
    "read_token.revoked": "read_token",
    "api_key.revoked": "api_key",
    "rpc_key.revoked": "rpc_key",
    "webhook_endpoint.updated": "webhook_endpoint",
    "webhook_endpoint.disabled": "webhook_endpoint",
    "webhook_endpoint.deleted": "webhook_endpoint",
    "webhook_endpoint.secret_rotated": "webhook_endpoint.secret",
    "node.enrolled": "enrolment_code",
    "node.retired": "node.retired",
    "node.owner_assigned": "node.owner",
    "bulk_change.cancelled": "bulk_change",
    "vault.key_plan_cancelled": "key_plan",
    "vault.reinstatement_ended": "group.reinstatement",
    "vault.coin_frozen": "coin",
    "organisation.callback_set": "cobo_callback",
    "organisation.callback_removed": "cobo_callback",
    "group.deleted": "group",
    "group.holder_changed": "holder",
    "tss_request.cancelled": "tss_request",
    "wallet_environment.issuer_removed": "issuer_key",
}
NOT_RECORDED = {
    "the nodes keep it, enforce it and upload it again": """
        node.card_changed vault.policy_changed vault.frozen tss_request.objected tss_request.withdrawn
        tss_request.rejected tss_request.succeeded wallet.share_set_activated
    """,
    "the state Restored stops or holds all of its kind": """
        vault.allocation_stopped vault.cobo_order_ended transfer.updated transfer.settled
        transfer.replacement_requested vault.deposit_settled
    """,
    "it only adds, reports, or changes what gives nobody access": """
        login.password login.passkey login.provider login.denied passkey.added passkey.alarm
        password.confirmed password.denied
        one_time_codes.begun user.created user.enabled upgrade.finished upgrade.reopened organisation.created
        organisation.backup_default_set organisation.time_zone_set organisation.cobo_values_set
        organisation.rates_saved organisation.rates_deleted member.added project.created project.updated
        member.limit_lifted bulk_change.created bulk_change.retried
        read_token.created api_key.granted api_key.response_key_set rpc_key.granted api.denied
        webhook_endpoint.created webhook_endpoint.resent webhook_event.test_sent audit.alarm
        enrolment_code.created node.enrolment_denied node.backed_up node.drilled node.denied vault.key_planned
        vault.created vault.updated vault.archived vault.unarchived vault.group_reinstated vault.side_chosen
        vault.upload_accepted vault.first_key_accepted vault.cobo_wallet_created vault.cobo_addresses_adopted
        vault.cobo_order_submitted vault.address_allocated vault.sweep_started vault.first_free_index_stated
        vault.address_watched vault.restored vault.restore_ended vault.coin_unfrozen vault.balance_adjusted
        vault.rescan_started vault.rescan_cancelled access.withdrawn_again access.reviewed database.loaded
        database.restart_dismissed group.created group.undeleted group.refresh_scheduled group.refresh_skipped
        share_set.erased share_set.abandoned share_set.missing tss_request.created tss_request.approved
        tss_request.awaitingapproval tss_request.refused tss_request.introduced tss_request.expired
        tss_request.unsatisfiable tss_request.running tss_request.failed tss_request.evidence
        tss_request.abandoned tss_request.completed_late tss_request.shown_as_past tss_request.payment_sent
        tss_request.payment_refused tss_request.payment_mined tss_request.payment_failed denied alarm
        tss_request.repeated tss_request.commented tss_request.reason_given tss_request.reminded
        tss_request.escalated organisation.reminders_set
        transfer.created transfer.reorged wallet_environment.created wallet_environment.issuer_added
        wallet.ceremony_opened wallet.denied
    """,
}


@pytest.mark.core
def test_every_audit_event_that_takes_something_away_has_an_entry_in_the_record():
    exempt = " ".join(NOT_RECORDED.values()).split()
    assert sorted([*RECORDED, *exempt]) == sorted(SENTENCES), "decide whether the event takes something away"
    assert set(" ".join(RECORDED.values()).split()) == set(kinds.APPLY)


class World:
    def __init__(self):
        self.coordinator = SimulatedCoordinator.with_key()
        self.own = {"actor": SYSTEM, "organisation": self.coordinator.vault.organisation}
        webhooks.create_endpoint(**self.own, url=URL, subscribed_events=EVENTS, headers={"X-Token": "a"})

    def back_up(self):
        assert not access.find_obstacle()
        detection.count_on_commit()
        self._rows = fixture_cache.dump_rows()

    def restore(self):
        call_command("flush", interactive=False)
        fixture_cache.load_rows(self._rows)
        return access.catch_up()

    def update(self, **changes):
        webhooks.update_endpoint(actor=SYSTEM, endpoint=WebhookEndpoint.objects.get(), **changes)

    def rotate(self):
        webhooks.rotate_secret(actor=SYSTEM, endpoint=WebhookEndpoint.objects.get(), overlap_hours=1)
        return list_secrets()


def list_secrets():
    return [each.secret for each in build_signer(WebhookEndpoint.objects.get(), timezone.now()).secrets]


@pytest.fixture
def world(transactional_db):
    return World()


@pytest.mark.parametrize(
    ("changes", "stays_active"),
    [
        ([{"status": "STATUS_INACTIVE"}], False),
        ([{"url": f"{URL}/new"}], False),
        ([{"subscribed_events": EVENTS[:1]}], False),
        ([{"headers": {}}], False),
        ([{"status": "STATUS_INACTIVE"}, {"status": "STATUS_ACTIVE"}], True),
        ([{"description": "Ledger"}, {"subscribed_events": ["quorate.*"]}], True),
    ],
)
def test_an_endpoint_gets_no_events_that_it_had_lost(world, changes, stays_active):
    world.back_up()
    for each in changes:
        world.update(**each)
    assert bool(world.restore()) != stays_active
    assert (WebhookEndpoint.objects.get().status == "STATUS_ACTIVE") == stays_active


@pytest.mark.core
def test_the_secret_that_the_receiver_has_comes_back_and_no_retired_one(world):
    (first,) = list_secrets()
    world.back_up()
    second, overlapping = world.rotate()
    assert overlapping == first
    current, overlapping = world.rotate()
    assert overlapping == second
    world.restore()
    assert list_secrets() == [current]


def test_without_the_record_a_rotation_hands_out_no_retired_secret(world, monkeypatch):
    world.back_up()
    retired = world.rotate()
    lose_redis(monkeypatch)
    world.restore()
    monkeypatch.setattr(webhooks, "_EPOCH", webhooks._EPOCH.replace(year=2025))
    assert world.rotate()[0] not in retired


def test_no_webhook_is_delivered_while_the_gate_is_closed(world, monkeypatch):
    sent = []
    monkeypatch.setattr(
        delivery_worker, "_send_batch", lambda _, signer, batch, payloads: sent.append(batch) or 1 / 0
    )
    webhooks.send_test_event(**world.own, type=EVENTS[0])
    access.close_gate()
    run_due(delivery_worker.JOB)
    assert (sent, Delivery.objects.get().tries) == ([], 0)
    access.record_operator_review(SYSTEM)
    Delivery.objects.update(next_attempt_at=Delivery.objects.get().created_at)
    with pytest.raises(ZeroDivisionError):
        run_due(delivery_worker.JOB)


@pytest.mark.parametrize(("before", "after"), [(None, URL), (URL, f"{URL}/new"), (URL, None), (URL, URL)])
def test_orders_wait_while_a_change_of_the_callback_is_lost(world, before, after):
    key = ApiKey(organisation=world.own["organisation"], scopes=[])
    callbacks.set_url(**world.own, url=before)
    world.back_up()
    callbacks.set_url(**world.own, url=after)
    if world.restore():
        with pytest.raises(ServiceError, match="lost a change of the callback"):
            callbacks.find_url(key)
        callbacks.set_url(**world.own, url=after)
    assert callbacks.find_url(key) == (after or "")


def test_owners_votes_nodes_and_requests_stay_taken_away(world):
    coordinator, (spare, unused) = world.coordinator, world.coordinator.join("Spare", "Unused")
    user = services.create_user(actor=SYSTEM, username="olga", password=None)
    member = services.add_member(**world.own, user=user, role="operator", name="Olga")
    services.assign_node_owner(actor=SYSTEM, node=spare.row, owner=member)
    services.set_service_signer(**world.own, enabled=True)
    cancelled, kept = (coordinator.request(type="Sign", batch=SIGN) for _ in range(2))
    group = coordinator.new_group(type="SigningGroup")
    world.back_up()
    services.assign_node_owner(actor=SYSTEM, node=spare.row, owner=None)
    services.set_service_signer(**world.own, enabled=False)
    requests.cancel_request(actor=SYSTEM, request=cancelled)
    retire_node(actor=SYSTEM, node=unused.row)
    delete_group(actor=SYSTEM, group=group)
    holder = Holder.objects.filter(group=coordinator.group).first()
    replace_holder(actor=SYSTEM, holder=holder, new_tss_node_id=spare.node_id)
    assert len(world.restore()) == 6
    assert not Node.objects.filter(owner=member).exists()
    assert not Organisation.objects.get().service_signer_enabled
    assert [reload_request(each).state for each in (cancelled, kept)] == ["Cancelled", "AwaitingApproval"]
    assert unused.row.retired_at
    assert Group.objects.get(pk=group.pk).retired_at
    assert Holder.objects.get(pk=holder.pk).replacement_id == spare.node_id


def test_without_the_record_sign_requests_are_cancelled_and_the_others_are_reviewed(world, monkeypatch):
    sign, refresh = (
        world.coordinator.request(type="Sign", batch=SIGN),
        world.coordinator.request(type="Refresh"),
    )
    world.back_up()
    lose_redis(monkeypatch)
    listed = manage("restored", "enter")["access"]
    assert reload_request(sign).state == "Cancelled"
    assert [each["id"] for each in listed["open_requests"]] == [refresh.pk]
    assert [each["url"] for each in listed["webhook_endpoints"]] == [URL]
    assert manage("restored", "access", "--cancel", refresh.pk)["access"]["open_requests"] == []
