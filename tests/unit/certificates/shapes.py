"""The certificate shapes whose verdicts are recorded."""
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from issuing import ALWAYS, FUTURE, PAST, Certificate, Issuing

CA = "basicConstraints=critical,CA:TRUE"
NOT_CA = "basicConstraints=CA:FALSE"
SIGNS_ONLY = "keyUsage=critical,digitalSignature"
UNKNOWN = "1.2.3.4.5=critical,ASN1:NULL"
NO_KEY_IDS = ["subjectKeyIdentifier=none", "authorityKeyIdentifier=none"]
PSS = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:"
ADMIN = "/O=kq/CN=admin"


class Shape(NamedTuple):
    name: str
    chain: list[Certificate]
    trusted: list[Certificate]


class Shapes:
    """Subjects of CAs are unique to their shape, so that one trust store can serve all shapes."""

    def __init__(self, issuing: Issuing) -> None:
        self.issuing = issuing
        self.root = self.ca(None, [CA, "keyUsage=critical,keyCertSign,cRLSign"])

    def ca(self, issuer: Certificate | None, extensions: Sequence[str] = (CA,), key: str = "ec", subject: str = "",
           period: tuple[str, str] = ALWAYS, options: str = "-md sha256") -> Certificate:
        number = self.issuing.count + 1
        key = key if "-" in key else f"{key}-{number}"
        return self.issuing.issue(subject or f"/O=kq/CN=CA {number}", issuer, extensions, key, period, options)

    def leaf(self, issuer: Certificate | None, extensions: Sequence[str] = (NOT_CA,), key: str = "ec",
             subject: str = ADMIN, period: tuple[str, str] = ALWAYS, options: str = "-md sha256") -> Certificate:
        return self.issuing.issue(subject, issuer, extensions, key, period, options)

    def all(self) -> list[Shape]:
        return [*self.leaves(), *self.algorithms(), *self.issuers(), *self.constraints(), *self.paths(), *self.pinned()]

    def leaves(self) -> Iterator[Shape]:
        for name, extensions in {
            "plain": [NOT_CA],
            "v1": [],
            "CA:TRUE": [CA],
            "CA:FALSE with a path length": [f"{NOT_CA},pathlen:0"],
            "digitalSignature": [SIGNS_ONLY],
            "keyEncipherment only": ["keyUsage=keyEncipherment"],
            "serverAuth and clientAuth": ["extendedKeyUsage=critical,serverAuth,clientAuth"],
            "serverAuth only": ["extendedKeyUsage=serverAuth"],
            "clientAuth only": ["extendedKeyUsage=clientAuth"],
            "any purpose": ["extendedKeyUsage=anyExtendedKeyUsage"],
            "codeSigning only": ["extendedKeyUsage=codeSigning"],
            "server-gated cryptography": ["extendedKeyUsage=msSGC"],
            "Netscape client": ["nsCertType=client"],
            "Netscape server": ["nsCertType=server"],
            "critical Netscape type": ["nsCertType=critical,client,server"],
            "critical policy": ["certificatePolicies=critical,1.2.3.4", "subjectAltName=DNS:*.example.com,IP:::1"],
            "policy with a qualifier": ["certificatePolicies=@qualified"],
            "critical policy with a qualifier": ["certificatePolicies=critical,@qualified"],
            "critical alternative name": ["subjectAltName=critical,DNS:localhost"],
            "critical key identifier": ["subjectKeyIdentifier=critical,hash"],
            "critical CRL distribution point": ["crlDistributionPoints=critical,URI:http://example.com/crl"],
            "unknown extension": ["1.2.3.4.5=ASN1:NULL"],
            "unknown critical extension": [UNKNOWN],
        }.items():
            yield Shape(f"leaf: {name}", [self.leaf(self.root, extensions)], [self.root])
        yield Shape("leaf: expired", [self.leaf(self.root, period=PAST)], [self.root])
        yield Shape("leaf: not valid yet", [self.leaf(self.root, period=FUTURE)], [self.root])
        root = self.ca(None, subject="/CN=same")
        yield Shape("leaf: v1 with its CA's subject", [self.leaf(root, [], subject="/CN=same")], [root])

    def algorithms(self) -> Iterator[Shape]:
        for key in ["rsa", "rsa1024", "p384", "p521", "ed25519"]:
            yield Shape(f"leaf key: {key}", [self.leaf(self.root, [], key)], [self.root])
        for key in ["rsa1024", "pss", "p384", "p521", "ed25519", "ed448"]:
            root = self.ca(None, key=key)
            yield Shape(f"root key: {key}", [self.leaf(root)], [root])
        root = self.ca(None, key="rsa")
        for name, options in {
            "SHA-512": "-md sha512",
            "SHA-224": "-md sha224",
            "SHA-1": "-md sha1",
            "MD5": "-md md5",
            "PSS": f"-md sha256 {PSS}digest",
            "PSS with the longest salt": f"-md sha256 {PSS}max",
            "PSS with SHA-1": f"-md sha1 {PSS}digest",
        }.items():
            yield Shape(f"signature: {name}", [self.leaf(root, options=options)], [root])
        root = self.ca(None, options="-md sha1")
        yield Shape("signature: SHA-1 on the root", [self.leaf(root), root], [root])
        issuer = self.ca(self.root, options="-md sha1")
        yield Shape("signature: SHA-1 on an intermediate", [self.leaf(issuer), issuer], [self.root])

    def issuers(self) -> Iterator[Shape]:
        for name, extensions, period in [
            ("plain", [CA], ALWAYS),
            ("v1", [], ALWAYS),
            ("CA:FALSE", [NOT_CA], ALWAYS),
            ("no basic constraints", ["keyUsage=keyCertSign"], ALWAYS),
            ("no keyCertSign", [CA, SIGNS_ONLY], ALWAYS),
            ("no keyCertSign, not critical", [CA, "keyUsage=digitalSignature"], ALWAYS),
            ("codeSigning only", [CA, "extendedKeyUsage=critical,codeSigning"], ALWAYS),
            ("unknown critical extension", [CA, UNKNOWN], ALWAYS),
            ("expired", [CA], PAST),
            ("not valid yet", [CA], FUTURE),
        ]:
            root, issuer = self.ca(None, extensions, period=period), self.ca(self.root, extensions, period=period)
            yield Shape(f"root: {name}", [self.leaf(root)], [root])
            yield Shape(f"intermediate: {name}", [self.leaf(issuer), issuer], [self.root])
        root, upper = self.ca(None, [f"{CA},pathlen:0"]), self.ca(self.root, [f"{CA},pathlen:0"])
        yield Shape("intermediate: path length kept", [self.leaf(upper, [CA]), upper], [self.root])
        issuer = self.ca(upper)
        yield Shape("intermediate: path length exceeded", [self.leaf(issuer), issuer, upper], [self.root])
        issuer = self.ca(root)
        yield Shape("root: path length exceeded", [self.leaf(issuer), issuer], [root])

    def constraints(self) -> Iterator[Shape]:
        dns, inside = "permitted;DNS:example.com", ["subjectAltName=DNS:a.example.com"]
        for name, constraint, subject, extensions in [
            ("permitted DNS name", dns, ADMIN, inside),
            ("other DNS name", dns, ADMIN, ["subjectAltName=DNS:example.org"]),
            ("excluded DNS name", "excluded;DNS:example.com", ADMIN, inside),
            ("permitted common name", dns, "/CN=a.example.com", []),
            ("other common name", dns, ADMIN, []),
            ("common name with the same ending", dns, "/CN=badexample.com", []),
            ("excluded common name", "excluded;DNS:admin", ADMIN, []),
            ("common name that is no hostname", dns, "/CN=Alice Smith", []),
            ("permitted subject", "permitted;dirName:kq", ADMIN, [NOT_CA]),
            ("other subject", "permitted;dirName:other", ADMIN, [NOT_CA]),
            ("excluded subject", "excluded;dirName:kq", ADMIN, [NOT_CA]),
            ("permitted address", "permitted;IP:10.0.0.0/255.0.0.0", ADMIN, ["subjectAltName=IP:10.1.2.3"]),
            ("other address", "permitted;IP:10.0.0.0/255.0.0.0", ADMIN, ["subjectAltName=IP:127.0.0.1"]),
            ("other email address", "permitted;email:example.com", ADMIN, ["subjectAltName=email:a@example.org"]),
        ]:
            issuer = self.ca(self.root, [CA, f"nameConstraints=critical,{constraint}"])
            leaf = self.leaf(issuer, extensions, subject=subject)
            yield Shape(f"name constraints: {name}", [leaf, issuer], [self.root])
        root = self.ca(None, [CA, f"nameConstraints=critical,{dns},permitted;dirName:kq"])
        outside = ["subjectAltName=DNS:a.org"]
        for name, extensions in [("permitted", inside), ("common name only", []), ("other", outside)]:
            yield Shape(f"root's name constraints: {name}", [self.leaf(root, extensions)], [root])
        required = [CA, "certificatePolicies=critical,1.2.3.4", "policyConstraints=critical,requireExplicitPolicy:0"]
        issuer = self.ca(self.root, [*required, "inhibitAnyPolicy=critical,0"])
        mapping = self.ca(self.root, [*required, "policyMappings=critical,1.2.3.4:1.2.3.5"])
        for name, by, policy in [("present", issuer, "1.2.3.4"), ("absent", issuer, "1.2.3.5"),
                                 ("inhibited anyPolicy", issuer, "2.5.29.32.0"), ("mapped", mapping, "1.2.3.5")]:
            yield Shape(f"required policy: {name}", [self.leaf(by, [f"certificatePolicies={policy}"]), by], [self.root])

    def paths(self) -> Iterator[Shape]:
        upper = self.ca(self.root)
        lower = self.ca(upper)
        leaf, stranger = self.leaf(lower), self.ca(None)
        yield Shape("path: with the root", [leaf, lower, upper, self.root], [self.root])
        yield Shape("path: out of order", [leaf, upper, lower], [self.root])
        yield Shape("path: with an unrelated certificate", [leaf, stranger, lower, upper], [self.root])
        yield Shape("path: missing intermediate", [leaf, lower], [self.root])
        yield Shape("path: untrusted root", [self.leaf(stranger), stranger], [self.root])
        yield Shape("path: self-signed", [self.leaf(None)], [self.root])
        issuer = self.ca(stranger)
        yield Shape("path: trusted intermediate", [self.leaf(issuer)], [issuer])
        old, new, forged = (self.ca(None, subject="/CN=renewed root") for _ in range(3))
        yield Shape("path: first of two roots with one subject", [self.leaf(old, [])], [old, new])
        yield Shape("path: second of two roots with one subject", [self.leaf(new, [])], [old, new])
        yield Shape("path: another key with the root's subject", [self.leaf(forged, []), forged], [old, new])
        link = self.ca(old, [CA, *NO_KEY_IDS], subject="/CN=renewed root")
        yield Shape("path: new root key signed by the old one", [self.leaf(link, []), link], [old, new])
        old, new = (self.ca(self.root, subject="/CN=renewed") for _ in range(2))
        yield Shape("path: two intermediates with one subject", [self.leaf(new, []), old, new], [self.root])
        old = self.ca(self.root, subject="/CN=extended", period=PAST)
        new = self.ca(self.root, subject="/CN=extended", key=old.key)
        yield Shape("path: expired and extended intermediate", [self.leaf(new), old, new], [self.root])
        leaf = self.leaf(old, ["authorityKeyIdentifier=keyid,issuer:always"])
        yield Shape("path: serial number of the earlier intermediate", [leaf, new], [self.root])
        crossed = self.ca(stranger, subject="/CN=extended", key=old.key)
        yield Shape("path: cross-signed intermediate", [self.leaf(new), crossed, new], [self.root])

    def pinned(self) -> Iterator[Shape]:
        stranger = self.ca(None)
        for name, issuer, extensions, period in [
            ("self-signed", None, [NOT_CA], ALWAYS),
            ("v1", None, [], ALWAYS),
            ("unknown issuer", stranger, [NOT_CA], ALWAYS),
            ("codeSigning only", None, ["extendedKeyUsage=codeSigning"], ALWAYS),
            ("expired", None, [NOT_CA], PAST),
        ]:
            leaf = self.leaf(issuer, extensions, subject=f"/CN=trusted {name}", period=period)
            yield Shape(f"trusted leaf: {name}", [leaf], [leaf])
