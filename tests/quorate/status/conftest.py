"""The fixtures that these tests share with those of the console."""

from tests.quorate.console.conftest import _reset_throttles, ada, coordinator, keyed

__all__ = ["_reset_throttles", "ada", "coordinator", "keyed"]
