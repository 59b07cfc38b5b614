"""The generator of the manual's tables of webhook events and background tasks.

.venv-dev/bin/python -m tests.interface.reference_tables            print the page
.venv-dev/bin/python -m tests.interface.reference_tables --update   write the page
"""

import argparse
import os
import textwrap
from collections import defaultdict

import django

from config.celery import app
from config.task_routes import find_queue
from foundation.events.catalogue import EVENT_TYPES
from product import ROOT

COMMAND = "python -m tests.interface.reference_tables --update"
PAGE = ROOT / "docs/reference/events-and-tasks.md"
TEMPLATE = """\
<!-- Generated from the code. To update it, run: {command} -->

# Webhook events and background tasks

## Event types

[Webhooks](../api/webhooks.md) explains how to subscribe to events. The types that do not start with
`quorate.` are Cobo's.

{events}

## Background tasks

These names appear in logs and metrics. A Celery task only wakes a worker, and the database records which jobs
are due, so every task may run twice or be lost. Everything runs in the queue `coordinator`, unless another
queue has its own workers. A task that ends in `.sweep` searches for due work, and does not sweep deposits.

{queues}
"""


def list_tasks():
    """Return the project's Celery tasks by name."""
    app.loader.import_default_modules()
    return {
        name: task
        for name, task in app.tasks.items()
        if not task.__module__.startswith(("celery.", "tests."))
    }


def describe_queues():
    from foundation.runtime.jobs import list_kinds

    tasks, jobs = defaultdict(list), defaultdict(list)
    for name in list_tasks():
        tasks[find_queue(name) or "coordinator"].append(f"`{name}`")
    for kind in list_kinds():
        jobs[kind.queue].append(f"`{kind.name}`")
    for queue in sorted(tasks.keys() | jobs.keys()):
        text = f"* The queue `{queue}` has the tasks {', '.join(sorted(tasks[queue]))}."
        if jobs[queue]:
            text += f" Its jobs are {', '.join(sorted(jobs[queue]))}."
        yield textwrap.fill(text, 120, subsequent_indent="  ")


def render():
    events = "\n".join(f"* `{name}`: {meaning}" for name, meaning in EVENT_TYPES.items())
    return TEMPLATE.format(command=COMMAND, events=events, queues="\n".join(describe_queues()))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--update", action="store_true")
    update = parser.parse_args().update
    os.environ["DJANGO_SETTINGS_MODULE"] = "config.settings.embedded"
    django.setup()
    if update:
        PAGE.write_text(render())
    else:
        print(render(), end="")


if __name__ == "__main__":
    main()
