"""The two vaults from which the examples start: one is born proved, and the other is not proved.

Main is a to d, so that two quorums need not overlap. The Recovery group is e and f, and the Signing group is
g and h. Each needs two signers. The nodes i and j have no share yet, and x and y belong to the attacker.
"""

from dataclasses import dataclass
from pathlib import Path

from tests.signers.fake_coordinator import Request
from tests.signers.hostile.facts import RECOVERY, SIGNING
from tests.signers.hostile.steps.holders import write_backup
from tests.signers.world import VAULT, World
from wire.intents.intent import HistoryLink

HONEST, STRANGERS = "abcdefghij", "xy"
# The attacker has this holder's identity key from the start, but none of its shares.
INSIDER = "d"


def group_id(number: int) -> str:
    """Return a group id that the real coordinator can store. Nodes need `colliding_group_ids` for it."""
    return f"{number + 1:08x}-0000-4000-8000-{VAULT.replace('-', '')[:12]}"


FIRST_GROUPS = {group_id(0): "abcd", group_id(1): "ef", group_id(2): "gh"}


@dataclass(frozen=True, eq=False)
class FirstVault:
    """A closed world that each example copies, its three requests, and a backup of each node."""

    world: World
    requests: tuple[Request, ...]
    backups: dict[str, Path]


def build_first_vault(folder: Path, *, proved: bool) -> FirstVault:
    world = World(folder / "world", HONEST + STRANGERS)
    main, recovery, signing = FIRST_GROUPS
    manifest = world.manifest(FIRST_GROUPS[main], group_id=main)
    requests = [world.run(world.open_request(manifest=manifest, history=HistoryLink() if proved else None))]
    for name in set(world.names) - set(FIRST_GROUPS[main]):
        anchor = world.nodes["a"].anchor(manifest.vault_id)
        world.nodes[name].pin_anchor(anchor, checked_how="call", pinned_by="tester")
    for group, role in ((recovery, RECOVERY), (signing, SIGNING)):
        requests.append(
            world.run(world.ask.share_to(FIRST_GROUPS[group], role=role, source=main, group_id=group))
        )
        world.mailbox.entries[requests[-1].digest] = world.mailbox.entry_of(requests[-1])
    world.announce()
    backups = {name: write_backup(world, name, folder / f"{name}.quorate") for name in HONEST}
    world.mailbox.calls.clear()
    world.close()
    return FirstVault(world, tuple(requests), backups)
