"""The mutation operators. Each removes one check from a function or makes it always pass.

Strings and numbers are not mutated. The operators of cosmic-ray provide loops that never run, handlers that
do not catch, and limits that are off by one. The operators here provide the rest, on the same parso trees.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import accumulate, groupby
from typing import NamedTuple

from cosmic_ray.ast import ast_nodes, get_ast
from cosmic_ray.mutating import mutate_code
from cosmic_ray.operators.boolean_replacer import ReplaceFalseWithTrue, ReplaceTrueWithFalse
from cosmic_ray.operators.break_continue import ReplaceContinueWithBreak
from cosmic_ray.operators.comparison_operator_replacement import operators as comparisons
from cosmic_ray.operators.exception_replacer import ExceptionReplacer
from cosmic_ray.operators.zero_iteration_for_loop import ZeroIterationForLoop
from parso.tree import NodeOrLeaf


class Change(NamedTuple):
    """A replacement of the text from the start of `first` to the end of `last`.

    `seen_in` is the block that a test must reach in the original code to detect the change. None means the
    changed statement itself.
    """

    first: NodeOrLeaf
    last: NodeOrLeaf
    text: str
    seen_in: NodeOrLeaf | None = None


_OFF_BY_ONE = {"Lt_LtE", "LtE_Lt", "Gt_GtE", "GtE_Gt"}
# Calls that only log or print decide nothing, so they are not removed.
_SAYS_ONLY = {"log", "print"}


def condition_never(node: NodeOrLeaf) -> Iterator[Change]:
    """Replace a condition with False.

    `a or b` is skipped, because a test that detects a dropped operand also detects this change.
    """
    for condition, guarded in _conditions(node):
        if condition.type != "or_test":
            yield _constant(condition, False)._replace(seen_in=guarded)


def condition_always(node: NodeOrLeaf) -> Iterator[Change]:
    """Replace a condition with True.

    A condition that only guards a `raise` is skipped, because any passing test would detect the change. `a
    and b` is skipped, because dropping an operand covers it.
    """
    for condition, guarded in _conditions(node):
        if node.type != "while_stmt" and condition.type != "and_test" and not _ends_with_raise(guarded):
            yield _constant(condition, True)


def part_dropped(node: NodeOrLeaf) -> Iterator[Change]:
    """Drop one operand of a compound condition, or of a set difference or intersection.

    Comparisons with None stay. Without them the check raises an error, which lets nothing through either.
    """
    if node.type in ("or_test", "and_test"):
        # Dropping an operand makes `a or b` true less often, and `a and b` true more often.
        seen_in = _guarded_by(node) if node.type == "or_test" else None
        for change in _dropped(node, lambda part: not _is_about_none(part)):
            yield change._replace(seen_in=seen_in)
    elif node.type in ("arith_expr", "and_expr"):
        for place in range(2, len(node.children), 2):
            if node.children[place - 1].value in ("-", "&"):
                yield Change(node.children[place - 1], node.children[place], "")


def filter_dropped(node: NodeOrLeaf) -> Iterator[Change]:
    """Drop one keyword from a query filter, which is usually the row's owner."""
    if node.type == "trailer" and _is_query(node) and _is_named(node.children[1]):
        yield Change(node.children[1], node.children[1], "")
    elif node.type == "arglist" and _is_query(node.parent):
        yield from _dropped(node, _is_named)


def constant_return(node: NodeOrLeaf) -> Iterator[Change]:
    """Make a function that returns a boolean always return True, or always False."""
    if node.type == "return_stmt" and _is_boolean(node.children[1]):
        yield Change(node.children[1], node.children[1], "True")
        yield Change(node.children[1], node.children[1], "False")


def call_removed(node: NodeOrLeaf) -> Iterator[Change]:
    """Remove a call that is made for its side effect, which is usually a check."""
    if node.type == "simple_stmt" and _is_call(node.children[0]):
        names = {leaf.value for part in node.children[0].children[:-1] for leaf in _names(part)}
        if not names & _SAYS_ONLY:
            yield Change(node.children[0], node.children[0], "pass")


def raise_removed(node: NodeOrLeaf) -> Iterator[Change]:
    """Remove a `raise`, unless it is alone under a condition, which `condition_never` covers."""
    if node.type != "simple_stmt" or not _is_raise(node.children[0]):
        return
    block = node.parent if node.parent.type == "suite" else node
    guarded = [each for _, each in _conditions(block.parent)]
    if not (block in guarded and len(_statements(block)) == 1):
        yield Change(node.children[0], node.children[0], "pass")


OWN: tuple[Callable[[NodeOrLeaf], Iterator[Change]], ...] = (
    condition_never,
    condition_always,
    part_dropped,
    filter_dropped,
    constant_return,
    call_removed,
    raise_removed,
)
OF_COSMIC_RAY = (
    ReplaceTrueWithFalse(),
    ReplaceFalseWithTrue(),
    ReplaceContinueWithBreak(),
    ExceptionReplacer(),
    ZeroIterationForLoop(),
    *(each() for each in comparisons() if each.__name__.rpartition("Operator_")[2] in _OFF_BY_ONE),
)


@dataclass(frozen=True)
class Mutant:
    """A module with one broken check.

    `change` identifies the mutant, and `line` is where its statement begins. `seen_at` is the line that a
    test must reach in the original code to detect it. `function` is the original text of the function.
    """

    change: str
    line: int
    seen_at: int
    code: str
    function: str


def mutants(code: str) -> list[Mutant]:
    """Return all mutants inside the module's functions, in line order."""
    nodes = [(node, _function(node)) for node in ast_nodes(get_ast(code))]
    found: dict[str, Mutant] = {}
    for node, function, seen_in, mutated in (*_by_own(code, nodes), *_by_cosmic_ray(code, nodes)):
        if mutated is not None and mutated != code and mutated not in found:
            line = _statement(node).start_pos[0]
            seen_at = _statements(seen_in)[0].start_pos[0] if seen_in else line
            change = _describe(code, mutated, function)
            found[mutated] = Mutant(change, line, seen_at, mutated, _text_around(node))
    return _number_duplicates(sorted(found.values(), key=lambda each: each.line))


Nodes = list[tuple[NodeOrLeaf, str]]
# The node, its function's name, the block in which the change is visible, and the mutated module.
Broken = tuple[NodeOrLeaf, str, NodeOrLeaf | None, str | None]


def _by_own(code: str, nodes: Nodes) -> Iterator[Broken]:
    begins = [0, *accumulate(len(line) for line in code.splitlines(keepends=True))]

    def place(position: tuple[int, int]) -> int:
        return begins[position[0] - 1] + position[1]

    for node, function in nodes:
        for change in OWN if function else ():
            for first, last, text, seen_in in change(node):
                mutated = code[: place(first.start_pos)] + text + code[place(last.end_pos) :]
                yield node, function, seen_in, mutated


def _by_cosmic_ray(code: str, nodes: Nodes) -> Iterator[Broken]:
    """Yield the mutants of cosmic-ray. It gets one function or class at a time, because it reparses for each
    change.
    """
    begin = 0
    for top, group in groupby(nodes[1:], key=lambda each: _outermost(each[0])):
        end = begin + len(top.get_code())
        own = list(group)
        for operator in OF_COSMIC_RAY:
            places = [each for each in own for _ in operator.mutation_positions(each[0])]
            for occurrence, (node, function) in enumerate(places):
                if function:
                    mutated = mutate_code(code[begin:end], operator, occurrence)
                    yield node, function, None, mutated and code[:begin] + mutated + code[end:]
        begin = end


def _outermost(node: NodeOrLeaf) -> NodeOrLeaf:
    """Return the top-level statement that contains the node."""
    while node.parent.parent is not None:
        node = node.parent
    return node


def _conditions(node: NodeOrLeaf) -> Iterator[tuple[NodeOrLeaf, NodeOrLeaf | None]]:
    """Yield the node's conditions, each with the block that it guards."""
    if node.type in ("if_stmt", "while_stmt"):
        for place, child in enumerate(node.children):
            if getattr(child, "value", "") in ("if", "elif", "while"):
                yield node.children[place + 1], node.children[place + 3]
    elif node.type == "test":  # a if b else c
        yield node.children[2], None
    elif node.type == "comp_if":
        yield node.children[1], None


def _guarded_by(condition: NodeOrLeaf) -> NodeOrLeaf | None:
    """Return the block that runs if the condition is true."""
    return next((block for each, block in _conditions(condition.parent) if each is condition), None)


def _dropped(node: NodeOrLeaf, can_go: Callable[[NodeOrLeaf], bool]) -> Iterator[Change]:
    """Yield changes that each remove one element of a list, together with its separator."""
    parts = node.children
    for place in range(0, len(parts), 2):
        if not can_go(parts[place]):
            continue
        if node.type != "arglist" and _assigns(parts[place]):
            yield _constant(parts[place], node.type == "and_test")
        else:
            yield Change(parts[place - 1], parts[place], "") if place else Change(parts[0], parts[1], "")


def _constant(condition: NodeOrLeaf, value: bool) -> Change:
    """Return the change that gives a condition a constant value.

    An assignment in the condition stays. Otherwise any test would detect the mutant by its NameError.
    """
    kept = f"(({condition.get_code(include_prefix=False)}) {'or' if value else 'and'} {value})"
    return Change(condition, condition, kept if _assigns(condition) else str(value))


def _assigns(node: NodeOrLeaf) -> bool:
    return any(getattr(each, "value", "") == ":=" for each in ast_nodes(node))


def _statements(block: NodeOrLeaf) -> list[NodeOrLeaf]:
    return [each for each in block.children if each.type != "newline"] if block.type == "suite" else [block]


def _ends_with_raise(block: NodeOrLeaf | None) -> bool:
    """Return whether the block ends with `raise`."""
    if block is None:
        return False
    last = _statements(block)[-1]
    return last.type == "simple_stmt" and _is_raise(last.children[0])


def _is_raise(node: NodeOrLeaf) -> bool:
    return node.type == "raise_stmt" or getattr(node, "value", "") == "raise"


def _is_call(node: NodeOrLeaf) -> bool:
    return node.type == "atom_expr" and getattr(node.children[-1].children[0], "value", "") == "("


def _is_boolean(node: NodeOrLeaf) -> bool:
    asks = _is_call(node) and getattr(node.children[0], "value", "") in ("all", "any")
    return asks or node.type in ("comparison", "not_test")


def _is_query(arguments: NodeOrLeaf) -> bool:
    """Return whether these are the arguments of `filter`, `exclude` or `get`."""
    method = arguments.get_previous_sibling() if arguments.type == "trailer" else None
    picks = method is not None and method.type == "trailer" and arguments.children[0].value == "("
    return picks and getattr(method.children[-1], "value", "") in ("filter", "exclude", "get")


def _is_named(node: NodeOrLeaf) -> bool:
    return node.type == "argument" and getattr(node.children[1], "value", "") == "="


def _is_about_none(node: NodeOrLeaf) -> bool:
    return node.type == "comparison" and getattr(node.children[-1], "value", "") == "None"


def _names(node: NodeOrLeaf) -> Iterator[NodeOrLeaf]:
    return (leaf for leaf in getattr(node, "children", [node])[:2] if leaf.type == "name")


def _function(node: NodeOrLeaf) -> str:
    """Return the qualified name of the function whose body contains the node, or "" if there is none."""
    names, inside = [], False
    while node.parent is not None:
        if node.parent.type == "funcdef":
            inside = inside or node is node.parent.children[-1]
        if node.parent.type in ("funcdef", "classdef"):
            names.append(node.parent.name.value)
        node = node.parent
    return ".".join(reversed(names)) if inside else ""


def _text_around(node: NodeOrLeaf) -> str:
    """Return the source of the outermost function that contains the node."""
    function = node
    while node.parent is not None:
        node = node.parent
        if node.type == "funcdef":
            function = node
    return str(function.get_code(include_prefix=False))


def _statement(node: NodeOrLeaf) -> NodeOrLeaf:
    while node.parent is not None and node.parent.type not in ("suite", "file_input"):
        node = node.parent
    return node


def _describe(code: str, mutated: str, function: str) -> str:
    """Describe a mutant in one line, as `function: old lines -> new lines`."""
    before, after = code.splitlines(), mutated.splitlines()
    head = next(i for i, pair in enumerate(zip(before, after, strict=False)) if pair[0] != pair[1])
    tail = 0
    while before[-1 - tail] == after[-1 - tail] and tail < min(len(before), len(after)) - head - 1:
        tail += 1
    changed = (" ".join(" ".join(lines[head : len(lines) - tail]).split()) for lines in (before, after))
    return f"{function}: {' -> '.join(changed)}".replace("( ", "(").replace(" )", ")").replace(" :", ":")


def _number_duplicates(found: list[Mutant]) -> list[Mutant]:
    """Append a number to mutants that have the same description."""
    seen: dict[str, int] = {}
    apart = []
    for each in found:
        seen[each.change] = number = seen.get(each.change, 0) + 1
        apart.append(replace(each, change=f"{each.change} #{number}") if number > 1 else each)
    return apart
