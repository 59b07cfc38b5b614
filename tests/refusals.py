"""The error code of a call that must be refused."""

import pytest


def refusal_code(error_type, call, /, *arguments, **options) -> str:
    """Return the code of the `error_type` that the call must raise."""
    with pytest.raises(error_type) as caught:
        call(*arguments, **options)
    return caught.value.code
