"""A pytest plugin that records each fault that a party of tests/mpc detects, for scripts/attacks.mjs.

A record has the party's secrets, the messages that it received, and its verdict. So a new cheating peer in
the Python tests also becomes a test of the TypeScript wallet.
"""

import json
import os
import secrets
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path

from mpc import export, ot_extension, schemes, vole
from mpc.certificate import Certificate
from mpc.dealing import Dealing
from mpc.errors import EncodingError, InvalidCertificate, ProtocolAbort
from mpc.session import IMPORT
from mpc.signing import SIGN_BIP340, SIGN_ED25519

RECORDS = []
MOSTLY_HONEST = ("_end_to_end", "_epochs", "_resume", "_secrets")


def pytest_addoption(parser):
    parser.addoption("--attacks", type=Path)
    parser.addoption("--sample", action="store_true", help="skip further victims and parameter combinations")


def pytest_collection_modifyitems(config, items):
    """For a sample, keep a case only if one of its parameters has a value that its test has not had yet."""
    seen = set()

    def is_new(item):
        parameters = item.callspec.params.items() if hasattr(item, "callspec") else [None]
        values = {(item.function, repr(each)) for each in parameters} - seen
        seen.update(values)
        return values and not item.path.stem.endswith(MOSTLY_HONEST)

    if config.option.sample:
        items[:] = filter(is_new, items)


def pytest_configure():
    wrap(Dealing, "receive", receive_dealing)
    wrap(schemes, "start", start_signing)
    wrap(export, "open_export", open_export)
    wrap(Certificate, "verify", verify_certificate)
    wrap(ot_extension, "accept", accept_request)
    wrap(vole, "complete", complete_product)


def pytest_unconfigure(config):
    records = dict(RECORDS).items() if config.option.sample else RECORDS
    config.option.attacks.write_text("\n".join(line for _, line in records))


def wrap(owner, name, wrapper):
    original = getattr(owner, name)
    setattr(owner, name, lambda *arguments, **options: wrapper(original, *arguments, **options))


def record(kind, inputs, **verdict):
    def encode(value):
        return {"hex": value.hex()} if isinstance(value, bytes) else vars(value)

    test = os.environ["PYTEST_CURRENT_TEST"]
    line = json.dumps({"kind": kind, "test": test, **inputs, "verdict": verdict}, default=encode)
    RECORDS.append(((test, kind, verdict.get("code")), line))


@contextmanager
def recording(kind, inputs):
    try:
        yield
    except ProtocolAbort as error:
        # A test causes `computation_fault` in the party's own memory, which no peer can do.
        if error.code != "computation_fault":
            record(kind, inputs, code=error.code, index=error.index)
        raise


def receive_dealing(original, machine, bodies):
    if machine.context.protocol == IMPORT:
        return original(machine, bodies)
    source, kept = getattr(machine._rules, "_source", None), machine._secrets
    optional = {
        "dealingSeed": kept.dealing_seed,
        "receivingSeed": kept.receiving_seed,
        "constants": kept.constants,
        "ownShares": kept.own_shares,
        "statement": machine.statement and machine.statement.encode(),
    }
    state = {
        "rounds": [[body for _, body in sorted(past.items())] for past in machine._bodies[:-1]],
        "body": machine._bodies[-1][machine.index],
        **{name: value for name, value in optional.items() if value},
    }
    inputs = {"context": machine.context.encode(), "source": source and source.encode(), "state": state}
    inputs |= {"index": machine.index, "bodies": list(bodies.items())}
    with recording("dealing", inputs):
        step = original(machine, bodies)
    if machine.round == 2 and machine.statement is None:
        record("dealing", inputs, complaint=step.outgoing[0].body)
    return step


def start_signing(original, context, index, share, sign, *, pairs=None, random=secrets.token_bytes):
    drawn, signatures, received = [], [], []

    def remembering(function, results):
        return lambda argument: results.append(function(argument)) or results[-1]

    machine, step = original(
        context, index, share, remembering(sign, signatures), pairs=pairs, random=remembering(random, drawn)
    )
    inputs = {"context": context.encode(), "statement": share.statement.encode(), "index": index}
    inputs |= {"secretShares": share.secret_shares, "pairs": pairs}
    inputs |= {"drawn": drawn, "signatures": signatures, "received": received}
    sent, is_cheater = step.outgoing[0].body, False

    def receive(receive_round, bodies):
        nonlocal sent, is_cheater
        # A test makes a FROST signer cheat by replacing its own message. Its own verdict is of no interest.
        is_cheater |= getattr(machine, "_body", sent) != sent
        if is_cheater:
            return receive_round(bodies)
        received.append(list(bodies.items()))
        with recording("signing", inputs):
            result = receive_round(bodies)
        sent = getattr(machine, "_body", sent)
        return result

    if context.paired or context.protocol in (SIGN_BIP340, SIGN_ED25519):
        wrap(machine, "receive", receive)
    return machine, step


def open_export(original, context, statement, key, sealed):
    inputs = {"digest": context.digest, "statement": statement.encode(), "key": key}
    # A wallet always exports all curves of its set.
    is_whole = context.curves == statement.context.curves
    with recording("export", {**inputs, "sealed": list(sealed.items())}) if is_whole else nullcontext():
        return original(context, statement, key, sealed)


def verify_certificate(original, certificate):
    try:
        original(certificate)
    except InvalidCertificate:
        # A certificate that has no encoding cannot be sent.
        with suppress(EncodingError):
            record("certificate", {"certificate": certificate.encode()})
        raise


def accept_request(original, transfer, *arguments):
    with recording("request", {"transfer": transfer, "parameters": arguments}):
        return original(transfer, *arguments)


def complete_product(original, transfer, wanted, item, message):
    columns = {**vars(wanted.columns), "rows": [row.tobytes() for row in wanted.columns.rows]}
    with recording("product", {"transfer": transfer, "parameters": (columns, item, message)}):
        return original(transfer, wanted, item, message)
