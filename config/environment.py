"""Typed readers for environment variables.

Each variable NAME may instead come from the file that NAME_FILE points to, which is how containers get
secrets. Harmless variations are accepted: spaces around a value, and the quotes that Docker and others leave
in values from an environment file. Anything else is rejected with a message that names the variable but never
shows its value.
"""

import ipaddress
import os
import re
from collections.abc import Collection
from pathlib import Path

from django.core.exceptions import ImproperlyConfigured

from chains.bitcoin.transfers import NETWORKS

_MIN_TOKEN_LENGTH = 32
_MAX_PORT = 65535
# A provider's URL may end in headers, as #NAME=VALUE&NAME=VALUE. A value has no @, so that a password with a
# bare # is refused instead of being sent elsewhere. A password in the URL would replace Authorization.
_HEADER = r"(?!host=|content-|transfer-|connection=)[\w-]+=(?:(?![#%&@])[!-~]|%(?!7f)[2-7][0-9a-f])+"
_PROVIDER_URL = rf"https?://(?ai:(?![^/#]*@.*[#&]authorization=)[^\s#]+(?:#{_HEADER}(?:&{_HEADER})*)?)"
_HEADER_HELP = " A URL may end in #HEADER=VALUE, with special characters percent-encoded."


class InvalidSetting(ImproperlyConfigured, SystemExit):
    """A configuration error. If uncaught, it prints one line without a traceback and exits with status 1."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.code = message


def read_secret(name: str) -> str:
    """Return the raw variable `name`, or the content of the file in NAME_FILE, or "" if neither is set."""
    value, file = os.environ.get(name, ""), _unquote(os.environ.get(f"{name}_FILE", ""))
    if value and file:
        raise InvalidSetting(f"Set either {name} or {name}_FILE, but not both.")
    if not file:
        return value
    try:
        value = Path(file).read_text("utf-8-sig").strip()
    except OSError as error:
        raise InvalidSetting(f"The file in {name}_FILE cannot be read: {error.strerror}.") from None
    except ValueError:
        raise InvalidSetting(f"The file in {name}_FILE cannot be read: it is not UTF-8 text.") from None
    if not value:
        raise InvalidSetting(f"The file in {name}_FILE is empty.")
    return value


def read_text(name: str, default: str = "") -> str:
    """Return the variable `name` without surrounding spaces and quotes, or `default` if it is empty."""
    return _unquote(read_secret(name)) or default


def require_text(name: str) -> str:
    """Return the variable `name` without surrounding spaces and quotes. Raises `InvalidSetting` if unset."""
    return read_text(name) or _raise_missing(name)


def require_secret(name: str) -> str:
    """Return the secret in the variable `name` unchanged. Raises `InvalidSetting` if it is unset."""
    return read_secret(name) or _raise_missing(name)


def read_token(name: str) -> str:
    """Return the optional bearer token in the variable `name`, which must be too long to guess."""
    value = read_text(name)
    if value and len(value) < _MIN_TOKEN_LENGTH:
        raise InvalidSetting(f"{name} must have at least {_MIN_TOKEN_LENGTH} characters.")
    return value


def read_choice(name: str, allowed: Collection[str], default: str) -> str:
    """Return the variable `name` in lower case. It must be one of `allowed`."""
    value = read_text(name, default).lower()
    if value not in allowed:
        raise InvalidSetting(f"{name} must be {' or '.join(allowed)}.")
    return value


def read_choices(name: str, allowed: Collection[str]) -> tuple[str, ...]:
    """Return the items in the variable `name`. Each must be one of `allowed`."""
    items = tuple(dict.fromkeys(read_list(name)))
    if not set(items) <= set(allowed):
        raise InvalidSetting(f"{name} must be a comma-separated list with some of {', '.join(allowed)}.")
    return items


def read_positive_int(name: str, default: int) -> int:
    """Return the variable `name` as a positive integer."""
    value = read_text(name, str(default))
    if not re.fullmatch(r"[1-9][0-9]{0,9}", value):
        raise InvalidSetting(f"{name} must be a whole number greater than zero.")
    return int(value)


def read_rate(name: str, default: int) -> int:
    """Return the variable `name` as a number of requests per second, where 0 disables the limit."""
    value = read_text(name, str(default))
    if not re.fullmatch(r"0|[1-9][0-9]{0,9}", value):
        raise InvalidSetting(f"{name} must be a whole number of requests per second, or 0 for no limit.")
    return int(value)


def read_port(name: str, default: int) -> int:
    """Return the variable `name` as a TCP port number."""
    value = read_positive_int(name, default)
    if value > _MAX_PORT:
        raise InvalidSetting(f"{name} must be a port number from 1 to {_MAX_PORT}.")
    return value


def read_list(name: str) -> list[str]:
    """Return the items in the variable `name`, which are separated by commas or spaces."""
    return [_unquote(item) for item in re.split(r"[,\s]+", read_text(name)) if _unquote(item)]


def read_ports(name: str) -> tuple[int, ...]:
    """Return the list of TCP port numbers in the variable `name`."""
    values = read_list(name)
    if not all(re.fullmatch(r"[1-9][0-9]{0,4}", value) and int(value) <= _MAX_PORT for value in values):
        raise InvalidSetting(f"{name} must be a comma-separated list of port numbers.")
    return tuple(int(value) for value in values)


def read_networks(name: str) -> tuple[str, ...]:
    """Return the list of networks, in CIDR notation, in the variable `name`."""
    try:
        return tuple(str(ipaddress.ip_network(value)) for value in read_list(name))
    except ValueError:
        raise InvalidSetting(
            f"{name} must be a comma-separated list of networks such as 10.1.0.0/16."
        ) from None


def read_rpc_providers(name: str) -> dict[int, str | list[str]]:
    """Return the RPC provider URLs by chain id, from items such as 1=https://... in the variable `name`.

    A chain with one URL maps to that string, as in release 0.2.0, and a chain with several maps to a list.
    """
    providers: dict[int, list[str]] = {}
    for item in read_list(name):
        chain_id, _, url = item.partition("=")
        if not re.fullmatch(r"[1-9][0-9]{0,15}", chain_id) or not re.fullmatch(_PROVIDER_URL, url):
            raise InvalidSetting(
                f"{name} must be a comma-separated list of CHAIN_ID=URL pairs, "
                f"such as 1=https://node.example.com.{_HEADER_HELP}"
            )
        providers.setdefault(int(chain_id), []).append(url)
    return {chain_id: urls[0] if len(urls) == 1 else urls for chain_id, urls in providers.items()}


def read_bitcoin_nodes(name: str) -> dict[str, list[str]]:
    """Return the URLs by network, from items such as btc=http://... in the variable `name`."""
    return _read_network_pairs(name, "URL", _PROVIDER_URL, _HEADER_HELP)


def read_bitcoin_confirmations(name: str) -> dict[str, int]:
    pairs = _read_network_pairs(name, "BLOCKS", "[1-9][0-9]{0,2}")
    if any(len(values) > 1 for values in pairs.values()):
        raise InvalidSetting(f"{name} must name each network only once.")
    return {network: int(value) for network, (value,) in pairs.items()}


def _read_network_pairs(name: str, unit: str, pattern: str, hint: str = "") -> dict[str, list[str]]:
    pairs: dict[str, list[str]] = {}
    for item in read_list(name):
        network, _, value = item.partition("=")
        if network not in NETWORKS or not re.fullmatch(pattern, value):
            raise InvalidSetting(
                f"{name} must be a comma-separated list of NETWORK={unit} pairs. The networks are"
                f" {', '.join(NETWORKS)}.{hint}"
            )
        pairs.setdefault(network, []).append(value)
    return pairs


def read_confirmations(name: str) -> dict[int, int]:
    """Return the confirmation depth of each chain id, from items such as 137=128 in the variable `name`."""
    return read_chain_numbers(name, "BLOCKS")


def read_chain_numbers(name: str, unit: str) -> dict[int, int]:
    """Return a positive number for each chain id. `unit` names the numbers in an error message."""
    pairs = _read_chain_pairs(name, unit, "[1-9][0-9]{0,5}", "137=128")
    return {chain_id: int(value) for chain_id, value in pairs.items()}


def read_scan_modes(name: str) -> dict[int, str]:
    """Return "selective" or "full" for each chain id."""
    return _read_chain_pairs(name, "MODE", "selective|full", "1=full,8453=selective")


def _read_chain_pairs(name: str, unit: str, pattern: str, example: str) -> dict[int, str]:
    values = {}
    for item in read_list(name):
        match = re.fullmatch(rf"([1-9][0-9]{{0,15}})=({pattern})", item)
        if match is None or int(match[1]) in values:
            raise InvalidSetting(
                f"{name} must be a comma-separated list with one CHAIN_ID={unit} pair for each chain,"
                f" such as {example}."
            )
        values[int(match[1])] = match[2]
    return values


def read_chain_ids(name: str) -> tuple[int, ...]:
    """Return the chain ids in the variable `name`."""
    items = read_list(name)
    if not all(re.fullmatch(r"[1-9][0-9]{0,15}", item) for item in items):
        raise InvalidSetting(f"{name} must be a comma-separated list of chain ids, such as 1,8453.")
    return tuple(map(int, items))


def _unquote(value: str) -> str:
    """Strip spaces and one pair of matching quotes from both ends of `value`."""
    value = value.strip()
    quoted = len(value) > 1 and value[0] == value[-1] and value[0] in "'\""
    return value[1:-1].strip() if quoted else value


def _raise_missing(name: str) -> str:
    raise InvalidSetting(f"{name} is required. Set {name} or {name}_FILE in the environment.")
