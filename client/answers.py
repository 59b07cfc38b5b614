"""The deprecated name of the module `responses`."""

import sys
import warnings

from . import responses

warnings.warn(f"{__name__} is deprecated. Use responses.", DeprecationWarning, stacklevel=2)
sys.modules[__name__] = responses
