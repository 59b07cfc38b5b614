"""Programs that were written against a release of either TypeScript package keep working."""

from tests.interface.collect import typescript_names
from tests.interface.compatibility import SNAPSHOT, broken


def test_the_typescript_packages_match_the_snapshot():
    offered = set(typescript_names())
    promised = [line for line in SNAPSHOT.read_text().splitlines() if line.startswith("typescript ")]
    assert not broken(promised, offered), "keep the old name as an alias, and the old parameters"
    assert not offered - set(promised), "run: python -m tests.interface.collect --update"
