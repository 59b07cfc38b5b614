"""Accessibility checks for screen reader and keyboard users, run in the browser with axe-core and extra
rules.
"""

from importlib import resources
from pathlib import Path

from playwright.sync_api import Page

_AXE = resources.files("axe_playwright_python").joinpath("axe.min.js").read_text()
# Runs axe-core's rules for WCAG 2.2 AA and its best practices.
_RUN = """async (rules) => {
  const { violations } = await axe.run(document, {
    resultTypes: ["violations"],
    // It would fetch style sheets again, and put them into the page.
    preload: false,
    ...(rules.length ? { runOnly: { type: "rule", values: rules } } : {}),
  });
  return violations.flatMap(({ id, help, nodes }) =>
    nodes.slice(0, 3).map((node) => `${id}: ${help}: ${node.html.slice(0, 160)}`));
}"""
_SCRIPT = Path(__file__).with_suffix(".js").read_text()
_REACHED = """() => {
  const element = document.activeElement;
  if (!element || element === document.body) return null;
  const name = element.getAttribute("aria-label") || element.textContent || element.name || element.tagName;
  return name.trim().slice(0, 60);
}"""


def faults(page: Page, *rules: str) -> list[str]:
    """Return descriptions of the page's accessibility violations. `rules` restricts the axe-core rules."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(_AXE)
    return [*page.evaluate(_RUN, list(rules)), *page.evaluate(_SCRIPT)]


def tab_order(page: Page, limit: int = 200) -> list[str]:
    """Return the text or name of each element that the Tab key reaches from the top of the page, in order."""
    page.evaluate("document.activeElement?.blur(); window.scrollTo(0, 0)")
    reached: list[str] = []
    for _ in range(limit):
        page.keyboard.press("Tab")
        name = page.evaluate(_REACHED)
        if name is None:
            break
        reached.append(name)
    return reached
