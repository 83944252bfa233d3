//! Configured client quotas (KIP-546): the entities that have them, their valid values, and their precedence.

use std::collections::BTreeMap;
use std::net::IpAddr;

/// The entity type of a principal's name.
pub const USER: &str = "user";
/// The entity type of a `client.id`.
pub const CLIENT_ID: &str = "client-id";
/// The entity type of an IP address.
pub const IP: &str = "ip";
/// The name under which the default entity of a type is kept. No other entity has an empty name.
const DEFAULT: &str = "";
/// The longest name of an entity.
const NAME_BYTES_MAX: usize = 4096;
/// A value this close above a whole number counts as whole, as in Kafka.
const FRACTION_MAX: f64 = 1e-6;

/// The quantity that a quota limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaKind {
    /// Produced bytes per second.
    ProducerByteRate,
    /// Fetched bytes per second.
    ConsumerByteRate,
    /// Request handling time, where 100 is one thread (KIP-124).
    RequestPercentage,
    /// Partitions created or deleted per second (KIP-599).
    ControllerMutationRate,
    /// New connections per second (KIP-612).
    ConnectionCreationRate,
}

impl QuotaKind {
    /// Every variant.
    pub const VALUES: &'static [QuotaKind] = &[
        QuotaKind::ProducerByteRate,
        QuotaKind::ConsumerByteRate,
        QuotaKind::RequestPercentage,
        QuotaKind::ControllerMutationRate,
        QuotaKind::ConnectionCreationRate,
    ];

    /// Kafka's key.
    pub fn name(self) -> &'static str {
        match self {
            QuotaKind::ProducerByteRate => "producer_byte_rate",
            QuotaKind::ConsumerByteRate => "consumer_byte_rate",
            QuotaKind::RequestPercentage => "request_percentage",
            QuotaKind::ControllerMutationRate => "controller_mutation_rate",
            QuotaKind::ConnectionCreationRate => "connection_creation_rate",
        }
    }

    pub fn from_name(name: &str) -> Option<QuotaKind> {
        QuotaKind::VALUES.iter().copied().find(|kind| kind.name() == name)
    }

    /// Validates a new limit.
    ///
    /// # Errors
    /// The message for INVALID_REQUEST.
    pub fn check(self, limit: f64) -> Result<(), String> {
        let key = self.name();
        let (max, is_integer) = match self {
            QuotaKind::ProducerByteRate | QuotaKind::ConsumerByteRate => (i64::MAX as f64, true),
            QuotaKind::ConnectionCreationRate => (f64::from(i32::MAX), true),
            QuotaKind::RequestPercentage | QuotaKind::ControllerMutationRate => (f64::MAX, false),
        };
        if limit.is_nan() || limit <= 0.0 {
            Err(format!("Quota {key} must be greater than 0"))
        } else if limit > max {
            Err(format!("Proposed value for {key} is too large."))
        } else if is_integer && (limit < 1.0 || limit.fract() > FRACTION_MAX) {
            Err(format!("{key} cannot be a fractional value."))
        } else {
            Ok(())
        }
    }
}

/// The clients that a quota is configured for. An empty name is the default entity of its type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaEntity {
    User(String),
    Client(String),
    /// A user and a client id.
    UserClient(String, String),
    /// An address in the spelling of [`canonical_ip`].
    Ip(String),
}

impl QuotaEntity {
    /// Builds an entity from the types and names of a request. `None` names the default entity.
    ///
    /// # Errors
    /// The message for INVALID_REQUEST.
    pub fn from_components<'a>(
        components: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
    ) -> Result<QuotaEntity, String> {
        let mut user = None;
        let mut client = None;
        let mut ip = None;
        for (kind, name) in components {
            let slot = match kind {
                USER => &mut user,
                CLIENT_ID => &mut client,
                IP => &mut ip,
                _ => return Err(format!("Unhandled client quota entity type: {kind}")),
            };
            if name.is_some_and(str::is_empty) {
                return Err(format!("Empty {kind} not supported"));
            }
            if name.is_some_and(|name| name.len() > NAME_BYTES_MAX) {
                return Err(format!("The {kind} of a quota is limited to {NAME_BYTES_MAX} bytes"));
            }
            if slot.replace(name.unwrap_or(DEFAULT).to_owned()).is_some() {
                return Err(format!("Invalid client quota entity, duplicate entity entry {kind}"));
            }
        }
        match (user, client, ip) {
            (Some(user), Some(client), None) => Ok(QuotaEntity::UserClient(user, client)),
            (Some(user), None, None) => Ok(QuotaEntity::User(user)),
            (None, Some(client), None) => Ok(QuotaEntity::Client(client)),
            (None, None, Some(ip)) if ip == DEFAULT => Ok(QuotaEntity::Ip(ip)),
            (None, None, Some(ip)) => canonical_ip(&ip).map(QuotaEntity::Ip).ok_or_else(|| {
                format!("{ip} is not a valid IP or resolvable host. kq resolves no hostnames here: use an address.")
            }),
            (None, None, None) => Err("Invalid empty client quota entity".to_owned()),
            _ => Err("Invalid quota entity combination: ip cannot be combined with user or client-id".to_owned()),
        }
    }

    /// The inverse of [`QuotaEntity::from_components`].
    pub fn components(&self) -> Vec<(&'static str, Option<&str>)> {
        fn component<'a>(kind: &'static str, name: &'a str) -> (&'static str, Option<&'a str>) {
            (kind, (name != DEFAULT).then_some(name))
        }
        match self {
            QuotaEntity::User(user) => vec![component(USER, user)],
            QuotaEntity::Client(client) => vec![component(CLIENT_ID, client)],
            QuotaEntity::UserClient(user, client) => vec![component(USER, user), component(CLIENT_ID, client)],
            QuotaEntity::Ip(ip) => vec![component(IP, ip)],
        }
    }

    /// Whether the entity can have this quota. Addresses have the connection rate, and only that.
    pub fn supports(&self, kind: QuotaKind) -> bool {
        matches!(self, QuotaEntity::Ip(_)) == (kind == QuotaKind::ConnectionCreationRate)
    }
}

/// The one spelling in which an IP address is stored, or `None` if `text` is not an address.
pub fn canonical_ip(text: &str) -> Option<String> {
    text.parse::<IpAddr>().ok().map(|ip| ip.to_canonical().to_string())
}

/// The quota that applies to a client. It is shared by all clients that agree in the names marked here.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Quota {
    pub limit: f64,
    pub per_user: bool,
    pub per_client: bool,
}

/// The limits of one entity, indexed by [`QuotaKind`]. At least one is set.
type Limits = [Option<f64>; QuotaKind::VALUES.len()];
type ByName = BTreeMap<String, Limits>;

/// All configured quotas.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QuotaConfigs {
    users: ByName,
    clients: ByName,
    /// By user, then by client id. No inner map is empty.
    user_clients: BTreeMap<String, ByName>,
    ips: ByName,
}

// A valid limit is never NaN.
impl Eq for QuotaConfigs {}

impl QuotaConfigs {
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.clients.is_empty() && self.user_clients.is_empty() && self.ips.is_empty()
    }

    /// The most specific quota of one kind for a client. `user` is the principal's name, without its type.
    pub fn resolve(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<Quota> {
        let for_user = |user: &str| {
            let both = self.user_clients.get(user).and_then(|clients| limit_or_default(clients, client_id, kind));
            let both = both.map(|limit| Quota { limit, per_user: true, per_client: true });
            both.or_else(|| {
                limit_of(&self.users, user, kind).map(|limit| Quota { limit, per_user: true, per_client: false })
            })
        };
        for_user(user).or_else(|| for_user(DEFAULT)).or_else(|| {
            let limit = limit_or_default(&self.clients, client_id, kind)?;
            Some(Quota { limit, per_user: false, per_client: true })
        })
    }

    /// The number of new connections per second that one address may open.
    pub fn connection_rate(&self, ip: IpAddr) -> Option<f64> {
        if self.ips.is_empty() {
            return None;
        }
        limit_or_default(&self.ips, &ip.to_canonical().to_string(), QuotaKind::ConnectionCreationRate)
    }

    /// The limit that is configured for exactly this entity.
    pub fn get(&self, entity: &QuotaEntity, kind: QuotaKind) -> Option<f64> {
        match entity {
            QuotaEntity::User(user) => limit_of(&self.users, user, kind),
            QuotaEntity::Client(client) => limit_of(&self.clients, client, kind),
            QuotaEntity::UserClient(user, client) => limit_of(self.user_clients.get(user)?, client, kind),
            QuotaEntity::Ip(ip) => limit_of(&self.ips, ip, kind),
        }
    }

    /// Sets a limit that has passed [`QuotaKind::check`], or removes it if `limit` is `None`.
    pub fn set(&mut self, entity: &QuotaEntity, kind: QuotaKind, limit: Option<f64>) {
        let (by_name, name) = match entity {
            QuotaEntity::User(user) => (&mut self.users, user),
            QuotaEntity::Client(client) => (&mut self.clients, client),
            QuotaEntity::UserClient(user, client) => (self.user_clients.entry(user.clone()).or_default(), client),
            QuotaEntity::Ip(ip) => (&mut self.ips, ip),
        };
        let limits = by_name.entry(name.clone()).or_default();
        limits[kind as usize] = limit;
        if limits.iter().all(Option::is_none) {
            by_name.remove(name);
        }
        if by_name.is_empty()
            && let QuotaEntity::UserClient(user, _) = entity
        {
            self.user_clients.remove(user);
        }
    }

    /// Every entity with its limits, sorted.
    pub fn entries(&self) -> Vec<(QuotaEntity, Vec<(QuotaKind, f64)>)> {
        let mut entries = Vec::new();
        let mut add = |by_name: &ByName, entity: &dyn Fn(String) -> QuotaEntity| {
            for (name, limits) in by_name {
                let set = QuotaKind::VALUES.iter().zip(limits).filter_map(|(kind, limit)| Some((*kind, (*limit)?)));
                entries.push((entity(name.clone()), set.collect::<Vec<_>>()));
            }
        };
        add(&self.users, &QuotaEntity::User);
        add(&self.clients, &QuotaEntity::Client);
        for (user, clients) in &self.user_clients {
            add(clients, &|client| QuotaEntity::UserClient(user.clone(), client));
        }
        add(&self.ips, &QuotaEntity::Ip);
        entries
    }
}

fn limit_of(by_name: &ByName, name: &str, kind: QuotaKind) -> Option<f64> {
    by_name.get(name)?[kind as usize]
}

fn limit_or_default(by_name: &ByName, name: &str, kind: QuotaKind) -> Option<f64> {
    limit_of(by_name, name, kind).or_else(|| limit_of(by_name, DEFAULT, kind))
}

#[cfg(test)]
mod tests {
    use super::QuotaKind::{ConnectionCreationRate, ConsumerByteRate, ProducerByteRate, RequestPercentage};
    use super::*;

    #[test]
    fn the_most_specific_entity_applies() {
        let user = (USER, Some("u"));
        let client = (CLIENT_ID, Some("c"));
        let any_user = (USER, None);
        let any_client = (CLIENT_ID, None);
        let order = [
            vec![user, client],
            vec![user, any_client],
            vec![user],
            vec![any_user, client],
            vec![any_user, any_client],
            vec![any_user],
            vec![client],
            vec![any_client],
        ];
        let entities = order.clone().map(|components| QuotaEntity::from_components(components).unwrap());
        let mut quotas = QuotaConfigs::default();
        for (at, entity) in entities.iter().enumerate() {
            quotas.set(entity, ProducerByteRate, Some(at as f64 + 1.0));
        }
        assert_eq!(quotas.resolve(ConsumerByteRate, "u", "c"), None);
        for (at, (entity, components)) in entities.iter().zip(&order).enumerate() {
            let has = |kind: &str| components.iter().any(|(other, _)| *other == kind);
            let expected = Quota { limit: at as f64 + 1.0, per_user: has(USER), per_client: has(CLIENT_ID) };
            assert_eq!(quotas.resolve(ProducerByteRate, "u", "c"), Some(expected));
            assert_eq!(&entity.components(), components);
            quotas.set(entity, ProducerByteRate, None);
        }
        assert!(quotas.is_empty());
    }

    #[test]
    fn an_address_has_its_own_rate_in_any_spelling_or_the_default() {
        let mut quotas = QuotaConfigs::default();
        for (name, limit) in [(Some("0:0:0:0:0:0:0:1"), 1.0), (Some("10.0.0.1"), 2.0), (None, 3.0)] {
            quotas.set(&QuotaEntity::from_components([(IP, name)]).unwrap(), ConnectionCreationRate, Some(limit));
        }
        let rates = ["::1", "::ffff:10.0.0.1", "10.0.0.2"].map(|ip| quotas.connection_rate(ip.parse().unwrap()));
        assert_eq!(rates, [Some(1.0), Some(2.0), Some(3.0)]);
    }

    #[test]
    fn invalid_entities_and_limits_are_refused() {
        for components in [
            vec![],
            vec![("group", Some("g"))],
            vec![(USER, Some(""))],
            vec![(USER, None), (USER, Some("u"))],
            vec![(IP, Some("no address"))],
            vec![(IP, None), (CLIENT_ID, None)],
        ] {
            assert!(QuotaEntity::from_components(components.clone()).is_err(), "{components:?}");
        }
        for limit in [0.0, -1.0, 1.5, 1e-9, 1e19, f64::NAN, f64::INFINITY] {
            assert!(ProducerByteRate.check(limit).is_err(), "{limit}");
        }
        assert_eq!(RequestPercentage.check(0.5), Ok(()));
        assert!(ConnectionCreationRate.check(3e9).is_err());
        assert!(!QuotaEntity::User("u".to_owned()).supports(ConnectionCreationRate));
        assert!(!QuotaEntity::Ip(String::new()).supports(ProducerByteRate));
    }
}
