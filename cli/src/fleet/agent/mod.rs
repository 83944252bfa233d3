//! The remote agent: this executable, started on a host as `kq --agent` by [`host::Agent`](crate::host::Agent), serving
//! requests on stdin and stdout. It does what a shell does poorly, such as comparing thousands of files, replacing a
//! file atomically or watching a process. Each file defines a request together with its response.
//!
//! To add a request, implement [`AgentRequest`] and add it to [`dispatch`].

pub(crate) mod admin_user;
pub mod backup;
pub mod daemons;
pub(crate) mod diagnostics;
pub(crate) mod election;
pub(crate) mod facts;
pub mod health;
pub(crate) mod inspect;
pub(crate) mod link;
pub(crate) mod lock;
pub(crate) mod losses;
pub(crate) mod maintenance;
pub(crate) mod membership;
pub(crate) mod metrics;
pub(crate) mod rebalance;
pub(crate) mod rejoin;
pub(crate) mod remote_store;
pub mod service;
pub(crate) mod spare;
pub mod tail;
pub(crate) mod uninstall;
pub(crate) mod zookeeper;

pub(crate) use link::Link;

use kq_cli_base::failure::Failure;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::io::{Read, Write};
use std::process::ExitCode;
use std::time::Duration;

/// The first argument that runs this executable as the agent.
pub const FLAG: &str = "--agent";

/// A request to the agent on a host.
pub trait AgentRequest: Serialize + DeserializeOwned {
    /// The request's name in the protocol.
    const NAME: &'static str;
    type Response: Serialize + DeserializeOwned;

    /// How long the agent may work on the request without sending anything. The client times out after this plus the
    /// host's base timeout.
    fn idle_timeout(&self) -> Duration {
        Duration::from_secs(30)
    }

    /// Handles the request on the host. Bulk data is exchanged over `link` in request-specific frames.
    ///
    /// # Errors
    /// A failure to show to the user. The client adds the host name.
    fn handle(self, link: &mut Link) -> Result<Self::Response, Failure>;
}

/// Serves requests until the client closes the connection.
pub fn serve(input: Box<dyn Read + Send>, output: Box<dyn Write + Send>) -> ExitCode {
    let mut link = Link::new(input, output);
    if link.hello(&facts::Facts::local()).is_err() {
        return ExitCode::FAILURE;
    }
    while let Ok(Some((name, question))) = link.receive_request() {
        let outcome = dispatch(&name, question, &mut link);
        if link.send_response(outcome).is_err() {
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}

fn dispatch(name: &str, question: Value, link: &mut Link) -> Result<Value, Failure> {
    fn one<A: AgentRequest>(question: Value, link: &mut Link) -> Result<Value, Failure> {
        let garbled =
            |error: serde_json::Error| Failure::new("AGENT", format!("malformed {} request", A::NAME)).because(error);
        let question: A = serde_json::from_value(question).map_err(garbled)?;
        serde_json::to_value(question.handle(link)?).map_err(garbled)
    }
    match name {
        daemons::Daemons::NAME => one::<daemons::Daemons>(question, link),
        crate::sync::Switch::NAME => one::<crate::sync::Switch>(question, link),
        crate::sync::Put::NAME => one::<crate::sync::Put>(question, link),
        crate::sync::CompareIdentity::NAME => one::<crate::sync::CompareIdentity>(question, link),
        lock::Lock::NAME => one::<lock::Lock>(question, link),
        backup::BackUpNow::NAME => one::<backup::BackUpNow>(question, link),
        health::Health::NAME => one::<health::Health>(question, link),
        service::State::NAME => one::<service::State>(question, link),
        service::Config::NAME => one::<service::Config>(question, link),
        service::Prepare::NAME => one::<service::Prepare>(question, link),
        service::Chown::NAME => one::<service::Chown>(question, link),
        service::FixOwnership::NAME => one::<service::FixOwnership>(question, link),
        service::KeepClusterId::NAME => one::<service::KeepClusterId>(question, link),
        service::ReplaceClusterId::NAME => one::<service::ReplaceClusterId>(question, link),
        service::FindOpenDirs::NAME => one::<service::FindOpenDirs>(question, link),
        service::CloseDirs::NAME => one::<service::CloseDirs>(question, link),
        service::FindOwnAddresses::NAME => one::<service::FindOwnAddresses>(question, link),
        tail::IsDenied::NAME => one::<tail::IsDenied>(question, link),
        losses::CountRetentionLoss::NAME => one::<losses::CountRetentionLoss>(question, link),
        losses::ListPlaintextClients::NAME => one::<losses::ListPlaintextClients>(question, link),
        rebalance::Pin::NAME => one::<rebalance::Pin>(question, link),
        service::Ports::NAME => one::<service::Ports>(question, link),
        service::Install::NAME => one::<service::Install>(question, link),
        service::Boot::NAME => one::<service::Boot>(question, link),
        service::Start::NAME => one::<service::Start>(question, link),
        service::Ready::NAME => one::<service::Ready>(question, link),
        service::Probe::NAME => one::<service::Probe>(question, link),
        service::Stop::NAME => one::<service::Stop>(question, link),
        service::Releases::NAME => one::<service::Releases>(question, link),
        service::VerifyRelease::NAME => one::<service::VerifyRelease>(question, link),
        service::LastLines::NAME => one::<service::LastLines>(question, link),
        service::Remove::NAME => one::<service::Remove>(question, link),
        uninstall::Uninstall::NAME => one::<uninstall::Uninstall>(question, link),
        crate::sync::ReceiveFiles::NAME => one::<crate::sync::ReceiveFiles>(question, link),
        inspect::Inspect::NAME => one::<inspect::Inspect>(question, link),
        inspect::InspectNetwork::NAME => one::<inspect::InspectNetwork>(question, link),
        inspect::TryConnect::NAME => one::<inspect::TryConnect>(question, link),
        inspect::ReleasePorts::NAME => one::<inspect::ReleasePorts>(question, link),
        inspect::Tune::NAME => one::<inspect::Tune>(question, link),
        inspect::Clock::NAME => one::<inspect::Clock>(question, link),
        metrics::ReadMetrics::NAME => one::<metrics::ReadMetrics>(question, link),
        diagnostics::ReadDiagnostic::NAME => one::<diagnostics::ReadDiagnostic>(question, link),
        tail::Tail::NAME => one::<tail::Tail>(question, link),
        service::InspectConfig::NAME => one::<service::InspectConfig>(question, link),
        service::RecordConfig::NAME => one::<service::RecordConfig>(question, link),
        service::Drain::NAME => one::<service::Drain>(question, link),
        service::ReloadConfig::NAME => one::<service::ReloadConfig>(question, link),
        service::KeepDeployed::NAME => one::<service::KeepDeployed>(question, link),
        service::ReadConfigs::NAME => one::<service::ReadConfigs>(question, link),
        service::ListOverrides::NAME => one::<service::ListOverrides>(question, link),
        service::StartAcceptingLostLogs::NAME => one::<service::StartAcceptingLostLogs>(question, link),
        service::AcceptsLostLogs::NAME => one::<service::AcceptsLostLogs>(question, link),
        service::InspectCertificate::NAME => one::<service::InspectCertificate>(question, link),
        service::InstallCertificate::NAME => one::<service::InstallCertificate>(question, link),
        service::AwaitCertificate::NAME => one::<service::AwaitCertificate>(question, link),
        admin_user::CreateAdminUser::NAME => one::<admin_user::CreateAdminUser>(question, link),
        maintenance::MarkMaintenance::NAME => one::<maintenance::MarkMaintenance>(question, link),
        election::Elect::NAME => one::<election::Elect>(question, link),
        tail::LocateLog::NAME => one::<tail::LocateLog>(question, link),
        zookeeper::ReadOwner::NAME => one::<zookeeper::ReadOwner>(question, link),
        zookeeper::InspectEnsemble::NAME => one::<zookeeper::InspectEnsemble>(question, link),
        zookeeper::DeleteZnodes::NAME => one::<zookeeper::DeleteZnodes>(question, link),
        membership::ChangeMembership::NAME => one::<membership::ChangeMembership>(question, link),
        membership::CheckHiddenReplicas::NAME => one::<membership::CheckHiddenReplicas>(question, link),
        rebalance::RaiseInternalTopics::NAME => one::<rebalance::RaiseInternalTopics>(question, link),
        rebalance::Rebalance::NAME => one::<rebalance::Rebalance>(question, link),
        service::InspectData::NAME => one::<service::InspectData>(question, link),
        service::AssessLoss::NAME => one::<service::AssessLoss>(question, link),
        service::ExportMetadata::NAME => one::<service::ExportMetadata>(question, link),
        service::RecoverQuorum::NAME => one::<service::RecoverQuorum>(question, link),
        service::SetAside::NAME => one::<service::SetAside>(question, link),
        rejoin::AwaitRejoin::NAME => one::<rejoin::AwaitRejoin>(question, link),
        remote_store::CheckStore::NAME => one::<remote_store::CheckStore>(question, link),
        service::InspectRunAs::NAME => one::<service::InspectRunAs>(question, link),
        service::ReadRevision::NAME => one::<service::ReadRevision>(question, link),
        service::WriteRevision::NAME => one::<service::WriteRevision>(question, link),
        service::ReadSecrets::NAME => one::<service::ReadSecrets>(question, link),
        service::InstallTrust::NAME => one::<service::InstallTrust>(question, link),
        spare::AwaitSpare::NAME => one::<spare::AwaitSpare>(question, link),
        spare::CheckSpare::NAME => one::<spare::CheckSpare>(question, link),
        other => Err(Failure::new("AGENT", format!("unknown agent request {other}"))),
    }
}
