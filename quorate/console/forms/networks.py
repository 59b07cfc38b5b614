"""The query parameter `network`, which switches a form from the EVM chains to another network."""

from django.http import Http404, HttpRequest

from quorate.networks.reader import list_readers


def read_network(request: HttpRequest) -> str:
    """Return the connected network in the query, or "". Raises Http404."""
    network = request.GET.get("network", "")
    if network and (network not in list_networks() or len(request.GET) > 1):
        raise Http404("network")
    return network


def list_networks() -> dict[str, str]:
    """Return the links above a form, by their parameter. EVM chains alone leave nothing to choose."""
    _, *others = list_readers()
    connected = {key: each.driver.networks[key] for each in others for key in each.list_connected()}
    return connected and {"": "EVM chains", **connected}


def choose_default_network() -> str:
    """Return the network with which the payment forms open, which is "" if an EVM chain is connected."""
    return "" if list_readers()[0].list_connected() else next(filter(None, list_networks()), "")
