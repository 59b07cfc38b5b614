"""The original of an invitation link that a mail service has rewritten. Nothing is fetched."""

import re
from urllib.parse import unquote

# Only known services are unwrapped. Otherwise a link that starts with the true coordinator's address could
# lead to another one.
_WRAPPER = re.compile(
    r"https://(?:[\w-]+\.safelinks\.protection\.outlook\.com/\?url|www\.google\.com/url\?q)=([^&\s]+)\S*",
    re.ASCII,
)


def unwrap_link(link: str) -> str:
    link = link.strip().strip("<>")
    return unquote(match[1]) if (match := _WRAPPER.match(link)) else link
