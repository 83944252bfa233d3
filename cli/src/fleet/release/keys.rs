//! Release signing keys. A release's manifest is signed with Ed25519 when it is packed, and only releases signed by a
//! trusted key are installed. A locally generated key is trusted automatically.
//!
//! In kq's configuration directory, `release.key` holds the private key and `trusted-keys` has one public key per line.

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use kq_cli_base::failure::Failure;
use kq_client::connection::profile::config_home;
use num_bigint::BigUint;
use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// A public key, written as 64 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Key([u8; 32]);

impl Key {
    fn of(secret: &Ed25519KeyPair) -> Key {
        Key(secret.public_key().as_ref().try_into().expect("an Ed25519 public key has 32 bytes"))
    }

    /// Whether the key is a point of the curve (RFC 8032, 5.1.3) whose order is not 1, 2, 4 or 8. Anyone can sign for a
    /// point of such an order, and AWS-LC accepts the signature.
    fn is_valid(&self) -> bool {
        let p = (BigUint::from(1u32) << 255u32) - 19u32;
        let mut y = self.0;
        y[31] &= 0x7f;
        let yy = BigUint::from_bytes_le(&y).pow(2) % &p;
        // The curve's equation gives x² = u / v.
        let u = (&yy + &p - 1u32) * 121_666u32;
        let v = (&p - &yy) * 121_665u32 + 121_666u32;
        let is_nonzero_square = (&u * &v).modpow(&(&p >> 1u32), &p) == BigUint::from(1u32);
        // The points of small order have x = 0, y = 0 or x² + y² = 0.
        is_nonzero_square && yy != BigUint::ZERO && (u + v * &yy) % &p != BigUint::ZERO
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex(&self.0))
    }
}

impl FromStr for Key {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Key, Failure> {
        let bytes = unhex(text).and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
        bytes.map(Key).filter(Key::is_valid).ok_or_else(|| {
            Failure::usage(format!("`{}` is not a valid public key", text.escape_debug()))
                .hint("`kq release key` prints one")
        })
    }
}

/// A user's signing key and trusted keys.
pub struct Keys {
    dir: PathBuf,
}

impl Keys {
    /// The keys in kq's configuration directory.
    pub fn own() -> Keys {
        Keys::in_dir(config_home())
    }

    /// The keys in `dir`.
    pub(crate) fn in_dir(dir: PathBuf) -> Keys {
        Keys { dir }
    }

    /// The path of the private key.
    pub fn secret_path(&self) -> PathBuf {
        self.dir.join("release.key")
    }

    fn trusted_path(&self) -> PathBuf {
        self.dir.join("trusted-keys")
    }

    /// Returns the public signing key, generating the key pair if necessary, and whether it was generated.
    ///
    /// # Errors
    /// The key file cannot be read or written.
    pub fn load_or_generate(&self) -> Result<(Key, bool), Failure> {
        let path = self.secret_path();
        let made = !path.exists();
        if made {
            let failed = |error: io::Error| cannot("write", &path, &error);
            fs::create_dir_all(&self.dir).map_err(failed)?;
            let mut seed = [0; 32];
            File::open("/dev/urandom").and_then(|mut random| random.read_exact(&mut seed)).map_err(failed)?;
            let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).map_err(failed)?;
            writeln!(file, "{}", hex(&seed)).and_then(|()| file.sync_all()).map_err(failed)?;
        }
        let key = Key::of(&self.secret()?);
        if made {
            self.trust(key, "made here")?;
        }
        Ok((key, made))
    }

    fn secret(&self) -> Result<Ed25519KeyPair, Failure> {
        let path = self.secret_path();
        let text = kq_connect::input::read_secret(&path).map_err(|error| cannot("read", &path, &error))?;
        let seed = unhex(text.expose().trim()).and_then(|bytes| <[u8; 32]>::try_from(bytes).ok());
        seed.and_then(|seed| Ed25519KeyPair::from_seed_unchecked(&seed).ok()).ok_or_else(|| {
            Failure::new("KEY", format!("{} is not a valid private key", path.display()))
                .hint("restore the file, or remove it to generate a new key")
        })
    }

    /// Signs `text` and returns the contents of the signature file: the public key and the signature, in hexadecimal.
    ///
    /// # Errors
    /// The private key is missing or invalid.
    pub fn sign(&self, text: &[u8]) -> Result<String, Failure> {
        let secret = self.secret()?;
        Ok(format!("{} {}\n", Key::of(&secret), hex(secret.sign(text).as_ref())))
    }

    /// Verifies a signature file and returns the trusted key that signed it.
    ///
    /// # Errors
    /// The signature does not match `text`, or the key is not trusted.
    pub fn verify(&self, text: &[u8], signature: &str) -> Result<Key, Failure> {
        let wrong = || {
            Failure::new("SIGNATURE", "the signature does not match this release")
                .hint("the release was modified after signing: do not use it, and contact its publisher")
        };
        let (key, signed) = signature.trim_end().split_once(' ').ok_or_else(wrong)?;
        let key: Key = key.parse().map_err(|_| wrong())?;
        let signed = unhex(signed).ok_or_else(wrong)?;
        UnparsedPublicKey::new(&ED25519, key.0).verify(text, &signed).map_err(|_| wrong())?;
        if self.trusted()?.iter().any(|(trusted, _)| *trusted == key) {
            return Ok(key);
        }
        Err(Failure::new("UNKNOWN_KEY", format!("the release is signed by an untrusted key: {key}")).hint(format!(
            "compare it with `kq release key` on the machine that packed the release, then run `kq release \
                 trust {key}`"
        )))
    }

    /// The trusted keys, each with its comment.
    ///
    /// # Errors
    /// The file cannot be read or contains an invalid key.
    pub fn trusted(&self) -> Result<Vec<(Key, String)>, Failure> {
        let path = self.trusted_path();
        let text = match kq_connect::input::read_config(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            text => text.map_err(|error| cannot("read", &path, &error))?,
        };
        let parse = |(number, line): (usize, &str)| -> Result<(Key, String), Failure> {
            let (key, remark) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
            let location = || format!("{}: line {number}", path.display());
            Ok((key.parse::<Key>().map_err(|failure| failure.because(location()))?, remark.trim().to_owned()))
        };
        let lines = (1..).zip(text.lines().map(str::trim));
        lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).map(parse).collect()
    }

    /// Adds a trusted key. Returns false if it was already trusted.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn trust(&self, key: Key, remark: &str) -> Result<bool, Failure> {
        let mut keys = self.trusted()?;
        if keys.iter().any(|(trusted, _)| *trusted == key) {
            return Ok(false);
        }
        keys.push((key, remark.to_owned()));
        self.save(&keys).map(|()| true)
    }

    /// Removes a trusted key. Returns false if it was not trusted.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn distrust(&self, key: Key) -> Result<bool, Failure> {
        let mut keys = self.trusted()?;
        let before = keys.len();
        keys.retain(|(trusted, _)| *trusted != key);
        if keys.len() == before { Ok(false) } else { self.save(&keys).map(|()| true) }
    }

    fn save(&self, keys: &[(Key, String)]) -> Result<(), Failure> {
        let path = self.trusted_path();
        let text: String = keys.iter().map(|(key, remark)| format!("{key} {remark}\n")).collect();
        let partial = self.dir.join("trusted-keys.partial");
        let written = fs::create_dir_all(&self.dir)
            .and_then(|()| fs::write(&partial, text))
            .and_then(|()| fs::rename(&partial, &path));
        written.map_err(|error| cannot("write", &path, &error))
    }
}

fn cannot(what: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::new("KEY", format!("cannot {what} {}", path.display())).because(error)
}

/// Encodes bytes as lower-case hexadecimal.
pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unhex(text: &str) -> Option<Vec<u8>> {
    let digits: Option<Vec<u8>> =
        text.chars().map(|c| c.to_digit(16).and_then(|digit| u8::try_from(digit).ok())).collect();
    let digits = digits.filter(|digits| digits.len().is_multiple_of(2))?;
    Some(digits.chunks_exact(2).map(|pair| pair[0] << 4 | pair[1]).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_is_valid_only_for_its_text_and_a_trusted_key() {
        let here = tempfile::tempdir().unwrap();
        let there = tempfile::tempdir().unwrap();
        let here = Keys::in_dir(here.path().join("new"));
        let there = Keys::in_dir(there.path().to_owned());
        let (key, made) = here.load_or_generate().unwrap();
        assert!(made && !here.load_or_generate().unwrap().1);
        let signature = here.sign(b"text").unwrap();
        assert_eq!(here.verify(b"text", &signature).unwrap(), key);
        assert_eq!(here.verify(b"other", &signature).unwrap_err().code, "SIGNATURE");
        for garbled in ["", "x", &signature[1..], &signature.replace(' ', ""), &signature[..signature.len() - 3]] {
            assert_eq!(here.verify(b"text", garbled).unwrap_err().code, "SIGNATURE", "{garbled}");
        }
        let unknown = there.verify(b"text", &signature).unwrap_err();
        assert!(unknown.code == "UNKNOWN_KEY" && unknown.hint.unwrap().contains(&format!("trust {key}")));
        assert!(there.trust(key, "from a friend").unwrap() && !there.trust(key, "again").unwrap());
        assert_eq!(there.trusted().unwrap(), [(key, "from a friend".to_owned())]);
        assert_eq!(there.verify(b"text", &signature).unwrap(), key);
        assert!(there.distrust(key).unwrap() && !there.distrust(key).unwrap());
        assert!(there.verify(b"text", &signature).is_err());
    }

    /// Release 0.2.0 derives this public key from the key file, and OpenSSL made the signature.
    #[test]
    fn keys_and_signatures_of_earlier_releases_stay_valid() {
        const KEY: &str = "03a107bff3ce10be1d70dd18e74bc09967e4d6309ba50d5f1ddc8664125531b8";
        const SIGNATURE: &str = "1e4db63e61102e99b54914ade24833ef2596c9ceea12539987a1720628cb3af5\
                                 3e829d35ee3997de00863f376a2b24d32a627aaf5b2319f304c80ce1508e6f07";
        let dir = tempfile::tempdir().unwrap();
        let keys = Keys::in_dir(dir.path().to_owned());
        fs::write(keys.secret_path(), "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n").unwrap();
        fs::write(keys.trusted_path(), format!("{KEY} made here\n")).unwrap();
        let signature = format!("{KEY} {SIGNATURE}\n");
        assert_eq!(keys.verify(b"manifest", &signature).unwrap().to_string(), KEY);
        assert_eq!(keys.sign(b"manifest").unwrap(), signature);
    }

    #[test]
    fn a_key_is_a_point_of_large_order() {
        let is_accepted = |start: &str| format!("{start:0<64}").parse::<Key>().is_ok();
        assert!(is_accepted("03") && !is_accepted("02"));
        // Points of the orders 1, 2, 4 and 8, and the first again with y = p + 1.
        for weak in [
            "01",
            "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
            "00",
            "26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
            "c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac03fa",
            "eeffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
        ] {
            assert!(!is_accepted(weak), "{weak}");
        }
    }

    #[test]
    fn key_files_may_be_saved_by_any_editor() {
        let dir = tempfile::tempdir().unwrap();
        let keys = Keys::in_dir(dir.path().to_owned());
        let (key, _) = keys.load_or_generate().unwrap();
        let seed = fs::read_to_string(keys.secret_path()).unwrap();
        fs::write(keys.secret_path(), format!("\u{feff}{} \r\n\r\n", seed.trim())).unwrap();
        assert_eq!(keys.load_or_generate().unwrap(), (key, false));
        fs::write(keys.trusted_path(), format!("\u{feff}{key}\tmine\r\n")).unwrap();
        assert_eq!(keys.trusted().unwrap(), [(key, "mine".to_owned())]);
        fs::write(keys.trusted_path(), format!("# keys\n{key}\u{200b} mine\n")).unwrap();
        let cause = keys.trusted().unwrap_err().causes.concat();
        assert!(cause.ends_with("trusted-keys: line 2"), "{cause}");
    }
}
