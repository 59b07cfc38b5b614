"""Tests of the files that the quickstart writes for its nodes."""

import tomllib

import pytest

from quickstart.nodes import DemoNode
from quickstart.wallets import DemoWalletService


def test_a_node_that_is_reading_its_policy_gets_the_whole_old_file(tmp_path):
    node, path = DemoNode("alice", tmp_path), tmp_path / "policy.toml"
    node.write_policy("auto")
    old = path.read_text()
    with path.open() as being_read:
        node.write_policy("ask")
        assert being_read.read() == old
    assert 'action = "ask"' in path.read_text()


@pytest.mark.parametrize(("named", "is_kept"), [("{}/moved", False), ("./relative", False), ("{}", True)])
def test_the_demo_finds_its_second_store_after_a_move_but_keeps_a_store_that_exists(tmp_path, named, is_kept):
    node, own, named = (
        DemoNode("wallets", tmp_path / "wallets"),
        tmp_path / "wallet-store",
        named.format(tmp_path),
    )
    own.mkdir()
    node.folder.mkdir()
    rules = node.folder / "wallets.toml"
    rules.write_text(f'second_store = "{named}"\nversion = 2\n')
    DemoWalletService(node, None, None).add_second_store()
    assert tomllib.loads(rules.read_text()) == {"second_store": named if is_kept else str(own), "version": 2}
