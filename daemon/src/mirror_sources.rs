//! Connections to the sources of mirrors. Each is a task that connects, logs in, reads responses, converts old record
//! formats and verifies checksums, so a source never delays the event loop. The node closes those that time out.

use kq::mirror::check_response;
use kq::mirror::old_formats::{convert_frame, needs_conversion};
use kq_connect::client::AsyncStream;
use kq_connect::tasks;
use kq_step::{ResponseCheck, SourceId, SourceRequest, SourceSecurity};
use kq_storage::SharedBytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinHandle;

/// A larger response is verified on a blocking thread, so that it does not delay other tasks.
const INLINE_CHECK_BYTES_MAX: usize = 256 << 10;

/// How often the node learns that a response is still arriving.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

type Post = Arc<dyn Fn(SourceResult) + Send + Sync>;

/// A response, or why the connection has ended. `None` while the response is arriving.
pub(crate) struct SourceResult {
    pub id: SourceId,
    pub response: Result<Option<(SharedBytes, ResponseCheck)>, String>,
}

struct Link {
    /// It needs no limit, because a connection has one request in flight.
    frames: UnboundedSender<Vec<u8>>,
    task: JoinHandle<()>,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

pub(crate) struct Sources {
    links: BTreeMap<SourceId, Link>,
    post: Post,
    /// Results that the node has yet to get.
    pub results: Vec<SourceResult>,
}

impl Sources {
    /// `post` gets each result, on any thread, and must not block.
    pub(crate) fn new(post: impl Fn(SourceResult) + Send + Sync + 'static) -> Sources {
        Sources { links: BTreeMap::new(), post: Arc::new(post), results: Vec::new() }
    }

    pub(crate) fn perform(&mut self, request: SourceRequest) {
        match request {
            SourceRequest::Connect { id, host, port, security } => match tasks::runtime() {
                Ok(runtime) => {
                    let (frames, requests) = unbounded_channel();
                    let post = Arc::clone(&self.post);
                    let task = runtime.spawn(async move {
                        if let Err(why) = serve(id, host, port, &security, requests, &post).await {
                            post(SourceResult { id, response: Err(why) });
                        }
                    });
                    self.links.insert(id, Link { frames, task });
                }
                Err(error) => {
                    (self.post)(SourceResult { id, response: Err(format!("cannot start a thread: {error}")) })
                }
            },
            // A task that has ended has reported why.
            SourceRequest::Send { id, frame } => drop(self.links.get(&id).map(|link| link.frames.send(frame))),
            SourceRequest::Close { id } => drop(self.links.remove(&id)),
        }
    }
}

/// Connects, and exchanges frames until the node closes the connection.
async fn serve(
    id: SourceId,
    host: String,
    port: u16,
    security: &SourceSecurity,
    mut requests: UnboundedReceiver<Vec<u8>>,
    post: &Post,
) -> Result<(), String> {
    let mut stream = AsyncStream::open(host, port, security.client.clone(), security.token_options.clone()).await?;
    while let Some(request) = requests.recv().await {
        let mut reported_at = Instant::now();
        let on_progress = || {
            if reported_at.elapsed() >= PROGRESS_INTERVAL {
                reported_at = Instant::now();
                post(SourceResult { id, response: Ok(None) });
            }
        };
        let response = stream.exchange_reporting(&request, on_progress).await?;
        let has_old_formats = needs_conversion(&request, &response);
        let is_slow = has_old_formats || response.len() > INLINE_CHECK_BYTES_MAX;
        let verify = move || {
            let converted = if has_old_formats { convert_frame(&request, &response) } else { None };
            let response = converted.unwrap_or(response);
            (check_response(&request, &response), response)
        };
        let (check, response) = if is_slow { tasks::blocking(verify).await } else { verify() };
        let bytes: SharedBytes = Arc::new(response);
        post(SourceResult { id, response: Ok(Some((bytes, check))) });
    }
    Ok(())
}
