"""The fixtures of the payment pipeline."""

from tests.quorate.payments.conftest import pipeline

__all__ = ["pipeline"]
