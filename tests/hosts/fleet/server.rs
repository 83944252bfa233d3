//! A release repository over HTTP or HTTPS that can drop connections. It supports range requests.

use crate::private::run;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::{fs, thread};

/// The server runs until the test process exits.
pub struct Server {
    pub url: String,
    /// The number of archive bytes to send before dropping each of the next connections. Later connections are not
    /// dropped.
    pub drop_after_bytes: Arc<Mutex<VecDeque<usize>>>,
    /// The start offset of each archive request.
    pub requested_offsets: Arc<Mutex<Vec<usize>>>,
}

impl Server {
    /// Serves a directory on loopback.
    pub fn of(dir: PathBuf) -> Server {
        Server::with(dir, None)
    }

    /// Serves a directory over TLS, with a certificate from [`certificate`].
    pub fn over_tls(dir: PathBuf, certificate: &Path) -> Server {
        let chain = CertificateDer::pem_file_iter(certificate).expect("a certificate");
        let chain = chain.collect::<Result<Vec<_>, _>>().expect("a certificate");
        let key = PrivateKeyDer::from_pem_file(certificate.with_extension("key")).expect("its key");
        let config = ServerConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key));
        Server::with(dir, Some(Arc::new(config.expect("a configuration"))))
    }

    fn with(dir: PathBuf, tls: Option<Arc<ServerConfig>>) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}", listener.local_addr().expect("its address"));
        let server = Server { url, drop_after_bytes: Arc::default(), requested_offsets: Arc::default() };
        let breaks = Arc::clone(&server.drop_after_bytes);
        let asked = Arc::clone(&server.requested_offsets);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                // Ignore errors, because clients may disconnect early.
                let _ = match &tls {
                    None => respond(stream, &dir, &breaks, &asked),
                    Some(tls) => {
                        let tls = ServerConnection::new(Arc::clone(tls)).expect("a connection");
                        respond(StreamOwned::new(tls, stream), &dir, &breaks, &asked)
                    }
                };
            }
        });
        server
    }
}

/// Creates a test CA in `ca.pem` and a certificate for 127.0.0.1, with its key next to it. Returns the certificate's
/// path.
pub fn certificate(dir: &Path) -> PathBuf {
    let script = r#"cd "$1" && new="-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes"
      openssl req -x509 $new -keyout ca.key -out ca.pem -days 2 -subj "/CN=authority of the test" &&
      openssl req $new -keyout repo.key -out repo.csr -subj /CN=repo -addext subjectAltName=IP:127.0.0.1 &&
      openssl x509 -req -in repo.csr -CA ca.pem -CAkey ca.key -copy_extensions copy -days 2 -out repo.pem"#;
    run("sh", &["-ec", script, "certificate", dir.to_str().expect("a path")]).expect("openssl");
    dir.join("repo.pem")
}

fn respond(
    mut stream: impl Read + Write,
    dir: &Path,
    breaks: &Mutex<VecDeque<usize>>,
    asked: &Mutex<Vec<usize>>,
) -> std::io::Result<()> {
    let mut input = BufReader::new(&mut stream);
    let mut first = String::new();
    let mut from = None;
    input.read_line(&mut first)?;
    loop {
        let mut line = String::new();
        if input.read_line(&mut line)? <= 2 {
            break;
        }
        let line = line.to_ascii_lowercase();
        if let Some(range) = line.strip_prefix("range: bytes=") {
            from = range.trim().trim_end_matches('-').parse::<usize>().ok();
        }
    }
    let path = first.split(' ').nth(1).unwrap_or_default().trim_start_matches('/').to_owned();
    let mut most = usize::MAX;
    if path.ends_with(".gz") {
        asked.lock().expect("a lock").push(from.unwrap_or(0));
        most = breaks.lock().expect("a lock").pop_front().unwrap_or(usize::MAX);
    }
    let start = from.unwrap_or(0);
    let Ok(content) = fs::read(dir.join(path)) else {
        return stream.write_all(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    };
    let left = content.len().saturating_sub(start);
    let all = content.len();
    let head = match from {
        Some(_) if left == 0 => format!("HTTP/1.1 416 Range Not Satisfiable\r\nContent-Range: bytes */{all}\r\n"),
        Some(_) => format!("HTTP/1.1 206 Partial Content\r\nContent-Range: bytes {start}-{}/{all}\r\n", all - 1),
        None => "HTTP/1.1 200 OK\r\n".to_owned(),
    };
    write!(stream, "{head}Content-Length: {left}\r\nConnection: close\r\n\r\n")?;
    stream.write_all(&content[all - left..][..left.min(most)])
}
