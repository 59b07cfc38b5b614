"""What a holder does on the desktop app's pages in a real browser."""

from playwright.sync_api import expect


def see(at, text):
    expect(at.page.get_by_text(text).first).to_be_visible()
    at.page.wait_for_load_state()


def press(at, name):
    at.page.get_by_role("button", name=name).click()


def join(at, link):
    at.page.get_by_label("Invitation link").fill(link)
    press(at, "Join")
