"""The generator of the manual's tables of Celery jobs and of webhook events.

.venv-dev/bin/python -m tests.interface.reference_tables            print the pages
.venv-dev/bin/python -m tests.interface.reference_tables --update   write the pages
"""

import argparse
import inspect
import os

import django

from config.celery import app
from config.task_routes import find_queue
from foundation.events.catalogue import COBO_EVENT_TYPES, EVENT_TYPES
from product import ROOT

COMMAND = "python -m tests.interface.reference_tables --update"
JOBS = """\
# Celery jobs and periodic tasks

In production, `quorate beat` schedules the periodic tasks, and `quorate worker` runs all tasks from the queue
`coordinator`. With the embedded settings, both are threads of the web process. A task or a job with a queue
in the tables below moves there if that queue has
[its own workers](../operators/install.md#workers-and-queues).

A task only wakes a worker, and the database records which work is due. Every task may therefore run twice or
be lost. See [monitoring](../operators/alerts.md) to find out whether the worker and beat are running.

The task names appear in logs, and are [public](public-interface.md). The functions are internal. A name that
ends in `.sweep` means a search for due work, and not a [sweep of deposits](../api/deposits.md#sweeps).

## Kinds of jobs

The names appear in logs and metrics.

| kind | queue | rows |
|---|---|---|
{kinds}

## Periodic tasks

| task name | every | queue | job |
|---|---|---|---|
{periodic}

## Tasks that run on demand

| task name | queue | job |
|---|---|---|
{on_demand}
"""
EVENTS = """\
# Webhook event types

[Webhooks](../api/webhooks.md) explains how to subscribe to these events, and how to verify them.
`GET /v2/webhooks/events/definitions` lists Cobo's types, and `?native=true` adds the others.

## Cobo's event types

`wallets.mpc.tss_request.*` covers KeyGen, KeyGenFromKeyGroup and Recovery requests.

| event type | meaning |
|---|---|
{cobo}

## Quorate's own event types

`quorate.tss_request.*` covers all other requests, including Sign.

| event type | meaning |
|---|---|
{native}
"""


def render_jobs():
    from foundation.runtime.jobs import list_kinds

    app.loader.import_default_modules()
    intervals = {entry["task"]: entry["schedule"] for entry in app.conf.beat_schedule.values()}
    periodic, on_demand = [], []
    for name, task in sorted(app.tasks.items()):
        if task.__module__.startswith(("celery.", "tests.")):
            continue
        summary = " ".join(inspect.getdoc(task.run).partition("\n\n")[0].split())
        job = f"{summary} See `{task.run.__name__}` in `{task.__module__.replace('.', '/')}.py`."
        job = f"{f'`{queue}`' if (queue := find_queue(name)) else ''} | {job}"
        if name in intervals:
            periodic.append(f"| `{name}` | {intervals[name]:g} s | {job} |")
        else:
            on_demand.append(f"| `{name}` | {job} |")
    kinds = [
        f"| `{each.name}` | `{each.queue}` | `{each.rows().model._meta.db_table}` |" for each in list_kinds()
    ]
    return JOBS.format(
        kinds="\n".join(sorted(kinds)), periodic="\n".join(periodic), on_demand="\n".join(on_demand)
    )


def render_events():
    own = {name: meaning for name, meaning in EVENT_TYPES.items() if name not in COBO_EVENT_TYPES}
    cobo, native = (
        "\n".join(f"| `{name}` | {meaning} |" for name, meaning in types.items())
        for types in (COBO_EVENT_TYPES, own)
    )
    return EVENTS.format(cobo=cobo, native=native)


PAGES = {
    ROOT / "docs/reference/celery-jobs.md": render_jobs,
    ROOT / "docs/reference/webhook-events.md": render_events,
}


def render(page):
    return f"<!-- Generated from the code. To update it, run: {COMMAND} -->\n\n{PAGES[page]()}"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--update", action="store_true")
    update = parser.parse_args().update
    os.environ["DJANGO_SETTINGS_MODULE"] = "config.settings.embedded"
    django.setup()
    for page in PAGES:
        if update:
            page.write_text(render(page))
        else:
            print(render(page))


if __name__ == "__main__":
    main()
