"""Commands that decide at once on requests that have the same effect in several vaults (R41)."""

from contextlib import suppress

import click

from signers.cli.context import CliContext, pass_context
from signers.coordinator.transport import TransportError
from signers.errors import NodeError, sanitize
from signers.workflow.node import SignerNode
from signers.workflow.requests import bulk_decisions, request_status
from signers.workflow.requests.bulk_decisions import Bulk
from signers.workflow.requests.request_description import describe_bulk

_digest_argument = click.argument(
    "digest", required=False, help="The whole bulk digest that `bulk list` has printed."
)


@click.group()
def bulk() -> None:
    """Decide on the same change in many vaults.

    The node groups the waiting requests by the effect that it has verified. Sign, Import, Export and Erase
    requests are never grouped.
    """


@bulk.command("list")
@pass_context
def list_bulks(context: CliContext) -> None:
    """Show each change once, with its vaults and its bulk digest."""
    with context.unlock_node() as node:
        for each in _fetch_bulks(node):
            _print(node, each)


@bulk.command()
@_digest_argument
@pass_context
def approve(context: CliContext, digest: str | None) -> None:
    """Approve the requests that DIGEST covers.

    Without DIGEST, the command shows each change and asks. It exits with status 1 if any approval fails.
    """
    _decide(context, digest, None)


@bulk.command()
@_digest_argument
@click.option("--reason", required=True, help="The reason, which the other holders will see.")
@pass_context
def reject(context: CliContext, digest: str | None, reason: str) -> None:
    """Reject the requests that DIGEST covers, permanently.

    Without DIGEST, the command shows each change and asks. It exits with status 1 if any rejection fails.
    """
    _decide(context, digest, reason)


def _decide(context: CliContext, digest: str | None, reason: str | None) -> None:
    """Reject with the `reason`, or approve if it is None."""
    verb, done = ("Approve", "approved") if reason is None else ("Reject", "rejected")
    with context.unlock_node() as node:
        if not (chosen := [each for each in _fetch_bulks(node) if digest in (None, each.digest)]):
            problem = "share an effect" if digest is None else "have this bulk digest: run `bulk list` again"
            raise NodeError("unknown_bulk", f"no waiting requests {problem}")
        has_failed = False
        for each in chosen:
            _print(node, each)
            if digest is None and not click.confirm(f"{verb} these {len(each.records)} requests?"):
                continue
            if reason is None:
                errors = bulk_decisions.approve_listed(node, each.effect, each.request_digests)
            else:
                errors = bulk_decisions.reject_listed(node, each.request_digests, reason)
            try:
                node.deliver()
            except TransportError as problem:
                click.echo(f"Not everything is delivered ({problem.message}). See `requests`.", err=True)
            for record in each.records:
                if error := errors.get(record.digest):
                    click.echo(f"error: {error.code}: request {record.request_id}: {error.message}", err=True)
            click.echo(f"You have {done} {len(each.records) - len(errors)} of {len(each.records)} requests.")
            has_failed |= bool(errors)
    if has_failed:
        raise SystemExit(1)


def _fetch_bulks(node: SignerNode) -> list[Bulk]:
    """Fetch new requests and objections, group the requests, and print those that stand apart."""
    with suppress(TransportError):
        node.fetch_requests()
    store, bulks = node.store, bulk_decisions.list_bulks(node)
    for record in bulk_decisions.list_apart(store, bulks):
        vault = store.vault_names.label(record.vault_id)
        click.echo(sanitize(f"Request {record.request_id} in vault {vault} needs a decision of its own."))
    return bulks


def _print(node: SignerNode, listed: Bulk) -> None:
    click.echo(f"\n{describe_bulk(listed.shown)}\n\nIn these {len(listed.records)} vaults:")
    for record in listed.records:
        click.echo(sanitize(f"  {record.request_id}  {node.store.vault_names.with_id(record.vault_id)}"))
    if node.store.card().needs_passkey:
        click.echo(request_status.PASSKEY_FOR_EACH)
    click.echo(f"bulk digest  {listed.digest}")
