"""The pages on which the holder reads the node's rules, and sets automatic payments with their limits (R34).

A link can lead here from anywhere, so a GET never fills in the form. Only the reviewed text is ever saved.
"""

import re
from collections.abc import Iterator, Mapping

from mpc.xpub import path_text
from signers.checks.governance.seen_policies import find_policy, list_unread_approvers
from signers.checks.rules.local_policy import (
    ASK,
    AUTO,
    BY_PASSKEY,
    ON_NODE,
    LocalPolicy,
    LocalRule,
)
from signers.checks.rules.rule_advice import (
    describe_daily_use,
    describe_upgrade,
    explain_suspension,
    find_address_book,
    list_file_warnings,
    list_overlap_warnings,
    list_rule_warnings,
)
from signers.errors import NodeError
from signers.web import rule_assets, rule_form
from signers.web.forms import content_hash, stale_page_error
from signers.web.rendering import PageRenderer, PageResponse
from signers.workflow.history.policy_description import describe_names
from signers.workflow.node import SignerNode
from signers.workflow.rule_file import RuleFile
from wire.intents.intent import SIGN
from wire.policy.address_book import AddressBook
from wire.policy.fee_limits import DEFAULT_FEES
from wire.summaries.titles import TYPE_TITLES

_ACTIONS = {
    AUTO: "Your node approves without asking you",
    BY_PASSKEY: "Your passkey in the web console is enough",
    ASK: "Your node asks you",
    ON_NODE: "You must approve on your node",
}


class RulePages:
    """The views of the rules, for one browser session. The field `rule` identifies an existing rule."""

    def __init__(self, node: SignerNode, renderer: PageRenderer) -> None:
        self._node, self._store, self._renderer = node, node.store, renderer

    def respond(self, method: str, path: str, form: Mapping[str, str]) -> PageResponse | None:
        """Run the view for a path, or return None if the path is not a rule page. Raises NodeError."""
        if not path.startswith("/rules"):
            return None
        file = RuleFile(self._node.policy_path, self._store.setting("coordinator"))
        match method, path:
            case "GET", _ if form:
                return self._renderer.message(400, "Link refused", "A link cannot fill in your rules.")
            case "GET", "/rules":
                rules = [
                    (
                        self._describe_now(file.policy, rule),
                        [
                            *describe_daily_use(self._store, rule),
                            *(f"Warning: {x}." for x in self._warn_of_unread(rule)),
                        ],
                        _key(file, at) * file.is_from_page(at),
                        _can_change(file, at),
                    )
                    for at, rule in enumerate(file.policy.rules)
                ]
                return self._renderer.render(
                    "rules.html",
                    rules=rules,
                    passkey_alone=[TYPE_TITLES[each] for each in file.policy.passkey_alone],
                    warnings=list_file_warnings(file.policy),
                    can_upgrade=file.policy.version < LocalPolicy.LATEST,
                )
            case _, "/rules/upgrade":
                return self._review_or_upgrade(file, form, saves=method == "POST")
            case _, "/rules/form":
                return self._form_page(file, form)
            case "POST", "/rules/change":
                fields = rule_form.fill_form(file.tables[_find(file, form)])
                return self._form_page(file, fields | {"rule": form["rule"]})
            case "POST", "/rules/review" | "/rules/save":
                try:
                    return self._review_or_save(file, form, saves=path == "/rules/save")
                except NodeError as error:
                    if form.get("remove"):
                        raise
                    message = re.sub(r"^rule\[\d+\]\.(\w+)\S*:", _name_field, error.message)
                    return self._form_page(file, form, message)
        return None

    def _review_or_upgrade(self, file: RuleFile, form: Mapping[str, str], *, saves: bool) -> PageResponse:
        """Show what the file would approve in the current version, or save the version that was shown."""
        if file.policy.version == LocalPolicy.LATEST:
            return self._renderer.redirect("/rules")
        try:
            text, policy = file.draft_upgrade()
        except NodeError as error:
            return self._renderer.render("rule_upgrade.html", 409, error=error.message)
        if saves:
            if form.get("shown") != content_hash(file.text):
                raise stale_page_error()
            file.save(text)
            self._store.log("rules_upgraded", f"policy.toml now has version {policy.version}")
            return self._renderer.redirect("/rules")
        return self._renderer.render(
            "rule_upgrade.html",
            error="",
            rules=[(*self._describe(rule), self._list_risks(policy, rule)) for rule in policy.rules],
            passkey_alone=[TYPE_TITLES[each] for each in policy.passkey_alone],
            new_forms=describe_upgrade(file.policy),
            content_hash=content_hash(file.text),
        )

    def _list_risks(self, policy: LocalPolicy, rule: LocalRule) -> list[str]:
        anchors = (each.anchor for each in self._store.anchors.all() if _signs_in(rule, each.anchor.vault_id))
        books = [book for each in anchors if (book := find_address_book(self._store, each)) is not None]
        overlaps = (each.rstrip(".") for each in list_overlap_warnings(self._store, policy, rule))
        return [*list_rule_warnings(rule, books), *overlaps]

    def _warn_of_unread(self, rule: LocalRule) -> Iterator[str]:
        """Yield a warning for each vault whose approvers the rule ignores because they are unread (R42)."""
        for each in self._store.anchors.all() if rule.outside_approvals and rule.counts_passkeys else ():
            policy = find_policy(self._store, each.anchor) if _signs_in(rule, each.anchor.vault_id) else None
            if policy and (unread := list_unread_approvers(self._store, policy)):
                yield (
                    f"this rule does not count {', '.join(x.name for x in unread)} until you have checked the"
                    f' policy of vault {self._store.vault_names.label(policy.vault_id)} under "Vaults"'
                )

    def _form_page(self, file: RuleFile, form: Mapping[str, str], error: str = "") -> PageResponse:
        """Return the form. Its assets depend on the vault, so the vault is chosen first."""
        anchors = {record.anchor.vault_id: record.anchor for record in self._store.anchors.all()}
        anchor = anchors.get(min(anchors) if len(anchors) == 1 else form.get("vault", ""))
        book = find_address_book(self._store, anchor) if anchor else None
        return self._renderer.render(
            "rule_form.html",
            400 if error else 200,
            error=error,
            fields={name: form.get(name, "") for name in rule_form.list_fields(form)},
            vaults=[(each, f"Vault {self._store.vault_names.label(each)}") for each in anchors],
            vault_id=anchor.vault_id if anchor else "",
            has_book=book is not None,
            assets=rule_assets.list_choices(book or AddressBook()),
            default_fees=DEFAULT_FEES,
            actions=[(action, _ACTIONS[action]) for action in (AUTO, BY_PASSKEY)],
            amounts=rule_form.AMOUNTS,
            rows=rule_form.count_rows(form),
        )

    def _review_or_save(self, file: RuleFile, form: Mapping[str, str], *, saves: bool) -> PageResponse:
        if form.get("remove"):
            position, warnings, networks, names = _find(file, form), [], [], []
            rule, (text, policy) = file.policy.rules[position], file.draft(position, None, replaces=True)
        else:
            anchor = self._node.anchor(form.get("vault", ""))
            found = find_address_book(self._store, anchor)
            if found is None and form.get("to", "").strip():
                raise NodeError(
                    "bad_rule",
                    "your node has not received the vault's address book: try again after the next payment",
                )
            position, text, policy = _draft_rule(file, form, book := found or AddressBook())
            rule = policy.rules[position]
            if reason := policy.find_unreachable_rules(self._store.setting("organisation_id")).get(position):
                raise NodeError("bad_rule", f"this rule would never match: {reason}")
            networks = rule_assets.describe_networks(rule, book)
            names = describe_names(self._store, anchor.vault_id, rule, book)
            warnings = [*list_rule_warnings(rule, [book]), *self._warn_of_unread(rule)]
            warnings += (each.rstrip(".") for each in list_overlap_warnings(self._store, policy, rule))
            warnings += list_file_warnings(policy)
            if any(
                each is not rule and each.pays_unattended and _signs_in(each, *rule.vaults)
                for each in policy.rules
            ):
                warnings.append(
                    "this rule does not lower your other automatic rules: change or remove those to pay less"
                )
        shown = content_hash(text, *networks, *names, *warnings)
        if saves and form.get("shown") == shown:
            file.save(text)
            self._store.log(
                "rule_removed" if form.get("remove") else "rule_saved", ": ".join(self._describe(rule))
            )
            return self._renderer.redirect("/rules")
        return self._renderer.render(
            "rule_review.html",
            409 if saves else 200,
            has_changed=saves,
            rule=self._describe_now(policy, rule),
            warnings=warnings,
            networks=networks,
            names=names,
            others=[
                (*self._describe(other), at < position)
                for at, other in enumerate(policy.rules)
                if other is not rule and _signs_in(other, *rule.vaults)
            ],
            fields={name: form[name] for name in rule_form.list_fields(form) if name in form},
            content_hash=shown,
        )

    def _describe_now(self, policy: LocalPolicy, rule: LocalRule) -> tuple[str, str, str]:
        return *self._describe(rule), explain_suspension(self._store, policy, rule)

    def _describe(self, rule: LocalRule) -> tuple[str, str]:
        """Return what a parsed rule does, and its conditions, in words."""
        label = self._store.vault_names.label
        vaults = ", ".join("every vault" if each == "*" else f"vault {label(each)}" for each in rule.vaults)
        sign = "Payments" if rule.for_payments else "Payments and other signatures"
        types = ", ".join(sign if each == SIGN else TYPE_TITLES[each] for each in rule.types)
        if not vaults:
            return f"{types}: Turned off, because the rule names no vault", ""
        conditions = (
            rule.description,
            "those hours mean all day" if rule.hours and rule.hours.start == rule.hours.end else "",
            "operations such as staking count as payments"
            if rule.for_payments and rule.pays_unattended
            else "",
            ""
            if () in rule.paths
            else f"only from the keys {', '.join(map(path_text, rule.paths))} and those below",
            "" if {*rule.schemes} == {*LocalRule.schemes} else f"only with {', '.join(rule.schemes)}",
            f"only in groups that need {rule.minimum_threshold} or more holders"
            * (rule.minimum_threshold > 2),
            f"after a delay of {rule.delay / 3600:g} hours" if rule.delay else "",
            f"at most {rule.refreshes_per_day} Refreshes of a group a day" if rule.refreshes_per_day else "",
            "also with blind signing" if rule.bare_digests else "",
            'only with "not frozen" statements of other nodes' if rule.not_frozen_by else "",
        )
        return f"{types} in {vaults}: {_ACTIONS[rule.action]}", "; ".join(filter(None, conditions))


def _draft_rule(file: RuleFile, form: Mapping[str, str], book: AddressBook) -> tuple[int, str, LocalPolicy]:
    """Return the position of the form's rule, and the text and the policy that have it.

    A new rule comes just before the vault's last Sign rule without limits, so the others still decide first.
    It inherits that rule's restrictions, such as `paths` and `delay`.
    """
    rules, vault_id, replaces = file.policy.rules, form["vault"], bool(form.get("rule"))
    by_hand = [at for at, each in enumerate(rules) if _signs_in(each, vault_id) and not _can_change(file, at)]
    general = [at for at in by_hand if not rules[at].names_of_set_limits]
    is_edited = any(
        _signs_in(x, vault_id) and file.tables[at].keys() - rule_form.ENTRIES for at, x in enumerate(rules)
    )
    if (by_hand or is_edited) and not (general or replaces):
        raise NodeError(
            "bad_rule",
            "your hand-written rules refuse every payment outside their limits, which a new rule would undo:"
            " use an editor",
        )
    position = _find(file, form) if replaces else max(general, default=len(rules))
    if replaces and rules[position].vaults != (vault_id,):
        raise NodeError("bad_rule", "a rule cannot move to another vault: add a new rule there")
    base = file.tables[position] if position < len(rules) else {}
    dropped = rule_form.ENTRIES if replaces else (*rule_form.ENTRIES, "bare_digests", "refreshes_per_day")
    kept = {name: value for name, value in base.items() if name not in dropped}
    return position, *file.draft(position, rule_form.read_rule(form, book) | kept, replaces=replaces)


def _name_field(entry: re.Match[str]) -> str:
    return f'"{rule_form.LABELS.get(entry[1], entry[1])}"'


def _can_change(file: RuleFile, position: int) -> bool:
    return file.is_from_page(position) and rule_form.can_show(file.tables[position])


def _signs_in(rule: LocalRule, *vault_ids: str) -> bool:
    return SIGN in rule.types and bool({"*", *vault_ids} & {*rule.vaults})


def _key(file: RuleFile, position: int) -> str:
    return content_hash(repr(file.tables[position]))


def _find(file: RuleFile, form: Mapping[str, str]) -> int:
    """Return the position of the rule that the form changes. Raises NodeError if it has changed meanwhile."""
    for position in range(len(file.tables)):
        is_offered = file.is_from_page(position) if form.get("remove") else _can_change(file, position)
        if is_offered and _key(file, position) == form.get("rule"):
            return position
    raise stale_page_error()
