"""The conversion between the fields of the form for limits and a rule of policy.toml."""

import re
from collections.abc import Mapping

from chains.amounts import MAX_DECIMALS, format_decimal
from signers.checks.rules.local_policy import AUTO, BY_PASSKEY
from signers.checks.rules.spending_limits import ANYBODY
from signers.errors import NodeError
from signers.workflow.rule_file import RuleTable
from wire.policy.address_book import AddressBook
from wire.policy.fee_limits import DEFAULT_FEES
from wire.typed_input import normalize_name, parse_amount, parse_symbol
from wire.user_input import UserInputError

_FEES = {"fee": "Highest fee", "fees_per_day": "Daily gap fees"}
AMOUNTS = {"most": "Per payment", "per_day": "Per 24 hours", **_FEES}
_PEOPLE = "outside_approvals"
LABELS = {**AMOUNTS, "hours": "Hours", "to": "Recipients", "requesters": "Who may ask", _PEOPLE: "Approvals"}
# The form sets these entries of a rule.
ENTRIES = ("types", "vaults", "requesters", "to", *AMOUNTS, "hours", "fill_gaps", _PEOPLE, "action")
_FIELDS = ("vault", "action", "to", "any_recipient", "requesters", "any_requester", "hours", "fill_gaps")
_COLUMNS = ("asset", *AMOUNTS)


def count_rows(form: Mapping[str, str]) -> int:
    """Return the number of rows for assets: up to the last that is filled in, and two empty rows."""
    return max((int(row[1]) for name in form if (row := re.search(r"_([0-9]{1,3})$", name))), default=-1) + 3


def list_fields(form: Mapping[str, str]) -> list[str]:
    """Return the names of all fields, whose number grows with the assets."""
    return [
        "rule",
        "remove",
        *_FIELDS,
        _PEOPLE,
        *(f"{name}_{row}" for row in range(count_rows(form)) for name in _COLUMNS),
    ]


def can_show(rule: RuleTable) -> bool:
    """Return whether the form can hold all `ENTRIES` of a rule, which an editor may have changed."""
    lists = rule.get("to"), rule.get("requesters")
    return (
        (rule["types"], len(rule["vaults"])) == (["Sign"], 1)
        and rule["vaults"] != ["*"]
        and rule["action"] in (AUTO, BY_PASSKEY)
        and all(each and (each == [ANYBODY] or ANYBODY not in each) for each in lists)
        # An empty table allows nothing, but empty fields would mean the defaults.
        and {} not in rule.values()
    )


def read_rule(form: Mapping[str, str], book: AddressBook) -> RuleTable:
    """Return the rule that a form describes. The policy's parser checks the rest. Raises NodeError."""
    if form.get("action") not in (AUTO, BY_PASSKEY):
        raise NodeError("bad_rule", "choose how the payments are approved")
    if not re.fullmatch("[0-9]{0,3}", people := form.get(_PEOPLE, "").strip()):
        raise NodeError("bad_rule", "the number of approvals must be a whole number, or empty")
    rule: RuleTable = {
        "types": ["Sign"],
        "vaults": [form["vault"]],
        "requesters": _read_list(form, "requesters", "requester"),
        "to": _read_list(form, "to", "recipient"),
        **_read_amounts(form, book),
        "hours": form.get("hours", "").strip(),
        "fill_gaps": bool(form.get("fill_gaps")),
        _PEOPLE: int(people or 0),
        "action": form["action"],
    }
    names = {ANYBODY, *(each.name for each in book.payees), *(each.name for each in book.contracts)}
    if unknown := {*rule["to"]} - names:
        raise NodeError("bad_rule", f"the vault's address book has no recipient named {min(unknown)}")
    if not (coins := book.fee_symbols(rule["per_day"])):
        raise NodeError("bad_rule", "fees count too, so set a limit for the coin that pays them")
    if rule["fees_per_day"] and not (rule["fill_gaps"] and coins <= rule["fees_per_day"].keys()):
        raise NodeError(
            "bad_rule", "tick the box for gap fillers and enter daily gap fees for every coin, or clear them"
        )
    return {name: value for name, value in rule.items() if value}


def fill_form(rule: RuleTable) -> dict[str, str]:
    """Return the fields for a rule that the form `can_show`."""
    form = {"vault": "".join(rule["vaults"]), "action": rule["action"], "hours": rule.get("hours", "")}
    form["fill_gaps"] = "on" * rule.get("fill_gaps", False)
    form[_PEOPLE] = str(rule.get(_PEOPLE, ""))
    for entry, noun in (("to", "recipient"), ("requesters", "requester")):
        values = rule.get(entry, [])
        form |= {f"any_{noun}": "on"} if ANYBODY in values else {entry: "\n".join(values)}
    for row, symbol in enumerate(dict.fromkeys(each for name in AMOUNTS for each in rule.get(name, ()))):
        form[f"asset_{row}"] = symbol
        form |= {f"{name}_{row}": rule.get(name, {}).get(symbol, "") for name in AMOUNTS}
    return form


def _read_list(form: Mapping[str, str], entry: str, noun: str) -> list[str]:
    try:
        lines = [normalize_name(line) for line in form.get(entry, "").splitlines() if line.strip()]
    except UserInputError as error:
        raise NodeError("bad_rule", f"a {noun} {error}") from None
    if bool(lines) == bool(form.get(f"any_{noun}")) or ANYBODY in lines:
        raise NodeError("bad_rule", f"either list the {noun}s, or tick the box for any {noun}")
    return lines or [ANYBODY]


def _read_amounts(form: Mapping[str, str], book: AddressBook) -> dict[str, dict[str, str]]:
    amounts: dict[str, dict[str, str]] = {name: {} for name in AMOUNTS}
    for row in range(count_rows(form)):
        typed = {name: form.get(f"{name}_{row}", "").strip() for name in _COLUMNS}
        if not any(typed.values()):
            continue
        field = f"asset {row + 1}"
        try:
            symbol = parse_symbol(typed["asset"], book.symbols | book.network_symbols)
            if symbol in amounts["most"]:
                raise UserInputError("is listed twice")
            fees, field = [name for name in _FEES if typed[name]], symbol
            if fees and not book.fee_symbols([symbol]):
                raise UserInputError("pays no fees, so leave its fees empty")
            if not typed["fee"] and book.fee_symbols([symbol]) - DEFAULT_FEES.keys():
                raise UserInputError("has no default fee limit, so fill in its highest fee")
            for name in ("most", "per_day", *fees):
                field = f'"{AMOUNTS[name]}" of {symbol}'
                if not (amount := parse_amount(typed[name], MAX_DECIMALS)) and name not in fees:
                    raise UserInputError("must be above 0, or nothing can be paid")
                amounts[name][symbol] = format_decimal(amount).replace(",", "")
        except UserInputError as error:
            raise NodeError("bad_rule", f"{field} {error}") from None
    return amounts
