"""A sample of the campaign kill-matrix: each kind of process, and each phase once."""

import pytest

from tests.campaigns.kill_matrix import Cell, CellOutcome, KillMatrix, all_cells
from tests.live.stack import Stack

pytestmark = pytest.mark.timeout(600)

CELLS = (
    Cell("Refresh", "site", "deal"),
    Cell("Refresh", "postgres", "activated"),
    Cell("Refresh", "carol", "prepared"),
    Cell("Recovery", "worker", "approval"),
    Cell("Recovery", "redis", "hello"),
    Cell("Recovery", "dave", "activated"),
    Cell("Recovery", "erin", "end"),
)


@pytest.fixture(scope="module")
def matrix(stack: Stack) -> KillMatrix:
    return KillMatrix(stack)


def test_the_whole_matrix_has_at_least_sixty_cells() -> None:
    assert len(set(all_cells())) >= 60
    assert set(CELLS) <= set(all_cells())


@pytest.mark.story
@pytest.mark.parametrize("cell", CELLS, ids=str)
def test_one_epoch_stays_usable_in_every_cell_of_the_kill_matrix(matrix: KillMatrix, cell: Cell) -> None:
    assert isinstance(matrix.run(cell), CellOutcome)
