"""The installation guide under systemd. Each docstring is the line that the campaign prints for the step."""

import re

from tests.campaigns.booted_machine.case import Case, field
from tests.campaigns.booted_machine.manual import INSTALL, SERVER, URL, block, command

HOLDERS = ("alice", "bob", "carol")
_HOMES = {"alice": "/home/alice", "bob": "/var/lib/quorate-node", "carol": "/home/carol"}
_WALLET_STATE = "/var/lib/wallets/.quorate/node"
_STORE_IS_OK = "journalctl --boot --unit quorate-wallets | grep 'event=second_store status=ok'"


class SystemdCase(Case):
    url, masked = URL, ("docker.service", "docker.socket", "containerd.service")

    def steps(self):
        return (
            *(self.boot, self.set_up, self.serve_https, self.join_alice, self.join_bob, self.join_carol),
            *(self.pin, self.generate_key, self.start_wallet_signer, self.repeat_setup, self.change_unit),
            *(
                self.back_up,
                self.check_units,
                self.cut_power,
                self.become_ready,
                self.resume_nodes,
                self.sign,
            ),
            self.check_units,
        )

    def drives(self):
        if not (second := self.guest.folder / "second-disk").exists():
            with second.open("wb") as disk:
                disk.truncate(64 << 20)
        return [second]

    def _as_holder(self, name, line, typed=""):
        if name == "bob":
            return self.run(f"printf '{typed}' | sudo -Hu quorate-node {line}")
        return self.run(f"printf '{typed}' | {line}", user=name)

    def _setup(self):
        """Run setup, and return its output and the services that it gave a new process."""
        names = ("web", "worker", "beat")
        show = f"systemctl show --value --property MainPID quorate-{{{','.join(names)}}}"
        before = self.run(show).split()
        output = self.run(f"{command(INSTALL, 'quorate setup')} --holders {','.join(HOLDERS)}")
        assert "running and enabled at boot" in output, output
        after = self.run(show).split()
        return output, [name for name, old, new in zip(names, before, after, strict=True) if old != new]

    def set_up(self):
        """`quorate setup` starts the coordinator's units."""
        output, started = self._setup()
        self.facts |= dict(re.findall(r"^(\w+): +quorate-signer join \S+ (\S+)", output, re.M))
        self.facts["api_secret"] = self.preparation.facts["api_secret"]
        assert "waiting for the coordinator" in output, output
        return ", ".join(started)

    def serve_https(self):
        """Caddy serves the login page."""
        authority = "/var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt"
        self.run(f"cat {authority} >>/etc/ssl/certs/ca-certificates.crt")
        assert 'type="password"' in self.run(f"curl --silent --show-error --fail --location {URL}")

    def _join(self, name):
        return command(INSTALL, "quorate-signer join").replace("CODE", self.facts[name])

    def join_alice(self):
        """alice's node joins with user units."""
        self.run(self._join("alice"), user="alice")

    def join_bob(self):
        """bob's node joins with system units."""
        for line in block(SERVER, "useradd"):
            if "bin/install" not in line:
                self.run(line.replace("CODE", self.facts["bob"]))

    def join_carol(self):
        """carol's node joins with user units, without polkit."""
        self.run("systemctl mask --now polkit")
        # alice's page already has the port, so this node gets no page.
        self.run(self._join("carol").removesuffix(" --start"), user="carol")
        self.run("! loginctl enable-linger", user="carol")
        self.run("loginctl enable-linger carol")
        self.run("quorate-signer unit --start", user="carol")

    def pin(self):
        """The holders pin each other."""
        for name in HOLDERS:
            self._as_holder(name, command(INSTALL, "quorate-signer pin"), r"y\ny\ntelephone\n")

    def generate_key(self):
        """The holders approve a KeyGen, 2 of 3, and it succeeds."""
        output = self.run(command(INSTALL, "create_key"))
        for name in HOLDERS:
            self._as_holder(name, command(INSTALL, "quorate-signer approve"), r"y\n")
        return self.wait_for_key(output)

    def start_wallet_signer(self):
        """The wallet signer runs as a system unit, and writes to its second store on another disk."""
        code = field("code", self.run("quorate manage create_enrolment_code --name wallets"))
        self.run("""
            useradd --create-home --home-dir /var/lib/wallets wallets
            echo '/dev/vdb /mnt/second ext4 defaults 0 2' >>/etc/fstab
            mkfs.ext4 -qF /dev/vdb; mkdir /mnt/second; mount /mnt/second; chown wallets /mnt/second
        """)
        script = f"""umask 077
            quorate-signer join {URL} {code}
            head -c 24 /dev/urandom | base64 >password
            quorate-signer wallet-store init /mnt/second/wallets --backup-password-file password >printed
            (echo 'version = 2'; grep ^second_store printed) >{_WALLET_STATE}/wallets.toml
        """
        self.run(script, user="wallets")
        self.run(
            f"quorate-signer --state {_WALLET_STATE} unit --wallet-signer --start --name quorate-wallets"
        )
        self.guest.wait_for(_STORE_IS_OK)

    def repeat_setup(self):
        """A repeated `quorate setup` restarts nothing."""
        output, restarted = self._setup()
        assert restarted == [], output

    def change_unit(self):
        """After a change of one unit, `quorate setup` restarts only that service."""
        self.run(r"printf '[Service]\nTimeoutStopSec=46\n' | systemctl edit --stdin quorate-beat")
        output, restarted = self._setup()
        assert restarted == ["beat"], output

    def back_up(self):
        """When the clock is moved past the hour, the timers of all four nodes write backups."""
        self.run("date --set '+71 minutes'")
        # An overdue timer fires after a random delay from the boot, which systemd draws again whenever the
        # clock is set. Without this, the step could wait for ten minutes of the guest's time.
        self.run("for draw in $(seq 30); do date --set now >/dev/null; sleep 0.2; done")
        for state in (*(f"{home}/.quorate/node" for home in _HOMES.values()), _WALLET_STATE):
            self.guest.wait_for(f"journalctl --since -10min | grep -E '(Wrote|The backup) {state}.backups/'")

    def check_units(self):
        """No unit has failed, and systemd has restarted none."""
        for user in ("", "alice", "carol"):
            systemctl = "systemctl --user" if user else "systemctl"
            assert (failed := self.run(f"{systemctl} --failed --no-legend", user=user)) == "", failed
            restarts = self.run(f"{systemctl} show --property Id,NRestarts 'quorate-*.service'", user=user)
            assert set(re.findall(r"NRestarts=(\d+)", restarts)) == {"0"}, restarts

    def resume_nodes(self):
        """All four nodes and alice's page start without a login, and a backup passes its drill."""
        for user in ("alice", "quorate-node", "carol"):
            self.guest.wait_for(f"journalctl --boot _UID=$(id -u {user}) | grep event=started")
        self.guest.wait_for("curl --silent http://127.0.0.1:47113 | grep 'Access code'")
        self.guest.wait_for(_STORE_IS_OK)
        state = f"{_HOMES['bob']}/.quorate/node"
        newest = f"$(ls -t {state}.backups/* | head -1)"
        self._as_holder(
            "bob", f"quorate-signer backup drill {newest} --backup-password-file {state}.backup-password"
        )

    def sign(self):
        """alice and bob approve a signature with the key from before the power cut."""
        request = self.request_signature()
        for name in ("alice", "bob"):
            self._as_holder(name, f"quorate-signer approve {request}", r"y\n")
        return self.verify_signature(request)
