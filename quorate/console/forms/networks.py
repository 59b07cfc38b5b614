"""The query parameter `network`, which switches a form from the EVM chains to a Bitcoin network."""

from django.http import Http404, HttpRequest

from quorate.bitcoin.naming import NETWORK_NAMES
from quorate.bitcoin.provider import configured_networks
from quorate.evm.provider import configured_chains


def read_network(request: HttpRequest) -> str:
    """Return the connected Bitcoin network in the query, or "". Raises Http404."""
    network = request.GET.get("network", "")
    if network and (network not in configured_networks() or len(request.GET) > 1):
        raise Http404("network")
    return network


def list_networks() -> dict[str, str]:
    """Return the links above a form, by their parameter. Without Bitcoin there is nothing to choose."""
    connected = {each: NETWORK_NAMES[each] for each in configured_networks()}
    return connected and {"": "EVM chains", **connected}


def choose_default_network() -> str:
    """Return the network with which the payment forms open, which is "" if an EVM chain is connected."""
    return "" if configured_chains() else next(iter(configured_networks()), "")
