"""Formatting of Unix times without `datetime`, whose module also reads the clock."""


def format_unix_seconds(seconds: int) -> str:
    """Format Unix seconds as a date and time in UTC, without the name of the time zone.

    The calculation starts each year in March, so that the leap day comes last (Richards' algorithm).
    """
    days, rest = divmod(seconds, 86400)
    eras, day_of_era = divmod(days + 719468, 146097)
    year = (day_of_era - day_of_era // 1460 + day_of_era // 36524 - day_of_era // 146096) // 365
    day_of_year = day_of_era - (365 * year + year // 4 - year // 100)
    march = (5 * day_of_year + 2) // 153
    day, month = day_of_year - (153 * march + 2) // 5 + 1, march % 12 + 3 if march < 10 else march - 9
    date = f"{400 * eras + year + (month <= 2):04}-{month:02}-{day:02}"
    return f"{date} {rest // 3600:02}:{rest // 60 % 60:02}:{rest % 60:02}"
