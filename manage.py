#!/usr/bin/env python
"""Django's command line for the coordinator."""

import os
import sys

if __name__ == "__main__":
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings.embedded")
    # This import reads DJANGO_SETTINGS_MODULE, so it must come after the line above.
    from config.command_line import main

    main(sys.argv)
