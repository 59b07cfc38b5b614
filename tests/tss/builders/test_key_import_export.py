"""Import and Export requests at the coordinator: validation and results (R8, R11, R19)."""

from base64 import b64decode
from dataclasses import replace
from typing import Any

import pytest
from django.utils import timezone

from mpc.certificate import Certificate
from mpc.export import ExportContext, open_export
from mpc.sealing import public_key
from mpc.xpub import ExtendedPublicKey
from tests.tss.key_transfers import (
    ALLOWED,
    FOR_ONE_EXPORT,
    export_params,
    import_params,
)
from tests.tss.request_helpers import (
    TARGET,
    assign_nodes,
    create_member,
    intent,
    overwrite_policy,
    request_error,
    voter_roles,
)
from tests.tss.simulation import SimulatedCoordinator, reload_request
from tss.models import Message, TssRequest
from tss.reports.verification_documents import build_export_package
from tss.services import scheduled_refresh
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Group, Node, NodeKind, Vault
from vaults.representation import exported_at
from wire.ceremonies.envelope import Envelope

# Export


def test_r11_import_and_export_are_forbidden_by_default(
    keyed: SimulatedCoordinator,
) -> None:
    assert request_error(keyed, **export_params(keyed)).code == ErrorCode.FORBIDDEN
    assert request_error(keyed, **import_params(keyed.signers[0])).code == ErrorCode.FORBIDDEN


def test_the_recipient_can_decrypt_the_keys_of_an_approved_export(keyed: SimulatedCoordinator) -> None:
    overwrite_policy(keyed, **ALLOWED)
    request = keyed.request(**export_params(keyed))
    assert voter_roles(request) == {"Holder A": "source", "Holder B": "source", "Holder C": "source"}
    assert (request.approvals_needed, request.protocol_minimum) == (3, 2)
    for signer in keyed.signers[:2]:
        signer.decide(request)
    assert reload_request(request).state == "AwaitingApproval"
    with pytest.raises(ServiceError) as caught:
        build_export_package(reload_request(request))
    assert caught.value.code == ErrorCode.WRONG_STATE
    assert exported_at(keyed.vault) is None

    keyed.signers[2].decide(request)
    ceremony = keyed.start(reload_request(request))
    # From now on holders may have sent what the recipient can open, whatever becomes of the request.
    marked = exported_at(Vault.objects.get(pk=keyed.vault.pk))
    assert marked is not None
    request = keyed.sign(ceremony)
    assert (request.state, Group.objects.get(pk=keyed.group.pk).epoch) == ("Succeeded", 1)

    package = build_export_package(request)
    asked = intent(request)
    assert asked.source is not None
    certificate = Certificate.parse(b64decode(package["certificate"]))
    envelopes = [Envelope.parse(b64decode(each)) for each in package["messages"]]
    context = ExportContext(
        asked.domain,
        asked.digest(),
        asked.source.certificate_hash,
        public_key(FOR_ONE_EXPORT),
        asked.curves,
    )
    sealed = {each.sender: each.body for each in envelopes}
    keys = open_export(context, certificate.statement, FOR_ONE_EXPORT, sealed)
    assert [(key.public.curve, key.public.key) for key in keys] == [
        (each.curve, each.root_key) for each in asked.expected
    ]

    # R19: for ever, and since the first time.
    keyed.sign(keyed.started(**export_params(keyed)))
    keyed.succeeded(type="Refresh")
    assert exported_at(Vault.objects.get(pk=keyed.vault.pk)) == marked
    Message.objects.all().delete()
    with pytest.raises(ServiceError, match="Create a new Export request"):
        build_export_package(request)


@pytest.mark.core
def test_r11_somebody_else_than_the_requester_has_to_approve_an_export(keyed: SimulatedCoordinator) -> None:
    overwrite_policy(keyed, **ALLOWED)
    ann = create_member(keyed, "ann")
    assign_nodes(ann, *keyed.signers)
    assert (
        request_error(keyed, **export_params(keyed, actor=Actor.of_member(ann))).code == ErrorCode.FORBIDDEN
    )


def test_an_invalid_export_request_is_refused_with_its_field_name(
    keyed: SimulatedCoordinator, signing_group: Group
) -> None:
    overwrite_policy(keyed, **ALLOWED)
    asked = export_params(keyed)
    forged = replace(asked["recipient"], key=public_key(b"\x08" * 32))
    cases: list[tuple[dict[str, Any], ErrorCode, str]] = [
        ({"recipient": None}, ErrorCode.MISSING, "export"),
        ({"recipient": forged}, ErrorCode.INVALID, "export.signature"),
        ({"target_group_id": str(signing_group.id)}, ErrorCode.INVALID, TARGET),
        (import_params(keyed.signers[0], type="Export"), ErrorCode.INVALID, "import"),
        ({"type": "Refresh", "target_group_id": str(keyed.group.id)}, ErrorCode.INVALID, "export"),
    ]
    for changes, code, field in cases:
        error = request_error(keyed, **(asked | changes))
        assert (error.code, error.field) == (code, field)


def test_a_vault_without_a_key_exports_nothing(coordinator: SimulatedCoordinator) -> None:
    overwrite_policy(coordinator, **ALLOWED)
    assert request_error(coordinator, **export_params(coordinator)).code == ErrorCode.WRONG_STATE


# Import


def test_an_imported_key_becomes_the_root_key_and_is_refreshed_immediately(
    coordinator: SimulatedCoordinator,
) -> None:
    overwrite_policy(coordinator, **ALLOWED)
    asked = import_params(coordinator.signers[1])
    request = coordinator.request(**asked)
    assert request.approvals_needed == 3
    assert coordinator.finish(coordinator.start(coordinator.approve(request))).state == "Succeeded"
    assert {key.root_extended_public_key for key in coordinator.vault.root_keys.all()} == {
        ExtendedPublicKey(key.curve, key.root_key, key.chain_code).encode() for key in asked["brought"].keys
    }
    assert exported_at(coordinator.vault) is None

    scheduled_refresh.request_due_refreshes()
    refresh = TssRequest.objects.get(type="Refresh")
    # Asked for again every day, until it has been done.
    due = Group.objects.get(pk=coordinator.group.pk).next_refresh_at
    assert due is not None
    assert due > timezone.now()
    assert coordinator.finish(coordinator.start(coordinator.approve(refresh))).state == "Succeeded"
    assert Group.objects.get(pk=coordinator.group.pk).next_refresh_at is None
    assert request_error(coordinator, **asked).code == ErrorCode.WRONG_STATE


def test_an_invalid_import_request_is_refused_with_its_field_name(coordinator: SimulatedCoordinator) -> None:
    overwrite_policy(coordinator, **ALLOWED)
    (dave,) = coordinator.join("Dave")
    assert request_error(coordinator, **import_params(dave)).field == "import.node_id"
    error = request_error(coordinator, **import_params(dave, brought=None))
    assert (error.code, error.field) == (ErrorCode.MISSING, "import")
    error = request_error(coordinator, **import_params(coordinator.signers[0], type="KeyGen"))
    assert (error.code, error.field) == (ErrorCode.INVALID, "import")


@pytest.mark.core
def test_r1_an_import_from_a_service_signer_is_refused(coordinator: SimulatedCoordinator) -> None:
    overwrite_policy(coordinator, **ALLOWED)
    asked = import_params(coordinator.signers[0])
    Node.objects.update(kind=NodeKind.SERVICE)
    assert request_error(coordinator, **asked).field == "import.node_id"


def test_r1_an_export_to_a_service_signer_is_refused(keyed: SimulatedCoordinator) -> None:
    overwrite_policy(keyed, **ALLOWED)
    asked = export_params(keyed)
    Node.objects.update(kind=NodeKind.SERVICE)
    assert request_error(keyed, **asked).field == "export.node_id"
