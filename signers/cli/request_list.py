"""Commands that list and show requests, without unlocking the node."""

import click

from signers.backups.saved_copy import SavedCopy
from signers.cli.context import CliContext, pass_context
from signers.errors import NodeError, sanitize
from signers.store.store import NodeStore
from signers.store.tables.requests import RequestRecord
from signers.workflow.requests import request_status
from signers.workflow.requests.request_description import quote_untrusted
from wire.summaries.descriptor_previews import preview_lines

REQUEST_HELP = "A request ID, or the request's digest in quotes: the code, or the start of the code."


@click.command()
@click.option("--all", "show_all", is_flag=True, help="Also list requests that have ended.")
@pass_context
def requests(context: CliContext, show_all: bool) -> None:
    """List the requests that this node knows.

    Requests that need your decision come first. Needs no password.
    """
    with context.open_node_store() as store:
        records = store.requests.all(open_only=not show_all)
        for record in sorted(records, key=lambda record: not request_status.waits_for_holder(store, record)):
            status = request_status.status_line(store, record)
            line = f"{record.request_id or '-':<32}  {record.digest[:16]}  {status}"
            vault = f"  [vault {store.vault_names.label(record.vault_id)}]" if record.vault_id else ""
            click.echo(sanitize(line) + sanitize(vault))
        if warning := SavedCopy(store).warning:
            click.echo(f"WARNING: {warning}", err=True)


@click.command()
@click.argument("request", help=REQUEST_HELP)
@click.option("--all-changes", is_flag=True, help="Also list every change of the address book.")
@pass_context
def show(context: CliContext, request: str, all_changes: bool) -> None:
    """Show what REQUEST would do.

    Needs no password.
    """
    with context.open_node_store() as store:
        record = find_request(store, request)
        click.echo(request_status.full_description(store, record))
        click.echo(sanitize(f"{'status':<13}{request_status.status_text(store, record)}"))
        if all_changes:
            changes = request_status.list_address_book_changes(store, record, previews=True)
            click.echo(f"Changes of the address book: {len(changes):,}")
            for change in changes:
                click.echo(sanitize(f"  {change.what}: {change.before} -> {change.after}"))
                for line in preview_lines(change.preview):
                    click.echo("\n".join(quote_untrusted(line)))


def find_request(store: NodeStore, text: str) -> RequestRecord:
    """Return the request whose ID or digest prefix is `text`.

    Raises NodeError `unknown_request` or `ambiguous_request`.
    """
    digests = store.request_ids.matching(text)
    if not digests:
        raise NodeError("unknown_request", f"this node does not know request {text}")
    if len(digests) > 1:
        raise NodeError("ambiguous_request", f"{len(digests)} requests match {text}: give the whole digest")
    record = store.requests.get(digests.pop())
    if record is None:
        raise NodeError("unknown_request", f"request {text} has ended, and {request_status.DETAILS_DELETED}")
    if record.is_compacted:
        raise NodeError("unknown_request", f"request {request_status.describe_compacted(record)}")
    return record
