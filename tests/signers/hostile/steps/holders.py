"""Steps in which holders act on their nodes, or time passes."""

import shutil
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlencode

from hypothesis import strategies as st

from signers.backups import backup_restore, file_format
from signers.errors import NodeError
from signers.store.engine.encryption import parse_password
from signers.workflow.compaction import compact_batch
from signers.workflow.machine_binding import check_machine
from signers.workflow.node import open_store
from tests.signers.desktop.pages import LinkedPage, Visitor
from tests.signers.hostile.facts import HOUR_MS, PEOPLE, Dealing, PolicyChange, RoleChange
from tests.signers.hostile.scene import Scene, back
from tests.signers.hostile.steps import shares
from tests.signers.hostile.steps.choices import (
    RULES_FILES,
    collect_approvals,
    mostly,
    one_of,
    person,
    recent,
    some_people,
    step,
    ways,
)
from tests.signers.web.page_client import LIMIT
from tests.signers.world import CHEAP, SECRET, World

_PASSWORD = parse_password("a password for backups")
_FEWEST_DAYS_TO_KEEP = 7


def write_backup(world: World, name: str, path: Path) -> Path:
    backup_restore.create_backup(world.nodes[name], path, _PASSWORD)
    return path


def restore_backup(world: World, name: str, path: Path) -> None:
    world.store(name).close()
    shutil.rmtree(world.state(name))
    store = open_store(world.state(name))
    contents = backup_restore.verify_backup(file_format.read(path), _PASSWORD)
    backup_restore.restore_node(contents, store, SECRET, world.state(name), CHEAP)
    store.close()
    world.reopen(name)


@step(which=recent, names=some_people, way=ways)
def approve(scene: Scene, which: int, names: str, way: str) -> None:
    if requests := scene.requests():
        collect_approvals(scene, back(requests, which), names, way)


@step(which=recent, name=person, act=one_of("reject", "withdraw"))
def veto(scene: Scene, which: int, name: str, act: str) -> None:
    if requests := scene.requests():
        scene.veto(back(requests, which), name, act)


@step(name=person)
def freeze(scene: Scene, name: str) -> None:
    with suppress(NodeError):
        scene.real.freezes.append(scene.coordinator.freeze(name))
        scene.model.nodes[name].freezes.add(scene.now)


@step(which=recent, names=some_people)
def lift_restriction(scene: Scene, which: int, names: str) -> None:
    if changes := scene.requests(PolicyChange | RoleChange):
        scene.lift(back(changes, which), names)


@step(names=some_people, file=one_of(*RULES_FILES))
def edit_rules(scene: Scene, names: str, file: str) -> None:
    for name in names:
        # What the node has approved under the old rules is judged by the old rules.
        scene.coordinator.deliver(name)
        scene.write_rules(name, RULES_FILES[file])


@step(name=person, which=recent)
def follow_links(scene: Scene, name: str, which: int) -> None:
    """Open the coordinator's links to the node's page, with every field that a form would need."""
    node = scene.world.nodes[name]
    visitor, rules = Visitor(LinkedPage(node)), node.policy_path.read_bytes()
    query = urlencode(
        LIMIT | {"token": visitor.token, "confirmed": "rules", "node": scene.world.node_id("b")}
    )
    paths = ["/", "/history", "/rules/form", "/rules/save", "/repairs", "/holders/unpin"]
    if digests := node.store.requests.open_digests():
        paths += [f"/request/{back(digests, which)}{action}" for action in ("", "/approve", "/reject")]
    before = node.store.pins.removed(), node.store.requests.decided_by_people()
    pages = [visitor.get(f"{path}?{query}") for path in paths]
    after = node.store.pins.removed(), node.store.requests.decided_by_people()
    if before != after or node.policy_path.read_bytes() != rules or pages[2].status == 200:
        scene.model.violated("link_acts", f"a link has changed node {name} or filled in its form")
    if "internal_error" in "".join(page.text for page in pages):
        scene.model.violated("page_fails", f"the holder of node {name} cannot use the page")


@step(name=person)
def restart(scene: Scene, name: str) -> None:
    scene.world.restart(name)


@step(name=person, then_refresh=mostly)
def start_on_another_machine(scene: Scene, name: str, then_refresh: bool) -> None:
    node = scene.world.restart(name)
    node.store.set_setting("machine", "the old laptop")
    check_machine(node.store, node.runner)
    scene.counts["moved nodes"] += 1
    scene.model.nodes[name].is_paused = True
    if then_refresh:
        shares.refresh_main(scene, name)


@step(hours=one_of(1, 13, 25))
def wait(scene: Scene, hours: int) -> None:
    scene.now += hours * HOUR_MS


@step(state=one_of("Expired", "Failed", "Succeeded"))
def compact(scene: Scene, state: str) -> None:
    """Close every request, and let the nodes compact them as early as a rules file allows."""
    scene.report(scene.requests(), PEOPLE, state)
    wait(scene, 24 * (_FEWEST_DAYS_TO_KEEP + 1) + 1)
    for name in PEOPLE:
        while compact_batch(scene.world.store(name), scene.now, _FEWEST_DAYS_TO_KEEP):
            pass
        records = filter(None, (scene.record(name, each) for each in scene.requests()))
        scene.counts["compacted requests"] += sum(each.is_compacted for each in records)


@step(names=some_people)
def back_up(scene: Scene, names: str) -> None:
    for name in names:
        scene.coordinator.deliver(name)
        path = write_backup(scene.world, name, scene.world.folder / f"{name}-{scene.tick()}.quorate")
        saved = set(scene.real.sets) - scene.hidden - scene.lost[name]
        scene.backups[name] = path, scene.model.nodes[name].backup(), saved


@step(names=one_of(*"abcd", "ab"), then_refresh=mostly, resumes_rules=st.booleans())
def restore(scene: Scene, names: str, then_refresh: bool, resumes_rules: bool) -> None:
    """Restore nodes from their latest backups, or from new ones. ECDSA then needs a Refresh."""
    world = scene.world
    for name in names:
        if name not in scene.backups:
            back_up(scene, name)
        path, remembered, saved = scene.backups[name]
        scene.coordinator.deliver(name)
        restore_backup(world, name, path)
        scene.counts["restores"] += 1
        scene.model.restored(name, remembered)
        scene.lost[name] = {each.target for each in scene.requests(Dealing)} - saved
        if resumes_rules:
            world.nodes[name].resume_rules()
            scene.model.nodes[name].is_paused = False
    if then_refresh:
        shares.refresh_main(scene, names[0])
