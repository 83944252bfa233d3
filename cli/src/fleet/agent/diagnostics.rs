//! Sends the files of a [diagnostic bundle](crate::bundle) from a host, with secrets already removed.

use super::daemons::{kqd_processes, ports};
use super::link::FRAME_BYTES_MAX;
use super::metrics::scrape;
use super::service::{Deployment, http};
use super::tail::copy_end;
use super::{AgentRequest, Link};
use crate::bundle::{metadata, settings};
use crate::topology::BrokerAccess;
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Timeout of each section of the metadata.
const METADATA_TIMEOUT: Duration = Duration::from_secs(10);
/// The port in the default `http.listener`.
const HTTP_PORT_DEFAULT: u16 = 9644;

/// Request: send one file as binary frames. An empty frame ends it, also after a failure.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ReadDiagnostic {
    /// The end of a rotated log.
    Log { path: PathBuf, bytes_max: u64 },
    /// The configuration file, without secrets.
    Settings(Deployment),
    /// The `/metrics` page. Without a deployment, it is read from a kqd that listens on the default port.
    Metrics(Option<Deployment>),
    /// The cluster's metadata, as JSON.
    Metadata(BrokerAccess),
}

impl AgentRequest for ReadDiagnostic {
    const NAME: &'static str = "diagnostic";
    type Response = ();

    fn idle_timeout(&self) -> Duration {
        // The metadata is the slowest file: a first request, and then the sections.
        METADATA_TIMEOUT * (metadata::SECTIONS.len() as u32 + 1)
    }

    fn handle(self, link: &mut Link) -> Result<(), Failure> {
        let outcome = self.write_to(&mut Frames(link));
        link.send(&[]).map_err(cannot_send)?;
        outcome
    }
}

impl ReadDiagnostic {
    fn write_to(self, out: &mut dyn Write) -> Result<(), Failure> {
        let text = match self {
            ReadDiagnostic::Log { path, bytes_max } => {
                return copy_end(&path, bytes_max, out).map_err(|error| cannot_read(&path, error));
            }
            ReadDiagnostic::Settings(deployment) => {
                let path = deployment.config();
                let entries = kq_connect::input::read_properties(&path).map_err(|error| cannot_read(&path, error))?;
                settings::without_secrets(&entries)
            }
            ReadDiagnostic::Metrics(Some(deployment)) => {
                scrape(http::listener_address(&deployment, &http::settings(&deployment)?))?
            }
            ReadDiagnostic::Metrics(None) => {
                if !kqd_processes().iter().any(|(_, process)| ports(process).contains(&HTTP_PORT_DEFAULT)) {
                    let message = format!("no kqd of the ssh user listens on port {HTTP_PORT_DEFAULT}");
                    return Err(Failure::new("METRICS", message));
                }
                scrape(Some(("127.0.0.1".to_owned(), HTTP_PORT_DEFAULT)))?
            }
            ReadDiagnostic::Metadata(access) => {
                format!("{:#}\n", metadata::fetch(&mut access.client(METADATA_TIMEOUT)?)?)
            }
        };
        out.write_all(text.as_bytes()).map_err(cannot_send)
    }
}

fn cannot_read(path: &Path, error: io::Error) -> Failure {
    Failure::new("BUNDLE", format!("cannot read {}", path.display())).because(error)
}

fn cannot_send(error: io::Error) -> Failure {
    Failure::new("AGENT", "cannot send a file of the bundle").because(error)
}

/// Turns writes into non-empty frames.
struct Frames<'a>(&'a mut Link);

impl Write for Frames<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let frame = &bytes[..bytes.len().min(FRAME_BYTES_MAX)];
        if !frame.is_empty() {
            self.0.send(frame)?;
        }
        Ok(frame.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
