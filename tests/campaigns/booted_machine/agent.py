"""The guest's service that runs the campaign's scripts, which arrive as JSON lines on a serial port."""

import json
import os
import subprocess
import tty
from tempfile import TemporaryFile


def serve(port):
    tty.setraw(port)
    with open(port, "rb") as requests, open(port, "w", closefd=False) as replies:
        for line in requests:
            try:
                request = json.loads(line)
            except ValueError:
                continue  # The start of this line was sent before the port was open.
            # A pipe would stay open as long as any daemon that the script has started.
            with TemporaryFile("w+", errors="replace") as output:
                command = ("bash", "-euc", request["script"])
                status = subprocess.call(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
                output.seek(0)
                reply = {"reply_to": request["id"], "status": status, "output": output.read()}
            print(f"\n{json.dumps(reply)}", file=replies, flush=True)


if __name__ == "__main__":
    serve(os.open("/dev/ttyS1", os.O_RDWR | os.O_NOCTTY))
