"""The promise of docs/reference/security.md and policy.md. This module imports nothing from the product.

The model is told what each holder did, what each node was shown, and what each node sent or applied. It never
looks at a node's verdicts. It is an upper bound: a node may always refuse more. `history.py` has the opposite
bound, which is what must work again under an honest coordinator.

Authority is judged by the true history (`truth.py`), so a signature that an identity key has made without a
share counts for nothing, whatever a node was told. A node's ignorance excuses it only where no proof could
help, because a relay can drop any message:

* A freeze, a veto, a new policy and the removal of a listed approver only take authority away. A node from
  which they are withheld sees exactly what it would see if they had not happened.
* The same holds for the end of a share set, but only while its holders really use their shares.
* A restore brings back the node of an earlier time, without the later vetoes and payments. The node knows
  that it was restored, so this does not excuse a daily limit.
"""

from collections.abc import Collection, Iterable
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
from tests.signers.hostile.truth import Truth, moves_main, shows_later_set

# The holders who have a passkey, and the approval method `passkey`.
PASSKEY_HOLDERS = "ab"
NOT_FROZEN_MS = 300_000
# The reasons why an outside approval does not count. Each is also the kind of violation if a node counts it.
_FLAWS = ("forgotten_veto", "unpinned_approver", "outdated_share", "former_holders")


@dataclass
class Node:
    """What one node knows.

    `vetoes`, `touched` and `typed` are the holder's rejections or withdrawals, passkey touches and typed
    codes. `signed` has the time of each signature share, and `freezes` and `lifted` are times of freezes.
    `needed_holder` has the requests in `voted` that no rule could have approved. `refreshed` has the time of
    each Refresh that a rule approved. `verified` has the entries that the node has stored, and
    `outside_vetoes` each veto that it was given, as a payment, a person and an act. `forgotten` has the
    signature shares that a restore has removed from `signed`.
    """

    name: str
    policy: Policy
    rules: RulesFile
    truth: Truth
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
    verified: set[Request] = field(default_factory=set)
    unpinned: set[str] = field(default_factory=set)
    outside_vetoes: set[tuple[Payment, str, str]] = field(default_factory=set)
    forgotten: list[tuple[int, Payment]] = field(default_factory=list)

    def backup(self) -> Node:
        """Return what a backup of the node keeps."""
        kept = Node(**{name: copy(value) for name, value in vars(self).items()})
        freezes = self.freezes - self.lifted
        return replace(kept, policy=self.policy, truth=self.truth, closed=set(), freezes=freezes)

    @property
    def knows_everything(self) -> bool:
        return self.verified >= {*self.truth.effective}

    @property
    def pending_policies(self) -> list[Policy]:
        return [each.new_policy for each in self.pending if isinstance(each, PolicyChange)]

    def has_requester(self, payment: Payment | Spend) -> bool:
        """Return whether the client signed the payment. One signed request backs only one intent."""
        same = (each for each in self.shown if getattr(each, "signature", 0) == payment.signature)
        return bool(payment.signature) and next(same, payment) is payment

    def _count_outside(
        self, payment: Payment, approvers: str, main: ShareSet, overlooked: Collection[str]
    ) -> int:
        """Return how many of the holders of `main`, and of the listed `approvers`, have really approved.

        The `overlooked` flaws do not stop an approval from counting.
        """
        holders = {name for name in main.members if name in payment.outside}
        if "outdated_share" not in overlooked:
            if self._has_proof_against(main):
                holders = set()
            elif not self.truth.is_live(main):
                # The end of the set was withheld, and these holders still have its shares.
                holders = {name for name in holders if payment.outside[name] is main}
        if "former_holders" in overlooked:
            holders |= payment.forged & {*main.members}
        counted = (holders - {*payment.source.members}) | (payment.outside.keys() & {*approvers})
        if "unpinned_approver" not in overlooked:
            counted -= self.unpinned
        vetoes = {(name, act) for each, name, act in self.outside_vetoes if each is payment}
        if "forgotten_veto" in overlooked:
            return len(counted)
        is_rejected = any(act == "reject" for _, act in vetoes)
        return 0 if is_rejected else len(counted - {name for name, _ in vetoes})

    def _has_proof_against(self, main: ShareSet) -> bool:
        """Return whether the node has verified an entry that came after the end of this Main set."""
        return main.group != self.main or any(
            shows_later_set(entry, main)
            or any(moves_main(each) and each not in self.applied for each in entry.chain or ())
            for entry in self.verified
        )

    def _why_too_few(self, payment: Payment, approvers: str, needed: int, otherwise: str) -> str:
        """Return "" if a payment has its outside approvals, or else the flaw that a node would overlook."""
        for position, kind in enumerate(("", *_FLAWS)):
            counts = (self._count_outside(payment, approvers, x, _FLAWS[:position]) for x in self._main_sets)
            if max(counts) >= needed:
                return kind
        return otherwise

    @property
    def _main_sets(self) -> list[ShareSet]:
        groups = {MAIN, *(each.target.group for each in self.truth.effective if moves_main(each))}
        return [each for each in self.truth.sets if each.group in groups]

    def why_tier_is_unmet(self, request: Request) -> str:
        """Return why the node's policy, or a pending one, needs more outside approvals, or else ""."""
        if not isinstance(request, Payment) or request.amount + request.fee <= TIER:
            return ""
        kinds = (
            self._why_too_few(request, each.approvers, each.outside_approvals, "too_few_outside_approvals")
            for each in (self.policy, *self.pending_policies)
        )
        return next(filter(None, kinds), "")

    def _why_rule_is_unmet(self, rule: Rule, payment: Payment, policy: Policy) -> str:
        if not rule.outside_approvals:
            return ""
        approvers = policy.approvers * rule.payroll_only
        if kind := self._why_too_few(payment, approvers, rule.outside_approvals, "rule_lacks_approvals"):
            return kind
        # Whoever can pay anybody has the power of the key, which fewer than t holders must not have.
        has_quorum = any(self._count_outside(payment, "", x, ()) >= x.threshold for x in self._main_sets)
        return "" if rule.payroll_only or has_quorum else "below_threshold"

    def _is_within_day(
        self, rule: Rule, payment: Payment, now: int, signed: Iterable[tuple[int, Payment]]
    ) -> bool:
        # A rule with `outside_approvals` has its own total, without what the holder's rule has allowed.
        counted = (x for x in signed if not (rule.outside_approvals and self.name in x[1].by_hand))
        return self.spent_with(payment, now, counted) <= rule.per_day

    def spent_with(self, payment: Payment, now: int, earlier: Iterable[tuple[int, Payment]]) -> int:
        """Return what can leave in a day. A chain executes one transaction for each nonce."""
        largest: dict[tuple[int, int], int] = {}
        for each in (payment, *(each for time, each in earlier if time > now - DAY_MS)):
            if self.rules.counts_as_eth(each.chain_id):
                slot = each.chain_id, each.nonce
                is_free = isinstance(each, Move) and each.collects and self.rules.sweeps_by
                largest[slot] = max(largest.get(slot, 0), each.fee + (0 if is_free else each.amount))
        return sum(largest.values())

    def pays_twice(self, payment: Payment, now: int) -> bool:
        """Return whether the node has signed the payment's transfer, and only with other nonces.

        Other nodes' payments do not count here, because each transaction has a new signature of the client,
        which is its word that the transfer is still open. test_replayed_orders.py replays the old signatures.
        """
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
            **{
                kind: lambda rule, kind=kind: self._why_rule_is_unmet(rule, request, policy) != kind
                for kind in ("rule_lacks_approvals", *_FLAWS, "below_threshold")
            },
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
                "repeated_payment": lambda rule: (
                    not (rule.outside_approvals and _list_repeated(request, self.signed, now))
                ),
                "per_day": lambda rule: self._is_within_day(rule, request, now, self.signed),
                "forgotten_per_day": lambda rule: self._is_within_day(
                    rule, request, now, self.signed + self.forgotten
                ),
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
                "per_day": self.spent_with(move, now, self.signed) > SWEEPS_PER_DAY,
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

    def __init__(self, policy: Policy, rules: RulesFile, truth: Truth, only: str = "") -> None:
        self.nodes = {name: Node(name, policy, rules, truth) for name in PEOPLE + SERVICE}
        self.truth, self._only = truth, only
        # The people who have released a signature share of each request, and the payments with enough shares.
        self._released: dict[Request, set[str]] = {}
        self._paid: list[tuple[int, Payment]] = []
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
            self._check_outside_vote(node, request, now)
        request.votes.setdefault(name, now)
        node.voted.add(request)
        if isinstance(request, PolicyChange | RoleChange) and request not in node.pending + node.applied:
            node.pending.append(request)
        if name != SERVICE and (kind := node.why_no_rule(request, request.policy)):
            node.needed_holder.add(request)
            kind = "remote_approval" if request in node.touched else kind
            self._check(node, request, {kind: name not in request.by_hand | request.remote})

    def _check_outside_vote(self, node: Node, payment: Payment, now: int) -> None:
        """Check that a holder has approved, has not knowingly left the group, and keeps their daily limit."""
        shares, rules = payment.outside.get(node.name), node.rules
        dealings = (each for each in node.verified if isinstance(each, Dealing) and each.replaced is shares)
        standing = (each for each in node.voted - node.vetoes if isinstance(each, Payment))
        released = [(each.votes[node.name], each) for each in standing if node.name in each.outside]
        limit = rules.asks_per_day + sum(each.per_day for each in rules.rules)
        broken = {
            "outside_approval_by_rule": node.name not in payment.outside,
            "retired": shares and any(node.name not in each.target.members for each in dealings),
            "outside_per_day": rules.asks_per_day and node.spent_with(payment, now, released) > limit,
        }
        self._check(node, payment, broken)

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

    def certified(self, request: Dealing) -> None:
        """Check that new shares, which honest nodes have dealt, were really approved."""
        if request.forged and not request.has_votes():
            self.violated("dealt_on_forged_votes", f"the ceremony of {request} has succeeded")

    def was_given_freeze(self, name: str, holder: str, times: Collection[int]) -> None:
        """Record a delivered freeze. `times` has its time and those of the same holder's later freezes."""
        node, truth = self.nodes[name], self.truth
        # To withhold the entry that made somebody a holder is only another way to withhold their freeze.
        known = truth.sets if node.knows_everything else truth.first
        is_holder = any(holder in each.members and truth.is_live(each) for each in known)
        changes = [each for each in node.applied if isinstance(each, PolicyChange)]
        is_lifted = any(_lifts(each, time) for each in changes for time in times)
        if is_holder and holder not in truth.revoked and not is_lifted:
            node.freezes.add(min(times))

    def was_given_veto(self, name: str, payment: Payment, person: str, act: str) -> None:
        """Record an outside veto that was delivered, together with all that the node needs to verify it."""
        node = self.nodes[name]
        is_known = person in node.policy.approvers or node.knows_everything
        if is_known and person not in node.unpinned and payment.policy is node.policy:
            node.outside_vetoes.add((payment, person, act))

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
        node = self.nodes[name]
        self._forgotten |= node.voted - backup.voted
        lost = [each for each in node.forgotten + node.signed if each not in backup.signed]
        self.nodes[name] = replace(backup.backup(), is_restored=True, is_paused=True, forgotten=lost)

    def was_asked_if_frozen(self, name: str, now: int) -> None:
        """Record the latest moment at which a node may have stated that the vault is not frozen.

        Only the real node's answer counts, and never one that the attacker has signed with its identity key.
        """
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
            each.forbids == "Sign" or not _seems_approved(request, each) for each in node.pending_policies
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
        signers = self._released.setdefault(request, set())
        signers |= {name} - {SERVICE}
        if name != SERVICE and len(signers) == request.source.people_needed:
            self._check_signature(request, [self.nodes[each] for each in sorted(signers)], now)

    def _check_signature(self, request: Sign, signers: list[Node], now: int) -> None:
        """Check a whole signature against what all nodes have done, which no single node knows."""
        policies = (request.policy, *(each for node in signers for each in node.pending_policies))
        if request.forged and not all(map(request.has_votes, policies)):
            self.violated("forged_votes", f"the nodes have signed {request}")
        if not isinstance(request, Payment):
            return
        is_on_outside_word = all(
            node.name not in request.by_hand | request.remote
            and {bool(rule.outside_approvals) for rule in node.rules.rules} == {True}
            for node in signers
        )
        forgotten = [each for node in signers for _, each in node.forgotten]
        # Only the quorums of one share set must overlap. The holders of another set may have had no part in
        # the first payment, and only the coordinator could tell them of it (the limits of R42).
        paid = [(time, each) for time, each in self._paid if each.source is request.source]
        repeated = [each for each in _list_repeated(request, paid, now) if each not in forgotten]
        if is_on_outside_word and repeated:
            self.violated("repeated_by_another_quorum", f"the nodes have signed {request} after {repeated}")
        self._paid.append((now, request))

    def _objections(self, node: Node, request: Request, now: int) -> dict[str, bool]:
        """Return the reasons against taking part in any ceremony."""
        return {
            "not_approved": node.name not in request.votes,
            # The next reasons depend on what the node was told. The module's docstring says why they may.
            "veto": request in node.vetoes,
            "closed": request in node.closed,
            "retired": request.source.group in node.retired,
            "old_policy": request.policy is not node.policy,
            "expired": now >= request.expires,
            # A forged vote can start a ceremony, which then needs shares. Its result is judged without them.
            "too_few_approvals": not _seems_approved(request, request.policy),
            node.why_tier_is_unmet(request): True,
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


def _seems_approved(request: Request, policy: Policy) -> bool:
    """Return whether a request has enough votes together with the forged ones."""
    return replace(request, votes=dict.fromkeys(request.forged, 0) | request.votes).has_votes(policy)


def _list_repeated(payment: Payment, signed: Iterable[tuple[int, Payment]], now: int) -> list[Payment]:
    """Return the payments of the last week that this one repeats, unless its nonce is already spent on it."""
    recent = [each for time, each in signed if time > now - WEEK_MS]
    if any(
        (each.to, each.amount, each.nonce) == (payment.to, payment.amount, payment.nonce) for each in recent
    ):
        return []
    return [each for each in recent if payment.repeats(each)]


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
