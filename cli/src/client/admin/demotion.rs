//! Demotes and promotes brokers, and lists their marks.

use crate::connection::{Kafka, To, check, unknown_broker};
use kq::api::alter_demotion::{AlterDemotion, AlterDemotionRequest};
use kq::api::describe_demotions::{DescribeDemotions, DescribeDemotionsRequest};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use std::collections::BTreeMap;

/// Who has demoted a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DemotionKind {
    Manual,
    Automatic,
}

impl DemotionKind {
    pub fn name(self) -> &'static str {
        match self {
            DemotionKind::Manual => "manual",
            DemotionKind::Automatic => "automatic",
        }
    }
}

/// The demoted brokers. Empty for Apache Kafka, an older kqd, and a client that may not describe the cluster.
///
/// # Errors
/// No broker responds.
pub fn list_demotions(kafka: &mut Kafka) -> Result<BTreeMap<i32, DemotionKind>, Failure> {
    if kafka.link(To::Any)?.connection().version_of::<DescribeDemotions>().is_err() {
        return Ok(BTreeMap::new());
    }
    let answer = kafka.call::<DescribeDemotions>(To::Any, &DescribeDemotionsRequest {})?;
    let response = answer.read()?;
    let mark = |is_manual: bool| if is_manual { DemotionKind::Manual } else { DemotionKind::Automatic };
    Ok(response.brokers.iter().map(|broker| (broker.broker_id, mark(broker.is_manual))).collect_map())
}

pub(crate) fn alter_demotion(kafka: &mut Kafka, broker_id: i32, is_demoted: bool) -> Result<(), Failure> {
    if kafka.link(To::Any)?.connection().version_of::<AlterDemotion>().is_err() {
        return Err(Failure::new(ErrorCode::UnsupportedVersion.name(), "this cluster cannot demote brokers")
            .hint("all nodes must run kqd 0.4.0 or later"));
    }
    let mut retry = kafka.retry();
    loop {
        let answer = kafka
            .call::<AlterDemotion>(To::Any, &AlterDemotionRequest { broker_id, is_demoted, leaves_isrs: false })?;
        let response = answer.read()?;
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::NotController if retry.after_error(ErrorCode::NotController, "demotion") => {}
            ErrorCode::BrokerIdNotRegistered => return Err(unknown_broker(broker_id)),
            code => return check(code.code(), format!("broker {broker_id}"), response.error_message.as_deref()),
        }
    }
}
