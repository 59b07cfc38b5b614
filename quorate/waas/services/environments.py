"""Services that create wallet environments and manage the issuers of their users' tokens."""

from uuid import uuid4

from django.db import transaction

from quorate.waas.models import Environment, IssuerKey
from vaults.actors import Actor
from vaults.errors import invalid
from vaults.models import Node, Organisation
from vaults.revocations import changes, kinds
from vaults.selectors import parse_id, retired_nodes
from vaults.text_validation import validate_name
from wire.wallets.user_token import Issuer, TokenError


def create_environment(
    *,
    actor: Actor,
    organisation: Organisation,
    name: str,
    signer: Node,
    custodial: bool = False,
    id: str = "",
) -> Environment:
    """Create an environment whose server shares the node `signer` holds under its own rules.

    `id` gives it the id of an environment that was lost with the database. Raises `ServiceError`.
    """
    name = validate_name(name, field="name", max_length=100)
    if signer.organisation_id not in (None, organisation.pk):
        raise invalid("signer", "belongs to another organisation")
    if retired_nodes().contains(signer):
        raise invalid("signer", "is retired")
    key = parse_id(id) if id else uuid4()
    if key is None or Environment.objects.filter(pk=key).exists():
        raise invalid("id", "must be a UUID that no environment has")
    with transaction.atomic():
        environment = Environment.objects.create(
            id=key, organisation=organisation, name=name, signer=signer, custodial=custodial
        )
        detail = {"name": name, "signer": signer.pk, "custodial": custodial}
        actor.record_change("wallet_environment.created", environment, detail)
    return environment


def add_issuer(*, actor: Actor, environment: Environment, issuer: Issuer) -> IssuerKey:
    """Accept tokens that this issuer key signs.

    The wallet signer's operator must configure the issuer separately (R32).
    """
    with transaction.atomic():
        key = IssuerKey.objects.create(
            environment=environment,
            issuer=issuer.name,
            algorithm=issuer.algorithm,
            public_key=issuer.public_key,
            audience=issuer.audience,
        )
        changes.note("issuer_key", _fingerprint(key), kinds.GRANTED)
        detail = {"issuer": issuer.name, "key": key.pk}
        actor.record_change("wallet_environment.issuer_added", environment, detail)
    return key


def remove_issuer(*, actor: Actor, key: IssuerKey) -> None:
    """Delete an issuer key, so that its tokens are rejected from now on."""
    with transaction.atomic():
        detail = {"issuer": key.issuer, "key": key.pk}
        key.delete()
        if not _find_issuer_keys(_fingerprint(key)):
            changes.note("issuer_key", _fingerprint(key))
        actor.record_change("wallet_environment.issuer_removed", key.environment, detail)


def remove_issuer_again(subject: str, value: str) -> IssuerKey | None:
    """Delete an issuer key that a restore of the database has brought back (`vaults.revocations`)."""
    keys = _find_issuer_keys(subject) if value != kinds.GRANTED else []
    IssuerKey.objects.filter(pk__in=[each.pk for each in keys]).delete()
    return next(iter(keys), None)


def _find_issuer_keys(fingerprint: str) -> list[IssuerKey]:
    return [each for each in IssuerKey.objects.all() if _fingerprint(each) == fingerprint]


def _fingerprint(key: IssuerKey) -> str:
    return kinds.fingerprint(str(key.environment_id), key.issuer, key.public_key, key.audience)


def parse_issuer(name: str, algorithm: str, public_key: str, audience: str = "") -> Issuer:
    """Validate an operator's input and return the issuer. Raises `ServiceError` 2006."""
    try:
        return Issuer(name, algorithm, public_key, audience)
    except TokenError as error:
        raise invalid("issuer", str(error)) from None
