//! Refuses a running node of a release with which this one cannot form a cluster.
//!
//! A node shows its release in ApiVersions, and by the features in its registration. A registration that is already
//! stored is never judged, so a stopped cluster of any release starts with this one. A mirror is a client, and may run
//! any release.

use super::broker_registration::BrokerRegistrationRequest;
use crate::broker::ReplyTo;
use kq_meta::feature::REQUIRED_OF_PEERS;
use kq_step::Effect;

/// The client id of a node's connections to other nodes.
pub const NODE_CLIENT_ID: &str = "kqd";

/// The major and minor version of the oldest release that may run beside this one.
const OLDEST_PEER: (u32, u32) = (0, 8);

pub(super) fn shows_old_version(client_id: &str, software_name: &str, software_version: &str) -> bool {
    if client_id != NODE_CLIENT_ID || software_name != "kqd" {
        return false;
    }
    let mut numbers = software_version.split('.').map(str::parse::<u32>);
    matches!((numbers.next(), numbers.next()), (Some(Ok(major)), Some(Ok(minor))) if (major, minor) < OLDEST_PEER)
}

/// A registration without any of kq's features comes from a tool or a test, and shows no release.
pub(super) fn shows_old_features(request: &BrokerRegistrationRequest<'_>) -> bool {
    let names = || request.features.iter().map(|feature| &*feature.name);
    names().any(|name| name.starts_with("kq.")) && !names().any(|name| name == REQUIRED_OF_PEERS)
}

pub(super) fn refuse(to: ReplyTo, out: &mut Vec<Effect<'_>>) {
    let (major, minor) = OLDEST_PEER;
    let reason = format!(
        "the node runs a release before {major}.{minor}.0 (hint: upgrade the cluster through {major}.{minor}.0, or with \
         `kq cluster upgrade --offline`)"
    );
    out.push(Effect::close_invalid(to.conn, reason));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::broker_registration::Feature;
    use kq_meta::feature::REGISTERED;

    #[test]
    fn only_a_node_is_judged_by_its_version() {
        for (client_id, name, version, is_old) in [
            ("kqd", "kqd", "0.7.0", true),
            ("kqd", "kqd", "0.8.0", false),
            ("kqd", "kqd", "0.10.0-rc.1", false),
            ("kqd", "kqd", "1.0.0", false),
            ("kqd-mirror", "kqd", "0.3.0", false),
            ("kqd", "librdkafka", "0.7.0", false),
        ] {
            assert_eq!(shows_old_version(client_id, name, version), is_old, "{client_id} {name} {version}");
        }
    }

    #[test]
    fn a_registration_that_lacks_a_feature_is_old() {
        let is_old = |names: &[&'static str]| {
            let features = names.iter().map(|name| Feature { name: (*name).into(), ..Default::default() }).collect();
            shows_old_features(&BrokerRegistrationRequest { features, ..Default::default() })
        };
        assert!(!is_old(&REGISTERED) && !is_old(&[]));
        assert!(!is_old(&REGISTERED[..16]), "release 0.8.0 has these");
        assert!(is_old(&REGISTERED[..15]));
    }
}
