//! Moves the writes from one of two kq clusters to the other, and reverses the mirror between them. This is a client of
//! both, which the CLI and the simulator run.
//!
//! Each cluster has a mirror of the same name, and at most one of the two copies. Both store the
//! [plan](stored), and each topic's step is its state, so the procedure continues after an interruption at any point:
//!
//! | Mirror on the goal | On the other cluster | Next step |
//! |---|---|---|
//! | None, or reversed | Stopped | Fence the goal |
//! | Fenced | Stopped | Merge rights, save the goal's unreplicated records, and truncate it |
//! | Mirroring | None, or reversed | Wait for the copy, and fence the other cluster |
//! | Mirroring | Fenced | Promote |
//! | Stopped | Fenced | As in the second row, with the roles swapped |
//! | Reversed | Mirroring | Done |

mod conflicts;
mod divergence;
mod requests;
mod rights;
mod save;
mod settings;
mod stored;
mod survey;

pub use divergence::Divergence;
pub use rights::{lacks_right, retain_copied_groups};
pub use save::saved_topic;
pub use settings::ReplacedSetting;

use crate::api::Api;
use crate::api::alter_mirror::{AlterMirrorRequest, MirrorAction, MirrorSetting, MirrorSkip};
use crate::api::manage_switch::{ABORT, END, LIFT_FENCE, PROMOTE};
use crate::api::produce::{Produce, ProduceRequest};
use crate::client::Response;
use divergence::Logs;
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, Millis, NodeId, Offset, Partition};
use kq_config::declared;
use kq_config::mirror::{MirrorSettings, SELECTION};
use std::collections::{BTreeMap, BTreeSet};
use survey::{Phase, Site, Survey};

/// A promotion is refused if the source's leader changes at the wrong moment, so it is repeated.
const PROMOTIONS_MAX: u32 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    /// The source of the standby's mirror.
    Primary,
    Standby,
}

impl Side {
    pub fn other(self) -> Side {
        if self == Side::Primary { Side::Standby } else { Side::Primary }
    }

    pub fn name(self) -> &'static str {
        if self == Side::Primary { "primary" } else { "standby" }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The same call may succeed later.
    Retry(String),
    /// The operator has to act first.
    Refused(String),
}

/// The key and the value of a record.
pub type Entry = (Vec<u8>, Option<Vec<u8>>);

/// The connections to both clusters.
pub trait Clusters {
    /// Sends a request to a broker, or to any, and waits for the response.
    fn call<A: Api>(
        &mut self,
        side: Side,
        broker: Option<NodeId>,
        request: &A::Request<'_>,
    ) -> Result<Response<A>, Error>;

    fn serves<A: Api>(&mut self, side: Side) -> Result<bool, Error>;

    /// Like [`Clusters::call`], with the client id that makes an append conditional.
    fn call_as_registry(
        &mut self,
        side: Side,
        broker: NodeId,
        request: &ProduceRequest<'_>,
    ) -> Result<Response<Produce>, Error>;

    /// Reports that some records of a topic are saved.
    fn on_saved(&mut self, topic: &str, records: usize);

    /// The records that add the schemas of a registry's `old` topic to its `active` one.
    fn merge_schemas(&mut self, active: &[Entry], old: &[Entry]) -> Vec<Entry>;
}

#[derive(Clone)]
pub struct Options {
    pub name: String,
    /// The cluster that accepts writes in the end.
    pub goal: Side,
    /// How the primary's nodes reach the standby, and log in there. `None` keeps what their mirror has.
    pub standby_servers: Option<String>,
    pub standby_security: Option<Vec<(String, String)>>,
    pub schemas_topic: String,
    /// The command that continues the move.
    pub command: String,
    /// The primary is a new cluster that was restored from the old one's bucket.
    pub is_rebuilt: bool,
    /// The topics that may be truncated in favour of a partial copy.
    pub replaced: Vec<String>,
}

/// What is left to do.
#[derive(Debug, Default)]
pub struct Plan {
    pub is_done: bool,
    /// The goal does not accept writes yet.
    pub moves_writes: bool,
    /// The cluster whose topics are truncated first, and where.
    pub truncated: Option<Side>,
    pub divergences: Vec<Divergence>,
    pub replaced_settings: Vec<ReplacedSetting>,
    /// Its topics that the other cluster lacks. They stay as they are.
    pub kept_topics: Vec<String>,
    /// The standby's own topics, and the number of its own ACLs, users, quotas and group settings. They stay there.
    pub standby_topics: Vec<String>,
    pub standby_entries: usize,
    /// The topics whose trims are followed without an operator.
    pub routine_topics: BTreeSet<String>,
    /// The stored command of an unfinished move.
    pub unfinished: Option<String>,
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// What has just been done, or is being waited for.
    Working(String),
    /// The goal has nearly caught up. The next step stops the other cluster's writes, once [`Failback::allow_switch`] is
    /// called.
    ReadyToSwitch,
    Done,
}

pub struct Failback {
    options: Options,
    /// The topics that the plan has shown. No other loses records.
    planned: BTreeSet<String>,
    may_switch: bool,
    /// The primary's mirror has the address and the login of the options.
    is_configured: bool,
    /// The epoch of this command's plan, once it has been chosen.
    epoch: Option<i64>,
    /// For a primary that was rebuilt: whether each topic has transactions.
    transactional: BTreeMap<String, bool>,
    promotions: u32,
    /// The transactions that were open when the switch was allowed, and still are.
    awaited: Option<BTreeSet<(String, Millis)>>,
    /// The partitions that are saved up to their fenced end.
    saved: BTreeMap<(Side, String, Partition, Offset), Divergence>,
}

impl Failback {
    pub fn new(options: Options) -> Failback {
        Failback {
            options,
            planned: BTreeSet::new(),
            may_switch: false,
            is_configured: false,
            epoch: None,
            transactional: BTreeMap::new(),
            promotions: 0,
            awaited: None,
            saved: BTreeMap::new(),
        }
    }

    pub fn allow_switch(&mut self) {
        self.may_switch = true;
    }

    /// Compares the clusters, and changes nothing. Call it first.
    pub fn plan(&mut self, clusters: &mut impl Clusters) -> Result<Plan, Error> {
        let survey = Survey::take(clusters, &self.options)?;
        let (active, passive) = survey.roles(self.options.goal)?;
        let moves_writes = active.side != self.options.goal;
        let is_done = !moves_writes && passive.phase == Phase::Copying;
        let mut plan = Plan { is_done, moves_writes, ..stored::summary(&survey) };
        if is_done {
            return Ok(plan);
        }
        rights::check_topics(clusters, &survey)?;
        if active.phase == Phase::Reversing {
            return Ok(plan);
        }
        if passive.phase == Phase::Copying {
            conflicts::check_names(&survey, &self.options.name)?;
            conflicts::check_stopped_topics(clusters, active, passive, &self.options.name)?;
        }
        let (shared, kept) = survey.own_topics(passive, active);
        self.planned = shared.into_iter().chain(passive.topics_in(&["fencing", "fenced"]).map(str::to_owned)).collect();
        for topic in self.planned.clone() {
            let logs = self.read_logs(clusters, active, passive, &topic)?;
            for index in logs.partitions() {
                plan.divergences.push(logs.divergence(clusters, index)?);
            }
            plan.replaced_settings.extend(settings::replaced(clusters, active, passive, &topic)?);
        }
        conflicts::check_partial_copies(active, &plan.divergences, &self.options)?;
        rights::check_saving(clusters, active, &plan.divergences)?;
        let settings = MirrorSettings::read(&survey.standby.settings).ok().filter(|_| survey.has_plans());
        let is_routine =
            |topic: &&String| settings.as_ref().is_some_and(|settings| settings.routine_trims.matches(topic));
        plan.routine_topics = self.planned.iter().filter(is_routine).cloned().collect();
        plan.truncated = Some(passive.side).filter(|_| !self.planned.is_empty());
        plan.kept_topics = kept;
        Ok(plan)
    }

    /// Takes the next step. The caller pauses between calls.
    pub fn advance(&mut self, clusters: &mut impl Clusters) -> Result<Step, Error> {
        let survey = Survey::take(clusters, &self.options)?;
        let (active, passive) = survey.roles(self.options.goal)?;
        if let Some(side) = self.store_plan(clusters, &survey)? {
            return Ok(Step::Working(format!("storing the plan on the {}", side.name())));
        }
        if !self.is_configured && survey.primary.phase != Phase::Absent {
            self.alter(clusters, &survey.primary, MirrorAction::Update, self.primary_settings(&survey))?;
        }
        self.is_configured = true;
        let working = |text: String| Ok(Step::Working(text));
        if active.phase == Phase::Stopping || passive.phase == Phase::Stopping {
            let site = if active.phase == Phase::Stopping { active } else { passive };
            return working(format!("allowing writes on the {}{}", site.side.name(), site.delay()));
        }
        if active.phase == Phase::Reversing {
            return self.promote(clusters, &survey, active, passive).map(Step::Working);
        }
        if passive.phase == Phase::Copying && active.side == self.options.goal {
            if !passive.is_connected() {
                return working(format!("connecting the {}{}", passive.side.name(), passive.delay()));
            }
            for site in [active, passive].into_iter().filter(|site| site.unfinished().is_some()) {
                self.take_step(clusters, site, END, Vec::new())?;
            }
            return Ok(Step::Done);
        }
        let (shared, _) = survey.own_topics(passive, active);
        if !shared.is_empty() || !matches!(passive.phase, Phase::Copying | Phase::Reversing) {
            if let Some(topic) =
                shared.iter().find(|topic| !self.planned.contains(*topic) && !save::is_saved_topic(topic))
            {
                return Err(Error::Refused(format!(
                    "both clusters have a topic {topic}, which the plan did not show (hint: repeat the command for a new plan)"
                )));
            }
            return self.fence(clusters, &survey, passive, shared).map(Step::Working);
        }
        if passive.phase == Phase::Reversing {
            return self.reverse(clusters, active, passive).map(Step::Working);
        }
        match passive.backlog(survey.lacking_topic(passive, active))? {
            Some(backlog) => working(backlog),
            None if self.may_switch => {
                // An abandoned transaction would keep both clusters from accepting writes until it times out.
                let topics = survey.own_topics(active, passive).0;
                let open = requests::open_transactions(clusters, active, |topic| passive.topics.contains_key(topic))?;
                let awaited = self.awaited.get_or_insert_with(|| open.clone());
                awaited.retain(|transaction| open.contains(transaction));
                match awaited.first() {
                    Some((id, _)) => working(awaiting(id, active)),
                    None => {
                        rights::check_topics(clusters, &survey)?;
                        self.fence(clusters, &survey, active, topics).map(Step::Working)
                    }
                }
            }
            None => Ok(Step::ReadyToSwitch),
        }
    }

    fn fence(
        &self,
        clusters: &mut impl Clusters,
        survey: &Survey,
        site: &Site,
        topics: Vec<String>,
    ) -> Result<String, Error> {
        let mut request = match site.side {
            Side::Primary => self.primary_settings(survey),
            Side::Standby => AlterMirrorRequest { source_settings: None, ..Default::default() },
        };
        request.topics = topics.into_iter().map(Into::into).collect();
        self.alter(clusters, site, MirrorAction::Fence, request)?;
        Ok(format!("stopping writes on the {}", site.side.name()))
    }

    /// The settings of the primary's mirror, which selects what the standby's does now.
    fn primary_settings(&self, survey: &Survey) -> AlterMirrorRequest<'static> {
        let setting = |(name, value): (String, String)| MirrorSetting { name: name.into(), value: Some(value.into()) };
        let mut settings = BTreeMap::new();
        if survey.primary.phase == Phase::Absent {
            settings = survey.standby.settings.clone();
            settings.retain(|name, _| {
                ![declared!(Mirror, "bootstrap.servers"), declared!(Mirror, "replication.factor")]
                    .contains(&name.as_str())
            });
            // A shorter retention on the standby must not delete the primary's older records.
            settings.insert(declared!(Mirror, "follow.log.start").to_owned(), "false".to_owned());
        }
        settings.extend(
            self.options
                .standby_servers
                .clone()
                .map(|servers| (declared!(Mirror, "bootstrap.servers").to_owned(), servers)),
        );
        let source_settings = self.options.standby_security.clone().map(|all| all.into_iter().map(setting).collect());
        let mut settings: BTreeMap<_, _> = settings.into_iter().map(|(name, value)| (name, Some(value))).collect_map();
        settings.extend(SELECTION.map(|name| (name.to_owned(), survey.standby.settings.get(name).cloned())));
        let settings =
            settings.into_iter().map(|(name, value)| MirrorSetting { name: name.into(), value: value.map(Into::into) });
        AlterMirrorRequest { settings: settings.collect(), source_settings, ..Default::default() }
    }

    /// Promotes `passive`, whose source is being fenced.
    fn promote(
        &mut self,
        clusters: &mut impl Clusters,
        survey: &Survey,
        fenced: &Site,
        passive: &Site,
    ) -> Result<String, Error> {
        let late: Vec<String> = survey
            .own_topics(fenced, passive)
            .0
            .into_iter()
            .filter(|topic| passive.topics.contains_key(topic))
            .collect();
        if !late.is_empty() {
            return self.fence(clusters, survey, fenced, late);
        }
        if fenced.topics_in(&["fencing"]).next().is_some() {
            return fencing(clusters, fenced);
        }
        if let Some(step) = &passive.promotion_step {
            return Ok(format!("promoting the {}: {step}", passive.side.name()));
        }
        let promoted = match passive.promotion_refusal.clone().filter(|_| self.promotions >= PROMOTIONS_MAX) {
            Some(why) => Err(Error::Refused(why)),
            None if survey.has_plans() => {
                let topics =
                    fenced.topics_in(&["fenced"]).map(str::to_owned).chain(survey.standby_topics().iter().cloned());
                self.take_step(clusters, passive, PROMOTE, topics.collect())
            }
            None => self.alter(clusters, passive, MirrorAction::Promote, AlterMirrorRequest::default()),
        };
        if let Err(Error::Refused(why)) = promoted {
            if survey.has_plans() {
                self.take_step(clusters, passive, ABORT, Vec::new())?;
                self.take_step(clusters, fenced, LIFT_FENCE, Vec::new())?;
            } else {
                self.alter(clusters, fenced, MirrorAction::Failover, AlterMirrorRequest::default())?;
            }
            return Err(Error::Refused(format!(
                "the promotion was refused, so the {} accepts writes again: {why}",
                fenced.side.name()
            )));
        }
        promoted?;
        self.promotions += 1;
        Ok(format!("promoting the {}", passive.side.name()))
    }

    /// Makes the fenced topics of `passive` follow `active`. Nothing is truncated until everything is saved.
    fn reverse(&mut self, clusters: &mut impl Clusters, active: &Site, passive: &Site) -> Result<String, Error> {
        let side = passive.side.name();
        if passive.topics_in(&["fencing"]).next().is_some() {
            return fencing(clusters, passive);
        }
        if passive.is_fenced && active.phase == Phase::Stopped {
            self.alter(clusters, active, MirrorAction::Merge, AlterMirrorRequest::default())?;
            return Ok(format!("merging the {side}'s last changes to rights and settings{}", active.delay()));
        }
        let mut request = AlterMirrorRequest::default();
        let mut complete = BTreeSet::new();
        for topic in passive.topics_in(&["fenced"]) {
            let found = self.save_topic(clusters, active, passive, topic)?;
            if found.iter().all(|found| found.is_at_cutover || found.offset == 0) {
                complete.insert(topic);
            }
            let own = active.topics.get(topic).into_iter().flat_map(|row| &row.own_settings);
            request
                .settings
                .extend(own.map(|name| MirrorSetting { name: topic.into(), value: Some(name.as_str().into()) }));
            request.topics.extend(found.iter().any(|found| found.is_copied_afresh).then(|| topic.into()));
            request.skips.extend(found.iter().map(|found| MirrorSkip {
                topic: topic.into(),
                partition: found.partition,
                offset: found.offset,
            }));
        }
        self.record_cutovers(clusters, active, passive, &complete)?;
        if passive.is_fenced || !request.skips.is_empty() {
            self.alter(clusters, passive, MirrorAction::Reverse, request)?;
        }
        Ok(format!("making the {side} follow the {}{}", active.side.name(), passive.delay()))
    }

    fn save_topic(
        &mut self,
        clusters: &mut impl Clusters,
        active: &Site,
        passive: &Site,
        topic: &str,
    ) -> Result<Vec<Divergence>, Error> {
        let ends = &passive.topics[topic].ends;
        let key = |index: Partition| (passive.side, topic.to_owned(), index, ends.get(&index).copied().unwrap_or(-1));
        if let Some(found) = ends.keys().map(|index| self.saved.get(&key(*index)).cloned()).collect() {
            return Ok(found);
        }
        // A mirror's source cannot have fewer partitions than its copy.
        requests::grow(clusters, active, topic, ends.len())?;
        let logs = self.read_logs(clusters, active, passive, topic)?;
        let mut all = Vec::new();
        for index in ends.keys().copied() {
            let found = logs.divergence(clusters, index)?;
            if found.saved() > 0 && !self.saved.contains_key(&key(index)) {
                save::save(clusters, &logs, &found)?;
                if topic == self.options.schemas_topic && index == 0 {
                    save::merge_schemas(clusters, &logs)?;
                }
            }
            all.push(self.saved.entry(key(index)).or_insert(found).clone());
        }
        Ok(all)
    }

    /// A restore aborts the transactions after its restore point, whose records the standby may have as committed. A
    /// rebuilt primary therefore copies each topic with transactions afresh.
    fn read_logs<'s>(
        &mut self,
        clusters: &mut impl Clusters,
        active: &'s Site,
        passive: &'s Site,
        topic: &str,
    ) -> Result<Logs<'s>, Error> {
        let mut logs = Logs::read(clusters, active, passive, topic)?;
        let is_rebuilt = (self.options.is_rebuilt && passive.phase == Phase::Absent) || active.is_source_rebuilt();
        if is_rebuilt && passive.side == Side::Primary {
            if !self.transactional.contains_key(topic) {
                self.transactional.insert(topic.to_owned(), logs.has_transactions(clusters)?);
            }
            logs.is_rolled_back = self.transactional[topic];
        }
        if logs.is_rolled_back && requests::is_tiered(clusters, passive.side, topic)? {
            return Err(Error::Refused(format!(
                "the restore may have aborted transactions in the tiered topic {topic} that the standby has committed \
                 (hint: keep its history with `kq restore {topic} --as NAME` and delete it on the primary, which then copies it whole)"
            )));
        }
        Ok(logs)
    }

    fn alter(
        &self,
        clusters: &mut impl Clusters,
        site: &Site,
        action: MirrorAction,
        request: AlterMirrorRequest<'_>,
    ) -> Result<(), Error> {
        let request = AlterMirrorRequest { name: self.options.name.clone().into(), action: action as i8, ..request };
        requests::alter_mirror(clusters, site.side, &request)
    }
}

/// What a cluster that is being fenced waits for.
fn fencing(clusters: &mut impl Clusters, site: &Site) -> Result<String, Error> {
    Ok(match requests::open_transactions(clusters, site, |topic| site.topics.contains_key(topic))?.first() {
        Some((id, _)) => awaiting(id, site),
        None => format!("stopping writes on the {}{}", site.side.name(), site.delay()),
    })
}

fn awaiting(transactional_id: &str, site: &Site) -> String {
    let id = kq_config::excerpt(transactional_id);
    let side = site.side.name();
    format!("waiting for a transaction on the {side} (of {id}; `kq txn abort` ends it)")
}

/// Turns an error code into an error that says where it occurred.
fn check(code: i16, side: Side, what: &str, message: Option<&str>) -> Result<(), Error> {
    let code = ErrorCode::from_code(code);
    let text = || {
        format!(
            "the {} cannot {what}: {}",
            side.name(),
            message.filter(|text| !text.is_empty()).map_or(code.to_string(), str::to_owned)
        )
    };
    match code {
        ErrorCode::None => Ok(()),
        // Retention has moved the log start, or a broker is down.
        ErrorCode::OffsetOutOfRange | ErrorCode::InvalidReplicationFactor => Err(Error::Retry(text())),
        code if code.is_retriable() => Err(Error::Retry(text())),
        _ => Err(Error::Refused(text())),
    }
}

impl From<crate::client::ClientError> for Error {
    fn from(error: crate::client::ClientError) -> Error {
        Error::Retry(error.to_string())
    }
}
