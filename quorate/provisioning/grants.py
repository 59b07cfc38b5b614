"""The rule that an API key grants nothing that it does not have itself."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from ipaddress import ip_network

from vaults.errors import ErrorCode, ServiceError
from vaults.models import ApiKey
from vaults.scopes import KNOWN_SCOPES, has_scope, role_allows


def check_scopes(own: ApiKey, scopes: Iterable[str], field: str) -> None:
    """Raise ServiceError 2025 if the key lacks one of the scopes. The service refuses unknown scopes."""
    if lacking := sorted(each for each in scopes if each in KNOWN_SCOPES and not has_scope(own, each)):
        raise _refuse(field, f"needs these scopes, which your API key does not have: {', '.join(lacking)}")


def check_role(own: ApiKey, role: str) -> None:
    """Raise ServiceError 2025 unless the key can do everything that a member with this role can."""
    check_scopes(own, (each for each in KNOWN_SCOPES if role_allows(role, each)), "role")


def check_expiry(own: ApiKey, expires_at: datetime | None, field: str) -> None:
    if own.expires_at and (expires_at is None or expires_at > own.expires_at):
        raise _refuse(field, "must end no later than your own API key")


def check_addresses(own: ApiKey, networks: Sequence[str]) -> None:
    """Raise ServiceError 2025 if the networks allow an address from which the key may not be used."""
    allowed = [ip_network(each) for each in own.valid_ips]

    def is_allowed(text: str) -> bool:
        network = ip_network(text)
        return any(network[0] in each and network[-1] in each for each in allowed)

    if allowed and not (networks and all(map(is_allowed, networks))):
        raise _refuse("valid_ips", "must lie within the addresses of your own API key")


def _refuse(field: str, problem: str) -> ServiceError:
    return ServiceError(ErrorCode.FORBIDDEN, f"{field}: {problem}", field)
