//! Reads and changes the record of who manages which resources and settings.

use crate::connection::{Kafka, To, check};
use kq::api::alter_owners::{AlterOwners, AlterOwnersRequest, CHANGES_MAX, OwnerChange};
use kq::api::describe_owners::{DescribeOwners, DescribeOwnersRequest};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_meta::owners::{Claim, OwnedKind};
use std::collections::BTreeMap;

/// The owner of the group settings that `--delay` and its like have set.
pub(crate) const WORKER_FLAGS: &str = "worker-flags";

const PROBE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// The value that each claim's owner wants.
pub(crate) type Claims = BTreeMap<Claim, String>;

/// The claims to resources of these kinds that the caller may describe. Also returns whether the cluster can
/// record more, which needs 0.5.0 on every broker.
pub(crate) fn list_claims(kafka: &mut Kafka, kinds: &[OwnedKind]) -> Result<(Claims, bool), Failure> {
    let has_owners =
        |kafka: &mut Kafka, to| Ok::<_, Failure>(kafka.link(to)?.connection().version_of::<DescribeOwners>().is_ok());
    let mut to = has_owners(kafka, To::Any)?.then_some(To::Any);
    // After the rollback of some brokers, the others still have the claims.
    if to.is_none() && kafka.is_kqd() {
        let mut brokers = Vec::from_iter(kafka.cluster.brokers.keys().map(|id| To::Broker(*id))).into_iter();
        to = brokers.find(|to| kafka.with_timeout(PROBE_TIMEOUT, |kafka| has_owners(kafka, *to)).unwrap_or(false));
    }
    let Some(to) = to else { return Ok((Claims::new(), false)) };
    let request = DescribeOwnersRequest { kinds: kinds.iter().map(|kind| kind.noun().into()).collect() };
    let answer = kafka.call::<DescribeOwners>(to, &request)?;
    let response = answer.read()?;
    let mut claims = Claims::new();

    check(response.error_code, "the owners of resources", None)?;
    for resource in &response.resources {
        let Some(kind) = OwnedKind::from_noun(&resource.kind) else { continue };
        for it in &resource.claims {
            let claim =
                Claim { kind, name: resource.name.to_string(), item: it.item.to_string(), owner: it.owner.to_string() };
            claims.insert(claim, it.value.to_string());
        }
    }
    Ok((claims, response.can_record))
}

/// Records claims with these values, and releases those without one.
pub(crate) fn alter_claims(
    kafka: &mut Kafka,
    changes: &[(Claim, Option<String>)],
    validate_only: bool,
) -> Result<(), Failure> {
    for chunk in changes.chunks(CHANGES_MAX) {
        let changes = chunk.iter().map(|(Claim { kind, name, item, owner }, value)| OwnerChange {
            kind: kind.noun().into(),
            name: name.as_str().into(),
            item: item.as_str().into(),
            owner: owner.as_str().into(),
            value: value.as_deref().map(Into::into),
        });
        let request = AlterOwnersRequest { validate_only, changes: changes.collect() };
        let mut retry = kafka.retry();
        loop {
            let answer = kafka.call::<AlterOwners>(To::Any, &request)?;
            let response = answer.read()?;
            if ErrorCode::from_code(response.error_code) != ErrorCode::NotController
                || !retry.after_error(ErrorCode::NotController, "owners")
            {
                check(response.error_code, "cannot record the owner", response.error_message.as_deref())?;
                break;
            }
        }
    }
    Ok(())
}
