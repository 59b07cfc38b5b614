"""The node's local rules in DIR/policy.toml. A request that no rule allows is refused.

The file has these entries (signers/checks/policy.example.toml is a full example):

* `version`: 7. An automatic Sign rule needs `requesters`, and `per_day`, `logins` or `texts_only`, and a
  passkey rule must name its recipients. An older file is read in the same way, and may lack these safeguards.
  Its holder wrote it for a node that decoded less, so it approves no Sign request without a person (R35).
* `demo`: true lifts R11 for a first run on one machine, and lets an automatic rule with `bare_digests` sign
  anything. It is refused unless the coordinator's address is loopback.
* `passkey_alone`: the request types for which a passkey vote on the coordinator's page is enough (R10). The
  default is none, and Export and Erase are never allowed.
* `introductions`: the ids of the vaults, or ["*"], in which other holders may introduce a node that the
  operator has not pinned (R5, `signers/checks/holders/introduced_nodes.py`). The default is none.
* `allow_old_ecdsa`, `allow_unproved_keys`: obsolete. They still parse, because an unknown entry would make
  the node refuse everything.
* `allow_disjoint_quorums`: whether a rule that lists API keys or has `outside_approvals` pays in a group
  whose quorums need not overlap. The default is true only in a demo.
* `keep_requests_days`: for how many days after its expiry the node keeps a closed Sign request in full
  (`signers/workflow/compaction.py`). The default is 30, and the minimum is 7.
* `[[rule]]`: the rules. The first rule that matches a request decides.

A rule has these entries:

* `types`: request types, for example ["KeyGen"].
* `vaults`, `organisations`: ids in any letter case, or ["*"] for all.
* `minimum_threshold`: the lowest threshold, at least 2, of a group in which this node takes part.
* `delay`: the seconds, at most 7 days, between first seeing a request and approving it, so that others can
  object (R17). The default is 0.
* `action`: "ask" (the operator approves each request on the node or with a code that the node sent, R33),
  "node" (only on the node), "auto" (the node approves by itself, within the limits of R11) or "passkey" (a
  passkey on the coordinator's page is enough for payments within `to` and `most`, R33).
* For Sign only: `schemes` and, for ECDSA, `hash_algos` (default: all); `paths`, the keys at or below which
  the node may sign (default: ["m"], all keys); `bare_digests`, which allows blind signing of digests and of
  messages that hide one (R18; default: false). A request with a caller's tweak needs the path "m", because a
  tweak can lead from any key to any other.
* For Sign only, the spending limits (`signers/checks/rules/spending_limits.py`): `to`, `most`, `per_day`,
  `fee`, `hours`, `requesters`, `texts_only`, `fill_gaps`, `calls`, `logins`, `collect_to`, `gas_per_address`,
  `cobo_api`, `fees_per_day`, `outside_approvals`.
* For Refresh only, `refreshes_per_day`: how many Refreshes of one group "auto" approves in 24 hours.
* For Sign only, `not_frozen_by`: the ids of nodes that must each have stated in the last `not_frozen_within`
  seconds (default: 300) that the vault is not frozen. Otherwise the holder decides on the node (R13).
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from dataclasses import fields as dataclass_fields
from itertools import product
from pathlib import Path
from typing import Annotated, Any, Self

from chains.amounts import Amounts
from chains.decoders.effects import UnknownEffect
from signers.checks.rules.rule_input import RuleInput
from signers.checks.rules.rule_refusals import explain_call_or_login, explain_refusal
from signers.checks.rules.signing_conditions import SigningConditions
from signers.checks.rules.spending_limits import ANYBODY, SpendingLimits
from signers.checks.rules.toml_file import (
    TomlTable,
    id_list,
    parse_toml_document,
    read_toml,
    table_list,
    text_list,
)
from signers.errors import NodeError, RefusalError
from signers.outbound_http import is_loopback
from signers.store.identity import is_node_id
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, integer, text
from wire.intents.intent import ERASE, EXPORT, MAX_LIFETIME_MS, REFRESH, REQUEST_TYPES, SIGN, Intent
from wire.policy.allowed_calls import AllowedCall
from wire.policy.fee_limits import DEFAULT_FEES

ASK, AUTO, ON_NODE, BY_PASSKEY = "ask", "auto", "node", "passkey"
BY_STRICTNESS = (AUTO, BY_PASSKEY, ASK, ON_NODE)
POLICY_FILE = "policy.toml"
# A daily rotation may come a little early, or be requested again after a failure.
_REFRESHES_PER_DAY = 2
# The default `fees_per_day` is this multiple of the rule's fee limit for one transaction.
_FEES_PER_DAY = 10
# R11: only these types may be approved automatically. They give no share to a node that is not already a
# certified holder in that role, lower no threshold and change no rule.
MAY_BE_AUTO = (REFRESH, SIGN)
# R10, R11: these types must be approved on the node. The coordinator's page could show a Refresh and have an
# Export signed, after which nothing is left to protect. An Erase cannot be undone either.
ON_NODE_ONLY = (EXPORT, ERASE)
_PASSKEY_TYPES = tuple(type for type in REQUEST_TYPES if type not in ON_NODE_ONLY)
_NO_TIER = (
    "a rule with `outside_approvals` is only for payments above a spending tier that requires such approvals,"
    " and this request is not one of them"
)
MAX_DELAY_S = MAX_LIFETIME_MS // 1000
# The warning about a double payment shows requests that were approved up to seven days ago.
MIN_KEEP_DAYS, MAX_KEEP_DAYS = 7, 36_500


@dataclass(frozen=True, kw_only=True)
class LocalRule(SigningConditions, SpendingLimits):
    """One `[[rule]]` of policy.toml: which requests the node takes part in, and how they are approved."""

    types: Annotated[tuple[str, ...], text_list(REQUEST_TYPES)]
    vaults: Annotated[tuple[str, ...], id_list()]
    organisations: Annotated[tuple[str, ...], id_list()] = ("*",)
    minimum_threshold: Annotated[int, integer(low=2)] = 2
    delay: Annotated[int, integer(high=MAX_DELAY_S)] = 0
    action: Annotated[str, text(choices=(ASK, AUTO, ON_NODE, BY_PASSKEY))]
    not_frozen_by: Annotated[tuple[str, ...] | None, text_list()] = None
    not_frozen_within: Annotated[int | None, integer(low=120, high=MAX_DELAY_S)] = None
    refreshes_per_day: Annotated[int | None, integer(low=1)] = None

    @property
    def not_frozen_s(self) -> int:
        return self.not_frozen_within or 300

    def applies_to(self, intent: Intent) -> bool:
        """Return whether the rule matches the intent, without regard to its spending limits."""
        return (
            intent.rule_type in self.types
            and ("*" in self.vaults or intent.vault_id in self.vaults)
            and ("*" in self.organisations or intent.organisation_id in self.organisations)
            and (intent.sign is None or self.allows(intent.sign))
            and (self.bare_digests or not _explain_forbidden(intent))
        )

    @property
    def pays_unattended(self) -> bool:
        """Return whether the rule signs payments that its holder has not seen on the node's own channel."""
        return self.action in (AUTO, BY_PASSKEY) and SIGN in self.types

    @property
    def fee_limit(self) -> Amounts | None:
        """Return the maximum fee for each coin. Rules that pay unattended have `DEFAULT_FEES` unless they set
        `fee`.
        """
        # `requesters` does not bound the fee either, because the coordinator chooses that of a transfer.
        is_limited = self.for_payments or not (self.for_any_requester or self.pays_nothing)
        if self.fee is None and self.pays_unattended and is_limited:
            return DEFAULT_FEES
        return super().fee_limit

    def with_default_bounds(self) -> Self:
        """Return the rule with the default limits on what the coordinator can repeat, where it sets none."""
        fees, refreshes = self.fees_per_day, self.refreshes_per_day
        if fees is None and self.pays_unattended and (self.collect_to or self.fill_gaps):
            fees = {coin: _FEES_PER_DAY * fee for coin, fee in (self.fee_limit or {}).items()}
        if refreshes is None and self.action == AUTO and REFRESH in self.types:
            refreshes = _REFRESHES_PER_DAY
        return replace(self, fees_per_day=fees, refreshes_per_day=refreshes)

    def limits_allow(self, request: RuleInput) -> bool:
        """Return whether all spending limits of the rule allow the request now."""
        return (
            self.allows_effects(request)
            and self.accepts_requester(request)
            and not self.explain_psbt_refusal(request)
            and self.allows_amounts(request)
            and self.allows_all_fees(request)
            and self.allows_overhead(request)
            and self.allows_now(request)
            and not self.needs_holder(request)
        )

    def check_threshold(self, intent: Intent) -> None:
        """Refuse a request whose group has a threshold below `minimum_threshold`. Raises RefusalError."""
        # An Erase is measured by the Main group's threshold, so that the minimum does not protect a weak
        # group from being erased.
        threshold = (intent.source if intent.source and intent.type == ERASE else intent.target).threshold
        if threshold < self.minimum_threshold:
            raise RefusalError(
                "threshold_below_floor",
                f"the group's threshold is {threshold}, but the rule in policy.toml has"
                f" `minimum_threshold = {self.minimum_threshold}`",
            )

    def needs_holder(self, request: RuleInput) -> bool:
        """Return whether the rule is automatic, but a gap filler makes the request one for a person."""
        if self.action != AUTO:
            return False
        if request.is_gap_filler:
            # A listed client may cancel a transfer that other nodes have signed.
            could_cancel = not self.fill_gaps and not self.lists_requester(request)
        else:
            could_cancel = request.follows_automatic_filler
        # A service signer has nobody to ask, and does not protect against the coordinator anyway (R1).
        return could_cancel and not request.is_service_signer

    def shadows(self, other: LocalRule, type: str, vault: str, organisation: str) -> bool:
        """Return whether this rule matches every request of this type, vault and organisation that `other`
        matches.
        """
        return (
            type in self.types
            and bool({"*", vault} & {*self.vaults})
            and bool({"*", organisation} & {*self.organisations})
            and (type != SIGN or self._signs_all_of(other))
        )

    def _signs_all_of(self, other: LocalRule) -> bool:
        """Return whether this rule matches every Sign request that `other` matches."""
        # Automatic rules skip payloads that cannot be decoded, so these still reach the other rule.
        skips_undecoded = self.action == AUTO and other.action != AUTO and not other.for_payments
        if self.action == AUTO and other.calls and self.calls != other.calls:
            return False
        skips_fillers = (
            self.action == AUTO or (self.to, self.calls) != (None, None) or not self.for_any_requester
        )
        if other.fill_gaps and skips_fillers:
            return False
        return self.allows_all_of(other) and self.covers(other) and not skips_undecoded

    def check(self, fields: FieldReader) -> None:
        """Validate the combination of the rule's entries after parsing. Raises WireError."""
        self._check_sign_entries(fields)
        self._check_action(fields)
        self._check_one_purpose(fields)
        self._check_needed_entries(fields)
        self._check_fee_symbols(fields)

    def _check_sign_entries(self, fields: FieldReader) -> None:
        """Refuse conditions on signatures in a rule for other requests, and an invalid `not_frozen_by`."""
        limits = [
            entry.name
            for entry in dataclass_fields(SigningConditions)
            if getattr(self, entry.name) != entry.default
        ]
        limits += self.names_of_set_limits
        if self.not_frozen_by is not None or self.not_frozen_within:
            limits.append("not_frozen_by")
            if not self.not_frozen_by or not all(map(is_node_id, self.not_frozen_by)):
                raise WireError(fields.path("not_frozen_by"), "must list one or more complete node ids")
        if limits and SIGN not in self.types:
            raise WireError(fields.path(limits[0]), 'is allowed only in a rule whose `types` include "Sign"')

    def _check_action(self, fields: FieldReader) -> None:
        """Refuse a passkey rule without its limits, and a limit on Refreshes that no rule would apply."""
        if self.action == BY_PASSKEY and (self.types != (SIGN,) or self.to is None or self.most is None):
            raise WireError(
                fields.path("action"),
                f'"{BY_PASSKEY}" is allowed only in a rule that has types = ["Sign"] and sets both `to` and'
                " `most`",
            )
        if self.outside_approvals and (self.action != AUTO or self.per_day is None):
            raise WireError(fields.path("outside_approvals"), 'needs action = "auto" and `per_day`')
        if self.refreshes_per_day and (self.action != AUTO or REFRESH not in self.types):
            raise WireError(fields.path("refreshes_per_day"), 'is allowed only in an "auto" rule for Refresh')

    def _check_one_purpose(self, fields: FieldReader) -> None:
        """Refuse a rule that mixes sweeps, texts, logins and payments."""
        if not self.collect_to and (self.collect_to, self.gas_per_address) != (None, None):
            raise WireError(fields.path("collect_to"), "must list the index of at least one address")
        if self.collect_to and {"to", "calls", "logins", "texts_only", "fill_gaps"} & {
            *self.names_of_set_limits
        }:
            raise WireError(
                fields.path("collect_to"),
                "cannot be combined with `to`, `calls`, `logins`, `texts_only` or `fill_gaps`: write two"
                " separate rules",
            )
        if self.outside_approvals and (self.collect_to or self.fill_gaps or self.bare_digests):
            raise WireError(
                fields.path("outside_approvals"),
                "cannot be combined with `collect_to`, `fill_gaps` or `bare_digests`: write two rules",
            )
        if self.texts_only and self.for_payments:
            raise WireError(
                fields.path("texts_only"),
                "cannot be combined with `to`, `most`, `per_day` or `calls`: write two separate rules",
            )
        if self.logins is not None and (self.texts_only or self.for_payments):
            raise WireError(
                fields.path("logins"),
                "cannot be combined with `texts_only`, `to`, `most`, `per_day` or `calls`: write two separate"
                " rules",
            )

    def _check_needed_entries(self, fields: FieldReader) -> None:
        """Refuse an entry that lacks the entries which give it a meaning or a bound."""
        if self.cobo_api and self.for_any_requester:
            raise WireError(fields.path("cobo_api"), 'needs `requesters` with API keys, and without "*"')
        if self.calls == ():
            raise WireError(fields.path("calls"), "must list at least one call")
        if self.fill_gaps and self.per_day is None:
            raise WireError(
                fields.path("fill_gaps"),
                "needs `per_day`, because a compromised coordinator could spend the whole balance on the fees"
                " of gap fillers",
            )
        if self.fees_per_day is not None and not (self.collect_to or self.fill_gaps):
            raise WireError(fields.path("fees_per_day"), "needs `collect_to` or `fill_gaps`")

    def _check_fee_symbols(self, fields: FieldReader) -> None:
        # A misspelt coin in `most` pays nothing, but in `fee` it would leave the higher default in force.
        coins = {coin.lower(): coin for coin in DEFAULT_FEES}
        for symbol in self.fee or ():
            if (coin := coins.get(symbol.lower(), symbol)) != symbol:
                raise WireError(f"{fields.path('fee')}.{symbol}", f"must be written as {coin}")

    def find_missing_safeguards(self) -> dict[str, str]:
        """Return the safeguards that this rule lacks, each with the reason and its remedy."""
        problems = {}
        if self.action == AUTO and SIGN in self.types:
            if self.requesters is None:
                problems["requesters"] = (
                    "is missing, so a compromised coordinator can request anything that this rule signs:"
                    ' list the public keys of your API clients, or write ["*"] to accept that risk'
                )
            if self.per_day is None and not self.pays_nothing:
                problems["per_day"] = (
                    "is missing, so payments and fees can be repeated until the vault is empty:"
                    " set a daily limit, or `texts_only = true` for a rule that pays nothing"
                )
        if self.action == BY_PASSKEY and ANYBODY in (self.to or ()):
            problems["to"] = (
                'contains "*", so a compromised coordinator can show you one recipient and pay another:'
                ' list the recipients, or use action = "ask"'
            )
        return problems


@dataclass(frozen=True)
class LocalPolicy(TomlTable):
    """The parsed policy.toml of a node. It is not the vault policy, which the holders approve together."""

    # A release that lets an unchanged rule approve more must raise this, which pauses the older files.
    LATEST = 7

    version: Annotated[int, integer(low=1)] = LATEST
    demo: bool = False
    passkey_alone: Annotated[tuple[str, ...], text_list(_PASSKEY_TYPES)] = ()
    introductions: Annotated[tuple[str, ...], id_list()] = ()
    allow_old_ecdsa: Annotated[bool | None, Codec(FieldReader.boolean)] = None
    allow_unproved_keys: Annotated[bool | None, Codec(FieldReader.boolean)] = None
    allow_disjoint_quorums: Annotated[bool | None, Codec(FieldReader.boolean)] = None
    keep_requests_days: Annotated[int, integer(low=MIN_KEEP_DAYS, high=MAX_KEEP_DAYS)] = 30
    rules: Annotated[tuple[LocalRule, ...], table_list(LocalRule, "rule")] = ()

    @classmethod
    def from_fields(cls, fields: FieldReader) -> Self:
        """Parse the policy. A rule with default fee limits gets an empty `fee`."""
        policy = super().from_fields(fields)
        # With an explicit `fee`, a coin that has no default pays no fee until the rule names it.
        rules = (
            replace(rule, fee={}) if rule.fee is None and rule.fee_limit is not None else rule
            for rule in policy.rules
        )
        return replace(policy, rules=tuple(rule.with_default_bounds() for rule in rules))

    @property
    def calls(self) -> tuple[AllowedCall, ...]:
        """Return the entries of `calls` in all rules."""
        return tuple(entry for rule in self.rules for entry in rule.calls or ())

    @property
    def is_outdated(self) -> bool:
        """Return whether the file is too old to approve a Sign request without a person."""
        return self.version < self.LATEST and not self.demo

    @property
    def is_paused(self) -> bool:
        """Return whether the file is outdated, and would otherwise approve Sign requests unattended."""
        return self.is_outdated and (
            SIGN in self.passkey_alone or any(rule.pays_unattended for rule in self.rules)
        )

    @property
    def allows_disjoint_quorums(self) -> bool:
        """Return whether rules trust external ids in a group whose quorums need not overlap."""
        allowed = self.allow_disjoint_quorums
        return self.demo if allowed is None else allowed

    @property
    def linked_api_keys(self) -> list[tuple[str, ...]]:
        """Return the sets of API keys that share external ids, since a backend has a key for each API."""
        return [rule.requesters or () for rule in self.rules if rule.cobo_api]

    def allows_introductions(self, vault_id: str) -> bool:
        """Return whether other holders may introduce nodes in this vault."""
        return bool({"*", vault_id} & {*self.introductions})

    def find_unreachable_rules(self, own_organisation: str) -> dict[int, str]:
        """Return the position of each rule that can never match a request, with the reason.

        `own_organisation` is the node's organisation id, or "" if the node is not enrolled yet.
        """
        reasons = {}
        for position, rule in enumerate(self.rules):
            lists = {"types": rule.types, "vaults": rule.vaults, "organisations": rule.organisations}
            if empty := next((name for name, values in lists.items() if not values), ""):
                reasons[position] = f"`{empty}` is empty"
            elif rule.requesters == () and rule.types == (SIGN,) and not rule.fill_gaps:
                reasons[position] = "`requesters` is empty"
            elif own_organisation and not {"*", own_organisation} & {*rule.organisations}:
                reasons[position] = (
                    f"`organisations` does not list this node's organisation, {own_organisation}"
                )
            elif all(
                any(earlier.shadows(rule, *kind) for earlier in self.rules[:position])
                for kind in product(*lists.values())
            ):
                reasons[position] = (
                    "earlier rules already match every request that this rule matches, so move it up"
                )
        return reasons

    def rule_for(self, request: RuleInput) -> LocalRule:
        """Return the first rule that matches the request.

        Raises RefusalError: no_rule, bare_digest, gives_account_away, threshold_below_floor,
        or `NOT_NOW` if a rule will match later.
        """
        intent = request.intent
        request = request.with_complete_requester()
        applicable = [rule for rule in self.rules if rule.applies_to(intent)]
        if applicable and not request.needs_outside_approvals:
            applicable = [rule for rule in applicable if not rule.outside_approvals]
            if not applicable:
                raise RefusalError("no_rule", _NO_TIER)
        candidates = self._list_candidates(applicable, request)
        rule = next((rule for rule in candidates if intent.sign is None or rule.limits_allow(request)), None)
        if rule is None and candidates:
            raise explain_refusal(candidates, request)
        if rule is None:
            raise _explain_not_automatic(applicable, request) if applicable else _explain_not_covered(intent)
        if intent.sign is not None and self.is_outdated:
            # With better decoding, another rule can match than the holder had in mind.
            rule = replace(
                rule,
                delay=max(each.delay for each in applicable),
                minimum_threshold=max(each.minimum_threshold for each in applicable),
            )
        rule.check_threshold(intent)
        return rule

    def _list_candidates(self, rules: Sequence[LocalRule], request: RuleInput) -> list[LocalRule]:
        """Return those of `rules` that may decide the request if their limits allow it, in order."""
        candidates = [rule for rule in rules if self._decodes_enough(rule, request)]
        # An automatic rule that must not decide asks the holder, unless a later rule matches.
        return candidates + [replace(rule, action=ASK) for rule in candidates if rule.needs_holder(request)]

    def _decodes_enough(self, rule: LocalRule, request: RuleInput) -> bool:
        """Return whether the request is decoded well enough for this rule to decide it (R34).

        Only automatic rules are restricted. They never change a Safe's owners.
        """
        batch = request.intent.sign
        if rule.action != AUTO or batch is None:
            return True
        if request.changes_owners:
            return False
        return self._is_demo_rule(rule) or request.with_calls(rule.calls).is_fully_decoded

    def _is_demo_rule(self, rule: LocalRule) -> bool:
        """Return whether the rule may sign anything, because people experiment with all kinds of payload."""
        return self.demo and rule.bare_digests

    def list_missing_safeguards(self) -> list[tuple[str, str]]:
        """Return the path of each entry that the current version demands, with the reason and its remedy."""
        return [
            (f"rule[{position}].{entry}", problem)
            for position, rule in enumerate(self.rules)
            for entry, problem in rule.find_missing_safeguards().items()
            if not self._is_demo_rule(rule)
        ]

    def check(self, fields: FieldReader) -> None:
        """Refuse a file of the current version that lacks a safeguard. Raises WireError."""
        if self.version == self.LATEST and (missing := self.list_missing_safeguards()):
            raise WireError(*missing[0])


def _explain_not_automatic(rules: Sequence[LocalRule], request: RuleInput) -> RefusalError:
    """Return the refusal of a request whose only rules are automatic, and must not decide it."""
    if request.changes_owners:
        problem = "automatic rules never approve a change of who controls a Safe: add"
    # An automatic rule is no candidate for a call that fails a condition, but it knows the best reason.
    elif refusal := explain_call_or_login(rules, request):
        return refusal
    elif reason := request.unlisted_reason:
        problem = (
            f"no automatic rule signs this request, because {reason}: add it to the address book, or add"
        )
    else:
        problem = "the request cannot be decoded completely, so no automatic rule signs it: add"
    return RefusalError("no_rule", f'{problem} a rule with action = "ask" to policy.toml')


def _explain_not_covered(intent: Intent) -> RefusalError:
    """Return the refusal of a request to which no rule applies."""
    no_blind_rule = "no matching rule in policy.toml has `bare_digests = true`"
    if reason := _explain_forbidden(intent):
        return RefusalError("gives_account_away", f"{reason}; {no_blind_rule}")
    if intent.sign is not None and (reasons := intent.sign.blind_signing_reasons):
        problem = f"the request needs blind signing, because a message is {reasons[0]}"
        return RefusalError("bare_digest", f"{problem}; {no_blind_rule}")
    return RefusalError(
        "no_rule",
        f"no rule in policy.toml allows this {intent.type} request in vault {intent.vault_id}, and requests"
        " are denied by default",
    )


def _explain_forbidden(intent: Intent) -> str:
    """Return why a payload is too dangerous for a rule without `bare_digests`, or "" if none is."""
    effects = (effect for decoded in intent.decoded_payloads for effect in decoded.effects)
    return next(
        (effect.why for effect in effects if isinstance(effect, UnknownEffect) and effect.forbidden), ""
    )


DENY_ALL = LocalPolicy()


def load_policy(path: Path, coordinator_url: str) -> LocalPolicy:
    """Read and validate policy.toml. A missing file gives the empty policy, which refuses everything.

    Raises NodeError: bad_policy (which names the entry), auto_not_allowed (R11), demo_needs_loopback.
    """
    return _check_automatic_rules(read_toml(path, LocalPolicy) or DENY_ALL, coordinator_url)


def parse_policy(document: dict[str, Any], coordinator_url: str) -> LocalPolicy:
    """Validate an already parsed TOML document as a policy. It raises the same errors as `load_policy`."""
    return _check_automatic_rules(parse_toml_document(document, LocalPolicy), coordinator_url)


def _check_automatic_rules(policy: LocalPolicy, coordinator_url: str) -> LocalPolicy:
    """Return the policy after checking that it approves automatically only what R11 or demo mode allows."""
    if policy.demo and not is_loopback(coordinator_url):
        raise NodeError(
            "demo_needs_loopback", "demo = true is allowed only if the coordinator runs on this machine"
        )
    for position, rule in enumerate(policy.rules):
        forbidden = sorted(set(rule.types) - set(MAY_BE_AUTO))
        if rule.action == AUTO and forbidden and not policy.demo:
            raise NodeError(
                "auto_not_allowed",
                f"rule[{position}].action: {', '.join(forbidden)} requests must be approved by a person,"
                ' because they change who holds or controls the key: use "ask"',
            )
    return policy
