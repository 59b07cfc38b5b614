"""The `join` command, which creates a node, enrols it and writes its first policy. It is safe to repeat."""

import json
import re
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import click

from product import NODE_PAGE_PORT
from signers.checks.rules import local_policy
from signers.cli.arguments import kind_option
from signers.cli.context import CliContext
from signers.cli.systemd_unit import unit
from signers.coordinator.transport import TransportError, check_url
from signers.errors import NodeError, sanitize
from signers.invitation_links import unwrap_link
from signers.platforms import files
from signers.store.engine import encryption
from signers.store.engine.opening import DATABASE_FILE
from signers.store.identity import Fingerprint
from signers.store.store import NodeStore
from signers.web.access_code import persistent_access_code
from signers.workflow.node import SignerNode, create_node
from wire.holders.holder_card import HolderCard

# The rest of an invitation's fragment opens the holder's account, and is of no use to the node.
_INVITATION = re.compile(
    r"(https?://[^\s#?]+?)(?:/|/account/recover)?#(?:[^\s#&=]+&)?node=([\w-]+)", re.ASCII
)
_CARD_FILE = "card.json"
_PAGE_URL = f"http://127.0.0.1:{NODE_PAGE_PORT}"
_EXAMPLE_POLICY = Path(local_policy.__file__).parent.with_name("policy.example.toml")


@click.command()
@click.argument("url", help="The URL of the coordinator, or an invitation link.")
@click.argument(
    "code",
    required=False,
    envvar="QUORATE_NODE_ENROLMENT_CODE",
    help="A one-time enrolment code, unless URL is an invitation link.",
)
@kind_option
@click.option("--ask-password", is_flag=True, help="Protect the node with a password instead of a key file.")
@click.option("--start", is_flag=True, help="Also start the node with systemd, as `unit --start` does.")
@click.pass_context
def join(ctx: click.Context, url: str, code: str | None, kind: str, ask_password: bool, start: bool) -> None:
    """Create a node and enrol it with a coordinator.

    Creates the identity, the key file (DIR.key) and policy.toml if they are missing, and never changes
    existing ones. After a crash or a lost response, run the same command again.
    """
    if start and ask_password:
        raise click.UsageError(
            "--start cannot be used with --ask-password, because systemd cannot prompt for a password."
        )
    context = ctx.ensure_object(CliContext)
    if code is None and "#" not in url:
        raise click.UsageError("Give the enrolment CODE after the URL, or give an invitation link.")
    url, code = parse_invitation(url) if code is None else (check_url(url), code)
    name, card, page_code = join_coordinator(context, url, code, kind, ask_password=ask_password)
    # A service signer runs on a server, where nobody would use its web page.
    has_page = kind == "api"
    _print_summary(context, url, name, card, page_code if has_page else "", is_started=start)
    if start:
        click.echo()
        ctx.invoke(unit, start=True, page=has_page)


def parse_invitation(link: str) -> tuple[str, str]:
    """Return the coordinator's URL and the enrolment code. A link gives nothing else. Raises NodeError."""
    if not (match := _INVITATION.fullmatch(unwrap_link(link))):
        raise NodeError(
            "bad_invitation",
            "this is not a key holder's invitation link: copy the whole text of the link, which starts with"
            " https:// and ends with node= and a code. If your mail service has changed the link, open it,"
            ' set up your account, and choose "Show a new link for my node"',
        )
    return check_url(match[1]), match[2]


def join_coordinator(
    context: CliContext, url: str, code: str, kind: str = "api", *, ask_password: bool = False
) -> tuple[str, HolderCard, str]:
    """Create the node if needed and enrol it. Return its name, its card and the access code of its web page.

    New files are removed if the coordinator has certainly not enrolled the node. Otherwise they stay: the
    enrolment code works only once, so after a lost response only this same node can use it again.
    """
    by_key_file = not (context.has_secret_option or ask_password)
    creation_context = replace(context, key_file=context.sibling_path(".key")) if by_key_file else context
    paths_before = _existing_paths(creation_context)
    with context.open_node_store(create=True) as store:
        # Hold the lock while there is no identity, so that no other process creates one in a folder that may
        # be removed.
        creating = not store.initialised
        if creating and not store.database.lock():
            raise NodeError("already_running", "another process is creating this node")
        request_sent = False
        try:
            if store.initialised:
                secret = context.load_secret(store)
            else:
                asks = not creation_context.has_secret_option
                secret = context.new_secret() if asks else context.new_unattended_secret()
                create_node(store, secret, kind)
            _check_existing_node(store, url, kind)
            node = SignerNode.unlock(store, secret, context.state)
            # The files come first, because the desktop app never repeats the join of an enrolled node.
            _write_first_files(context.state, store.card())
            request_sent = True
            return node.enrol(url, code), store.card(), persistent_access_code(node)
        except BaseException as error:
            refused = not request_sent or (isinstance(error, TransportError) and error.certainly_not_done)
            # Nothing is removed if the store is in an external database, where the next attempt finds the
            # identity.
            if creating and refused and not context.database:
                if not files.CAN_DELETE_OPEN_FILES:
                    store.close()
                _remove_paths(_existing_paths(creation_context) - paths_before)
            raise


def _write_first_files(state: Path, card: HolderCard) -> None:
    policy_file, card_file = state / local_policy.POLICY_FILE, state / _CARD_FILE
    if not policy_file.exists():
        encryption.write_new_private_file(policy_file, _EXAMPLE_POLICY.read_bytes())
    if not card_file.exists():
        encryption.write_private_text(card_file, json.dumps(card.to_json(), sort_keys=True))


def _check_existing_node(store: NodeStore, url: str, kind: str) -> None:
    """Raise NodeError if the node belongs to another coordinator or is of another kind."""
    if (enrolled_url := store.setting("coordinator")) and enrolled_url != url:
        raise NodeError(
            "joined_elsewhere",
            f"this node is already enrolled with {enrolled_url}: use another --state folder for a new node,"
            " or `enrol` to move this node",
        )
    if store.card().kind != kind:
        raise NodeError("other_kind", f"the node in this folder was created with --kind {store.card().kind}")


def _existing_paths(context: CliContext) -> set[Path]:
    """Return the existing paths among the state folder, its entries, its parents and the key file."""
    folder = context.state.absolute()
    inside = folder.iterdir() if folder.is_dir() else ()
    candidates = (folder, *folder.parents, *((context.key_file.absolute(),) if context.key_file else ()))
    return {path for path in (*inside, *candidates) if path.exists()}


def _remove_paths(paths: set[Path]) -> None:
    # The database goes first: if it cannot be removed, its key must stay.
    for path in sorted(paths, key=lambda path: (path.name == DATABASE_FILE, path), reverse=True):
        if not path.is_dir():
            path.unlink(missing_ok=True)
            continue
        # Another process may have put a file into the folder in the meantime.
        with suppress(OSError):
            path.rmdir()


def _print_summary(
    context: CliContext, url: str, name: str, card: HolderCard, page_code: str, *, is_started: bool
) -> None:
    click.echo(sanitize(f"Joined {url} as {name}."))
    click.echo()
    click.echo(Fingerprint.from_keys(card.signing_key, card.encryption_key).format())
    click.echo()
    click.echo(f"folder       {context.state}")
    if not context.has_secret_option and (key_file := context.sibling_path(".key")).exists():
        click.echo(f"key file     {key_file}: anyone who has this file and the folder controls the node")
    click.echo(
        f"rules        {context.state / local_policy.POLICY_FILE}: by default, the node asks you before it"
        " approves anything"
    )
    click.echo(
        f"card         {context.state / _CARD_FILE}: public, for holders who cannot get it from the"
        " coordinator"
    )
    click.echo()
    click.echo("Next:")
    run_hint = (
        ("unit", *(("--page",) if page_code else ()), "--start"),
        "Keep the node running, with backups. Without systemd, use `run`.",
    )
    for arguments, purpose in (
        *(() if is_started else (run_hint,)),
        (("pair",), "When the other holders have joined, compare one code with them on a call.")
        if card.kind == "api"
        else (("pin",), "When the holders have joined, compare fingerprints with them."),
        (("approve",), "Approve a request that is waiting for you."),
    ):
        click.echo(f"  {context.format_command(*arguments)}\n      {purpose}")
    if page_code:
        click.echo(
            "\nWhile the node's page is running, you can also use it in a browser on this machine:\n"
            f"  {_PAGE_URL}"
        )
        click.echo(f"      Log in with the access code {page_code}")
        if not is_started:
            click.echo(
                f"      Without systemd, start it with: {context.format_command('confirm-page', '--keep')}"
            )
