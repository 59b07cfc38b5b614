"""The console's forms start bulk changes, and its pages lead from each request to the next."""

from quorate.dashboard.models import BulkChange
from tests.quorate.console.browsing import words
from tests.quorate.console.conftest import browser_of, recently_logged_in
from tests.quorate.console.forms.html_forms import fill_in
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from vaults import services
from vaults.models import Vault
from vaults.policies import current_policy


def url_of(company, end=""):
    return f"/admin/desk/in/{company.site.organisation.pk}/bulk/{end}"


def test_the_forms_create_vaults_and_change_their_policies_and_holders(company, ada):
    main, signing = company.main["tss_node_ids"], company.join("S1", "S2")["tss_node_ids"]
    values = {
        "names": "<b>A</b>\r\n\r\n B ",
        "labels": "unit",
        "main": main,
        "signing": signing,
        "erase_grace": 2,
    }
    old_login = fill_in(browser_of("ada"), url_of(company, "vaults/"), **values).send()
    assert "requires a login within" in words(old_login, 400)
    page = fill_in(ada, url_of(company, "vaults/"), **values).send().url
    company.finish()
    assert "4 of 4 succeeded" in words(ada.get(page))
    assert "&lt;b&gt;A" in ada.get(page).text

    rules = {"vault_labels": "unit", "request_lifetime": 5, "requester_votes": "false"}
    fill_in(ada, url_of(company, "change/?type=PolicyChange"), **rules).send()
    company.finish()
    policy = current_policy(Vault.objects.get(name="B"))
    assert (policy.erase_grace, policy.request_lifetime, policy.requester_votes) == (
        7_200_000,
        18_000_000,
        False,
    )

    url, (new,) = url_of(company, "change/?type=Reshare"), company.join("N")["tss_node_ids"]
    assert "Choose both" in words(fill_in(ada, url, vault_labels="unit", old_node=main[0]).send(), 400)
    fill_in(ada, url, vault_labels="unit", old_node=main[0], new_node=new).send()
    company.finish()
    assert Vault.objects.filter(groups__holders__node=new).count() == 2


def test_a_form_is_refused_if_its_label_has_got_another_vault(company, ada):
    company.create_vaults("A")
    form = fill_in(ada, url_of(company, "change/"), vault_labels="unit")
    services.set_labels(actor=SYSTEM, vault=company.site.vault, labels=["unit"])
    assert "This page has changed" in words(form.send(), 400)


def test_a_request_leads_to_the_next_one_that_the_viewer_sees(company, ada):
    company.start("CreateVaults", names=["A", "B", "C"], main=company.main)
    company.work()
    a, b, c = company.open_requests()
    member = create_member(company.site, "lim", "admin")
    services.limit_member(actor=SYSTEM, member=member, vault_ids=[str(a.vault_id), str(c.vault_id)])
    for url in ("/admin/request/{}/", "/admin/tss/tssrequest/{}/change/"):
        for browser, following, count in ((ada, b, 3), (recently_logged_in("lim"), c, 2)):
            page = browser.get(url.format(a.pk))
            assert f"request 1 of {count} in the bulk change Create vaults" in words(page)
            assert f'href="{url.format(following.pk)}" rel="next"' in page.text


def test_only_a_member_who_may_request_can_cancel(company, ada, ann):
    company.start("CreateVaults", names=["A"], main=company.main)
    page = f"/admin/desk/bulk/{BulkChange.objects.get().pk}/"
    assert "Cancel" not in words(ann.get(page))
    assert ann.post(page).status_code == 403
    assert "The bulk change was cancelled" in words(fill_in(ada, page, "Cancel").send(follow=True))
