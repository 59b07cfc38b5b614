"""Tests of the manual against the code: links, names, codes, limits and rules that a program can compare."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from config.settings.base import QUORATE
from product import VERSION
from quorate.payments.lifecycle import TRANSITIONS
from signers.store.engine.schema import STEPS
from tests.campaigns.releases import RELEASES
from tss.responses import COMPATIBLE_STATUS
from wire.node_api import node_api_limits

ROOT = Path(__file__).resolve().parent.parent
DOCS = ROOT / "docs"
PAGES = [*sorted(ROOT.glob("*.md")), ROOT / "benchmarks" / "README.md", *sorted(DOCS.rglob("*.md"))]
PROTOCOL, TRUST_RULES = (
    (DOCS / f"{name}.md").read_text() for name in ("specification/protocol", "specification/trust-rules")
)
PRODUCT = ("chains", "foundation", "mpc", "quorate", "signers", "tss", "vaults", "wire")
# Errors whose codes travel between nodes, coordinator and relay, and the modules that raise them.
_REFUSALS = (
    r"(?:RefusalError|SessionAbort|PasskeyError|ItemRefused|EnvelopeError"
    r"|\w*(?:Fault|Participant|Coordinator))"
)
_RAISED = re.compile(_REFUSALS + r'\(\s*(?:[\w.]+,\s*)?"([a-z_]+)"')
_SPEAK = (
    "mpc",
    "signers/checks",
    "signers/coordinator",
    "signers/store",
    "signers/workflow",
    "tss",
    "wire",
    "chains",
)


def sources(*folders: str) -> Iterator[tuple[Path, str]]:
    for folder in folders:
        pattern = folder if folder.endswith(".py") else f"{folder}/**/*.py"
        for path in ROOT.glob(pattern):
            yield path, path.read_text()


def anchors(text: str) -> set[str]:
    """Return the anchors that GitHub gives to headings, and the explicit anchors."""
    headings = re.findall(r"^#+ (.+)$", re.sub(r"^```.*?^```", "", text, flags=re.M | re.S), re.M)
    plain = (re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", heading).lower() for heading in headings)
    explicit = set(re.findall(r'<a id="([\w-]+)">', text))
    return {re.sub(r"[^\w\- ]", "", heading).replace(" ", "-") for heading in plain} | explicit


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_every_relative_link_points_to_an_existing_file_and_anchor(page: Path) -> None:
    wrong = []
    text = page.read_text()
    for link in re.findall(r"\]\(([^)\s]+)\)", text) + re.findall(r"^\[\w+\]: (\S+)$", text, re.M):
        name, _, anchor = link.partition("#")
        if "://" in link:
            continue
        target = (page.parent / name).resolve() if name else page
        if not target.exists() or (anchor and anchor not in anchors(target.read_text())):
            wrong.append(link)
    assert not wrong


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_every_file_path_in_the_manual_exists(page: Path) -> None:
    named = set(re.findall(r"`([\w./-]+/[\w.-]+\.(?:py|md|json|toml|in|yml))`", page.read_text()))
    # The files in var/ are those that a reader or a command creates.
    folders = {path.name for path in ROOT.iterdir()} - {"var"}
    assert not [name for name in named if name.split("/")[0] in folders and not (ROOT / name).exists()]


@pytest.mark.core
def test_the_index_and_the_navigation_both_list_every_page() -> None:
    navigation = set(re.findall(r"^ +- (?:.+: )?(\S+\.md)$", (ROOT / "mkdocs.yml").read_text(), re.M))
    index = set(re.findall(r"\]\(([^)#]+\.md)\)", (DOCS / "index.md").read_text()))
    moved = set(re.findall(r"^  /(\S+\.md)$", (ROOT / "mkdocs.yml").read_text(), re.M))
    assert navigation | moved == {page.relative_to(DOCS).as_posix() for page in DOCS.rglob("*.md")}
    assert index == navigation - {"index.md"}


def test_the_protocol_docs_list_every_error_code_and_domain_tag() -> None:
    codes = {code: path.name for path, text in sources(*_SPEAK) for code in _RAISED.findall(text)}
    assert len(codes) > 150
    assert not {code: name for code, name in codes.items() if f"`{code}`" not in PROTOCOL}
    tags = {
        tag
        for _, text in sources("mpc", "chains", "wire")
        for tag in re.findall(r'"(quorate/[\w/-]+)"', text)
    }
    assert not {tag for tag in tags if tag not in PROTOCOL}


@pytest.mark.core
def test_every_alert_links_to_its_own_section_of_the_manual() -> None:
    groups = yaml.safe_load((ROOT / "quorate/setup/monitoring/alerts.yml").read_text())["groups"]
    links = {rule["alert"]: rule["annotations"]["runbook_url"] for each in groups for rule in each["rules"]}
    page = "docs/operators/alerts.md"
    sections = re.findall(r"^### (\w+)$", (ROOT / page).read_text(), re.M)
    assert links == {name: f"{page}#{name.lower()}" for name in sections}


@pytest.mark.core
def test_the_diagram_of_transfer_states_shows_every_transition() -> None:
    arrows = re.findall(r"^ +(\w+) --> (.+)$", (DOCS / "api/transfers.md").read_text(), re.M)
    assert {state: set(targets.split(" & ")) for state, targets in arrows} == TRANSITIONS


@pytest.mark.core
@pytest.mark.parametrize("version", RELEASES)
def test_the_changelog_begins_each_release_with_its_commit(version: str) -> None:
    assert f"## {version}\n\nCommit `{RELEASES[version][:7]}" in (ROOT / "CHANGELOG.md").read_text()


@pytest.mark.core
def test_each_entry_of_the_changelog_has_at_most_two_lines() -> None:
    text = (ROOT / "CHANGELOG.md").read_text()
    # An entry ends at an empty line, or where the next entry begins, which may be a nested one.
    entries = [each.splitlines() for each in re.findall(r"^ *\* .+(?:\n(?! *\* ).+)*", text, re.M)]
    assert entries
    too_long = [lines[0] for lines in entries if len(lines) > 2 or max(map(len, lines)) > 120]
    assert not too_long, "split these entries, or move their details to the upgrade guide"


@pytest.mark.core
def test_the_table_of_statuses_has_every_state_of_a_request() -> None:
    rows = re.findall(r"^\| `([A-Z]\w+)` \| (.+?) \|", (DOCS / "api/key-requests.md").read_text(), re.M)
    assert {
        state: status for status, states in rows for state in re.findall(r"\w+", states)
    } == COMPATIBLE_STATUS


@pytest.mark.core
def test_the_readme_explains_every_top_level_package() -> None:
    named = set(re.findall(r"`(\w+)/`", (ROOT / "README.md").read_text()))
    assert {path.parent.name for path in ROOT.glob("*/__init__.py")} <= named


@pytest.mark.core
def test_the_protocol_docs_state_the_actual_limits_of_a_sync_request() -> None:
    shown = dict(re.findall(r"^\| `(\w+)` \| (\d+) \|", PROTOCOL, re.M))
    sizes = {
        **node_api_limits.MAX_SYNC_ITEMS,
        "wait_ms": node_api_limits.MAX_WAIT_MS,
        "known": node_api_limits.MAX_KNOWN_REQUESTS,
        "passkeys": node_api_limits.MAX_KNOWN_REQUESTS,
        "sessions": node_api_limits.MAX_CEREMONIES,
        "epochs": node_api_limits.MAX_EPOCHS,
        "audit": node_api_limits.MAX_WITNESS_STATEMENTS,
        "backups": node_api_limits.MAX_BACKED_UP,
    }
    assert shown == {name: str(limit) for name, limit in sizes.items()}


@pytest.mark.core
def test_the_settings_page_lists_every_setting_and_the_default_of_every_limit() -> None:
    page = (DOCS / "reference/settings.md").read_text()
    production = (ROOT / "config" / "settings" / "production.py").read_text()
    read = set(re.findall(r'\b[a-z_]+\(\s*"([A-Z][A-Z_]+)"', production))
    assert len(read) > 15
    assert not {name for name in read if f"`{name}`" not in page}
    shown = {}
    for names, values in re.findall(r"^\| ((?:`[A-Z_]+`(?:, )?)+) \| ([\d, ]+) \|", page, re.M):
        shown |= dict(zip(re.findall(r"\w+", names), values.split(", "), strict=True))
    limits = {name: value for name, value in QUORATE.items() if value and type(value) in (int, tuple)}
    assert shown == {name: re.sub(r"[() ]", "", str(value)) for name, value in limits.items()}


@pytest.mark.core
def test_the_settings_page_has_every_environment_variable():
    # The production settings read every limit and token from the variable of the same name.
    names = {name for name, value in QUORATE.items() if type(value) is int or name.endswith("_TOKEN")}
    for path in (ROOT / "config" / "settings").glob("[a-z]*.py"):
        names.update(re.findall(r"""\b[a-z_]+\(\s*["']([A-Z][A-Z_]+)["']""", path.read_text()))
    for package in ("config", "foundation", "quickstart", "quorate", "signers", "tss", "vaults"):
        for path in (ROOT / package).rglob("*.py"):
            names.update(
                re.findall(r'(?:environ(?:\.get\(|\[)\s*|envvar=)"([A-Z][A-Z_]+)"', path.read_text())
            )
    # Quorate sets PYTHONPATH for the demo's processes. It is not a setting, nor is what builds set.
    names -= {"PYTHONPATH", "QUORATE_DISTRIBUTION"}
    assert len(names) > 70
    page = (DOCS / "reference/settings.md").read_text()
    first_cells = " ".join(re.findall(r"^\| (.+?) \|", page, re.M))
    assert names - set(re.findall(r"`(\w+)`", first_cells)) == set()


@pytest.mark.core
@pytest.mark.parametrize("heading", ["Upgrade the coordinator", "Upgrade a signer node"])
def test_the_upgrade_guide_stops_a_program_before_it_replaces_its_files(heading: str) -> None:
    """A running process imports some modules late, and would then get those of the other version."""
    section = (
        (DOCS / "operators/upgrading.md").read_text().partition(f"## {heading}\n")[2].partition("\n#")[0]
    )
    first_words = re.findall(r"^\d\. (\w+)", section, re.M)
    assert first_words.index("Stop") < first_words.index("Install")
    assert section.find("systemctl stop") <= section.find("git checkout")


@pytest.mark.core
def test_the_previous_release_can_open_a_nodes_store_as_the_rollback_guide_says() -> None:
    assert all(step.only_adds for step in STEPS)


def test_every_security_rule_is_documented_and_cited_in_the_files_that_it_lists() -> None:
    rules = dict(re.findall(r"^\* \*\*(R\d+)\*\* (.*?)(?=^\* \*\*R|^#|\Z)", TRUST_RULES, re.M | re.S))
    cited = {rule for _, text in sources(*PRODUCT, "tests") for rule in re.findall(r"\bR\d+\b", text)}
    assert cited <= set(rules) == {f"R{number}" for number in range(1, 44)}
    # The stand-alone verifier knows nothing of the project's rules.
    files = [
        (rule, name)
        for rule, said in rules.items()
        for name in re.findall(r"`([\w/]+\.py)`", said)
        if not name.startswith("verifier/")
    ]
    silent = [
        each
        for each in files
        if not re.search(rf"\b{each[0]}\b|_{each[0]}_", (ROOT / each[1]).read_text(), re.I)
    ]
    assert not silent


MAY_NAME_OLD_RELEASES = ("specification/", "development/", "operators/upgrading.md")
# swtpm is another product.
VERSIONS_AS_VALUES = r"swtpm [\d.]+"
SAFETY_STEPS = {
    "operators/upgrading.md": [
        "Run `quorate manage upgrade finish`",
        "`quorate manage restored enter`",
        "(#switching-an-unproved-vault)",
        "Compare `changes list` among the holders",
        "write `version = 7`",
        "`version = 2`",
        "the upgrade steps of each later release",
    ],
    "../CHANGELOG.md": [
        "read the policy",
        "set up the second store",
        "move their funds to new wallets",
        "may have been paid twice",
        "credit deposits by [`creditable`]",
        "Remove empty filters",
        "needs a new `external_id`",
        "as 64-bit integers",
        "negative unexplained balance",
        "the new `quorate_verify.py`",
        "If your settings replace `TEMPLATES`",
        "Check the token transfers that ended under 0.3.0",
        "check whether customers got the same deposit address",
    ],
}


def read_unwrapped(page):
    return " ".join(page.read_text().split())


@pytest.mark.core
def test_the_pages_for_users_name_no_old_release():
    minors = "|".join(re.escape(version.rpartition(".")[0]) for version in RELEASES)
    old = (
        rf"(?<![\d.])(?:{minors})\.\d+\b|[Rr]elease (?:{minors})\b"
        rf"|(?:before|older than) (?:release )?{re.escape(VERSION)}"
    )
    found = [
        (page.name, mention)
        for page in DOCS.rglob("*.md")
        if not page.relative_to(DOCS).as_posix().startswith(MAY_NAME_OLD_RELEASES)
        for mention in re.findall(old, re.sub(VERSIONS_AS_VALUES, "", read_unwrapped(page)))
    ]
    assert not found, "move these facts to the upgrade guide"


@pytest.mark.core
@pytest.mark.parametrize("page", SAFETY_STEPS)
def test_the_upgrade_guide_has_every_safety_step(page):
    text = read_unwrapped(DOCS / page)
    assert [step for step in SAFETY_STEPS[page] if step not in text] == []
