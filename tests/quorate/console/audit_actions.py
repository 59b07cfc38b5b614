"""A scan of the coordinator's source code for the types of audit events that it can record."""

import ast

from product import ROOT
from tss.requests.lifecycle import TRANSITIONS
from wire.ceremonies import share_set_statement

# Each function that records an event, with the name and position of the argument that is the event's type,
# and the prefix that the function adds. A name with a module applies only to the calls in that module.
RECORDERS = {
    "audit.record": ("act", None, ""),
    "foundation/audit/services.py:record": ("act", None, ""),
    "record_audit_event": ("act", 0, ""),
    "record_change": ("act", 0, ""),
    "record_user_event": ("act", 0, ""),
    "record_account_event": ("act", 1, ""),
    "record_voter_audit_event": ("act", 1, ""),
    "record_group_change": ("action", None, "group."),
    "record_event": ("kind", None, "tss_request."),
    "_record_decision_event": ("kind", 1, "tss_request."),
    "record_payment_event": ("kind", 1, "tss_request.payment_"),
    "lifecycle.announce": ("event", 1, "transfer."),
    "quorate/payments/lifecycle.py:announce": ("event", 1, "transfer."),
    "quorate/payments/lifecycle.py:_write_events": ("event", 2, "transfer."),
    "change_transfer": ("event", None, "transfer."),
    "quorate/cobo/orders.py:_audit": ("action", 2, ""),
    "record_wallet_event": ("action", 2, ""),
    "quorate/webhooks/services.py:_audit": ("event", 1, "webhook_endpoint."),
    "record_node_event": ("act", 2, ""),
    "tss/requests/lifecycle.py:_record_audit_event": ("action", 2, "tss_request."),
    "vaults/services/api_keys.py:_record_audit_event": ("action", 1, ""),
}
# These are the values of the arguments that are not literals, outside the functions above.
COMPUTED = {
    ("tss/requests/lifecycle.py", "to.lower()"): {to.lower() for each in TRANSITIONS.values() for to in each},
    ("tss/ceremonies/share_statements.py", "f'share_set.{statement.state}'"): {
        f"share_set.{state}" for state in share_set_statement.STATES
    },
    ("tss/services/comments.py", "act"): {"tss_request.commented", "tss_request.reason_given"},
    ("tss/services/reminders.py", "f'tss_request.{kind}'"): {"tss_request.reminded", "tss_request.escalated"},
    ("tss/restore/confirmations.py", "_UPLOADED_EVENT"): {"shown_as_past"},
    ("quorate/evm/transfers/tracking/outcomes.py", "kind"): {"mined", "failed"},
}
# This is the default of `change_transfer`.
DEFAULTS = {"transfer.updated"}


def recorded_actions():
    """Return every type of event. Raise KeyError for an argument whose values this scan cannot know."""
    actions = set(DEFAULTS)
    for package in ("config", "foundation", "quorate", "tss", "vaults"):
        for file in (ROOT / package).rglob("*.py"):
            source = file.read_text()
            if any(word in source for word in ("record", "announce", "change_transfer")):
                actions.update(_scan(str(file.relative_to(ROOT)), ast.parse(source)))
    return actions


def _recorder(module, name):
    return RECORDERS.get(f"{module}:{name}") or RECORDERS.get(name) or RECORDERS.get(name.rpartition(".")[2])


def _scan(module, node, in_recorder=False):
    if isinstance(node, ast.FunctionDef):
        in_recorder = in_recorder or bool(_recorder(module, node.name))
    if isinstance(node, ast.Call) and (recorder := _recorder(module, ast.unparse(node.func))):
        name, position, prefix = recorder
        arguments = dict(enumerate(node.args)) | {each.arg: each.value for each in node.keywords if each.arg}
        if argument := arguments.get(name) or arguments.get(position):
            yield from (prefix + value for value in _values(module, argument, in_recorder))
    for child in ast.iter_child_nodes(node):
        yield from _scan(module, child, in_recorder)


def _values(module, argument, in_recorder):
    if isinstance(argument, ast.Constant):
        return {argument.value}
    if isinstance(argument, ast.IfExp):
        return _values(module, argument.body, in_recorder) | _values(module, argument.orelse, in_recorder)
    # A recorder passes on its own argument, whose values are found at its callers.
    return set() if in_recorder else COMPUTED[module, ast.unparse(argument)]
