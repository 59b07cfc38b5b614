"""The page with the viewer's onboarding checklist, and its live updates."""

from django.http import HttpRequest, JsonResponse

from quorate.console.onboarding.user_checklist import checklist_context
from quorate.console.permissions import Viewer
from quorate.console.views import TemplateAndContext, live_update_response


def setup(request: HttpRequest, viewer: Viewer) -> TemplateAndContext:
    """Show the checklist, also when it has no open step."""
    return "console/setup.html", {"title": "Setup checklist", **checklist_context(viewer)}


def setup_live(request: HttpRequest, viewer: Viewer) -> JsonResponse:
    """Return the current HTML of the checklist, for live.js."""
    context = checklist_context(viewer)
    count = context["open_steps"]
    return live_update_response(
        request, "open" if count else "done", f"Setup steps to do: {count}", context, ("checklists",)
    )
