"""Requests with old and new nodes contain nothing that the required nodes do not understand."""

import json
from typing import Any

import pytest
from django.utils import timezone
from pytest_django import Settings

from foundation.events.models import OutboxEvent
from mpc.signing import SCHEMES
from tests.chains import call_builders, psbt_builders
from tests.chains.eip712_builders import encode_document, permit
from tests.chains.evm_builders import BOOK, PAYEE, PAYEE_TEXT, transaction, usdc_transfer
from tests.chains.library_transactions import library_batch
from tests.chains.misdecoded_transactions import OVERSTATED, UNDERSTATED
from tests.chains.psbt_builders import Coin
from tests.quorate.accounts.authenticator import Authenticator
from tests.tss.request_helpers import intent, overwrite_policy, request_error, sync_response_for
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SimulatedCoordinator
from tests.wire import builders as wire
from tss.builders import node_versions
from tss.models import Refusal
from tss.reports.summaries import load_documents
from tss.representation import milliseconds, serialize_request
from tss.rollback import check_rollback
from tss.services import freeze_vault
from vaults.errors import ServiceError
from vaults.models import Node
from verifier import quorate_verify
from wire.ceremonies.ceremony_context import DEALING_PROTOCOLS, allowed_protocols
from wire.codec.canonical_json import Json
from wire.holders.passkey_credential import RS256
from wire.intents.intent import REQUEST_TYPES
from wire.intents.sign_batch import SignBatch, SignPayload
from wire.policy.vault_policy import SpendingTier
from wire.summaries.changes import list_changes
from wire.votes.freeze import SignedFreeze

# Only an unproved vault can have older nodes.
pytestmark = pytest.mark.usefixtures("unproved")

OLD, NEW = "sign-bip340/1", "sign-bip340/99"


@pytest.fixture
def newer_protocol(monkeypatch: pytest.MonkeyPatch) -> None:
    """A second version of BIP 340's protocol, which nodes know since 0.9.0."""
    monkeypatch.setitem(node_versions.FEATURE_VERSIONS, NEW, "0.9.0")
    monkeypatch.setattr(
        "tss.builders.intents.allowed_protocols",
        lambda type, batch=None: (NEW, OLD) if batch else allowed_protocols(type),
    )


def set_versions(coordinator: SimulatedCoordinator, *versions: str) -> None:
    for signer, version in zip(coordinator.signers, versions, strict=True):
        Node.objects.filter(pk=signer.node_id).update(software=version)


@pytest.mark.parametrize(
    ("versions", "protocol", "needed"),
    [
        (("0.9.0", "0.10.0", "1.0.0"), NEW, "0.9.0"),
        (("0.9.0", "0.9.0", "0.2.0"), OLD, "0.1.0"),
    ],
)
@pytest.mark.usefixtures("newer_protocol")
def test_a_request_uses_the_newest_protocol_that_all_nodes_support(
    keyed: SimulatedCoordinator, versions: tuple[str, ...], protocol: str, needed: str
) -> None:
    set_versions(keyed, *versions)
    asked = intent(keyed.request(**sign_params()))
    assert (asked.protocol, asked.min_software) == (protocol, needed)


def test_a_request_is_accepted_if_enough_nodes_have_the_minimum_version(
    keyed: SimulatedCoordinator, settings: Settings
) -> None:
    settings.QUORATE = settings.QUORATE | {"MIN_SOFTWARE": "0.2.0"}
    set_versions(keyed, "0.2.0", "0.1.0", "0.2.0")
    assert intent(keyed.request(**sign_params())).min_software == "0.2.0"


@pytest.mark.parametrize(
    ("changes", "versions", "old"),
    [
        (sign_params(), ("0.2.0", "0.1.0", ""), "Holder B (0.1.0), Holder C (unknown)"),
        # Every member has a vote.
        ({"type": "Refresh"}, ("0.2.0", "0.1.0", "0.2.0"), "Holder B (0.1.0)"),
    ],
)
def test_a_request_with_too_few_upgraded_nodes_is_refused_and_names_the_old_ones(
    keyed: SimulatedCoordinator,
    settings: Settings,
    changes: dict[str, Any],
    versions: tuple[str, ...],
    old: str,
) -> None:
    settings.QUORATE = settings.QUORATE | {"MIN_SOFTWARE": "0.2.0"}
    set_versions(keyed, *versions)
    assert request_error(keyed, **changes).message == (
        "software_too_old: This request needs node version 0.2.0 or newer. "
        f"Upgrade the nodes of these holders: {old}."
    )


def test_a_refresh_with_an_rs256_passkey_is_refused_until_all_nodes_are_upgraded(
    keyed: SimulatedCoordinator,
) -> None:
    """A node of version 0.1.0 refuses a roster that contains an RS256 passkey."""
    set_versions(keyed, "0.2.0", "0.1.0", "0.2.0")
    keyed.signers[0].new_card("passkey", Authenticator(RS256))
    assert request_error(keyed, type="Refresh").message == (
        "software_too_old: This request needs node version 0.2.0 or newer. "
        "Upgrade the nodes of these holders: Holder B (0.1.0)."
        " Alternatively, remove the RS256 passkey from its holder's card."
    )
    # The roster that has the shares is as it was, so they can sign.
    assert intent(keyed.request(**sign_params())).min_software == "0.1.0"
    set_versions(keyed, "0.2.0", "0.2.0", "0.2.0")
    assert intent(keyed.request(type="Refresh")).min_software == "0.2.0"


@pytest.mark.parametrize(("size", "needed"), [(255, "0.1.0"), (256, "0.3.0"), (1023, "0.3.0")])
def test_a_long_passkey_id_needs_nodes_that_can_read_it(keyed, size, needed):
    set_versions(keyed, "0.3.0", "0.3.0", "0.3.0")
    keyed.signers[0].new_card("passkey", Authenticator(id=b"i" * size))
    assert intent(keyed.request(type="Refresh")).min_software == needed


def test_an_old_node_is_never_sent_a_long_passkey_id(keyed):
    set_versions(keyed, "0.3.0", "0.2.0", "0.3.0")
    holder, old, new = keyed.signers
    holder.new_card("passkey", Authenticator(id=b"i" * 256))
    assert request_error(keyed, type="Refresh").message.endswith(
        "Holder B (0.2.0). Alternatively, remove the passkey whose id exceeds 255 bytes from its "
        "holder's card."
    )
    freeze = SignedFreeze(str(keyed.vault.id), holder.card, milliseconds(timezone.now()), "")
    freeze_vault(actor=keyed.actor, node=holder.row, word=freeze.signed_by(holder.sign))
    assert [len(sync_response_for(each).freezes) for each in (old, new)] == [0, 1]


@pytest.mark.core
def test_the_ed25519_cobo_scheme_needs_enough_nodes_of_version_0_2_0(keyed: SimulatedCoordinator) -> None:
    set_versions(keyed, "0.2.0", "0.1.0", "0.1.0")
    assert request_error(keyed, **sign_params("ed25519-cobo")).message.startswith(
        "software_too_old: This request needs node version 0.2.0"
    )
    set_versions(keyed, "0.2.0", "0.1.0", "0.2.0")
    assert intent(keyed.request(**sign_params("ed25519-cobo"))).min_software == "0.2.0"


def test_typed_data_needs_nodes_that_can_decode_it(keyed: SimulatedCoordinator) -> None:
    set_versions(keyed, "0.2.0", "0.1.0", "0.1.0")
    readable = SignBatch("ecdsa", "", (), (SignPayload("evm", usdc_transfer(), (0,)),))
    assert intent(keyed.request(**sign_params(batch=readable))).min_software == "0.1.0"
    hidden = SignBatch("ecdsa", "", (), (SignPayload("evm-typed", encode_document(permit()), (0,)),))
    assert request_error(keyed, **sign_params(batch=hidden)).message == (
        "software_too_old: This request needs node version 0.2.0 or newer. "
        "Upgrade the nodes of these holders: Holder B (0.1.0), Holder C (0.1.0)."
    )


def test_r35_a_policy_with_newer_features_is_refused_and_the_outdated_nodes_are_named(
    keyed: SimulatedCoordinator,
) -> None:
    set_versions(keyed, "0.2.0", "0.1.0", "0.1.0")
    asked = {"type": "PolicyChange", "target_group_id": "", "policy": {"book": BOOK.to_json()}}
    assert request_error(keyed, **asked).message == (
        "software_too_old: This request needs node version 0.2.0 or newer. "
        "Upgrade the nodes of these holders: Holder B (0.1.0), Holder C (0.1.0)."
        " Alternatively, leave the address book (`book`) out of the vault policy."
    )
    overwrite_policy(keyed, spending=[{"above": {"ETH": "1"}, "approvals": 2}])
    assert "`spending`" in request_error(keyed, **sign_params()).message
    set_versions(keyed, "0.2.0", "0.1.0", "0.2.0")
    assert intent(keyed.request(**sign_params())).min_software == "0.2.0"


TIER = [{"above": {"ETH": "10", "SOL": "10"}, "approvals": 3}]


def test_r35_a_request_is_refused_if_outdated_nodes_would_require_too_few_approvals(
    keyed: SimulatedCoordinator,
) -> None:
    hidden_fee = sign_params(batch=UNDERSTATED["priority fee"])
    set_versions(keyed, "0.3.0", "0.2.0", "0.3.0")
    overwrite_policy(keyed, spending=[{**TIER[0], "approvals": 2}])
    assert intent(keyed.request(**hidden_fee)).min_software == "0.2.0"
    overwrite_policy(keyed, spending=TIER)
    assert request_error(keyed, **hidden_fee).message == (
        "software_too_old: This request needs node version 0.3.0 or newer. "
        "Upgrade the nodes of these holders: Holder B (0.2.0)."
        " Older nodes decode this transaction incorrectly and would require too few approvals."
    )
    set_versions(keyed, "0.3.0", "0.3.0", "0.3.0")
    request = keyed.request(**hidden_fee)
    assert (intent(request).min_software, request.approvals_needed) == ("0.3.0", 3)


def test_r35_a_request_needs_the_higher_approval_count_that_an_outdated_node_expects(
    keyed: SimulatedCoordinator,
) -> None:
    overwrite_policy(keyed, spending=TIER)
    for oldest, approvals in (("0.2.0", 3), ("0.3.0", 2)):
        set_versions(keyed, "0.3.0", oldest, "0.3.0")
        request = keyed.request(**sign_params(batch=OVERSTATED["Safe 1.5.0"]))
        assert (intent(request).min_software, request.approvals_needed) == (oldest, approvals)


def test_r35_a_new_coin_lowers_the_tier_once_all_nodes_know_it(keyed: SimulatedCoordinator) -> None:
    overwrite_policy(keyed, spending=TIER)
    on_linea = sign_params(batch=call_builders.batch_of(transaction(PAYEE, value=10**18, chain=59144)))
    for oldest, needed in (("0.2.0", ("0.2.0", 3)), ("0.3.0", ("0.2.0", 3)), ("0.4.0", ("0.4.0", 2))):
        set_versions(keyed, "0.4.0", oldest, "0.4.0")
        request = keyed.request(**on_linea)
        assert (intent(request).min_software, request.approvals_needed) == needed


def test_r35_nodes_that_miss_trons_fee_for_several_signatures_are_left_out(
    keyed: SimulatedCoordinator,
) -> None:
    overwrite_policy(keyed, spending=[{"above": {"TRX": "127"}, "approvals": 3}])
    params = sign_params(batch=library_batch("tron: deposit without a memo"))
    set_versions(keyed, "0.4.0", "0.3.0", "0.4.0")
    assert "Holder B (0.3.0). Older nodes count too low a fee" in request_error(keyed, **params).message
    set_versions(keyed, "0.4.0", "0.4.0", "0.4.0")
    request = keyed.request(**params)
    assert (intent(request).min_software, request.approvals_needed) == ("0.4.0", 3)


@pytest.mark.security
def test_older_nodes_get_neither_a_large_psbt_nor_a_payment_that_they_take_for_change(keyed) -> None:
    root = intent(keyed.request(**sign_params())).expected[0].extended()
    deposit, large = (
        psbt_builders.payment(root, [Coin(10**9)], [Coin(10**9 - 500, place=place)])
        for place in ("0/9", "1/9")
    )
    large.unknown[b"\xfc"] = bytes(100_000)
    overwrite_policy(keyed, spending=[{"above": {"BTC": "1"}, "approvals": 3}])
    for psbt, reason, approvals in ((deposit, "a payment for change", 3), (large, "more than 96 KiB", 2)):
        check_rollback("0.5.0")
        params = sign_params(batch=SignBatch("ecdsa", "", (), (SignPayload("psbt", psbt.serialize()),)))
        set_versions(keyed, "0.6.0", "0.5.0", "0.5.0")
        assert reason in request_error(keyed, **params).message
        set_versions(keyed, "0.6.0", "0.6.0", "0.6.0")
        request = keyed.request(**params)
        assert (intent(request).min_software, request.approvals_needed) == ("0.6.0", approvals)
    with pytest.raises(ServiceError, match=request.pk):
        check_rollback("0.5.0")


def test_no_request_is_created_whose_approvals_an_older_coordinator_would_miscount(keyed, beside_0_3_0):
    set_versions(keyed, "0.4.0", "0.4.0", "0.4.0")
    overwrite_policy(keyed, spending=TIER)
    on_linea = sign_params(batch=call_builders.batch_of(transaction(PAYEE, value=10**18, chain=59144)))
    assert keyed.request(**on_linea).approvals_needed == 3
    overwrite_policy(keyed, spending=[{"above": {"TRX": "127"}, "approvals": 3}])
    on_tron = sign_params(batch=library_batch("tron: deposit without a memo"))
    assert "upgrade finish" in request_error(keyed, **on_tron).message


def test_the_created_event_counts_the_votes_of_the_stored_intent(keyed, beside_0_3_0, settings):
    """`MIN_SOFTWARE` raises the intent's `min_software`, on which the number of approvals depends."""
    settings.QUORATE = settings.QUORATE | {"MIN_SOFTWARE": "0.4.0"}
    set_versions(keyed, "0.4.0", "0.4.0", "0.4.0")
    overwrite_policy(keyed, spending=TIER)
    on_linea = sign_params(batch=call_builders.batch_of(transaction(PAYEE, value=10**18, chain=59144)))
    request = keyed.request(**on_linea)
    event = OutboxEvent.objects.get(type="quorate.tss_request.created")
    assert event.data["approvals"] == serialize_request(request)["approvals"]


def test_user_operations_need_nodes_that_decode_them(keyed: SimulatedCoordinator) -> None:
    params = sign_params(batch=call_builders.batch_of(call_builders.user_operation()))
    set_versions(keyed, "0.3.0", "0.2.0", "0.2.0")
    assert request_error(keyed, **params).message.endswith("Older nodes cannot decode user operations.")
    set_versions(keyed, "0.3.0", "0.2.0", "0.3.0")
    assert intent(keyed.request(**params)).min_software == "0.3.0"


@pytest.mark.core
def test_r35_a_listed_call_lowers_the_tier_and_is_an_alarm_for_approvers(keyed: SimulatedCoordinator) -> None:
    set_versions(keyed, "0.3.0", "0.3.0", "0.3.0")
    tiers = [{"above": {"ETH": "1", "USDC": "500"}, "approvals": 3}]
    params = sign_params(batch=call_builders.batch_of(call_builders.supply(receiver=PAYEE_TEXT)))
    entry = call_builders.SUPPLY_ENTRY
    calls = [entry | {"arguments": entry["arguments"] | {"onBehalfOf": "recipient"}}]
    change = {"type": "PolicyChange", "target_group_id": "", "policy": {"calls": calls}}
    assert "list Pool there, or remove this call" in request_error(keyed, **change).message
    overwrite_policy(keyed, book=call_builders.BOOK.to_json(), spending=tiers)
    assert keyed.request(**params).approvals_needed == 3
    (row,) = list_changes(load_documents(keyed.request(**change)))
    assert (row.alarm, row.before) == (True, "none")
    assert "onBehalfOf: recipient" in row.after
    overwrite_policy(keyed, calls=[calls[0] | {"payable": False, "suffix": False}])
    request = keyed.request(**params)
    assert (intent(request).min_software, request.approvals_needed) == ("0.3.0", 2)
    quorate_verify.policy_shape(json.loads(request.policy), "policy")


def test_every_protocol_has_a_minimum_node_version() -> None:
    names = {
        *SCHEMES,
        *DEALING_PROTOCOLS,
        *(name for type in REQUEST_TYPES for name in allowed_protocols(type)),
    }
    assert names <= set(node_versions.FEATURE_VERSIONS)


# By name, what 0.1.0 knew of each document that nodes judge.
KNOWN = {
    "intent": """
        api_key certificate_hash chain_code curve curves description domain eligible encryption_key epoch
        expected expires export group_id hash id import items key kind manifest_hash message min_software new
        new_policy_hash node_id nonce not_before old operators_needed organisation_id original_main
        overlap_accepted participants path policy_hash protocol replaces request_id requester retires role
        root_key scalar scheme sign signature signing_key source target threshold tweaks type v vault_id
        x_only""",
    "policy": """
        Export Import KeyGen KeyGenFromKeyGroup PolicyChange Recovery Refresh Reshare RoleChange Sign creators
        erase_grace export_approvals predecessor request_lifetime required_approvals shared_nodes v
        vault_id""",
    "manifest": """
        card credentials encryption_key epoch group_id holders index kind method node_id organisation_id
        participants role signature signing_key threshold v vault_id version""",
}


def members(value: Json, known: set[str]) -> set[str]:
    """Those within what is new come with it."""
    if isinstance(value, list):
        return set().union(*(members(each, known) for each in value))
    if not isinstance(value, dict):
        return set()
    return set(value).union(*(members(each, known) for name, each in value.items() if name in known))


def test_every_field_unknown_to_release_0_1_0_has_a_minimum_node_version() -> None:
    """R8: an older node refuses the whole document."""
    documents = {
        "intent": [wire.intent(type).to_json() for type in REQUEST_TYPES],
        "policy": [
            wire.policy(
                creators=dict.fromkeys(REQUEST_TYPES, ("admin",)),
                export_approvals=2,
                book=BOOK,
                spending=(SpendingTier({"ETH": 1}, 2),),
            ).to_json()
        ],
        "manifest": [wire.main_group().to_json()],
    }
    new = set()
    for name, words in KNOWN.items():
        known = set(words.split())
        new |= {f"{name}.{each}" for each in members(documents[name], known) - known}
    assert new == {"policy.book", "policy.spending", "policy.Erase"}
    assert new <= set(node_versions.FEATURE_VERSIONS)


@pytest.mark.paired
def test_the_old_ecdsa_protocol_is_avoided_once_a_voter_has_refused_it(keyed: SimulatedCoordinator) -> None:
    params = sign_params("ecdsa")
    set_versions(keyed, "0.4.0", "0.4.0", "0.1.0")
    first = keyed.request(**params)
    assert intent(first).protocol == "sign-ecdsa/1"
    Refusal.objects.create(request=first, node_id=keyed.signers[0].node_id, code="protocol_downgrade")
    assert intent(keyed.request(**params)).protocol == "sign-ecdsa/2"
    # The holder can still allow the old protocol, and nothing else could work here.
    set_versions(keyed, "0.4.0", "0.1.0", "0.1.0")
    assert intent(keyed.request(**params)).protocol == "sign-ecdsa/1"


def test_a_feature_is_not_blamed_for_the_version_that_the_operator_demands(keyed, settings):
    settings.QUORATE = settings.QUORATE | {"MIN_SOFTWARE": "0.6.0"}
    set_versions(keyed, "0.6.0", "0.5.0", "0.6.0")
    overwrite_policy(keyed, spending=[{"above": {"ETH": "1"}, "approvals": 3}])
    assert request_error(keyed, type="Refresh").message.endswith("holders: Holder B (0.5.0).")
