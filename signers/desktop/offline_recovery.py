"""The page that combines recovery kits on an offline computer without a node, with the recovery script.

Passwords and keys stay in this process's memory. So do the kits, unless they are very large.
"""

from collections.abc import Mapping

from signers.errors import NodeError
from signers.web.rendering import PageRenderer, PageResponse
from signers.web.uploads import Upload, uploaded_file
from verifier import quorate_recover as recover

# The page is for people. The script has no such limits.
_LIMITS = {"addresses": 100, "customers": 10_000}
_LAST_INDEX = recover.FIRST_CUSTOMER_INDEX + _LIMITS["customers"]


class OfflineRecovery:
    """The kits that the holders have opened so far."""

    def __init__(self) -> None:
        self._kits: list[recover.BackupFile] = []
        self._uploads: list[Upload] = []

    @property
    def has_kits(self) -> bool:
        return bool(self._kits)

    def respond(self, renderer: PageRenderer, form: Mapping[str, str] | None) -> PageResponse:
        """Add a kit or show keys, as the form asks. Without a form, the page has no secret."""
        error, sections = "", []
        try:
            if form and "vault" in form:
                sections = self._reveal(form)
            elif form:
                self._add(form)
                return renderer.redirect("/recover")
        except recover.Fault as fault:
            error = str(fault)
        except NodeError as refusal:
            error = refusal.message
        return renderer.render(
            "desktop/recover.html",
            400 if error else 200,
            error=error,
            kits=len(self._kits),
            unused=[str(each) for each in recover.check_files(self._kits)[1]] if self._kits else [],
            vaults=_describe_vaults(self._kits),
            sections=[(heading, list(texts.items())) for heading, texts in sections],
        )

    def _add(self, form: Mapping[str, str]) -> None:
        recover.require(self.has_kits or "offline" in form, "This computer", "confirm that it is offline")
        upload = uploaded_file(form)
        kit = recover.BackupFile(upload.load(), f"Kit {len(self._kits) + 1}")
        recover.require(any(kit.shares()), kit.name, "contains no key shares")
        kit.unlock(form.get("password", ""))
        kit.authenticate_other_parts()
        if upload not in self._uploads:
            _describe_vaults([*self._kits, kit])  # This refuses shares that do not give the certified key.
            self._kits.append(kit)
            self._uploads.append(upload)  # This also keeps the file open.

    def _reveal(self, form: Mapping[str, str]) -> list[recover.Section]:
        quorums = {
            each.share.vault_id: each for each, _ in recover.best_share_sets(self._kits) if not each.missing
        }
        recover.require(form["vault"] in quorums, "The vault", "needs more kits")
        keys = recover.recover_keys(quorums[form["vault"]])
        if "find" in form:
            if found := recover.find_address_key(keys, form["find"].strip(), _LAST_INDEX):
                return [found]
            raise recover.Fault("The address", f"not found up to index {_LAST_INDEX:,}; the script can go on")
        for name, limit in _LIMITS.items():
            is_valid = form.get(name, "") in map(str, range(limit + 1))
            recover.require(is_valid, f"The number of {name}", f"must be between 0 and {limit:,}")
        listed = recover.list_address_keys(keys, int(form["addresses"]), int(form["customers"]))
        imports = (
            each for private in (False, True) for each in recover.list_core_imports(keys, private=private)
        )
        return [*listed, *imports, *((f"Root key, {key.curve}", key.texts()) for key in keys)]


def _describe_vaults(kits: list[recover.BackupFile]) -> list[dict[str, object]]:
    vaults: list[dict[str, object]] = []
    for quorum, _ in recover.best_share_sets(kits):
        addresses = recover.list_first_addresses([] if quorum.missing else recover.recover_keys(quorum))
        vaults.append({**vars(quorum.share), "missing": quorum.missing, "addresses": list(addresses.items())})
    return vaults
