"""Commands that manage the node itself: init, enrol, policy, clock and change-password."""

from collections.abc import Iterator, Mapping
from pathlib import Path

import click

from signers.checks.rules.local_policy import POLICY_FILE, LocalPolicy, LocalRule
from signers.checks.rules.rule_advice import (
    describe_daily_use,
    describe_upgrade,
    explain_suspension,
    find_address_book,
    list_file_warnings,
    list_overlap_warnings,
    list_rule_warnings,
)
from signers.cli.arguments import kind_option
from signers.cli.context import CliContext, pass_context
from signers.cli.node_status import print_identity
from signers.errors import NodeError, format_utc, sanitize
from signers.platforms import desktop
from signers.store.engine.encryption import PASSWORD
from signers.store.store import NodeStore, clock
from signers.workflow.history.policy_description import describe_names
from signers.workflow.machine_binding import allow_move
from signers.workflow.node import create_node
from signers.workflow.rule_file import RuleFile
from wire.intents.intent import SIGN
from wire.policy.address_book import AddressBook

_BACKLOG_OF_A_SERVICE = (
    "A service signer then also signs the open requests that it has refused during the pause. First cancel"
    " those that were paid in another way."
)


@click.command()
@kind_option
@pass_context
def init(context: CliContext, kind: str) -> None:
    """Create a new node identity.

    Its keys never leave this node.
    """
    with context.open_node_store(create=True) as store:
        if store.initialised:
            raise NodeError("already_initialised", "this folder already contains a node")
        create_node(store, context.new_node_secret(), kind)
        print_identity(store)


@click.command()
@click.argument("url", help="The URL of the coordinator.")
@click.argument("code", help="A one-time enrolment code.")
@pass_context
def enrol(context: CliContext, url: str, code: str) -> None:
    """Enrol this node with a coordinator."""
    with context.unlock_node() as node:
        name = node.enrol(url, code)
        click.echo(sanitize(f"Enrolled with {url} as {name}."))


@click.command()
@click.option(
    "--upgrade",
    is_flag=True,
    help="Show what an outdated file would approve in the current version, and update it if you agree.",
)
@pass_context
def policy(context: CliContext, upgrade: bool) -> None:
    """Validate DIR/policy.toml and show what it allows.

    Needs no password.
    """
    with context.open_node_store() as store:
        file = RuleFile(context.state / POLICY_FILE, store.setting("coordinator"))
        is_service = store.card().kind == "service"
    if not upgrade or file.policy.version == LocalPolicy.LATEST:
        _print_policy(context, file.policy)
        if upgrade:
            click.echo("policy.toml is up to date.")
        return
    text, upgraded = file.draft_upgrade()
    click.echo(f"policy.toml has version {file.policy.version}. In version {upgraded.version}, it means:")
    _print_policy(context, upgraded)
    for form in describe_upgrade(file.policy):
        click.echo(f"NEW: Within their limits, your Sign rules also cover {form}.")
    click.echo(
        _BACKLOG_OF_A_SERVICE
        if is_service
        else "Requests that already wait for you still need your decision."
    )
    click.confirm(f"Write version = {upgraded.version}, so that these rules apply?", abort=True)
    with context.open_node_store() as store:
        file.save(text)
        store.log("rules_upgraded", f"policy.toml now has version {upgraded.version}")
    click.echo("Updated policy.toml.")


def _print_policy(context: CliContext, local_policy: LocalPolicy) -> None:
    with context.open_node_store() as store:
        unreachable = local_policy.find_unreachable_rules(store.setting("organisation_id"))
        anchors = [record.anchor for record in store.anchors.all()]
        vault_books = {anchor.vault_id: find_address_book(store, anchor) for anchor in anchors}
        overlaps = [[*list_overlap_warnings(store, local_policy, rule)] for rule in local_policy.rules]
        names = [[*_describe_names(store, rule, vault_books)] for rule in local_policy.rules]
        states = [
            [explain_suspension(store, local_policy, rule), *describe_daily_use(store, rule)]
            for rule in local_policy.rules
        ]
        titles = {vault_id: store.vault_names.with_id(vault_id) for vault_id in vault_books}
    known_vaults = {"*", *vault_books}
    for warning in list_file_warnings(local_policy):
        click.echo(f"WARNING: {warning}.")
    if local_policy.demo:
        click.echo("DEMO POLICY: This node automatically approves requests that a person should review.")
    for position, rule in enumerate(local_policy.rules):
        vaults = ", ".join(titles.get(each, each) for each in rule.vaults)
        scope = f"vaults {vaults}; organisations {', '.join(rule.organisations)}"
        click.echo(f"rule {position}: {rule.action} for {', '.join(rule.types)}; {scope}; ", nl=False)
        click.echo(f"at least {rule.minimum_threshold} holders needed")
        if rule.names_of_set_limits:
            click.echo(f"  {rule.description}")
        for line in filter(None, states[position]):
            click.echo(f"  {line}")
        for line in names[position]:
            click.echo(sanitize(f"    {line}", None))
        if rule.refreshes_per_day:
            click.echo(f"  at most {rule.refreshes_per_day} Refreshes of a group in 24 hours")
        for node_id in rule.not_frozen_by or ():
            click.echo(f'  asks you unless {node_id} stated "not frozen" within {rule.not_frozen_s} s')
        covered = [book for vault, book in vault_books.items() if {"*", vault} & {*rule.vaults}]
        books = [book for book in covered if book is not None]
        # Names can be checked only if the node has received the policy of every vault that the rule covers.
        mismatch = rule.explain_never_matches(books) if books and len(books) == len(covered) else ""
        if reason := unreachable.get(position) or mismatch:
            click.echo(f"  WARNING: this rule never matches: {reason}")
        for warning in list_rule_warnings(rule, books):
            click.echo(f"  WARNING: {warning}")
        for warning in overlaps[position]:
            click.echo(f"  WARNING: {warning}")
        for vault in sorted({*rule.vaults} - known_vaults):
            click.echo(f"  This node does not know vault {vault}. Check the vault ID.")
    if local_policy.passkey_alone:
        click.echo(f"This holder's passkey alone can approve: {', '.join(local_policy.passkey_alone)}.")
    if SIGN in local_policy.passkey_alone:
        click.echo(
            "  WARNING: a compromised coordinator can show you one payment and get a signature for any other"
            ' payment that matches an "ask" rule: remove Sign from `passkey_alone`, and write a rule with'
            ' action = "passkey"'
        )
    if local_policy.introductions:
        scope = ", ".join(local_policy.introductions)
        click.echo(f"In these vaults, holders may introduce nodes that you have not pinned: {scope}.")
    click.echo("Everything else is refused (default deny).")


def _describe_names(
    store: NodeStore, rule: LocalRule, books: Mapping[str, AddressBook | None]
) -> Iterator[str]:
    for vault_id, book in books.items():
        if book and {"*", vault_id} & {*rule.vaults}:
            label = store.vault_names.label(vault_id)
            yield from (f"in vault {label}, {line}" for line in describe_names(store, vault_id, rule, book))


@click.group("clock")
def clock_() -> None:
    """Manage the protection against clock rollback.

    The node records the latest time that it has seen. While the clock is behind that time, the node
    approves and signs nothing. You can still make backups, reject, withdraw and freeze.
    """


@clock_.command("reset")
@pass_context
def reset_clock(context: CliContext) -> None:
    """Trust the system clock again after it ran ahead.

    Asks for confirmation first.
    """
    with context.unlock_node() as node:
        click.echo(f"This machine's clock shows {format_utc(clock())}.")
        click.confirm("Does an independent clock show the same time?", abort=True)
        node.store.reset_clock()
    click.echo("The node trusts this machine's clock again. A running node resumes automatically.")


@click.command("change-password")
@click.option(
    "--new-password-file",
    type=click.Path(path_type=Path),
    help="A file (mode 600) whose first line is the new password.",
)
@click.option(
    "--new-key-file",
    type=click.Path(path_type=Path),
    help="The new key file. It is created if it does not exist.",
)
@click.option(
    "--new-key-command", default="", help="A command that prints the new key. The key must already exist."
)
@click.option(
    "--new-key-store",
    is_flag=True,
    help="Keep the new key in the key store of Windows or macOS, and refer to it in DIR.key.",
)
@pass_context
def change_password(
    context: CliContext,
    new_password_file: Path | None,
    new_key_file: Path | None,
    new_key_command: str,
    new_key_store: bool,
) -> None:
    """Change the password or key that unlocks this node.

    The node's data key is encrypted again with the new password or key.
    """
    if sum(map(bool, (new_password_file, new_key_file, new_key_command, new_key_store))) > 1:
        raise click.UsageError("Give only one of the options that start with --new.")
    if new_key_store and desktop.KEY_STORE is None:
        raise click.UsageError("--new-key-store needs Windows or macOS. Use --new-key-command instead.")
    new_options = CliContext(
        context.folder, password_file=new_password_file, key_file=new_key_file, key_command=new_key_command
    )
    with context.open_node_store() as store:
        old = context.load_secret(store)
        store.keyring().unlock(old)
        if not (new_options.has_secret_option or new_key_store):
            click.echo("Enter the new password.", err=True)
        new = new_options.new_unattended_secret() if new_key_store else new_options.new_secret()
        if new_key_store and new == old:
            raise click.UsageError("DIR.key already has this key. Rename it, and give it with --key-file.")
        # A password is the first step of a deliberate move, because a key store stays on its computer.
        if new.kind == PASSWORD and allow_move(store):
            click.echo("A copy made before the next start will not count as restored on another computer.")
        store.save_keyring(store.keyring().reseal(old, new))
        store.log("password_changed", "the node's data key was encrypted with a new password or key")
    click.echo("Changed the password or key that unlocks this node.")
