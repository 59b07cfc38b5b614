"""What a new user sees: the output of the first run without options, and the overview behind its link."""

import re

import pytest

from quickstart.processes import ROOT
from tests.live.quickstart.demo_process import log_in, read_state_file, read_until, running_demo
from tests.quorate.dashboard.health_tiles import parse_health_tiles

pytestmark = [pytest.mark.long_story, pytest.mark.slow, pytest.mark.timeout(600)]

STEP = re.compile(r"\[ *[\d.]+s\] (.*)")


@pytest.fixture(scope="module")
def first_run(tmp_path_factory):
    """The state file and the output lines of a demo that keeps running."""
    state = tmp_path_factory.mktemp("quickstart") / "state"
    with running_demo(state, "--port", "0") as process:
        lines = [line.rstrip() for line in read_until(process, "Running until")]
        yield read_state_file(state), lines


def test_each_step_prints_one_line_and_the_ending_with_the_link_at_most_six(first_run):
    _, lines = first_run
    numbers = [number for number, line in enumerate(lines) if STEP.fullmatch(line)]
    steps, ending = lines[numbers[0] : numbers[-1] + 1], lines[numbers[-1] + 1 :]
    assert [re.match(r"\w+", STEP.fullmatch(line)[1])[0] for line in steps] == [
        *("Preparing", "Starting", "Enrolling", "Creating"),
        *("KeyGen", "KeyGenFromKeyGroup", "KeyGenFromKeyGroup", "Simulating", "Recovery", "Refresh"),
        *("Sign", "Sign", "Spending", "Restore", "Creating"),
    ]
    assert max(map(len, steps)) <= 120
    assert "DEMO POLICY" in steps[2]
    (link,) = [line for line in steps + ending if "http" in line]
    assert link in ending
    assert len(ending) <= 6


def test_the_tutorial_quotes_the_output(first_run):
    quoted = re.search(r"^```text\n(.*?)\n```$", (ROOT / "docs" / "tutorial.md").read_text(), re.M | re.S)[1]
    output = "\n".join(first_run[1])
    assert [line for line in quoted.splitlines() if "http" not in line and line not in output] == []


def test_the_printed_link_opens_an_overview_without_warnings(first_run):
    data, lines = first_run
    page = log_in(data, "\n".join(lines)).open(data["admin_url"], timeout=30).read().decode()
    tiles = parse_health_tiles(page)
    assert {title: text.split(" ", 3)[:3] for title, (colour, text) in tiles.items() if colour == "good"} == {
        "Waiting for you": ["0", "requests", "to"],
        "Ready to sign": ["1", "of", "1"],
        "Backed up": ["1", "of", "1"],
        "Backups tested": ["5", "of", "5"],
        "Nodes online": ["6", "of", "6"],
    }
    assert {colour for colour, _ in tiles.values()} == {"good", ""}
    assert "Failed in the last" not in page
