"""Builders of equal requests in many vaults of one `World`."""

from dataclasses import replace
from typing import Any

from tests.signers.builders import RequestBuilder, key_gen, vault_policy
from tests.signers.fake_coordinator import Request
from tests.signers.world import World
from wire.holders.manifest import Manifest
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import APPROVE


def vault_id(number: int) -> str:
    return f"{number:08x}-9f43-4c5b-8a6f-6a1f64a6a002"


def open_key_gen(
    world: World,
    number: int,
    names: str = "abc",
    threshold: int = 2,
    rules: dict[str, Any] | None = None,
    **changes: Any,
) -> Request:
    """Open the KeyGen of the vault with this number. `rules` are fields of the policy."""
    manifest = world.manifest(names, threshold, vault_id=vault_id(number), group_id=f"main-{number}")
    changes.setdefault("description", f"Vault {number}")
    return world.mailbox.add(key_gen(manifest, vault_policy(vault_id(number), **rules or {}), **changes))


def create_vaults(world: World, count: int, names: str = "abc") -> list[VaultRequests]:
    return [VaultRequests(world, world.run(open_key_gen(world, number, names))) for number in range(count)]


def list_approved(world: World, name: str = "a") -> set[str]:
    """Return the digests for which the node has signed an approval."""
    own = (
        world.store(name).requests.own_decision(x.digest, world.node_id(name)) for x in world.mailbox.requests
    )
    return {each.digest.hex() for each in own if each and each.decision == APPROVE}


class VaultRequests(RequestBuilder):
    """A builder of requests for the vault that `first` has created."""

    def __init__(self, world: World, first: Request) -> None:
        super().__init__(world)
        self.first, self.id, self.main = first, first.intent.vault_id, first.manifest.group_id
        self.policy: VaultPolicy = first.policy

    def new_group(self, names: str) -> Request:
        return self.share_to(names, source=self.main)

    def change_policy(self, **changes: Any) -> Request:
        self._world.mailbox.requests[-1] = request = self.policy_change(self.main, **changes)
        return request

    def _roster(self, *arguments: Any) -> Manifest:
        return replace(super()._roster(*arguments), vault_id=self.id)

    def _from(self, *arguments: Any, **changes: Any) -> Request:
        self._world.mailbox.tip = self.first.intent.digest()
        return super()._from(*arguments, **changes)
