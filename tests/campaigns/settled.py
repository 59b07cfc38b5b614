"""The mutation results that are shared between machines, and the reasons why mutants may survive.

For each module, settled.json has a digest of every function whose mutants were all caught or have a reason in
survivors.toml. The digest covers the function's text, its mutants, and which of them may survive. In other
functions, each such mutant has its own digest.
"""

import hashlib
import json
import os
import re
import tomllib
from collections import defaultdict
from collections.abc import Iterable, Mapping
from pathlib import Path

SURVIVORS = Path(__file__).with_name("survivors.toml")
SETTLED = Path(__file__).with_name("settled.json")


def entries_for(module: str) -> list[str]:
    """Return the entries that survivors.toml lists for this module, without the global entries."""
    return [entry for reason in _read_survivors().get(module, {}).values() for entry in reason]


def may_survive(module: str, changes: Iterable[str]) -> set[str]:
    """Return the changes that have a reason in survivors.toml."""
    entries = entries_for(module) + [entry for reason in _read_survivors()["*"].values() for entry in reason]
    return {each for each in changes if any(entry_matches(entry, each) for entry in entries)}


def entry_matches(entry: str, *changes: str) -> bool:
    """Return whether an entry of survivors.toml matches any of these changes."""
    pattern = re.compile(".*".join(map(re.escape, entry.split("..."))))
    return any(map(pattern.fullmatch, changes))


def load_settled_results(module: str, functions: Mapping[str, str]) -> dict[str, str]:
    """Return the results of mutants that were tried earlier. The argument and the result have the form used
    in `Record`.
    """
    known = set(_read().get(module, "").split())
    return {
        change: "" if survives else "an earlier campaign"
        for function, changes in _by_function(module, functions).items()
        for change, survives in changes.items()
        if known & {_digest(function, changes), _digest(function, {change: survives})}
    }


def save_settled_results(module: str, functions: Mapping[str, str], results: Mapping[str, str]) -> None:
    """Write the digests of the module's mutants that were caught or may survive to settled.json."""
    digests = []
    for function, changes in _by_function(module, functions).items():
        done = {each: may for each, may in changes.items() if each in results and (results[each] or may)}
        if done == changes:
            digests.append(_digest(function, changes))
        else:
            digests += [_digest(function, {change: may}) for change, may in done.items()]
    kept = {**_read(), module: " ".join(sorted(digests))}
    some = {name: known for name, known in kept.items() if known}
    # Replace the file atomically, because another campaign may read it at any moment.
    written = SETTLED.with_suffix(f".{os.getpid()}")
    written.write_text(json.dumps(some, indent=0, sort_keys=True) + "\n")
    written.replace(SETTLED)


def _by_function(module: str, functions: Mapping[str, str]) -> dict[str, dict[str, bool]]:
    """Return each function's changes, and whether each change may survive."""
    may = may_survive(module, functions)
    found: defaultdict[str, dict[str, bool]] = defaultdict(dict)
    for change, function in functions.items():
        found[function][change] = change in may
    return found


def _digest(function: str, changes: Mapping[str, bool]) -> str:
    return hashlib.sha256(json.dumps([function, sorted(changes.items())]).encode()).hexdigest()[:10]


def _read_survivors() -> dict[str, dict[str, list[str]]]:
    return tomllib.loads(SURVIVORS.read_text())


def _read() -> dict[str, str]:
    return dict(json.loads(SETTLED.read_text())) if SETTLED.exists() else {}
