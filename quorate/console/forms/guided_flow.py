"""The frame of a guided flow: its steps, its explanation, and the obstacle that may replace its form."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from django import forms
from django.http import HttpResponse

from quorate.console.actions import ActionLink
from quorate.console.forms.base import MemberContext
from quorate.console.requests.request_actions import preview_or_submit
from quorate.console.requests.request_progress import Step, number_steps, work_steps
from tss.models import TssRequest

BACK_UP = "Every holder who receives a share makes a new backup."
ERASE_OLD_SHARES = (
    "The nodes erase the old shares after the vault's grace period at the earliest. The holders destroy the "
    "old backups when all new shares are backed up."
)


@dataclass(frozen=True)
class Obstacle:
    """The reason why a request or a choice cannot succeed, with links to the pages that remove the reason."""

    text: str
    links: tuple[ActionLink, ...] = ()


@dataclass(frozen=True)
class Guide:
    """The explanation of a flow: what will happen, who must approve, and what comes next after success."""

    request_type: str
    happens: str
    approvers: str
    afterwards: tuple[str, ...]

    @property
    def form_steps(self) -> list[Step]:
        return number_steps(("Prepare", "Review", *work_steps(self.request_type)), current=0)

    @property
    def review_steps(self) -> list[Step]:
        return number_steps(("Prepare", "Review", *work_steps(self.request_type)), current=1)


def run_flow(
    ctx: MemberContext,
    form: forms.Form,
    create: Callable[[dict[str, Any]], TssRequest],
    *,
    guide: Guide,
    obstacle: Obstacle | None,
    left_out: Sequence[Obstacle] = (),
    **context: Any,
) -> HttpResponse:
    """Handle a form like `preview_or_submit`, inside the frame of a guided flow.

    An `obstacle` is shown instead of the form. `left_out` explains the choices that the form does not offer.
    """
    if obstacle is not None:
        return render_obstacle(ctx, obstacle, guide=guide, **context)
    templates = ("flow", "flow_preview")
    return preview_or_submit(
        ctx, form, create, templates=templates, guide=guide, left_out=left_out, **context
    )


def render_obstacle(ctx: MemberContext, obstacle: Obstacle, **context: Any) -> HttpResponse:
    """Render the page that replaces a form which cannot succeed. A submission is refused with status 400."""
    return ctx.render("flow", status=200 if ctx.post_data is None else 400, obstacle=obstacle, **context)
