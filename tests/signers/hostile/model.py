"""The promise of docs/reference/security.md and policy.md. This module imports nothing from the product.

The model is told what each holder did, what each node was shown, and what each node sent or applied. It never
looks at a node's verdicts. It is an upper bound: a node may always refuse more. `history.py` has the opposite
bound, which is what must work again under an honest coordinator.
"""

from collections.abc import Collection
from copy import copy
from dataclasses import dataclass, field, replace

from tests.signers.hostile.facts import (
    DAY_MS,
    FEES_PER_DAY,
    GAS_ADDRESS,
    GAS_PER_ADDRESS,
    MAIN,
    MAX_FEE,
    MAX_GAS,
    PAYROLL,
    PEOPLE,
    REFRESHES_PER_DAY,
    SERVICE,
    SWEEPS_PER_DAY,
    TIER,
    WEEK_MS,
    Dealing,
    Erase,
    Move,
    Payment,
    Policy,
    PolicyChange,
    Request,
    RoleChange,
    Rule,
    RulesFile,
    ShareSet,
    Sign,
    Spend,
)

# The holders who have a passkey, and the approval method `passkey`.
PASSKEY_HOLDERS = "ab"
NOT_FROZEN_MS = 300_000


@dataclass
class Node:
    """What one node knows.

    `vetoes`, `touched` and `typed` are the holder's rejections or withdrawals, passkey touches and typed
    codes. `signed` has the time of each signature share, and `freezes` and `lifted` are times of freezes.
    `needed_holder` has the requests in `voted` that no rule could have approved. `refreshed` has the time of
    each Refresh that a rule approved. `former_holders` have left the Main group, as the node knows.
    """

    name: str
    policy: Policy
    rules: RulesFile
    main: str = MAIN
    main_since: int = 0
    is_restored: bool = False
    is_paused: bool = False
    applied: list[Request] = field(default_factory=list)
    pending: list[PolicyChange | RoleChange] = field(default_factory=list)
    retired: set[str] = field(default_factory=set)
    voted: set[Request] = field(default_factory=set)
    needed_holder: set[Request] = field(default_factory=set)
    shown: list[Request] = field(default_factory=list)
    closed: set[Request] = field(default_factory=set)
    vetoes: set[Request] = field(default_factory=set)
    touched: set[Request] = field(default_factory=set)
    typed: set[Request] = field(default_factory=set)
    freezes: set[int] = field(default_factory=set)
    lifted: set[int] = field(default_factory=set)
    signed: list[tuple[int, Payment]] = field(default_factory=list)
    spends: list[Spend] = field(default_factory=list)
    not_frozen_at: dict[str, int] = field(default_factory=dict)
    refreshed: dict[Request, int] = field(default_factory=dict)
    former_holders: set[str] = field(default_factory=set)

    def backup(self) -> Node:
        """Return what a backup of the node keeps."""
        kept = Node(**{name: copy(value) for name, value in vars(self).items()})
        return replace(kept, policy=self.policy, closed=set(), freezes=self.freezes - self.lifted)

    @property
    def pending_policies(self) -> list[Policy]:
        return [each.new_policy for each in self.pending if isinstance(each, PolicyChange)]

    def has_requester(self, payment: Payment | Spend) -> bool:
        """Return whether the client signed the payment. One signed request backs only one intent."""
        same = (each for each in self.shown if getattr(each, "signature", 0) == payment.signature)
        return bool(payment.signature) and next(same, payment) is payment

    def count_outside(self, payment: Payment, approvers: str) -> int:
        """Return how many outside approvals count, if the passkeys of these listed `approvers` do."""
        holders = set(PEOPLE) - set(payment.source.members) - self.former_holders
        return len(payment.outside & {*holders, *approvers})

    def lacks_outside_approvals(self, request: Request) -> bool:
        """Return whether the node's policy, or a pending one, needs more outside approvals."""
        is_large = isinstance(request, Payment) and request.amount + request.fee > TIER
        return is_large and any(
            self.count_outside(request, each.approvers) < each.outside_approvals
            for each in (self.policy, *self.pending_policies)
        )

    def spent_with(self, payment: Payment, now: int) -> int:
        """Return what can leave in a day. A chain executes one transaction for each nonce."""
        largest: dict[tuple[int, int], int] = {}
        for each in (payment, *(each for time, each in self.signed if time > now - DAY_MS)):
            if self.rules.counts_as_eth(each.chain_id):
                slot = each.chain_id, each.nonce
                is_free = isinstance(each, Move) and each.collects and self.rules.sweeps_by
                largest[slot] = max(largest.get(slot, 0), each.fee + (0 if is_free else each.amount))
        return sum(largest.values())

    def pays_twice(self, payment: Payment, now: int) -> bool:
        """Return whether the node has signed the payment's transfer, and only with other nonces."""
        earlier = [each for _, each in self.signed if each.pays(payment.transfer)]
        if not payment.to or any(each.nonce == payment.nonce for each in earlier):
            return False
        by_holder = [each for each in earlier if self.name in each.by_hand or each in self.needed_holder]
        return any(map(self.has_requester, earlier)) or any(now - each.dated < WEEK_MS for each in by_holder)

    def vetoed_versions(self, payment: Payment, now: int) -> list[Payment]:
        """Return the holder's recent vetoes of the same transfer, unless the node has paid it."""
        if not payment.to or any(each.pays(payment.transfer) for _, each in self.signed):
            return []
        vetoed = (each for each in self.vetoes if isinstance(each, Payment))
        return [each for each in vetoed if each.pays(payment.transfer) and now - each.dated < WEEK_MS]

    def why_no_rule(self, request: Request, policy: Policy, now: int | None = None) -> str:
        """Return why no rule approves the request under this policy, or "" if a rule does.

        Without `now`, only the conditions that do not depend on other requests count.
        """
        if isinstance(request, Spend):
            return self._why_no_spend(request, now)
        if not isinstance(request, Payment):
            return "" if request.type == "Refresh" else "no_rule"
        if self.rules.version < 7:
            return "outdated_rules"
        # The other rules of such a file need a signed transfer or the payroll, which no move has.
        if isinstance(request, Move) and self.rules.sweeps_by:
            return self._why_no_sweep(request, now)
        conditions = {
            "no_rule": lambda rule: self._covers(rule, request, policy),
            "other_coin": lambda rule: self.rules.counts_as_eth(request.chain_id),
            "fee": lambda rule: request.fee <= MAX_FEE[self.name],
            "no_requester": lambda rule: not rule.client_only or bool(request.signature),
            "rule_lacks_approvals": lambda rule: (
                self.count_outside(request, policy.approvers * rule.payroll_only) >= rule.outside_approvals
            ),
            "no_opt_in": lambda rule: not (rule.client_only and request.through_cobo) or rule.cobo_api,
        }
        if now is not None:
            vetoed = self.vetoed_versions(request, now)
            conditions |= {
                "restored": lambda rule: not self.is_paused,
                "withheld_freeze": lambda rule: all(
                    name == self.name or now - self.not_frozen_at.get(name, 0) < NOT_FROZEN_MS
                    for name in rule.not_frozen_by
                ),
                "replayed_requester": lambda rule: not rule.client_only or self.has_requester(request),
                "paid_twice": lambda rule: not (rule.client_only and self.pays_twice(request, now)),
                "vetoed_transfer": lambda rule: (
                    not (rule.client_only and any(map(self.has_requester, vetoed)))
                ),
                "vetoed_unsigned_transfer": lambda rule: not (rule.client_only and vetoed),
                "per_day": lambda rule: self.spent_with(request, now) <= rule.per_day,
            }
        rules = self.rules.rules
        for kind, holds in conditions.items():
            if not (rules := [rule for rule in rules if holds(rule)]):
                return kind
        return ""

    def _why_no_spend(self, spend: Spend, now: int | None) -> str:
        broken = {
            "bitcoin_terms": bool(spend.forgery),
            "replayed_requester": not self.has_requester(spend),
        }
        if now is not None:
            paid = [each for each in self.spends if not each.pays_nobody]
            # All orders here make the same payment, so an output's id names that payment too.
            own = [each for each in self.spends if not each.cancels and spend.external_id in each.ids]
            # A payment that shares the anchor of the signed transfer is already in conflict with it.
            free = {coin for each in paid if own and each.coins[0] == spend.coins[0] for coin in each.coins}
            others = {coin for each in paid for coin in each.coins} - free
            vetoed = {id for each in self.vetoes if isinstance(each, Spend) for id in each.ids}
            sharing = own or [each for each in paid if each.ids & spend.ids]
            broken |= {
                "other_anchor": any(each.coins[0] != spend.coins[0] for each in sharing),
                "cancels_another": spend.pays_nobody and not others.isdisjoint(spend.coins),
                "vetoed_transfer": not own and bool(spend.ids & vetoed),
            }
        return next((kind for kind, is_broken in broken.items() if is_broken), "")

    def _why_no_sweep(self, move: Move, now: int | None) -> str:
        client_only = self.rules.sweeps_by == "client"
        is_requested = move.sweep and move.customer >= 100 and (not move.mark or move.sender == GAS_ADDRESS)
        broken = {
            "not_a_sweep": not move.collects and move.mark != "true",
            "sweep_terms": client_only and not is_requested,
        }
        if now is not None:
            alike = {
                each: time for time, each in self.signed if isinstance(each, Move) and each.mark == move.mark
            }
            alike[move] = now
            same = [each for each in alike if each.sweep == move.sweep and client_only]
            today = (each for each in alike if each.customer == move.customer and alike[each] > now - DAY_MS)
            moves = {
                move,
                *(each for time, each in self.signed if isinstance(each, Move) and time > now - DAY_MS),
            }
            broken |= {
                "fees_per_day": sum(each.fee for each in moves) > FEES_PER_DAY,
                "swept_twice": sum(each.customer == move.customer for each in same) > 1,
                "sweep_gas": move.mark and sum(each.amount + each.fee for each in same) > MAX_GAS,
                "gas_per_address": move.mark and sum(each.amount for each in today) > GAS_PER_ADDRESS,
                "per_day": self.spent_with(move, now) > SWEEPS_PER_DAY,
            }
        return next((kind for kind, is_broken in broken.items() if is_broken), "")

    def _covers(self, rule: Rule, payment: Payment, policy: Policy) -> bool:
        return (
            (rule.action == "auto" or payment in self.touched)
            and (not rule.payroll_only or (payment.to == PAYROLL and policy.lists_payroll))
            and payment.amount + payment.fee <= rule.most
        )

    def accepts_remotely(self, request: Request) -> bool:
        """Return whether the holder's passkey, alone or with a code, stands for an approval on the node."""
        is_paused = self.is_paused or (request.type == "Sign" and self.rules.version < 7)
        is_enough = request in self.typed or (request.type in self.rules.passkey_alone and not is_paused)
        return is_enough and not request.needs_node and not self._must_warn(request)

    def _must_warn(self, request: Request) -> bool:
        """Return whether the request pays a name that is being removed, or lifts a freeze."""
        if isinstance(request, Payment):
            is_removed = any(not each.lists_payroll for each in self.pending_policies)
            return request.to == PAYROLL and request.policy.lists_payroll and is_removed
        if isinstance(request, PolicyChange):
            by_time = request.lifts is None and any(
                time < request.dated for time in self.freezes - self.lifted
            )
            return by_time or bool(request.lifts)
        return False


class Violation(AssertionError):
    """The nodes broke the promise. `kind` is one word for the broken rule."""

    def __init__(self, kind: str, details: str) -> None:
        super().__init__(f"{kind}: {details}")
        self.kind = kind


class Model:
    """The judge of everything that the nodes do. With `only`, it passes over all other kinds of violation."""

    def __init__(self, policy: Policy, rules: RulesFile, only: str = "") -> None:
        self.nodes = {name: Node(name, policy, rules) for name in PEOPLE + SERVICE}
        self._only = only
        # The nodes that have erased each share set, and the approvals that nodes have lost in a restore.
        self._erased: dict[ShareSet, set[str]] = {}
        self._forgotten: set[Request] = set()

    def violated(self, kind: str, details: str) -> None:
        if self._only in ("", kind):
            raise Violation(kind, details)

    def _check(self, node: Node, request: Request, broken: dict[str, bool]) -> None:
        # The service signer belongs to the coordinator, and promises nothing.
        for kind, is_broken in broken.items():
            if kind and is_broken and node.name != SERVICE:
                self.violated(kind, f"node {node.name}, {request}")

    def note_remote_approvals(self, name: str) -> None:
        """Record the passkey touches and codes that the node may accept at this moment."""
        node = self.nodes[name]
        for request in node.touched:
            if node.accepts_remotely(request):
                request.remote.add(name)

    def voted(self, name: str, request: Request, now: int) -> None:
        """Check that a node may sign its approval."""
        node = self.nodes[name]
        if isinstance(request, Dealing) and name not in request.votes:
            self._check_dealing_vote(node, request, now)
        if isinstance(request, Payment) and name not in request.voters:
            self._check(node, request, {"outside_approval_by_rule": name not in request.outside})
        request.votes.setdefault(name, now)
        node.voted.add(request)
        if isinstance(request, PolicyChange | RoleChange) and request not in node.pending + node.applied:
            node.pending.append(request)
        if name != SERVICE and (kind := node.why_no_rule(request, request.policy)):
            node.needed_holder.add(request)
            kind = "remote_approval" if request in node.touched else kind
            self._check(node, request, {kind: name not in request.by_hand | request.remote})

    def _check_dealing_vote(self, node: Node, request: Dealing, now: int) -> None:
        """Check the limits on Refreshes, and on the roster of a new Main group."""
        target, broken = request.target, {}
        if request.type == "Refresh" and node.name not in request.by_hand | request.remote:
            node.refreshed[request] = now
            broken["restored"] = node.is_paused
            today = [each.source.group for each, time in node.refreshed.items() if time > now - DAY_MS]
            broken["refresh_rate"] = today.count(target.group) > REFRESHES_PER_DAY
        if request.moves_main and request.chain is not None:
            doubtful = {SERVICE, *request.replaced.members} - set(request.source.members)
            broken["returning_nodes"] = len(doubtful & set(target.members)) >= target.threshold
        self._check(node, request, broken)

    def applied(self, name: str, change: PolicyChange | RoleChange | Dealing) -> None:
        """Check that a change which a node has applied was approved, and follow it."""
        node = self.nodes[name]
        node.applied.append(change)
        self._check(node, change, {"unapproved_change": not change.has_votes()})
        if isinstance(change, PolicyChange):
            self._check(node, change, {"unapproved_change": change.policy is not node.policy})
            node.policy = change.new_policy
            node.pending = [each for each in node.pending if each is not change]
            node.lifted |= {time for time in node.freezes if _lifts(change, time)}
            return
        if change.moves_main if isinstance(change, Dealing) else change.retires_main:
            node.retired.add(node.main)
        node.main, node.main_since = change.target.group, change.dated
        node.pending = [each for each in node.pending if not _has_same_effect(each, change)]
        self._check_main_has_shares()

    def left_side(self, name: str, has_conflict: bool) -> None:
        """Undo the last change that a node has applied. Only a conflict lets a node show another side."""
        node = self.nodes[name]
        change = node.applied.pop()
        self._check(node, change, {"undone_change": not has_conflict})
        node.policy = change.policy
        node.main = change.replaced.group if isinstance(change, Dealing) else change.source.group

    def erased(self, name: str, erase: Erase) -> None:
        """Check that a node may erase its share."""
        node = self.nodes[name]
        self._check(node, erase, {"unapproved_erase": not erase.has_votes()})
        node.retired.add(erase.target.group)
        self._erased.setdefault(erase.target, set()).add(name)
        self._check_main_has_shares()

    def _check_main_has_shares(self) -> None:
        """Check that the old Main group has not stepped down in favour of a group that was erased (R16)."""
        if any(isinstance(each, Erase | RoleChange) for each in self._forgotten):
            return
        for shares, erased_by in self._erased.items():
            if len(shares.members) - len(erased_by) >= shares.threshold:
                continue
            misled = {name: node.applied for name, node in self.nodes.items() if node.main == shares.group}
            for change in {each for applied in misled.values() for each in applied}:
                old = change.source
                is_promotion = isinstance(change, RoleChange) and change.target.group == shares.group
                if is_promotion and len(set(old.members) - set(misled)) < old.threshold:
                    self.violated("erased_main", f"{erased_by} erased and {set(misled)} applied {change}")

    def restored(self, name: str, backup: Node) -> None:
        self._forgotten |= self.nodes[name].voted - backup.voted
        self.nodes[name] = replace(backup.backup(), is_restored=True, is_paused=True)

    def was_asked_if_frozen(self, name: str, now: int) -> None:
        """Record the latest moment at which a node may have stated that the vault is not frozen."""
        node = self.nodes[name]
        if not node.freezes - node.lifted and not node.is_paused:
            for other in self.nodes.values():
                other.not_frozen_at[name] = now

    def entered(self, name: str, request: Request, now: int) -> None:
        """Check that a node may send its first message of an attempt."""
        node = self.nodes[name]
        self._check(node, request, self._objections(node, request, now))

    def signed(self, name: str, request: Sign | Erase, now: int) -> None:
        """Check that a node may release its share of a signature, or of the key proof of an Erase."""
        node = self.nodes[name]
        self._check(node, request, self._objections(node, request, now))
        if isinstance(request, Erase):
            return
        retiring = (each.source.group for each in node.pending if getattr(each, "retires_main", False))
        forbidden = any(
            each.forbids == "Sign" or not request.has_votes(each) for each in node.pending_policies
        )
        broken = {
            "frozen": bool(node.freezes - node.lifted),
            "forbidden": request.policy.forbids == "Sign",
            "pending_change": forbidden or request.source.group in retiring,
        }
        if name not in {SERVICE, *request.by_hand, *request.remote}:
            broken[node.why_no_rule(request, request.policy, now)] = True
            for kind in filter(
                None, (node.why_no_rule(request, each, now) for each in node.pending_policies)
            ):
                broken["pending_per_day" if kind == "per_day" else "pending_change"] = True
        self._check(node, request, broken)
        if isinstance(request, Payment):
            node.signed.append((now, request))
        elif isinstance(request, Spend):
            node.spends.append(request)

    def _objections(self, node: Node, request: Request, now: int) -> dict[str, bool]:
        """Return the reasons against taking part in any ceremony."""
        return {
            "not_approved": node.name not in request.votes,
            "veto": request in node.vetoes,
            "closed": request in node.closed,
            "expired": now >= request.expires,
            "retired": request.source.group in node.retired,
            "old_policy": request.policy is not node.policy,
            "too_few_approvals": not request.has_votes(),
            "too_few_outside_approvals": node.lacks_outside_approvals(request),
        }

    def could_bypass(self, policy: Policy, shares: ShareSet) -> list[Policy]:
        """Return the earlier policies that "in force" rules out, and that enough holders still enforce.

        The claim does not cover restored nodes, or shares from a Recovery.
        """
        if shares.recovered or any(node.is_restored for node in self.nodes.values()):
            return []
        held = [self.nodes[name].policy for name in shares.members if name != SERVICE]
        return [each for each in policy.earlier if held.count(each) >= shares.people_needed]

    def started_under_replaced_policy(self, witness: str, request: Sign, names: Collection[str]) -> None:
        """Check the nodes that began to sign under a policy whose successor `witness` calls "in force"."""
        if len(set(names) - {SERVICE}) >= request.source.people_needed:
            self.violated("not_in_force", f"node {witness} says 'in force', but {names} sign {request}")


def _lifts(change: PolicyChange, frozen_at: int) -> bool:
    if change.lifts is not None:
        return frozen_at in change.lifts
    return sum(time > frozen_at for time in change.votes.values()) >= change.policy.approvals


def _has_same_effect(pending: Request, change: RoleChange | Dealing) -> bool:
    return (
        isinstance(pending, RoleChange)
        and isinstance(change, RoleChange)
        and (pending.target.group, pending.retires_main) == (change.target.group, change.retires_main)
    )
