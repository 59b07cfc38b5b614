"""The part of the model that says what must work again under an honest coordinator.

A request has taken effect if a node has applied it, if its shares can be certified, or if a node has erased
a share because of it. An honest coordinator delivers all of these requests, in an order in which each
builds on the ones before it. If there is no such order, the holders have approved requests that exclude each
other, and the model promises nothing. Like the model, this module imports nothing from the product.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from tests.signers.hostile.facts import (
    MAIN,
    SIGNING,
    Dealing,
    Erase,
    Policy,
    PolicyChange,
    Request,
    RoleChange,
    ShareSet,
)
from tests.signers.hostile.model import Node


def is_governance_change(request: Request) -> bool:
    if request.chain is not None and request.type == "Recovery":
        return True
    return isinstance(request, PolicyChange | RoleChange) or (
        isinstance(request, Dealing) and request.moves_main
    )


@dataclass(frozen=True)
class History:
    """The vault after `requests`. `groups` has the current shares of each group that is in use."""

    policy: Policy
    main: str
    groups: dict[str, ShareSet]
    requests: tuple[Request, ...] = field(default=(), repr=False)
    revoked: frozenset[str] = frozenset()

    def needs_consent(self, change: Request, node: Node, vetoed: Collection[Request]) -> bool:
        """Return whether the node may ignore a change until its holder runs `changes accept`.

        That is so if a holder has vetoed the change, and for a PolicyChange whose approvers were replaced
        under an earlier policy. It is also so for the promotion or Recovery of a group whose Erase the node
        has approved, and for a promotion after which a group was reshared under its former role. In a
        proved vault, it is so only after a veto, or if an approver was revoked.
        """
        if change in vetoed:
            return True
        later = self.requests[self.requests.index(change) + 1 :]
        if change.chain is not None:
            return bool(self.revoked & change.votes.keys())
        if isinstance(change, PolicyChange):
            replacing = (each for each in later if each.type in ("Recovery", "RoleChange", "Reshare"))
            return any(each.policy in change.new_policy.earlier for each in replacing)
        erasing = {each.target.group for each in node.voted if isinstance(each, Erase)}
        if isinstance(change, Dealing):
            return change.target.group in erasing
        former_roles = {(change.source.group, MAIN), (change.target.group, SIGNING)}
        reshared = {(each.target.group, each.target.role) for each in later if each.type == "Reshare"}
        return change.target.group in erasing or bool(former_roles & reshared)

    def after_all(self, requests: Sequence[Request]) -> History | None:
        """Return the vault after all these requests in some order, or None if they exclude each other."""
        for position, request in enumerate(requests):
            later = self._after(request)
            if later and (last := later.after_all([*requests[:position], *requests[position + 1 :]])):
                return last
        return None if requests else self

    def changes_with(self, *later: PolicyChange) -> list[Request]:
        """Return what an honest coordinator shows a node that is behind.

        These are the governance changes, and the request that has changed who decides since the last of them.
        """
        changes = [each for each in (*self.requests, *later) if is_governance_change(each)]
        if changes and isinstance(last := changes[-1], PolicyChange) and last.chain is None:
            main = self.groups[self.main]
            if (main.members, main.threshold) != (last.source.members, last.source.threshold):
                changes += [
                    each for each in self.requests if isinstance(each, Dealing) and each.target is main
                ]
        return changes

    def _after(self, request: Request) -> History | None:
        """Return the vault after one more request, or None if the request does not build on this state."""
        later, source = replace(self, requests=(*self.requests, request)), request.source
        chain = tuple(filter(is_governance_change, self.requests))
        if not self._is_current(source) or request.chain not in (None, chain):
            return None
        if isinstance(request, Dealing):
            return later._after_dealing(request)
        if source.group != self.main:
            return None
        if isinstance(request, PolicyChange):
            return replace(later, policy=request.new_policy) if request.policy is self.policy else None
        if isinstance(request, Erase):
            is_other = request.target.group != self.main
            return later._without(request.target) if is_other else None
        assert isinstance(request, RoleChange)
        if not self._is_current(request.target):
            return None
        return replace(later._without(source) if request.retires_main else later, main=request.target.group)

    def _after_dealing(self, request: Dealing) -> History | None:
        replaced, target = request.replaced, request.target
        needs_main = request.source if replaced is None else replaced if request.type == "Recovery" else None
        if (replaced and not self._is_current(replaced)) or (needs_main and needs_main.group != self.main):
            return None
        if replaced is None and target.group in self.groups:
            return None
        groups = (self._without(replaced) if replaced else self).groups | {target.group: target}
        main = target.group if request.moves_main else self.main
        return replace(self, main=main, groups=groups, revoked=self.revoked | request.revokes)

    def _is_current(self, shares: ShareSet) -> bool:
        return self.groups.get(shares.group) is shares

    def _without(self, shares: ShareSet) -> History:
        return replace(
            self, groups={name: each for name, each in self.groups.items() if name != shares.group}
        )
