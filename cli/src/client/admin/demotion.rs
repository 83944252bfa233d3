//! Demotes and promotes brokers, and lists their marks.

use crate::connection::{Kafka, To, check, unknown_broker};
use kq::api::alter_demotion::{AlterDemotion, AlterDemotionRequest};
use kq::api::describe_demotions::{DemotedBroker, DescribeDemotions, DescribeDemotionsRequest};
use kq_base::collections::CollectMap;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::Failure;
use kq_meta::healing::ManualDemotion;
use std::collections::BTreeMap;

/// Who has demoted a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DemotionKind {
    Manual,
    /// An operator, with `--leave-isrs`.
    LeaveIsrs,
    Automatic,
}

impl DemotionKind {
    pub fn name(self) -> &'static str {
        match self {
            DemotionKind::Manual => "manual",
            DemotionKind::LeaveIsrs => "leave-isrs",
            DemotionKind::Automatic => "automatic",
        }
    }

    fn of(broker: &DemotedBroker<'_>) -> DemotionKind {
        match (broker.is_manual, broker.leaves_isrs) {
            (true, true) => DemotionKind::LeaveIsrs,
            (true, false) => DemotionKind::Manual,
            (false, _) => DemotionKind::Automatic,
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
    Ok(response.brokers.iter().map(|broker| (broker.broker_id, DemotionKind::of(broker))).collect_map())
}

pub(crate) fn alter_demotion(kafka: &mut Kafka, broker_id: i32, wanted: ManualDemotion) -> Result<(), Failure> {
    if kafka.link(To::Any)?.connection().version_of::<AlterDemotion>().is_err() {
        return Err(Failure::new(ErrorCode::UnsupportedVersion.name(), "this cluster cannot demote brokers")
            .hint("all nodes must run kqd 0.4.0 or later"));
    }
    let request = AlterDemotionRequest {
        broker_id,
        is_demoted: wanted != ManualDemotion::None,
        leaves_isrs: wanted == ManualDemotion::LeavesIsrs,
    };
    let mut retry = kafka.retry();
    loop {
        let answer = kafka.call::<AlterDemotion>(To::Any, &request)?;
        let response = answer.read()?;
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::NotController if retry.after_error(ErrorCode::NotController, "demotion") => {}
            ErrorCode::BrokerIdNotRegistered => return Err(unknown_broker(broker_id)),
            ErrorCode::None if request.leaves_isrs && !response.leaves_isrs => return Err(flag_ignored(broker_id)),
            code => return check(code.code(), format!("broker {broker_id}"), response.error_message.as_deref()),
        }
    }
}

/// A controller of release 0.8.0 has demoted the broker without the flag.
fn flag_ignored(id: i32) -> Failure {
    let message =
        format!("broker {id} is demoted, but stays in its ISRs: the controller does not support --leave-isrs");
    Failure::new(ErrorCode::UnsupportedVersion.name(), message).hint(format!(
        "upgrade all nodes to kqd 0.9.0 or later, or stop the broker; `kq broker promote {id}` undoes the demotion"
    ))
}
