"""Layout calculations for the console's diagrams, which templates render as SVG."""

from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from math import cos, pi, sin

from quorate.console.requests.ceremony_progress import AWAITED, MISSING, CeremonyProgress, NodeProgress
from quorate.console.vaults.loss_tolerance import LossOutlook
from tss.models import State
from tss.reports.labels import label_for
from tss.requests.lifecycle import TRANSITIONS
from vaults.models import GroupType, Holder, HolderStatus
from vaults.representation import is_online

# The swim-lane diagram of a ceremony.

_LANE, _NAMES, _PLOT, _TOP = 34, 150, 640, 30


@dataclass(frozen=True)
class TimelineBar:
    """A bar in a node's lane. `kind` is "work" up to the node's message, and "wait" up to the round's end."""

    kind: str
    x: int
    width: int
    label: str


@dataclass(frozen=True)
class DrawnLane:
    """The position and the bars of one node's lane."""

    name: str
    y: int
    blamed: bool
    bars: tuple[TimelineBar, ...]
    gap: int | None  # The x position of the marker for a missing message.
    mark: str


@dataclass(frozen=True)
class SwimLanes:
    """The layout of a ceremony's swim-lane diagram."""

    width: int
    height: int
    left: int
    lanes: tuple[DrawnLane, ...]
    # The x position of the end of each complete round, with the round's name.
    rounds: tuple[tuple[int, str], ...]


def swim_lanes(progress: CeremonyProgress) -> SwimLanes:
    """Lay out a ceremony's timeline with one lane per node.

    In each round, one bar runs from the end of the previous round to the node's message, and another from
    there to the end of the round.
    """
    span = max(1, progress.span, *(end for end in progress.ends if end is not None))

    def x(time: int) -> int:
        return _NAMES + round(_PLOT * time / span)

    lanes = []
    for position, lane in enumerate(progress.lanes):
        mark = next((cell.state for cell in lane.cells if cell.state in (MISSING, AWAITED)), "")
        bars = tuple(_lane_bars(lane, progress, x))
        y = _TOP + position * _LANE
        lanes.append(DrawnLane(lane.name, y, lane.blamed, bars, x(span) if mark else None, mark))
    ends = tuple((x(end), progress.rounds[n]) for n, end in enumerate(progress.ends) if end is not None)
    return SwimLanes(_NAMES + _PLOT + 30, _TOP + len(lanes) * _LANE + 26, _NAMES, tuple(lanes), ends)


def _lane_bars(
    lane: NodeProgress, progress: CeremonyProgress, x: Callable[[int], int]
) -> Iterator[TimelineBar]:
    starts = [0, *(end for end in progress.ends[:-1] if end is not None)]
    for cell, start in zip(lane.cells, starts, strict=False):
        if cell.after is None:
            continue
        sent, end, name = cell.after, progress.ends[cell.round], progress.rounds[cell.round]
        begin = x(min(start, sent))
        yield TimelineBar("work", begin, max(3, x(sent) - begin), f"{name}: sent after {sent} ms")
        if end is not None and end > sent:
            yield TimelineBar("wait", x(sent), x(end) - x(sent), f"{name}: waited {end - sent} ms")


# The diagram of a vault's groups.

_BOX, _GAP, _ROW, _HEAD = 300, 40, 26, 58


@dataclass(frozen=True)
class HolderBadge:
    """A holder in a group's box.

    `kind` is "online", "away" (offline), "lost" (being replaced) or "gone" (removed in the what-if
    simulation).
    """

    name: str
    y: int
    kind: str
    label: str


@dataclass(frozen=True)
class GroupBox:
    """The box of one group. `line` is its subtitle, and `able` is true if it still reaches its threshold."""

    title: str
    line: str
    x: int
    y: int
    height: int
    able: bool
    arc: str  # The SVG path of an arc that covers t/n of a circle.
    badges: tuple[HolderBadge, ...]


@dataclass(frozen=True)
class VaultTopology:
    """The layout of a vault's groups and the connections between them."""

    width: int
    height: int
    box: int
    boxes: tuple[GroupBox, ...]
    edges: tuple[tuple[int, int, int, int, str], ...]  # Each edge is (x1, y1, x2, y2, label).


def topology(outlook: LossOutlook, gone: Collection[str]) -> VaultTopology:
    """Lay out a vault's groups, with the Main group on the left and the groups derived from it on the right.

    `gone` holds the ids of the nodes that the what-if simulation removes.
    """
    mains = [entry for entry in outlook.groups if entry.group.type == GroupType.MAIN]
    others = [entry for entry in outlook.groups if entry.group.type != GroupType.MAIN]
    boxes, bottoms = [], []
    for column, column_groups in enumerate((mains, others)):
        y = 10
        for entry in column_groups:
            group = entry.group
            badges = tuple(
                HolderBadge(holder.name, _HEAD + row * _ROW, *_holder_status(holder, gone))
                for row, holder in enumerate(group.holders.all())
            )
            height = _HEAD + len(badges) * _ROW + 6
            line = (
                f"{group.threshold} of {group.participants}, epoch {group.epoch}, {label_for(group.status)}"
            )
            x = 10 + column * (_BOX + 2 * _GAP)
            arc = _threshold_arc(group.threshold, group.participants)
            boxes.append(
                GroupBox(group.type.removesuffix("Group"), line, x, y, height, entry.able, arc, badges)
            )
            y += height + _GAP // 2
        bottoms.append(y)
    edges = []
    if mains:
        first = boxes[0]
        for box, other in zip(boxes[len(mains) :], others, strict=True):
            recovers = other.group.type == GroupType.RECOVERY
            label = "can recover the Main group" if recovers else "holds shares of the same key"
            edges.append((first.x + _BOX, first.y + 30, box.x, box.y + 30, label))
    columns_used = 2 if others else 1
    width = 20 + columns_used * _BOX + (columns_used - 1) * 2 * _GAP
    return VaultTopology(width, max(bottoms) + 4, _BOX, tuple(boxes), tuple(edges))


def _holder_status(holder: Holder, gone: Collection[str]) -> tuple[str, str]:
    """Return the kind and the label of a holder's badge."""
    if holder.node_id in gone:
        return "gone", "assumed lost"
    online = is_online(holder.node)
    if holder.status == HolderStatus.CHANGED:
        # A node that is being replaced may still be online, and the other pages show it as such.
        return "lost", f"{'online' if online else 'offline'}, to be replaced"
    return ("online", "online") if online else ("away", "offline")


def _threshold_arc(threshold: int, participants: int) -> str:
    """Return the SVG path of an arc that starts at the top and covers threshold/participants of a circle.

    The circle has radius 15 and is centred on the origin.
    """
    if threshold >= participants:
        return "M0 -15 A15 15 0 1 1 -0.01 -15"
    angle = 2 * pi * threshold / participants
    return f"M0 -15 A15 15 0 {int(angle > pi)} 1 {15 * sin(angle):.2f} {-15 * cos(angle):.2f}"


# The state diagram of a request.

_STATE_W, _STATE_H, _STATE_X, _STATE_Y = 138, 40, 178, 130


@dataclass(frozen=True)
class DrawnState:
    """The position of one state in the diagram."""

    name: str
    x: int
    y: int
    final: bool
    current: bool


@dataclass(frozen=True)
class StateDiagram:
    """The layout of the request state diagram."""

    width: int
    height: int
    states: tuple[DrawnState, ...]
    arrows: tuple[tuple[str, str, str], ...]  # Each arrow is (from state, to state, SVG path).


def state_machine(current: str = "") -> StateDiagram:
    """Lay out `TRANSITIONS`, with non-final states in the upper row and final states in the lower row.

    The state `current` is highlighted.
    """
    ranks = _state_depths(TRANSITIONS)
    non_final = sorted((state for state in ranks if state in TRANSITIONS), key=lambda state: ranks[state])
    final = sorted(
        (state for state in ranks if state not in TRANSITIONS), key=lambda state: (ranks[state], state)
    )
    positions = {state: (10 + column * _STATE_X, 60) for column, state in enumerate(non_final)}
    positions |= {state: (10 + column * _STATE_X, 60 + _STATE_Y) for column, state in enumerate(final)}
    states = tuple(
        DrawnState(state, *positions[state], state not in TRANSITIONS, state == current)
        for state in positions
    )
    arrows = tuple(
        (str(state), str(to), _arrow_path(positions[state], positions[to]))
        for state in non_final
        for to in sorted(TRANSITIONS[state])
    )
    width = 20 + max(len(non_final), len(final)) * _STATE_X - (_STATE_X - _STATE_W)
    return StateDiagram(width, 60 + _STATE_Y + _STATE_H + 12, states, arrows)


def _state_depths(table: Mapping[State, frozenset[State]]) -> dict[State, int]:
    """Return the number of transitions from the initial state to each state."""
    first = State.AWAITING_APPROVAL
    ranks, queue = {first: 0}, deque([first])
    while queue:
        state = queue.popleft()
        for to in sorted(table.get(state, ())):
            if to not in ranks:
                ranks[to] = ranks[state] + 1
                queue.append(to)
    return ranks


def _arrow_path(start: tuple[int, int], end: tuple[int, int]) -> str:
    """Return the SVG path of an arrow between the states at two positions."""
    (x1, y1), (x2, y2) = start, end
    half, middle = _STATE_W // 2, _STATE_H // 2
    if y2 > y1:  # Down to a final state.
        return f"M{x1 + half} {y1 + _STATE_H} L{x2 + half} {y2 - 4}"
    if x2 - x1 == _STATE_X:  # To the next state in the row.
        return f"M{x1 + _STATE_W} {y1 + middle} L{x2 - 4} {y2 + middle}"
    # An arrow that goes back or skips states is an arc above the row.
    lift = 18 + 8 * (abs(x2 - x1) // _STATE_X)
    side = 24 if x2 < x1 else -24
    return f"M{x1 + half - side} {y1} Q{(x1 + x2) // 2 + half} {y1 - 2 * lift} {x2 + half + side} {y2 - 4}"
