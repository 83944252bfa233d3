//! DescribeMirrors (16004, kq only), v0. The state of mirrors, as the brokers have last reported it to the controller.
//! It never contains the security settings for a source. An offset or an age of -1 is unknown.

use super::alter_mirror::MirrorSetting;
use super::{Api, Context, ServedBy, dedup_names};
use crate::broker::{Broker, MirrorInput};
use kq_base::message;
use kq_base::wire::Str;
use kq_step::Effect;

pub enum DescribeMirrors {}

impl Api for DescribeMirrors {
    const KEY: i16 = 16004;
    const NAME: &'static str = "DescribeMirrors";
    const SERVED: (i16, i16) = (0, 0);
    const AT: ServedBy = ServedBy::Controller;
    type Request<'a> = DescribeMirrorsRequest<'a>;
    type Response<'a> = DescribeMirrorsResponse<'a>;
}

message! {
    DescribeMirrorsRequest<'a>: key 16004, versions 0..=0, flexible 0;
    struct DescribeMirrorsRequest<'a> {
        /// None means all mirrors. An unknown name is left out of the response.
        names: Vec<Str<'a>> [0..],
    }
}

message! {
    DescribeMirrorsResponse<'a>: key 16004, versions 0..=0, flexible 0;
    struct DescribeMirrorsResponse<'a> {
        error_code: i16 [0..],
        error_message: Option<Str<'a>> [0.., null 0..],
        mirrors: Vec<DescribedMirror<'a>> [0..],
    }
    struct DescribedMirror<'a> {
        name: Str<'a> [0..],
        /// `mirroring`, `paused` or `stopped`. A stopped mirror takes no new topics.
        state: Str<'a> [0..],
        /// The settings that were set, without the defaults.
        settings: Vec<MirrorSetting<'a>> [0..],
        /// Null until the source has been reached.
        source_cluster_id: Option<Str<'a>> [0.., null 0..],
        /// The time since the controller last read the source's topics.
        topic_sync_age_ms: i64 [0.., default -1],
        /// The time since every group coordinator last read the source's offsets.
        group_sync_age_ms: i64 [0.., default -1],
        /// The number of groups whose offsets are copied.
        groups: i32 [0..],
        /// The number of ACLs that the mirror has created.
        acls: i32 [0..],
        bytes_per_second: i64 [0..],
        /// What a promotion that is in progress waits for.
        promotion_step: Option<Str<'a>> [0.., null 0..],
        /// Why the last promotion was refused. The next one clears it.
        promotion_refusal: Option<Str<'a>> [0.., null 0..],
        /// What keeps the mirror from copying something, other than the failures of its topics and partitions.
        problems: Vec<Str<'a>> [0..],
        /// What the operator should know, such as a source that has grown after the promotion.
        warnings: Vec<Str<'a>> [0..],
        topics: Vec<DescribedMirrorTopic<'a>> [0..],
    }
    struct DescribedMirrorTopic<'a> {
        name: Str<'a> [0..],
        /// `mirroring`, `paused`, `failed`, `promoting`, `stopping` or `stopped`. Only a stopped topic accepts writes.
        state: Str<'a> [0..],
        /// Why the whole topic has failed.
        failure: Option<Str<'a>> [0.., null 0..],
        /// The source's overrides that are not copied.
        skipped_settings: Vec<Str<'a>> [0..],
        partitions: Vec<DescribedMirrorPartition<'a>> [0..],
    }
    struct DescribedMirrorPartition<'a> {
        partition_index: i32 [0..],
        leader_id: i32 [0..],
        /// Everything below this offset is copied and committed. For a stopped topic, the offset where copying ended.
        copied_offset: i64 [0.., default -1],
        source_start_offset: i64 [0.., default -1],
        /// The source's high watermark at the last contact.
        source_end_offset: i64 [0.., default -1],
        /// How far the copy is behind in time.
        lag_ms: i64 [0.., default -1],
        /// The time since the source last answered a fetch of this partition.
        contact_age_ms: i64 [0.., default -1],
        /// Why copying has stopped until the topic is resumed.
        failure: Option<Str<'a>> [0.., null 0..],
        /// Why the partition makes no progress now. It is retried, unless the topic has stopped.
        delay: Option<Str<'a>> [0.., null 0..],
    }
}

pub fn handle(broker: &mut Broker, cx: Context<'_>, request: DescribeMirrorsRequest<'_>, _: &mut Vec<Effect<'_>>) {
    broker.mirror_inbox.push(MirrorInput::Describe { to: cx.to, names: dedup_names(request.names) });
}
