//! The plan that both clusters store: its epoch, the command that continues it, and what is the standby's own. With a
//! node of release 0.4.0 in either cluster, the move runs without one.

use super::survey::{Phase, Site, Survey};
use super::{Clusters, Error, Failback, Plan, Side, check};
use crate::api::manage_switch::{BEGIN, DESCRIBE, ManageSwitch, ManageSwitchRequest, RECORD_CUTOVERS, SourceCutover};
use kq_base::collections::CollectMap;
use kq_base::types::{ErrorCode, Millis, TopicId};
use kq_base::wire::Str;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct StoredPlan {
    epoch: i64,
    pub command: Option<String>,
    is_primary: bool,
    pub is_source_rebuilt: bool,
    /// The standby's own topics and entries.
    pub topics: BTreeSet<String>,
    entries: BTreeSet<String>,
    has_unlisted_entries: bool,
    /// The copies that may lack much of their source.
    pub partial_topics: BTreeSet<String>,
    pub origins: BTreeSet<TopicId>,
    /// When the mirror stopped copying each topic.
    cutovers: BTreeMap<String, Millis>,
}

impl StoredPlan {
    /// `None` if the cluster stores no plans.
    pub(crate) fn read(clusters: &mut impl Clusters, side: Side, name: &str) -> Result<Option<StoredPlan>, Error> {
        if !clusters.serves::<ManageSwitch>(side)? {
            return Ok(None);
        }
        let request = ManageSwitchRequest { name: name.into(), action: DESCRIBE, ..Default::default() };
        let answer = clusters.call::<ManageSwitch>(side, None, &request)?;
        let response = answer.read()?;
        if response.error_code == ErrorCode::UnsupportedVersion.code() {
            return Ok(None);
        }
        check(response.error_code, side, "describe the plan", response.error_message.as_deref())?;
        // The clusters have changed places if the standby's mirror was a primary's.
        let is_listed = response.is_primary == (side == Side::Primary);
        let names = |names: Vec<Str<'_>>| names.into_iter().filter(|_| is_listed).map(Str::into_owned).collect();
        Ok(Some(StoredPlan {
            epoch: response.epoch,
            command: response.command.map(Str::into_owned),
            is_primary: response.is_primary,
            is_source_rebuilt: response.is_source_rebuilt,
            topics: names(response.topics),
            entries: names(response.entries),
            has_unlisted_entries: response.has_unlisted_entries,
            partial_topics: response.partial_topics.into_iter().map(Str::into_owned).collect(),
            origins: response.origins.into_iter().collect(),
            cutovers: response.cutovers.into_iter().map(|one| (one.topic.into_owned(), one.timestamp)).collect_map(),
        }))
    }
}

/// The part of a plan that the clusters store.
pub(super) fn summary(survey: &Survey) -> Plan {
    let Some(stored) = survey.standby.plan.as_ref().filter(|_| survey.has_plans()) else {
        let warning =
            "a node runs release 0.4.0, so no plan is stored, and the standby's own topics and rights move too";
        return Plan { warnings: vec![warning.to_owned()], ..Plan::default() };
    };
    let unlisted = "the standby has too many rights and settings of its own to list; the primary gets the rest of them";
    Plan {
        standby_topics: stored.topics.iter().filter(|topic| survey.is_selected(topic)).cloned().collect(),
        standby_entries: stored.entries.len(),
        unfinished: survey.standby.unfinished().or(survey.primary.unfinished()).map(str::to_owned),
        warnings: stored.has_unlisted_entries.then(|| unlisted.to_owned()).into_iter().collect(),
        ..Plan::default()
    }
}

impl Failback {
    /// Stores the plan in a cluster that has a mirror and lacks it, and returns which.
    pub(super) fn store_plan(&mut self, clusters: &mut impl Clusters, survey: &Survey) -> Result<Option<Side>, Error> {
        let (Some(standby), Some(primary)) = (&survey.standby.plan, &survey.primary.plan) else { return Ok(None) };
        let epoch = *self.epoch.get_or_insert(standby.epoch.max(primary.epoch).saturating_add(1));
        let has_mirror = survey.primary.phase != Phase::Absent;
        let knows_standby =
            primary.is_primary && (&primary.topics, &primary.entries) == (&standby.topics, &standby.entries);
        let mut request = ManageSwitchRequest {
            name: self.options.name.as_str().into(),
            action: BEGIN,
            epoch,
            command: self.options.command.as_str().into(),
            ..Default::default()
        };
        let side = if standby.epoch != epoch {
            let id = survey.primary.cluster.id.as_deref();
            request.rebuilt_source = id.filter(|_| self.options.is_rebuilt && !has_mirror).map(Into::into);
            Side::Standby
        } else if has_mirror && (primary.epoch != epoch || !knows_standby) {
            [request.topics, request.entries] = [&standby.topics, &standby.entries]
                .map(|names| names.iter().map(|name| name.as_str().into()).collect());
            Side::Primary
        } else {
            return Ok(None);
        };
        request.is_primary = side == Side::Primary;
        request.is_goal = side == self.options.goal;
        send(clusters, side, &request).map(|()| Some(side))
    }

    /// Records on `passive` that `topics` have been behind only since the cutover of `active`. Otherwise the age of a
    /// topic's last record decides whether it may have missed tombstones.
    pub(super) fn record_cutovers(
        &self,
        clusters: &mut impl Clusters,
        active: &Site,
        passive: &Site,
        topics: &BTreeSet<&str>,
    ) -> Result<(), Error> {
        let stopped = active.plan.iter().flat_map(|plan| &plan.cutovers);
        let cutovers: Vec<_> = stopped
            .filter(|(topic, _)| topics.contains(topic.as_str()))
            .map(|(topic, at)| SourceCutover { topic: topic.as_str().into(), timestamp: *at })
            .collect();
        let Some(epoch) = self.epoch.filter(|_| !cutovers.is_empty()) else { return Ok(()) };

        let name = self.options.name.as_str().into();
        let request = ManageSwitchRequest { name, action: RECORD_CUTOVERS, epoch, cutovers, ..Default::default() };
        let answer = clusters.call::<ManageSwitch>(passive.side, None, &request)?;
        let response = answer.read()?;
        // Release 0.5.0 does not know the action.
        if response.error_code == ErrorCode::InvalidRequest.code() {
            return Ok(());
        }
        check(response.error_code, passive.side, "follow the plan", response.error_message.as_deref())
    }

    pub(super) fn take_step(
        &self,
        clusters: &mut impl Clusters,
        site: &Site,
        action: i8,
        topics: Vec<String>,
    ) -> Result<(), Error> {
        let Some(epoch) = self.epoch else { return Ok(()) };
        let name = self.options.name.as_str().into();
        let topics = topics.into_iter().map(Into::into).collect();
        send(clusters, site.side, &ManageSwitchRequest { name, action, epoch, topics, ..Default::default() })
    }
}

fn send(clusters: &mut impl Clusters, side: Side, request: &ManageSwitchRequest<'_>) -> Result<(), Error> {
    let answer = clusters.call::<ManageSwitch>(side, None, request)?;
    let response = answer.read()?;
    check(response.error_code, side, "follow the plan", response.error_message.as_deref())
}
