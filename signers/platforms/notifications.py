"""Desktop notifications through the system's own programs. The text is data, and never part of a script."""

import html
import os
import subprocess
import sys
from pathlib import PureWindowsPath

_TITLE = "Quorate Signer"
# The program that waits for the click is ended after this time.
_WAIT_S = 3600
# A click on AppleScript's `display notification` would open the Script Editor, so this is an alert.
_APPLESCRIPT = f"""on run argv
display alert (item 1 of argv) message (item 2 of argv) buttons {{"Later", "Open"}} giving up after {_WAIT_S}
return button returned of result
end run"""
# A toast needs the id of a program in the Start menu, and PowerShell is always there.
_POWERSHELL = (
    "$ErrorActionPreference = 'Stop';"
    "$xml = [Windows.Data.Xml.Dom.XmlDocument, Windows.Data, ContentType=WindowsRuntime]::new();"
    "$xml.LoadXml($env:QUORATE_TOAST);"
    "[Windows.UI.Notifications.ToastNotificationManager, Windows.UI, ContentType=WindowsRuntime]"
    r"::CreateToastNotifier('{1AC14E77-02E7-4E5D-B744-2EB1AE5198B7}\WindowsPowerShell\v1.0\powershell.exe')"
    ".Show([Windows.UI.Notifications.ToastNotification]::new($xml))"
)


def show_notification(text: str, url: str, platform: str = sys.platform) -> bool:
    """Show a line of text, and wait. Return whether the caller must open `url` after a click.

    Raises OSError.
    """
    if platform == "win32":
        toast = (
            f'<toast activationType="protocol" launch="{html.escape(url)}"><visual>'
            f'<binding template="ToastGeneric"><text>{_TITLE}</text><text>{html.escape(text)}</text>'
            "</binding></visual></toast>"
        )
        program = PureWindowsPath(os.environ["SYSTEMROOT"], "System32/WindowsPowerShell/v1.0/powershell.exe")
        return _run(
            str(program), "-NoProfile", "-NonInteractive", "-Command", _POWERSHELL, QUORATE_TOAST=toast
        )
    if platform == "darwin":
        return _run("/usr/bin/osascript", "-e", _APPLESCRIPT, _TITLE, text)
    # notify-send expands backslash escapes, and the desktop then reads the result as markup.
    texts = "--", _TITLE, html.escape(text, quote=False).replace("\\", "\\\\")
    try:
        return _run("notify-send", "--action=default=Open", *texts)
    except OSError:  # Older versions have no actions.
        return _run("notify-send", *texts)


def _run(*arguments: str, **variables: str) -> bool:
    try:
        output = subprocess.check_output(
            arguments,
            stdin=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env=os.environ | variables,
            timeout=_WAIT_S,
            creationflags=getattr(subprocess, "CREATE_NO_WINDOW", 0),
        )
    except subprocess.TimeoutExpired:
        return False
    except subprocess.CalledProcessError as error:
        raise OSError(f"{arguments[0]} exited with status {error.returncode}") from None
    return output.strip() in (b"default", b"Open")
