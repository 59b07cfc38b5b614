"""Tests that a policy.toml of an older version approves no sample request without a person (R35)."""

from dataclasses import replace

import pytest

from signers.checks.rules.local_policy import LocalPolicy, parse_policy
from signers.checks.rules.rule_input import RuleInput
from signers.errors import NodeError, RefusalError
from tests.chains import call_builders as calls
from tests.chains import library_transactions as library
from tests.chains.decoders.tron_samples import tron_call
from tests.chains.evm_builders import ETH, PAYEE, USDC, abi_call, transaction, usdc_transfer
from tests.chains.library_transactions import library_batch
from tests.chains.misdecoded_transactions import OVERSTATED, UNDERSTATED
from tests.signers.checks.local_rules import ASK, URL, rules_document
from tests.signers.checks.verdict_inputs import CLIENT, POLICY, holder, outcome, request
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import intent
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedRecipient

pytestmark = pytest.mark.security

# Release 0.2.0 knows neither memos nor IBC addresses, and has a name on only one chain.
_PAYEES = [each for each in library.BOOK.payees if "/" not in each.address and each.name != "Broker"]
OLD_BOOK = AddressBook(
    (
        *(NamedRecipient(f"Payee {number}", each.chain, each.address) for number, each in enumerate(_PAYEES)),
        *calls.BOOK.payees,
    ),
    (*library.BOOK.tokens, *calls.BOOK.tokens),
)
BOOK = replace(OLD_BOOK, contracts=calls.BOOK.contracts)
NAMES = [each.name for each in (*BOOK.payees, *BOOK.contracts)]
MOST = dict.fromkeys(("SOL", "USDC", "PYUSD", "TRX", "USDT", "ATOM", "ETH", "BTC"), "20000") | {"BTC": "2"}
LISTED = {"to": NAMES, "most": MOST}
SAFEGUARDS = {"requesters": ["*"], "per_day": MOST, "fee": {"ATOM": "1"}}
MEMO, COSMOS_MEMO = library_batch("solana: deposit"), library_batch("cosmos: deposit")
# An unknown chain, the networks of release 0.3.0, and some of each kind that release 0.4.0 added.
_CHAIN_IDS = [777, 1, 10, 56, 100, 137, 8453, 42161, 43114, 59144, 5000, 11155111, 97, 31337]
_PREFIXED = abi_call("transfer(address,uint256)", int.from_bytes(b"A" + b"\2" * 20), 1)
# Every form that a decoder knows needs an example here, or in library_transactions.json.
REQUESTS = {
    **{name: library_batch(name) for name in library.MESSAGES},
    **OVERSTATED,
    **UNDERSTATED,
    **{f"coin of chain {id}": evm_batch(transaction(PAYEE, value=ETH, chain=id)) for id in _CHAIN_IDS},
    "tron: prefixed address": SignBatch(
        "ecdsa", "sha256", (BatchItem(tron_call(_PREFIXED, b"A" + b"\6" * 20), library.PATH),)
    ),
    "token": evm_batch(usdc_transfer()),
    "suffix": evm_batch(
        transaction(USDC, abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), 1) + b"\7")
    ),
    "wrap": calls.batch_of(calls.call(calls.WETH, "deposit()", value=ETH)),
    "deposit": calls.batch_of(calls.call(calls.SAVINGS, "deposit(uint256,address)", 1, calls.OWN)),
    "user operation": calls.batch_of(calls.user_operation()),
    "login": calls.batch_of(calls.login()),
}
LOCAL = "http://127.0.0.1:8000"
SAMPLES = {name: request(policy=replace(POLICY, book=BOOK), sign=batch) for name, batch in REQUESTS.items()}


def decide(batch, file, book=BOOK):
    return apply_rules(parse_policy(file, URL), RuleInput(intent("Sign", sign=batch), book))


def apply_rules(policy, facts):
    """Return the action and the delay, or None for a refusal."""
    try:
        rule = policy.rule_for(facts)
    except RefusalError:
        return None
    return rule.action, rule.delay


def test_r35_a_test_coin_has_limits_of_its_own():
    batch, limit = REQUESTS["coin of chain 11155111"], {"testETH": "2"}
    assert decide(batch, rules_document(7, SAFEGUARDS)) is None
    rule = SAFEGUARDS | {"per_day": limit, "fee": limit}
    assert decide(batch, rules_document(7, rule)) == ("auto", 0)
    assert decide(REQUESTS["coin of chain 1"], rules_document(7, rule)) is None
    assert not parse_policy(rules_document(7, rule), URL).rules[0].explain_never_matches([BOOK])


def test_only_a_demo_rule_with_bare_digests_signs_anything():
    anything, undecoded = {"bare_digests": True}, RuleInput(intent("Sign", sign=evm_batch(b"\0\1")))
    assert parse_policy(rules_document(7, anything, demo=True), LOCAL).rule_for(undecoded).action == "auto"
    for file in (rules_document(7, anything), rules_document(7, {}, demo=True)):
        with pytest.raises(NodeError, match="requesters"):
            parse_policy(file, LOCAL)


def list_unattended(file, **holder_fields):
    """Return the names of the samples that the file approves without a person on the node's own channel."""
    known = {"rules": parse_policy(file, LOCAL), "card": holder(method="passkey", **holder_fields)}
    return [name for name, each in SAMPLES.items() if outcome(each, **known) in ("auto", "passkey")]


@pytest.mark.core
@pytest.mark.parametrize("version", range(1, LocalPolicy.LATEST))
@pytest.mark.parametrize("kind", ["api", "service"])
@pytest.mark.parametrize(
    ("rule", "top"),
    [
        ({"bare_digests": True}, {}),
        (SAFEGUARDS, {}),
        (SAFEGUARDS | {"requesters": [CLIENT]}, {"allow_disjoint_quorums": True}),
        ({"requesters": ["*"], "logins": ["app.example.com"]}, {}),
        (LISTED | {"action": "passkey"}, {}),
        (LISTED | {"action": "passkey", "to": ["*"]}, {}),
        ({"action": "ask"}, {"passkey_alone": ["Sign"]}),
    ],
    ids=["anything", "limit", "API key", "logins", "passkey", "passkey for anybody", "passkey alone"],
)
def test_r35_no_outdated_file_approves_any_sample_by_itself_except_in_a_demo(version, kind, rule, top):
    assert list_unattended(rules_document(version, rule, **top), kind=kind) == []
    assert list_unattended(rules_document(version, rule, demo=True, **top), kind=kind)


def test_r35_an_outdated_file_applies_the_longest_delay_and_the_highest_threshold_of_its_sign_rules():
    other = ASK | {"types": ["Refresh"], "delay": 900, "minimum_threshold": 9}
    for version, delay, code in ((6, 60, "threshold_below_floor"), (7, 0, "ask")):
        file = rules_document(version, LISTED | ASK, ASK | {"delay": 60}, other)
        assert decide(REQUESTS["token"], file) == ("ask", delay)
        strict = parse_policy(rules_document(version, LISTED | ASK, ASK | {"minimum_threshold": 9}), URL)
        assert outcome(SAMPLES["token"], rules=strict) == code
