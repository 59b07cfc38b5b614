"""The live stack for this folder, with nodes that approve nothing without their operator."""

from collections.abc import Iterator

import pytest

from tests.live.stack import Stack


@pytest.fixture(scope="package", name="stack")
def asking(stack: Stack) -> Iterator[Stack]:
    """Switch the nodes to manual approval. A test must leave every process running, and policies and cards
    unchanged.
    """
    people = [node for name, node in stack.nodes.items() if name != "service"]
    for node in people:
        node.write_policy("ask")
    yield stack
    for node in people:
        node.write_policy("auto")
