"""Everything in the node that depends on the operating system (docs/reference/platforms.md).

Each of these names is a module with the same interface on every platform:

* `files` has locks, private files and durable writes.
* `processes` starts and stops processes, breaks their connections, and parses command lines.
* `desktop` has the key store, the start at login, the node's default place, the machine's id and the browser.

Their functions raise OSError, and the callers choose the error code.
"""

import sys

if sys.platform == "win32":
    from signers.platforms import windows_desktop as desktop
    from signers.platforms import windows_files as files
    from signers.platforms import windows_processes as processes
else:
    from signers.platforms import posix_files as files
    from signers.platforms import posix_processes as processes

    if sys.platform == "darwin":
        from signers.platforms import macos_desktop as desktop
    else:
        from signers.platforms import linux_desktop as desktop

__all__ = ["desktop", "files", "processes"]
