"""What a node's page says about outside approvals, to a Main holder and to a server's holder (R42)."""

from contextlib import closing
from types import SimpleNamespace

import pytest

from tests.signers.web.page_client import LIMIT, Browser, buttons, words
from tests.signers.world import ASK_POLICY
from tests.tss.paying_servers import (
    add_person,
    change,
    company,
    listing,
    member,
    pay,
    read_policy,
    write_rules,
)

__all__ = ["company"]
pytestmark = pytest.mark.paired


def open_page(company, name):
    browser = Browser(SimpleNamespace(nodes={"a": company.nodes[name]}))
    browser.token = browser.open()
    return closing(browser)


def test_a_main_holder_learns_that_no_rule_can_approve_from_outside(company):
    request = pay(company, 50)
    with open_page(company, "Alice") as alice:
        page = alice.get(f"/request/{request.digest}")[1]
    assert "Approve" in buttons(page)
    assert "No rule can give such an approval for you" in words(page)


def test_the_rules_and_the_form_name_the_approvers_whom_a_rule_does_not_count_yet(company):
    add_person(company, "Dana")
    change(company, "PolicyChange", policy={"approvers": listing("Olga", "Dana")})
    warning = "this rule does not count Dana until you have checked the policy"
    form = LIMIT | {"vault": str(company.vault.pk), "outside_approvals": "2"}
    named = form | {"to": "payroll", "any_recipient": ""}
    with open_page(company, "East") as east:
        assert words(east.get("/rules")[1]).count(warning) == 1
        write_rules(company, ASK_POLICY, "East")

        def is_warned(fields):
            page = east.post("/rules/review", token=east.token, **fields)[1]
            assert "Save the rule" in buttons(page)
            return warning in words(page)

        assert (is_warned(named), is_warned(form)) == (True, False)
        read_policy(company, "East")
        assert not is_warned(named)


def test_a_holder_stops_counting_an_approver_on_the_policy_page_and_counts_them_again(company):
    path, pins, olga = f"/policy/{company.vault.pk}", company.nodes["East"].store.pins, str(member("Olga").pk)
    with open_page(company, "East") as east:

        def press(**fields):
            east.post(f"/approver/{company.vault.pk}", **east.hidden(path) | {"approver": olga} | fields)
            return words(east.get(path)[1])

        assert "Stop counting Olga" in words(east.get(path)[1])
        assert ["Count Olga again" in press() for _ in range(2)] == [True, True]
        assert pins.removed() == {olga}
        assert "Count Olga again" in press(again="yes")
        assert "Stop counting Olga" in press(again="yes", confirmed="yes")
        assert not pins.removed()
