"""Uploaded kits are streamed, and need little memory whatever their size."""

import io
import tracemalloc

import pytest

from signers.backups import contents
from signers.cli.app import _NodeFolder
from signers.cli.context import CliContext
from signers.desktop.welcome import WelcomePage
from signers.web import backup_pages, uploads
from tests.signers.desktop.pages import BOUNDARY, Visitor, encode_upload, start_page
from tests.signers.web.page_client import holder
from tests.signers.world import VAULT

__all__ = ["holder"]
MULTIPART = "multipart/form-data; boundary=boundary"


def read(body):
    return uploads.parse_body(*uploads.read_body(io.BytesIO(body), len(body), BOUNDARY), BOUNDARY)


def test_only_the_file_is_spooled_wherever_a_chunk_ends(monkeypatch):
    monkeypatch.setattr(uploads, "_CHUNK_BYTES", 256)
    for size in range(600):
        file = (b"\r\n--boundar" * 60)[:size]
        form = read(encode_upload(file, token="t", password="p\xe4ss"))
        assert (uploads.uploaded_file(form).load(), form["token"], form["password"]) == (file, "t", "p\xe4ss")


def test_only_the_content_type_makes_a_body_multipart(holder):
    holder.get("/backup")
    body = encode_upload(b"no kit", token=holder.token, password="a long password")
    for kind, status in (("application/x-www-form-urlencoded", 403), (MULTIPART, 400)):
        response, _ = holder._call(
            "POST", "/backup/test", body, {"Origin": holder.origin, "Content-Type": kind}
        )
        assert response.status == status


def test_the_same_file_is_the_same_upload():
    assert len({uploads.uploaded_file(read(encode_upload(each))) for each in (b"a", b"a", b"b")}) == 2


@pytest.mark.core
def test_a_cut_file_and_large_fields_are_refused():
    for body in (encode_upload(b"a" * 99)[:-30], encode_upload(b"", password="p" * 9000), b"a" * 9000):
        with pytest.raises(ValueError, match=r"no end|too large"):
            read(body)


def test_the_server_takes_a_large_file_in_little_memory_and_only_on_the_upload_path(holder, monkeypatch):
    monkeypatch.setattr(uploads, "_MEMORY_BYTES", 1 << 20)
    holder.get("/backup")
    for path, size in (("/backup/confirm", 9000), ("/backup/test", uploads.MAX_KIT_BYTES + 9000)):
        response, text = holder.post(path, {"Content-Length": str(size)})
        assert (response.status, text) == (413, "The request is too large.")
    body = encode_upload(
        b"quorate-backup/1 " + bytes(65 << 20), token=holder.token, password="a long password"
    )
    tracemalloc.start()
    try:
        _, text = holder._call(
            "POST", "/backup/test", body, {"Origin": holder.origin, "Content-Type": MULTIPART}
        )
        assert tracemalloc.get_traced_memory()[1] < 16 << 20
    finally:
        tracemalloc.stop()
    assert "not a backup that this page can read" in text


def test_every_page_reads_a_kit_that_does_not_stay_in_memory(keyed, monkeypatch, tmp_path):
    monkeypatch.setattr(uploads, "_MEMORY_BYTES", 1 << 16)
    monkeypatch.setattr(contents, "PART_BYTES", 1)
    offline = Visitor(WelcomePage(pytest.fail, pytest.fail, None))
    for name in "ab":
        visitor = Visitor(start_page(keyed.nodes[name]))
        kit = visitor.download(password := visitor.confirm_password())
        assert len(kit) > uploads._MEMORY_BYTES
        assert "match their certificates" in visitor.upload("/backup/test", kit, password=password).text
        assert offline.upload("/recover", kit, password=password, offline="on").status == 303
    assert "key to import" in offline.post("/recover", vault=VAULT, addresses="1", customers="0").text
    assert "this page can read" in offline.upload("/recover", bytes(1 << 17)).text
    context = CliContext(tmp_path / "new laptop")
    context.sibling_path(".app").mkdir()
    welcome = Visitor(WelcomePage(pytest.fail, _NodeFolder(context, 0).restore, None))
    assert welcome.upload("/restore", kit, password=password, retired="on").status == 303
    monkeypatch.setattr(backup_pages, "MAX_KIT_BYTES", len(kit) // 2)
    assert "too large for this page" in visitor.post("/backup/download", password=password).text
