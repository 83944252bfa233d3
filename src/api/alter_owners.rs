//! AlterOwners (16035, kq only), v0. Records or releases claims to resources and their settings, all or none.

use super::restore_backup::error_fields;
use super::{Api, Context, ServedBy};
use crate::broker::{Broker, cx, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::owners::{Claim, OwnedKind};
use kq_meta::{ControllerContext, Refusal, Reply};
use kq_step::Effect;

/// The most changes in one request.
pub const CHANGES_MAX: usize = 1_000;

pub enum AlterOwners {}

impl Api for AlterOwners {
    const KEY: i16 = 16035;
    const NAME: &'static str = "AlterOwners";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = AlterOwnersRequest<'a>;
    type Response<'a> = AlterOwnersResponse<'a>;
}

message! {
    AlterOwnersRequest<'a>: key 16035, versions 0..=0, flexible 0;
    struct AlterOwnersRequest<'a> {
        validate_only: bool [0..],
        changes: Vec<OwnerChange<'a>> [0..],
    }
    struct OwnerChange<'a> {
        kind: Str<'a> [0..],
        name: Str<'a> [0..],
        item: Str<'a> [0..],
        owner: Str<'a> [0..],
        /// Null releases the claim.
        value: Option<Str<'a>> [0.., null 0..],
    }
}

message! {
    AlterOwnersResponse<'a>: key 16035, versions 0..=0, flexible 0;
    struct AlterOwnersResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: AlterOwnersRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let validate_only = request.validate_only;
    let change = |OwnerChange { kind, name, item, owner, value }: OwnerChange<'_>| {
        let [name, item, owner] = [name, item, owner].map(Str::into_owned);
        Some((Claim { kind: OwnedKind::from_noun(&kind)?, name, item, owner }, value.map(Str::into_owned)))
    };
    let changes = Some(request.changes).filter(|changes| changes.len() <= CHANGES_MAX);
    let changes: Option<Vec<_>> = changes.and_then(|changes| changes.into_iter().map(change).collect());
    let decide = move |controller: &mut ControllerContext| {
        let invalid =
            || Refusal::new(ErrorCode::InvalidRequest, "The request has an unknown kind, or too many changes.");
        let records = controller.image().owner_records(changes.ok_or_else(invalid)?)?;
        Ok((if validate_only { Vec::new() } else { records }, Reply::Done))
    };
    let done = move |_: &Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| {
        let refusal = (!matches!(reply, Some(Reply::Done))).then(|| Refusal::of(reply));
        let (error_code, error_message) = error_fields(refusal.as_ref());
        to.reply(&AlterOwnersResponse { error_code, error_message }, out);
    };
    broker.metadata.submit_decision(cx!(broker, out), decide, respond(done));
}
