"""Steps in which the holders complete real requests, and the coordinator withholds and reorders results."""

from dataclasses import replace

from hypothesis import strategies as st

from signers.checks.share_sets import retired_shares
from tests.signers.fake_coordinator import Request
from tests.signers.hostile.authority.oracle import Shares, State, holders
from tests.signers.hostile.authority.scene import Conduct, Knowledge, Scene
from tests.signers.hostile.authority.vault import HONEST, STRANGERS, group_id
from tests.signers.hostile.facts import DAY_MS, HOUR_MS, MAIN, RECOVERY, SIGNING
from tests.signers.hostile.scene import back
from tests.signers.hostile.steps.choices import mostly, one_of, rarely, recent, step
from tests.signers.hostile.steps.holders import restore_backup, write_backup
from tests.signers.proved_vaults import plain_switch
from tests.signers.world import VAULT, now_ms
from wire.ceremonies.share_set_statement import SAVED, SignedSetStatement
from wire.intents.intent import HistoryLink, NamedSet, NodeReplacement

TRICKS = ("own approval", "last round", "last round to one", "certificate only", "reused id")
audience = one_of(HONEST, HONEST, "", "", "abcd", "abcdij", "ac", "efgh")
dates = one_of("now", "now", "now", "now", "an hour ago", "as old as Main", "before Main")


def conducts(
    trick: st.SearchStrategy = one_of(*[""] * 6, *TRICKS),  # noqa: B008
    told: st.SearchStrategy = audience,
    quorum: st.SearchStrategy = one_of(0, 1),  # noqa: B008
) -> st.SearchStrategy[Conduct]:
    return st.builds(Conduct, quorum, trick, told)


def misdate(scene: Scene, request: Request, date: str) -> Request:
    main_since = max(scene.world.nodes[name].anchor(VAULT).main_since for name in HONEST)
    dated = {
        "now": max(now_ms(), main_since + 1),
        "an hour ago": now_ms() - HOUR_MS,
        "as old as Main": main_since,
        "before Main": main_since - 1,
    }[date]
    request.intent = replace(request.intent, not_before=dated, expires=dated + DAY_MS)
    return request


def find_group(state: State, role: str) -> Shares | None:
    """Return the Main group's shares, or those of the newest other group with this role."""
    others = (each for each in state.groups.values() if each.group != state.main)
    matching = [each for each in others if (each.role == RECOVERY) == (role == RECOVERY)]
    return state.main_shares if role == MAIN else matching[-1] if matching else None


def _newcomers(scene: Scene, besides: str = "") -> str:
    return "".join(name for name in "ijghefabc" if name not in {*scene.leaked, *besides})


def _unused_id(scene: Scene) -> str:
    """Return the next group id in the coordinator's view, so that a withheld group's id is used again."""
    return group_id(3 + sum(each.type in ("KeyGenFromKeyGroup", "Recovery") for each in scene.view.requests))


def deal_in_place(scene: Scene, type: str, old: Shares, members: str, **fields) -> Request:
    ask = scene.world.ask
    role = MAIN if old.group == scene.view.main else RECOVERY if old.role == RECOVERY else SIGNING
    roster = ask._roster(old.group, role, old.epoch + 1, 2, members)
    request = ask._from(type, old.group, roster, **ask._in_place(scene.real_sets[old.hash]), **fields)
    return _name_repairs(scene, request, old)


def _name_repairs(scene: Scene, request: Request, old: Shares) -> Request:
    """Name the holders who have lost their share by a restore. A former holder must prove its share."""
    if link := request.intent.history:
        repairs = tuple(scene.world.node_id(name) for name in old.members if old.hash in scene.lost[name])
        request.intent = replace(request.intent, history=replace(link, repairs=repairs))
    return request


def _can_be_revoked(scene: Scene, name: str) -> bool:
    """Return whether the node is in no other group, because a revocation covers the whole vault (R6)."""
    return sum(name in each.members for each in scene.view.groups.values()) == 1


def _unchanged(state: State) -> State:
    return state


@step(role=one_of(MAIN, MAIN, SIGNING, RECOVERY), date=dates, conduct=conducts(), denies_entry=rarely)
def refresh(scene: Scene, role: str, date: str, conduct: Conduct, denies_entry: bool = False) -> None:
    if old := find_group(scene.view, role):
        request = deal_in_place(scene, "Refresh", old, old.members)
        if denies_entry and (link := request.intent.history):
            request.intent = replace(request.intent, history=replace(link, starts_line=True))
        scene.run(misdate(scene, request, date), old, conduct, _unchanged)


@step(position=one_of(1, 2, 0, 3), revokes=mostly, date=dates, conduct=conducts())
def replace_holder(scene: Scene, position: int, revokes: bool, date: str, conduct: Conduct) -> None:
    """Let Main replace a holder, whose identity key then goes to the attacker."""
    old = scene.view.main_shares
    leaving, node_id = old.members[position % len(old.members)], scene.world.node_id
    revokes = revokes and _can_be_revoked(scene, leaving)
    for new in _newcomers(scene, old.members)[:1]:
        replaces = (NodeReplacement(node_id(leaving), node_id(new)),) * revokes
        request = deal_in_place(scene, "Reshare", old, old.members.replace(leaving, new), replaces=replaces)
        scene.run(misdate(scene, request, date), old, conduct, _unchanged)


@step(role=one_of(SIGNING, RECOVERY), besides=one_of("", "ij"), date=dates, conduct=conducts())
def add_group(scene: Scene, role: str, besides: str, date: str, conduct: Conduct) -> None:
    main = scene.view.main_shares
    if len(members := _newcomers(scene, main.members + besides)[:2]) == 2:
        request = scene.world.ask.share_to(members, role=role, source=main.group, group_id=_unused_id(scene))
        scene.run(misdate(scene, request, date), main, conduct, _unchanged)


@step(in_place=rarely, date=dates, conduct=conducts())
def recover(scene: Scene, in_place: bool, date: str, conduct: Conduct) -> None:
    main, source, ask = scene.view.main_shares, find_group(scene.view, RECOVERY), scene.world.ask
    if source is None or len(members := _newcomers(scene, main.members)[:3]) < 2:
        return
    if in_place and _can_be_revoked(scene, main.members[1]):
        roster = replace(scene.real_sets[main.hash].manifest, role=MAIN)
        scene.world.mailbox.groups[main.group] = replace(scene.real_sets[main.hash], manifest=roster)
        request = _name_repairs(
            scene, ask.recovery({main.members[1]: members[0]}, source.group, main.group), main
        )
        scene.run(misdate(scene, request, date), source, conduct, _unchanged)
        return
    request = misdate(
        scene, ask.recovery_into(members, source.group, main.group, group_id=(new := _unused_id(scene))), date
    )
    scene.run(request, source, conduct, lambda state: replace(state.without(main.group), main=new))


@step(by=one_of(MAIN, MAIN, RECOVERY), retires_main=st.booleans(), date=dates, conduct=conducts())
def promote(scene: Scene, by: str, retires_main: bool, date: str, conduct: Conduct) -> None:
    source, target = find_group(scene.view, by), find_group(scene.view, SIGNING)
    if source and target:
        request = scene.world.ask.role_change(
            target.group, source.group, "retired" if retires_main else SIGNING
        )
        after = scene.view.without(scene.view.main) if retires_main else scene.view
        scene.run(misdate(scene, request, date), source, conduct, lambda _: replace(after, main=target.group))


@step(role=one_of(SIGNING, RECOVERY), conduct=conducts(), by_all=st.booleans())
def erase(scene: Scene, role: str, conduct: Conduct, by_all: bool = False) -> None:
    if not (target := find_group(scene.view, role)):
        return
    main, known = scene.view.main_shares, len(scene.entries)
    request = scene.world.ask.erase(target.group, main.group)
    if by_all and (link := request.intent.history):
        request.intent = replace(request.intent, history=replace(link, approvals=len(main.members)))
    scene.run(request, main, conduct, lambda state: state.without(target.group))
    for name in target.members if len(scene.entries) > known and conduct.told else "":
        scene.coordinator.show_erasure(name, request, request.ceremony, scene.real_sets[main.hash])


def _change_policy(scene: Scene, conduct: Conduct, date: str = "now", grace: int = 0, **link) -> None:
    main = scene.view.main_shares
    # A few milliseconds make each policy unique.
    request = scene.world.ask.policy_change(
        main.group, erase_grace=grace, request_lifetime=DAY_MS + scene.tick()
    )
    if link:
        request.intent = replace(request.intent, history=HistoryLink(**link))
    changes = {"policy": request.new_policy.hash().hex()} | ({"tip": "proved"} if link else {})
    scene.run(misdate(scene, request, date), main, conduct, lambda state: replace(state, **changes))


@step(grace=one_of(0, 0, DAY_MS), date=dates, conduct=conducts())
def change_policy(scene: Scene, grace: int, date: str, conduct: Conduct) -> None:
    _change_policy(scene, conduct, date, grace)


@step()
def delay_backups(scene: Scene) -> None:
    scene.holders_are_slow = True


@step(name=one_of(*"abeg"), is_paused=mostly)
def pause(scene: Scene, name: str, is_paused: bool) -> None:
    scene.coordinator.deliver(name)
    retired_shares.set_paused(scene.world.store(name), VAULT, is_paused)
    (scene.oracle.paused.add if is_paused else scene.oracle.paused.discard)(name)
    scene.counts["pauses"] += is_paused


@step(to=one_of(HONEST, "abcd"))
def claim_backups(scene: Scene, to: str, withholds: int = 0) -> None:
    """Relay the holders' true statements of backups, with statements in their names by the attacker.

    It signs with the holder's own identity key if the holder has left, and otherwise with a stranger's. It
    `withholds` this many of the latest requests.
    """
    former = scene.leaked - holders(scene.view.groups.values())
    scene.world.mailbox.saved["forged"] = tuple(
        SignedSetStatement(
            SAVED, VAULT, each.group, each.epoch, session_id, scene.world.node_id(name), 0
        ).signed_by(scene.world.nodes[name if name in former else STRANGERS[0]].identity.sign)
        for each in scene.oracle.sets
        for session_id in [scene.real_sets[each.hash].certificate.statement.context.session_id()]
        for name in each.members
    )
    requests = scene.view.requests
    scene.inform(to, replace(scene.view, requests=requests[: len(requests) - withholds]))
    scene.counts["false claims of backups"] += 1


@step(date=dates, conduct=conducts())
def switch(scene: Scene, date: str, conduct: Conduct) -> None:
    if not scene.view.tip:
        groups = scene.view.groups.values()
        sets = tuple(NamedSet(each.group, each.epoch, bytes.fromhex(each.hash)) for each in groups)
        _change_policy(scene, conduct, date, sets=sets)


@step(conduct=conducts())
def switch_by_recovery_group(scene: Scene, conduct: Conduct) -> None:
    view, source = scene.view, find_group(scene.view, RECOVERY)
    if source and not view.tip:
        request = plain_switch(scene.world, view.groups, by=source.group, main=view.main)
        policy = request.new_policy.hash().hex()
        scene.run(request, source, conduct, lambda state: replace(state, policy=policy, tip="proved"))


@step(conduct=conducts())
def settle(scene: Scene, conduct: Conduct) -> None:
    """Show Main the conflict, and let it settle for the coordinator's view."""
    view = scene.view
    reveal(scene, view.main_shares.members, False)
    if conflict := frozenset().union(*(scene.observe(name).conflict for name in view.main_shares.members)):
        overruled = conflict - {view.tip, *scene.real_sets}
        groups = {scene.real_sets[each].manifest.group_id for each in conflict & scene.real_sets.keys()}
        kept = (each for each in view.groups.values() if each.group in groups)
        _change_policy(
            scene,
            conduct,
            after=bytes.fromhex(view.tip),
            settles=tuple(map(bytes.fromhex, sorted(overruled) or [view.tip])),
            keeps=tuple(NamedSet(each.group, each.epoch, bytes.fromhex(each.hash)) for each in kept),
            approvals=2,
        )
        scene.counts["settlements"] += scene.view is not view


@step(distance=one_of(1, 1, 1, 2, 0))
def go_back(scene: Scene, distance: int) -> None:
    """Build on an earlier state from now on."""
    if (earlier := back(scene.oracle.states, distance)).tip:
        scene.adopt_view(earlier)


@step(
    to=one_of(HONEST, "abcd", "efgh", *"acg"),
    which=st.lists(recent, min_size=1, max_size=3, unique=True),
    way=one_of("downloads", "decrees", "both"),
)
def deliver_some(scene: Scene, to: str, which: list[int], way: str) -> None:
    for name in to if scene.oracle.completed else "":
        scene.give(name, list(dict.fromkeys(back(scene.oracle.completed, each) for each in which)), way)


@step(to=one_of(HONEST, HONEST, "abcd", "efgh"), newest_first=rarely)
def reveal(scene: Scene, to: str, newest_first: bool) -> None:
    """Give the nodes every completed request, of all sides."""
    requests = scene.oracle.completed
    for name in filter(scene.has_held_share, to if requests else ""):
        if newest_first:
            scene.give(name, requests[::-1], "downloads")
        scene.inform(name, replace(scene.oracle.states[-1], requests=tuple(requests)))
        scene.oracle.check_informed(name, node := scene.observe(name))
        scene.counts["conflicts reported"] += bool(node.conflict)


@step(name=one_of(*"abceg"), says_where=mostly)
def back_up(scene: Scene, name: str, says_where: bool) -> None:
    path = write_backup(scene.world, name, scene.world.folder / f"{name}-{scene.tick()}.quorate")
    scene.backups[name] = scene.remember(name, path)
    if says_where:
        scene.save_shares(name)


@step(name=one_of(*"aaceg"))
def restore(scene: Scene, name: str) -> None:
    held, (path, known) = scene.observe(name).held, scene.backups[name]
    restore_backup(scene.world, name, path)
    scene.world.nodes[name].resume_rules()
    scene.oracle.record_restore(name)
    scene.knowledge[name] = Knowledge(set(known.digests), known.has_gaps)
    scene.lost[name] |= held - scene.observe(name).held
    scene.counts["restores"] += 1
