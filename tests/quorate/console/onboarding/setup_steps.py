"""Helpers that complete steps of the setup checklist, and read their states."""

import json
import re
from html import unescape

from django.contrib.auth.models import User

from quorate.accounts.models import Passkey
from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.console.browsing import read_page
from tss.models import NodeSetup
from vaults.models import Node
from wire.node_api.setup_report import trust_tag


def checklist(browser):
    """Return the state of each step by its title, as live.js receives them."""
    html = json.loads(read_page(browser, "setup_live"))["parts"]["checklists"]
    steps = re.findall(r'q-step-\w+">([^<]+)</span>\s*<div>\s*<strong><bdi>([^<]+)', html)
    return {unescape(title): state for state, title in steps}


def report(signer, trusted=(), *, notifications=False):
    node = Node.objects.get(pk=signer.node_id)
    tags = [trust_tag(node.pk, each) for each in trusted]
    fields = {"software": node.software, "trusted": tags, "notifications": notifications}
    NodeSetup.objects.update_or_create(node=node, defaults=fields)


def link_passkey(signer, username):
    device = Authenticator()
    signer.new_card("node", device)
    user, credential = User.objects.get(username=username), device.credential("phone").to_json()
    return Passkey.objects.create(user=user, credential_id=device.id.hex(), credential=credential)
