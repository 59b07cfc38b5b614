"""Dynamic's unmodified wallet SDK in Chromium, on a page of another origin."""

from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Any

import pytest
from playwright.sync_api import Browser, Page

from bin._typescript import provide_packages
from signers.wallets.device import DeviceParams
from tests.live.sdk_runner import SCRIPTS
from tests.live.wallets.wallet_stack import Phone, WalletStack
from tests.services.browser import chromium

pytestmark = pytest.mark.timeout(600)

PAGE = SCRIPTS / "shop.html"
# The parts of Dynamic's generated client that the SDK needs. The whole client has two thousand files.
ENUMS = ("WaasChainEnum", "WaasPolicyConstraintCondition", "WaasPolicyRuleType")
_MODELS = "/@dynamic-labs/sdk-api-core/src/models"
NOBODY = "95b11417-f18f-457f-8804-68e361f9164f"


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with chromium() as opened:
        yield opened


class ShopHandler(SimpleHTTPRequestHandler):
    """The application's web server, which serves its page and the SDK from npm."""

    def translate_path(self, path: str) -> str:
        return str(PAGE) if path == "/" else super().translate_path(path)

    def do_GET(self) -> None:
        if self.path != "/enums.js":
            super().do_GET()
            return
        content = "\n".join(f'export * from "{_MODELS}/{name}.js";' for name in ENUMS).encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/javascript")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *arguments: Any) -> None:
        """Nobody reads it."""


@pytest.fixture
def shop(browser: Browser) -> Iterator[Page]:
    """The page with the SDK loaded. It is on loopback, because browsers let only such pages call loopback."""
    # The first call installs the packages, for which the browser would not wait.
    handler = partial(ShopHandler, directory=str(provide_packages(SCRIPTS)))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server, browser.new_context() as context:
        Thread(target=server.serve_forever, daemon=True).start()
        page = context.new_page()
        page.goto(f"http://127.0.0.1:{server.server_port}/")
        page.wait_for_function("window.ready")
        yield page
        server.shutdown()


def sdk_options(coordinator: WalletStack) -> dict[str, str]:
    return {
        "environmentId": coordinator.environment_id,
        "authToken": coordinator.token,
        "baseApiUrl": coordinator.url,
        "baseClientKeysharesRelayApiUrl": coordinator.url,
        "sdkVersion": "4.0.0",
    }


def call_sdk(page: Page, coordinator: WalletStack, method: str, *parameters: Any) -> Any:
    return page.evaluate("(given) => window.call(...given)", [sdk_options(coordinator), method, *parameters])


@pytest.mark.story
def test_the_browser_sdk_finds_the_wallets_of_its_user_and_can_read_error_responses(
    coordinator: WalletStack, shop: Page
) -> None:
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM")
    address = phone.sign(wallet_id).address
    found = call_sdk(shop, coordinator, "getWaasWalletByAddress", {"walletAddress": address})
    (known,) = found["verifiedCredentials"]
    assert (known["id"], known["chain"], known["walletName"]) == (wallet_id, "solana", "dynamicwaas")
    assert known in call_sdk(shop, coordinator, "getUser", NOBODY)["verifiedCredentials"]
    # The SDK sends more headers to the service that keeps backups, and these need its leave as well.
    backup = {"walletId": wallet_id, "encryptedKeyShares": ["sealed"], "passwordEncrypted": True}
    assert len(call_sdk(shop, coordinator, "storeEncryptedBackupByWallet", backup)["keyShareIds"]) == 1
    nothing = call_sdk(shop, coordinator, "getWaasWalletByAddress", {"walletAddress": "nobody"})
    assert (nothing["status"], nothing["code"]) == (404, "wallet_not_found")
    # A path that does not exist here.
    assert call_sdk(shop, coordinator, "getEnvironmentSettings")["status"] == 404


@pytest.mark.story
def test_the_browser_sdk_refreshes_a_wallet_and_keeps_its_address(
    coordinator: WalletStack, shop: Page
) -> None:
    phone = Phone(coordinator)
    wallet_id = phone.create("SVM")
    room = shop.evaluate("(given) => window.refresh(...given)", [sdk_options(coordinator), wallet_id])
    assert room["walletId"] == wallet_id
    phone.device.join(room["roomId"], DeviceParams())
    address, ended, share_set_id, kind, *_ = shop.evaluate("() => window.ended")
    assert (ended, share_set_id, kind) == (wallet_id, room["shareSetId"], "rootUser")
    phone.activate(room)
    assert phone.sign(wallet_id).address == address
