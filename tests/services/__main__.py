"""The stage of bin/test that installs outside programs: `python -m tests.services core|all`."""

import sys

from tests.bitcoin_nodes import install_btcd
from tests.services import ServiceError, programs

_CORE = ("postgres", "redis-server")
_OTHERS = ("chromium", "pgbouncer", "faketime", "tinyproxy", "promtool", "systemd-analyze", "nginx", "caddy")

try:
    if sys.argv[1:] == ["all"]:
        programs.install(*_CORE, *_OTHERS, "spin", "gcc")
        install_btcd()
    else:
        programs.install(*_CORE)
except ServiceError as error:
    sys.exit(str(error))
