"""A factory for a row of any model. The values mean nothing, but all relations lead to one organisation."""

import secrets
import uuid
from datetime import timedelta
from itertools import count

from django.db import connection, models
from django.utils import timezone

from vaults.models import Organisation

_numbers = count(1000)


def drop_check_constraints():
    """Let the tables accept meaningless values, until the test's transaction is rolled back."""
    assert connection.in_atomic_block
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT conrelid::regclass, conname FROM pg_constraint WHERE contype = 'c' AND conrelid > 0"
        )
        for table, name in cursor.fetchall():
            cursor.execute(f'ALTER TABLE {table} DROP CONSTRAINT "{name}"')


def create_row(model, rows):
    """Return the row of `model` in `rows`, after creating it and the rows that it refers to."""
    if model not in rows:
        rows[model] = None  # This ends a cycle of optional relations.
        fields = [
            each
            for each in model._meta.fields
            if not (each.auto_created or each.generated or each.has_default()) or each.name == "sealed_url"
        ]
        [rows[model]] = model.objects.bulk_create(
            [model(**{each.name: _value(each, rows) for each in fields})]
        )
    return rows[model]


def _value(field, rows):
    if field.name == "organisation_id":
        return create_row(Organisation, rows).pk
    if field.is_relation:
        return create_row(field.related_model, rows)
    if field.name == "template_key":
        return None
    if field.name == "network" and not field.primary_key:
        return "btc"
    if field.choices:
        return field.choices[0][0]
    values = {
        models.BinaryField: secrets.token_bytes(),
        models.BooleanField: False,
        models.DateField: timezone.now(),
        models.DecimalField: next(_numbers),
        models.DurationField: timedelta(1),
        models.IntegerField: next(_numbers),
        models.UUIDField: uuid.uuid4(),
    }
    # Decimal digits are also valid hex.
    digits = (("0x" if field.name == "address" else "") + str(10**39 + secrets.randbits(128)))[
        : field.max_length
    ]
    return next((value for kind, value in values.items() if isinstance(field, kind)), digits)
