"""The programs that bin/campaign kubernetes gets from conda-forge, and a wrapper for Helm."""

import json
import shutil
import subprocess
import tempfile
from functools import cache

import yaml

from bin._bootstrap import CACHE, ROOT, file_lock
from tests.services import ServiceError

COORDINATOR, SIGNER = ROOT / "docker/helm/quorate", ROOT / "docker/helm/quorate-signer"
PACKAGES = ("kubernetes-helm==4.2.0", "kubernetes-server==1.34.3", "etcd==3.4.16", "bubblewrap==0.11.1")


@cache
def program(name):
    """Return the path of a program in `PACKAGES`, which are installed into the cache on first use."""
    folder = CACHE / "kubernetes-tools"
    stamp = folder / "quorate.txt"
    with file_lock("kubernetes.lock"):
        if not stamp.exists() or stamp.read_text().split() != list(PACKAGES):
            if not shutil.which("micromamba"):
                raise ServiceError(
                    "bin/campaign kubernetes needs micromamba. Install it, and put it on PATH."
                )
            shutil.rmtree(folder, ignore_errors=True)
            options = ("--yes", "--quiet", "--prefix", folder, "--override-channels", "--channel=conda-forge")
            subprocess.run(
                ["micromamba", "create", *options, *PACKAGES], stdin=subprocess.DEVNULL, check=True
            )
            stamp.write_text("\n".join(PACKAGES))
    return str(folder / "bin" / name)


class HelmError(AssertionError):
    """A failure of Helm, with its error output."""


class Helm:
    """Helm with its own home `folder`. It can reach only the cluster in that folder's file `kubeconfig`."""

    def __init__(self, folder):
        self._folder = folder

    def run(self, *arguments, values=None, check=lambda: None):
        """Run Helm and return its output. `check` is called meanwhile, and may raise to end the wait."""
        # Nothing is inherited, because variables such as HELM_KUBEAPISERVER would select another cluster.
        environment = {"HOME": str(self._folder), "KUBECONFIG": str(self._folder / "kubeconfig")}
        with tempfile.NamedTemporaryFile("w", dir=self._folder, suffix=".json") as file:
            json.dump(values, file)
            file.flush()
            command = [program("helm"), *arguments, *(("--values", file.name) if values else ())]
            pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
            with subprocess.Popen(command, env=environment, text=True, **pipes) as process:
                try:
                    output, errors = _communicate(process, check)
                finally:
                    process.kill()
        # The API server reports a violation of the Pod Security level in a pod template as a warning.
        if process.returncode or "PodSecurity" in errors:
            raise HelmError(output + errors)
        return output

    def render(self, chart, values, release="test", namespace="default"):
        """Return the objects that the chart renders."""
        options = ("--namespace", namespace, "--kube-version", "1.34.3")
        text = self.run("template", release, chart, *options, values=values)
        return [document for document in yaml.safe_load_all(text) if document]


def _communicate(process, check):
    while True:
        try:
            return process.communicate(timeout=0.5)
        except subprocess.TimeoutExpired:
            check()
