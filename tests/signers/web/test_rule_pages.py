"""The form for spending limits: what it saves, what it keeps, and what it refuses (R34)."""

import re
import tomllib
from dataclasses import replace
from html import unescape
from urllib.parse import urlencode

import pytest

from chains.addresses import evm_checksum_address
from product import ROOT
from signers.checks.rules.rule_advice import list_rule_warnings
from signers.errors import NodeError
from signers.web.rule_form import fill_form, read_rule
from signers.workflow.rule_file import RuleFile
from tests.chains.evm_builders import PAYEE, PAYEE_TEXT, transaction
from tests.signers.checks.local_rules import rules
from tests.signers.holder_actions import change_policy
from tests.signers.node_records import own_decision
from tests.signers.sign_requests import evm_batch, pay, sign
from tests.signers.web.page_client import LIMIT, buttons, hidden_fields, holder, words
from tests.signers.world import VAULT
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken

__all__ = ["holder"]

EXAMPLE = (ROOT / "signers/checks/policy.example.toml").read_text("utf-8")
SIGN = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\n'


@pytest.fixture(autouse=True)
def file(keyed):
    keyed.nodes["a"].policy_path.write_bytes(EXAMPLE.encode())
    return keyed.nodes["a"].policy_path


def review(holder, **changes):
    return holder.post("/rules/review", **{"token": holder.token} | LIMIT | changes)[1]


def save(holder, page):
    return holder.post("/rules/save", **hidden_fields(page, "save"))[0].status


def open_change(holder):
    """Press Change, and return the fields that a browser would send."""
    page = holder.post("/rules/change", **holder.hidden("/rules", "change"))[1]
    patterns = (
        r'name="(\w+)" value="([^"]*)"',
        r'name="(\w+)" (checked)',
        r'<textarea name="(\w+)">([^<]*)',
        r'(?s)<select name="(\w+)">(?:(?!</select).)*?value="([^"]*)" selected',
    )
    return {name: unescape(value) for each in patterns for name, value in re.findall(each, page)}


def row(number, asset, **more):
    return {
        f"{name}_{number}": value for name, value in dict(asset=asset, most="1", per_day="2", **more).items()
    }


def test_a_reviewed_limit_approves_only_payments_within_it(keyed, holder, file):
    earlier, page = pay(keyed, 1, 0), review(holder)
    for text in (
        "without asking you",
        "at most 2.5 ETH per request",
        "4 ETH in 24",
        "0.03 ETH",
        "compromised",
    ):
        assert text in page
    assert file.read_text() == EXAMPLE
    assert "no automatic rule" in holder.get(f"/request/{earlier.digest}")[1]
    assert save(holder, page) == 303
    assert [own_decision(keyed, pay(keyed, amount, amount)) for amount in (2, 3)] == ["approve", ""]
    assert "Rule 2 matches now" in holder.get(f"/request/{earlier.digest}")[1]
    assert "you already have this rule" in review(holder)


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"most_0": "0.5"}, "the highest limit is 0.5 ETH"),
        ({"fee_0": "0.000000001"}, "Rule 2 does not allow a fee of up to"),
        ({"any_requester": "", "requesters": "ab" * 32}, "from its requester"),
    ],
)
def test_a_waiting_payment_says_why_the_rule_did_not_match(keyed, holder, changes, reason):
    save(holder, review(holder, **changes))
    assert reason in holder.get(f"/request/{pay(keyed, 1, 0).digest}")[1]


@pytest.mark.parametrize(
    "text",
    [
        EXAMPLE,
        "\ufeff" + EXAMPLE.replace("\n", "\r\n"),
        "version = 7\n",
        EXAMPLE.replace("[[rule]]", " [[ 'rule' ]] # x"),
    ],
    ids=["example", "Notepad", "no rules", "other headers"],
)
def test_adding_changing_and_removing_a_rule_keeps_every_other_byte(keyed, holder, file, text):
    file.write_bytes(text.encode())
    save(holder, review(holder))
    form = holder.post("/rules/change", **holder.hidden("/rules", "change"))[1]
    assert 'name="most_0" value="2.5"' in form
    assert save(holder, review(holder, **hidden_fields(form), most_0="3")) == 303
    (rule,) = (each for each in keyed.nodes["a"].policy().rules if each.most)
    assert "at most 3 ETH per request" in rule.description
    assert save(holder, holder.post("/rules/review", **holder.hidden("/rules", "review"))[1]) == 303
    assert file.read_bytes() == text.encode()


def test_a_holder_who_did_not_vote_on_the_address_book_can_use_its_names(keyed, holder):
    book = AddressBook((NamedRecipient("Acme", "chain 1", PAYEE_TEXT),))
    keyed.approve(change_policy(keyed, book=book), "b", "c")
    keyed.announce("a")
    assert save(holder, review(holder, any_recipient="", to="Acme", action="passkey")) == 303


def test_a_new_rule_keeps_the_restrictions_of_hand_written_rules(keyed, holder, file):
    general = 'paths = ["m/44"]\ndelay = 60\nminimum_threshold = 3\nbare_digests = true\naction = "ask"'
    file.write_text(f'version = 7\n{SIGN}to = ["exchange"]\naction = "node"\n{SIGN}{general}')
    save(holder, review(holder))
    _, rule, _ = keyed.nodes["a"].policy().rules
    assert (rule.action, rule.paths, rule.delay, rule.minimum_threshold) == ("auto", ((44,),), 60, 3)
    assert not rule.bare_digests


@pytest.mark.core
def test_a_rule_with_a_comment_from_an_editor_is_no_longer_changed(holder, file):
    save(holder, review(holder))
    form = holder.hidden("/rules", "review")
    file.write_text(file.read_text().replace('to = ["*"]', 'to = ["*"]  # Agreed in May.'))
    assert buttons(holder.get("/rules")[1]) == []
    assert "the data has changed" in holder.post("/rules/review", **form)[1]


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"most_0": "1,250"}, "ambiguous"),
        ({"per_day_0": ""}, "must be a number"),
        ({"most_1": "1"}, "asset 2"),
        ({"asset_1": "ETH"}, "listed twice"),
        ({"asset_0": "", "most_0": "", "per_day_0": ""}, "fees count too"),
        ({"to": "Acme"}, "either list the recipients"),
        ({"any_requester": ""}, "either list the requesters"),
        ({"any_recipient": "", "to": "Acme"}, "no recipient named Acme"),
        ({"hours": '08:00-18:00"\ndemo = true'}, '"Hours" must be a time range'),
        ({"action": "passkey"}, "list the recipients"),
        ({"action": "node"}, "choose how"),
        ({"vault": "*"}, "no trust anchor"),
    ],
)
def test_wrong_input_is_refused(holder, changes, error):
    assert error in words(review(holder, **changes)).partition("Nothing is saved")[2][:250]


def test_neither_a_link_nor_another_site_can_fill_in_or_save_a_rule(holder, file):
    form = hidden_fields(review(holder), "save")
    for path in ("form", "review", "save"):
        assert holder.get(f"/rules/{path}?{urlencode(form)}")[0].status == 400
    assert holder.post("/rules/save", {"Origin": "http://localhost:8700"}, **form)[0].status == 403
    assert holder.post("/rules/save", **form | {"token": ""})[0].status == 403
    assert holder.post("/rules/save", **form | {"most_0": "3"})[0].status == 409
    assert file.read_text() == EXAMPLE
    file.write_text(EXAMPLE + "# An edit after the review.\n")
    assert holder.post("/rules/save", **form)[0].status == 409


@pytest.mark.core
def test_a_name_stays_text_and_a_file_of_another_layout_is_refused(file):
    name = 'Zoë "Z", \U00020bb7'
    book = AddressBook((NamedRecipient(name, "chain 1", PAYEE_TEXT),))
    rule = read_rule(
        LIMIT | {"any_recipient": "", "to": name, "fill_gaps": "on", "hours": "08:00-09:00"}, book
    )
    assert read_rule(fill_form(rule), book) == rule
    assert RuleFile(file, "").draft(0, rule, replaces=False)[1].rules[0].to == (name,)
    file.write_text('version = 7\nrule = [{types = ["Sign"], vaults = ["*"], action = "ask"}]')
    with pytest.raises(NodeError, match="use an editor"):
        RuleFile(file, "").draft(0, rule, replaces=False)


def test_a_rule_that_protects_one_key_still_decides_first(keyed, holder, file):
    file.write_text(f'version = 7\n{SIGN}paths = ["m/7"]\naction = "node"\n{SIGN}action = "ask"')
    page = review(holder)
    assert "only from the keys m/7" in page
    save(holder, page)
    assert [each.action for each in keyed.nodes["a"].policy().rules] == ["node", "auto", "ask"]


@pytest.mark.core
def test_no_rule_is_added_below_hand_written_limits(holder, file):
    file.write_text(f'version = 7\n{SIGN}hours = "08:00-18:00"\naction = "ask"')
    assert "which a new rule would undo" in review(holder)


def test_a_second_limit_says_that_it_does_not_lower_the_first(holder):
    page = review(holder)
    assert "does not lower" not in page
    save(holder, page)
    assert "does not lower" in review(holder, most_0="1", per_day_0="1")


@pytest.mark.paired
def test_a_used_up_limit_promises_no_further_check(keyed, holder):
    save(holder, review(holder))
    sign(keyed, pay(keyed, 2, 0), "b")
    page = holder.get(f"/request/{pay(keyed, 2, 1).digest}")[1]
    assert (
        "Rule 2 has too little of its daily limit left: it allows this request only up to 4 ETH in 24" in page
    )


def test_hours_that_end_when_they_start_are_described_as_all_day(holder):
    assert ["all day" in review(holder, hours=f"08:00-{end}:00") for end in ("08", "18")] == [True, False]


def test_a_rule_without_vaults_is_described_as_turned_off(holder):
    assert "Import private key, Export private key: Turned off" in holder.get("/rules")[1]


@pytest.mark.core
def test_a_missing_address_book_is_named_as_a_possible_cause(holder, monkeypatch):
    assert "not received" not in review(holder, any_recipient="", to="Acme")
    monkeypatch.setattr("signers.web.rule_pages.find_address_book", lambda *_: None)
    assert "not received" in review(holder, any_recipient="", to="Acme")


@pytest.mark.parametrize("version", [4, 7])
def test_the_form_keeps_the_files_version_and_says_what_gap_fillers_can_cost(keyed, holder, file, version):
    file.write_text(EXAMPLE.replace("version = 7", f"version = {version}"))
    reviewed = review(holder, fill_gaps="on")
    assert save(holder, reviewed) == 303
    assert keyed.nodes["a"].policy().version == version
    for page in (reviewed, holder.get("/rules")[1]):
        assert ("is outdated" in page, "at most 0.3 ETH of fees" in page) == (version == 4, True)


@pytest.mark.core
def test_the_form_offers_the_approved_assets_and_saves_only_a_rule_that_can_pay(keyed, holder, file):
    chain = "chain 11155111"
    book = AddressBook(
        (NamedRecipient("Acme", chain, PAYEE_TEXT),), (NamedToken(chain, PAYEE_TEXT, "TOK", 6),)
    )
    change = change_policy(keyed, book=book)
    keyed.sync("a")
    assert "TOK on" not in holder.get("/rules/form")[1]
    keyed.approve(change, "b", "c")
    keyed.announce("a")
    assert "No asset TOK on Sepolia testETH on Sepolia and" in words(holder.get("/rules/form")[1])
    keyed.ask.policy = change.new_policy
    acme = {"any_recipient": "", "to": "Acme"}
    for changes, error in (
        (acme, "no listed recipient is on a network"),
        (row(0, "testETH"), "testETH has no default fee limit"),
        (row(0, "testETH", fee="0"), "highest fee above 0"),
        (row(1, "TOK"), "the coin of Sepolia needs a limit"),
        (row(1, "TOK", fees_per_day="1"), "pays no fees"),
        ({"most_0": "0"}, "must be above 0"),
        ({"fees_per_day_0": "1"}, "tick the box for gap"),
        (row(1, "BNB", fees_per_day="1") | {"fill_gaps": "on"}, "every coin"),
    ):
        assert error in review(holder, **changes).partition("Nothing is saved")[2][:250]
    limit = acme | row(0, "testETH", fee="0.1")
    page = review(holder, **limit)
    assert "covers testETH on Sepolia, Holesky" in page
    save(holder, page)
    holder.post(f"/policy/{VAULT}", **holder.hidden(f"/policy/{VAULT}"))
    request = keyed.ask.sign(evm_batch(transaction(PAYEE, value=1, chain=11155111)))
    keyed.sync("a")
    assert own_decision(keyed, request) == "approve"


def test_changing_a_large_rule_changes_nothing_else(holder, file, monkeypatch):
    names = [f"Получатель платежей {number:04}" for number in range(1500)]
    addresses = [evm_checksum_address(number.to_bytes(20)) for number in range(1500)]
    book = AddressBook(
        tuple(
            NamedRecipient(name, "chain 1", address) for name, address in zip(names, addresses, strict=True)
        ),
        tuple(NamedToken("chain 1", addresses[number], f"T{number}", 6) for number in range(1, 41)),
    )
    monkeypatch.setattr("signers.web.rule_pages.find_address_book", lambda *_: book)
    limit = {"any_recipient": "", "fill_gaps": "on", "fees_per_day_0": "0.05"}
    for number in range(1, 41):
        limit |= row(number, f"T{number}")
    assert "list fewer recipients" in review(holder, **limit, to="\r\n".join(names))
    assert save(holder, review(holder, **limit, to="\r\n".join(names[:1000]))) == 303
    file.write_bytes(
        file.read_bytes().replace(b"\nfill_gaps", b"\nbare_digests = true\ndelay = 9\nfill_gaps")
    )
    expected = tomllib.loads(file.read_text("utf-8"))
    assert (len(expected["rule"][1]["most"]), expected["rule"][1]["fees_per_day"]) == (41, {"ETH": "0.05"})
    for entry in ("most", "fees_per_day"):
        form = open_change(holder) | {f"{entry}_0": "3"}
        assert save(holder, holder.post("/rules/review", **form)[1]) == 303
        expected["rule"][1][entry]["ETH"] = "3"
        assert tomllib.loads(file.read_text("utf-8")) == expected


def test_an_edited_rule_can_be_removed_and_is_changed_only_if_the_form_shows_all_of_it(holder, file):
    file.write_text("version = 7\n")
    save(holder, review(holder, fill_gaps="on"))
    text = file.read_text()
    for old, new, can_change in (
        ('"auto"\n', '"auto"\r\n', True),
        ('{"ETH" = "4"}', "{ ETH = '4' }", True),
        ('to = ["*"]', '  to   = [\n  "No. #1",\n]', True),
        ('"Sign"', '"Sign", "Refresh"', False),
        ("vaults = [", 'vaults = ["*", ', False),
        (LIMIT["vault"], "*", False),
        ('"auto"', '"ask"', False),
        ('to = ["*"]', 'to = ["*", "Paymaster"]', False),
        ('to = ["*"]', "", False),
        ("fill_gaps", "fees_per_day = {}\nfill_gaps", False),
    ):
        file.write_bytes((text.replace(old, new) + "# The end.").encode())
        assert buttons(holder.get("/rules")[1]) == ["Remove", *["Change"] * can_change], new
        form = holder.hidden("/rules", "review")
        assert ("Save the rule" in review(holder, rule=form["rule"])) == can_change
        save(holder, holder.post("/rules/review", **form)[1])
        assert file.read_text() == "version = 7\n# The end."
    file.write_text(text.replace("most = {", 'most = {GONE = "7", '))
    assert {("asset_0", "GONE"), ("most_0", "7")} <= open_change(holder).items()


@pytest.mark.core
def test_a_holder_of_two_vaults_chooses_the_vault_before_its_assets(keyed, holder, monkeypatch):
    (own,) = keyed.store("a").anchors.all()
    other = replace(own, anchor=replace(own.anchor, vault_id="0"))
    monkeypatch.setattr(keyed.store("a").anchors, "all", lambda: [other, own])
    assert buttons(holder.get("/rules/form")[1]) == ["Continue"]
    page = holder.post("/rules/form", token=holder.token, vault=LIMIT["vault"])[1]
    assert hidden_fields(page, "review")["vault"] == LIMIT["vault"]


def test_a_new_rule_cannot_undo_a_restriction_that_an_editor_added_to_the_pages_rule(holder, file):
    file.write_text("version = 7\n")
    assert save(holder, review(holder)) == 303
    file.write_text(file.read_text().replace("action =", "delay = 60\naction ="))
    assert "which a new rule would undo" in review(holder, most_0="3")


def test_a_fee_limit_in_an_unknown_coin_gets_a_warning():
    (rule,) = rules({"action": "ask", "fee": {"ETH": "1", "EHT": "1"}}).rules
    (warning,) = list_rule_warnings(rule, [AddressBook()])
    assert warning.startswith("`fee` names EHT")


def test_r42_the_form_sets_a_rule_for_payments_that_people_approve(holder, keyed):
    assert "must be a whole number" in review(holder, outside_approvals="two")
    assert "needs action" in unescape(review(holder, outside_approvals="2", action="passkey"))
    page = review(holder, outside_approvals=" 2 ")
    assert "2 of the Main holders have approved (and at least their threshold), with their own daily" in page
    assert save(holder, page) == 303
    assert [rule.outside_approvals for rule in keyed.nodes["a"].policy().rules if rule.per_day] == [2]
    assert open_change(holder)["outside_approvals"] == "2"
