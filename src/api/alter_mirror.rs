//! AlterMirror (16003, kq only), v0. Creates, changes, pauses, resumes, promotes, fails over, reverses or deletes a
//! mirror. The response comes once the change is committed; a promotion or a failover then continues by itself.

use super::security_changes::error_fields;
use super::{Api, Context, ServedBy};
use crate::broker::{Broker, cx, respond};
use kq_base::message;
use kq_base::types::ErrorCode;
use kq_base::wire::Str;
use kq_meta::controller::mirror::decide_mirror_change;
pub use kq_meta::mirror::MirrorAction;
use kq_meta::mirror::MirrorChange;
use kq_meta::{ControllerContext, Refusal, Reply};
use kq_step::Effect;

pub enum AlterMirror {}

impl Api for AlterMirror {
    const KEY: i16 = 16003;
    const NAME: &'static str = "AlterMirror";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = AlterMirrorRequest<'a>;
    type Response<'a> = AlterMirrorResponse<'a>;
}

message! {
    AlterMirrorRequest<'a>: key 16003, versions 0..=0, flexible 0;
    struct AlterMirrorRequest<'a> {
        name: Str<'a> [0..],
        /// A [`MirrorAction`].
        action: i8 [0..],
        validate_only: bool [0..],
        /// To create or update: the mirror's settings. A null value restores the default. To reverse: a topic, and
        /// one of its settings that must not follow.
        settings: Vec<MirrorSetting<'a>> [0..],
        /// To create or update: all security settings for the source, as in a `client.properties`. Null keeps them,
        /// and is refused if they hold credentials and a bootstrap server is new.
        source_settings: Option<Vec<MirrorSetting<'a>>> [0.., null 0..],
        /// To pause, resume, promote or fail over: the topics. None means the whole mirror. To fence: exactly
        /// these topics. To reverse: the topics that are copied afresh.
        topics: Vec<Str<'a>> [0..],
        /// To resume: partitions that continue at a later offset. To reverse: where each partition diverges.
        skips: Vec<MirrorSkip<'a>> [0..],
    }
    struct MirrorSetting<'a> {
        name: Str<'a> [0..],
        value: Option<Str<'a>> [0.., null 0..],
    }
    struct MirrorSkip<'a> {
        topic: Str<'a> [0..],
        partition: i32 [0..],
        offset: i64 [0..],
    }
}

message! {
    AlterMirrorResponse<'a>: key 16003, versions 0..=0, flexible 0;
    struct AlterMirrorResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
    }
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: AlterMirrorRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let to = cx.to;
    let answer = move |result, out: &mut Vec<Effect<'_>>| {
        let (error_code, error_message) = error_fields(result);
        to.reply(&AlterMirrorResponse { error_code, error_message }, out);
    };
    let Some(action) = MirrorAction::from_code(request.action) else {
        return answer(Err(Refusal::new(ErrorCode::InvalidRequest, "The mirror action is unknown.")), out);
    };
    let pairs = |settings: Vec<MirrorSetting<'_>>| {
        settings.into_iter().map(|setting| (setting.name.into_owned(), setting.value.map(Str::into_owned))).collect()
    };
    let change = MirrorChange {
        name: request.name.into_owned(),
        action,
        settings: pairs(request.settings),
        source_settings: request.source_settings.map(pairs),
        topics: request.topics.into_iter().map(Str::into_owned).collect(),
        skips: request.skips.into_iter().map(|skip| (skip.topic.into_owned(), skip.partition, skip.offset)).collect(),
    };
    let validate_only = request.validate_only;
    let wall_clock = broker.state.clocks().1;
    let decide = move |controller: &mut ControllerContext| {
        let records = decide_mirror_change(controller, wall_clock, change)?;
        Ok((if validate_only { Vec::new() } else { records }, Reply::Done))
    };
    let done = move |_: &Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| match reply {
        Some(Reply::Done) => answer(Ok(()), out),
        other => answer(Err(Refusal::of(other)), out),
    };
    broker.metadata.submit_decision(cx!(broker, out), decide, respond(done));
}
