//! Converts the health report of a heartbeat to and from its form on the wire.

use super::{
    CommitSetProposal, DamagedReplica, Dir, FinalLogEnd, HandoverOffer, Health, ReplicaSize, ReplicaStart, RoundTrip,
};
use kq_base::collections::CollectMap;
use kq_base::types::DiskSpace;
use kq_meta::commit_set::{CommitSetChange, FinalEnd};
use kq_meta::comparison::ReportedStart;
use kq_meta::handover::{Offer, OfferKind};
use kq_meta::healing::{DirReport, HealthReport, MovedBytes, REPORTED_REPLICAS_MAX};
use kq_meta::topic_history::ShortenedStart;
use kq_meta::topic_usage::REPORTED_TOPICS_MAX;

impl<'a> Health<'a> {
    pub(crate) fn of(report: &'a HealthReport) -> Self {
        let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        let dirs = report.dirs.iter().map(|dir| Dir {
            id: dir.id,
            path: dir.path.as_str().into(),
            is_stalled: dir.is_stalled,
            is_lagging: dir.is_lagging,
            is_full: dir.is_full,
            is_cordoned: dir.is_cordoned,
            has_metadata: dir.has_metadata,
            probe_ms: dir.probe_ms,
            total_bytes: dir.space.map_or(-1, |space| signed(space.total_bytes)),
            usable_bytes: dir.space.map_or(-1, |space| signed(space.usable_bytes)),
            file_system: dir.file_system as i64,
            epoch: dir.epoch.unwrap_or(-1),
            has_outdated_logs: dir.has_outdated_logs,
        });
        let damaged =
            report.damaged.iter().map(|&(topic_id, partition_index)| DamagedReplica { topic_id, partition_index });
        let sizes = report.sizes.iter().map(|(&(topic_id, partition_index), &bytes)| ReplicaSize {
            topic_id,
            partition_index,
            size_bytes: signed(bytes),
        });
        let offers = report.offers.iter().map(|offer| HandoverOffer {
            topic_id: offer.topic,
            partition_index: offer.partition,
            partition_epoch: offer.partition_epoch,
            kind: offer.kind as i8,
            successors: offer.successors.clone(),
        });
        let starts = report.shortened_starts.iter().map(|start| ReplicaStart {
            topic_id: start.topic,
            partition_index: start.partition,
            offset: start.offset.unwrap_or(-1),
        });
        let commit_sets = report.commit_sets.iter().map(|change| CommitSetProposal {
            topic_id: change.topic,
            partition_index: change.partition,
            partition_epoch: change.partition_epoch,
            takes_isr: change.takes_isr,
        });
        let final_ends = report.final_ends.iter().map(|(&(topic_id, partition_index), reported)| FinalLogEnd {
            topic_id,
            partition_index,
            leader_epoch: reported.leader_epoch,
            last_epoch: reported.end.0,
            end_offset: reported.end.1,
            start_offset: reported.start.map_or(-1, |start| start.offset),
            is_start_requested: reported.start.is_some_and(|start| start.is_requested),
        });
        Health {
            commit_sets: commit_sets.collect(),
            final_ends: final_ends.collect(),
            sync_wait_ms: report.sync_wait_ms,
            own_wait_ms: report.own_wait_ms.unwrap_or(-1),
            dirs: dirs.collect(),
            unreachable_leaders: report.unreachable.clone(),
            reachable_leaders: report.reachable.clone(),
            damaged: damaged.collect(),
            sizes: sizes.collect(),
            round_trips: report
                .follower_waits_ms
                .iter()
                .map(|(&follower_id, &ms)| RoundTrip { follower_id, ms })
                .collect(),
            other_bytes_max: report.other_bytes_max.map_or(-1, signed),
            used_topics: report.used_topics.clone(),
            written_bytes: signed(report.moved.written),
            sent_bytes: signed(report.moved.sent),
            disk_bytes: signed(report.moved.disk),
            offers: offers.collect(),
            shortened_starts: starts.collect(),
        }
    }

    pub(super) fn into_report(self) -> HealthReport {
        let known = |bytes: i64| u64::try_from(bytes).ok();
        let dirs = self.dirs.into_iter().map(|dir| DirReport {
            id: dir.id,
            path: dir.path.into_owned(),
            is_stalled: dir.is_stalled,
            is_lagging: dir.is_lagging,
            is_full: dir.is_full,
            is_cordoned: dir.is_cordoned,
            has_metadata: dir.has_metadata,
            probe_ms: dir.probe_ms,
            space: known(dir.total_bytes)
                .zip(known(dir.usable_bytes))
                .map(|(total_bytes, usable_bytes)| DiskSpace { total_bytes, usable_bytes }),
            file_system: dir.file_system as u64,
            epoch: (dir.epoch >= 0).then_some(dir.epoch),
            has_outdated_logs: dir.has_outdated_logs,
        });
        let damaged = self.damaged.iter().map(|replica| (replica.topic_id, replica.partition_index));
        let sizes =
            self.sizes.iter().filter_map(|size| Some(((size.topic_id, size.partition_index), known(size.size_bytes)?)));
        let offers = self.offers.into_iter().filter_map(|offer| {
            Some(Offer {
                topic: offer.topic_id,
                partition: offer.partition_index,
                partition_epoch: offer.partition_epoch,
                kind: OfferKind::from_code(offer.kind)?,
                successors: offer.successors,
            })
        });
        let starts = self.shortened_starts.iter().take(REPORTED_REPLICAS_MAX).map(|start| ShortenedStart {
            topic: start.topic_id,
            partition: start.partition_index,
            offset: (start.offset >= 0).then_some(start.offset),
        });
        let commit_sets = self.commit_sets.iter().map(|proposal| CommitSetChange {
            topic: proposal.topic_id,
            partition: proposal.partition_index,
            partition_epoch: proposal.partition_epoch,
            takes_isr: proposal.takes_isr,
        });
        let final_ends = self.final_ends.iter().map(|log| {
            let start = match log.start_offset {
                ..0 => None,
                offset => Some(ReportedStart { offset, is_requested: log.is_start_requested }),
            };
            let reported = FinalEnd { leader_epoch: log.leader_epoch, end: (log.last_epoch, log.end_offset), start };
            ((log.topic_id, log.partition_index), reported)
        });
        HealthReport {
            commit_sets: commit_sets.collect(),
            final_ends: final_ends.collect_map(),
            sync_wait_ms: self.sync_wait_ms,
            own_wait_ms: (self.own_wait_ms >= 0).then_some(self.own_wait_ms),
            dirs: dirs.collect(),
            unreachable: self.unreachable_leaders,
            reachable: self.reachable_leaders,
            follower_waits_ms: self.round_trips.iter().map(|trip| (trip.follower_id, trip.ms)).collect_map(),
            damaged: damaged.take(REPORTED_REPLICAS_MAX).collect(),
            sizes: sizes.take(REPORTED_REPLICAS_MAX).collect_map(),
            other_bytes_max: known(self.other_bytes_max),
            used_topics: self.used_topics.into_iter().take(REPORTED_TOPICS_MAX).collect(),
            moved: MovedBytes {
                written: known(self.written_bytes).unwrap_or(0),
                sent: known(self.sent_bytes).unwrap_or(0),
                disk: known(self.disk_bytes).unwrap_or(0),
            },
            offers: offers.collect(),
            shortened_starts: starts.collect(),
        }
    }
}
