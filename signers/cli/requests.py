"""Commands that approve and reject requests, freeze a vault, and serve the approval page."""

from contextlib import suppress

import click

from product import NODE_PAGE_PORT
from signers.cli.arguments import optional_vault_argument, require_vault_or_all
from signers.cli.context import CliContext, pass_context
from signers.cli.request_list import REQUEST_HELP, find_request
from signers.coordinator.transport import TransportError
from signers.daemon import StopSignal, raise_on_stop_signal
from signers.errors import NodeError
from signers.store.tables.requests import RequestRecord
from signers.web.access_code import persistent_access_code, revoke_access
from signers.workflow.node import SignerNode
from signers.workflow.requests import request_status


@click.command()
@click.argument("request", required=False, help=REQUEST_HELP)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_context
def approve(context: CliContext, request: str | None, yes: bool) -> None:
    """Verify, show and approve REQUEST for this holder.

    Without REQUEST, the command uses the waiting request, if there is only one.
    """
    if yes and not request:
        raise click.UsageError("With --yes, you must name the REQUEST to approve.")
    with context.unlock_node() as node:
        record = _find_or_fetch_request(node, request) if request else _find_waiting_request(node)
        if not yes and node.store.setting("coordinator"):
            with suppress(TransportError):
                node.fetch_requests()  # An objection may have arrived while the node was not running.
        # R42: the holder confirms a repetition only after its warning, and not of one that arises meanwhile.
        warned_of = [] if yes else request_status.list_repeated(node.store, record)
        click.echo(request_status.full_description(node.store, record))
        node.check(record)
        if not yes:
            click.confirm("Approve this request?", abort=True)
        node.approve(record, warned_of)
        _deliver_decision(node, record, "You have approved the request.")


@click.command()
@click.argument("request", help=REQUEST_HELP)
@click.option("--reason", required=True, help="The reason, which the other holders will see.")
@pass_context
def withdraw(context: CliContext, request: str, reason: str) -> None:
    """Withdraw your approval of REQUEST before it runs.

    The other holders may still be able to continue without you.
    """
    with context.unlock_node() as node:
        node.withdraw(record := find_request(node.store, request), reason)
        _deliver_decision(node, record, "You have withdrawn your approval.")


@click.command()
@click.argument("request", help=REQUEST_HELP)
@click.option("--reason", required=True, help="The reason, which the other holders will see.")
@pass_context
def reject(context: CliContext, request: str, reason: str) -> None:
    """Reject REQUEST permanently.

    This node will never take part in it, even if it approved the request earlier. If you have no vote,
    the voters see your rejection as an objection.
    """
    with context.unlock_node() as node:
        node.reject(record := _find_or_fetch_request(node, request), reason)
        note = "" if request_status.has_vote(node.store, record) else f" {request_status.NO_VETO}"
        _deliver_decision(node, record, f"You have rejected the request.{note}")


@click.command()
@optional_vault_argument
@click.option("--all", "all_vaults", is_flag=True, help="Freeze every vault of this node.")
@click.option("--reason", default="", help="The reason, which the other holders will see.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@pass_context
def freeze(context: CliContext, vault: str | None, all_vaults: bool, reason: str, yes: bool) -> None:
    """Stop all signing in VAULT, or in all vaults.

    Every node that learns of the freeze refuses to sign, to export, and to add or erase a group. Requests
    that repair the vault still run. The Main group lifts the freeze with a PolicyChange that names it.
    """
    require_vault_or_all(vault, all_vaults)
    with context.unlock_node() as node:
        names, count = node.store.vault_names, len(node.store.anchors.vault_ids())
        if not yes:
            name = f"vault {names.label(vault)}" if vault else f"all {count} vaults"
            click.confirm(
                f"Stop all signing in {name} until the Main group approves a policy change?", abort=True
            )
        refusals = {} if vault else node.freeze_all(reason)
        for vault_id, refusal in refusals.items():
            click.echo(f"error: {refusal.code}: vault {names.label(vault_id)}: {refusal.message}", err=True)
        frozen = "the vault" if vault else f"{count - len(refusals)} of {count} vaults"
        try:
            if vault:
                node.freeze(vault, reason)
            else:
                node.send_freezes()
        except TransportError as error:
            click.echo(
                f"This node has frozen {frozen}, but the other nodes have not been told ({error.message})."
                " Call the other holders, and try again.",
                err=True,
            )
            raise SystemExit(3) from None
    outcome = "The vault is frozen." if vault else f"This node has frozen {frozen}."
    click.echo(f"{outcome} The coordinator relays the freeze to every holder's node.")
    if refusals:
        raise SystemExit(1)


@click.command("confirm-page")
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    help=f"The port to listen on at 127.0.0.1. Default: {NODE_PAGE_PORT}, to which the web console links. If"
    " that port is taken, a temporary page uses any free port.",
)
@click.option(
    "--keep",
    is_flag=True,
    help="Serve a persistent page, as `unit --page` does: the access code can be reused, and browsers stay"
    " logged in.",
)
@click.option(
    "--code", "only_code", is_flag=True, help="Print the access code of the persistent page and exit."
)
@click.option(
    "--revoke",
    is_flag=True,
    help="Log out every browser, replace the access code of the persistent page, and print the new code.",
)
@pass_context
def confirm_page(context: CliContext, port: int | None, keep: bool, only_code: bool, revoke: bool) -> None:
    """Serve a local web page to approve or reject requests.

    Open the page in a browser on this machine. It is served until you interrupt the command.
    """
    only_code = only_code or revoke
    port = port or (NODE_PAGE_PORT if keep or only_code else port)
    with context.unlock_node() as node, suppress(StopSignal), raise_on_stop_signal():
        if revoke:
            revoke_access(node)
        if only_code:
            _print_page_login(f"http://127.0.0.1:{port}", persistent_access_code(node))
            return
        # Imported here, so that the other commands do not load Jinja2.
        from signers.web.server import serve

        serve(node, port, _print_page_login, persistent=keep)


def _print_page_login(address: str, code: str) -> None:
    click.echo(f"open   {address}\ncode   {code}")


def _find_waiting_request(node: SignerNode) -> RequestRecord:
    """Return the only request that is waiting for the operator's decision.

    Raises NodeError `nothing_waits` or `several_wait`.
    """
    if node.store.setting("coordinator"):
        with suppress(TransportError):
            node.fetch_requests()
    waiting = [
        record
        for record in node.store.requests.all(open_only=True)
        if request_status.waits_for_holder(node.store, record)
    ]
    if not waiting:
        raise NodeError(
            "nothing_waits",
            "no request is waiting for your decision: `requests --all` shows the status of every request",
        )
    if len(waiting) > 1:
        ids = ", ".join(record.request_id for record in waiting)
        raise NodeError(
            "several_wait",
            f"{len(waiting)} requests are waiting for your decision, so name one of them: {ids}",
        )
    return waiting[0]


def _find_or_fetch_request(node: SignerNode, text: str) -> RequestRecord:
    """Return the request like `_find_request`, but first sync with the coordinator if the node does not know
    it.
    """
    if not node.store.request_ids.matching(text) and node.store.setting("coordinator"):
        with suppress(TransportError):
            node.fetch_requests()
    return find_request(node.store, text)


def _deliver_decision(node: SignerNode, record: RequestRecord, outcome: str) -> None:
    """Send the stored decision to the coordinator, and print `outcome` and whether delivery failed."""
    try:
        node.deliver()
    except TransportError as error:
        problem = request_status.explain_declined(node.store, record.digest) or (
            f"Your decision is stored, but not delivered yet ({error.message}). The running node will"
            " try again."
        )
        click.echo(f"{outcome} {problem}", err=True)
        return
    click.echo(outcome)
