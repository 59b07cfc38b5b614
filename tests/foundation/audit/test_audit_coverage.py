"""Every service that changes something writes an audit event, and so does every denial."""

import asyncio
import inspect
import json
from typing import Any

import pytest
from django.utils import timezone

from config.middleware.response_signing import public_key
from foundation.audit import services as audit
from foundation.audit import throttle
from foundation.audit.sequencer import current_rows
from foundation.events.models import WebhookEndpoint
from product import VERSION
from quorate.webhooks import services as webhooks
from tests.tss.node_api_client import SYNC, post_as_node, sync, sync_body
from tests.tss.simulation import SimulatedCoordinator, SimulatedSigner
from tss import services as requests
from tss.builders import RequestParams
from tss.models import State
from vaults import services
from vaults.actors import Actor
from vaults.models import REMINDER_FIELDS, Group, GroupStatus, Holder, Member, Organisation
from wire.audit_checkpoint import SEEN, WitnessStatement
from wire.votes.freeze import SignedFreeze

ACTOR = Actor.system("tests")

# Service -> what one call of it writes, in order.
ACTS = {
    "create_organisation": ["organisation.created"],
    "create_admin": ["user.created", "member.added"],
    "create_user": ["user.created"],
    "add_member": ["member.added"],
    "change_role": ["member.role_changed"],
    "limit_member": ["member.limited"],
    "set_labels": ["vault.labels_set"],
    "set_email": ["user.email_set"],
    "set_enabled": ["user.disabled"],
    "set_site_administrator": ["user.site_administrator_set"],
    "set_service_signer": ["organisation.service_signer_set"],
    "set_reminders": ["organisation.reminders_set"],
    "set_time_zone": ["organisation.time_zone_set"],
    "generate_api_key": ["api_key.granted"],
    "register_api_key": ["api_key.granted"],
    "revoke_api_key": ["api_key.revoked"],
    "create_read_token": ["read_token.created"],
    "revoke_read_token": ["read_token.revoked"],
    "set_response_key": ["api_key.response_key_set"],
    "create_enrolment_code": ["enrolment_code.created"],
    "enrol_node": ["node.enrolled"],
    "publish_card": ["node.card_changed"],
    "assign_node_owner": ["node.owner_assigned"],
    "create_project": ["project.created"],
    "update_project": ["project.updated"],
    "create_vault": ["vault.created"],
    "update_vault": ["vault.updated"],
    "set_first_policy": ["vault.policy_changed"],
    "create_group": ["group.created"],
    "replace_holder": ["group.holder_changed"],
    "schedule_refresh": ["group.refresh_scheduled"],
    "retire_group": ["group.deleted"],
    "create_request": ["tss_request.created"],
    "cancel_request": ["tss_request.cancelled"],
    "retry_request": ["tss_request.approved"],
    "expire_request": ["tss_request.expired"],
    "freeze_vault": ["vault.frozen"],
    "create_endpoint": ["webhook_endpoint.created"],
    "update_endpoint": ["webhook_endpoint.updated"],
    "delete_endpoint": ["webhook_endpoint.deleted"],
    "rotate_secret": ["webhook_endpoint.secret_rotated"],
    "send_test_event": ["webhook_event.test_sent"],
    "resend": ["webhook_endpoint.resent"],
    "resend_since": ["webhook_endpoint.resent"],
}
# Steps inside another service's transaction, whose row tells of them; what reads; what calls those above.
NO_ACT = {
    *("count_group", "promote_group", "supersede_main"),
    *("lock_vault", "lock_vault_sql", "lock_vault_shared", "lock_vault_shared_sql"),
    *("announce_vault", "announce_policy", "mark_exported", "restore_group", "restore_node"),
    *("recheck_requests", "expire_if_overdue", "expire_overdue", "request_first_key"),
    *("can_resubmit", "resubmit_request", "replace_request"),
}


class ServiceRecorder:
    """A recorder that calls services and notes the audit events that each one writes."""

    def __init__(self) -> None:
        self.acts: dict[str, list[str]] = {}

    def do(self, service: Any, *args: Any, **fields: Any) -> Any:
        before = current_rows().count()
        result = service(*args, **fields)
        rows = current_rows().order_by("sequence")[before:]
        self.acts[service.__name__] = [row.act for row in rows]
        assert all(row.actor for row in rows)
        return result


def test_every_service_is_listed_as_either_audited_or_not_audited() -> None:
    exported = (
        each
        for module in (services, requests)
        for name, each in vars(module).items()
        if name in module.__all__
    )
    known = {each.__name__ for each in exported if not inspect.isclass(each)}
    known |= {
        name
        for name, each in inspect.getmembers(webhooks, inspect.isfunction)
        if each.__module__ == webhooks.__name__ and not name.startswith("_")
    }
    assert set(ACTS) | NO_ACT == known
    assert not set(ACTS) & NO_ACT


@pytest.mark.django_db
def test_every_service_records_the_audit_events_listed_for_it(coordinator: SimulatedCoordinator) -> None:
    book = ServiceRecorder()
    call_member_services(book)
    call_vault_services(book, coordinator)
    call_request_services(book, coordinator)
    call_webhook_services(book, coordinator)
    assert book.acts == ACTS


def call_member_services(book: ServiceRecorder) -> None:
    organisation: Organisation = book.do(services.create_organisation, actor=ACTOR, name="Acts")
    ada = book.do(services.create_admin, actor=ACTOR, organisation=organisation, username="ada", name="Ada")
    made = book.do(services.create_read_token, actor=ACTOR, member=ada.member, name="wall")
    book.do(services.revoke_read_token, actor=ACTOR, token=made.token)
    user = book.do(services.create_user, actor=ACTOR, username="ben", password="a long password")
    book.do(services.set_email, actor=ACTOR, user=user, email="ben@example.org")
    book.do(services.set_enabled, actor=ACTOR, user=user, enabled=False)
    book.do(services.set_site_administrator, actor=ACTOR, user=user, enabled=True)
    member: Member = book.do(
        services.add_member, actor=ACTOR, organisation=organisation, user=user, role="approver", name="Ben"
    )
    book.do(services.change_role, actor=ACTOR, member=member, role="operator")
    book.do(services.limit_member, actor=ACTOR, member=member, vault_labels=["europe"])
    book.do(services.set_service_signer, actor=ACTOR, organisation=organisation, enabled=False)
    hours = dict.fromkeys(REMINDER_FIELDS, 1)
    book.do(services.set_reminders, actor=ACTOR, organisation=organisation, hours=hours)
    book.do(services.set_time_zone, actor=ACTOR, organisation=organisation, name="Europe/Berlin")
    key = {"actor": ACTOR, "organisation": organisation, "name": "key", "scopes": []}
    generated = book.do(services.generate_api_key, **key)
    book.do(services.register_api_key, **key, public_key=bytes(SimulatedSigner("x").signing.verify_key).hex())
    book.do(services.revoke_api_key, actor=ACTOR, api_key=generated.api_key)
    book.do(services.set_response_key, actor=ACTOR, api_key=generated.api_key, response_key=public_key())
    code = book.do(services.create_enrolment_code, actor=ACTOR, organisation=organisation, name="node")
    signer = SimulatedSigner("node")
    node = book.do(services.enrol_node, code=code, holder_card=signer.card.to_json(), software=VERSION)
    signer.version = 2
    book.do(services.publish_card, node=node, card=signer.card)
    book.do(services.assign_node_owner, actor=ACTOR, node=node, owner=member)


def call_vault_services(book: ServiceRecorder, coordinator: SimulatedCoordinator) -> None:
    project = book.do(
        services.create_project,
        actor=ACTOR,
        organisation=coordinator.organisation,
        name="project",
        participants=3,
        threshold=2,
    )
    book.do(services.update_project, actor=ACTOR, project=project, name="renamed")
    vault = book.do(
        services.create_vault,
        actor=ACTOR,
        organisation=coordinator.organisation,
        name="acts",
        type="Org-Controlled",
    )
    book.do(services.update_vault, actor=ACTOR, vault=vault, name="acts, renamed")
    book.do(services.set_labels, actor=ACTOR, vault=vault, labels=["europe"])
    book.do(services.set_first_policy, actor=ACTOR, vault=vault, changes={"erase_grace": 60_000})
    group = book.do(
        services.create_group,
        actor=ACTOR,
        vault=vault,
        type="SigningGroup",
        participants=3,
        threshold=2,
        holders=[services.HolderChoice(tss_node_id=each.node_id) for each in coordinator.signers],
    )
    # As it is once it has shares.
    Group.objects.filter(pk=group.pk).update(status=GroupStatus.VALID)
    (joined,) = coordinator.join("Newcomer")
    holder: Holder = group.holders.first()
    book.do(services.replace_holder, actor=ACTOR, holder=holder, new_tss_node_id=joined.node_id)
    book.do(services.schedule_refresh, actor=ACTOR, group=group, every_days=30)
    group.refresh_from_db()
    book.do(services.retire_group, actor=ACTOR, group=group)


def call_request_services(book: ServiceRecorder, coordinator: SimulatedCoordinator) -> None:
    fields = {"actor": coordinator.actor, "vault": coordinator.vault, "type": "KeyGen"}
    target = {"target_group_id": str(coordinator.group.id)}
    request = book.do(requests.create_request, RequestParams(**fields, **target))
    book.do(requests.cancel_request, actor=ACTOR, request=request)
    request = coordinator.request()
    type(request).objects.filter(pk=request.pk).update(expires_at=request.created_at)
    book.do(requests.expire_request, request.pk)
    request = coordinator.approved()
    type(request).objects.filter(pk=request.pk).update(state=State.FAILED, retryable=True)
    request.refresh_from_db()
    book.do(requests.retry_request, actor=ACTOR, request=request)
    signer, now = coordinator.signers[0], round(timezone.now().timestamp() * 1000)
    word = SignedFreeze(str(coordinator.vault.id), signer.card, now, "too many payments").signed_by(
        signer.sign
    )
    book.do(requests.freeze_vault, actor=ACTOR, node=signer.row, word=word)


def call_webhook_services(book: ServiceRecorder, coordinator: SimulatedCoordinator) -> None:
    began, type = timezone.now(), "mpc_vaults.created"
    ours = {"actor": ACTOR, "organisation": coordinator.organisation}
    endpoint = book.do(
        webhooks.create_endpoint, **ours, url="https://hooks.example.com/", subscribed_events=[type]
    )
    book.do(webhooks.update_endpoint, actor=ACTOR, endpoint=endpoint, description="for tests")
    unused = WebhookEndpoint.objects.create(
        organisation_id=endpoint.organisation_id, status="STATUS_INACTIVE"
    )
    book.do(webhooks.delete_endpoint, actor=ACTOR, endpoint=unused)
    book.do(webhooks.rotate_secret, actor=ACTOR, endpoint=endpoint, overlap_hours=1)
    book.do(webhooks.send_test_event, **ours, type=type)
    book.do(webhooks.resend, actor=ACTOR, delivery=endpoint.deliveries.get())
    book.do(webhooks.resend_since, actor=ACTOR, endpoint=endpoint, since=began)


@pytest.mark.core
@pytest.mark.django_db(transaction=True)
def test_repeated_forged_node_requests_are_audited_once_a_minute(
    coordinator: SimulatedCoordinator,
) -> None:
    throttle.reset()
    alice, bob = coordinator.signers[:2]
    for _ in range(3):
        status, _ = asyncio.run(post_as_node(alice, SYNC, sync_body(), body=b"another"))
        assert status == 401
    checkpoint = audit.checkpoint()
    assert checkpoint is not None
    word = WitnessStatement(
        verdict=SEEN, checkpoint=checkpoint, earlier=None, node_id=alice.node_id, time=1
    ).signed_by(bob.sign)
    for _ in range(3):
        sync(alice, audit={"seen": 0, "words": [word.to_json()]})
    rows = current_rows().filter(act="node.denied", subject=f"node:{alice.node_id}").order_by("sequence")
    assert [json.loads(row.detail)["what"] for row in rows] == ["call", "audit.words"]
    assert {row.organisation_id for row in rows} == {str(coordinator.organisation.id)}
