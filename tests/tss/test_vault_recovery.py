"""Real nodes and the real coordinator get a vault going again after freezes and changes out of order."""

import pytest

from product import PREVIOUS_VERSION, VERSION
from signers.checks.share_sets.certificate_chain import CertificateVerifier, parse_certificates
from tests.signers.world import now_ms
from tests.tss.push_network import text_batch
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import coordinator
from tests.tss.request_helpers import intent
from tests.tss.simulation import SYSTEM
from tests.verifier.documents import check
from tss import freezes, proofs
from tss.models import ShareSet, TssRequest
from tss.reports import verification_documents
from tss.services import freeze_vault
from vaults import policies
from vaults.errors import ServiceError
from vaults.models import Group, Node
from vaults.services import HolderChoice
from wire.votes.freeze import SignedFreeze

__all__ = ["coordinator"]


def freeze(coordinator: CoordinatorWithRealNodes, name: str, *, delivered: bool = True) -> SignedFreeze:
    node = coordinator.nodes[name]
    signed = SignedFreeze(str(coordinator.vault.id), node.store.card(), now_ms(), "").signed_by(
        node.identity.sign
    )
    node.updates.accept_freeze(signed)
    if delivered:
        freeze_vault(actor=SYSTEM, node=Node.objects.get(pk=node.identity.node_id), word=signed)
    return signed


def frozen_nodes(coordinator: CoordinatorWithRealNodes) -> list[str]:
    return [
        name
        for name, node in coordinator.nodes.items()
        if node.store.freezes.active(str(coordinator.vault.id))
    ]


@pytest.mark.security
def test_an_empty_policy_change_names_and_lifts_the_known_freezes(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    first, anchor = (
        freeze(coordinator, "Alice"),
        coordinator.nodes["Alice"].anchor(str(coordinator.vault.id)).to_json(),
    )
    request = coordinator.ask("PolicyChange", policy={})
    later = freeze(coordinator, "Bob")
    assert (intent(request).min_software, intent(request).lifts) == (PREVIOUS_VERSION, (first.reference(),))
    assert coordinator.run(request).state == "Succeeded"
    assert freezes.list_active_freezes(coordinator.vault.pk) == [later]
    _, fault = check(
        verification_documents.build_intent_documents(TssRequest.objects.get(pk=request.pk)), anchor
    )
    assert not fault
    coordinator.succeed("PolicyChange", policy={})
    assert frozen_nodes(coordinator) == []
    coordinator.succeed("Sign", batch=text_batch("Invoice 17"))


def test_a_freeze_that_the_coordinator_never_got_can_be_lifted(
    coordinator: CoordinatorWithRealNodes, settings
) -> None:
    freeze(coordinator, "Alice", delivered=False)
    with pytest.raises(ServiceError, match="is the same as the current vault policy"):
        coordinator.ask("PolicyChange", policy={})
    coordinator.succeed("Sign", batch=text_batch("Invoice 17"))
    settings.QUORATE = settings.QUORATE | {"MIN_SOFTWARE": VERSION}
    coordinator.succeed("PolicyChange", policy={})
    assert frozen_nodes(coordinator) == []
    with pytest.raises(ServiceError, match="is the same as the current vault policy"):
        coordinator.ask("PolicyChange", policy={})


def test_a_policy_that_nobody_could_change_is_refused(coordinator: CoordinatorWithRealNodes) -> None:
    creators = policies.current_policy(coordinator.vault).to_json()["creators"]
    del creators["PolicyChange"]
    with pytest.raises(ServiceError, match="could never be changed again") as caught:
        coordinator.ask("PolicyChange", policy={"creators": creators})
    assert caught.value.field == "policy.creators.PolicyChange"


def test_a_node_that_learned_of_new_holders_first_still_gets_the_policy(
    coordinator: CoordinatorWithRealNodes,
) -> None:
    vault_id, main = str(coordinator.vault.id), Group.objects.get()
    first_anchor = coordinator.nodes["Alice"].anchor(vault_id)
    change = coordinator.succeed("PolicyChange", policy={"erase_grace": 1000})
    holders = [HolderChoice(node.identity.node_id) for node in coordinator.nodes.values()]
    coordinator.succeed("Reshare", main, holders=holders, threshold=3)
    coordinator.join("Dora")
    dora = coordinator.nodes["Dora"]
    dora.pin_anchor(first_anchor, checked_how="test", pinned_by="tester")
    newest = ShareSet.objects.get(active=True).certificate_hash
    offered = parse_certificates(proofs.load_certificate_chain([newest]))
    verifier = CertificateVerifier(dora.store.anchors, dora.data_key, first_anchor, offered)
    dora.store.anchors.trust(
        verifier.verify(bytes.fromhex(newest), ""), vault_id, dora.data_key, group_id=str(main.id)
    )
    signing = coordinator.group("Alice", "Dora", type="SigningGroup")
    coordinator.succeed("KeyGenFromKeyGroup", signing, source_group_id=str(main.id))
    assert dora.anchor(vault_id).policy_hash == intent(change).new_policy_hash
