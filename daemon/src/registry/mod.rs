//! Serves the schema registry's REST API.
//!
//! Every broker replays the registry's topic, and every broker writes to it. A change is decided on the state at some
//! offset, and the partition's leader appends it only if the log still ends there. Otherwise the broker catches up and
//! decides again, so two brokers never give out the same ID.

mod access;
mod store;
mod topic;

use crate::http::calls::LoopHandle;
use crate::http::{Authenticator, Client, Limits};
use crate::runtime::memory;
use access::Acls;
use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::http::request::Parts;
use axum::http::{HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use kq_base::limits::Pool;
use kq_base::monitoring::log_message::LogMessage;
use kq_registry::Error;
use kq_registry::api::{self, Access, Operation, Outcome, Unrestricted};
use kq_registry::store::{Record, Registry};
use kq_security::principal::Principal;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use store::{Append, Position, Snapshot, Store};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};
pub(crate) use topic::TopicSettings;

pub(crate) const LIMITS: Limits = Limits { connections_max: 1024, time_max: Duration::from_secs(60), keep_alive: true };

/// A schema of the largest size fits with its escapes.
const BODY_BYTES_MAX: usize = 2 * kq_registry::SCHEMA_BYTES_MAX;
const SMALL_BODY_BYTES_MAX: usize = 64 << 10;
/// The time after which a worker gives up an operation.
const WORK_TIME_MAX: Duration = Duration::from_secs(5);
const BODY_TIME_MAX: Duration = Duration::from_secs(10);
/// The time for an operation. It outlasts the election that follows a broker's crash.
const OPERATION_TIME_MAX: Duration = Duration::from_secs(20);
/// After this time without the leader, a read is answered from the records that this broker has.
const STALE_READ_AFTER: Duration = Duration::from_secs(1);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// The most operations that run at once on the blocking pool.
const WORKERS_MAX: usize = 4;

const HEADERS: [(HeaderName, &str); 2] =
    [(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];

struct Service {
    store: Store,
    logins: Authenticator,
    /// Set if the broker has an authorizer.
    authorizer: Option<LoopHandle>,
    workers: Arc<Semaphore>,
    /// The memory for the bodies of all requests, apart from small ones, which large ones must not hold up.
    body_bytes: Semaphore,
    /// The memory for all responses that clients have yet to read, apart from small ones.
    response_bytes: Arc<Semaphore>,
    /// Held by the change that is being written, so that this broker's changes do not conflict with each other.
    writer: Mutex<()>,
}

/// An operation, with the rights of its sender if they are restricted.
struct Call {
    operation: Operation,
    acls: Option<Acls>,
}

/// A response's body, which counts against the memory for responses until it is sent or its connection closes.
struct CountedBody {
    text: Box<str>,
    _memory: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

/// Starts following the topic, and returns the routes.
pub(crate) fn start(topic: TopicSettings, logins: Authenticator, event_loop: LoopHandle) -> io::Result<Router> {
    let service = Service {
        authorizer: topic.broker.security.authorizer.is_some().then(|| event_loop.clone()),
        store: Store::start(topic, event_loop)?,
        logins,
        workers: Arc::new(Semaphore::new(WORKERS_MAX)),
        body_bytes: Semaphore::new(memory::limit().of(Pool::RegistryRequests).max(BODY_BYTES_MAX)),
        response_bytes: Arc::new(Semaphore::new(memory::limit().of(Pool::RegistryResponses))),
        writer: Mutex::new(()),
    };
    Ok(Router::new().fallback(handle).with_state(Arc::new(service)))
}

async fn handle(State(service): State<Arc<Service>>, request: Request) -> Response {
    let (mut parts, body) = request.into_parts();
    let client = parts.extensions.remove::<Client>().expect("the server adds the client to each request");
    let principal = match service.logins.authenticate(&client, &parts.headers).await {
        Ok(principal) => principal,
        Err(refusal) => {
            let error = Error::new(refusal.status().as_u16().into(), refusal.message());
            return refusal.respond((HEADERS, error.to_json().to_string()));
        }
    };
    match service.answer(parts, body, principal, client.ip.to_string()).await {
        Ok(body) => (HEADERS, body).into_response(),
        Err(error) => {
            let status = StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            (status, HEADERS, error.to_json().to_string()).into_response()
        }
    }
}

fn parse(parts: &Parts, body: &[u8]) -> Result<Operation, Error> {
    let header = |name: &str| parts.headers.get(name).map(|value| value.to_str().unwrap_or_default());
    Operation::parse(&api::Request {
        method: parts.method.as_str(),
        path: parts.uri.path(),
        query: parts.uri.query().unwrap_or_default(),
        content_type: header("content-type"),
        accepts_new_fields: header("confluent-accept-unknown-properties")
            .is_some_and(|it| it.eq_ignore_ascii_case("true")),
        body,
    })
}

impl Service {
    async fn answer(&self, parts: Parts, body: Body, principal: Principal, host: String) -> Result<Bytes, Error> {
        let too_slow = |_| Error::new(408, format!("The request's body took more than {} s.", BODY_TIME_MAX.as_secs()));
        let (body, _memory) = timeout(BODY_TIME_MAX, self.read_body(body)).await.map_err(too_slow)??;
        let method = parts.method.clone();
        let uri = parts.uri.clone();
        let operation = match body.len() {
            0..=SMALL_BODY_BYTES_MAX => parse(&parts, &body)?,
            _ => self.compute(move || parse(&parts, &body)).await?,
        };
        let acls = self.authorizer.clone().map(|event_loop| Acls::new(event_loop, principal.clone(), host.clone()));
        let call = Arc::new(Call { operation, acls });
        let Ok(outcome) = timeout(OPERATION_TIME_MAX, self.run(&call)).await else {
            let why = self.store.problem().unwrap_or_else(|| "the registry is busy".to_owned());
            let effect = if call.operation.is_change() { " The change may still take effect." } else { "" };
            return Err(Error::new(Error::TIMEOUT, format!("The operation timed out: {why}.{effect}")));
        };
        let Outcome { body, records } = outcome?;
        if !records.is_empty() {
            let message =
                LogMessage::new("changed the schema registry").field("principal", &principal).field("host", host);
            tracing::info!("{}", message.field("request", format!("{method} {uri}")).finish());
        }
        if body.len() <= SMALL_BODY_BYTES_MAX || !records.is_empty() {
            return Ok(body.into());
        }
        let bytes = body.len().min(memory::limit().of(Pool::RegistryResponses));
        let memory = Arc::clone(&self.response_bytes).try_acquire_many_owned(bytes as u32);
        let memory = memory.map_err(|_| Error::new(503, "Too many large responses are being sent. Try again."))?;
        Ok(Bytes::from_owner(CountedBody { text: body.into(), _memory: memory }))
    }

    async fn read_body(&self, body: Body) -> Result<(Bytes, Option<SemaphorePermit<'_>>), Error> {
        let too_large =
            || Error::new(413, format!("The request's body is incomplete or exceeds {BODY_BYTES_MAX} bytes."));
        let length =
            body.size_hint().exact().map_or(BODY_BYTES_MAX, |length| usize::try_from(length).unwrap_or(usize::MAX));
        let memory = match length {
            0 => return Ok((Bytes::new(), None)),
            _ if length <= SMALL_BODY_BYTES_MAX => None,
            _ if length <= BODY_BYTES_MAX => self.body_bytes.acquire_many(length as u32).await.ok(),
            _ => return Err(too_large()),
        };
        Ok((axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| too_large())?, memory))
    }

    async fn run(&self, call: &Arc<Call>) -> Result<Outcome, Error> {
        if call.operation.is_immutable()
            && let Some(outcome) = self.try_without_leader(call).await
        {
            return Ok(outcome);
        }
        let mut snapshot = match timeout(STALE_READ_AFTER, self.store.catch_up()).await {
            Ok(Some(snapshot)) => snapshot,
            _ => match self.try_without_leader(call).await {
                Some(outcome) => return Ok(outcome),
                None => match self.store.refusal() {
                    Some(why) => return Err(Error::new(Error::STORE, format!("The registry is unavailable: {why}"))),
                    None => self.wait_for_leader().await,
                },
            },
        };
        let mut writing = None;
        loop {
            let outcome = self.execute(call, snapshot.registry).await?;
            if outcome.records.is_empty() {
                return Ok(outcome);
            }
            if writing.is_none() {
                writing = Some(self.writer.lock().await);
            }
            if self.append(snapshot.position, outcome.records.as_slice().into()).await? {
                return Ok(outcome);
            }
            snapshot = self.wait_for_leader().await;
        }
    }

    /// Answers from the replayed records, unless the answer is an error, which a later record could change.
    async fn try_without_leader(&self, call: &Arc<Call>) -> Option<Outcome> {
        let registry = self.store.registry()?;
        let outcome = self.execute(call, registry).await.ok()?;
        outcome.records.is_empty().then_some(outcome)
    }

    async fn wait_for_leader(&self) -> Snapshot {
        loop {
            if let Some(snapshot) = self.store.catch_up().await {
                return snapshot;
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    /// Returns whether the records are committed. If not, other records have taken their place.
    async fn append(&self, at: Position, records: Arc<[Record]>) -> Result<bool, Error> {
        loop {
            match self.store.append(at, Arc::clone(&records)).await {
                Append::Committed => return Ok(true),
                Append::Overtaken => return Ok(false),
                Append::Refused(why) => {
                    return Err(Error::new(Error::STORE, format!("Cannot store the change: {why}")));
                }
                Append::Undecided => sleep(RETRY_BACKOFF).await,
            }
        }
    }

    async fn execute(&self, call: &Arc<Call>, registry: Arc<Registry>) -> Result<Outcome, Error> {
        if call.acls.is_none() && call.operation.is_quick() {
            return call.operation.execute(&registry, &Unrestricted);
        }
        let call = Arc::clone(call);
        let work = move || {
            let access: &dyn Access = match &call.acls {
                Some(acls) => acls,
                None => &Unrestricted,
            };
            let start = Instant::now();
            call.operation.execute_until(&registry, access, &|| start.elapsed() > WORK_TIME_MAX)
        };
        self.compute(work).await
    }

    /// Runs work that parses or blocks. It keeps its place among the workers even if its request has timed out.
    async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let permit = Arc::clone(&self.workers).acquire_owned().await;
        let task = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        task.await.unwrap_or_else(|_| Err(Error::new(500, "Internal error: see the broker's server.log.")))
    }
}
