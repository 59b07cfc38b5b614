"""The rate limit per API key."""

from foundation.app_settings import app_settings
from foundation.runtime import rate_limiter
from vaults.errors import RateLimitError
from vaults.models import ApiKey


def check_rate_limit(api_key: ApiKey) -> None:
    """Count one request of the API key. Raises `RateLimitError` if it exceeds the limit.

    An API_RATE of 0 means no limit.
    """
    per_second, burst = app_settings.API_RATE, app_settings.API_BURST
    if seconds := rate_limiter.consume(str(api_key.id), per_second=per_second, burst=burst):
        raise RateLimitError(
            f"The API key exceeded its rate limit of {per_second} requests per second, "
            f"with bursts of {burst}. Retry in {seconds} s.",
            seconds,
        )
