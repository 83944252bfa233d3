//! One broker at a time: only when its going costs nobody anything, and the next one only when it has caught up.

use super::hook::Hooks;
use super::start::start;
use super::switch::switch;
use crate::agent::inspect::Doors;
use crate::agent::service::{BAD_CONFIG, LastLines, Place, Probe, Ready, Running, Stop};
use crate::failure::{Failure, Kind};
use crate::plan::{Site, Step};
use crate::topology::{Node, Role};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// Whom to restart.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum When {
    /// Whoever has not been restarted since the run began.
    Once,
    /// Only those for whom something in place is newer than they are.
    Outdated,
    /// Whoever does not run the release, those that do not run at all among them.
    Elsewhere,
}

/// How the step's title begins; its end may change with the order of the hosts.
const TITLE: &str = "Restart kqd";
/// How often to look whether enough controllers are there.
const LOOK: Duration = Duration::from_millis(500);
/// How long the probe of a broker is asked that does not serve, and controllers are waited for that may be starting.
const PATIENCE: Duration = Duration::from_secs(5);
/// Lines of the broker's log that are shown when it does not come back.
const LINES: usize = 20;

/// Restarts kqd.
pub struct Restart {
    /// Whom.
    pub when: When,
    /// Ask the broker's probes before and after.
    pub probes: bool,
    /// The release that is put in use while it is down.
    pub release: Option<String>,
    /// How long stopping, starting and each probe may take.
    pub within: Duration,
    /// Kill it when it does not stop in time.
    pub force: bool,
    /// `1/3`, for the title.
    pub place: Option<String>,
    /// What is done here before and after.
    pub hooks: Hooks,
}

impl Restart {
    fn is_due(&self, site: &Site<'_>, running: &Running) -> bool {
        match self.when {
            _ if self.release.is_some() && running.release != self.release => true,
            When::Once => running.uptime_ms >= site.run_age_ms(),
            When::Outdated => running.outdated.is_some(),
            When::Elsewhere => false,
        }
    }

    /// Whether this run restarted it and was broken off before it had said so to the operator's program.
    fn owes_hook(&self, site: &Site<'_>, running: &Running) -> bool {
        let is_new = running.uptime_ms < site.run_age_ms();
        self.hooks.has_after() && site.resumed && is_new && !site.was_through(TITLE)
    }

    /// Only brokers have replicas that must catch up.
    fn probe(&self, site: &mut Site<'_>, probe: fn(&Place, Duration) -> Probe) -> Result<(), Failure> {
        if self.probes && site.node.is(Role::Broker) {
            let question = probe(&site.place, self.within);
            site.agent.ask(&question)?;
        }
        Ok(())
    }

    /// A node that votes stops only where the others are a majority, as far as they can be reached from its host.
    fn others_vote(&self, site: &mut Site<'_>) -> Result<(), Failure> {
        let is_other = |node: &&Node| node.is(Role::Controller) && node.id != site.node.id;
        let others = site.cluster.nodes.iter().filter(is_other);
        let doors: Vec<(String, u16)> = others.map(|node| (node.address.clone(), node.controller_port)).collect();
        if !self.probes || !site.node.is(Role::Controller) || doors.is_empty() {
            return Ok(());
        }
        let (all, began) = (doors.len() + 1, Instant::now());
        loop {
            let there = site.agent.ask(&Doors(doors.clone()))?.iter().filter(|closed| closed.is_none()).count();
            // Where all others are there, none can be started first; and where there is no majority, there is none to lose.
            if there > all / 2 || there == all - 1 || (there < all / 2 && began.elapsed() > PATIENCE) {
                return Ok(());
            }
            if began.elapsed() > self.within.max(PATIENCE) {
                let message = format!("without this node {there} of {all} controllers would be left: no majority");
                let failure = Failure { kind: Kind::TimedOut, ..Failure::new("PROBE", message) };
                return Err(failure.hint("`kq cluster status` shows who is down; start them first"));
            }
            sleep(LOOK);
        }
    }

    /// One that serves nobody, after an upgrade that went wrong perhaps, is not waited for: its probe may never say yes.
    /// True when it said yes itself, and can be asked again.
    fn probe_before(&self, site: &mut Site<'_>) -> Result<bool, Failure> {
        // A broker's probe knows of all voters that are brokers, too.
        let is_other = |node: &&Node| node.is(Role::Controller) && node.id != site.node.id;
        let all_told =
            site.node.is(Role::Broker) && site.cluster.nodes.iter().filter(is_other).all(|n| n.is(Role::Broker));
        let question = Ready { place: site.place.clone(), within: Duration::ZERO };
        let mut asked = false;
        let patience = |place: &Place, within: Duration| Probe::before(place, within.min(PATIENCE));
        match site.agent.ask(&question) {
            Ok(_) => {
                self.probe(site, Probe::before)?;
                asked = self.probes && site.node.is(Role::Broker);
                if all_told {
                    return Ok(asked);
                }
            }
            // It would not start with that file again.
            Err(failure) if failure.code == BAD_CONFIG => return Err(failure),
            Err(_) if self.probe(site, patience).is_err() => site.say("serves nobody"),
            Err(_) => {}
        }
        self.others_vote(site).map(|()| asked)
    }
}

impl Step for Restart {
    fn title(&self) -> String {
        let release = self.release.as_ref().map(|release| format!(" with release {release}")).unwrap_or_default();
        let place = self.place.as_ref().map(|place| format!(" ({place})")).unwrap_or_default();
        format!("{TITLE}{release}{place}")
    }

    fn done(&self, site: &mut Site<'_>) -> Result<Option<String>, Failure> {
        let state = site.state()?;
        let Some(running) = state.running else {
            // Down by somebody's will, unless this very run was broken off between its end and its start.
            let leave = self.when == When::Outdated && !site.resumed && !state.restarting;
            return Ok(leave.then(|| "it does not run, and stays so".to_owned()));
        };
        let is_in_place = self.release.is_none() || self.release == state.release;
        if self.is_due(site, &running) || self.owes_hook(site, &running) || !is_in_place {
            return Ok(None);
        }
        self.probe(site, Probe::after)?;
        Ok(Some(match self.when {
            When::Once => format!("pid {} is new", running.pid),
            When::Outdated => "nothing changed for it".to_owned(),
            When::Elsewhere => format!("pid {} is of this release", running.pid),
        }))
    }

    /// A restart of all at once is one of a cluster that nobody leads meanwhile.
    fn together(&self) -> bool {
        !self.probes && self.place.is_none()
    }

    fn rehearse(&self, site: &mut Site<'_>) -> Result<String, Failure> {
        site.planned.release = self.release.clone();
        let state = site.state()?;
        state.require_deployed(&site.place)?;
        if state.running.is_some_and(|running| self.is_due(site, &running)) {
            self.probe_before(site)?;
        }
        Ok(String::new())
    }

    fn apply(&self, site: &mut Site<'_>) -> Result<String, Failure> {
        let state = site.state()?;
        let running = state.running;
        if let Some(running) = running.as_ref().filter(|running| !self.is_due(site, running)) {
            if let Some(version) = self.release.as_ref().filter(|release| state.release.as_ref() != Some(*release)) {
                // It runs that release; another one was put in place for the next start.
                switch(site, version)?;
            }
            self.probe(site, Probe::after)?;
            self.hooks.after(site)?;
            return Ok(format!("pid {} is new", running.pid));
        }
        if running.is_some() {
            let mut probe = self.probe_before(site)?;
            if self.hooks.has_before() {
                self.hooks.before(site)?;
                // That may have taken long.
                probe = self.probe_before(site)?;
            }
            // Somebody else may be at work since, if this program slept.
            site.check_lock()?;
            site.say("may stop: stopping");
            let (place, within, force) = (site.place.clone(), self.within, self.force);
            let stop = Stop { place, within, force, probe, returns: true };
            site.agent.ask(&stop)?;
        }
        if let Some(version) = &self.release {
            switch(site, version)?;
        }
        self.come_back(site).map_err(|failure| with_log(site, failure))
    }
}

impl Restart {
    fn come_back(&self, site: &mut Site<'_>) -> Result<String, Failure> {
        let started = start(site, self.within)?;
        site.say("serves: catching up");
        self.probe(site, Probe::after)?;
        self.hooks.after(site)?;
        Ok(started)
    }
}

/// Adds what the broker wrote last.
fn with_log(site: &mut Site<'_>, failure: Failure) -> Failure {
    let question = LastLines { place: site.place.clone(), count: LINES };
    // A host that is gone has said enough.
    match site.agent.ask(&question) {
        Ok(lines) if !lines.is_empty() => {
            let log = site.place.log_dir.join("server.log");
            failure.because(format!("{} ends with\n    {}", log.display(), lines.join("\n    ")))
        }
        _ => failure,
    }
}
