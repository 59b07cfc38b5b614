"""What nodes are sent while it happens is enough to sign, and nothing rests on it."""

import pytest

from signers.store.unsent import REFUSAL
from tests.tss.posting import Post, batch, news
from tss.models import TssRequest

pytestmark = pytest.mark.slow


def states(*requests: TssRequest) -> list[str]:
    return list(
        TssRequest.objects.filter(pk__in=[each.pk for each in requests]).values_list("state", flat=True)
    )


def test_several_signatures_are_made_by_letters_alone(post: Post) -> None:
    requests = [post.site.ask("Sign", batch=batch(f"payment {number}")) for number in range(3)]
    post.deliver()
    assert states(*requests) == ["Succeeded"] * 3
    assert "" not in [letter for _, letter in post.old]
    for node in post.site.nodes.values():
        assert node.store.requests.open_digests() == []
        assert node.signing.rounds() == {}


def test_letters_that_come_late_change_nothing(post: Post) -> None:
    request = post.site.ask("Sign", batch=batch("payment"))
    post.deliver()
    before = post.site.logs()
    for node, letter in (*post.old, *reversed(post.old)):
        node.hear([news(letter)])
    assert not post.waiting
    assert post.site.logs() == before
    assert [node.store.unsent.of(REFUSAL) for node in post.site.nodes.values()] == [[], [], []]
    assert states(request) == ["Succeeded"]


def test_lost_letters_are_found_by_calls(post: Post) -> None:
    request = post.site.ask("Sign", batch=batch("payment"))
    post.waiting.clear()
    assert states(post.site.run(request)) == ["Succeeded"]


def test_who_has_something_to_prove_first_is_told_to_look(post: Post) -> None:
    """A change of the policy is a decree that nobody has seen yet."""
    site = post.site
    site.succeed("PolicyChange", policy={"erase_grace": 1000})
    post.waiting.clear()
    site.ask("Sign", batch=batch("payment"))
    assert set(map(tuple, post.waiting.values())) == {("",)}
