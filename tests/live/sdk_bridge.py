"""Cobo's SDKs in their own processes, so that one scenario can run with each of them."""

import json
import subprocess
from contextlib import contextmanager
from functools import partial

from product import ROOT
from tests.live.sdk_runner import ENVIRONMENTS, javascript, sdk_environment

COMMANDS = {
    **{
        name: (ROOT / folder / "bin/python", "-m", "tests.sdk.bridge")
        for name, folder in ENVIRONMENTS.items()
    },
    "JavaScript": javascript("bridge.js", ""),
}


class SdkError(Exception):
    """The error body of a response."""


class Sdk:
    """An SDK with Python's method names. A capitalised keyword is the body, as the model of that name.

    A result has only what the SDK's models have kept. The method `parse` returns its model without a request.
    """

    def __init__(self, process):
        self._process = process

    def __getattr__(self, method):
        return partial(self._call, method)

    def _call(self, method, *arguments, **options):
        print(json.dumps([method, arguments, options]), file=self._process.stdin, flush=True)
        line = self._process.stdout.readline()
        assert line, f"The SDK ended in {method}. Its traceback is in the captured output."
        if "error" in (reply := json.loads(line)):
            raise SdkError(reply["error"])
        return reply["result"]


@contextmanager
def running_sdk(name, host="http://127.0.0.1/v2", secret="01" * 32, response_key=""):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(COMMANDS[name], cwd=ROOT, env=sdk_environment(), **pipes) as process:
        print(json.dumps({"host": host, "secret": secret, "response_key": response_key}), file=process.stdin)
        yield Sdk(process)
