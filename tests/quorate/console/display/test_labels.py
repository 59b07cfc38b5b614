"""The labels that replace the API's terms on pages, without losing any part of a sentence."""

import pytest
from django.test import Client as Browser
from django.utils import timezone

from quorate.console.templatetags.quorate import named, plain
from tests.chains.evm_builders import BOOK, PAYEE, transaction, usdc_transfer
from tests.quorate.console.browsing import read_page
from tests.tss.request_helpers import overwrite_policy, replace_holder
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SimulatedCoordinator
from tss.models import RequestType, State
from tss.reports.labels import label_for, request_title
from vaults.models import GroupType, Node, Vault
from wire.intents.sign_batch import BatchItem, SignBatch


@pytest.mark.parametrize("term", [*RequestType.values, *State.values, *GroupType.values])
def test_every_request_type_state_and_group_type_has_a_readable_label(term: str) -> None:
    words = label_for(term)
    plain_terms = ("Sign", "Approved", "Running", "Succeeded", "Failed", "Rejected", "Expired", "Cancelled")
    assert words != term or term in plain_terms


def test_a_sentence_is_shown_untruncated_with_names_and_labels_in_place_of_ids(
    keyed: SimulatedCoordinator,
) -> None:
    request = keyed.request(type="Refresh")
    start = str(keyed.vault.id).split("-")[0]
    said = named(f"{'a' * 3000} vault {start}, Main group {start}.", request)
    assert said == f"<bdi>{'a' * 3000} vault “{keyed.vault.name}”, the Main group.</bdi>"
    assert plain("a SigningGroup <b> until 2026-12-20 05:04:03 UTC (R27, P3)") == (
        '<bdi>a Signing group &lt;b&gt; until <time datetime="2026-12-20T05:04:03+00:00">'
        "2026-12-20 05:04 UTC</time></bdi>"
    )


def test_the_title_of_a_sign_request_describes_its_decoded_action(keyed: SimulatedCoordinator) -> None:
    def called(*messages: bytes) -> str:
        batch = SignBatch("ecdsa", "keccak256", tuple(BatchItem(each, (0,)) for each in messages))
        return request_title(keyed.request(**sign_params(batch=batch)))

    overwrite_policy(keyed, book=BOOK.to_json())
    assert called(usdc_transfer()) == "Pay 12,500 USDC to payroll"
    assert called(b"Hello") == "Sign a text message"
    # Whatever else it does might be the point of it.
    assert called(usdc_transfer(), transaction(PAYEE, b"call")) == "Call contract payroll, and 1 more action"


def test_a_node_is_online_or_offline_on_all_pages(keyed: SimulatedCoordinator, ann: Browser) -> None:
    (dora,) = keyed.join("Dora")
    replace_holder(keyed, keyed.signers[1], dora)
    for seen, word in ((timezone.now(), "online"), (None, "offline")):
        Node.objects.filter(pk=keyed.signers[1].node_id).update(last_seen_at=seen)
        assert f"{word}, to be replaced" in read_page(ann, "vault_holders", str(Vault.objects.get().pk))
        line = read_page(ann, "nodes").split("<bdi>Holder B</bdi>")[1]
        assert f", {word}</span>" in line[:60]
