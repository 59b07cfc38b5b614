"""API views for statements and their daily rates."""

import re
from datetime import datetime, timedelta
from itertools import islice

from quorate.networks.api.deposit_schemas import (
    MAX_MOVEMENTS,
    MOVEMENT_PARAMETERS,
    NEW_RATES,
    RATE_DELETION,
    STATEMENT_PARAMETERS,
)
from quorate.networks.api.query import parse_chain_id
from quorate.networks.statements import rates, responses
from quorate.networks.statements.statement import Report, snapshot
from tss.api.filters import parse_time
from vaults.api.base import ApiRequest, ApiView
from vaults.api.declared import Body
from vaults.api.operations import ApiOperation
from vaults.api.views import require_vault
from vaults.errors import as_api_errors, invalid
from vaults.time_zones import check_time_zone, start_of_day
from wire.codec.fields import WireError
from wire.signing.transfer_request import parse_amount

_SCOPE, _TAG = "mpc_key_group.read", "Statements"


class StatementView(ApiView):
    @ApiOperation(
        _SCOPE,
        "Get a vault's balances and totals for a period",
        _TAG,
        STATEMENT_PARAMETERS,
        description=("Error 2029 means that the records of an older release are still being read."),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Statement:
        with snapshot():
            return _parse_report(request, ids["vault_id"]).summarise()


class MovementListView(ApiView):
    @ApiOperation(_SCOPE, "List the movements of a statement, the oldest first", _TAG, MOVEMENT_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.StatementMovementPage:
        limit, seen = request.query_int("limit", low=1, high=MAX_MOVEMENTS, default=100), 0
        with snapshot():
            report = _parse_report(request, ids["vault_id"])
            if after := request.query_value("after"):
                # A cursor has a block time, and the number of its movements that earlier pages had.
                match = re.fullmatch("([0-9]{13})-([0-9]{1,6})", after)
                if not match or not report.start <= (start := parse_time("after", match[1])) < report.end:
                    raise invalid("after", "is not a valid cursor for this period")
                report.start, seen = start, int(match[2])
            rows = list(islice(report.list_movements(), seen + limit + 1))
        times = [each["mined_timestamp"] for each in rows]
        after = f"{times[-1]}-{times.count(times[-1]) - 1}" if len(rows) > seen + limit else ""
        return {"data": rows[seen : seen + limit], "pagination": {"before": "", "after": after}}


class RatesView(ApiView):
    @ApiOperation(
        rates.RATE_SCOPE,
        "Save daily rates for the organisation's statements",
        _TAG,
        body=NEW_RATES,
        unlimited=True,
        description="A rate replaces the earlier rate of the same day, asset and currency.",
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.SavedRates:
        listed, body = rates.RateList(), Body(request.body().as_client_fields(), NEW_RATES)
        for row in body["rates"]:
            fields = row.read_all()
            try:
                listed.add(fields, parse_amount(fields["rate"], rates.RATE_DECIMALS, "rate"))
            except WireError as error:
                raise invalid(row.reader.path(error.field), error.message) from None
        if not listed.rates:
            raise invalid("rates", "must have at least one rate")
        return {"saved": listed.save(request.actor, request.organisation)}


class RateDeletionView(ApiView):
    @ApiOperation(
        rates.RATE_SCOPE,
        "Delete the daily rates of an asset in a currency",
        _TAG,
        body=RATE_DELETION,
        unlimited=True,
        description="Both days are included. Days without a rate are not counted.",
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.DeletedRates:
        fields = Body(request.body().as_client_fields(), RATE_DELETION).read_all()
        with as_api_errors():
            return {"deleted": rates.delete_rates(request.actor, request.organisation, fields)}


def _parse_report(request: ApiRequest, vault_id: str) -> Report:
    vault, zone = require_vault(request, vault_id), request.query_value("time_zone") or "UTC"
    check_time_zone(zone)

    def parse_bound(day_name: str, time_name: str, days_later: int) -> datetime:
        day, timestamp = request.query_value(day_name), request.query_value(time_name)
        if bool(day) == bool(timestamp):
            raise invalid(day_name, f"must be given, or else {time_name}, but not both")
        if timestamp:
            return parse_time(time_name, timestamp)
        return start_of_day(rates.parse_day(day, day_name) + timedelta(days_later), zone)

    with as_api_errors():
        start, end = (
            parse_bound("first_day", "start_timestamp", 0),
            parse_bound("last_day", "end_timestamp", 1),
        )
        currency = rates.parse_currency(text) if (text := request.query_value("currency")) else ""
    if end <= start:
        raise invalid(
            "last_day" if request.query_value("last_day") else "end_timestamp",
            "must end the period after its start",
        )
    return Report(vault, start, end, zone, currency, parse_chain_id(request), request.query_value("network"))
