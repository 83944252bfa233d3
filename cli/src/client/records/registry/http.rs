//! Requests to a schema registry: its URLs, TLS and credentials, retries, and its errors as failures.

use crate::connection::{Settings, URL_SETTING};
use kq_cli_base::failure::{
    Failure, INVALID_SCHEMA, Kind, NOT_SOFT_DELETED, REGISTRY_AUTHENTICATION_FAILED, REGISTRY_AUTHORIZATION_FAILED,
    REGISTRY_ERROR, REGISTRY_UNREACHABLE, ROUTE_NOT_FOUND,
};
use kq_cli_base::wait::Wait;
use kq_config::excerpt;
use kq_config::security::{Credentials, Secret, TlsSettings, TrustStore};
use kq_registry::Error;
use reqwest::blocking::{Client, RequestBuilder};
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::redirect::Policy;
use reqwest::{Method, StatusCode, Url};
use serde_json::Value;
use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const RESPONSE_BYTES_MAX: u64 = 256 << 20;
const RETRY_BACKOFF: Duration = Duration::from_millis(200);
/// The most characters of the registry's message. It may list many incompatibilities.
const MESSAGE_CHARS_MAX: usize = 4000;

enum Login {
    Basic(String, Secret),
    Bearer(Secret),
    /// The brokers' login, which is sent only to these URLs' hosts or, without a list, to any.
    OfBrokers(Option<Vec<String>>),
}

/// A connection to a schema registry. It connects lazily.
pub struct Registry {
    client: Client,
    urls: Vec<Url>,
    login: Login,
    settings: Settings,
    /// The index of the URL that has answered last.
    current: AtomicUsize,
    has_answered: AtomicBool,
}

impl Registry {
    /// The registry of these settings, if they name one.
    ///
    /// # Errors
    /// A usage error if a setting is invalid.
    pub fn from_settings(settings: &Settings) -> Result<Option<Registry>, Failure> {
        let texts = settings.get(URL_SETTING).unwrap_or_default().split(',').map(str::trim);
        let urls: Vec<Url> = texts.filter(|text| !text.is_empty()).map(parse_url).collect::<Result<_, _>>()?;
        if urls.is_empty() {
            return Ok(None);
        }
        // Schemas and credentials go to the given hosts only.
        let builder = Client::builder()
            .dns_resolver(kq_connect::client::http_resolver())
            .http1_only()
            .redirect(Policy::none())
            .no_proxy();
        let builder =
            builder.user_agent(concat!("kq/", env!("CARGO_PKG_VERSION"))).connect_timeout(settings.connect_timeout);
        let builder = match urls.iter().any(|url| url.scheme() == "https") {
            true => builder.tls_backend_preconfigured(tls_config(settings)?),
            // A machine without CA certificates can still use an http URL.
            false => builder.tls_certs_only([]),
        };
        let client =
            builder.build().map_err(|error| Failure::new("HTTP", "cannot create the HTTP client").because(error))?;
        let login = login(settings)?;
        let settings = settings.clone();
        Ok(Some(Registry {
            client,
            urls,
            login,
            settings,
            current: AtomicUsize::new(0),
            has_answered: AtomicBool::new(false),
        }))
    }

    /// Like [`Registry::from_settings`], for a command that cannot do without.
    ///
    /// # Errors
    /// A usage error if no registry is named.
    pub fn required(settings: &Settings) -> Result<Registry, Failure> {
        Registry::from_settings(settings)?.ok_or_else(|| {
            Failure::usage("no schema registry is known").hint(format!(
                "pass --registry URL, or add it to a profile: `kq profile create … -X {URL_SETTING}=URL`"
            ))
        })
    }

    pub(super) fn get(&self, path: &[&str], query: &[(&str, &str)]) -> Result<Value, Failure> {
        self.call(Method::GET, path, query, None)
    }

    /// Sends a request to one URL after another. A registry that has answered before gets until the timeout to return.
    pub(super) fn call(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<Value, Failure> {
        // A URL drops such a segment, and the request would reach another route.
        if let Some(name) = path.iter().find(|name| matches!(**name, "" | "." | "..")) {
            return Err(Failure::usage(format!("'{name}' cannot be the name of a subject")));
        }
        let wait = Wait::every(RETRY_BACKOFF).within(self.settings.timeout);
        let mut attempts = 0;
        loop {
            let index = self.current.load(Ordering::Relaxed);
            let mut url = self.urls[index].clone();
            url.path_segments_mut().expect("an http URL has a path").pop_if_empty().extend(path);
            if !query.is_empty() {
                url.query_pairs_mut().extend_pairs(query);
            }
            let origin = url.origin().ascii_serialization();
            let request = self.request(method.clone(), url, body)?.timeout(wait.left());
            let blocked = kq_cli_base::stall::blocked(format!("the schema registry at {origin} has not responded"));
            let failure = match send(request) {
                Ok((status, answer)) => {
                    self.has_answered.store(true, Ordering::Relaxed);
                    match (status, answer) {
                        (200..300, Some(answer)) => return Ok(answer),
                        (502..=504, answer) => refusal(&origin, status, answer),
                        (_, answer) => return Err(refusal(&origin, status, answer)),
                    }
                }
                Err(error) => unreachable_registry(&origin, &*error),
            };
            drop(blocked);
            kq_cli_base::stall::retrying(wait.began(), kq_cli_base::stall::describe(&failure));
            attempts += 1;
            self.current.store((index + 1) % self.urls.len(), Ordering::Relaxed);
            let has_tried_all = attempts % self.urls.len() == 0;
            if wait.left() <= RETRY_BACKOFF || (has_tried_all && !self.has_answered.load(Ordering::Relaxed)) {
                return Err(failure);
            }
            if has_tried_all {
                wait.pause();
            }
        }
    }

    fn request(&self, method: Method, url: Url, body: Option<&Value>) -> Result<RequestBuilder, Failure> {
        let is_broker = |hosts: &Vec<String>| {
            let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
            url.scheme() == "https" && hosts.iter().any(|known| known.eq_ignore_ascii_case(host))
        };
        let security = &self.settings.security;
        let inherited = security.config().sasl.as_ref();
        let inherited = inherited
            .filter(|_| matches!(&self.login, Login::OfBrokers(hosts) if hosts.as_ref().is_none_or(is_broker)));
        let request = self.client.request(method, url).header(ACCEPT, MEDIA_TYPE);
        let request = match (&self.login, inherited) {
            (Login::Basic(username, password), _) | (_, Some(Credentials::Password { username, password, .. })) => {
                request.basic_auth(username, Some(password.expose()))
            }
            (Login::Bearer(token), _) => request.bearer_auth(token.expose()),
            (_, Some(Credentials::OAuth(client))) => request.bearer_auth(security.token(client)?.expose()),
            (_, Some(Credentials::Kerberos(_) | Credentials::DelegationToken { .. }) | None) => request,
        };
        Ok(match body {
            Some(body) => request.header(CONTENT_TYPE, MEDIA_TYPE).body(body.to_string()),
            None => request,
        })
    }
}

fn parse_url(text: &str) -> Result<Url, Failure> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or_else(|| Failure::usage("the schema registry's address must be an http:// or https:// URL"))?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(Failure::usage("the schema registry's URL contains credentials, which messages would reveal")
            .hint("put basic.auth.user.info=USER:PASSWORD in the profile or in the file of --command-config"));
    }
    Ok(url)
}

fn login(settings: &Settings) -> Result<Login, Failure> {
    if settings.get(kq_config::declared!(Client, "basic.auth.credentials.source")) == Some("SASL_INHERIT") {
        return Ok(Login::OfBrokers(None));
    }
    if let Some(pair) = settings.get(kq_config::declared!(Client, "basic.auth.user.info")) {
        let (user, password) =
            pair.split_once(':').ok_or_else(|| Failure::usage("basic.auth.user.info: expected USER:PASSWORD"))?;
        return Ok(Login::Basic(user.to_owned(), Secret::new(password)));
    }
    let hosts = || Login::OfBrokers(Some(settings.seeds.iter().map(|(host, _)| host.clone()).collect()));
    Ok(settings
        .get(kq_config::declared!(Client, "bearer.auth.token"))
        .map_or_else(hosts, |token| Login::Bearer(Secret::new(token))))
}

/// The brokers' TLS settings, with the registry's own truststore if it has one.
fn tls_config(settings: &Settings) -> Result<rustls::ClientConfig, Failure> {
    let mut tls: TlsSettings = settings.security.config().tls.clone().unwrap_or_default();
    if let Some(path) = settings.get(kq_config::declared!(Client, "schema.registry.ssl.truststore.location")) {
        let password =
            settings.get(kq_config::declared!(Client, "schema.registry.ssl.truststore.password")).map(Secret::new);
        tls.truststore = Some(TrustStore::File { path: path.to_owned(), password });
    }
    let config = kq_connect::tls::client_config(&tls);
    config
        .map(Arc::unwrap_or_clone)
        .map_err(|error| Failure::usage("cannot set up TLS for the schema registry").because(error))
}

/// The status, and the body if it is JSON.
fn send(request: RequestBuilder) -> Result<(u16, Option<Value>), Box<dyn std::error::Error>> {
    let response = request.send().map_err(reqwest::Error::without_url)?;
    let status = response.status().as_u16();
    let mut body = Vec::new();
    response.take(RESPONSE_BYTES_MAX).read_to_end(&mut body)?;
    Ok((status, serde_json::from_slice(&body).ok()))
}

fn unreachable_registry(origin: &str, error: &dyn std::error::Error) -> Failure {
    let cause = std::iter::successors(Some(error), |error| error.source()).last().unwrap_or(error);
    Failure::new(REGISTRY_UNREACHABLE, format!("cannot reach the schema registry at {origin}"))
        .because(cause)
        .hint("check the URL, and that the brokers have schema.registry.listener")
}

fn refusal(origin: &str, status: u16, answer: Option<Value>) -> Failure {
    let answer = answer.unwrap_or_default();
    let code = answer["error_code"].as_u64().and_then(|code| u32::try_from(code).ok()).unwrap_or(0);
    let (name, hint) = match (code, status) {
        (Error::SUBJECT_NOT_FOUND, _) => ("SUBJECT_NOT_FOUND", "`kq schema list` shows the subjects"),
        (Error::VERSION_NOT_FOUND, _) => ("VERSION_NOT_FOUND", "`kq schema list SUBJECT` shows the versions"),
        (Error::SCHEMA_NOT_FOUND, _) => ("SCHEMA_NOT_FOUND", ""),
        (Error::SUBJECT_SOFT_DELETED | Error::VERSION_SOFT_DELETED, _) => {
            ("SOFT_DELETED", "add --permanent to erase it")
        }
        (Error::SUBJECT_NOT_SOFT_DELETED | Error::VERSION_NOT_SOFT_DELETED, _) => (NOT_SOFT_DELETED, ""),
        (Error::INVALID_SCHEMA, _) => (INVALID_SCHEMA, ""),
        (Error::NOT_PERMITTED, _) => ("NOT_PERMITTED", "`kq schema config` shows and sets the mode"),
        (Error::REFERENCED, _) => ("REFERENCED", "delete the versions that reference it first"),
        (_, 401) => (
            REGISTRY_AUTHENTICATION_FAILED,
            "set basic.auth.user.info=USER:PASSWORD, or basic.auth.credentials.source=SASL_INHERIT",
        ),
        (_, 403) => (REGISTRY_AUTHORIZATION_FAILED, "on kq's registry, a subject has the ACLs of its topic"),
        (_, 404 | 405) => (ROUTE_NOT_FOUND, ""),
        (_, 409) => ("INCOMPATIBLE_SCHEMA", "change the schema, or the level with `kq schema config`"),
        _ => (REGISTRY_ERROR, ""),
    };
    let message = match answer["message"].as_str() {
        Some(message) if code >= 10_000 => message.chars().take(MESSAGE_CHARS_MAX).collect(),
        Some(message) => format!("the schema registry at {origin} answered: {}", excerpt(message)),
        None => format!("the response of {origin}, with status {status}, is not that of a schema registry"),
    };
    let kind = if status == StatusCode::UNAUTHORIZED { Kind::Unauthenticated } else { Kind::Failed };
    Failure { kind, hint: (!hint.is_empty()).then(|| hint.to_owned()), ..Failure::new(name, message) }
}
