"""Apache Directory's KDC and Samba's Active Directory, on loopback. Each has the keytabs of PRINCIPALS."""
import os
from pathlib import Path

from kdc import Kdc

PRINCIPALS = ("alice", "kafka/localhost", "zookeeper/localhost")


class ApacheDirectory(Kdc):
    """MiniKdc starts it, as in Apache Kafka's system tests."""

    # It grants service tickets in no other realm.
    realm = "EXAMPLE.COM"

    def prepare(self) -> list[str | Path]:
        settings = self.dir / "minikdc.properties"
        settings.write_text(f"kdc.bind.address=127.0.0.1\nkdc.port={self.port}\n")
        return ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
                "--add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED",
                "-cp", f"{os.environ['KQ_CACHE']}/minikdc/lib/*", "kafka.security.minikdc.MiniKdc",
                self.dir, settings, self.dir / "keytab", *PRINCIPALS]

    def is_ready(self) -> bool:
        return "MiniKdc Running" in self.output.read_text()

    def keytab(self, principal: str, cipher: str | None = None) -> Path:
        assert principal in PRINCIPALS and cipher is None
        return self.dir / "keytab"


class Samba(Kdc):
    """A domain controller that runs only its KDC. Creating the domain needs root."""

    def prepare(self) -> list[str | Path]:
        settings = {
            "server services": "kdc", "interfaces": "127.0.0.1", "bind interfaces only": "yes",
            "krb5 port": self.port, "kpasswd port": 0, "log file": self.output,
            "pid directory": self.dir, "ncalrpc dir": self.dir / "rpc",
            # The file system may lack ACLs and extended attributes.
            "vfs objects": "dfs_samba4 acl_xattr xattr_tdb",
        }
        options = [f"--option={name}={value}" for name, value in settings.items()]
        self.run("samba-tool", "domain", "provision", f"--targetdir={self.dir}", f"--realm={self.realm}", "--domain=KQ",
                 "--host-name=dc", "--host-ip=127.0.0.1", "--dns-backend=NONE", "--configfile=/dev/null", *options)
        config = f"--configfile={self.dir}/etc/smb.conf"
        for principal in PRINCIPALS:
            self.add_account(principal, config)
        return ["samba", "--foreground", "--debug-stdout", "--model=single", config, *options]

    def add_account(self, principal: str, config: str) -> None:
        """As after ktpass, a service's name is also the login name of its account."""
        account = principal.split("/")[0]
        self.run("samba-tool", "user", "add", account, "--random-password", config)
        # Without the encryption types, which are AES-128 and AES-256, the service's tickets would use RC4.
        editor = self.dir / "editor"
        editor.write_text(f"""#!/bin/sh
            sed -i 's|^userPrincipalName:.*|userPrincipalName: {principal}@{self.realm}|
                    /^sAMAccountName/a msDS-SupportedEncryptionTypes: 24' "$1"\n""")
        editor.chmod(0o755)
        self.run("samba-tool", "user", "edit", account, f"--editor={editor}", config)
        if account != principal:
            self.run("samba-tool", "spn", "add", principal, account, config)
        keytab = self.keytab_path(principal)
        self.run("samba-tool", "domain", "exportkeytab", keytab, f"--principal={principal}", config)
