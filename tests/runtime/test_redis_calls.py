"""A thread's own connection to Redis."""

import threading

import pytest
import redis
from django.conf import settings

from runtime.redis_calls import say


def own() -> int:
    return int(say(settings.QUORATE["REDIS_URL"], 5, "CLIENT", "ID"))


def test_each_thread_keeps_one_and_makes_another_where_that_has_ended() -> None:
    first, others = own(), list[int]()
    thread = threading.Thread(target=lambda: others.append(own()))
    thread.start()
    thread.join()
    assert own() == first != others[0]
    with pytest.raises(redis.ResponseError):
        say(settings.QUORATE["REDIS_URL"], 5, "NO-SUCH-COMMAND")
    assert own() == first
    redis.Redis.from_url(settings.QUORATE["REDIS_URL"]).client_kill_filter(str(first))
    assert own() != first
