"""Issues certificates with `openssl ca`, which needs to be older than OpenSSL 3.2 to write X.509 v1."""
import pathlib
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass

KEY_TYPES = {
    "ec": "EC -pkeyopt ec_paramgen_curve:P-256",
    "p384": "EC -pkeyopt ec_paramgen_curve:P-384",
    "p521": "EC -pkeyopt ec_paramgen_curve:P-521",
    "ed25519": "ED25519",
    "ed448": "ED448",
    "rsa": "RSA -pkeyopt rsa_keygen_bits:2048",
    "rsa1024": "RSA -pkeyopt rsa_keygen_bits:1024",
    "pss": "RSA-PSS -pkeyopt rsa_keygen_bits:2048",
}
# Periods of validity, chosen so that no verdict changes with the date.
ALWAYS = ("20200101000000Z", "99990101000000Z")
PAST = ("20200101000000Z", "20210101000000Z")
FUTURE = ("99980101000000Z", "99990101000000Z")
CONFIG = """
[ca]
default_ca = issuer
[issuer]
database = index
serial = serial
new_certs_dir = .
unique_subject = no
policy = any
[any]
"""
# The sections that extensions may refer to.
SECTIONS = """
[kq]
O = kq
[other]
O = other
[qualified]
policyIdentifier = 1.2.3.4
CPS.1 = http://example.com/cps
"""


@dataclass(frozen=True)
class Certificate:
    name: str
    key: str


class Issuing:
    """Writes NAME.crt and KEY.key files into a directory."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        self.count = 0
        (directory / "ca.cnf").write_text(CONFIG)
        (directory / "index").write_text("")
        (directory / "serial").write_text("01\n")

    def issue(self, subject: str, issuer: Certificate | None, extensions: Sequence[str], key: str,
              period: tuple[str, str] = ALWAYS, options: str = "-md sha256") -> Certificate:
        """`key` is a key type, with a suffix such as "-2" for another key. No extensions give X.509 v1."""
        self.count += 1
        name = f"c{self.count}"
        if not (self.directory / f"{key}.key").exists():
            self._openssl("genpkey", "-algorithm", *KEY_TYPES[key.split("-")[0]].split(), "-out", f"{key}.key")
        self._openssl("req", "-new", "-key", f"{key}.key", "-subj", subject, "-out", "request")
        (self.directory / "extensions").write_text("\n".join(extensions) + SECTIONS)
        signer = ["-cert", f"{issuer.name}.crt"] if issuer else ["-selfsign"]
        self._openssl("ca", "-batch", "-config", "ca.cnf", "-notext", "-preserveDN", "-in", "request", *signer,
                      "-keyfile", f"{issuer.key if issuer else key}.key",
                      "-startdate", period[0], "-enddate", period[1],
                      *(["-extfile", "extensions"] if extensions else []), *options.split(), "-out", f"{name}.crt")
        text = self._openssl("x509", "-in", f"{name}.crt", "-noout", "-text")
        assert extensions or "Version: 1" in text, "this openssl does not write X.509 v1"
        return Certificate(name, key)

    def read(self, file: str) -> str:
        return (self.directory / file).read_text()

    def _openssl(self, *arguments: str) -> str:
        done = subprocess.run(["openssl", *arguments], cwd=self.directory, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{arguments}: {done.stderr}"
        return done.stdout
