"""The pytest plugin for mutants. It runs the tests once unchanged, then for each mutant the tests that
reach it.

A new pytest process for each mutant would spend its time on Django and on cached fixtures. Here the first run
creates them, and each mutant runs in a fork in which the module's functions have the mutated code. Processes
that a test starts see the mutated file in place of the original (`--covers`).
"""

import ast
import builtins
import contextlib
import functools
import gc
import hashlib
import importlib
import inspect
import json
import os
import re
import signal
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from types import CodeType, FunctionType
from typing import TYPE_CHECKING, Any

import pytest

from bin._bootstrap import ROOT
from tests.campaigns.settled import load_settled_results, may_survive

if TYPE_CHECKING:
    from tests.campaigns.mutations import Mutant

_PROBE = "__quorate_reached__"


class Record:
    """The cached results of a module's mutants: a file with one line for each mutant that was tried.

    `functions` maps each change to the function that it breaks. A result is valid until that function
    changes.

    `results` maps each change to the test that caught it, or to "". Survivors are retried when a test
    changes, and survivors of a `quick` run are retried in a full run. Changes without a line here get their
    results from settled.json.
    """

    def __init__(self, module: str, folder: Path, tests: Iterable[Path] = (), *, quick: bool = False) -> None:
        self._file = folder / f"{module.replace('/', '.')}.jsonl"
        all_tests = _digest(tests)
        self._tests = f"{all_tests} quick" if quick else all_tests
        lines = self._file.read_text().splitlines() if self._file.exists() else []
        head, *tried = map(json.loads, lines or ["{}"])
        version = _digest([ROOT / module, Path(__file__).with_name("mutations.py")])
        if head.get("module") != version:
            head = {"module": version, "functions": _functions_of(module)}
            tried = [each for each in tried if head["functions"].get(each[0]) == each[3]]
            self._file.parent.mkdir(parents=True, exist_ok=True)
            self._file.write_text("".join(f"{json.dumps(each)}\n" for each in (head, *tried)))
        self.functions: dict[str, str] = head["functions"]
        here = self._tried_here = {change for change, *_ in tried}
        elsewhere = load_settled_results(module, self.functions)
        # A caught mutant stays caught when tests are added.
        self.results: dict[str, str] = {each: elsewhere[each] for each in elsewhere if each not in here} | {
            change: caught_by
            for change, caught_by, seen_with, _ in tried
            if caught_by or not tests or seen_with in (all_tests, self._tests)
        }

    def add(self, change: str, caught_by: str) -> None:
        self.results[change] = caught_by
        with self._file.open("a") as file:
            file.write(json.dumps([change, caught_by, self._tests, self.functions[change]]) + "\n")

    def is_final(self, change: str) -> bool:
        """Return whether the change has a result that stays valid when a test changes."""
        return change in self.results and bool(self.results[change] or change not in self._tried_here)

    def survivors(self) -> list[str]:
        return [change for change, caught_by in self.results.items() if not caught_by]


def _functions_of(module: str) -> dict[str, str]:
    # Imported here, so that reading the record of an unchanged module does not need cosmic-ray.
    from tests.campaigns.mutations import mutants

    found = mutants((ROOT / module).read_text())
    return {each.change: hashlib.sha256(each.function.encode()).hexdigest()[:16] for each in found}


def _digest(files: Iterable[Path]) -> str:
    text = hashlib.sha256()
    for file in files:
        text.update(file.read_bytes())
    return text.hexdigest()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--mutate", action="append", required=True, help="a module, from the checkout's root")
    parser.addoption("--covers", type=Path, required=True, help="the folder with the mutated copies")
    parser.addoption("--records", type=Path, required=True, help="the folder with the recorded results")
    parser.addoption("--until", type=float, required=True, help="Unix time at which to stop")
    parser.addoption("--selected", type=Path, help="a JSON file with the changes to try, by module")
    parser.addoption("--only", default="", help="only changes that this expression finds")
    parser.addoption("--quick", action="store_true", help="one of the tests that go the same way")


def cover_of(module: str, folder: Path) -> Path:
    """Return the file that is mounted over the module."""
    return folder / module.replace("/", ".")


class Module:
    """A module to mutate. `answers` holds its `functools.cache` wrappers that are still filled when a fork
    starts.
    """

    def __init__(self, name: str, options: Any, tests: Iterable[Path]) -> None:
        from tests.campaigns.mutations import mutants

        self.name, self.source = name, (ROOT / name).read_text()
        self.place = name.removesuffix(".py").replace("/", ".")
        self.answers: list[Any] = []
        with contextlib.suppress(ImportError, TypeError):  # it may be a program that tests only start
            importlib.import_module(self.place)
        self.cover, self.functions = cover_of(name, options.covers), PatchableFunctions(ROOT / name)
        self.record = Record(name, options.records, tests, quick=options.quick)
        self.may_survive = may_survive(name, self.record.functions)
        known = () if options.only else self.record.results
        changes = (
            json.loads(options.selected.read_text())[name] if options.selected else self.record.functions
        )
        wanted = {each for each in changes if re.search(options.only, each) and each not in known}
        self.pending = [each for each in mutants(self.source) if each.change in wanted] if wanted else []

    def forget(self, line: int) -> None:
        """Clear the module's caches if a cached value may depend on the function at this line."""
        if self.function_at(line).start in self._below_answers:
            for each in self.answers:
                each.cache_clear()

    @functools.cached_property
    def _below_answers(self) -> set[int]:
        """The first lines of the cached functions and their callees. Matching by name overestimates the
        callees.
        """
        functions = self._definitions
        found = [each for each in functions if any("cache" in ast.unparse(by) for by in each.decorator_list)]
        for function in found:
            names = {getattr(each, "id", getattr(each, "attr", "")) for each in ast.walk(function)}
            found += [each for each in functions if each.name in names and each not in found]
        return {each.lineno for each in found}

    def function_at(self, line: int) -> range:
        """Return the lines of the outermost function that contains this line."""
        spans = (range(each.lineno, (each.end_lineno or each.lineno) + 1) for each in self._definitions)
        return max((each for each in spans if line in each), key=len)

    @functools.cached_property
    def _definitions(self) -> list[ast.FunctionDef | ast.AsyncFunctionDef]:
        return [function for _, function in _functions_in(ast.parse(self.source))]


@dataclass(eq=False)
class CoveredTest:
    """The coverage of one test: the statements that it reached, and where exceptions left functions.

    `passes` records whether the test was seen to pass in a fork.
    """

    item: pytest.Item
    seconds: float
    places: frozenset[tuple[str, int]]
    passes: bool = False

    @property
    def name(self) -> str:
        return self.item.nodeid


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool:
    """Run the mutation tests instead of pytest's own loop."""
    options = session.config.option
    tests = sorted({item.path for item in session.items})
    modules = [Module(name, options, tests) for name in options.mutate]
    modules = [each for each in modules if each.pending]
    if not modules or not session.items:
        return True
    reached = _first_run(session, modules)
    if session.testsfailed:
        return True
    caught_by, catches = "", Counter[str]()
    entered: defaultdict[str, set[int]] = defaultdict(set)
    for name, line in {place for each in reached for place in each.places}:
        entered[name].add(line)
    for module in modules:
        for mutant in module.pending:
            if time.time() >= options.until:
                return True
            able = [each for each in reached if (module.name, mutant.seen_at) in each.places]
            if not able and entered[module.name].isdisjoint(module.function_at(mutant.line)):
                able = list(reached)  # it runs in processes that tests start, or not at all
            # A test that caught the previous mutant, or many others, is likely to catch this mutant too.
            able.sort(key=lambda each: (each.name != caught_by, each.seconds / (1 + catches[each.name])))
            first = _with_distinct_paths(able, module, mutant.line)
            # A mutant that may survive is not worth running all the other tests.
            few = options.quick or mutant.change in module.may_survive
            able = first if few else sorted(able, key=lambda each: each not in first)
            print(f"\n{module.name}:{mutant.line} {mutant.change}", flush=True)
            try:
                caught_by = _caught_by(session, able, module, mutant)
            except Inconclusive as doubt:
                print(f"    not tried: {doubt}", flush=True)
                continue
            catches[caught_by] += 1
            if caught_by or not options.keyword:
                module.record.add(mutant.change, caught_by)
            print(f"    caught by {caught_by}" if caught_by else "    SURVIVES", flush=True)
    return True


class Inconclusive(Exception):
    """A test failed, but possibly not because of the mutation."""


def _caught_by(session: pytest.Session, able: list[CoveredTest], module: Module, mutant: Mutant) -> str:
    """Return the test that detects the mutant, or "" if none does. Raise `Inconclusive` if the result is
    unclear.

    The test must pass on the original module, or something else made it fail. A test that failed late must
    fail a second time, because it may have timed out on a busy machine.
    """
    began = time.monotonic()
    failed = _run_in_fork(session, able, module, mutant)
    if failed is None:
        return ""
    usual = sum(each.seconds for each in able[: able.index(failed) + 1])
    late = time.monotonic() - began > 3 + 3 * usual
    if not failed.passes and _run_in_fork(session, [failed], module, None):
        raise Inconclusive(f"{failed.name} fails without this change too")
    failed.passes = True
    if late and not _run_in_fork(session, [failed], module, mutant):
        raise Inconclusive(f"{failed.name} failed late, and then passed")
    return failed.name


def _first_run(session: pytest.Session, modules: list[Module]) -> list[CoveredTest]:
    """Run all tests on the original code, and return the coverage of each."""
    now: set[tuple[str, int]] = set()
    setattr(builtins, _PROBE, now.add)
    reached = []
    for module in modules:
        module.functions.become(_with_probes(module))
    for item, following in _with_next_item(session, session.items):
        now.clear()
        began = time.monotonic()
        item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
        reached.append(CoveredTest(item, time.monotonic() - began, frozenset(now)))
    _clear_caches(modules, now)
    for module in modules:
        module.functions.become(module.source)
    _prepare_for_fork()
    return reached


def _with_distinct_paths(able: list[CoveredTest], module: Module, line: int) -> list[CoveredTest]:
    """Return the first test for each distinct path through the function that contains this line."""
    function = module.function_at(line)
    places = {(module.name, each) for each in function}
    first: dict[frozenset[tuple[str, int]], CoveredTest] = {}
    for each in able:
        left = {place for place in each.places if place[0] == _exit_marker(module.name, function.start)}
        first.setdefault((each.places & places) | left, each)
    return list(first.values())


def _clear_caches(modules: list[Module], now: set[tuple[str, int]]) -> None:
    """Clear all function caches.

    The caches of a module that is mutated alone stay, and so do cached fixtures that are built without the
    mutated modules. `now` is the set in which the probes record what is reached.
    """
    # `isinstance` would evaluate Django's lazy objects, which may query the database.
    kept = [each for each in gc.get_objects() if type(each) is functools._lru_cache_wrapper]
    if len(modules) == 1:
        modules[0].answers = [each for each in kept if _place(each) == modules[0].place]
    answers = modules[0].answers
    others = [each for each in kept if each not in answers and not _belongs_to_fixture(each)]
    worlds = [
        each
        for each in others
        if _place(each).startswith("tests.")
        and each.cache_info().currsize
        and not inspect.signature(each).parameters
    ]
    for each in others:
        each.cache_clear()
    now.clear()
    asked = [each.cache_info() for each in answers]
    for world in worlds:
        world()
    if now or asked != [each.cache_info() for each in answers]:
        for each in others:
            each.cache_clear()


def _belongs_to_fixture(function: Any) -> bool:
    """Return whether a session fixture has created this cache, which then stays as long as the fixture."""
    return _place(function).endswith(".conftest") and "<locals>" in function.__qualname__


def _place(function: Any) -> str:
    return getattr(function, "__module__", None) or ""


def _prepare_for_fork() -> None:
    """Close the connections and stop the threads that a forked process could not use."""
    from asgiref.sync import SyncToAsync
    from django.db import connections

    from foundation.runtime import thread_pool

    for connection in connections.all(initialized_only=True):
        connection.close()
        if hasattr(connection, "close_pool"):
            connection.close_pool()
    SyncToAsync.single_thread_executor.shutdown()
    SyncToAsync.single_thread_executor = ThreadPoolExecutor(max_workers=1)
    thread_pool.POOL = thread_pool.LifoThreadPool()
    # Otherwise each fork would copy the pages of all objects in its first garbage collection.
    gc.collect()
    gc.freeze()


def _run_in_fork(
    session: pytest.Session, tests: list[CoveredTest], module: Module, mutant: Mutant | None
) -> CoveredTest | None:
    """Run the tests in a fork, and return the first that fails or hangs. A `mutant` of None runs the
    original.
    """
    if not tests:
        return None
    code = mutant.code if mutant else module.source
    module.cover.write_text(code)
    readable, writable = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            os.setpgid(0, 0)  # one group for all processes that its tests start
            nowhere = os.open(os.devnull, os.O_WRONLY)
            os.dup2(nowhere, 1)
            os.dup2(nowhere, 2)
            # Formatting a traceback takes longer than most tests.
            session.config.option.tbstyle = "no"
            if mutant:
                module.functions.become(code)
                module.forget(mutant.line)
            for item, following in _with_next_item(session, [each.item for each in tests]):
                os.write(writable, b".")
                item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
                if session.testsfailed:
                    break
            else:
                os.write(writable, b"!")
        finally:
            os._exit(0)
    os.close(writable)
    timer = threading.Timer(60 + 10 * sum(each.seconds for each in tests), _kill_group, [child])
    timer.start()
    with os.fdopen(readable, "rb") as answer:
        said = answer.read()
    timer.cancel()
    os.waitpid(child, 0)
    _kill_group(child)
    module.cover.write_text(module.source)
    if not said:
        raise Inconclusive("the functions do not take the changed code")
    return None if said.endswith(b"!") else tests[len(said) - 1]


def _kill_group(leader: int) -> None:
    try:
        os.killpg(leader, signal.SIGKILL)
    except ProcessLookupError:
        return


def _with_next_item(session: pytest.Session, items: list[pytest.Item]) -> Iterator[tuple[pytest.Item, Any]]:
    """Pair each test with the next. The last is paired with the session, so that session fixtures stay."""
    return zip(items, [*items[1:], session], strict=True)


def _with_probes(module: Module) -> str:
    """Return the module's source with a coverage probe before each statement in its functions."""

    class Insert(ast.NodeTransformer):
        def generic_visit(self, node: ast.AST) -> ast.AST:
            super().generic_visit(node)
            for name in ("body", "orelse", "finalbody"):
                block = getattr(node, name, None)
                if isinstance(block, list) and not isinstance(node, ast.Module | ast.ClassDef):
                    setattr(
                        node, name, [each for statement in block for each in (probe(statement), statement)]
                    )
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                # Record exceptions too, because they can leave the function at any line, also from its
                # callees.
                left = (
                    f"{_PROBE}(({_exit_marker(module.name, node.lineno)!r}, error.__traceback__.tb_lineno))"
                )
                told = ast.parse(f"try: pass\nexcept BaseException as error:\n {left}\n raise").body[0]
                assert isinstance(told, ast.Try)
                told.body, node.body = node.body, [told]
            return node

    def probe(statement: ast.stmt) -> ast.stmt:
        return ast.parse(f"{_PROBE}(({module.name!r}, {statement.lineno}))").body[0]

    return ast.unparse(ast.fix_missing_locations(Insert().visit(ast.parse(module.source))))


def _exit_marker(module: str, function: int) -> str:
    """Return the marker that replaces the module name in probes for exceptions that leave this function."""
    return f"{module}:{function}"


class PatchableFunctions:
    """All live function objects of a module, whose code can be replaced in place."""

    def __init__(self, file: Path) -> None:
        self._file = str(file)
        self._free: dict[str, tuple[str, ...]] = {}
        codes = self._codes(file.read_text())
        self._free = {name: code.co_freevars for (name, _), code in codes.items() if code.co_freevars}
        names = {(code.co_qualname, code.co_firstlineno): name for name, code in codes.items()}
        # conftest.py froze the objects from test collection, and the collector does not list frozen objects.
        gc.unfreeze()
        mine = [each for each in gc.get_objects() if isinstance(each, FunctionType)]
        named = ((each, (each.__code__.co_qualname, each.__code__.co_firstlineno)) for each in mine)
        self._functions = [
            (each, names[name])
            for each, name in named
            if each.__code__.co_filename == self._file and name in names
        ]

    def become(self, source: str) -> None:
        """Give the functions the code from `source`, which must define the same functions in the same
        order.
        """
        codes = self._codes(source)
        for function, name in self._functions:
            if name in codes:  # a function under `if False:` is not compiled, and is unreachable
                function.__code__ = codes[name]

    def _codes(self, source: str) -> dict[tuple[str, int], CodeType]:
        """Return the code objects by name and by position among functions of that name."""
        tree = ast.parse(source)
        for name, function in _functions_in(tree):
            # Keep every free variable referenced, because new code must fit the function's existing closure.
            function.body[:0] = [ast.parse(f"if 0: {each}").body[0] for each in self._free.get(name, ())]
        code = compile(tree, self._file, "exec", dont_inherit=True)
        seen: dict[str, int] = {}
        found = {}
        for each in _codes_in(code):
            seen[each.co_qualname] = number = seen.get(each.co_qualname, 0) + 1
            found[each.co_qualname, number] = each
        return found


def _functions_in(
    node: ast.AST, inside: str = ""
) -> Iterator[tuple[str, ast.FunctionDef | ast.AsyncFunctionDef]]:
    for child in ast.iter_child_nodes(node):
        below = inside
        if isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef):
            yield inside + child.name, child
            below = f"{inside}{child.name}.<locals>."
        elif isinstance(child, ast.ClassDef):
            below = f"{inside}{child.name}."
        yield from _functions_in(child, below)


def _codes_in(code: CodeType) -> Iterator[CodeType]:
    """Yield the code of all functions, including nested functions.

    Anonymous functions count only outside other functions, because a mutation may remove one.
    """
    outside = not code.co_flags & inspect.CO_OPTIMIZED
    for each in code.co_consts:
        if isinstance(each, CodeType):
            if each.co_flags & inspect.CO_OPTIMIZED and (outside or not each.co_name.startswith("<")):
                yield each
            yield from _codes_in(each)
