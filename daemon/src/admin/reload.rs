//! `POST /config/reload`: reads the configuration and the TLS stores again on a worker thread, and builds the
//! responses.

use crate::cli::{self, Options};
use crate::http::{HttpResponse, Page};
use crate::runtime::mailbox::Sender;
use crate::runtime::thread_pool::ThreadPool;
use crate::tls::Contexts;
use kq_config::{BrokerSettings, Reload};
use serde_json::json;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Maximum number of reads in progress, so that requests do not accumulate while the file system hangs.
const READS_MAX: usize = 8;

/// The result of reading the configuration for one request.
pub(crate) struct ConfigRead {
    pub reply: oneshot::Sender<Page>,
    /// The settings, or one line per problem.
    pub settings: Result<Box<BrokerSettings>, Vec<String>>,
}

/// Reads the configuration from the same sources as at startup.
pub(crate) struct ConfigReader {
    options: Options,
    tls: Arc<Contexts>,
    /// One thread, so that an older version of the file is never applied after a newer one.
    thread: ThreadPool,
    in_progress: usize,
    finished: Vec<ConfigRead>,
}

impl ConfigReader {
    pub(crate) fn new(options: Options, tls: Arc<Contexts>) -> ConfigReader {
        let thread = ThreadPool::on_runtime(1);
        ConfigReader { options, tls, thread, in_progress: 0, finished: Vec::new() }
    }

    /// Starts a read, whose result is posted to `mailbox`, or refuses the request if too many are in progress.
    pub(crate) fn start(&mut self, reply: oneshot::Sender<Page>, mailbox: Sender<ConfigRead>) {
        if self.in_progress >= READS_MAX {
            let _ = reply.send(unavailable("earlier reloads are still reading the configuration").into());
            return;
        }
        self.in_progress += 1;
        let options = self.options.clone();
        let tls = Arc::clone(&self.tls);
        self.thread.run(move || {
            let settings = read(&options).and_then(|settings| {
                let problems = tls.reload();
                if problems.is_empty() { Ok(settings) } else { Err(problems) }
            });
            mailbox.post(ConfigRead { reply, settings });
        });
    }

    pub(crate) fn complete(&mut self, read: ConfigRead) {
        self.in_progress -= 1;
        self.finished.push(read);
    }

    /// Takes the finished reads, oldest first.
    pub(crate) fn take_finished(&mut self) -> Vec<ConfigRead> {
        std::mem::take(&mut self.finished)
    }
}

fn read(options: &Options) -> Result<Box<BrokerSettings>, Vec<String>> {
    // A pipe is empty the second time, which would reset every setting to its default.
    if let Some(file) = options.config.as_ref().filter(|file| file.exists() && !file.is_file()) {
        return Err(vec![format!("cannot read {} again: it is not a regular file", file.display())]);
    }
    cli::settings(options).map(|loaded| Box::new(loaded.settings))
}

/// Logs a successful reload and builds its response. Values are left out, because they may be secrets.
pub(crate) fn report(reload: &Reload) -> HttpResponse {
    let list = |names: &[String]| if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    let applied = list(&reload.applied);
    let restart_required = list(&reload.restart_required);
    tracing::info!("reloaded the configuration; applied: {applied}; restart required: {restart_required}");
    let body = json!({ "applied": reload.applied, "restart_required": reload.restart_required });
    ("200 OK", "application/json", format!("{body}\n"))
}

/// Logs an invalid configuration and builds its response.
pub(crate) fn report_invalid(problems: &[String]) -> HttpResponse {
    tracing::warn!("the configuration was not reloaded: {}", problems.join("; "));
    errors("422 Unprocessable Content", problems)
}

/// The response to a request from another host.
pub(crate) fn forbidden() -> HttpResponse {
    errors("403 Forbidden", &["a reload must be requested from kqd's own host".to_owned()])
}

/// The response to a request that may succeed later.
pub(crate) fn unavailable(reason: &str) -> HttpResponse {
    errors("503 Service Unavailable", &[reason.to_owned()])
}

fn errors(status: &'static str, lines: &[String]) -> HttpResponse {
    (status, "application/json", format!("{}\n", json!({ "errors": lines })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_regular_file_is_read_again() {
        let options = cli::parse([std::ffi::OsString::from("/dev/null")]).unwrap();
        assert_eq!(read(&options).unwrap_err(), ["cannot read /dev/null again: it is not a regular file"]);
    }
}
