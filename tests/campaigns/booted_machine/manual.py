"""The manual's commands, so that the campaign runs what users read."""

import re

from product import ROOT

# Caddy certifies such a name with its own CA, which needs no network.
HOST = "quorate.localhost"
URL = f"https://{HOST}"
INSTALL, SERVER, CONTAINERS = "operators/install.md", "holders/server.md", "operators/containers.md"


def block(page, words):
    """Return the lines of the first shell example on `page` that contains `words`."""
    text = (ROOT / "docs" / page).read_text().replace("quorate.example.com", HOST).replace("\\\n", "")
    found = [each for each in re.findall(r"^```sh\n(.*?)^```$", text, re.M | re.S) if words in each]
    assert found, f"{page} has no example with `{words}`."
    return [re.sub(r" +# .*", "", line) for line in found[0].splitlines()]


def command(page, words):
    """Return the first command on `page` that contains `words`."""
    return next(line for line in block(page, words) if words in line)


def debian_packages():
    return re.search(r"`apt install ([^`]+)`", (ROOT / "docs" / INSTALL).read_text())[1]
