"""The coordinator's systemd units: systemd accepts them, and they start the intended commands."""

from quorate.setup import systemd_units
from tests.services.systemd import check_units


def test_systemd_accepts_the_units(tmp_path):
    folder = tmp_path / "units"
    systemd_units.write_units(folder, tmp_path / "the 100% $HOME site.env", 8000)
    assert len(list(folder.iterdir())) == 6
    assert "backup make --daily" in (folder / "quorate-backup.service").read_text()
    assert "quorate-backup.timer" in (folder / "quorate.target").read_text()
    check_units(folder, tmp_path)


def test_the_command_and_port_can_be_read_back_from_a_written_unit(tmp_path, monkeypatch):
    odd = r'100% $HOME "it" \ here'
    monkeypatch.setattr("product.command_line", lambda process: ("/opt/quorate", odd, process))
    systemd_units.write_units(tmp_path, tmp_path / "site.env", 8123)
    written = r'ExecStart=/opt/quorate "100%% $$HOME \"it\" \\ here" web --port 8123'
    assert written in (tmp_path / "quorate-web.service").read_text().splitlines()
    assert systemd_units.read_exec_start(tmp_path, "web") == ["/opt/quorate", odd, "web", "--port", "8123"]
    assert systemd_units.find_configured_port(tmp_path) == 8123
