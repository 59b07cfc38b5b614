"""Prints what the rules of a released version do with requests. It runs in that version's tree.

The input on stdin and the output are JSON: see `released_actions` in test_rule_versions.py.
"""

import json
import sys

from wire.intent import Intent

from signers.errors import NodeError

given = json.load(sys.stdin)
if given["release"] == "0.2.0":
    from signers.checks.limits import Wanted as RuleInput
    from signers.checks.policy import parse_policy
    from wire.book import Book as AddressBook

    from signers.errors import Refusal as RefusalError
else:
    from signers.checks.local_policy import parse_policy
    from signers.checks.rule_input import RuleInput
    from wire.address_book import AddressBook

    from signers.errors import RefusalError

book = AddressBook.from_json(given["book"])
policies = [parse_policy(each, "https://quorate.example.com") for each in given["files"]]


def decide(policy, request):
    try:
        rule = policy.rule_for(request)
    except (RefusalError, NodeError):
        return None
    return rule.action, rule.delay


def decide_all(text):
    try:
        request = RuleInput(Intent.parse(text.encode()), book)
    except ValueError:
        return [None] * len(policies)
    return [decide(policy, request) for policy in policies]


json.dump([decide_all(text) for text in given["intents"]], sys.stdout)
