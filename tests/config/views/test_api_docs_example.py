"""The example at the top of /docs/api runs as the page shows it."""

import re
import runpy
import sys
from html import unescape
from urllib.request import urlopen

import client
from tests.config.web_server import port  # noqa: F401
from tests.vaults.conftest import ACTOR
from vaults import services
from vaults.models import Vault


def test_the_example_lists_the_vaults(tenant, port, monkeypatch, tmp_path, capsys):  # noqa: F811
    vault = Vault.objects.get(pk=tenant.vault())
    with urlopen(f"http://127.0.0.1:{port}/docs/api", timeout=30) as response:
        page = response.read().decode()
    assert page.index('id="example"') < page.index('id="operations"')
    scopes = re.findall(r"scope <code>(.*?)</code>", page)
    key = services.generate_api_key(actor=ACTOR, organisation=tenant.organisation, name="x", scopes=scopes)
    monkeypatch.setenv(re.search(r"export (\w+)=", page)[1], key.secret)
    # `pip install ./client` gives the package this name.
    monkeypatch.setitem(sys.modules, "quorate_client", client)
    script = tmp_path / "example.py"
    script.write_text(unescape(re.search(r'<pre id="example">(.*?)</pre>', page, re.S)[1]))
    runpy.run_path(str(script))
    assert capsys.readouterr().out == f"{vault.name} {vault.pk}\n"
