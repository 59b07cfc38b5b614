"""The JSON log formatter, and a log filter that drops the tracebacks of client errors."""

import json
import logging
from datetime import UTC, datetime

from django.core.exceptions import PermissionDenied, SuspiciousOperation
from django.http import Http404

from foundation.audit import log_context


class JsonFormatter(logging.Formatter):
    """A formatter that writes each log record as one JSON object on one line.

    The fields are "time" (RFC 3339, UTC), "level", "logger", "message", the ids from `log_context`, and
    "exception" if there is a traceback.
    """

    def format(self, record: logging.LogRecord) -> str:
        fields = {
            "time": datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds"),
            "level": record.levelname,
            "logger": record.name,
            "message": record.getMessage(),
            **log_context.current_fields(),
        }
        if record.exc_info:
            fields["exception"] = self.formatException(record.exc_info)
        return json.dumps(fields, ensure_ascii=False)


class ClientErrorTracebackFilter(logging.Filter):
    """A log filter that removes the traceback of a 400, 403 or 404, which is not the coordinator's fault."""

    def filter(self, record: logging.LogRecord) -> bool:
        error = record.exc_info[1] if isinstance(record.exc_info, tuple) else None
        if isinstance(error, PermissionDenied | SuspiciousOperation | Http404):
            record.exc_info = None
        return True
