"""The form for spending limits: what it saves, what it keeps, and what it refuses (R34)."""

from urllib.parse import urlencode

import pytest

from product import ROOT
from signers.errors import NodeError
from signers.web.rule_file import RuleFile
from signers.web.rule_form import fill_form, read_rule
from tests.chains.evm_builders import PAYEE_TEXT
from tests.signers.holder_actions import change_policy
from tests.signers.node_records import own_decision
from tests.signers.sign_requests import pay, sign
from tests.signers.web.page_client import LIMIT, buttons, hidden_fields, holder, words
from wire.policy.address_book import AddressBook, NamedRecipient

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
        "version = 2\n",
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
    file.write_text(f'version = 4\n{SIGN}to = ["exchange"]\naction = "node"\n{SIGN}{general}')
    save(holder, review(holder))
    _, rule, _ = keyed.nodes["a"].policy().rules
    assert (rule.action, rule.paths, rule.delay, rule.minimum_threshold) == ("auto", ((44,),), 60, 3)
    assert not rule.bare_digests


def test_a_rule_with_a_comment_from_an_editor_is_no_longer_changed(holder, file):
    save(holder, review(holder))
    form = holder.hidden("/rules", "review")
    file.write_text(file.read_text().replace('to = ["*"]', 'to = ["*"]  # Agreed in May.'))
    assert buttons(holder.get("/rules")[1]) == []
    assert "page_too_old" in holder.post("/rules/review", **form)[1]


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
        ({"hours": '08:00-18:00"\ndemo = true'}, "hours"),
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
    assert holder.post("/rules/save", **form | {"most_0": "3"})[0].status == 400
    assert file.read_text() == EXAMPLE
    file.write_text(EXAMPLE + "# An edit after the review.\n")
    assert holder.post("/rules/save", **form)[0].status == 400


def test_a_name_stays_text_and_a_file_of_another_layout_is_refused(file):
    name = 'Zoë "Z", \U00020bb7'
    book = AddressBook((NamedRecipient(name, "chain 1", PAYEE_TEXT),))
    rule = read_rule(
        LIMIT | {"any_recipient": "", "to": name, "fill_gaps": "on", "hours": "08:00-09:00"}, book
    )
    assert read_rule(fill_form(rule), book) == rule
    assert RuleFile(file, "").draft(0, rule, replaces=False)[1].rules[0].to == (name,)
    file.write_text('version = 4\nrule = [{types = ["Sign"], vaults = ["*"], action = "ask"}]')
    with pytest.raises(NodeError, match="use an editor"):
        RuleFile(file, "").draft(0, rule, replaces=False)


def test_a_rule_that_protects_one_key_still_decides_first(keyed, holder, file):
    file.write_text(f'version = 4\n{SIGN}paths = ["m/7"]\naction = "node"\n{SIGN}action = "ask"')
    page = review(holder)
    assert "only from the keys m/7" in page
    save(holder, page)
    assert [each.action for each in keyed.nodes["a"].policy().rules] == ["node", "auto", "ask"]


def test_no_rule_is_added_below_hand_written_limits(holder, file):
    file.write_text(f'version = 4\n{SIGN}hours = "08:00-18:00"\naction = "ask"')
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
        "Rule 2 is used up or not in force now: it allows this request only up to 4 ETH in 24 hours." in page
    )


def test_hours_that_end_when_they_start_are_described_as_all_day(holder):
    assert ["all day" in review(holder, hours=f"08:00-{end}:00") for end in ("08", "18")] == [True, False]


def test_a_rule_without_vaults_is_described_as_turned_off(holder):
    assert "Import, Export: Turned off" in holder.get("/rules")[1]


def test_a_missing_address_book_is_named_as_a_possible_cause(holder, monkeypatch):
    assert "not received" not in review(holder, any_recipient="", to="Acme")
    monkeypatch.setattr("signers.web.rule_pages.find_address_book", lambda *_: None)
    assert "not received" in review(holder, any_recipient="", to="Acme")


@pytest.mark.parametrize("version", [4, 6])
def test_the_form_keeps_the_files_version_and_says_what_gap_fillers_can_cost(keyed, holder, file, version):
    file.write_text(EXAMPLE.replace("version = 6", f"version = {version}"))
    reviewed = review(holder, fill_gaps="on")
    assert save(holder, reviewed) == 303
    assert keyed.nodes["a"].policy().version == version
    for page in (reviewed, holder.get("/rules")[1]):
        assert ("can spend all of" in page, "at most 0.3 ETH of fees" in page) == (version == 4, version == 6)
