"""The time zones that an organisation, a statement or an export can have."""

from datetime import UTC, date, datetime, time, tzinfo
from functools import cache
from zoneinfo import ZoneInfo, available_timezones

from django.utils import timezone

from vaults.errors import invalid


@cache
def list_time_zones() -> list[str]:
    return ["UTC", *sorted(available_timezones() - {"UTC", "localtime", "Factory"})]


def check_time_zone(name: str) -> None:
    """Raise ServiceError 2006 unless this host knows the time zone."""
    if name not in list_time_zones():
        raise invalid("time_zone", "must be an IANA time zone, such as Europe/Berlin")


def load_time_zone(name: str) -> tzinfo:
    """Return the time zone. UTC also works on a host without `tzdata`."""
    return UTC if name == "UTC" else ZoneInfo(name)


def start_of_day(day: date, zone: str) -> datetime:
    return datetime.combine(day, time.min, load_time_zone(zone)).astimezone(UTC)


def current_time_zone() -> str:
    """Return the name of the page's time zone. Django's own function returns "-12" for Etc/GMT+12."""
    return str(timezone.get_current_timezone())
