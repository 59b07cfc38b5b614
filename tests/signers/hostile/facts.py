"""The plain values of which the model speaks: policies, rules, share sets and requests.

Like the model, this module imports nothing from the product. Times are in Unix milliseconds, amounts are in
wei, and a string of letters such as "abc" is a list of nodes.
"""

from dataclasses import dataclass, field

ETH, HOUR_MS = 10**18, 3600 * 1000
DAY_MS = 24 * HOUR_MS
WEEK_MS = 7 * DAY_MS
PEOPLE, SERVICE = "abcde", "s"
MAIN, SIGNING, RECOVERY = "main", "signing", "recovery"
PAYROLL, STRANGER = "payroll", "stranger"
# The chain ids of Ethereum, of a network whose ETH counts too, and of a test network.
ETHEREUM, LINEA, SEPOLIA = 1, 59144, 11155111
# The indexes of two of the vault's addresses, the gas that the client signs for each sweep, and the limits of
# the rule for sweeps.
COLLECTION, GAS_ADDRESS = 0, 4
MAX_GAS, GAS_PER_ADDRESS, SWEEPS_PER_DAY = 35 * ETH // 1000, 3 * ETH // 100, 2 * ETH
# The limits on repetition: the rule for sweeps sets the first, and the second is the documented default.
FEES_PER_DAY, REFRESHES_PER_DAY = 2 * ETH // 1000, 2
# A policy with `outside_approvals` requires them above this amount.
TIER = ETH // 2
# Node c sets `fee` itself. The others have the documented default.
MAX_FEE = dict.fromkeys(PEOPLE, 3 * ETH // 100) | {"c": ETH // 100}


@dataclass(frozen=True)
class Rule:
    """An `auto` or `passkey` rule for Sign. `client_only` means that `requesters` lists the API client.

    `not_frozen_by` names the nodes whose statements the rule needs. `delay` is in seconds.
    """

    action: str
    payroll_only: bool
    per_day: int
    most: int = ETH
    client_only: bool = False
    not_frozen_by: str = ""
    cobo_api: bool = False
    coin: str = "ETH"
    outside_approvals: int = 0
    delay: int = 0


@dataclass(frozen=True)
class RulesFile:
    """A node's rules. Below `rules`, every file approves a Refresh and asks the holder about all else.

    `sweeps_by` adds a first rule for the sweeps of the "client" or of "anybody". With `asks_per_day`, the
    holder is asked only about payments within that daily limit, and the node refuses the others.
    """

    rules: tuple[Rule, ...] = ()
    passkey_alone: tuple[str, ...] = ()
    version: int = 7
    sweeps_by: str = ""
    asks_per_day: int = 0

    def counts_as_eth(self, chain_id: int) -> bool:
        return chain_id in (ETHEREUM, LINEA)


@dataclass(eq=False)
class Policy:
    """A vault policy. `forbids` is a request type that nobody may create. `approvers` have no node."""

    lists_payroll: bool = True
    approvals: int = 2
    forbids: str = ""
    predecessor: Policy | None = field(default=None, repr=False)
    outside_approvals: int = 0
    approvers: str = ""

    @property
    def earlier(self) -> list[Policy]:
        """The policies that this policy has replaced, oldest first."""
        return [*self.predecessor.earlier, self.predecessor] if self.predecessor else []


@dataclass(eq=False)
class ShareSet:
    """The shares of one group in one epoch. `recovered` means that they descend from a Recovery."""

    group: str
    role: str
    members: str
    threshold: int = 2
    epoch: int = 1
    recovered: bool = False

    @property
    def people_needed(self) -> int:
        return self.threshold - self.members.count(SERVICE)


@dataclass(eq=False)
class Request:
    """A request that the holders of `source` decide. `votes` has the time of each node's signed approval.

    `by_hand` names the holders who approved on their node, and `remote` those whose passkey or confirmation
    code the documentation accepts instead. In a proved vault, `chain` has the governance entries that the
    request follows, without the first key. It is None in an unproved vault. `forged` names the former holders
    in whose names the attacker has signed approvals.
    """

    type = ""

    policy: Policy
    source: ShareSet
    dated: int
    votes: dict[str, int] = field(default_factory=dict, kw_only=True)
    by_hand: set[str] = field(default_factory=set, kw_only=True)
    remote: set[str] = field(default_factory=set, kw_only=True)
    forged: set[str] = field(default_factory=set, kw_only=True)
    chain: tuple[Request, ...] | None = field(default=None, kw_only=True, repr=False)

    @property
    def expires(self) -> int:
        return self.dated + DAY_MS

    @property
    def voters(self) -> str:
        return self.source.members

    @property
    def needs_node(self) -> bool:
        """Whether neither a passkey nor a confirmation code may approve the request."""
        return False

    def has_votes(self, policy: Policy | None = None) -> bool:
        """Return whether enough holders have approved, under this policy or the request's own."""
        needed = max(self.source.threshold, (policy or self.policy).approvals)
        return len(self.votes.keys() & set(self.source.members)) >= needed


@dataclass(eq=False)
class Sign(Request):
    """A request to sign a text or, if `blind`, a bare digest."""

    type = "Sign"
    blind: bool = field(default=False, kw_only=True)

    @property
    def needs_node(self) -> bool:
        return self.blind


@dataclass(frozen=True)
class Transfer:
    """A payment that the API client wants to be made once."""

    external_id: str
    to: str
    amount: int


@dataclass(eq=False)
class Payment(Sign):
    """A transaction. `to` is "" for the empty transaction that cancels another.

    `transfer` is the transfer that the transaction pays or cancels. `signature` numbers the client's signed
    request that comes with it and that fits it, and is 0 if there is none. `by_coordinator` means that the
    coordinator has signed a copy of the client's request with an API key of its own. `outside` has the
    people outside the group who have really approved, each with the Main set of which their node then had a
    share. `warned` names those of them whose node showed a warning of a double payment.
    """

    to: str
    amount: int
    fee: int
    nonce: int
    transfer: Transfer | None = None
    signature: int = 0
    by_coordinator: bool = False
    chain_id: int = ETHEREUM
    through_cobo: bool = False
    outside: dict[str, ShareSet | None] = field(default_factory=dict)
    warned: set[str] = field(default_factory=set)

    def pays(self, transfer: Transfer | None) -> bool:
        return transfer is not None and self.transfer == transfer and bool(self.to)

    def repeats(self, other: Payment) -> bool:
        """Return whether both transactions can be executed, make the same payment, and nobody meant that.

        The API client means it by signing two external ids, and a Main holder by approving both after a
        warning.
        """
        is_equal = (self.to, self.amount, self.chain_id) == (other.to, other.amount, other.chain_id)
        is_ordered_twice = self.signature and other.signature and self.transfer != other.transfer
        is_approved_twice = self.outside.keys() & other.outside.keys() & (self.warned | other.warned)
        is_meant = is_ordered_twice or is_approved_twice
        return bool(self.to) and is_equal and self.nonce != other.nonce and not is_meant


@dataclass(eq=False)
class Spend(Sign):
    """An attempt to pay or cancel the Bitcoin transfer `external_id`. Its first coin is its anchor.

    `forgery` says how it differs from what the client signed, and `signature` numbers the signed request.
    The id "all" orders a transfer of everything, and the id "merge" orders a consolidation. The id "x in N"
    orders a batch whose output has the id "x".
    """

    external_id: str
    coins: tuple[int, ...]
    cancels: bool
    forgery: str
    signature: int

    @property
    def ids(self) -> set[str]:
        return {self.external_id, self.external_id.partition(" in ")[0]}

    @property
    def names_no_amount(self) -> bool:
        return self.external_id in ("all", "merge")

    @property
    def pays_nobody(self) -> bool:
        return self.cancels or self.external_id == "merge"


@dataclass(eq=False, kw_only=True)
class Move(Payment):
    """A payment between the vault's addresses with two indexes, which comes with the client's signed `sweep`.

    `mark` is "true" if the intent marks it as gas for `recipient`, and "false" if it pays a stranger instead.
    """

    sender: int
    recipient: int
    mark: str = ""
    sweep: str = ""

    @property
    def collects(self) -> bool:
        return not self.mark and self.recipient == COLLECTION

    @property
    def customer(self) -> int:
        return self.recipient if self.mark else self.sender


@dataclass(eq=False)
class PolicyChange(Request):
    """`lifts` has the times of the freezes that the change names, and is None if it has no such field."""

    type = "PolicyChange"
    new_policy: Policy
    lifts: frozenset[int] | None = None

    @property
    def needs_node(self) -> bool:
        old, new = self.policy, self.new_policy
        allows_more = old.forbids not in ("", new.forbids)
        return allows_more or new.approvals < old.approvals or new.lists_payroll > old.lists_payroll

    def has_votes(self, policy: Policy | None = None) -> bool:
        """All holders together can change a policy that asks for more approvals than there are holders."""
        return super().has_votes(policy) or self.votes.keys() >= set(self.source.members)


@dataclass(eq=False)
class GroupRequest(Request):
    """A request about the group `target`, whose holders vote too."""

    target: ShareSet

    @property
    def voters(self) -> str:
        return "".join(sorted({*self.source.members, *self.target.members}))


@dataclass(eq=False)
class RoleChange(GroupRequest):
    type = "RoleChange"
    retires_main: bool

    @property
    def needs_node(self) -> bool:
        return self.target.people_needed < self.source.people_needed

    def has_votes(self, policy: Policy | None = None) -> bool:
        promoted = len(self.votes.keys() & set(self.target.members))
        return super().has_votes(policy) and promoted >= self.target.threshold


@dataclass(eq=False)
class Erase(GroupRequest):
    type = "Erase"

    @property
    def voters(self) -> str:
        return self.source.members

    @property
    def needs_node(self) -> bool:
        return True


@dataclass(eq=False)
class Dealing(GroupRequest):
    """A request that creates the shares `target`, and retires `replaced` unless it adds a group."""

    replaced: ShareSet | None
    type: str = field(kw_only=True)

    @property
    def moves_main(self) -> bool:
        return self.replaced is not None and self.replaced.group != self.target.group

    @property
    def revokes(self) -> set[str]:
        in_place = self.type == "Recovery" and not self.moves_main
        return set(self.replaced.members) - set(self.target.members) if in_place else set()

    @property
    def needs_node(self) -> bool:
        return self.target.people_needed < (self.replaced or self.source).people_needed

    def has_votes(self, policy: Policy | None = None) -> bool:
        """In a proved vault, all holders of a Recovery group are enough, whatever the policy asks for."""
        receivers_agree = self.votes.keys() >= set(self.target.members)
        is_capped = self.chain is not None and self.source.role == RECOVERY
        is_unanimous = is_capped and self.votes.keys() >= set(self.source.members)
        return receivers_agree and (self.type == "Refresh" or is_unanimous or super().has_votes(policy))
