//! DescribeOwners (16034, kq only), v0. Lists the recorded owners of the resources whose settings the caller may read.

use super::{Api, Context};
use crate::broker::{Access, Broker};
use kq_base::message;
use kq_base::wire::Str;
use kq_meta::owners::{OwnedKind, REGISTRY};
use kq_security::acl::{Operation, ResourceKind};
use kq_step::Effect;

pub enum DescribeOwners {}

impl Api for DescribeOwners {
    const KEY: i16 = 16034;
    const NAME: &'static str = "DescribeOwners";
    const SERVED: (i16, i16) = (0, 0);
    type Request<'a> = DescribeOwnersRequest<'a>;
    type Response<'a> = DescribeOwnersResponse<'a>;
}

message! {
    DescribeOwnersRequest<'a>: key 16034, versions 0..=0, flexible 0;
    struct DescribeOwnersRequest<'a> {
        kinds: Vec<Str<'a>> [0..],
    }
}

message! {
    DescribeOwnersResponse<'a>: key 16034, versions 0..=0, flexible 0;
    struct DescribeOwnersResponse<'a> {
        error_code: i16 [0..],
        /// Whether every broker keeps the table.
        can_record: bool [0..],
        resources: Vec<OwnedResource<'a>> [0..],
    }
    struct OwnedResource<'a> {
        kind: Str<'a> [0..],
        name: Str<'a> [0..],
        claims: Vec<OwnedItem<'a>> [0..],
    }
    struct OwnedItem<'a> {
        owner: Str<'a> [0..],
        item: Str<'a> [0..],
        value: Str<'a> [0..],
    }
}

/// The topic whose rights apply to a subject, as in the schema registry.
pub(super) fn topic_of_subject(subject: &str) -> &str {
    subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key")).unwrap_or(subject)
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: DescribeOwnersRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let image = &broker.state.image;
    let caller = broker.security.caller(cx.to.conn, cx.to.slot, cx.peer);
    let access = Access::new(&broker.state, &caller).for_request(DescribeOwners::NAME, cx.peer.listener);
    let kinds = OwnedKind::ALL.map(|kind| request.kinds.iter().any(|noun| **noun == *kind.noun()).then_some(kind));
    let is_visible = |kind: OwnedKind, name: &str| match kind {
        OwnedKind::Topic => access.permits(Operation::DescribeConfigs, ResourceKind::Topic, name),
        OwnedKind::Group => access.permits(Operation::DescribeConfigs, ResourceKind::Group, name),
        OwnedKind::Schema if name == REGISTRY => access.permits_cluster(Operation::DescribeConfigs),
        OwnedKind::Schema => access.permits(Operation::Describe, ResourceKind::Topic, topic_of_subject(name)),
        OwnedKind::User | OwnedKind::Acl => access.permits_cluster(Operation::Describe),
        OwnedKind::Quota => access.permits_cluster(Operation::DescribeConfigs),
    };
    let visible = image.owned().filter(|(kind, name, _)| kinds.contains(&Some(*kind)) && is_visible(*kind, name));
    let resources = visible.map(|(kind, name, claims)| OwnedResource {
        kind: kind.noun().into(),
        name: name.into(),
        claims: claims
            .map(|(owner, item, value)| OwnedItem { owner: owner.into(), item: item.into(), value: value.into() })
            .collect(),
    });
    cx.to.reply(&DescribeOwnersResponse { error_code: 0, can_record: true, resources: resources.collect() }, out);
}
