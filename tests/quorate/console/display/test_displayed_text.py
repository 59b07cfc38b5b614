"""Pages replace the API's terms cleanly, show fingerprints as codes, and say where a test event goes."""

import re

import pytest
from django.test import Client as Browser

from tests.quorate.console.browsing import read_page
from tests.tss.simulation import SimulatedCoordinator
from tss.reports.labels import as_sentence, humanize_sentence, replace_ids_with_names
from wire.holders.fingerprint import grouped_code
from wire.holders.holder_card import identity_hash


@pytest.mark.parametrize(
    ("original", "shown"),
    [
        ("the MainGroup group is busy", "the Main group is busy"),
        ("two SigningGroup key share holder groups", "two Signing groups"),
        ("a KeyGen request", "a key generation request"),
        ("a KeyGenFromKeyGroup request", "a share creation request"),
        ("PolicyChange requests need approval.", "Policy change requests need approval."),
        ("Run a Refresh or a Reshare first.", "Run a share rotation or a holder change first."),
        (
            "a Recovery or Reshare request of Refresh Ltd",
            "a Recovery or holder change request of Refresh Ltd",
        ),
        ("KeyGenerator is offline", "KeyGenerator is offline"),
        ("an older node refused (R14)", "an older node refused"),
    ],
)
def test_api_terms_are_replaced_without_repeating_a_noun(original: str, shown: str) -> None:
    assert humanize_sentence(original) == shown


@pytest.mark.parametrize("message", ["the name is taken", "The name is taken."])
def test_a_message_ends_with_one_full_stop(message: str) -> None:
    assert as_sentence(message) == "The name is taken."


def test_a_group_has_one_article_after_its_id_is_removed(keyed: SimulatedCoordinator) -> None:
    sentence = "Main group 0123abcd replaces the former Main group 0123abcd and Signing group 0123abcd."
    assert replace_ids_with_names(sentence, keyed.request(type="Refresh")) == (
        "The Main group replaces the former Main group and the Signing group."
    )


def test_digests_and_fingerprints_are_shown_as_codes(keyed: SimulatedCoordinator, ann: Browser) -> None:
    request = keyed.request(type="Refresh")
    card = keyed.signers[0].card
    node = identity_hash(card.signing_key, card.encryption_key)
    request_page = read_page(ann, "request", request.id)
    for page, digest in (
        (request_page, bytes.fromhex(request.digest)),
        (request_page, node),
        (read_page(ann, "nodes"), node),
    ):
        assert grouped_code(digest) in re.sub(r"<[^>]+>", "", page)
