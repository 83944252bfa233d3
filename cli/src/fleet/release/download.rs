//! HTTP downloads that resume after a broken connection.

use super::home::cannot;
use kq_base::limits::Backoff;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::report::Reporter;
use kq_cli_base::wait;
use reqwest::StatusCode;
use reqwest::blocking::{Client, Response};
use reqwest::header::{CONTENT_RANGE, RANGE, RETRY_AFTER};
use std::fs::{self, OpenOptions};
use std::io::{self, Read, Write};
use std::path::Path;
use std::time::Duration;

/// Connect and read timeout.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum size of a release list in bytes.
const TEXT_MAX: u64 = 4 << 20;
/// Maximum archive size in bytes, so that an endless response cannot fill the disk.
const FILE_MAX: u64 = 4 << 30;
/// Maximum number of consecutive attempts without progress.
const TRIES: u32 = 4;
const RETRY_BACKOFF: Backoff = Backoff::uncapped(100);

fn client(url: &str) -> Result<Client, Failure> {
    kq_connect::tls::check_cert_file_size().map_err(|why| Failure::new("HTTP", why))?;
    let builder = || {
        Client::builder()
            .dns_resolver(kq_connect::client::http_resolver())
            .http1_only()
            .user_agent(concat!("kq/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(TIMEOUT)
            .timeout(TIMEOUT)
    };
    // An http repository may redirect to https. A machine without CA certificates can still use a plain one:
    // releases are signed.
    let client = match builder().build() {
        Err(_) if url.starts_with("http://") => builder().tls_certs_only([]).build(),
        client => client,
    };
    client.map_err(|error| failed(url, &error))
}

/// Downloads a small text file.
///
/// # Errors
/// [`Kind::Unreachable`] if the server does not respond; otherwise the server's error.
pub(crate) fn text(url: &str) -> Result<String, Failure> {
    let client = client(url)?;
    let get = || {
        let mut text = String::new();
        let response = check_status(url, client.get(url).send().map_err(|error| failed(url, &error))?)?;
        response.take(TEXT_MAX + 1).read_to_string(&mut text).map_err(|error| failed(url, &error))?;
        match text.len() as u64 > TEXT_MAX {
            true => Err(Failure::new("MIRROR", format!("{url} is larger than the limit of {} MiB", TEXT_MAX >> 20))),
            false => Ok(text),
        }
    };
    for attempt in 1..TRIES {
        match get() {
            Err(failure) if failure.kind == Kind::Unreachable => back_off(attempt),
            result => return result,
        }
    }
    get()
}

/// Downloads to `path`, resuming at the end of the existing file. `is_complete` is used if the server sends no length.
///
/// # Errors
/// As for [`text`], after several consecutive attempts without progress. The partial file is kept for the next call.
pub(crate) fn file(
    url: &str,
    path: &Path,
    reporter: &dyn Reporter,
    is_complete: impl Fn() -> bool,
) -> Result<(), Failure> {
    let client = client(url)?;
    let size = || fs::metadata(path).map_or(0, |meta| meta.len());
    let mut attempts_without_progress = 0;
    let mut furthest = size();
    loop {
        let result = fetch_range(&client, url, path, size(), reporter);
        let now = size();
        attempts_without_progress = if now > furthest { 0 } else { attempts_without_progress + 1 };
        furthest = furthest.max(now);
        let failure = match result {
            Ok(Some(total)) if now >= total => return Ok(()),
            // If retries change nothing, the caller reports the wrong checksum.
            Ok(None) if attempts_without_progress >= TRIES || is_complete() => return Ok(()),
            Ok(_) => failed(url, &io::Error::other(format!("the response ended at byte {now}"))),
            Err(failure) => failure,
        };
        if failure.kind != Kind::Unreachable || attempts_without_progress >= TRIES {
            return Err(match now {
                0 => failure,
                _ => failure.hint(format!("run the command again to resume after the {now} bytes already downloaded")),
            });
        }
        tracing::debug!("{}; resuming at byte {now}", failure.message);
        back_off(attempts_without_progress);
    }
}

fn back_off(failures: u32) {
    wait::pause(RETRY_BACKOFF.delay(failures));
}

/// Appends the body of one response. Returns the length of the whole file, if the server gives it.
fn fetch_range(
    client: &Client,
    url: &str,
    path: &Path,
    from: u64,
    reporter: &dyn Reporter,
) -> Result<Option<u64>, Failure> {
    let mut request = client.get(url);
    if from > 0 {
        request = request.header(RANGE, format!("bytes={from}-"));
    }
    let response = request.send().map_err(|error| failed(url, &error))?;
    // The local file is already full length. Its checksum is verified by the caller.
    if response.status() == StatusCode::RANGE_NOT_SATISFIABLE && from > 0 {
        return Ok(Some(from));
    }
    let mut response = check_status(url, response)?;
    let range = response.headers().get(CONTENT_RANGE).and_then(|range| range.to_str().ok());
    let resumes = response.status() == StatusCode::PARTIAL_CONTENT
        && range.is_some_and(|range| range.starts_with(&format!("bytes {from}-")));
    let total = match response.status() {
        StatusCode::PARTIAL_CONTENT => range.and_then(|range| range.rsplit_once('/')?.1.parse().ok()),
        _ => response.content_length(),
    };
    let mut at = if resumes { from } else { 0 };
    let mut file = OpenOptions::new().create(true).append(true).open(path).map_err(|e| cannot("write", path, &e))?;
    file.set_len(at).map_err(|error| cannot("write", path, &error))?;
    let progress = reporter.transfer("Downloading the release", total.unwrap_or(0));
    let mut buffer = vec![0; 256 << 10];
    loop {
        progress(at);
        let read = response.read(&mut buffer).map_err(|error| failed(url, &error))?;
        if read == 0 {
            return Ok(total);
        }
        at += read as u64;
        if at > FILE_MAX {
            return Err(Failure::new("MIRROR", format!("{url} is larger than the limit of {FILE_MAX} bytes")));
        }
        file.write_all(&buffer[..read]).map_err(|error| cannot("write", path, &error))?;
    }
}

fn check_status(url: &str, response: Response) -> Result<Response, Failure> {
    let status = response.status();
    match status.is_success() {
        true => Ok(response),
        false
            if status.is_server_error()
                || matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS) =>
        {
            let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
            wait::pause(Duration::from_secs(seconds.unwrap_or(0)).min(TIMEOUT));
            Err(failed(url, &io::Error::other(format!("the server returned {status}"))))
        }
        false => Err(Failure::new("MIRROR", format!("{url}: {status}"))
            .hint("check the mirror URL: it must serve the SHA256SUMS file that `kq release pack` writes")),
    }
}

fn failed(url: &str, error: &(dyn std::error::Error + 'static)) -> Failure {
    let chain = || std::iter::successors(Some(error), |error| error.source());
    if let Some(why) = chain().find_map(certificate_error) {
        return Failure::new("CERTIFICATE", format!("{url}: the server's certificate is not trusted"))
            .because(why)
            .hint("check the server address, or set SSL_CERT_FILE to a file of trusted CA certificates");
    }
    let why = chain().last().map(ToString::to_string);
    Failure { kind: Kind::Unreachable, ..Failure::new("MIRROR", format!("cannot download {url}")) }
        .because(why.unwrap_or_default())
        .hint("check the URL and that the server is up")
}

/// The reason why a certificate was rejected, if that is the error. I/O errors wrap it instead of exposing it as
/// `source`.
fn certificate_error(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    if let Some(inside) = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        return certificate_error(inside);
    }
    let error = error.downcast_ref::<rustls::Error>()?;
    matches!(error, rustls::Error::InvalidCertificate(_)).then(|| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};
    use std::net::TcpListener;

    /// Starts a server that sends one of `responses` per connection, and returns its URL.
    fn serve(responses: &'static [&'static str]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/f", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for response in responses {
                let (mut stream, _) = listener.accept().unwrap();
                BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
                write!(stream, "HTTP/1.1 {}", response.replacen("\r\n", "\r\nConnection: close\r\n", 1)).unwrap();
            }
        });
        url
    }

    #[test]
    fn a_busy_server_is_retried() {
        let url = serve(&["408 Timeout\r\n\r\n", "429 Busy\r\nRetry-After: 0\r\n\r\n", "200 OK\r\n\r\nlist"]);
        assert_eq!(text(&url).unwrap(), "list");
    }

    #[test]
    fn a_short_body_is_continued() {
        let url = serve(&[
            "200 OK\r\n\r\nab",
            "429 Busy\r\n\r\n",
            "206 Partial\r\nContent-Range: bytes 2-3/6\r\nContent-Length: 2\r\n\r\ncd",
            "206 Partial\r\nContent-Range: bytes 4-5/6\r\nContent-Length: 2\r\n\r\nef",
        ]);
        let target = tempfile::NamedTempFile::new().unwrap();
        file(&url, target.path(), &kq_cli_base::report::Silent, || false).unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"abcdef");
    }
}
