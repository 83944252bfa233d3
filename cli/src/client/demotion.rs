//! Demotes and promotes brokers, and lists their marks.

use super::offsets::TopicPartition;
use super::restore::check;
use super::{Kafka, To, unknown_broker};
use crate::failure::{Failure, Kind};
use kq::api::alter_demotion::{AlterDemotion, AlterDemotionRequest};
use kq::api::describe_demotions::{DescribeDemotions, DescribeDemotionsRequest};
use kq::error::ErrorCode;
use std::collections::BTreeMap;

/// Who has demoted a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    Manual,
    Automatic,
}

impl Mark {
    pub fn name(self) -> &'static str {
        match self {
            Mark::Manual => "manual",
            Mark::Automatic => "automatic",
        }
    }
}

impl Kafka {
    /// The demoted brokers. Empty for Apache Kafka, an older kqd, and a client that may not describe the cluster.
    ///
    /// # Errors
    /// No broker responds.
    pub fn demotions(&mut self) -> Result<BTreeMap<i32, Mark>, Failure> {
        if self.link(To::Any)?.connection().version_of::<DescribeDemotions>().is_err() {
            return Ok(BTreeMap::new());
        }
        let answer = self.call::<DescribeDemotions>(To::Any, &DescribeDemotionsRequest {})?;
        let response = answer.read()?;
        let mark = |is_manual: bool| if is_manual { Mark::Manual } else { Mark::Automatic };
        Ok(response.brokers.iter().map(|broker| (broker.broker_id, mark(broker.is_manual))).collect())
    }

    /// Demotes or promotes a broker, and waits for the new leaders. Returns the partitions that it then leads.
    ///
    /// # Errors
    /// The cluster has no demotion, the controller refuses, or the change does not appear in time.
    pub fn set_demoted(&mut self, id: i32, is_demoted: bool) -> Result<Vec<TopicPartition>, Failure> {
        self.alter_demotion(id, is_demoted)?;
        let mut retry = self.retry();
        // The mark and the new leaders are committed together.
        while self.demotions()?.get(&id).copied() != is_demoted.then_some(Mark::Manual) {
            if !retry.pause(format_args!("the metadata does not show the change to broker {id} yet")) {
                let state = if is_demoted { "does not appear as demoted yet" } else { "still appears as demoted" };
                let failure = Failure::new("TIMED_OUT", format!("broker {id} {state}"));
                return Err(Failure { kind: Kind::TimedOut, ..failure }.hint("see `kq cluster health`"));
            }
        }
        self.refresh_all()?;
        let mut led = Vec::new();
        for topic in self.cluster.topics.values() {
            let partitions = topic.partitions.iter().filter(|partition| partition.leader == Some(id));
            led.extend(partitions.map(|partition| (topic.name.clone(), partition.index)));
        }
        Ok(led)
    }

    fn alter_demotion(&mut self, broker_id: i32, is_demoted: bool) -> Result<(), Failure> {
        if self.link(To::Any)?.connection().version_of::<AlterDemotion>().is_err() {
            return Err(Failure::new(ErrorCode::UnsupportedVersion.name(), "this cluster cannot demote brokers")
                .hint("all nodes must run kqd 0.4.0 or later"));
        }
        let mut retry = self.retry();
        loop {
            let answer = self.call::<AlterDemotion>(To::Any, &AlterDemotionRequest { broker_id, is_demoted })?;
            let response = answer.read()?;
            match ErrorCode::from_code(response.error_code) {
                ErrorCode::NotController if retry.after_error(ErrorCode::NotController, "demotion") => {}
                ErrorCode::BrokerIdNotRegistered => return Err(unknown_broker(broker_id)),
                code => return check(code.code(), &format!("broker {broker_id}"), response.error_message.as_deref()),
            }
        }
    }
}
