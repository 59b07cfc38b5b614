"""Tests of local rules that name their requesters, on real nodes, and of version 3 of policy.toml (R35)."""

import re
import tomllib
from pathlib import Path
from unittest.mock import patch

import pytest

from signers.checks.payments.requesters import check_signed_request
from signers.checks.rules import local_policy
from signers.checks.rules.local_policy import parse_policy
from signers.errors import NodeError
from signers.workflow.requests import request_status
from tests.chains.evm_builders import ETH, transaction_with_fee, usdc_transfer
from tests.interface.sample_rules import fill_placeholders
from tests.signers.checks.client_requests import (
    AUTO,
    CLIENT,
    FIRST,
    RULE,
    SECOND,
    client_signed_request,
    hash_of,
    replacement_request,
    unsigned_request,
)
from tests.signers.checks.local_rules import URL, rules, verdict
from tests.signers.cli.running import run_ok
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.node_records import no_rule_message, stored_record, verdict_code
from tests.signers.sign_requests import sync_until_ended
from tests.signers.world import DAY, now_ms
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import intent
from tests.wire.signed_requests import ApiClient, forwarded
from wire.policy.address_book import AddressBook, NamedToken
from wire.signing.fee_bump import build_replacement_batch

DAILY = {"requesters": ["*"], "per_day": {"ETH": "1"}}


@pytest.fixture
def vault(keyed):
    for name in "abc":
        (keyed.state(name) / "policy.toml").write_text(AUTO)
    return keyed


@pytest.mark.core
def test_r35_a_rule_with_requesters_approves_only_what_they_signed(vault):
    assert "no API client signed the request" in no_rule_message(
        vault, unsigned_request(vault, evm_batch(FIRST))
    )
    assert f"API key {ApiClient(2).key}" in no_rule_message(
        vault, client_signed_request(vault, FIRST, ApiClient(2))
    )
    assert "external_id: is required" in no_rule_message(
        vault, client_signed_request(vault, FIRST, external_id=None)
    )
    assert "had expired" in no_rule_message(vault, client_signed_request(vault, FIRST, age=DAY))
    good = client_signed_request(vault, FIRST)
    swapped = unsigned_request(vault, evm_batch(SECOND))
    swapped.signed_request = good.signed_request
    assert "sign: differs" in no_rule_message(vault, swapped)
    assert (verdict_code(vault, good), stored_record(vault, good).verdict) == ("", "auto")
    shown = re.sub(r"\n +", "", request_status.full_description(vault.store("a"), stored_record(vault, good)))
    assert f"verified     API key {CLIENT.key}, external_id inv-17" in shown
    elsewhere = unsigned_request(vault, evm_batch(SECOND), organisation_id="another")
    elsewhere.signed_request = client_signed_request(vault, SECOND).signed_request
    vault.sync("a")
    assert stored_record(vault, elsewhere).verdict == "refused"


@pytest.mark.core
def test_r35_a_rejected_request_does_not_return_as_a_copy(vault):
    first = client_signed_request(vault, FIRST)
    vault.sync("a")
    vault.nodes["a"].reject(stored_record(vault, first), "not this one")
    copy = unsigned_request(vault, evm_batch(FIRST))
    copy.signed_request = first.signed_request
    assert "already used for another intent" in no_rule_message(vault, copy)


@pytest.mark.parametrize("veto", ["reject", "withdraw"])
def test_r35_a_vetoed_payment_does_not_return_as_a_retry_of_its_client(vault, veto):
    """A coordinator that answers 500 gets the same call again, with a new timestamp and signature."""
    first = client_signed_request(vault, FIRST)
    vault.sync("a")
    getattr(vault.nodes["a"], veto)(stored_record(vault, first), "not this one")
    assert "a holder rejected the same payments" in no_rule_message(
        vault, client_signed_request(vault, FIRST)
    )
    corrected, renamed = (
        client_signed_request(vault, SECOND),
        client_signed_request(vault, FIRST, external_id="inv-18"),
    )
    vault.sync("a")
    assert (verdict_code(vault, corrected), verdict_code(vault, renamed)) == ("no_rule", "")


@pytest.mark.paired
def test_r35_an_external_id_pays_once_across_restarts_and_fees_can_rise(vault):
    first = client_signed_request(vault, FIRST)
    sync_until_ended(vault, first)
    assert first.state == SUCCEEDED
    for name in "abc":
        vault.restart(name)
    again = client_signed_request(vault, SECOND)
    sync_until_ended(vault, again)
    assert again.state != SUCCEEDED
    assert (
        f"different payments or nonces for the same `external_id`, in request {first.intent.request_id}"
        in no_rule_message(vault, again)
    )
    assert "different payments" in no_rule_message(vault, replacement_request(vault, again))
    bumped = replacement_request(vault, first)
    for request in (
        bumped,
        replacement_request(vault, bumped, call_off=True),
        client_signed_request(vault, SECOND, external_id="inv-18"),
    ):
        sync_until_ended(vault, request)
        assert request.state == SUCCEEDED


@pytest.mark.paired
def test_r35_two_payments_of_one_external_id_at_once_are_not_both_signed(vault):
    both = [client_signed_request(vault, each) for each in (FIRST, SECOND)]
    vault.sync("a")
    assert [verdict_code(vault, each) for each in both] == ["", ""]
    for each in both:
        sync_until_ended(vault, each)
    assert sorted(each.state == SUCCEEDED for each in both) == [False, True]


@pytest.mark.paired
def test_r35_a_replacement_revives_no_expired_request_that_this_node_did_not_sign(vault):
    old = client_signed_request(vault, FIRST, age=2 * DAY)
    assert "replaces an expired request" in no_rule_message(vault, replacement_request(vault, old))
    sync_until_ended(vault, client_signed_request(vault, FIRST))
    late = unsigned_request(vault, build_replacement_batch(old.intent, 10, call_off=False))
    bump = CLIENT.call(
        "/requests/1/replace",
        {"external_id": "inv-17", "rise": 10, "replaces_hash": hash_of(old.calls[0])},
        now_ms(),
    )
    late.signed_request = forwarded(*old.calls, bump)
    sync_until_ended(vault, late)
    assert late.state == SUCCEEDED


def test_made_up_signed_requests_do_not_fill_the_store(vault):
    for _ in range(3):
        request = unsigned_request(vault, evm_batch(FIRST))
        request.signed_request = "{}"
        no_rule_message(vault, request)
        request.state = "Cancelled"
        vault.store("a").database.execute("DELETE FROM requests WHERE digest = ?", (request.digest,))
    assert vault.store("a").database.rows("SELECT COUNT(*) FROM signed_requests") == [(1,)]


@pytest.mark.core
def test_a_request_without_a_verified_requester_matches_only_rules_for_any_requester():
    named = {"requesters": [CLIENT.key]}
    assert verdict(evm_batch(usdc_transfer()), named).startswith("no_rule")
    assert verdict(evm_batch(usdc_transfer()), named, {"action": "ask"}) == "ask"
    assert verdict(evm_batch(usdc_transfer()), {"requesters": [CLIENT.key, "*"]}) == "auto"
    assert not rules(named, {}).find_unreachable_rules("")
    assert (
        rules({}, named).find_unreachable_rules("").keys()
        == rules(named, named).find_unreachable_rules("").keys()
        == {1}
    )
    assert rules({"requesters": []}).find_unreachable_rules("") == {0: "`requesters` is empty"}


@pytest.mark.parametrize(
    ("entries", "named"),
    [
        ({"per_day": {"ETH": "1"}}, "rule[0].requesters: is missing"),
        ({"requesters": ["*"], "most": {"ETH": "1"}}, "rule[0].per_day: is missing"),
        ({"action": "passkey", "to": ["payroll", "*"], "most": {"ETH": "1"}}, 'rule[0].to: contains "*"'),
    ],
)
def test_version_3_refuses_rules_with_missing_safeguards_that_version_2_accepts(entries, named):
    assert rules(entries, version=2).rules[0].find_missing_safeguards()
    with pytest.raises(NodeError, match=re.escape(named)):
        rules(entries, version=7)


@pytest.mark.core
@pytest.mark.parametrize(
    ("entries", "named"),
    [
        (DAILY | {"requesters": ["payouts"]}, "rule[0].requesters[0]: must be"),
        (DAILY | {"texts_only": True}, "rule[0].texts_only: cannot be combined"),
        (DAILY | {"fee": {"eth": "0.001"}}, "rule[0].fee.eth: must be written as ETH"),
        (
            {"types": ["Refresh"], "requesters": ["*"]},
            'is allowed only in a rule whose `types` include "Sign"',
        ),
    ],
)
def test_invalid_requesters_and_texts_only_entries_are_refused(entries, named):
    with pytest.raises(NodeError, match=re.escape(named)):
        rules(entries, version=7)


@pytest.mark.core
def test_version_3_accepts_rules_that_ask_and_rules_that_pay_nothing():
    texts = {"requesters": ["*"], "texts_only": True}
    passkey = {"action": "passkey", "to": ["payroll"], "most": {"ETH": "1"}}
    assert not rules(
        texts, DAILY, passkey, {"action": "ask"}, {"types": ["Refresh"]}, version=7
    ).find_unreachable_rules("")
    assert verdict(evm_batch(b"\x19Ethereum Signed Message:\n5hello"), texts) == "auto"
    assert "anything other than plain text messages" in verdict(evm_batch(usdc_transfer()), texts)


def test_a_rule_allows_no_fee_in_a_coin_without_a_limit():
    book, rule = AddressBook((), (NamedToken("chain 5", "", "GO", 18),)), DAILY | {"per_day": {"GO": "2"}}
    wanted = local_policy.RuleInput(intent("Sign", sign=evm_batch(transaction_with_fee(ETH, chain=5))), book)
    assert not rules(rule, version=7).rules[0].limits_allow(wanted)
    assert rules(rule | {"fee": {"GO": "1"}}, version=7).rules[0].limits_allow(wanted)


def test_the_rule_in_the_file_of_join_is_valid_once_it_is_uncommented():
    text = Path(local_policy.__file__).parent.with_name("policy.example.toml").read_text()
    example = re.search(r"^# \[\[rule\]\]\n(?:#.*\n)+", text, re.M)[0]
    rule = fill_placeholders(re.sub("(?m)^# ", "", example))
    read = parse_policy(tomllib.loads(text.replace(example, rule)), URL)
    assert (read.version, read.rules[1].action) == (7, "auto")


@pytest.mark.core
def test_the_policy_command_warns_of_missing_safeguards(vault):
    def shown(text):
        (vault.state("a") / "policy.toml").write_text(text)
        return run_ok(vault.state("a"), "policy")

    assert "WARNING" not in shown(AUTO)
    assert (
        f"requested by API key {CLIENT.key}; at most 9 ETH in 24 hours; a fee of at most 0.03 ETH"
        in shown(AUTO)
    )
    assert "can request everything" in shown(AUTO.replace(CLIENT.key.upper(), "*"))
    assert "WARNING" not in shown(AUTO + 'fee = { ETH = "0.001" }\n')
    assert "WARNING: `fee` names ETHER, but" in shown(AUTO + 'fee = { ETHER = "0.001" }\n')
    assert "remove Sign from `passkey_alone`" in shown(f'passkey_alone = ["Sign"]\n{AUTO}')
    assert "WARNING" not in shown(f'passkey_alone = ["Refresh"]\n{AUTO}')
    for version in (1, 2):
        said = shown(f'version = {version}\n{RULE}action = "auto"\n')
        assert all(
            each in said for each in ("`requesters` is missing", "`per_day` is missing", "has no fee limit")
        )
    assert '`to` contains "*"' in shown(
        f'version = 2\n{RULE}action = "passkey"\nto = ["*"]\nmost = {{ ETH = "1" }}\n'
    )
    store = vault.store("a")
    store.database.execute("DELETE FROM cards")
    store.database.execute("UPDATE pins SET kind = 'service' WHERE node_id = ?", (vault.node_id("b"),))
    assert "may have only service signers in common" in shown(AUTO)


def test_an_invalid_signed_request_is_stored_again_only_if_its_problem_changes(vault):
    expired, store = client_signed_request(vault, FIRST, age=DAY), vault.store("a")
    with patch.object(store.signed_requests, "add", wraps=store.signed_requests.add) as add:
        for text, writes in ((expired.signed_request, 1), (expired.signed_request, 1), ("{}", 2)):
            check_signed_request(store, expired.intent, text, "")
            assert add.call_count == writes
            assert "is not valid for this intent" in store.signed_requests.get(expired.digest).problem
