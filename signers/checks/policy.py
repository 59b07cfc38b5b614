"""The node's local rules: DIR/policy.toml, written by its operator. Without a rule that allows it, nothing
happens.

The file (signers/checks/policy.example.toml shows all of it):

- `version`: 3. An automatic Sign rule needs `requesters`, and `per_day` or `texts_only`; a passkey rule must
  name its recipients. Version 2 requires none of this. In files of version 1 rules have no limits on
  payments, and automatic ones sign also what cannot be decoded, as they did when they were written.
- `demo`: true lifts R11 for a first run on one machine; refused unless the coordinator's address is loopback.
- `passkey_alone`: request types for which a passkey on the coordinator's page is enough by itself (R10);
  default none, and never Export or Erase.
- `introductions`: vaults, by id or ["*"], in which others may introduce a node that the operator has not
  pinned (R5, signers.checks.introduced); default none.
- `[[rule]]`, the first one that fits a request decides:
    - `types`: request types, e.g. ["KeyGen"];
    - `vaults`, `organisations`: ids, in any letter case, or ["*"] for all;
    - `minimum_threshold`: the least number of holders needed (at least 2) that this node takes part in;
    - `delay`: seconds, at most 7 days, that pass between first seeing a request and approving it, so that
      others can object (R17); default 0;
    - `action`: "ask" (the operator approves each request, here or with a code that the node sent, R33),
      "node" (here alone), "auto" (the node approves by itself; R11 limits it) or "passkey" (a passkey on the
      coordinator's page is enough, for payments within `to` and `most`, R33);
    - of Sign only: `schemes` and, for ECDSA, `hash_algos`, default all; `paths`, keys at or below which it
      may sign, default ["m"], all; `bare_digests`: true also signs digests and messages that hide one (R18),
      default false. What a caller tweaks needs the path "m", for a tweak leads from any key to
      any other;
    - of Sign only, limits on payments (signers.checks.limits): `to`, `most`, `per_day`, `fee`, `hours`,
      `requesters`, `texts_only`.
"""

from dataclasses import dataclass, replace
from dataclasses import fields as members
from itertools import product
from pathlib import Path
from typing import Annotated, Any, Self

from signers.checks.conditions import Signing
from signers.checks.fees import DEFAULT_FEES
from signers.checks.limits import ANYBODY, Limits, Wanted, refusal
from signers.checks.toml_file import Table, ids, parse, read_toml, tables, texts
from signers.coordinator.transport import is_loopback
from signers.errors import NodeError, Refusal
from wire.amounts import Amounts
from wire.effects.effect import Unknown
from wire.fields import Fields, WireError
from wire.intent import ERASE, EXPORT, MAX_LIFETIME_MS, REFRESH, SIGN, TYPES, Intent
from wire.record import integer, text

ASK, AUTO, ON_NODE, BY_PASSKEY = "ask", "auto", "node", "passkey"
POLICY_FILE = "policy.toml"
# R11: these alone give no share to a node that is not a certified holder in that role already, lower no
# threshold and change no rule.
MAY_BE_AUTO = (REFRESH, SIGN)
# R10, R11: the page could show a Refresh and have an Export signed, after which nothing is left to guard.
# An Erase cannot be undone either.
ON_NODE_ONLY = (EXPORT, ERASE)
_BY_PASSKEY = tuple(type for type in TYPES if type not in ON_NODE_ONLY)
MAX_DELAY_S = MAX_LIFETIME_MS // 1000


@dataclass(frozen=True, kw_only=True)
class Rule(Signing, Limits):
    """What the node takes part in, and whether it asks its operator first."""

    types: Annotated[tuple[str, ...], texts(TYPES)]
    vaults: Annotated[tuple[str, ...], ids()]
    organisations: Annotated[tuple[str, ...], ids()] = ("*",)
    minimum_threshold: Annotated[int, integer(low=2)] = 2
    delay: Annotated[int, integer(high=MAX_DELAY_S)] = 0
    action: Annotated[str, text(choices=(ASK, AUTO, ON_NODE, BY_PASSKEY))]

    def concerns(self, intent: Intent) -> bool:
        """Whether it fits but for its limits."""
        return (
            intent.type in self.types
            and ("*" in self.vaults or intent.vault_id in self.vaults)
            and ("*" in self.organisations or intent.organisation_id in self.organisations)
            and (intent.sign is None or self.allows(intent.sign))
            and (self.bare_digests or not _forbidden(intent))
        )

    @property
    def pays_unattended(self) -> bool:
        """Return whether the rule signs payments that its holder has not seen on the node's own channel."""
        return self.action in (AUTO, BY_PASSKEY) and SIGN in self.types

    @property
    def fee_limit(self) -> Amounts | None:
        if self.fee is None and self.pays_unattended and self.for_payments:
            return DEFAULT_FEES
        return super().fee_limit

    def fits(self, wanted: Wanted) -> bool:
        """Whether its limits allow what it concerns, now."""
        return (
            self.pays(wanted)
            and self.accepts_requester(wanted)
            and self.affords(wanted)
            and self.affords_fees(wanted)
            and self.opens_at(wanted) <= wanted.now
        )

    def takes(self, other: "Rule", type: str, vault: str, organisation: str) -> bool:
        """Whether all that the other rule fits of this type, vault and organisation would be this one's."""
        return (
            type in self.types
            and bool({"*", vault} & {*self.vaults})
            and bool({"*", organisation} & {*self.organisations})
            and (type != SIGN or self._signs_all_of(other))
        )

    def _signs_all_of(self, other: "Rule") -> bool:
        # What nobody can read passes by automatic rules.
        unread = self.action == AUTO and other.action != AUTO and not other.for_payments
        return self.allows_all_of(other) and self.leaves_nothing_of(other) and not unread

    def check(self, fields: Fields) -> None:
        limits = [each.name for each in members(Signing) if getattr(self, each.name) != each.default]
        limits += self.limits
        if limits and SIGN not in self.types:
            raise WireError(fields.path(limits[0]), "unknown entry, but for Sign")
        if self.action == BY_PASSKEY and (self.types != (SIGN,) or self.to is None or self.most is None):
            raise WireError(fields.path("action"), f'"{BY_PASSKEY}" is for Sign alone, with `to` and `most`')
        if self.texts_only and self.for_payments:
            raise WireError(fields.path("texts_only"), "excludes `to`, `most` and `per_day`: write two rules")
        # A misspelt coin in `most` pays nothing, but in `fee` it would leave the higher default in force.
        coins = {coin.lower(): coin for coin in DEFAULT_FEES}
        for symbol in self.fee or ():
            if (coin := coins.get(symbol.lower(), symbol)) != symbol:
                raise WireError(f"{fields.path('fee')}.{symbol}", f"must be written {coin}")

    def gaps(self) -> dict[str, str]:
        """Return what version 3 does not accept in this rule: the entry, and the reason with its remedy."""
        found = {}
        if self.action == AUTO and SIGN in self.types:
            if self.requesters is None:
                found["requesters"] = (
                    "is missing, so a compromised coordinator can ask for anything that this rule signs:"
                    ' list the public keys of your API clients, or write ["*"] to accept that'
                )
            if self.per_day is None and not self.texts_only:
                found["per_day"] = (
                    "is missing, so payments and fees can be repeated until the vault is empty:"
                    " set a daily limit, or `texts_only = true` for a rule that pays nothing"
                )
        if self.action == BY_PASSKEY and ANYBODY in (self.to or ()):
            found["to"] = (
                'has "*", so a compromised coordinator can show one recipient and have another paid:'
                ' name the recipients, or use action = "ask"'
            )
        return found


@dataclass(frozen=True)
class Policy(Table):
    """The parsed file."""

    LATEST = 3

    version: Annotated[int, integer(low=1, high=3)] = 1
    demo: bool = False
    passkey_alone: Annotated[tuple[str, ...], texts(_BY_PASSKEY)] = ()
    introductions: Annotated[tuple[str, ...], ids()] = ()
    rules: Annotated[tuple[Rule, ...], tables(Rule, "rule")] = ()

    @classmethod
    def from_fields(cls, fields: Fields) -> Self:
        policy = super().from_fields(fields)
        if policy.version < 3:
            return policy
        # With an explicit `fee`, a coin that has no default pays no fee until the rule names it.
        rules = (
            replace(rule, fee={}) if rule.fee is None and rule.fee_limit is not None else rule
            for rule in policy.rules
        )
        return replace(policy, rules=tuple(rules))

    def lets_introduce(self, vault_id: str) -> bool:
        """Whether others may introduce nodes in this vault."""
        return bool({"*", vault_id} & {*self.introductions})

    def idle(self, own_organisation: str) -> dict[int, str]:
        """Rules that no request can fit, and why. own_organisation: the node's, "" if it has none yet."""
        found = {}
        for position, rule in enumerate(self.rules):
            lists = {"types": rule.types, "vaults": rule.vaults, "organisations": rule.organisations}
            if empty := next((name for name, values in lists.items() if not values), ""):
                found[position] = f"`{empty}` is empty"
            elif rule.requesters == () and rule.types == (SIGN,):
                found[position] = "`requesters` is empty"
            elif own_organisation and not {"*", own_organisation} & {*rule.organisations}:
                found[position] = f"this node is of organisation {own_organisation}"
            elif all(
                any(earlier.takes(rule, *kind) for earlier in self.rules[:position])
                for kind in product(*lists.values())
            ):
                found[position] = "all that it fits is decided by rules before it: move it up"
        return found

    def rule_for(self, wanted: Wanted) -> Rule:
        """The first rule that fits. Raises Refusal: no_rule, bare_digest, gives_account_away,
        threshold_below_floor, or NOT_NOW where one will fit later."""
        intent = wanted.intent
        named = [rule for rule in self.rules if rule.concerns(intent)]
        concerned = [rule for rule in named if self._reads(rule, wanted)]
        rule = next((rule for rule in concerned if intent.sign is None or rule.fits(wanted)), None)
        if rule is None and concerned:
            raise refusal(concerned, wanted)
        if rule is None and named and wanted.changes_owners:
            raise Refusal(
                "no_rule",
                'no automatic rule changes who controls a Safe: add a rule with action = "ask" (R34)',
            )
        if rule is None and named:
            raise Refusal(
                "no_rule",
                "no automatic rule signs what this node cannot read, and no rule asks its operator (R34)",
            )
        if rule is None and (why := _forbidden(intent)):
            raise Refusal(
                "gives_account_away", f"{why}; no rule in policy.toml has `bare_digests = true` (R34)"
            )
        if rule is None and intent.sign is not None and intent.sign.opaque:
            raise Refusal(
                "bare_digest",
                f"a message is {intent.sign.opaque[0]}: nobody here sees what it stands for, and no rule in"
                " policy.toml has `bare_digests = true` (R18)",
            )
        if rule is None:
            raise Refusal(
                "no_rule",
                f"no rule in policy.toml allows {intent.type} in vault {intent.vault_id}: default deny",
            )
        # The floor must not protect a weak group from an Erase.
        threshold = (intent.source if intent.source and intent.type == ERASE else intent.target).threshold
        if threshold < rule.minimum_threshold:
            raise Refusal(
                "threshold_below_floor",
                f"{threshold} holders would do, the rule here wants {rule.minimum_threshold}",
            )
        return rule

    def _reads(self, rule: Rule, wanted: Wanted) -> bool:
        """Whether the rule may decide on what is signed, as far as that can be read (R34)."""
        batch = wanted.intent.sign
        if rule.action != AUTO or batch is None:
            return True
        if wanted.changes_owners:
            return False
        if self.version == 1:
            # Written before there were payloads, it never meant them.
            return rule.bare_digests or not batch.payloads
        return wanted.is_read

    def check(self, fields: Fields) -> None:
        for position, rule in enumerate(self.rules):
            if self.version == 1 and rule.limits:
                raise WireError(f"rule[{position}].{rule.limits[0]}", "needs version = 2 or 3")
            if self.version >= 3 and (gap := next(iter(rule.gaps().items()), None)):
                raise WireError(f"rule[{position}].{gap[0]}", gap[1])


def _forbidden(intent: Intent) -> str:
    """Why no rule for readable messages is to sign this, "" for nothing."""
    effects = (effect for each in intent.readings for effect in each.effects)
    return next((each.why for each in effects if isinstance(each, Unknown) and each.forbidden), "")


EMPTY = Policy()


def load_policy(path: Path, coordinator_url: str) -> Policy:
    """Read and check policy.toml; no file is the empty policy, which refuses everything.

    Raises NodeError bad_policy (naming the entry), auto_not_allowed (R11) or demo_needs_loopback.
    """
    return _checked(read_toml(path, Policy) or EMPTY, coordinator_url)


def parse_policy(document: dict[str, Any], coordinator_url: str) -> Policy:
    """Check a parsed document; see load_policy."""
    return _checked(parse(document, Policy), coordinator_url)


def _checked(policy: Policy, coordinator_url: str) -> Policy:
    if policy.demo and not is_loopback(coordinator_url):
        raise NodeError(
            "demo_needs_loopback", "demo = true works only with a coordinator on this machine (R11)"
        )
    for position, rule in enumerate(policy.rules):
        forbidden = sorted(set(rule.types) - set(MAY_BE_AUTO))
        if rule.action == AUTO and forbidden and not policy.demo:
            raise NodeError(
                "auto_not_allowed",
                f"rule[{position}].action: {', '.join(forbidden)} gives shares to new holders or changes who"
                ' decides, so a person approves it (R11): use "ask"',
            )
    return policy
