"""The checklists and steps that parts/checklists.html displays."""

from dataclasses import dataclass
from enum import StrEnum

from quorate.console.actions import ActionLink
from quorate.status.node_setup import node_page_url


class StepState(StrEnum):
    """The state of a step, as the page displays it. A step that is `LATER` waits for another step."""

    DONE = "Done"
    OPEN = "To do"
    LATER = "Later"
    UNKNOWN = "Unknown"


@dataclass(frozen=True)
class OnboardingStep:
    """One item of a checklist. `detail` explains it, and `acts` lead to the place where it is done."""

    title: str
    state: StepState
    detail: str = ""
    acts: tuple[ActionLink, ...] = ()

    @property
    def is_open(self) -> bool:
        return self.state == StepState.OPEN


@dataclass(frozen=True)
class Checklist:
    """The steps for one node, for a new vault, or for the organisation."""

    title: str
    steps: tuple[OnboardingStep, ...]

    @property
    def done(self) -> int:
        return sum(step.state == StepState.DONE for step in self.steps)

    @property
    def needs_node_machine(self) -> bool:
        """Return whether a step links to the node's own page."""
        return any(act.url.startswith(node_page_url("/")) for step in self.steps for act in step.acts)
