//! Reads the `sasl.*` settings: the mechanisms and users of a listener, and the credentials of a client or a node.

use super::lookup::Lookup;
use super::{Credentials, Mechanism, OAuthClient, OAuthSettings, SaslSettings, Secret, classes, endpoint, kerberos};
use crate::error::{ConfigError, excerpt};
use crate::jaas::{self, LoginModule};
use crate::key::declared;
use crate::setting::list;
use kq_base::collections::{CollectMap, SharedSort};
use kq_base::types::Millis;
use std::collections::BTreeMap;

pub(super) const JAAS_CONFIG: &str = declared!(Broker, "sasl.jaas.config");
pub(super) const TOKEN_URL: &str = declared!(Broker, "sasl.oauthbearer.token.endpoint.url");
pub(super) const JWKS_URL: &str = declared!(Broker, "sasl.oauthbearer.jwks.endpoint.url");
pub(super) const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const OAUTH_MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
const ENABLED: &str = declared!(Broker, "sasl.enabled.mechanisms");
const MECHANISMS_HINT: &str = "the mechanisms are GSSAPI, PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER";

/// The SASL settings of the listener with this name.
pub(super) fn server(lookup: &Lookup<'_>, listener: &str) -> Result<SaslSettings, ConfigError> {
    let mut settings = SaslSettings {
        mechanisms: Vec::new(),
        plain_users: BTreeMap::new(),
        oauth: None,
        kerberos: None,
        reauth_ms: BTreeMap::new(),
        max_receive_bytes: lookup.number(declared!(Broker, "sasl.server.max.receive.size"))?,
    };
    for item in list(lookup.text(ENABLED)).filter(|item| !item.is_empty()) {
        let mechanism = mechanism(lookup, ENABLED, item)?;
        if settings.mechanisms.contains(&mechanism) {
            continue;
        }
        settings.mechanisms.push(mechanism);
        let lookup = lookup.for_mechanism(mechanism);
        classes::check(&lookup, classes::SASL_SERVER)?;
        inline_module(&lookup)?;
        match mechanism {
            Mechanism::Plain => settings.plain_users = plain_users(&lookup, listener)?,
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => {}
            Mechanism::OAuthBearer => settings.oauth = Some(oauth_server(&lookup, listener)?),
            Mechanism::Gssapi => settings.kerberos = Some(kerberos::listener(&lookup, listener)?),
        }
        let reauth_ms: Millis = lookup.number(declared!(Broker, "connections.max.reauth.ms"))?;
        if reauth_ms > 0 {
            settings.reauth_ms.insert(mechanism, reauth_ms);
        }
    }
    if settings.mechanisms.is_empty() {
        return Err(lookup.invalid(ENABLED, format!("Listener {listener} needs a mechanism")).hint(MECHANISMS_HINT));
    }
    Ok(settings)
}

/// Parses `text`, which is the value or an item of the setting `name`.
pub(super) fn mechanism(lookup: &Lookup<'_>, name: &str, text: &str) -> Result<Mechanism, ConfigError> {
    Mechanism::from_name(text).ok_or_else(|| {
        let why = format!("kq does not support the mechanism {}", excerpt(text));
        ConfigError::invalid(&lookup.key(name), text, why).hint(MECHANISMS_HINT)
    })
}

/// The credentials for logging in with `mechanism`.
pub(super) fn credentials(lookup: &Lookup<'_>, mechanism: Mechanism) -> Result<Credentials, ConfigError> {
    let lookup = lookup.for_mechanism(mechanism);
    classes::check(&lookup, classes::SASL_LOGIN)?;
    let mut modules = login_modules(&lookup)?;
    if mechanism == Mechanism::Gssapi {
        return kerberos::login(&lookup, &modules).map(Credentials::Kerberos);
    }
    if mechanism == Mechanism::OAuthBearer {
        let module = modules.iter().find(|module| module.class.ends_with(OAUTH_MODULE));
        return oauth_client(&lookup, module).map(Credentials::OAuth);
    }
    // Kafka takes the password from either module, whatever the mechanism. The mechanism's own module is preferred.
    let own = if mechanism.is_scram() { SCRAM_MODULE } else { PLAIN_MODULE };
    modules.retain(|module| module.class.ends_with(PLAIN_MODULE) || module.class.ends_with(SCRAM_MODULE));
    modules.shared_sort_by_key(|module| !module.class.ends_with(own));
    let chosen = modules.iter().find(|module| login(module).is_some());
    let is_token =
        chosen.and_then(|module| option(module, "tokenauth")).is_some_and(|on| on.eq_ignore_ascii_case("true"));
    if is_token && !mechanism.is_scram() {
        let message = "Only SCRAM can carry delegation tokens (tokenauth=true in the JAAS configuration)";
        return Err(lookup.missing(message.to_owned()).hint("use the mechanism SCRAM-SHA-256 or SCRAM-SHA-512"));
    }
    let (username, password) = chosen.and_then(login).ok_or_else(|| {
        let key = lookup.specific_key(JAAS_CONFIG);
        let name = mechanism.name();
        let error = lookup.missing(format!("No user name and password are configured for logging in with {name}"));
        error.hint(format!("set {key}={own} required username=\"...\" password=\"...\";"))
    })?;
    if is_token {
        return Ok(Credentials::DelegationToken { mechanism, id: username, hmac: password });
    }
    Ok(Credentials::Password { mechanism, username, password })
}

/// The options `username` and `password` of a module, if it has both.
pub(super) fn login(module: &LoginModule) -> Option<(String, Secret)> {
    Some((option(module, "username")?.to_owned(), Secret::new(option(module, "password")?)))
}

/// The modules of the first of these sections that the JAAS file has. Empty if there is no such section or no file.
pub(super) fn file_section(lookup: &Lookup<'_>, names: &[&str]) -> Result<Vec<LoginModule>, ConfigError> {
    let Some(text) = lookup.optional(jaas::SECTIONS) else {
        if lookup.optional(jaas::FILE).is_none() {
            return Ok(Vec::new());
        }
        let error = lookup.invalid(jaas::FILE, "The JAAS file is not read here");
        return Err(error.hint(format!("put its text in {}, or use {JAAS_CONFIG}", jaas::SECTIONS)));
    };
    let mut sections = jaas::parse_file(text).map_err(|error| lookup.invalid(jaas::SECTIONS, error))?;
    Ok(names.iter().find_map(|name| sections.remove(*name)).unwrap_or_default())
}

pub(super) fn option<'m>(module: &'m LoginModule, name: &str) -> Option<&'m str> {
    module.options.get(name).map(Secret::expose).filter(|value| !value.is_empty())
}

/// The module in `sasl.jaas.config`. As in Kafka, a listener needs the key with both its name and the mechanism.
fn inline_module(lookup: &Lookup<'_>) -> Result<Option<LoginModule>, ConfigError> {
    let Some(text) = lookup.specific(JAAS_CONFIG) else { return Ok(None) };
    let module = jaas::parse_entry(text).map_err(|error| {
        let hint =
            "write CLASS required name=\"value\" ...; on one line, or end each line but the last with a backslash";
        lookup.invalid(JAAS_CONFIG, error).hint(hint)
    })?;
    // A shaded client library has a prefix before Kafka's package.
    if [PLAIN_MODULE, SCRAM_MODULE, OAUTH_MODULE, kerberos::MODULE].iter().any(|known| module.class.ends_with(*known)) {
        return Ok(Some(module));
    }
    let why = match module.class.as_str() {
        class if class.ends_with("LoginModule") => format!("kq cannot load the Java class {}", excerpt(class)),
        _ => "kq cannot load the Java class of this login module".to_owned(),
    };
    let hint = "Krb5LoginModule and Kafka's PlainLoginModule, ScramLoginModule and OAuthBearerLoginModule are built in";
    Err(lookup.invalid(JAAS_CONFIG, why).hint(hint))
}

/// The module in `sasl.jaas.config`, or else the modules of the JAAS file's section for this listener or client.
pub(super) fn login_modules(lookup: &Lookup<'_>) -> Result<Vec<LoginModule>, ConfigError> {
    match (inline_module(lookup)?, &lookup.listener) {
        (Some(module), _) => Ok(vec![module]),
        (None, Some(listener)) => file_section(lookup, &[format!("{listener}.KafkaServer").as_str(), "KafkaServer"]),
        (None, None) => file_section(lookup, &["KafkaClient"]),
    }
}

/// The OAuth module of a listener or client, if it has one. A listener needs none, so a JAAS file need not be loaded.
pub(super) fn oauth_module(lookup: &Lookup<'_>) -> Result<Option<LoginModule>, ConfigError> {
    let modules = match lookup.optional(jaas::SECTIONS) {
        Some(_) => login_modules(lookup)?,
        None => Vec::from_iter(inline_module(lookup)?),
    };
    Ok(modules.into_iter().find(|module| module.class.ends_with(OAUTH_MODULE)))
}

fn plain_users(lookup: &Lookup<'_>, listener: &str) -> Result<BTreeMap<String, Secret>, ConfigError> {
    let mut modules = login_modules(lookup)?;
    modules.retain(|module| module.class.ends_with(PLAIN_MODULE));
    if modules.is_empty() {
        let key = lookup.specific_key(JAAS_CONFIG);
        let error = lookup.missing(format!("Listener {listener} enables PLAIN and has no PlainLoginModule with users"));
        return Err(error.hint(format!(
            "set {key}={PLAIN_MODULE} required user_NAME=\"PASSWORD\"; or set {} to a JAAS file with a KafkaServer \
             section",
            jaas::FILE
        )));
    }
    // The first module that has a user decides, so it is inserted last.
    let options = modules.into_iter().rev().flat_map(|module| module.options);
    Ok(options.filter_map(|(name, password)| Some((name.strip_prefix("user_")?.to_owned(), password))).collect_map())
}

/// Unlike Kafka's default handler, kq never accepts unsigned tokens, and checks issuer and audience by default.
fn oauth_server(lookup: &Lookup<'_>, listener: &str) -> Result<OAuthSettings, ConfigError> {
    let missing = |name: &str| lookup.missing(format!("Listener {listener} enables OAUTHBEARER and {name} is not set"));
    let jwks_url =
        url(lookup, JWKS_URL)?.ok_or_else(|| missing(JWKS_URL).hint("kq does not accept unsigned tokens"))?;
    let jwks_options = endpoint::jwks_options(lookup)?;
    let expected = |claim: &str, name: &str, opt_out: &str| -> Result<Vec<String>, ConfigError> {
        // An issuer is one value, even if it contains a comma.
        let values = lookup.text(name).split(|c: char| c == ',' && claim == "audience").map(str::trim);
        let values: Vec<String> = values.filter(|value| !value.is_empty()).map(str::to_owned).collect();
        if values.is_empty() && !lookup.boolean(opt_out)? {
            return Err(missing(name).hint(format!("set it, or accept any {claim} with {opt_out}=true")));
        }
        Ok(values)
    };
    let sub_claim = declared!(Broker, "sasl.oauthbearer.sub.claim.name");
    Ok(OAuthSettings {
        jwks_url,
        jwks_options,
        refresh_ms: lookup.number(declared!(Broker, "sasl.oauthbearer.jwks.endpoint.refresh.ms"))?,
        issuer: expected(
            "issuer",
            declared!(Broker, "sasl.oauthbearer.expected.issuer"),
            declared!(Broker, "sasl.oauthbearer.allow.unverified.issuer"),
        )?
        .pop(),
        audiences: expected(
            "audience",
            declared!(Broker, "sasl.oauthbearer.expected.audience"),
            declared!(Broker, "sasl.oauthbearer.allow.unverified.audience"),
        )?,
        sub_claim: lookup.optional(sub_claim).unwrap_or("sub").to_owned(),
        clock_skew_seconds: lookup.number(declared!(Broker, "sasl.oauthbearer.clock.skew.seconds"))?,
    })
}

/// Settings take precedence over the JAAS options of older versions (KIP-1139).
fn oauth_client(lookup: &Lookup<'_>, module: Option<&LoginModule>) -> Result<OAuthClient, ConfigError> {
    let missing = |name: &str| lookup.missing(format!("Logging in with OAUTHBEARER needs {name}"));
    let token_endpoint_url =
        url(lookup, TOKEN_URL)?.ok_or_else(|| missing(TOKEN_URL).hint("kq does not create unsigned tokens"))?;
    endpoint::token_options(lookup)?;
    let configured = |name: &str, jaas_option: &str| {
        lookup.optional(name).or_else(|| option(module?, jaas_option)).map(str::to_owned)
    };
    let required = |name: &str, jaas_option: &str| match configured(name, jaas_option) {
        Some(value) => Ok(value),
        None if token_endpoint_url.starts_with("file:") => Ok(String::new()),
        None => Err(missing(name).hint(format!("set it, or the option {jaas_option} in {JAAS_CONFIG}"))),
    };
    let client_id = required(declared!(Broker, "sasl.oauthbearer.client.credentials.client.id"), "clientId")?;
    let client_secret =
        Secret::new(required(declared!(Broker, "sasl.oauthbearer.client.credentials.client.secret"), "clientSecret")?);
    let options = module.into_iter().flat_map(|module| &module.options);
    let extensions = options
        .filter_map(|(name, value)| Some((name.strip_prefix("extension_")?.to_owned(), value.expose().to_owned())))
        .collect();
    let scope = configured(declared!(Broker, "sasl.oauthbearer.scope"), "scope");
    Ok(OAuthClient { token_endpoint_url, client_id, client_secret, scope, extensions })
}

fn url(lookup: &Lookup<'_>, name: &str) -> Result<Option<String>, ConfigError> {
    let Some(url) = lookup.optional(name) else { return Ok(None) };
    match url.split_once(':').map(|(scheme, rest)| (scheme.to_ascii_lowercase(), rest)) {
        Some((scheme, rest)) if matches!(scheme.as_str(), "https" | "http" | "file") => {
            Ok(Some(format!("{scheme}:{rest}")))
        }
        _ => Err(lookup.invalid(name, "Expected an https:, http: or file: URL")),
    }
}
