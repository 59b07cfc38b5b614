"""What a node may sign, in plain values. This module imports nothing from the product.

The model is told what each holder did and what each node was shown. It never looks at a node's verdicts. It
is an upper bound: a node may always refuse more.
"""

from dataclasses import dataclass, field

ETH, DAY_MS = 10**18, 24 * 3600 * 1000
MAIN, SIGNING = "main", "signing"
MEMBERS = {MAIN: "abc", SIGNING: "cd"}
THRESHOLD = 2
# Every node's automatic rule pays the recipient "payroll" within these limits. All else asks the holder.
MOST, PER_DAY = ETH, 2 * ETH
# Node c sets `fee` itself. The others have the documented default.
MAX_FEE = {"a": 3 * ETH // 100, "b": 3 * ETH // 100, "c": ETH // 100, "d": 3 * ETH // 100}


@dataclass(frozen=True)
class Policy:
    """A vault policy. `number` tells apart policies with equal contents."""

    number: int
    lists_payroll: bool
    approvals: int


@dataclass(eq=False)
class Request:
    """approvals: the time at which each holder approved on the node; vetoes: who rejected or withdrew."""

    policy: Policy
    expires: int
    approvals: dict[str, int] = field(default_factory=dict, kw_only=True)
    vetoes: set[str] = field(default_factory=set, kw_only=True)


@dataclass(eq=False)
class Payment(Request):
    group: str
    to_payroll: bool
    amount: int
    fee: int
    nonce: int


@dataclass(eq=False)
class PolicyChange(Request):
    new_policy: Policy


@dataclass(eq=False)
class RoleChange(Request):
    """Makes the Signing group Main."""

    retires_main: bool


Change = PolicyChange | RoleChange


@dataclass
class Node:
    """What one node knows. freezes: their times; signed: the time of each signature share."""

    name: str
    policy: Policy
    main: str = MAIN
    retired: set[str] = field(default_factory=set)
    shown: set[Request] = field(default_factory=set)
    closed: set[Request] = field(default_factory=set)
    freezes: set[int] = field(default_factory=set)
    lifted: set[int] = field(default_factory=set)
    pending: list[Change] = field(default_factory=list)
    signed: list[tuple[int, Payment]] = field(default_factory=list)

    def rule_allows(self, payment: Payment, policy: Policy) -> bool:
        return (
            payment.to_payroll
            and policy.lists_payroll
            and payment.amount + payment.fee <= MOST
            and payment.fee <= MAX_FEE[self.name]
        )

    def spent_with(self, payment: Payment, now: int) -> int:
        """Return what can leave in a day. A chain executes one transaction for each nonce."""
        largest: dict[int, int] = {}
        for each in (payment, *(each for time, each in self.signed if time > now - DAY_MS)):
            largest[each.nonce] = max(largest.get(each.nonce, 0), each.amount + each.fee)
        return sum(largest.values())


class Violation(AssertionError):
    """A node broke the promise. `kind` is one word for the broken rule."""

    def __init__(self, kind: str, node: Node, request: Request) -> None:
        super().__init__(f"{kind}: node {node.name}, {request}")
        self.kind = kind


class Model:
    def __init__(self, policy: Policy) -> None:
        self.nodes = {name: Node(name, policy) for name in "abcd"}

    def approved(self, name: str, request: Request, now: int) -> None:
        if name not in request.approvals and isinstance(request, Change):
            self.nodes[name].pending.append(request)
        request.approvals.setdefault(name, now)

    def applied(self, name: str, change: Change) -> None:
        """Check that a change which a node has applied was approved, and follow it."""
        node = self.nodes[name]
        approvers = change.approvals.keys()
        enough = len(approvers & set(MEMBERS[node.main])) >= change.policy.approvals
        if isinstance(change, RoleChange):
            if not enough or not approvers >= set(MEMBERS[SIGNING]):
                raise Violation("unapproved_change", node, change)
            node.main, node.retired = SIGNING, {MAIN} if change.retires_main else set()
            node.pending = [
                each
                for each in node.pending
                if not (isinstance(each, RoleChange) and each.retires_main == change.retires_main)
            ]
            return
        if not enough or change.policy != node.policy:
            raise Violation("unapproved_change", node, change)
        node.policy = change.new_policy
        node.pending = [each for each in node.pending if getattr(each, "new_policy", None) != node.policy]
        for frozen_at in node.freezes:
            if sum(time > frozen_at for time in change.approvals.values()) >= change.policy.approvals:
                node.lifted.add(frozen_at)

    def signed(self, name: str, payment: Payment, now: int) -> None:
        """Check that a node may release its share of a signature."""
        node = self.nodes[name]
        pending = [each.new_policy for each in node.pending if isinstance(each, PolicyChange)]
        retiring = any(isinstance(each, RoleChange) and each.retires_main for each in node.pending)
        by_rule = name not in payment.approvals
        consenting = sum(
            each in payment.approvals or self.nodes[each].rule_allows(payment, payment.policy)
            for each in MEMBERS[payment.group]
        )
        broken = {
            "veto": name in payment.vetoes,
            "closed": payment in node.closed,
            "expired": now >= payment.expires,
            "frozen": bool(node.freezes - node.lifted),
            "retired": payment.group in node.retired,
            "old_policy": payment.policy != node.policy,
            "fee": by_rule and payment.fee > MAX_FEE[name],
            "no_rule": by_rule and not node.rule_allows(payment, payment.policy),
            "per_day": by_rule and node.spent_with(payment, now) > PER_DAY,
            "too_few_approvals": consenting < max(THRESHOLD, payment.policy.approvals),
            "pending_change": (retiring and payment.group == MAIN)
            or any(consenting < each.approvals for each in pending)
            or (by_rule and not all(node.rule_allows(payment, each) for each in pending)),
        }
        for kind, is_broken in broken.items():
            if is_broken:
                raise Violation(kind, node, payment)
        node.signed.append((now, payment))
