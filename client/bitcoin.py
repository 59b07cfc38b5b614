"""The `quorate-bitcoin` command, which has a vault sign the PSBTs of Bitcoin wallets
(docs/api/wallet-software.md).
"""

import argparse
import json
import shlex
import sys
from base64 import b64decode
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from .bitcoin_core import CHAINS, TYPES, ExternalSigner, sign_psbt_fully
from .blocking import Request
from .configuration import DEFAULT_PATH, Configuration
from .errors import QuorateError
from .steps import HOUR_S

Run = Callable[[ExternalSigner, argparse.Namespace], None]
_LAST_INDEX = 9999


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command and return its exit status, 0 or 1.

    An error is printed as one line on stderr, which Bitcoin Core shows to its user.
    """
    argv = [*(sys.argv[1:] if arguments is None else arguments)]
    if "--stdin" in argv:
        argv.remove("--stdin")
        argv += shlex.split(sys.stdin.read())
    options = _build_parser().parse_args(argv)
    try:
        configuration = Configuration.read(options.config)
        # A wallet derives its receiving addresses from the descriptors (R3).
        if options.command in ("descriptors", "getdescriptors") and configuration.xpub is None:
            raise QuorateError(
                f"Descriptors must be verified. In {options.config}, set xpub to the key that"
                " `quorate-signer keys` prints on a holder's node, or to false to trust the coordinator."
            )
        signer = ExternalSigner(configuration.open(), options.chain, options.group or configuration.group)
        if options.fingerprint not in ("", signer.fingerprint()):
            raise QuorateError(
                f"--fingerprint does not match the vault's fingerprint, {signer.fingerprint()}."
            )
        options.run(signer, options)
    except KeyboardInterrupt:
        print(
            "Interrupted. The request was not cancelled. Run the same command to wait for it again.",
            file=sys.stderr,
        )
        return 1
    except (QuorateError, OSError) as error:
        print(" ".join(str(error).split()), file=sys.stderr)
        return 1
    return 0


def _build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        "quorate-bitcoin", description="Sign the transactions of a Bitcoin wallet with a Quorate vault."
    )
    parser.add_argument(
        "--config",
        type=Path,
        default=DEFAULT_PATH,
        metavar="FILE",
        help=f"The client's configuration file. Default: {DEFAULT_PATH}.",
    )
    parser.add_argument("--chain", choices=CHAINS, default="main", help="The Bitcoin network. Default: main.")
    parser.add_argument(
        "--group",
        default="",
        metavar="ID",
        help="The Signing group that signs. Default: `group` in the configuration file, or else the oldest.",
    )
    parser.add_argument(
        "--fingerprint", default="", help="Fail unless the vault's root key has this BIP 32 fingerprint."
    )
    parser.add_argument(
        "--stdin", action="store_true", help="Read the command and its arguments from standard input."
    )
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")

    def command(name: str, run: Run, help: str) -> argparse.ArgumentParser:
        """Add the subcommand `name`, which calls `run`, and return its parser."""
        subparser = commands.add_parser(name, help=help, description=help)
        subparser.set_defaults(run=run)
        return subparser

    descriptors = command(
        "descriptors", _print_descriptors, "Print the output descriptors for a watch-only wallet."
    )
    descriptors.add_argument(
        "--core", action="store_true", help="Print them as JSON for Bitcoin Core's importdescriptors."
    )
    descriptors.add_argument(
        "--last-index",
        type=int,
        metavar="N",
        help=f"With --core, the last address index that the wallet watches. Default: {_LAST_INDEX}. The"
        " addresses of customers lie between 1000 and 999999.",
    )
    signing = command("sign", _sign_psbt_file, "Request the signature of a PSBT, and wait for approval.")
    signing.add_argument(
        "file", type=Path, help="The PSBT file that the wallet saved, or - for standard input and output."
    )
    signing.add_argument("--note", default="", help="A note that is shown to the approvers.")
    signing.add_argument(
        "--timeout", type=float, default=HOUR_S, help="How many seconds to wait. Default: 3600."
    )
    signing.add_argument(
        "--again",
        action="store_true",
        help="Create a new request, for example after the earlier request was rejected or has expired.",
    )
    command(
        "enumerate",
        lambda signer, _: _print_json(signer.enumerate()),
        "List the vault as a signing device (called by Bitcoin Core).",
    )
    getdescriptors = command(
        "getdescriptors",
        lambda signer, _: _print_json(signer.getdescriptors()),
        "Print the receiving and change descriptors (called by Bitcoin Core).",
    )
    getdescriptors.add_argument(
        "--account", choices=["0"], help="The account number. A vault has only account 0."
    )
    displayaddress = command(
        "displayaddress",
        lambda signer, options: _print_json(signer.displayaddress(options.desc)),
        "Print the address of a descriptor (called by Bitcoin Core).",
    )
    displayaddress.add_argument("--desc", required=True, help="The descriptor of a single receiving address.")
    signtx = command(
        "signtx",
        lambda signer, options: _print_json(signer.signtx(options.psbt)),
        "Sign a PSBT that is approved automatically (called by Bitcoin Core).",
    )
    signtx.add_argument("psbt", help="The PSBT, in Base64.")
    return parser


def _print_json(value: Any) -> None:
    print(json.dumps(value))


def _print_descriptors(signer: ExternalSigner, options: argparse.Namespace) -> None:
    """Print the vault's output descriptors; with `--core`, as input for `importdescriptors`."""
    if options.last_index is not None and not (options.core and 0 <= options.last_index < 1_000_000):
        raise QuorateError("--last-index needs --core, and must be between 0 and 999999.")
    if not options.core:
        for type in TYPES.values():
            print(signer.vault.descriptors(CHAINS[signer.chain], type).both)
        return
    by_branch = signer.getdescriptors()
    watched = [0, _LAST_INDEX if options.last_index is None else options.last_index]
    _print_json(
        [
            {
                "desc": descriptor,
                "active": True,
                "internal": name == "internal",
                "timestamp": "now",
                "range": watched,
            }
            for name, descriptors in by_branch.items()
            for descriptor in descriptors
        ]
    )


def _sign_psbt_file(signer: ExternalSigner, options: argparse.Namespace) -> None:
    """Have the vault sign a PSBT file, then save the signed PSBT and, if it is complete, the transaction."""
    is_piped = str(options.file) == "-"

    def ask(psbt: bytes | str) -> Request:
        request = signer.submit(psbt, options.note, resume=not options.again)
        print(f"Awaiting approval: {request.url}", file=sys.stderr)
        return request.wait(options.timeout)

    signed = sign_psbt_fully(sys.stdin.buffer.read() if is_piped else options.file.read_bytes(), ask)
    if is_piped:
        print(signed.psbt)
        return
    file = options.file.with_suffix(".signed.psbt")
    file.write_bytes(b64decode(signed.psbt))
    print(f"Signed: {file}")
    if signed.transaction:
        file = options.file.with_suffix(".txn")
        file.write_text(signed.transaction.hex())
        print(f"Ready to broadcast: {file}")


if __name__ == "__main__":
    sys.exit(main())
