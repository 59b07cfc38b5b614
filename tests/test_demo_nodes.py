"""Tests of the files that the quickstart writes for its nodes."""

from quickstart.nodes import DemoNode


def test_a_node_that_is_reading_its_policy_gets_the_whole_old_file(tmp_path):
    node, path = DemoNode("alice", tmp_path), tmp_path / "policy.toml"
    node.write_policy("auto")
    old = path.read_text()
    with path.open() as being_read:
        node.write_policy("ask")
        assert being_read.read() == old
    assert 'action = "ask"' in path.read_text()
