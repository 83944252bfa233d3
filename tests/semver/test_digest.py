"""A change that can break a user changes the digest, so that cargo-semver-checks gets to see it."""
import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from digest import RUSTDOC_FLAGS, PublicApi

CRATE = """
mod inner {
    #[derive(Clone)]
    pub struct Log { pub end: i64, cache: Vec<u8> }
    impl Log { pub fn read(&self, from: i64) -> (i64, u8) { (from, 0) } }
}
pub use inner::Log;
pub struct Range(pub i64, pub i64);
pub enum Role { Leader { epoch: i32 }, Follower }
pub trait Disk { fn sync(&self) {} }
"""
BREAKING = [
    ("pub use inner::Log", "pub use inner::Log as Partition"),
    ("#[derive(Clone)]", ""),
    ("pub end", "end"),
    ("Vec<u8>", "std::rc::Rc<u8>"),
    ("from: i64", "from: i64, to: i64"),
    ("(i64, u8)", "(i64, u16)"),
    ("pub fn read", "#[doc(hidden)] pub fn read"),
    ("pub i64)", "pub i64, u8)"),
    ("Follower", "Follower, #[doc(hidden)] Observer"),
    ("epoch: i32", "epoch: i32, id: i32"),
    ("pub enum", "#[non_exhaustive] pub enum"),
    ("fn sync(&self) {}", "fn sync(&self);"),
    ("fn sync(&self) {}", "fn sync(&self) {} #[doc(hidden)] fn flush(&self);"),
]
INTERNAL = [
    ("mod inner", "struct Private;\n#[doc(hidden)] pub struct Hidden;\nmod inner"),
    ("pub enum", "/// A comment.\npub enum"),
    ("cache: Vec<u8>", "buffer: String"),
    ("pub fn read", "fn seek(&self) {} #[doc(hidden)] pub fn peek(&self) {} pub fn read"),
    ("pub use inner::Log;", "pub use inner::Log; impl Log { fn seek(&self) {} }"),
]


def digest(source):
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "example.rs").write_text(source)
        command = ["rustdoc", "example.rs", "--edition=2024", "-Zunstable-options", "--output-format=json", *RUSTDOC_FLAGS]
        subprocess.run(command, cwd=directory, env=os.environ | {"RUSTC_BOOTSTRAP": "1"}, check=True)
        return PublicApi(json.loads(Path(directory, "doc/example.json").read_text())).digest()


class DigestTest(unittest.TestCase):
    def test_only_public_changes_count(self):
        original = digest(CRATE)
        for old, new in BREAKING + INTERNAL:
            with self.subTest(old=old, new=new):
                self.assertIn(old, CRATE)
                self.assertEqual(digest(CRATE.replace(old, new)) == original, (old, new) in INTERNAL)


if __name__ == "__main__":
    unittest.main()
