"""MIT's KDC on loopback with a realm of its own, and MIT's GSS-API library as a client whose tokens a test sends."""
import contextlib
import ctypes
import functools
import itertools
import os
import struct
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from mirroring import is_listening, until

from broker import free_port

REALM = "KQ.TEST"
KERBEROS_MODULE = "com.sun.security.auth.module.Krb5LoginModule"
_numbers = itertools.count()


def shifted_clock(seconds: int) -> dict[str, str]:
    """The environment variables of a process whose clock is ahead by this much."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"))
    return {"LD_PRELOAD": str(library), "FAKETIME": f"{seconds:+}", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


class Kdc:
    """KDCs in one directory share their database. `clock_s` shifts the clock of the KDC and of its tools."""

    realm = REALM

    def __init__(self, directory: Path, clock_s: int = 0) -> None:
        self.dir, self.port = directory, free_port()
        self.config, self.output = directory / f"krb5-{self.port}.conf", directory / "kdc.log"
        self.config.write_text(f"""[libdefaults]
    default_realm = {self.realm}
    dns_lookup_kdc = false
    dns_lookup_realm = false
    dns_canonicalize_hostname = false
    rdns = false
    udp_preference_limit = 1
    qualify_shortname = ""
[realms]
    {self.realm} = {{
        kdc = 127.0.0.1:{self.port}
    }}
""")
        profile = directory / f"kdc-{self.port}.conf"
        profile.write_text(f"""[realms]
    {self.realm} = {{
        kdc_listen = 127.0.0.1:{self.port}
        kdc_tcp_listen = 127.0.0.1:{self.port}
        database_name = {directory}/principal
        key_stash_file = {directory}/stash
        default_principal_flags = +preauth
    }}
[logging]
    default = FILE:{self.output}
""")
        self.environment = {"PATH": f"{os.environ['PATH']}:/usr/sbin", "KRB5_CONFIG": str(self.config),
                            "KRB5_KDC_PROFILE": str(profile)} | (shifted_clock(clock_s) if clock_s else {})

    def prepare(self) -> list[str | Path]:
        """Creates the realm, and returns the server's command."""
        if not (self.dir / "stash").exists():
            self.run("kdb5_util", "create", "-s", "-P", os.urandom(16).hex())
        return ["krb5kdc", "-n"]

    def is_ready(self) -> bool:
        return is_listening(self.port)

    @contextlib.contextmanager
    def running(self) -> Iterator["Kdc"]:
        command = self.prepare()
        with (self.output.open("a") as log,
              subprocess.Popen(command, env=self.environment, stdin=subprocess.DEVNULL, stdout=log,
                               stderr=log) as process):
            try:
                until("the KDC listens", lambda: process.poll() is not None or self.is_ready())
                assert process.poll() is None, self.log_report()
                yield self
            finally:
                # After SIGKILL, libfaketime would leave its shared memory behind.
                process.terminate()

    def run(self, *command: str | Path) -> str:
        done = subprocess.run(command, env=self.environment, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=300, check=False)
        assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
        return done.stdout

    def keytab_path(self, principal: str) -> Path:
        return self.dir / f"{principal.replace('/', '_')}.keytab"

    def keytab(self, principal: str, cipher: str | None = None) -> Path:
        """Creates the principal on first use. With `cipher`, that is the type of its keys and its session keys."""
        path = self.keytab_path(principal)
        if not path.exists():
            self.run("kadmin.local", "addprinc", "-randkey", *(["-e", cipher] if cipher else []), principal)
            self.run("kadmin.local", "ktadd", "-k", path, "-norandkey", principal)
            if cipher:
                self.run("kadmin.local", "setstr", principal, "session_enctypes", cipher)
        return path

    def rotate(self, principal: str, keytab: Path) -> None:
        """Gives the principal keys with the next version number, and appends them to `keytab`."""
        self.run("kadmin.local", "ktadd", "-k", keytab, principal)

    def jaas(self, principal: str) -> str:
        return (f'{KERBEROS_MODULE} required useKeyTab=true storeKey=true refreshKrb5Config=true '
                f'keyTab="{self.keytab(principal)}" principal="{principal}@{self.realm}";')

    def kinit(self, principal: str, *options: str) -> Path:
        """Returns a new ticket cache."""
        cache = self.dir / f"cache-{next(_numbers)}"
        self.run("kinit", "-k", "-t", self.keytab(principal), "-c", cache, *options, principal)
        return cache

    def log_report(self) -> str:
        return "\n".join(["---- KDC", *self.output.read_text().splitlines()[-8:]])


def conceal_times(cache: Path, lifetime_s: int) -> None:
    """Makes a client take the cache's only ticket for a new one, by changing the cache's copy of its times."""
    data = bytearray(cache.read_bytes())
    times = ((at, *struct.unpack_from(">III", data, at)) for at in range(len(data) - 12))
    (at,) = (at for at, login, start, end in times if 0 < login == start and abs(end - start - lifetime_s) < 60)
    now = int(time.time())
    struct.pack_into(">III", data, at, now, now, now + lifetime_s)
    cache.write_bytes(data)


def set_clock_offset(cache: Path, seconds: int) -> None:
    """Replaces the cache's header with one that has a clock correction, which MIT's library applies."""
    data = cache.read_bytes()
    (length,) = struct.unpack_from(">H", data, 2)
    cache.write_bytes(data[:2] + struct.pack(">HHHii", 12, 1, 8, seconds, 0) + data[4 + length:])


class _Buffer(ctypes.Structure):
    _fields_ = (("length", ctypes.c_size_t), ("value", ctypes.POINTER(ctypes.c_char)))

    def __init__(self, data: bytes = b"") -> None:
        super().__init__(len(data), ctypes.create_string_buffer(data))

    def __bytes__(self) -> bytes:
        return ctypes.string_at(self.value, self.length)


@functools.cache
def _library() -> ctypes.CDLL:
    return ctypes.CDLL("libgssapi_krb5.so.2")


def _gss(function: str, *arguments: object) -> int:
    """Returns 0 for GSS_S_COMPLETE or 1 for GSS_S_CONTINUE_NEEDED. A wrong sequence number fails like an error."""
    minor = ctypes.c_int32()
    pointers = [ctypes.byref(value) if isinstance(value, _Buffer) else value for value in arguments]
    major = getattr(_library(), f"gss_{function}")(ctypes.byref(minor), *pointers)
    assert major in (0, 1), f"gss_{function}: major status {major:#x}, minor status {minor.value}"
    return major


class Initiator:
    """A security context (RFC 2744) with `service` on localhost. The library reads this process's KRB5_CONFIG."""

    MUTUAL, REPLAY, SEQUENCE, INTEGRITY = 2, 4, 8, 32

    def __init__(self, cache: Path, service: str = "kafka", mutual: bool = True) -> None:
        self.context, self.name, self.is_established = ctypes.c_void_p(), ctypes.c_void_p(), False
        self.cache = cache
        self.flags = self.REPLAY | self.SEQUENCE | self.INTEGRITY | (self.MUTUAL if mutual else 0)
        _gss("import_name", _Buffer(f"{service}/localhost@{REALM}".encode()), None, ctypes.byref(self.name))
        self.first_token = self.step(b"")

    def step(self, token: bytes) -> bytes:
        output = _Buffer()
        _gss("krb5_ccache_name", bytes(self.cache), None)
        self.is_established = 0 == _gss("init_sec_context", None, ctypes.byref(self.context), self.name, None,
                                        self.flags, 0, None, _Buffer(token), None, output, None, None)
        return bytes(output)

    def wrap(self, message: bytes) -> bytes:
        output = _Buffer()
        _gss("wrap", self.context, 0, 0, _Buffer(message), None, output)
        return bytes(output)

    def unwrap(self, token: bytes) -> bytes:
        output = _Buffer()
        _gss("unwrap", self.context, _Buffer(token), output, None, None)
        return bytes(output)
