"""The steps of docs/operators/containers.md: a coordinator and signer nodes, each in its own namespace."""

import json
import secrets
from functools import partial

from tests.kubernetes.load_balancer import load_balancer, ready_endpoints
from tests.kubernetes.tools import COORDINATOR, SIGNER, Helm
from tests.kubernetes.values import IMAGE
from tests.live.setup.proxies import make_certificate
from tests.services.server import free_port

NAMESPACE = "quorate"


class Installation:
    """The Helm releases on `kubelet`. What must be stopped later is added to the ExitStack `stack`."""

    def __init__(self, stack, kubelet, folder):
        self._stack, self.kubelet, self.api = stack, kubelet, kubelet.api
        self._helm = Helm(self.api.folder)
        self.certificate, self._key = make_certificate(folder)
        self._values = {}
        self.endpoints = partial(ready_endpoints, self.api, NAMESPACE, "quorate-web")

    def install_coordinator(self, secret_settings):
        """Install the coordinator, and put a load balancer in front of it at `url`."""
        data = secret_settings | {
            name: secrets.token_hex(32) for name in ("SECRET_KEY", "RESPONSE_SIGNING_KEY", "METRICS_TOKEN")
        }
        self._create_namespace(NAMESPACE, data)
        values = {
            "image": IMAGE,
            "host": "localhost",
            "trustedProxies": ["127.0.0.1"],
            "secrets": {name: {} for name in data},
            "settings": {"PAGE_RATE": 0},
            "web": {"port": free_port()},
            "serviceMonitor": {"enabled": True},
        }
        self.upgrade(NAMESPACE, **values)
        port = self._stack.enter_context(load_balancer(self.endpoints, self.certificate, self._key))
        self.url = f"https://localhost:{port}"

    def install_node(self, name, **values):
        """Install a signer node with a new enrolment code, without waiting for it."""
        code = self.manage("create_enrolment_code", "--name", name)["code"]
        data = {
            "key": secrets.token_hex(32),
            "backup-password": secrets.token_urlsafe(24),
            "enrolment-code": code,
        }
        self._create_namespace(name, data)
        authority = {"ca.crt": self.certificate.read_text()}
        self.api.create(
            name, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "ca"}, "data": authority}
        )
        required = {"image": IMAGE, "coordinatorUrl": self.url, "secretName": name}
        self.upgrade(name, wait=False, caBundle={"configMap": "ca"}, **required, **values)

    def upgrade(self, release, *, wait=True, **changes):
        """Install or upgrade the release in the namespace of the same name, with some values changed."""
        values = self._values[release] = self._values.get(release, {}) | changes
        chart = COORDINATOR if release == NAMESPACE else SIGNER
        options = ("--install", "--namespace", release, *(("--wait", "--timeout=10m") if wait else ()))
        self._helm.run("upgrade", release, chart, *options, values=values, check=self.kubelet.check)

    def uninstall(self, release):
        self._helm.run("uninstall", release, "--namespace", release, "--wait", check=self.kubelet.check)

    def manage(self, *arguments):
        """Run a management command in a web pod, and return its JSON output."""
        return json.loads(self.ready_pod(NAMESPACE, "quorate-web").execute("quorate", "manage", *arguments))

    def signer(self, name, *arguments):
        """Run a command of the node `name` in its pod, and return the output."""
        return self.ready_pod(name).execute("quorate", "signer", *arguments)

    def ready_pod(self, namespace, prefix=""):
        """Wait for a ready pod, and return it."""

        def find():
            return next((pod for pod in self.kubelet.find(namespace, prefix) if pod.is_ready), None)

        return self.kubelet.wait_for(find, f"a ready pod in {namespace}")

    def _create_namespace(self, name, secret):
        self.api.create_restricted_namespace(name)
        self.api.create(
            name, {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": secret}
        )
