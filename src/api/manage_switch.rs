//! ManageSwitch (16029, kq only), v0. Describes and advances the stored plan of a failback or a switch.

use super::security_changes::error_fields;
use super::{Api, Context, ServedBy};
use crate::broker::{Broker, cx, respond};
use kq_base::message;
use kq_base::types::{ErrorCode, Uuid};
use kq_meta::backup::RestoredTopic;

use kq_base::wire::Str;
use kq_meta::controller::mirror::switch::{Beginning, SwitchStep, decide_switch_step};
use kq_meta::mirror::State;
use kq_meta::mirror::entries::EntryKey;
use kq_meta::{ControllerContext, Image, Refusal, Reply, check_topic_name};
use kq_step::Effect;

pub(crate) const DESCRIBE: i8 = 0;
pub const BEGIN: i8 = 1;
pub const PROMOTE: i8 = 2;
pub const ABORT: i8 = 3;
pub const LIFT_FENCE: i8 = 4;
pub(crate) const END: i8 = 5;
pub(crate) const RECORD_CUTOVERS: i8 = 6;

const TEXT_BYTES_MAX: usize = 4_000;
const NAMES_MAX: usize = 100_000;

pub enum ManageSwitch {}

impl Api for ManageSwitch {
    const KEY: i16 = 16029;
    const NAME: &'static str = "ManageSwitch";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = ManageSwitchRequest<'a>;
    type Response<'a> = ManageSwitchResponse<'a>;
}

message! {
    ManageSwitchRequest<'a>: key 16029, versions 0..=0, flexible 0;
    struct ManageSwitchRequest<'a> {
        name: Str<'a> [0..],
        action: i8 [0..],
        epoch: i64 [0..],
        /// To begin: the command that continues the switch, and this cluster's roles.
        command: Str<'a> [0..],
        is_goal: bool [0..],
        is_primary: bool [0..],
        /// To begin on the standby: the id of a primary that was rebuilt from its bucket.
        rebuilt_source: Option<Str<'a>> [0.., null 0..],
        /// To begin on the primary: the standby's own topics. To promote: the topics that the other cluster has fenced.
        topics: Vec<Str<'a>> [0..],
        /// To begin on the primary: the standby's own entries.
        entries: Vec<Str<'a>> [0..],
        /// To record cutovers: the fenced topics that have all of the other cluster's records from before its cutover.
        cutovers: Vec<SourceCutover<'a>> [0.., tag 0],
    }
    struct SourceCutover<'a> {
        topic: Str<'a> [0..],
        timestamp: i64 [0..],
    }
}

message! {
    ManageSwitchResponse<'a>: key 16029, versions 0..=0, flexible 0;
    struct ManageSwitchResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        /// The other fields answer a request to describe. The epoch is 0 if the mirror has never had a plan.
        epoch: i64 [0..],
        /// Null if the last switch has ended.
        command: Option<Str<'a>> [0.., null 0..],
        is_primary: bool [0..],
        is_source_rebuilt: bool [0..],
        /// The standby's own topics, and the keys of its own ACLs, users, quotas and group settings.
        topics: Vec<Str<'a>> [0..],
        entries: Vec<Str<'a>> [0..],
        has_unlisted_entries: bool [0..],
        /// The topics that are being copied afresh, or that stopped before that was done or before their mirror did.
        partial_topics: Vec<Str<'a>> [0..],
        /// The ids of the topics that the mirror has copied or, without a mirror, that this cluster was restored from.
        origins: Vec<Uuid> [0..],
        /// The stopped topics, each with a time before which it has accepted no write.
        cutovers: Vec<DescribedCutover<'a>> [0.., tag 0],
    }
    struct DescribedCutover<'a> {
        topic: Str<'a> [0..],
        timestamp: i64 [0..],
    }
}

pub(super) fn handle(
    broker: &mut Broker,
    cx: Context<'_>,
    request: ManageSwitchRequest<'_>,
    out: &mut Vec<Effect<'_>>,
) {
    let to = cx.to;
    let name = request.name.to_string();
    let epoch = request.epoch;
    let refused = |refusal| {
        let (error_code, error_message) = error_fields(Err(refusal));
        ManageSwitchResponse { error_code, error_message, ..Default::default() }
    };
    if request.action == DESCRIBE {
        return to.reply(&describe(&broker.state.image, &name).unwrap_or_else(refused), out);
    }
    let Some(step) = step_of(request) else {
        let message = "The action is unknown, or a name in the request is invalid or too long.";
        return to.reply(&refused(Refusal::new(ErrorCode::InvalidRequest, message)), out);
    };
    let wall_clock = broker.state.clocks().1;
    let decide = move |controller: &mut ControllerContext| {
        Ok((decide_switch_step(controller, wall_clock, (&name, epoch), step)?, Reply::Done))
    };
    let done = move |_: &Broker, reply: Option<Reply>, out: &mut Vec<Effect<'_>>| match reply {
        Some(Reply::Done) => to.reply(&ManageSwitchResponse::default(), out),
        other => to.reply(&refused(Refusal::of(other)), out),
    };
    broker.metadata.submit_decision(cx!(broker, out), decide, respond(done));
}

fn step_of(request: ManageSwitchRequest<'_>) -> Option<SwitchStep> {
    let is_valid = request.command.len() + request.rebuilt_source.as_deref().map_or(0, str::len) <= TEXT_BYTES_MAX
        && request.topics.len() + request.entries.len() + request.cutovers.len() <= NAMES_MAX
        && request.topics.iter().all(|topic| check_topic_name(topic).is_ok());
    let topics = is_valid.then(|| request.topics.into_iter().map(Str::into_owned).collect())?;
    Some(match request.action {
        BEGIN => {
            let entries = request.entries.iter().map(|key| EntryKey::parse(key));
            SwitchStep::Begin(Beginning {
                command: request.command.into_owned(),
                is_goal: request.is_goal,
                left: request.is_primary.then_some((topics, entries.collect::<Option<_>>()?)),
                rebuilt_source: request.rebuilt_source.map(Str::into_owned),
            })
        }
        PROMOTE => SwitchStep::Promote(topics),
        ABORT => SwitchStep::Abort,
        LIFT_FENCE => SwitchStep::LiftFence,
        END => SwitchStep::End,
        RECORD_CUTOVERS => {
            let cutovers = request.cutovers.into_iter().map(|cutover| (cutover.topic.into_owned(), cutover.timestamp));
            SwitchStep::RecordCutovers(cutovers.collect())
        }
        _ => return None,
    })
}

fn describe(image: &Image, name: &str) -> Result<ManageSwitchResponse<'static>, Refusal> {
    let Some(mirror) = image.mirror(name) else {
        let origins = RestoredTopic::all(image).map(|(_, restored)| restored.source).collect();
        return Ok(ManageSwitchResponse { origins, ..Default::default() });
    };
    let rows: Vec<_> = image.mirrored_rows(name).collect();
    let partial = rows.iter().filter(|(_, row)| row.is_replacing || row.is_stopped_alone);
    let row = image.tables().mirrored_acls.get_or_default(name);
    let (topics, entries) = match mirror.is_primary {
        true => (row.standby_topics.clone(), row.standby_entries.clone()),
        false => (image.standby_topics(name, &mirror), image.standby_entries(name)),
    };
    Ok(ManageSwitchResponse {
        epoch: mirror.switch_epoch.unwrap_or(0),
        command: mirror.switch_command.map(Into::into),
        is_primary: mirror.is_primary,
        is_source_rebuilt: mirror.is_source_rebuilt,
        topics: topics.into_keys().map(Into::into).collect(),
        entries: entries.iter().filter(|key| key.is_storable()).map(|key| key.to_text().into()).collect(),
        has_unlisted_entries: row.has_unlisted_entries,
        partial_topics: partial.map(|(topic, _)| topic.to_string().into()).collect(),
        origins: rows.iter().map(|(_, row)| row.source_id).collect(),
        cutovers: image
            .mirrored_topics(name)
            .filter(|(_, row)| row.state == State::Stopped)
            .map(|(topic, row)| DescribedCutover { topic: topic.name.clone().into(), timestamp: row.attempt_at })
            .collect(),
        ..Default::default()
    })
}
