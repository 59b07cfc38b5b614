"""The node's fixtures have proved vaults, unless a test is marked `unproved`."""

import pytest

from tests.signers import builders, vault_history


@pytest.mark.parametrize("is_proved", [True, pytest.param(False, marks=pytest.mark.unproved)])
def test_the_marker_chooses_the_kind_of_vault(keyed, vault, is_proved):
    assert bool(keyed.store("a").history.status(builders.VAULT)) == is_proved
    assert bool(vault.members["a"].store.history.status(vault_history.VAULT)) == is_proved
