//! Checks share-partitions' stored start offsets against their logs.
//!
//! A partition's leader cuts the stored state of lost records only when it next serves the group. Until then, the state
//! refers to the log of an earlier leader, and holds only as far as that leader's epoch reaches in the present log.

use super::epoch_end::epoch_end;
use super::share_groups::StateResults;
use crate::broker::{Broker, Callback, EpochEnd, EpochQuery, fan_out, map};
use kq_base::simulation::Flaw;
use kq_base::types::{ErrorCode, NodeId};
use kq_group::share::TopicPartition;
use kq_meta::Image;
use kq_share::{ShareError, ShareState, StateResult};
use kq_step::Effect;

/// `operation` gets the summaries as the partitions' leaders will leave them.
pub(crate) fn check_against_logs(
    broker: &mut Broker,
    summaries: StateResults,
    operation: Callback<StateResults>,
    out: &mut Vec<Effect<'_>>,
) {
    let image = &broker.state.image;
    let needed =
        summaries.iter().filter_map(|(key, summary)| Some((*key, query(image, *key, summary.as_ref().ok()?)?)));
    let (keys, queries): (Vec<_>, Vec<_>) = needed.unzip();
    if keys.is_empty() || Flaw::StartOffsetUnchecked.is_planted() {
        return operation.complete(broker, summaries, out);
    }

    let cut_all = map(operation, move |ends| cut_each(summaries, keys, ends));
    for (part, (leader, query)) in fan_out(queries.len(), cut_all).zip(queries) {
        if leader == broker.state.node {
            let end = ask_own_log(broker, &query);
            part.complete(broker, end, out);
        } else {
            broker.epoch_queries.push(leader, query, part);
        }
    }
}

/// The partition's leader and the question for it, if an earlier leader has stored the state.
fn query(image: &Image, (topic, partition): TopicPartition, state: &ShareState) -> Option<(NodeId, EpochQuery)> {
    let known = image.partition(topic, partition).filter(|known| known.leader >= 0)?;
    if state.start_offset < 0 || !(0..known.leader_epoch).contains(&state.leader_epoch) {
        return None;
    }
    let topic = image.topic_by_id(topic)?.name.clone();
    Some((known.leader, EpochQuery { topic, partition, current_epoch: known.leader_epoch, epoch: state.leader_epoch }))
}

fn ask_own_log(broker: &Broker, query: &EpochQuery) -> EpochEnd {
    let end = epoch_end(broker, &query.topic, query.partition, query.current_epoch, query.epoch)?;
    Ok(end.map_or(-1, |(_, offset)| offset))
}

fn cut_each(mut summaries: StateResults, keys: Vec<TopicPartition>, ends: Vec<EpochEnd>) -> StateResults {
    for (key, end) in keys.into_iter().zip(ends) {
        summaries.entry(key).and_modify(|summary| cut(summary, end));
    }
    summaries
}

fn cut(summary: &mut StateResult, end: EpochEnd) {
    match (summary.as_mut(), end) {
        (Ok(state), Ok(end)) if (0..=state.start_offset).contains(&end) => {
            state.start_offset = end;
            state.delivery_complete_count = 0;
        }
        (_, Ok(_)) => {}
        (_, Err(code)) => {
            let message = format!("The partition's new leader has not confirmed the start offset ({code}).");
            *summary = Err(ShareError::new(ErrorCode::LeaderNotAvailable, message));
        }
    }
}
