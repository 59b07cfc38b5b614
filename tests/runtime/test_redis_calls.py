"""Connections to Redis that rest between commands."""

import threading

import pytest
import redis
from django.conf import settings

from runtime.redis_calls import say


def own() -> int:
    return int(say(settings.QUORATE["REDIS_URL"], 5, "CLIENT", "ID"))


def test_any_thread_takes_the_one_that_rests_and_makes_another_where_that_has_ended() -> None:
    """Each page has a thread of its own."""
    first, others = own(), list[int]()
    thread = threading.Thread(target=lambda: others.append(own()))
    thread.start()
    thread.join()
    assert others == [first]
    redis.Redis.from_url(settings.QUORATE["REDIS_URL"]).client_kill_filter(str(first))
    assert own() != first


def test_an_answer_that_came_too_late_is_not_that_of_the_next_command() -> None:
    url = settings.QUORATE["REDIS_URL"]
    with pytest.raises(redis.TimeoutError):
        say(url, 0.5, "BLPOP", "quorate:test:nothing", 0)
    assert say(url, 0.5, "ECHO", "next") == b"next"
