//! A source loses records that the mirror has copied, and takes others at their offsets. The mirror must report that,
//! and copy nothing more.

use super::Pair;
use super::operator::{Side, unfounded_failure};
use crate::checks::oracle::Cleanup;
use crate::operators::admin::Admin;
use crate::scenario::presets::NODE;
use crate::scenario::{Scenario, UNSYNCED};
use crate::workloads::client::{Purpose, read};
use crate::workloads::topic;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use crate::world::host::StopKind;
use kq::api::describe_mirrors::{DescribeMirrorsRequest, DescribeMirrorsResponse};
use kq_base::types::Offset;

pub fn run(scenario: Scenario) -> Result<(), String> {
    let mut unsynced = topic(&scenario, "topic-0", Purpose::Records, 1, Cleanup::Delete);
    unsynced.sync_only_at_rolls();
    unsynced.use_large_segments();

    let mut target = Cluster::new(scenario.derive("standby", &[], NODE));
    target.add_topic(unsynced.clone());

    let mut source = Cluster::new(scenario);
    source.hosts[0].extra_settings = UNSYNCED;
    source.add_topic(unsynced);
    source.add_client(AnyClient::Admin(Admin::default()));

    let mut pair = Pair::new(source, target);
    let result = diverge(&mut pair);
    // A violation stops its cluster, so it is the cause of any other error.
    pair.check_violations().and(result)
}

fn diverge(pair: &mut Pair) -> Result<(), String> {
    pair.source.begin();
    pair.target.begin();
    pair.await_that("the source's topic is not created", |pair| pair.source.topics[0].id.is_some())?;
    pair.create_mirror(&[("topics.include", "topic-0")])?;
    pair.await_topics()?;

    let records = 2 + pair.rng.below(8_i64);
    write_up_to(pair, records, b"lost")?;
    let copied_end = log_end(&pair.source);
    pair.await_that("the mirror does not catch up", |pair| log_end(&pair.target) == copied_end)?;

    // The mirror never sees the shorter log.
    pair.link.is_cut = true;
    pair.source.end(0, StopKind::TotalPowerCut, 1);
    if write(pair, b"new")? >= copied_end {
        // The log had just been synced, so nothing is lost.
        return Ok(());
    }
    write_up_to(pair, copied_end + 1, b"new")?;
    pair.link.is_cut = false;

    pair.retry(|pair| {
        if log_end(&pair.target) > copied_end {
            pair.target.oracle.violated(format!("the mirror copies from a source that differs below {copied_end}"));
        }

        let bytes = pair.ask((Side::Target, None), 0, &DescribeMirrorsRequest::default());
        let bytes = bytes.ok_or("DescribeMirrors gets no response")?;
        let response: DescribeMirrorsResponse<'_> = read(&bytes, 0);
        let has_failed = response.mirrors.iter().any(|mirror| unfounded_failure(mirror).is_some());
        if has_failed { Ok(()) } else { Err(format!("the mirror reports no divergence: {response:?}")) }
    })
}

/// Each batch has one record, so that the boundaries of the batches do not reveal the divergence.
fn write(pair: &mut Pair, value: &[u8]) -> Result<Offset, String> {
    pair.retry(|pair| pair.write_record(Side::Source, value).ok_or_else(|| "the source accepts no record".to_owned()))
}

fn write_up_to(pair: &mut Pair, end: Offset, value: &[u8]) -> Result<(), String> {
    while log_end(&pair.source) < end {
        write(pair, value)?;
    }
    Ok(())
}

/// The end offset of the longest open replica.
fn log_end(cluster: &Cluster) -> Offset {
    let id = cluster.topics[0].id.expect("the topic was created");
    cluster.local_logs((id, 0)).map(|(_, log)| log.end).max().unwrap_or(0)
}
