"""The real app keeps its network settings for the next start, and runs again after a crash."""

from contextlib import closing

import psutil
import pytest
import trustme

from quickstart.processes import python_command
from signers.workflow.node import open_store
from tests.signers.desktop.computer import Computer
from tests.signers.http_server import enrolment_handler, reply, server
from tests.waiting import wait_for

pytestmark = pytest.mark.story


def test_the_app_keeps_its_ca_and_restarts_after_a_crash_but_not_after_a_stop(tmp_path):
    authority, enrol = trustme.CA(), enrolment_handler({})
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    with_ca, signer = ["env", f"SSL_CERT_FILE={tmp_path / 'ca.pem'}"], python_command("-m", "signers")
    app = [*signer, "app", "--no-browser", "--port", "0"]

    def coordinator(call, body):
        (enrol if "enrol" in call.path else reply({}, 503))(call, body)

    with (
        server(coordinator, authority.issue_cert("127.0.0.1")) as (url, seen),
        closing(Computer(tmp_path / "home")) as laptop,
    ):
        log = laptop.state.with_suffix(".app") / "app.log"

        def wait_for_start(number):
            wait_for(
                lambda: log.exists() and log.read_text().count("event=started") == number, "a start", 120
            )
            seen.clear()
            wait_for(lambda: seen, "a call", 120)

        assert laptop.run([*with_ca, *signer, "join", url, "code"]).wait(120) == 0
        first = laptop.run([*with_ca, *app])
        wait_for_start(1)
        (standby,) = psutil.Process(first.pid).children()
        first.terminate()
        assert (first.wait(120), standby.is_running()) == (0, False)

        second = laptop.run(app)
        wait_for_start(2)
        second.kill()
        wait_for_start(3)
        assert "CERTIFICATE_VERIFY_FAILED" not in log.read_text()
        assert laptop.calls("browser") == []
    with closing(open_store(laptop.state)) as store:
        assert len(store.setting("machine")) == 64
