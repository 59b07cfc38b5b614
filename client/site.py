"""The deprecated name of the module `endpoint`."""

import sys
import warnings

from . import endpoint

warnings.warn(f"{__name__} is deprecated. Use endpoint.", DeprecationWarning, stacklevel=2)
sys.modules[__name__] = endpoint
