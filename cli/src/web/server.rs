//! The HTTP server. It checks each request with the [`Guard`], then runs the handler on a worker thread.

mod sign_in;

use super::clients::{Clients, is_broker_lost};
use super::forms::Forms;
use super::guard::{Guard, Refusal};
use super::lag_history::LagHistory;
use super::login::Login;
use super::login_limit::LoginLimit;
use super::overview::{self, Monitor};
use super::recent::Recent;
use super::request::{NOTICE, Request};
use super::route::Reply;
use super::submissions::Submissions;
use super::templates::{INTERNAL, asset, environment, internal_failure, template_failure};
use super::{lock, pages, token};
use axum::Router;
use axum::extract::{self, ConnectInfo, DefaultBodyLimit, Form, FromRequest, Query, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::{Failure, Kind, REGISTRY_AUTHENTICATION_FAILED, REGISTRY_UNREACHABLE};
use kq_client::connection::Settings;
use minijinja::value::merge_maps;
use minijinja::{Environment, Value, context};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Enough for a record of Kafka's default maximum size, with every byte percent-encoded.
const BODY_BYTES_MAX: usize = 4 << 20;
/// Pages that are rendered at the same time. Further requests wait.
const WORKER_THREADS_MAX: usize = 16;
/// Notices whose page has not been loaded yet.
const NOTICES_MAX: usize = 1_000;
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Failure code for a change that a read-only console refuses.
const READ_ONLY: &str = "READ_ONLY";

const RESPONSE_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    // The URL holds the token. With `no-referrer`, browsers would send `Origin: null` with forms.
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-resource-policy", "same-origin"),
    // Pages show records, which must not reach the browser's disk cache.
    ("cache-control", "no-store"),
];

type Params = Vec<(String, String)>;

/// A console that is bound to its port.
pub(crate) struct Server {
    listener: TcpListener,
    /// The scheme, host and port of the console's URL.
    origin: String,
    console: Arc<Console>,
}

/// The state that all requests share.
struct Console {
    guard: Guard,
    login_limit: Mutex<LoginLimit>,
    notices: Mutex<Recent<String>>,
    forms: Forms,
    submissions: Submissions,
    clients: Clients,
    monitor: Arc<Monitor>,
    lag_history: Arc<LagHistory>,
    templates: Environment<'static>,
}

impl Server {
    /// Binds the address, with any free port for port 0. Does not connect to the cluster.
    ///
    /// # Errors
    /// If the port is in use.
    pub(crate) fn bind(
        settings: Settings,
        address: SocketAddr,
        login: Option<Login>,
        read_only: bool,
    ) -> Result<Server, Failure> {
        let listener = TcpListener::bind(address).map_err(|error| {
            Failure::new("IO", format!("cannot listen on {address}"))
                .because(error)
                .hint("choose another --port, or leave it out to use any free port")
        })?;
        let address = listener.local_addr().map_err(io_failure)?;
        let origin = login.as_ref().and_then(Login::origin).map_or_else(|| format!("http://{address}"), str::to_owned);
        let guard = Guard::new(login, read_only)?;
        let mut templates = environment(&settings, &guard.root(), read_only)?;
        templates.add_global("has_login", guard.login().is_some());
        let clients = Clients::new(settings);
        let console = Console {
            guard,
            login_limit: Mutex::default(),
            notices: Mutex::new(Recent::new(NOTICES_MAX)),
            forms: Forms::default(),
            submissions: Submissions::default(),
            clients,
            monitor: Arc::default(),
            lag_history: Arc::default(),
            templates,
        };
        Ok(Server { listener, origin, console: Arc::new(console) })
    }

    /// The URL of the overview, including any token.
    pub(crate) fn url(&self) -> String {
        format!("{}{}", self.origin, self.console.guard.root())
    }

    /// Serves requests until `stop` is set.
    ///
    /// # Errors
    /// If the system refuses a thread or a file descriptor.
    pub(crate) fn run(self, stop: &AtomicBool) -> Result<(), Failure> {
        let Server { listener, console, .. } = self;
        let shared = Arc::clone(&console);
        std::thread::Builder::new()
            .name("kq-ui-monitor".into())
            .spawn(move || shared.monitor.run(&shared.clients))
            .map_err(io_failure)?;
        let shared = Arc::clone(&console);
        std::thread::Builder::new()
            .name("kq-ui-lag".into())
            .spawn(move || shared.lag_history.run(&shared.clients))
            .map_err(io_failure)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(WORKER_THREADS_MAX)
            .build()
            .map_err(io_failure)?;
        let result = runtime.block_on(serve(listener, console, stop));
        // A handler may still be waiting for a broker.
        runtime.shutdown_background();
        result.map_err(io_failure)
    }
}

fn io_failure(error: io::Error) -> Failure {
    Failure::new("IO", "cannot start the web console").because(error)
}

async fn serve(listener: TcpListener, console: Arc<Console>, stop: &AtomicBool) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    // There is one axum handler, so no route can miss the guard.
    let router: Router =
        Router::new().fallback(handle).layer(DefaultBodyLimit::max(BODY_BYTES_MAX)).with_state(console);
    let service = router.into_make_service_with_connect_info::<SocketAddr>();
    tokio::spawn(axum::serve(listener, service).into_future());
    while !stop.load(Ordering::Relaxed) {
        tokio::time::sleep(STOP_POLL_INTERVAL).await;
    }
    Ok(())
}

async fn handle(
    State(console): State<Arc<Console>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    request: extract::Request,
) -> Response {
    let mut response = respond(console, peer.ip(), request).await;
    for (name, value) in RESPONSE_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn respond(console: Arc<Console>, peer: IpAddr, request: extract::Request) -> Response {
    let login = console.guard.login();
    let has_session = login.is_some_and(|login| login.sessions.is_active(request.headers(), Instant::now()));
    if !has_session && let Some(refusal) = sign_in::limit(&console, peer) {
        return refusal;
    }
    if let Some(login) = login
        && matches!(login.strip_root(request.uri().path()), sign_in::LOGIN_PATH | sign_in::LOGOUT_PATH)
    {
        return sign_in::respond(&console, login, peer, request).await;
    }
    let method = if request.method() == Method::HEAD { Method::GET } else { request.method().clone() };
    let admitted = console.guard.admit(&method, request.uri().path(), request.headers());
    let path = match admitted.map(|rest| rest.strip_prefix('/').map(str::to_owned)) {
        Ok(Some(path)) => path,
        // Relative links need the slash after the token.
        Ok(None) => return Redirect::to(&console.guard.root()).into_response(),
        Err(Refusal::ReadOnly) => {
            return console.error_page(&method, "", &Failure::new(READ_ONLY, Refusal::ReadOnly.message()), None);
        }
        Err(Refusal::Login) => return sign_in::ask(&console, peer, &request),
        // Plain text, because the layout's links contain the token.
        Err(refusal) => return (StatusCode::FORBIDDEN, refusal.message()).into_response(),
    };
    if let Some((content_type, content)) = asset(&path) {
        return ([(header::CONTENT_TYPE, content_type)], content).into_response();
    }
    let params = match read_params(request).await {
        Ok(params) => params,
        Err(failure) => return console.error_page(&method, &path, &failure, None),
    };
    let request =
        Request { params, monitor: Arc::clone(&console.monitor), lag_history: Arc::clone(&console.lag_history) };
    let worker = Arc::clone(&console);
    let task = tokio::task::spawn_blocking(move || {
        let page = worker.page(&method, &path, &request);
        page.unwrap_or_else(|failure| worker.error_page(&method, &path, &failure, Some(&request)))
    });
    task.await.unwrap_or_else(|_| console.error_page(&Method::GET, "", &internal_failure(), None))
}

async fn read_params(request: extract::Request) -> Result<Params, Failure> {
    let Query(query) = Query::<Params>::try_from_uri(request.uri())
        .map_err(|error| Failure::usage("cannot read the query").because(error))?;
    if request.method() != Method::POST {
        return Ok(query);
    }
    let Form(mut params) = Form::<Params>::from_request(request, &()).await.map_err(|error| {
        let hint = format!("a form must be URL-encoded and at most {} MiB", BODY_BYTES_MAX >> 20);
        Failure::usage("cannot read the form").because(error).hint(hint)
    })?;
    params.extend(query);
    Ok(params)
}

impl Console {
    fn login_limit(&self) -> MutexGuard<'_, LoginLimit> {
        self.login_limit.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs the route's handler and renders its reply. Blocks.
    fn page(&self, method: &Method, path: &str, request: &Request) -> Result<Response, Failure> {
        let mut routes = overview::ROUTES.iter().chain(pages::ROUTES);
        let route = routes.find(|route| route.method == *method && route.path == path);
        let route = route.ok_or_else(|| Failure::new("NOT_FOUND", "the console has no such page"))?;
        self.lag_history.keep_sampling();
        let act = || self.clients.with(|kafka| (route.handler)(request, kafka));
        let reply = if *method == Method::POST { self.submissions.once(path, request, act) } else { act() };
        match reply? {
            Reply::Redirect { url, notice } => {
                let id = token::random()?;
                let separator = if url.ends_with('?') { "" } else { "&" };
                let url = format!("{url}{separator}{NOTICE}={id}");
                lock(&self.notices).insert(id, notice, 1);
                Ok(Redirect::to(&url).into_response())
            }
            Reply::Download { name, content_type, body } => {
                let disposition = format!("attachment; filename=\"{name}\"");
                let headers =
                    [(header::CONTENT_TYPE, content_type.to_owned()), (header::CONTENT_DISPOSITION, disposition)];
                Ok((headers, body).into_response())
            }
            Reply::Page { template, context: own } => {
                // Reversed, so that the first of a repeated parameter wins, as in `Request::get`.
                let params: BTreeMap<String, String> = request.params.iter().rev().cloned().collect_map();
                let notice = request.get(NOTICE).and_then(|id| lock(&self.notices).remove(id));
                let html = self.render(template, merge_maps([own, context! { path, params, notice }]))?;
                Ok(Html(html).into_response())
            }
        }
    }

    fn error_page(&self, method: &Method, path: &str, failure: &Failure, request: Option<&Request>) -> Response {
        let (status, title) = classify(failure);
        let can_retry = *method == Method::GET && status.is_server_error();
        let form = match request {
            Some(request) if *method == Method::POST => self.forms.submitted(request),
            Some(request) if status.is_client_error() => self.forms.queried(path, request),
            _ => None,
        };
        let form = form.map(Value::from_safe_string);
        let name = request.and_then(|request| request.get("name"));
        match self.render("error.html", context! { path, title, failure, can_retry, form, name }) {
            Ok(html) => (status, Html(html)).into_response(),
            Err(_) => (status, failure.message.clone()).into_response(),
        }
    }

    fn render(&self, template: &str, context: Value) -> Result<String, Failure> {
        let page = self.templates.get_template(template).and_then(|template| template.render(context));
        self.forms.register(&page.map_err(template_failure)?)
    }
}

/// Returns the status and the heading of a failure's error page.
fn classify(failure: &Failure) -> (StatusCode, &'static str) {
    let code = failure.code.as_str();
    if code == REGISTRY_UNREACHABLE {
        (StatusCode::SERVICE_UNAVAILABLE, "The schema registry is not responding")
    } else if code == REGISTRY_AUTHENTICATION_FAILED {
        (StatusCode::BAD_GATEWAY, "Cannot log in to the schema registry")
    } else if is_broker_lost(failure) {
        (StatusCode::SERVICE_UNAVAILABLE, "A broker is not responding")
    } else if failure.is_authentication() {
        (StatusCode::BAD_GATEWAY, "Cannot log in to the cluster")
    } else if failure.kind == Kind::Usage {
        (StatusCode::BAD_REQUEST, "The input is not valid")
    } else if failure.is(ErrorCode::UnknownTopicOrPartition) || failure.is_not_found() {
        (StatusCode::NOT_FOUND, "Not found")
    } else if code == READ_ONLY || failure.is_authorization() {
        (StatusCode::FORBIDDEN, "Not allowed")
    } else if code == INTERNAL {
        (StatusCode::INTERNAL_SERVER_ERROR, "Internal error")
    } else {
        (StatusCode::UNPROCESSABLE_ENTITY, "The request failed")
    }
}
