"""The functions of the Windows API that the node calls through ctypes, with their argument types."""

import ctypes
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from ctypes import byref
from ctypes.wintypes import BOOL, DWORD, HANDLE, LPCWSTR, LPVOID
from functools import cache
from typing import Any

assert sys.platform == "win32"  # noqa: S101 - mypy skips the rest of the module on other platforms

_SEARCH_SYSTEM32 = 0x800
_TOKEN_QUERY, _TOKEN_USER, _CURRENT_PROCESS = 8, 1, -1


def _bind(name: str, result: Any, *arguments: Any, checked: bool = True) -> Any:
    """Return the function "library.name". A `checked` function raises OSError instead of returning zero."""
    library, _, symbol = name.partition(".")
    function = ctypes.WinDLL(library, use_last_error=True, winmode=_SEARCH_SYSTEM32)[symbol]
    function.restype, function.argtypes = result, arguments
    if checked:
        function.errcheck = _raise_on_failure
    return function


def _raise_on_failure(result: Any, *_: Any) -> Any:
    # CreateFileW fails with INVALID_HANDLE_VALUE instead of zero.
    if not result or result == HANDLE(-1).value:
        raise ctypes.WinError(ctypes.get_last_error())
    return result


AssignProcessToJobObject = _bind("kernel32.AssignProcessToJobObject", BOOL, HANDLE, HANDLE)
CancelIoEx = _bind("kernel32.CancelIoEx", BOOL, HANDLE, LPVOID, checked=False)
CloseHandle = _bind("kernel32.CloseHandle", BOOL, HANDLE)
CreateDirectory = _bind("kernel32.CreateDirectoryW", BOOL, LPCWSTR, LPVOID)
CreateFile = _bind("kernel32.CreateFileW", HANDLE, LPCWSTR, DWORD, DWORD, LPVOID, DWORD, DWORD, HANDLE)
CreateJobObject = _bind("kernel32.CreateJobObjectW", HANDLE, LPVOID, LPCWSTR)
LocalFree = _bind("kernel32.LocalFree", LPVOID, LPVOID, checked=False)
LockFile = _bind("kernel32.LockFile", BOOL, HANDLE, DWORD, DWORD, DWORD, DWORD, checked=False)
MoveFileEx = _bind("kernel32.MoveFileExW", BOOL, LPCWSTR, LPCWSTR, DWORD)
OpenProcess = _bind("kernel32.OpenProcess", HANDLE, DWORD, BOOL, DWORD)
SetDllDirectory = _bind("kernel32.SetDllDirectoryW", BOOL, LPCWSTR)
SetErrorMode = _bind("kernel32.SetErrorMode", DWORD, DWORD, checked=False)
TerminateJobObject = _bind("kernel32.TerminateJobObject", BOOL, HANDLE, DWORD)

ConvertSidToStringSid = _bind("advapi32.ConvertSidToStringSidW", BOOL, LPVOID, LPVOID)
ConvertStringToSecurityDescriptor = _bind(
    "advapi32.ConvertStringSecurityDescriptorToSecurityDescriptorW", BOOL, LPCWSTR, DWORD, LPVOID, LPVOID
)
GetAce = _bind("advapi32.GetAce", BOOL, LPVOID, DWORD, LPVOID)
GetSecurityInfo = _bind("advapi32.GetSecurityInfo", DWORD, HANDLE, DWORD, DWORD, *[LPVOID] * 5, checked=False)
GetTokenInformation = _bind("advapi32.GetTokenInformation", BOOL, HANDLE, DWORD, LPVOID, DWORD, LPVOID)
OpenProcessToken = _bind("advapi32.OpenProcessToken", BOOL, HANDLE, DWORD, LPVOID)

AssocQueryString = _bind(
    "shlwapi.AssocQueryStringW", DWORD, DWORD, DWORD, LPCWSTR, LPCWSTR, LPVOID, LPVOID, checked=False
)

CryptProtectData = _bind("crypt32.CryptProtectData", BOOL, *[LPVOID] * 5, DWORD, LPVOID)
CryptUnprotectData = _bind("crypt32.CryptUnprotectData", BOOL, *[LPVOID] * 5, DWORD, LPVOID)


@contextmanager
def closing_handle(handle: Any) -> Iterator[Any]:
    try:
        yield handle
    finally:
        CloseHandle(handle)


@contextmanager
def allocated() -> Iterator[LPVOID]:
    """Yield a pointer for a result that Windows allocates, and free that result afterwards."""
    pointer = LPVOID()
    try:
        yield pointer
    finally:
        LocalFree(pointer)


def format_sid(sid: LPVOID | int) -> str:
    """Return the security identifier (SID) at an address as text, such as S-1-5-18."""
    with allocated() as text:
        ConvertSidToStringSid(sid, byref(text))
        return ctypes.wstring_at(text)


@cache
def current_user() -> str:
    """Return the SID of the user who runs this process."""
    # TOKEN_USER starts with a pointer to the SID, which follows it and has at most 68 bytes.
    token, user = HANDLE(), ctypes.create_string_buffer(128)
    OpenProcessToken(_CURRENT_PROCESS, _TOKEN_QUERY, byref(token))
    with closing_handle(token):
        GetTokenInformation(token, _TOKEN_USER, user, len(user), byref(DWORD()))
    return format_sid(LPVOID.from_buffer(user))
