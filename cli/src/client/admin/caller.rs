//! The identity and rights of this client. Kafka has no request that returns a connection's principal.

use super::acls::explain::Policy;
use super::tokens::find_token;
use crate::connection::{Kafka, To};
use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq_cli_base::failure::Failure;
use kq_config::security::Credentials;
use kq_security::acl::Operation;
use kq_security::principal::Principal;

/// The principal of this client's login, unless that depends on the brokers' mapping rules.
pub(crate) fn own_principal(kafka: &mut Kafka, policy: &Policy) -> Option<String> {
    let security = kafka.settings().security.config().clone();
    match (security.sasl, security.tls.and_then(|tls| tls.keystore)) {
        (Some(Credentials::Password { username, .. }), _) => Some(Principal::user(&username).as_str().to_owned()),
        (Some(Credentials::DelegationToken { id, .. }), _) => find_token(kafka, &id).ok().map(|token| token.owner),
        (Some(Credentials::OAuth(_) | Credentials::Kerberos(_)), _) => None,
        (None, Some(keystore)) => {
            let (chain, _) = kq_connect::tls::load_identity(&keystore).ok()?;
            let principal = Principal::user(&kq_connect::tls::subject(chain.first()?)?).as_str().to_owned();
            // A subject that the cluster names is not mapped to another name.
            policy.names(&principal).then_some(principal)
        }
        (None, None) => Some(Principal::anonymous().as_str().to_owned()),
    }
}

/// Whether this client may perform an operation on the cluster resource. `None` before Kafka 2.8.
///
/// # Errors
/// Those of [`Kafka::call`].
pub(crate) fn is_allowed_on_cluster(kafka: &mut Kafka, operation: Operation) -> Result<Option<bool>, Failure> {
    if kafka.link(To::Any)?.connection().version_of::<DescribeCluster>().is_err() {
        return Ok(None);
    }
    let request = DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
    let operations = kafka.call::<DescribeCluster>(To::Any, &request)?.read()?.cluster_authorized_operations;
    Ok((operations >= 0).then_some(operations & (1 << operation.code()) != 0))
}
