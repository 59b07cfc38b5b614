"""The explanation of why no local rule allows a request, for the holder and the requester."""

from collections.abc import Sequence

from chains.amounts import Amounts, format_amounts
from chains.decoders.effects import (
    OperationEffect,
    TextEffect,
    account_kind,
)
from signers.checks.rules.call_rules import explain_login_refusal
from signers.checks.rules.rule_input import RuleInput, add_up
from signers.checks.rules.spending_limits import SpendingLimits
from signers.errors import RefusalError, format_utc
from wire.policy.address_book import AddressBook
from wire.policy.operations import operation_spending
from wire.policy.required_memos import explain_wrong_memo

# The code of a temporary refusal: the rule will allow the request later.
NOT_NOW = "not_now"
_MAX_NAMED = 3


class RuleRefusalError(RefusalError):
    """A refusal by the local rules. `of_rule` is its reason as the rest of a sentence about one rule."""

    def __init__(self, code: str, message: str, of_rule: str) -> None:
        super().__init__(code, message)
        self.of_rule = of_rule


def explain_refusal(rules: Sequence[SpendingLimits], request: RuleInput) -> RefusalError:
    """Return the RefusalError that explains why none of `rules` allows the request.

    Its code is `NOT_NOW` if one of the rules will allow the request later.
    """
    matching = [rule for rule in rules if rule.allows_effects(request)]
    if not matching and (refusal := explain_call_or_login(rules, request)):
        return refusal
    is_sweep = request.requester.is_sweep or request.intent.gas_for
    if is_sweep and not any(rule.collect_to or rule.accepts_requester(request) for rule in matching):
        return _no_rule(
            "this part of a sweep: a rule needs the destination in `collect_to`, and a `gas_per_address` that"
            " covers each address's gas of the last 24 hours"
        )
    # The amounts and recipients depend on the rule's `calls` and `collect_to`.
    views = [rule.view(request) for rule in matching or rules]
    view = next((view for view in views if view.paid is not None), request)
    request, paid = request.with_calls(view.calls), view.paid
    if accepting := [rule for rule in matching if rule.accepts_requester(request)]:
        return _explain_limits(accepting, request, paid)
    if request.is_gap_filler and paid is not None:
        return _no_rule(
            "this empty transaction to the sender itself: for gap fillers, set `fill_gaps = true` in a rule,"
            f' or add a rule with action = "ask"; this node has verified {request.requester}'
        )
    return _explain_requester(request) if matching else _explain_effects(rules, request, paid)


def _explain_requester(request: RuleInput) -> RefusalError:
    hint = " through Cobo's API, which needs `cobo_api = true`" if request.requester.is_cobo else ""
    return _no_rule(f"this request from its requester{hint}; this node has verified {request.requester}")


def _explain_effects(
    rules: Sequence[SpendingLimits], request: RuleInput, paid: Amounts | None
) -> RefusalError:
    """Return the RefusalError for a request that does something which none of `rules` allows."""
    if all(rule.pays_nothing for rule in rules):
        return _no_rule("anything other than plain text messages")
    if request.unlisted_reason:
        return _no_rule(f"this request, because {request.unlisted_reason}")
    names = {name for rule in rules for name in rule.to or ()}
    if paymaster := request.find_unnamed_paymaster(names):
        return _no_rule(
            f"the paymaster {paymaster}, whose charges no limit counts: to allow it, add its name to `to`"
        )
    if paid is None and (operation := _find_unknown_amount(request)):
        return _no_rule(
            f"this {operation.action}, because its token is unknown: set the `asset` of contract"
            f" {operation.contract} in the vault's address book"
        )
    if paid is None:
        return _no_rule(
            "this request, which does more than pay assets that are listed in the vault's address book"
        )
    recipients = _name_recipients(request)
    if request.unknown_safes:
        safes = _join_names(request.unknown_safes)
        return _no_rule(
            f"payments to {recipients} through {account_kind(request.unknown_safes[0])} {safes}, which is"
            " not in the vault's address book"
        )
    return _no_rule(f"payments to {recipients}")


def _explain_limits(
    rules: Sequence[SpendingLimits], request: RuleInput, paid: Amounts | None
) -> RefusalError:
    """Return the RefusalError for a request that `rules` allow except for its amounts, fees or time."""
    if all(problems := [rule.explain_psbt_refusal(request) for rule in rules]):
        return _no_rule(problems[0])
    rules = [rule for rule, problem in zip(rules, problems, strict=True) if not problem]
    within_amounts = [rule for rule in rules if rule.allows_amounts(request)]
    if not within_amounts and paid is not None:
        return _explain_amounts(rules, request, paid)
    if not (within_fees := [rule for rule in within_amounts if rule.allows_all_fees(request)]):
        return _fee_refusal(within_amounts[0], request)
    if not (within_fees := [rule for rule in within_fees if rule.allows_overhead(request)]):
        fees = format_amounts(request.as_overhead().paid or {})
        return _no_rule(f"fees of up to {fees} in one request: raise `fees_per_day`")
    return _explain_wait(min(within_fees, key=lambda rule: rule.earliest_time(request)), request)


def _explain_amounts(rules: Sequence[SpendingLimits], request: RuleInput, paid: Amounts) -> RefusalError:
    largest = {symbol: max(rule.max_amount(symbol) for rule in rules) for symbol in paid}
    # If no single amount is above its largest limit, then different rules allow different assets. All
    # amounts are named.
    above = {symbol: amount for symbol, amount in paid.items() if amount > largest[symbol]} or paid
    most = format_amounts({symbol: largest[symbol] for symbol in above})
    fees = " (including fees)" if request.book.fee_symbols(above) else ""
    recipients = _name_recipients(request)
    return _no_rule(f"paying {format_amounts(above)}{fees} to {recipients}: the highest limit is {most}")


def _explain_wait(rule: SpendingLimits, request: RuleInput) -> RefusalError:
    if request.follows_automatic_filler and rule.earliest_time(request) <= request.now:
        return RefusalError(
            NOT_NOW, "this node has just signed a gap filler for the same nonce, so its holder must decide"
        )
    conditions = f" during the hours {rule.hours} UTC" if rule.hours else ""
    conditions += f" up to {format_amounts(rule.per_day)} in 24 hours" if rule.per_day is not None else ""
    if limit := rule.overhead_limit(request):
        most = format_amounts(
            {coin: limit[coin] for coin in request.as_overhead().paid or () if coin in limit}
        )
        conditions += f" with at most {most} of fees for sweeps and gap fillers (`fees_per_day`)"
    until = format_utc(rule.earliest_time(request))
    is_closed = rule.hours is not None and rule.hours.opens_at(request.now) != request.now
    problem = "is not in force at this hour" if is_closed else "has too little of its daily limit left"
    used = rule.describe_use(add_up(rule.view(request).load_recent_payments(), request.book))
    return RuleRefusalError(
        NOT_NOW,
        f"the rule in policy.toml allows this request only{conditions}: this node will check it again"
        f" automatically at {until}",
        f"{problem}: it allows this request only{conditions}{used and f', and {used}'}",
    )


def _name_recipients(request: RuleInput) -> str:
    names = [_describe_recipient(request.book, *destination) for destination in request.recipients]
    return _join_names([*names, *request.contract_names]) or "this vault"


def _describe_recipient(book: AddressBook, chain: str, to: str, token: str, memos: tuple[str, ...]) -> str:
    if entry := book.find_recipient(chain, to, token, memos):
        return f"{entry.name} ({to})"
    problem = explain_wrong_memo(book, chain, to, token, memos)
    return f"{to} ({problem})" if problem else to


def explain_call_or_login(rules: Sequence[SpendingLimits], request: RuleInput) -> RefusalError | None:
    """Return the RefusalError for a failed condition of `calls` or `logins`, or None if there is none."""
    for rule in rules:
        if rule.calls and (problem := request.with_calls(rule.calls).explain_call_problem()):
            return _no_rule(f"this request, because {problem}")
    origins = {origin for rule in rules for origin in rule.logins or ()}
    are_logins = all(isinstance(effect, TextEffect) and effect.login for effect in request.effects)
    if origins and (are_logins or all(rule.logins for rule in rules)):
        reasons = filter(None, (explain_login_refusal(effect, origins) for effect in request.effects))
        return _no_rule(next(reasons, "these logins in one request"))
    return None


def _find_unknown_amount(request: RuleInput) -> OperationEffect | None:
    """Return an operation that spends a token which only its contract knows, or None."""
    operations = (each for each in request.operations if each.contract)
    return next((each for each in operations if operation_spending(each, request.book) is None), None)


def _fee_refusal(rule: SpendingLimits, request: RuleInput) -> RefusalError:
    """Return the RefusalError for the first transaction whose fee is above the rule's limit."""
    fee = next(fee for fee in request.fees if not rule.allows_fee(fee))
    if fee is None:
        return _no_rule(
            "a fee in a coin that is not in the vault's address book: add the coin to the address book"
        )
    limit = {symbol: (rule.fee_limit or {}).get(symbol, 0) for symbol in fee}
    return _no_rule(
        f"a fee of up to {format_amounts(fee)} in one transaction: the limit is {format_amounts(limit)}."
        " Send the request again with a lower fee, or raise `fee` in the rule"
    )


def _no_rule(what: str) -> RefusalError:
    return RuleRefusalError("no_rule", f"no rule in policy.toml allows {what}", f"does not allow {what}")


def _join_names(names: Sequence[str]) -> str:
    """Join the first few names with commas, and say how many more there are."""
    more = f" and {len(names) - _MAX_NAMED} others" if len(names) > _MAX_NAMED else ""
    return ", ".join(names[:_MAX_NAMED]) + more
