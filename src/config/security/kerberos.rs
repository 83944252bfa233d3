//! Reads the Kerberos settings: the options of `Krb5LoginModule`, and `sasl.kerberos.*`.

use super::lookup::Lookup;
use super::sasl::{self, JAAS_CONFIG, option};
use super::{KerberosRules, Mechanism, Secret};
use crate::error::{ConfigError, excerpt};
use crate::jaas::{self, LoginModule};
use crate::key::declared;

pub(super) const MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule";
const SERVICE_NAME: &str = declared!(Broker, "sasl.kerberos.service.name");

/// The source of a keytab, a ticket cache or `krb5.conf`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KerberosFile {
    /// The file that MIT Kerberos would use.
    Default,
    /// The file with this name.
    Path(String),
    /// The content in base64, from the JAAS option `keyTabData` or `krb5ConfData`. A mirror may name no file.
    Inline(Secret),
}

/// A Kerberos identity, and the service to which it logs in. It has a keytab, a ticket cache or both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KerberosLogin {
    /// `None` stands for the owner of the ticket cache, or the first principal of the keytab.
    pub principal: Option<String>,
    /// Set with `useKeyTab=true`.
    pub keytab: Option<KerberosFile>,
    /// Set with `useTicketCache=true`. It is tried before the keytab.
    pub ticket_cache: Option<KerberosFile>,
    /// `java.security.krb5.conf`.
    pub krb5_conf: KerberosFile,
    /// The first component of the servers' principals. With a `/` or `@`, it is the whole principal of all servers.
    pub service_name: String,
    /// `sasl.kerberos.ticket.renew.window.factor`, in percent.
    pub renewal_percent: u8,
}

/// The Kerberos settings of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KerberosListener {
    /// The service principal, or `None` for all those in the keytab (`principal="*"`).
    pub principal: Option<String>,
    /// The JAAS option `keyTab`.
    pub keytab: KerberosFile,
    /// `java.security.krb5.conf`.
    pub krb5_conf: KerberosFile,
    /// `sasl.kerberos.principal.to.local.rules`.
    pub rules: KerberosRules,
}

impl KerberosLogin {
    /// Whether the login reads no file and no environment variable.
    pub(crate) fn is_inline(&self) -> bool {
        let files = (&self.keytab, &self.ticket_cache, &self.krb5_conf);
        matches!(files, (Some(KerberosFile::Inline(_)), None, KerberosFile::Inline(_)))
    }
}

pub(super) fn find_module(modules: &[LoginModule]) -> Option<&LoginModule> {
    modules.iter().find(|module| module.class == MODULE)
}

/// The settings of the listener with this name.
pub(super) fn listener(lookup: &Lookup<'_>, name: &str) -> Result<KerberosListener, ConfigError> {
    let lookup = lookup.for_mechanism(Mechanism::Gssapi);
    let modules = sasl::login_modules(&lookup)?;
    let missing = || {
        let message = format!(
            "Listener {name} enables Kerberos (GSSAPI) and has no Krb5LoginModule with a keytab and a principal"
        );
        lookup.missing(message).hint(format!("{}, or change sasl.enabled.mechanisms", example(&lookup)))
    };
    let module = find_module(&modules).filter(|module| option(module, "principal").is_some()).ok_or_else(missing)?;
    let KerberosLogin { principal, keytab, krb5_conf, .. } = login(&lookup, std::slice::from_ref(module))?;
    let rules = declared!(Broker, "sasl.kerberos.principal.to.local.rules");
    let rules = KerberosRules::parse(lookup.text(rules)).map_err(|why| lookup.invalid(rules, why))?;
    Ok(KerberosListener { principal, keytab: keytab.ok_or_else(missing)?, krb5_conf, rules })
}

/// The login of a client or a node to Kafka listeners.
pub(super) fn login(lookup: &Lookup<'_>, modules: &[LoginModule]) -> Result<KerberosLogin, ConfigError> {
    let module = find_module(modules);
    let service_name = match (module.and_then(|module| option(module, "serviceName")), lookup.optional(SERVICE_NAME)) {
        (Some(jaas), Some(setting)) if jaas != setting => {
            let error = lookup.invalid(SERVICE_NAME, format!("The JAAS option serviceName is {}", excerpt(jaas)));
            return Err(error.hint("set only one of the two"));
        }
        (jaas, setting) => jaas.or(setting).unwrap_or("kafka"),
    };
    if let Some(module) = module {
        return from_module(lookup, module, service_name);
    }
    // GSSAPI is the default mechanism, so other credentials suggest that the setting was forgotten.
    if lookup.listener.is_some() || !modules.is_empty() || lookup.optional(declared!(Client, "sasl.username")).is_some()
    {
        let error = lookup.missing("No Krb5LoginModule is configured for logging in with Kerberos (GSSAPI)".to_owned());
        return Err(error.hint(format!("{}, or set another SASL mechanism", example(lookup))));
    }
    // These are librdkafka's names. It too uses the principal only with a keytab.
    let keytab = lookup.optional(declared!(Client, "sasl.kerberos.keytab")).map(|path| file(Some(path)));
    Ok(KerberosLogin {
        principal: lookup
            .optional(declared!(Client, "sasl.kerberos.principal"))
            .filter(|_| keytab.is_some())
            .map(str::to_owned),
        ticket_cache: keytab.is_none().then_some(KerberosFile::Default),
        keytab,
        krb5_conf: file(lookup.optional(jaas::KRB5_CONF)),
        service_name: service_name.to_owned(),
        renewal_percent: renewal_percent(lookup)?,
    })
}

pub(super) fn from_module(
    lookup: &Lookup<'_>,
    module: &LoginModule,
    service_name: &str,
) -> Result<KerberosLogin, ConfigError> {
    let inline = |name: &str| option(module, name).map(|data| KerberosFile::Inline(Secret::new(data)));
    let enabled = |switch: &str, path: &str| {
        option(module, switch).is_some_and(|on| on.eq_ignore_ascii_case("true")).then(|| file(option(module, path)))
    };
    let keytab = inline("keyTabData").or_else(|| enabled("useKeyTab", "keyTab"));
    let ticket_cache = enabled("useTicketCache", "ticketCache");
    if keytab.is_none() && ticket_cache.is_none() {
        let error = lookup.missing("Krb5LoginModule has neither useKeyTab=true nor useTicketCache=true".to_owned());
        return Err(error.hint("add one of them; kq does not ask for a Kerberos password"));
    }
    Ok(KerberosLogin {
        principal: option(module, "principal").filter(|name| *name != "*").map(str::to_owned),
        keytab,
        ticket_cache,
        krb5_conf: inline("krb5ConfData").unwrap_or_else(|| file(lookup.optional(jaas::KRB5_CONF))),
        service_name: service_name.to_owned(),
        renewal_percent: renewal_percent(lookup)?,
    })
}

fn file(path: Option<&str>) -> KerberosFile {
    path.map_or(KerberosFile::Default, |path| KerberosFile::Path(path.to_owned()))
}

fn renewal_percent(lookup: &Lookup<'_>) -> Result<u8, ConfigError> {
    let factor: f64 = lookup.number(declared!(Broker, "sasl.kerberos.ticket.renew.window.factor"))?;
    Ok((factor.clamp(0.0, 1.0) * 100.0).round() as u8)
}

fn example(lookup: &Lookup<'_>) -> String {
    format!(
        "set {}={MODULE} required useKeyTab=true keyTab=\"...\" principal=\"...\";",
        lookup.specific_key(JAAS_CONFIG)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::{ClientSecurity, Credentials};
    use crate::{BrokerSettings, parse_properties};

    const KEYTAB: &str = "required useKeyTab=true keyTab=\"/k\" principal=\"ann@HOME\"";

    fn client(text: &str) -> Result<KerberosLogin, String> {
        let entries = parse_properties(&format!("security.protocol=SASL_PLAINTEXT\n{text}")).unwrap();
        match ClientSecurity::from_entries(&entries).map_err(|error| error.to_string())?.sasl {
            Some(Credentials::Kerberos(login)) => Ok(login),
            other => panic!("not Kerberos: {other:?}"),
        }
    }

    #[test]
    fn a_client_uses_a_keytab_or_else_the_ticket_cache() {
        let bare = client("").unwrap();
        assert_eq!((bare.keytab, bare.ticket_cache), (None, Some(KerberosFile::Default)));
        assert_eq!((bare.service_name.as_str(), bare.renewal_percent), ("kafka", 80));
        let jaas = format!("{JAAS_CONFIG}={MODULE} {KEYTAB} serviceName=mq;\n");
        let java = client(&jaas).unwrap();
        assert_eq!((&java.keytab, &java.ticket_cache), (&Some(file(Some("/k"))), &None));
        let librdkafka = format!("sasl.kerberos.keytab=/k\nsasl.kerberos.principal=ann@HOME\n{SERVICE_NAME}=mq");
        assert_eq!(client(&librdkafka), Ok(java));
        assert!(client(&format!("{jaas}{SERVICE_NAME}=kafka")).unwrap_err().contains("serviceName is mq"));
        assert!(client(&format!("{JAAS_CONFIG}={MODULE} required;")).unwrap_err().contains("neither useKeyTab"));
    }

    #[test]
    fn a_broker_takes_its_logins_from_the_jaas_file() {
        let text = format!(
            "listeners=SASL_PLAINTEXT://h:1\nsecurity.inter.broker.protocol=SASL_PLAINTEXT\nbroker.id=1\n\
             zookeeper.connect=z:1\nzookeeper.set.acl=true\njava.security.krb5.conf=/c\n\
             sasl.jaas.sections=KafkaServer {{ {MODULE} {KEYTAB}; }}; Client {{ {MODULE} {KEYTAB}; }};"
        );
        let (settings, _) = BrokerSettings::load(&parse_properties(&text).unwrap()).unwrap();
        let sasl = settings.security.listeners[0].sasl.clone().unwrap();
        assert_eq!(sasl.kerberos.unwrap().krb5_conf, file(Some("/c")));
        assert_eq!(settings.security.zookeeper.kerberos.unwrap().service_name, "zookeeper");
        assert!(matches!(settings.security.inter_broker.sasl, Some(Credentials::Kerberos(_))));
    }
}
