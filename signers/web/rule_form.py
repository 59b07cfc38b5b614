"""The conversion between the fields of the form for limits and a rule of policy.toml."""

from collections.abc import Mapping

from chains.amounts import MAX_DECIMALS, format_decimal
from signers.checks.rules.local_policy import AUTO, BY_PASSKEY
from signers.checks.rules.spending_limits import ANYBODY
from signers.errors import NodeError
from signers.web.rule_file import RuleTable
from wire.policy.address_book import AddressBook
from wire.typed_input import normalize_name, parse_amount, parse_symbol
from wire.user_input import UserInputError

ASSET_ROWS = 4
AMOUNTS = {"most": "Per payment", "per_day": "Per 24 hours", "fee": "Highest fee"}
# The form sets these entries of a rule.
ENTRIES = ("types", "vaults", "requesters", "to", *AMOUNTS, "hours", "fill_gaps", "action")
FIELDS = (
    *("vault", "action", "to", "any_recipient", "requesters", "any_requester", "hours", "fill_gaps"),
    *(f"{name}_{row}" for row in range(ASSET_ROWS) for name in ("asset", *AMOUNTS)),
)


def read_rule(form: Mapping[str, str], book: AddressBook) -> RuleTable:
    """Return the rule that a form describes. The policy's parser checks the rest. Raises NodeError."""
    if form.get("action") not in (AUTO, BY_PASSKEY):
        raise NodeError("bad_rule", "choose how the payments are approved")
    rule: RuleTable = {
        "types": ["Sign"],
        "vaults": [form["vault"]],
        "requesters": _read_list(form, "requesters", "requester"),
        "to": _read_list(form, "to", "recipient"),
        **_read_amounts(form, book),
        "hours": form.get("hours", "").strip(),
        "fill_gaps": bool(form.get("fill_gaps")),
        "action": form["action"],
    }
    names = {ANYBODY, *(each.name for each in book.payees), *(each.name for each in book.contracts)}
    if unknown := {*rule["to"]} - names:
        raise NodeError("bad_rule", f"the vault's address book has no recipient named {min(unknown)}")
    if not book.fee_symbols(rule["per_day"]):
        raise NodeError("bad_rule", "fees count too, so set a limit for the coin that pays them, such as ETH")
    return {name: value for name, value in rule.items() if value}


def fill_form(rule: RuleTable) -> dict[str, str]:
    """Return the fields for a rule that `read_rule` has made."""
    form = {"vault": "".join(rule["vaults"]), "action": rule["action"], "hours": rule.get("hours", "")}
    form["fill_gaps"] = "on" * rule.get("fill_gaps", False)
    for entry, noun in (("to", "recipient"), ("requesters", "requester")):
        values = rule.get(entry, [])
        form |= {f"any_{noun}": "on"} if ANYBODY in values else {entry: "\n".join(values)}
    for row, symbol in enumerate(rule.get("per_day", ())):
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
    for row in range(ASSET_ROWS):
        typed = {name: form.get(f"{name}_{row}", "").strip() for name in ("asset", *AMOUNTS)}
        if not any(typed.values()):
            continue
        field = f"asset {row + 1}"
        try:
            symbol = parse_symbol(typed["asset"], book.symbols | book.network_symbols)
            if symbol in amounts["most"]:
                raise UserInputError("is listed twice")
            if typed["fee"] and not book.fee_symbols([symbol]):
                raise UserInputError("pays no fees, so leave its highest fee empty")
            for name in ("most", "per_day", *(["fee"] if typed["fee"] else [])):
                field = f'"{AMOUNTS[name]}" of {symbol}'
                amounts[name][symbol] = format_decimal(parse_amount(typed[name], MAX_DECIMALS)).replace(
                    ",", ""
                )
        except UserInputError as error:
            raise NodeError("bad_rule", f"{field} {error}") from None
    return amounts
