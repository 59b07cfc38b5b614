"""A script that works on the demo coordinator's database for the tour's user, and prints the result.

`enrol ORGANISATION` creates the user, and prints enrolment codes for the tour's nodes as JSON. `log-in`
starts a session of the web console, and prints its cookie. The coordinator thus needs no login for demos.
"""

import json
import sys
from importlib import import_module

import django
from django.conf import settings
from django.contrib.auth import get_user_model
from django.http import HttpRequest

from quickstart.site_setup import CODE_LIFETIME_S
from quickstart.tour.nodes import EVALUATOR, LOST


def _enrol(organisation_id: str) -> str:
    # Models can be imported only after django.setup().
    from vaults import services
    from vaults.actors import Actor
    from vaults.models import Member, Organisation

    actor, organisation = Actor.system("quickstart"), Organisation.objects.get(pk=organisation_id)
    member = Member.objects.filter(organisation=organisation, user__username=EVALUATOR).first()
    if member is None:
        member = services.create_admin(
            actor=actor, organisation=organisation, username=EVALUATOR, name=EVALUATOR
        ).member
    codes = {
        name: services.create_enrolment_code(
            actor=actor, organisation=organisation, name=name, owner=owner, lifetime_s=CODE_LIFETIME_S
        )
        for name, owner in ((EVALUATOR, member), (LOST, None))
    }
    return json.dumps(codes)


def _log_in() -> str:
    from quorate.accounts.sessions import start_session

    request = HttpRequest()
    request.session = import_module(settings.SESSION_ENGINE).SessionStore()
    start_session(request, get_user_model().objects.get(username=EVALUATOR))
    request.session.save()
    # With SameSite=Strict, the links from the tour on 127.0.0.1 to the console on localhost would lack it.
    return f"{settings.SESSION_COOKIE_NAME}={request.session.session_key}; HttpOnly; SameSite=Lax; Path=/"


if __name__ == "__main__":
    django.setup()
    print(_enrol(sys.argv[2]) if sys.argv[1] == "enrol" else _log_in())
