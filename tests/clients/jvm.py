"""One Java process for the whole session: Apache's tools and the Java clients run in it one after the other."""
import base64
import fcntl
import hashlib
import pathlib
import shutil
import subprocess

from broker import HERE, JVM_FLAGS, KAFKA_LIB, java


class Result:
    def __init__(self, code, out, err):
        self.code, self.out, self.err = code, out, err

    def ok(self):
        assert self.code == 0, f"exit {self.code}\n{self.out[-4000:]}\n{self.err[-4000:]}"
        return self.out


def compiled_classes():
    """The classes of java/, compiled once for each version of the sources and kept beside Kafka's jars."""
    sources = sorted((HERE / "java").glob("*.java"))
    digest = hashlib.sha256(b"".join(source.read_bytes() for source in sources)).hexdigest()[:16]
    cache = pathlib.Path(KAFKA_LIB).parent / "classes"
    cache.mkdir(exist_ok=True)
    classes, partial = cache / digest, cache / "partial"
    with open(cache / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not classes.exists():
            shutil.rmtree(partial, ignore_errors=True)
            subprocess.run(["javac", *(f"-J{flag}" for flag in JVM_FLAGS), "-Xlint:all,-processing", "-Werror",
                            "-cp", KAFKA_LIB + "/*", "-d", partial, *sources], check=True)
            partial.rename(classes)
    return classes


class Jvm:
    def __init__(self, directory):
        self.classes = classes = compiled_classes()
        self.log = open(pathlib.Path(directory) / "jvm.log", "wb")
        self.process = subprocess.Popen(java("1g", "Jvm", classes=classes), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log)

    def run(self, main, *args, stdin=b""):
        """Runs a class with a main method: exit code, stdout and stderr."""
        fields = [main.encode(), stdin, *(str(a).encode() for a in args)]
        self.process.stdin.write(b" ".join(b"=" + base64.b64encode(f) for f in fields) + b"\n")
        self.process.stdin.flush()
        answer = self.process.stdout.readline().split()
        assert len(answer) == 3, f"the Java process is gone: {self.process.wait(10)}"
        out, err = (base64.b64decode(f[1:]).decode(errors="replace") for f in answer[1:])
        return Result(int(answer[0]), out, err)

    def close(self):
        # A tool may have left threads behind, or may still run after an interrupt.
        with self.process:
            self.process.kill()
        self.log.close()
