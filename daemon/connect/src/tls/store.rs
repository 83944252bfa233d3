//! Loads key stores and trust stores. A file's format is recognized by its content, whatever `ssl.*.type` says.

use super::der::{self, SEQUENCE};
use super::{TlsError, certificate, jks, pem, pkcs7, pkcs12, rules};
use crate::input::{CONFIG_BYTES_MAX, read_bytes};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kq_config::security::{KeyStore, Secret, TlsSettings, TrustStore};
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;
use std::sync::Arc;

pub(super) const WRONG_PASSWORD: &str =
    "the password is wrong, or the file is damaged (hint: check ssl.keystore.password and ssl.truststore.password)";

/// The content of the files that a [`TlsSettings`] names, by path.
#[derive(PartialEq, Eq)]
pub(super) struct StoreFiles(BTreeMap<String, Vec<u8>>);

/// A decoded key store and trust store.
pub(super) struct Stores {
    pub key: Option<Arc<CertifiedKey>>,
    /// `None` stands for the certificates of the operating system.
    pub trusted: Option<Vec<CertificateDer<'static>>>,
}

/// The entries of a store in any format.
#[derive(Default)]
pub(super) struct Entries {
    pub key: Option<PrivateKeyDer<'static>>,
    /// The key's certificate, followed by those of its issuers.
    pub chain: Vec<CertificateDer<'static>>,
    /// The certificates that count if the store is a trust store.
    pub trusted: Vec<CertificateDer<'static>>,
}

/// A private key and its certificates.
struct Identity {
    certified: CertifiedKey,
    key: PrivateKeyDer<'static>,
}

impl StoreFiles {
    pub(crate) fn read(settings: &TlsSettings) -> Result<StoreFiles, TlsError> {
        let mut paths = match &settings.keystore {
            Some(KeyStore::File { path, .. }) => vec![("key store", path)],
            Some(KeyStore::PemFiles { key_path, chain_path, .. }) => {
                vec![("key", key_path), ("certificate", chain_path)]
            }
            Some(KeyStore::Pem { .. }) | None => Vec::new(),
        };
        if let Some(TrustStore::File { path, .. }) = &settings.truststore {
            paths.push(("trust store", path));
        }
        let mut files = BTreeMap::new();
        for (kind, path) in paths {
            let bytes = read_bytes(Path::new(path), CONFIG_BYTES_MAX).map_err(|error| {
                let hint = match error.kind() {
                    ErrorKind::FileTooLarge => "check that it is the right file",
                    _ => "check the path and its permissions",
                };
                TlsError(format!("cannot read the {kind} {path}: {error} (hint: {hint})"))
            })?;
            files.insert(path.clone(), bytes);
        }
        Ok(StoreFiles(files))
    }

    pub(crate) fn paths(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }

    fn bytes(&self, path: &str) -> &[u8] {
        self.0.get(path).map(Vec::as_slice).unwrap_or_default()
    }
}

impl Stores {
    pub(crate) fn decode(settings: &TlsSettings, files: &StoreFiles) -> Result<Stores, TlsError> {
        let identity = settings.keystore.as_ref().map(|store| decode_keystore(store, files)).transpose()?;
        Ok(Stores {
            key: identity.map(|identity| Arc::new(identity.certified)),
            trusted: settings.truststore.as_ref().map(|store| decode_truststore(store, files)).transpose()?,
        })
    }

    /// The certificate that this side presents.
    pub(crate) fn certificate(&self) -> Option<&CertificateDer<'static>> {
        self.key.as_ref()?.cert.first()
    }
}

/// Reads the certificate chain and the private key of a key store.
pub fn load_identity(store: &KeyStore) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), TlsError> {
    let files = StoreFiles::read(&TlsSettings { keystore: Some(store.clone()), ..TlsSettings::default() })?;
    decode_keystore(store, &files).map(|identity| (identity.certified.cert, identity.key))
}

/// Reads the certificates of a trust store, or else those of the operating system.
pub fn load_trusted(store: Option<&TrustStore>) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let Some(store) = store else { return system_certificates() };
    let files = StoreFiles::read(&TlsSettings { truststore: Some(store.clone()), ..TlsSettings::default() })?;
    decode_truststore(store, &files)
}

/// The certificates that a library which verifies with webpki may get. It lets all of them issue others, so only CAs
/// stay, and self-signed server certificates, which it would not accept otherwise.
pub fn webpki_roots(mut trusted: Vec<CertificateDer<'static>>) -> Vec<CertificateDer<'static>> {
    trusted.retain(|der| {
        certificate::parse(der).is_some_and(|parsed| {
            let is_self_signed_server = !parsed.is_ca() && parsed.subject().as_raw() == parsed.issuer().as_raw();
            is_self_signed_server || rules::check_anchor(&parsed).is_ok()
        })
    });
    trusted
}

pub(super) fn system_certificates() -> Result<Vec<CertificateDer<'static>>, TlsError> {
    if let Some(file) = std::env::var_os("SSL_CERT_FILE") {
        let dirs = std::env::var_os("SSL_CERT_DIR").unwrap_or_default();
        let from_dirs: Vec<_> = std::env::split_paths(&dirs)
            .flat_map(|dir| rustls_native_certs::load_certs_from_paths(None, Some(dir.as_path())).certs)
            .collect();
        return with_cert_file(Path::new(&file), from_dirs);
    }
    let certificates = rustls_native_certs::load_native_certs().certs;
    if certificates.is_empty() {
        let why = "the operating system has no trusted certificates (hint: set ssl.truststore.location)";
        return Err(TlsError(why.into()));
    }
    Ok(certificates)
}

/// Refuses an oversized `SSL_CERT_FILE` before an HTTP library reads all of it. A pipe passes, because it can be read
/// only once.
pub fn check_cert_file_size() -> Result<(), String> {
    let file = std::env::var_os("SSL_CERT_FILE").unwrap_or_default();
    let path = Path::new(&file);
    if path.metadata().is_ok_and(|metadata| !metadata.file_type().is_fifo())
        && let Err(error) = read_bytes(path, CONFIG_BYTES_MAX)
        && error.kind() == ErrorKind::FileTooLarge
    {
        return Err(format!("cannot use SSL_CERT_FILE={}: {error}", path.display()));
    }
    Ok(())
}

/// Adds the certificates of `SSL_CERT_FILE`, which rustls-native-certs would read without a limit. Like that library, it
/// skips a missing file or a damaged section if there are other certificates.
pub(super) fn with_cert_file(
    path: &Path,
    mut trusted: Vec<CertificateDer<'static>>,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let failed = |why: &str| {
        let hint = "name a PEM file of CA certificates";
        TlsError(format!("cannot use SSL_CERT_FILE={}: {why} (hint: {hint})", path.display()))
    };
    match read_bytes(path, CONFIG_BYTES_MAX) {
        Ok(bytes) => match decode_file(&bytes, None, Keys::Skip) {
            Ok(entries) => trusted.extend(entries.trusted),
            Err(_) => trusted.extend(CertificateDer::pem_reader_iter(bytes.as_slice()).flatten()),
        },
        Err(error) if trusted.is_empty() || error.kind() == ErrorKind::FileTooLarge => {
            return Err(failed(&error.to_string()));
        }
        Err(_) => {}
    }
    trusted.sort_unstable_by(|a, b| a[..].cmp(&b[..]));
    trusted.dedup();
    if trusted.is_empty() { Err(failed("it holds no certificate")) } else { Ok(trusted) }
}

fn decode_keystore(store: &KeyStore, files: &StoreFiles) -> Result<Identity, TlsError> {
    let (name, entries) = match store {
        KeyStore::File { path, password, key_password } => {
            let key_password = expose(key_password).or(expose(password));
            (path.clone(), decode_file(files.bytes(path), expose(password), Keys::Read(key_password)))
        }
        KeyStore::Pem { key, chain, key_password } => {
            ("in ssl.keystore.key".to_owned(), decode_pem(key.expose(), chain, expose(key_password)))
        }
        KeyStore::PemFiles { key_path, chain_path, key_password } => {
            let [key, chain] = [key_path, chain_path].map(|path| pem::text(files.bytes(path)));
            (format!("{key_path} with {chain_path}"), decode_pem(&key, &chain, expose(key_password)))
        }
    };
    entries.and_then(identity).map_err(|why| TlsError(format!("cannot use the key store {name}: {why}")))
}

fn decode_truststore(store: &TrustStore, files: &StoreFiles) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let (name, trusted) = match store {
        TrustStore::File { path, password } => {
            (path.as_str(), decode_file(files.bytes(path), expose(password), Keys::Skip).map(|store| store.trusted))
        }
        TrustStore::Pem(text) => ("in ssl.truststore.certificates", pem::certificates(text)),
    };
    let failed = |why: &str| TlsError(format!("cannot use the trust store {name}: {why}"));
    let trusted = trusted.map_err(|why| failed(&why))?;
    if !trusted.iter().any(|der| certificate::parse(der).is_some()) {
        return Err(failed("it holds no certificate (hint: add the certificate of the CA)"));
    }
    Ok(trusted)
}

/// Whether a store's private key is wanted, and its password.
#[derive(Clone, Copy)]
enum Keys<'a> {
    Skip,
    Read(Option<&'a str>),
}

fn decode_file(bytes: &[u8], password: Option<&str>, keys: Keys<'_>) -> Result<Entries, String> {
    if bytes.starts_with(&jks::MAGIC) {
        let key_password = match keys {
            Keys::Skip => None,
            Keys::Read(None) => return Err("the JKS file needs a password (hint: set ssl.keystore.password)".into()),
            Keys::Read(key_password) => key_password,
        };
        return jks::read(bytes, password, key_password);
    }
    if matches!(bytes, [SEQUENCE, 0x80..=0x84, ..]) {
        let bytes = der::trim_end(bytes);
        if certificate::parse(bytes).is_some() {
            return Ok(Entries { trusted: vec![bytes.to_vec().into()], ..Entries::default() });
        }
        if pkcs7::is_bundle(bytes) {
            return Ok(Entries { trusted: pkcs7::certificates(bytes)?, ..Entries::default() });
        }
        return pkcs12::read(bytes, password);
    }
    let text = pem::text(bytes);
    if !text.contains(pem::BEGIN) {
        pem::check_dashes(&text)?;
        return Err(explain_unknown_format(&text));
    }
    if password.is_some_and(|password| !password.is_empty()) {
        return Err(
            "a PEM file has no store password (hint: remove it; an encrypted key needs ssl.key.password)".into()
        );
    }
    match keys {
        Keys::Skip => Ok(Entries { trusted: pem::certificates(&text)?, ..Entries::default() }),
        Keys::Read(key_password) => decode_pem(&text, &text, key_password),
    }
}

/// `text` is the file as [`pem::text`] reads it.
fn explain_unknown_format(text: &str) -> String {
    let compact: String = text.split_whitespace().collect();
    let is_store = |bytes: &[u8]| bytes.starts_with(&jks::MAGIC) || matches!(bytes, [SEQUENCE, 0x80..=0x84, ..]);
    // These are the first bytes of a store after an editor or a shell has read them as Latin-1 or as UTF-8.
    let converted =
        ["0\u{80}", "0\u{82}", "0\u{83}", "0\u{201a}", "0\u{fffd}", "þíþí", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}"];
    let (cause, hint) = if compact.is_empty() {
        (": it is empty", "write the file again")
    } else if STANDARD.decode(&compact).is_ok_and(|bytes| is_store(&bytes)) {
        (": it is base64 without BEGIN and END lines", "decode it with base64 -d")
    } else if converted.iter().any(|start| text.starts_with(*start)) {
        (": it is a binary file that was saved as text", "copy the original again as binary")
    } else {
        ("", "convert it with keytool -importkeystore")
    };
    format!("it is not in PEM, PKCS12 or JKS format{cause} (hint: {hint})")
}

fn decode_pem(key: &str, chain: &str, key_password: Option<&str>) -> Result<Entries, String> {
    Ok(Entries { key: pem::key(key, key_password)?, chain: pem::certificates(chain)?, trusted: Vec::new() })
}

/// Checks that the key belongs to the certificate. The check of rustls is not used, because it refuses X.509 v1
/// certificates, which clients accept.
fn identity(entries: Entries) -> Result<Identity, String> {
    let key = entries.key.ok_or("it holds no private key (hint: check that it is not the trust store)")?;
    let leaf = entries.chain.first().and_then(|der| certificate::parse(der));
    let leaf = leaf.ok_or("it holds no certificate for the key (hint: add the certificate chain)")?;
    let public_key = leaf.public_key();
    let signer = any_supported_type(&key).map_err(|_| {
        "the key is damaged or of an unsupported type (hint: use RSA with at least 2048 bits, EC on P-256, P-384 or \
         P-521, or Ed25519)"
    })?;
    if signer.public_key().is_some_and(|own| own[..] != *public_key.raw) {
        return Err("the key does not belong to the first certificate (hint: put the key's certificate first)".into());
    }
    Ok(Identity { certified: CertifiedKey::new(entries.chain.clone(), signer), key })
}

fn expose(secret: &Option<Secret>) -> Option<&str> {
    secret.as_ref().map(Secret::expose)
}
