"""The pytest-xdist scheduler, which groups and orders tests so that no worker or processor is idle."""

from collections.abc import Iterable

from xdist.scheduler.loadscope import LoadScopeScheduling
from xdist.workermanage import WorkerController

LIVE = "tests/live/"
# In bin/campaign races each of these tests takes minutes, so they are spread over the workers one by one.
_RACES = "tests/tss/test_races.py"
# The tests that take minutes come first, so that only short tests are left at the end.
_LONG = (
    "tests/live/test_upgrade.py",
    "tests/live/test_rolling_upgrade.py",
    "tests/live/console",
    "tests/live/quickstart",
    "tests/live/chaos",
    "tests/live/wallets",
    "tests/live/differential",
    "tests/live/browser_wallet",
    "tests/live/deposits",
    "tests/live/setup",
    # The shared stack starts here. It keeps polling until the last live test ends.
    "tests/live/auto_approval",
    "tests/live/manual_approval",
    "tests/live/test_key_lifecycle.py",
    "tests/live/crashes",
    LIVE,
    "tests/signers/workflow/test_crash_recovery.py",
    "tests/tss/test_query_cost.py",
    "tests/quorate/console/test_query_cost.py",
)
# These tests mostly wait. They come next, while other tests and the checks can use the idle processor.
_WAITING = (
    "tests/foundation/",
    "tests/signers/rooms/",
    "tests/signers/vertex_api/",
    "tests/signers/desktop/",
    "tests/signers/test_service_signer.py",
    "tests/tss/nodes/test_node_api.py",
    "tests/tss/requests/test_dropped_connections.py",
    "tests/quorate/webhooks/test_hostile_receivers.py",
)
_FIRST = (*_LONG, *_WAITING)


def work_unit_of(test: str) -> str:
    """Return the test's work unit: its file, or its folder in tests/live/, whose tests share processes."""
    file = test.partition("::")[0]
    if file == _RACES:
        return test
    folder = file.rpartition("/")[0]
    return folder if folder.startswith(LIVE) else file


def sort_key(test: str) -> int:
    """Return the test's position in the run order. Long tests come first, and then those that wait."""
    return next((number for number, path in enumerate(_FIRST) if test.startswith(path)), len(_FIRST))


class Scheduling(LoadScopeScheduling):
    """A scheduler whose last worker prefers the CPU-bound tests, while the others prefer the live tests."""

    def _split_scope(self, nodeid: str) -> str:
        return work_unit_of(nodeid)

    def _assign_work_unit(self, node: WorkerController) -> None:
        # After each test, the base class counts the pending tests in all of the worker's units.
        assigned = self.assigned_work[node]
        for finished in [scope for scope, tests in assigned.items() if all(tests.values())]:
            del assigned[finished]
        live = self.nodes.index(node) < max(1, len(self.nodes) - 1)
        if (scope := _first(self.workqueue, live)) is not None:
            self.workqueue.move_to_end(scope, last=False)
        super()._assign_work_unit(node)


def _first(scopes: Iterable[str], live: bool) -> str | None:
    return next((scope for scope in scopes if scope.startswith(LIVE) == live), None)
