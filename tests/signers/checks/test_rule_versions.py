"""Tests that an upgrade never makes an unchanged policy.toml approve more without a person (R35)."""

import json
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest

from chains.decoders.ethereum import EvmTransaction
from product import ROOT
from signers.checks.rules.local_policy import BY_STRICTNESS, parse_policy
from signers.checks.rules.rule_input import RuleInput
from signers.errors import NodeError, RefusalError
from tests.campaigns.releases import RELEASES, extract
from tests.chains import call_builders as calls
from tests.chains import library_transactions as library
from tests.chains.decoders.tron_samples import tron_call
from tests.chains.evm_builders import ETH, PAYEE, USDC, abi_call, transaction, usdc_transfer
from tests.chains.library_transactions import library_batch
from tests.chains.misdecoded_transactions import OVERSTATED, UNDERSTATED
from tests.chains.safe_builders import SAFE, TO, safe_exec_call
from tests.signers.checks.local_rules import ASK, NODE, URL, rules_document
from tests.signers.cli.running import run_ok
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import intent
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken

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


def match(batch, file, book=BOOK):
    return parse_policy(file, URL).rule_for(RuleInput(intent("Sign", sign=batch), book))


def decide(batch, file, book=BOOK):
    return apply_rules(parse_policy(file, URL), RuleInput(intent("Sign", sign=batch), book))


def apply_rules(policy, request):
    """Return the action and the delay, or None for a refusal."""
    try:
        rule = policy.rule_for(request)
    except RefusalError:
        return None
    return rule.action, rule.delay


@pytest.mark.parametrize("action", ["auto", "passkey"])
@pytest.mark.parametrize(
    "name",
    [
        "solana: deposit",
        "solana: deactivate",
        "solana: Solana Pay",
        "tron: deposit",
        "cosmos: deposit",
        "cosmos: delegate",
        "amino: deposit",
        "suffix",
        "wrap",
        "deposit",
        "user operation",
    ],
)
def test_r35_memos_and_operations_match_from_version_3_on(name, action):
    rule = LISTED | SAFEGUARDS | {"action": action}
    with pytest.raises(RefusalError, match=r"rules of version 2 do not know: .* write version = 3"):
        match(REQUESTS[name], rules_document(2, rule))
    assert decide(REQUESTS[name], rules_document(2, rule, ASK)) == ("ask", 0)
    assert decide(REQUESTS[name], rules_document(2, rule, LISTED | ASK)) == ("ask", 0)
    for version in (3, 4):
        assert decide(REQUESTS[name], rules_document(version, rule)) == (action, 0)


def test_r35_older_rules_files_still_approve_the_requests_that_they_approved_before():
    for name in ("token", "coin of chain 1"):
        assert decide(REQUESTS[name], rules_document(2, LISTED)) == ("auto", 0)
    assert decide(COSMOS_MEMO, rules_document(2, {})) == ("auto", 0)
    assert decide(MEMO, rules_document(1, {})) == ("auto", 0)


def test_r35_older_rules_without_limits_do_not_match_newly_decoded_forms():
    assert decide(MEMO, rules_document(2, {})) is None
    # Release 0.2.0 saw a DELEGATECALL in this batch.
    assert decide(REQUESTS["Safe 1.5.0"], rules_document(1, {})) is None
    assert decide(REQUESTS["Safe 1.5.0"], rules_document(1, {"bare_digests": True})) == ("auto", 0)


@pytest.mark.parametrize(
    ("first", "expected"),
    [
        (ASK, ("ask", 0)),
        (NODE, ("node", 0)),
        ({"delay": 60}, ("auto", 60)),
        ({"action": "passkey"}, ("passkey", 0)),
    ],
)
def test_r35_a_request_never_falls_to_a_more_permissive_rule(first, expected):
    file = rules_document(2, LISTED | first, {})
    assert decide(COSMOS_MEMO, file) == expected
    # The first rule matched a payment from an unlisted Safe in release 0.2.0, and no longer does.
    assert decide(evm_batch(transaction(SAFE, safe_exec_call(TO, b"", value=ETH))), file) == expected


def test_r35_the_rule_that_matched_before_keeps_its_delay_and_threshold():
    expensive = evm_batch(replace(EvmTransaction.parse(usdc_transfer()), gas_price=10**13).encode())
    assert decide(expensive, rules_document(2, LISTED | {"delay": 60}, {})) == ("auto", 60)
    with pytest.raises(RefusalError, match="minimum_threshold = 9"):
        match(MEMO, rules_document(2, LISTED, ASK | {"minimum_threshold": 9}))


def test_r35_passkey_alone_does_not_extend_version_2_recipient_rules_to_memos():
    alone = {"passkey_alone": ["Sign"]}
    assert decide(MEMO, rules_document(2, LISTED | ASK, **alone)) == ("node", 0)
    assert decide(MEMO, rules_document(2, LISTED | ASK, NODE, **alone)) == ("node", 0)
    assert decide(MEMO, rules_document(2, ASK, **alone)) == ("ask", 0)
    assert decide(MEMO, rules_document(3, LISTED | ASK, **alone)) == ("ask", 0)


def test_r35_calls_and_logins_keep_working_in_version_2():
    rule = LISTED | {"calls": [calls.SUPPLY_ENTRY]}
    supply = calls.encode(calls.SUPPLY, calls.USDC_TEXT, 10**6, calls.ACCOUNT, 0)
    by_account = calls.user_operation(calls.execute(calls.POOL, 0, supply))
    for contents in ([calls.supply()], [calls.supply(), usdc_transfer(1)], [by_account]):
        assert decide(calls.batch_of(*contents), rules_document(2, rule)) == ("auto", 0)
    assert decide(REQUESTS["login"], rules_document(2, {"logins": ["app.example.com"]})) == ("auto", 0)
    assert decide(MEMO, rules_document(2, rule)) is None


@pytest.mark.parametrize("action", ["auto", "passkey"])
@pytest.mark.parametrize(
    "name",
    [
        "solana kit: deposit",
        "solana kit: stake",
        "solana kit: deactivate",
        "solana kit: withdraw to a recipient",
        "tron: prefixed address",
    ],
)
def test_r35_the_forms_of_release_0_4_0_match_from_version_4_on(name, action):
    rule = LISTED | SAFEGUARDS | {"action": action}
    with pytest.raises(RefusalError, match="write version = 4"):
        match(REQUESTS[name], rules_document(3, rule))
    assert decide(REQUESTS[name], rules_document(3, rule, ASK)) == ("ask", 0)
    assert decide(REQUESTS[name], rules_document(4, rule)) == (action, 0)


def test_r35_a_new_coin_matches_from_version_4_on_unless_the_address_book_names_it():
    book = replace(BOOK, tokens=(*BOOK.tokens, NamedToken("chain 59144", "", "ETH", 18)))
    batch = REQUESTS["coin of chain 59144"]
    assert [decide(batch, rules_document(each, SAFEGUARDS)) for each in (2, 3, 4)] == [
        None,
        None,
        ("auto", 0),
    ]
    assert [decide(batch, rules_document(each, SAFEGUARDS), book) for each in (2, 3)] == [("auto", 0)] * 2


def test_r35_a_test_coin_has_limits_of_its_own():
    batch, limit = REQUESTS["coin of chain 11155111"], {"testETH": "2"}
    assert decide(batch, rules_document(4, SAFEGUARDS)) is None
    rule = SAFEGUARDS | {"per_day": limit, "fee": limit}
    assert [decide(batch, rules_document(each, rule)) for each in (3, 4)] == [None, ("auto", 0)]
    assert decide(REQUESTS["coin of chain 1"], rules_document(4, rule)) is None
    assert not parse_policy(rules_document(4, rule), URL).rules[0].explain_never_matches([BOOK])


@pytest.mark.parametrize(("version", "delay"), [(2, 60), (3, 60), (4, 0)])
def test_r35_a_higher_count_does_not_drop_a_request_to_a_more_permissive_rule(version, delay):
    # Only with the fee for several signatures does this payment of 125 TRX exceed the first rule.
    file = rules_document(version, SAFEGUARDS | {"most": {"TRX": "127"}, "delay": 60}, SAFEGUARDS)
    assert decide(REQUESTS["tron: deposit without a memo"], file) == ("auto", delay)
    # Only with an earlier payment on Linea does this payment exceed the first rule.
    file = rules_document(version, SAFEGUARDS | {"per_day": {"ETH": "2"}, "delay": 60}, SAFEGUARDS)
    earlier, asked = (intent("Sign", sign=REQUESTS[f"coin of chain {id}"]) for id in (59144, 1))
    request = RuleInput(asked, BOOK, spent=RuleInput(earlier, BOOK).payments)
    assert parse_policy(file, URL).rule_for(request).delay == delay


def test_only_a_demo_rule_with_bare_digests_signs_anything_in_version_4():
    anything, undecoded = {"bare_digests": True}, RuleInput(intent("Sign", sign=evm_batch(b"\0\1")))
    local = "http://127.0.0.1:8000"
    assert parse_policy(rules_document(4, anything, demo=True), local).rule_for(undecoded).action == "auto"
    for file in (
        rules_document(4, anything),
        rules_document(4, {}, demo=True),
        rules_document(3, anything, demo=True),
    ):
        with pytest.raises(NodeError, match="requesters"):
            parse_policy(file, local)


@pytest.mark.parametrize(("version", "notes"), [(2, 2), (3, 1), (4, 0)])
def test_the_policy_command_says_what_an_older_file_does_not_sign(world, version, notes):
    folder = world.state("a")
    rule = 'types = ["Sign"]\nvaults = ["*"]\nrequesters = ["*"]\nper_day = { ETH = "1" }\naction = "auto"\n'
    (folder / "policy.toml").write_text(f"version = {version}\n[[rule]]\n{rule}")
    shown = run_ok(folder, "policy")
    assert shown.count(f"NOTE: With version = {version}") == notes
    assert ("payments with a memo" in shown) == (version == 2)


def list_variants(batch, random):
    """Yield the batch, and copies with one changed byte, which a decoder may have learned to accept."""
    yield batch
    for item in batch.items if not batch.payloads else ():
        for position in random.sample(range(len(item.message)), 6):
            message = bytearray(item.message)
            message[position] = random.choice((0, 1, 0x41, message[position] ^ 1))
            yield replace(batch, items=(replace(item, message=bytes(message)),))


def released_actions(release, folder, files, book, batches):
    """Return for each batch what each file decides in the release's own code."""
    archive = ("git", "archive", "--output", str(folder / "tree.tar"), RELEASES[release])
    if subprocess.run(archive, cwd=ROOT, capture_output=True, check=False).returncode:
        pytest.skip(f"this checkout does not have the history of release {release}")
    extract(folder / "tree.tar", folder / "tree")
    intents = [intent("Sign", sign=batch).encode().decode() for batch in batches]
    printed = subprocess.run(
        (sys.executable, "-c", (Path(__file__).parents[1] / "released_rules.py").read_text()),
        input=json.dumps({"release": release, "files": files, "book": book.to_json(), "intents": intents}),
        cwd=folder / "tree",
        stdout=subprocess.PIPE,
        text=True,
        check=True,
    )
    return json.loads(printed.stdout)


_STRICTER_FIRST = (ASK, NODE, {"delay": 60}, {"action": "passkey"})
OLD_FILES = [
    rules_document(1, {}),
    rules_document(2, {}),
    rules_document(2, {"most": MOST}),
    rules_document(2, LISTED),
    rules_document(2, LISTED | {"action": "passkey"}),
    *(rules_document(2, LISTED | first, {}) for first in _STRICTER_FIRST),
]
FILES_OF_VERSION_3 = [
    rules_document(3, SAFEGUARDS),
    rules_document(3, LISTED | SAFEGUARDS),
    *(rules_document(3, LISTED | first, SAFEGUARDS) for first in (ASK, {"action": "passkey"})),
]


@pytest.mark.released
@pytest.mark.parametrize(
    ("release", "files", "book"),
    [("0.2.0", OLD_FILES, OLD_BOOK), ("0.3.0", OLD_FILES + FILES_OF_VERSION_3, BOOK)],
    ids=["0.2.0", "0.3.0"],
)
def test_r35_no_rules_file_approves_more_than_it_did_in_an_earlier_release(release, files, book, tmp_path):
    """If this fails after a change of a decoder, set `since` in the effects of the new form."""
    random = Random(1)
    cases = [(name, each) for name, batch in REQUESTS.items() for each in list_variants(batch, random)]
    released = released_actions(release, tmp_path, files, book, [batch for _, batch in cases])
    policies = [parse_policy(file, URL) for file in files]
    wider, automatic = [], 0
    for (name, batch), actions in zip(cases, released, strict=True):
        request = RuleInput(intent("Sign", sign=batch), book)
        for position, (policy, before) in enumerate(zip(policies, actions, strict=True)):
            now = apply_rules(policy, request)
            if now is None or now[0] in ("ask", "node"):
                continue
            automatic += 1
            if (
                not before
                or BY_STRICTNESS.index(now[0]) < BY_STRICTNESS.index(before[0])
                or now[1] < before[1]
            ):
                wider.append((name, position, before, now))
    assert automatic > len(cases)
    assert wider == []
