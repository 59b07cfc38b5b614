"""Mutation testing: breaks the checks that guard keys, money and privacy, one at a time, and reports whether
a test fails.

    bin/campaign mutants [MODULE...] [--sample N] [--minutes N] [--quick] [--only REGEX] [-k TESTS] [--list]

mutation_targets.toml lists the modules and the test files that cover them: what a node checks, decides,
stores and erases; how votes are counted, how requests end, and who deals after a failure; which addresses get
webhooks; and what the audit log proves.

Surviving mutants are compared with tests/campaigns/survivors.toml, which gives the reason why each may
survive. Exits with status 0 if every mutant was tried and each survivor has a reason, 1 if a survivor has no
reason, 2 if tests fail without any mutation, and 3 if mutants are still untried. Results are cached in
.cache/mutants. The next run continues from there. It retries the mutants of changed functions, and the
survivors if a test has changed. Commit tests/campaigns/settled.json to share the progress with other
machines.

It runs in a network namespace that has only loopback, because with a broken guard a test would connect to the
addresses that it names.

Tests that call a check directly catch a mutant faster than tests with real nodes, so select those with -k
first. The campaign runs no stories. Mutants share the objects that a test module creates at import, so a test
must copy such an object if it caches values.
"""

import argparse
import contextlib
import fcntl
import json
import os
import socket
import struct
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Iterable, Iterator
from pathlib import Path

from bin._bootstrap import CACHE, ROOT
from tests.campaigns.mutant_sample import draw_sample
from tests.campaigns.mutation_plugin import Record, cover_of
from tests.campaigns.settled import entries_for, entry_matches, may_survive, save_settled_results
from tests.services import ServiceError, migrated_database, provide_postgres, provide_redis

_TARGETS = tomllib.loads(Path(__file__).with_name("mutation_targets.toml").read_text())
HELD = tuple((tuple(group["modules"]), tuple(group["tests"])) for group in _TARGETS["group"])
MODULES = tuple(module for modules, _ in HELD for module in modules)
_SAMPLED = [each for group in _TARGETS["group"] if not group.get("exhaustive") for each in group["modules"]]

_RECORDS = CACHE / "mutants"
_INSIDE = "QUORATE_MUTANTS_INSIDE"
_GET_FLAGS, _SET_FLAGS, _UP = 0x8913, 0x8914, 1  # SIOCGIFFLAGS, SIOCSIFFLAGS, IFF_UP


def main(arguments: list[str]) -> int:
    """Try the mutants of the named modules, or of all modules."""
    parser = argparse.ArgumentParser(
        prog="bin/campaign mutants", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "modules",
        nargs="*",
        metavar="MODULE",
        help="a path like signers/workflow/shares/share_lifecycle.py; default: all",
    )
    parser.add_argument(
        "--sample",
        type=int,
        metavar="N",
        help="only N mutants, drawn from all groups that are not exhaustive",
    )
    parser.add_argument("--exhaustive", action="store_true", help="the groups that are marked exhaustive")
    parser.add_argument("--seed", type=int, help="which sample to draw (default: 1)")
    parser.add_argument("--minutes", type=float, default=60.0, help="how long to go on (default: 60)")
    parser.add_argument("--only", default="", metavar="REGEX", help="only changes that it finds")
    parser.add_argument(
        "--quick",
        action="store_true",
        help="of tests that go the same way through a function, only the fastest",
    )
    parser.add_argument(
        "-k",
        default="",
        metavar="TESTS",
        help="only these tests, as in pytest; what they let live is not kept",
    )
    parser.add_argument("--list", action="store_true", help="print what the last runs found, and try nothing")
    options = parser.parse_args(arguments)
    if unknown := set(options.modules) - set(MODULES):
        parser.error(f"no such module: {', '.join(sorted(unknown))}; there are {', '.join(MODULES)}")
    if options.sample is not None and options.sample < 1:
        parser.error("--sample must be at least 1")
    if options.seed is not None and options.sample is None:
        parser.error("--seed needs --sample")
    if options.exhaustive:
        if options.modules or options.sample:
            parser.error("--exhaustive takes neither modules nor --sample")
        options.modules = [each for each in MODULES if each not in _SAMPLED]
    seed = 1 if options.seed is None else options.seed
    selected = _select(options.modules or list(MODULES), options.sample, seed)
    if not selected:
        parser.error("the sample has no mutant of these modules")
    if not options.list:
        if not os.environ.get(_INSIDE):
            return _rerun_in_namespaces(arguments)
        try:
            raise_loopback()
            choice = [f"--only={options.only}", "-k", options.k, *["--quick"] * options.quick]
            due = selected if options.only else _without_finished_modules(selected)
            # An interrupted run may have finished a module without saving it.
            _save_results(selected.keys() - due.keys())
            failing = _try_all(due, time.time() + 60 * options.minutes, choice)
        except (ServiceError, NetworkNotIsolated) as error:
            print(f"bin/campaign mutants: {error}", file=sys.stderr)
            return 2
        if failing:
            print(
                f"bin/campaign mutants: tests fail without any change of {', '.join(failing)}",
                file=sys.stderr,
            )
            return 2
    return _report(selected)


def _select(modules: list[str], size: int | None, seed: int) -> dict[str, list[str]]:
    """Return the changes to try by module. A sample does not depend on which modules are named."""
    if size is None:
        return {module: list(Record(module, _RECORDS).functions) for module in modules}
    sample = draw_sample({module: Record(module, _RECORDS).functions for module in _SAMPLED}, size, seed)
    return {module: sample[module] for module in modules if module in sample}


def _without_finished_modules(selected: dict[str, list[str]]) -> dict[str, list[str]]:
    """Leave out the modules with nothing to try, because merely collecting their tests takes long."""
    return {
        module: changes
        for module, changes in selected.items()
        if not all(map(Record(module, _RECORDS).is_final, changes))
    }


class NetworkNotIsolated(Exception):
    """The process could reach another machine."""


def _rerun_in_namespaces(arguments: list[str]) -> int:
    """Run the same command in a network namespace, and in a mount namespace where modules can be replaced."""
    rights = [] if os.geteuid() == 0 else ["--map-current-user", "--keep-caps"]
    command = [
        "unshare",
        "--net",
        "--mount",
        *rights,
        sys.executable,
        "-m",
        "tests.campaigns.mutants",
        *arguments,
    ]
    return subprocess.run(command, env=os.environ | {_INSIDE: "1"}, check=False).returncode


def raise_loopback() -> None:
    """Bring up the loopback interface. Raise `NetworkNotIsolated` if another interface is up."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:

        def flags(name: str, request: int = _GET_FLAGS, value: int = 0) -> int:
            answer = fcntl.ioctl(any_socket, request, struct.pack("16sh14x", name.encode(), value))
            return int(struct.unpack("16sh14x", answer)[1])

        others = [name for _, name in socket.if_nameindex() if name != "lo" and flags(name) & _UP]
        if others:
            raise NetworkNotIsolated(
                f"{', '.join(others)} leads to other machines: tests of broken checks do not run here"
            )
        flags("lo", _SET_FLAGS, flags("lo") | _UP)


def _try_all(selected: dict[str, list[str]], until: float, choice: list[str]) -> list[str]:
    """Try the selected mutants, and return the modules whose tests fail without any mutation."""
    failing: list[str] = []
    with contextlib.ExitStack() as stack:
        env = os.environ | {
            "DATABASE_URL": stack.enter_context(provide_postgres()).url,
            "REDIS_URL": stack.enter_context(provide_redis()).url,
            # Otherwise each group of modules would run all migrations again.
            migrated_database.DUMP_VARIABLE: str(migrated_database.dump_path()),
            # The bytecode of a mutated module must not be left in the checkout.
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        for held, tests in HELD:
            chosen = [each for each in held if each in selected]
            if chosen and time.time() < until:
                with _bind_mounted_copies(chosen) as covers:
                    (file := covers / "selected.json").write_text(json.dumps(selected))
                    options = [f"--until={until}", f"--selected={file}", *choice]
                    if not _try(chosen, tests, env, covers, options):
                        failing += chosen
                _save_results(chosen)
    return failing


def _save_results(modules: Iterable[str]) -> None:
    for module in modules:
        record = Record(module, _RECORDS)
        save_settled_results(module, record.functions, record.results)


@contextlib.contextmanager
def _bind_mounted_copies(modules: list[str]) -> Iterator[Path]:
    """Yield a folder with copies of the modules, which are bind-mounted over the originals in this
    namespace.
    """
    with tempfile.TemporaryDirectory(prefix="quorate-") as folder, contextlib.ExitStack() as mounts:
        # Processes that run as another user must be able to read it.
        os.chmod(folder, 0o755)  # noqa: S103
        for module in modules:
            cover, place = cover_of(module, Path(folder)), str(ROOT / module)
            cover.write_bytes((ROOT / module).read_bytes())
            subprocess.run(["mount", "--bind", str(cover), place], check=True)
            mounts.callback(subprocess.run, ["umount", place], check=True)
        yield Path(folder)


def _try(
    modules: list[str], tests: tuple[str, ...], env: dict[str, str], covers: Path, choice: list[str]
) -> bool:
    """Try the mutants of these modules. Return False, and try none, if the tests fail without a mutation."""
    print(f"=== {', '.join(modules)}", flush=True)
    command = [
        *(sys.executable, "-m", "pytest", "-q", "--numprocesses=0", "-p", "tests.campaigns.mutation_plugin"),
        *("-m", "not story and not campaign"),
        *("--covers", str(covers), "--records", str(_RECORDS), *choice),
        *(f"--mutate={each}" for each in modules),
        *tests,
    ]
    done = subprocess.run(command, cwd=ROOT, env=env, stdin=subprocess.DEVNULL, check=False)
    return done.returncode in (0, 5)  # 5: `-k` selected no test


def _report(selected: dict[str, list[str]]) -> int:
    print(f"\n{'module':32}  mutants  untried   caught  survive  without a reason")
    news: list[str] = []
    rows: list[tuple[int, ...]] = []
    for module, changes in selected.items():
        record = Record(module, _RECORDS)
        survivors = [each for each in record.survivors() if each in changes]
        explained = may_survive(module, survivors)
        open_ones = [each for each in survivors if each not in explained]
        total, tried = len(changes), len(record.results.keys() & changes)
        rows.append((total, total - tried, tried - len(survivors), len(survivors), len(open_ones)))
        _print_row(module, rows[-1])
        news += [f"{module}: {change}" for change in open_ones]
        stale = [
            each
            for each in entries_for(module)
            if entry_matches(each, *record.results) and not entry_matches(each, *record.survivors())
        ]
        news += [f"{module}: caught by now, take it off the list: {entry}" for entry in stale]
    _, untried, _, _, unexplained = sums = tuple(map(sum, zip(*rows, strict=True)))
    _print_row(f"{len(rows)} modules", sums)
    print("\n".join(["", *news]))
    return 1 if unexplained else 3 if untried else 0


def _print_row(name: str, figures: tuple[int, ...]) -> None:
    print(f"{name:32}" + "".join(f"{each:9}" for each in figures), flush=True)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
