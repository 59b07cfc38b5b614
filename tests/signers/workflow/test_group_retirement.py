"""Tests of what a verified Erase changes on a node: the named group is retired, and nothing else (R16)."""

from dataclasses import replace

import pytest

from tests.signers.builders import vault_policy
from tests.signers.interruptions import all_activated
from tests.signers.world import DAY, GROUP, VAULT, World

pytestmark = pytest.mark.usefixtures("without_backup_wait")

POLICY = vault_policy(erase_grace=DAY)


def test_r16_a_retired_group_loses_its_sessions_and_all_of_its_share_sets(keyed: World) -> None:
    # `retire_group` reads only the vault and the target group of the intent.
    request, store, runner = all_activated(keyed), keyed.store("a"), keyed.nodes["a"].runner
    before = store.now()
    retired = runner.lifecycle.retire_group(request.intent, POLICY)
    shares = store.shares.of_group(GROUP)
    assert len(shares) == 2
    assert set(retired) == {share.session_id for share in shares}
    assert all(before + DAY <= share.erase_at <= store.now() + DAY for share in shares)
    assert store.sessions.not_closed() == []
    assert store.anchors.is_retired(VAULT, GROUP, 99)
    assert runner.lifecycle.retire_group(request.intent, vault_policy()) == []
    assert store.shares.of_group(GROUP) == shares


@pytest.mark.parametrize(("vault_id", "group_id"), [(VAULT, "another-group"), ("another-vault", GROUP)])
def test_r16_an_erase_leaves_other_groups_and_vaults_alone(
    keyed: World, vault_id: str, group_id: str
) -> None:
    intent, store = all_activated(keyed).intent, keyed.store("a")
    shares, sessions = store.shares.all(), store.sessions.not_closed()
    other = replace(intent, vault_id=vault_id, target=replace(intent.target, group_id=group_id))
    assert keyed.nodes["a"].runner.lifecycle.retire_group(other, POLICY) == []
    assert store.shares.all() == shares
    assert store.sessions.not_closed() == sessions != []
    assert not store.anchors.is_retired(VAULT, GROUP, 1)
