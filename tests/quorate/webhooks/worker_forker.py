"""A fork server for Celery workers: `python -m tests.quorate.webhooks.worker_forker` imports everything once
and forks.

Each line on standard input starts a worker, whose process id is printed. All workers end with this process.
"""

import os
import signal
import sys

import django

from quickstart.processes import die_with_parent


def main() -> None:
    """Serve until standard input ends."""
    django.setup()
    from config.celery import app

    app.loader.import_default_modules()
    # Reap killed workers automatically.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    for number, _ in enumerate(sys.stdin):
        pid = os.fork()
        if pid == 0:
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            die_with_parent()
            # Standard output is reserved for process ids, and a worker prints a banner.
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(2, 1)
            lonely = ["--without-gossip", "--without-mingle", "--without-heartbeat"]
            app.worker_main(["worker", "-n", f"{number}@test", "-l", "WARNING", "-c", "1", *lonely])
            os._exit(0)
        print(pid, flush=True)


if __name__ == "__main__":
    main()
