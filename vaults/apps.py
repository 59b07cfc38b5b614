from django.apps import AppConfig


class VaultsConfig(AppConfig):
    name = "vaults"

    def ready(self) -> None:
        from django.contrib.auth.models import User

        from foundation.audit import display_names
        from foundation.events import outbox
        from vaults import limits, models

        outbox.FIND_COVERED[:] = [limits.find_covered]
        display_names.MODELS |= {
            "api_key": models.ApiKey,
            "enrolment_code": models.EnrolmentCode,
            "group": models.Group,
            "member": models.Member,
            "node": models.Node,
            "organisation": models.Organisation,
            "project": models.Project,
            "read_token": models.ReadToken,
            "user": User,
            "vault": models.Vault,
        }
