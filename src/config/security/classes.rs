//! Settings that name Java classes. kq has the behavior of Kafka's own classes built in. Any other class is refused,
//! because ignoring it could admit a client that the class would reject.

use super::lookup::Lookup;
use crate::error::ConfigError;
use crate::key::declared;

const PACKAGE: &str = "org.apache.kafka.common.security.";

/// A setting, and the classes within [`PACKAGE`] that it may name.
type ClassSetting = (&'static str, &'static [&'static str]);

pub(super) const PRINCIPAL_BUILDER: &[ClassSetting] = &[(
    declared!(Broker, "principal.builder.class"),
    &["authenticator.DefaultKafkaPrincipalBuilder", "auth.DefaultPrincipalBuilder"],
)];

pub(super) const TLS: &[ClassSetting] =
    &[(declared!(Broker, "ssl.engine.factory.class"), &["ssl.DefaultSslEngineFactory"])];

pub(super) const SASL_SERVER: &[ClassSetting] = &[
    (
        declared!(Broker, "sasl.server.callback.handler.class"),
        &[
            "authenticator.SaslServerCallbackHandler",
            "plain.internals.PlainServerCallbackHandler",
            "scram.internals.ScramServerCallbackHandler",
            "oauthbearer.OAuthBearerValidatorCallbackHandler",
            "oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
        ],
    ),
    (
        declared!(Broker, "sasl.oauthbearer.jwt.validator.class"),
        &["oauthbearer.DefaultJwtValidator", "oauthbearer.BrokerJwtValidator"],
    ),
];

pub(super) const SASL_LOGIN: &[ClassSetting] = &[
    (
        declared!(Broker, "sasl.client.callback.handler.class"),
        &[
            "authenticator.SaslClientCallbackHandler",
            "kerberos.KerberosClientCallbackHandler",
            "oauthbearer.internals.OAuthBearerSaslClientCallbackHandler",
        ],
    ),
    (
        declared!(Broker, "sasl.login.callback.handler.class"),
        &["oauthbearer.OAuthBearerLoginCallbackHandler", "oauthbearer.secured.OAuthBearerLoginCallbackHandler"],
    ),
    (
        declared!(Broker, "sasl.login.class"),
        &["authenticator.DefaultLogin", "kerberos.KerberosLogin", "oauthbearer.internals.OAuthBearerRefreshingLogin"],
    ),
    (
        declared!(Broker, "sasl.oauthbearer.jwt.retriever.class"),
        &[
            "oauthbearer.DefaultJwtRetriever",
            "oauthbearer.ClientCredentialsJwtRetriever",
            "oauthbearer.FileJwtRetriever",
        ],
    ),
];

/// Checks that each of the settings is unset or names a built-in class.
pub(super) fn check(lookup: &Lookup<'_>, settings: &[ClassSetting]) -> Result<(), ConfigError> {
    for (name, built_in) in settings {
        let Some(class) = lookup.optional(name) else { continue };
        if !class.strip_prefix(PACKAGE).is_some_and(|class| built_in.contains(&class)) {
            let error = lookup.invalid(name, "kq cannot load Java classes, and this one is not built in");
            return Err(error.hint("remove the line to use the built-in behavior"));
        }
    }
    Ok(())
}
