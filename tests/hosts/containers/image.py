"""The image's file system: the real one for the soak, and for the gate one that is made of this machine's programs."""
import dataclasses
import json
import os
import pathlib
import re
import shutil
import subprocess

REPOSITORY = pathlib.Path(__file__).resolve().parents[3]
CONTAINERFILE = REPOSITORY / "config/container/Containerfile"
IMAGE_SCRIPT = REPOSITORY / "config/release/image.sh"
# What the image's scripts, Testcontainers and the tests' health checks run.
PROGRAMS = ["bash", "curl", "flock", "hostname", "mkdir", "nc", "readlink", "sed", "sh", "sleep", "tee", "tr", "true"]


@dataclasses.dataclass
class Image:
    root: pathlib.Path
    # Files that are mounted into every container.
    files: dict
    # The compressed OCI archive, if this is the real image.
    archive: pathlib.Path | None = None

    def instruction(self, name):
        """The arguments of the Containerfile's last instruction of this kind."""
        return re.findall(rf"^{name} (.*)", CONTAINERFILE.read_text(), re.MULTILINE)[-1]

    @property
    def command(self):
        return json.loads(self.instruction("CMD"))

    @property
    def healthcheck(self):
        return json.loads(self.instruction("HEALTHCHECK").split(" CMD ")[1])


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, f"{command}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def assemble(directory):
    """Copies the programs and their libraries, and runs the Containerfile's install script."""
    root = directory / "root"
    for path in ["usr/bin", "opt/kafka/bin", "etc", "tmp", "run", "var"]:
        (root / path).mkdir(parents=True)
    (root / "bin").symlink_to("usr/bin")
    (root / "var/run").symlink_to("../run")
    (root / "etc/nsswitch.conf").write_text("hosts: files\n")
    binaries = {f"/opt/kafka/bin/{name}": pathlib.Path(os.environ["KQ_BIN"]) / name for name in ["kq", "kqd"]}
    programs = [shutil.copy(shutil.which(name), root / "usr/bin") for name in PROGRAMS]
    for library in set(re.findall(r"(/\S+) \(0x", run("ldd", *programs, *binaries.values()))):
        (root / library[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(library, root / library[1:])
    run(CONTAINERFILE.parent / "install.sh", root, f"{os.getuid()}:{os.getgid()}")
    return Image(root, binaries)


def build(directory):
    """Builds and tries the image with the release workflow's script, but with Buildah and on a base from debootstrap.

    KQ_RELEASE_ARCHIVE names an archive other than the one from build.sh. KQ_IMAGE_BASE names a directory that keeps the
    base for later runs.
    """
    base = pathlib.Path(os.environ.get("KQ_IMAGE_BASE") or directory / "base")
    if not base.exists():
        partial = base.with_name(f"{base.name}.partial")
        run("debootstrap", "--variant=minbase", "bookworm", partial)
        shutil.rmtree(partial / "dev")
        partial.rename(base)
    storage = directory / "storage.conf"
    storage.write_text(f'[storage]\ndriver = "vfs"\ngraphroot = "{directory}/storage"\nrunroot = "{directory}/run"\n')
    env = {**os.environ, "CONTAINERS_STORAGE_CONF": str(storage), "BUILDAH_ISOLATION": "chroot"}

    def buildah(*arguments):
        return run("buildah", *arguments, env=env).strip()
    container = buildah("from", "scratch")
    buildah("copy", container, base, "/")
    buildah("commit", "--rm", container, "localhost/base")
    if release := os.environ.get("KQ_RELEASE_ARCHIVE"):
        options, version = ["--archive", release], re.search(r"kq-([^/]+)-\w+-linux\.tar\.gz$", release)
    else:
        options, version = [], re.search(r'(?m)^version = "(.*)"', (REPOSITORY / "Cargo.toml").read_text())
    assert version, f"{release} is not named kq-VERSION-ARCH-linux.tar.gz"
    run(IMAGE_SCRIPT, "--buildah", "--base", "localhost/base", *options, f"v{version[1]}", "localhost/kq", env=env)
    archive = directory / "kq.tar"
    buildah("push", "localhost/kq", f"oci-archive:{archive}")
    return Image(pathlib.Path(buildah("mount", buildah("from", "--pull-never", "localhost/kq"))), {}, archive)
