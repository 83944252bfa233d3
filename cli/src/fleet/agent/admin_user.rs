//! Creates the admin's SCRAM credential. The request runs on a host, whose node credentials are the only ones that a
//! new cluster accepts.

use super::{AgentRequest, Link};
use crate::secrets::{ADMIN, ADMIN_MECHANISM};
use crate::topology::BrokerAccess;
use kq::api::alter_user_scram_credentials::{
    AlterUserScramCredentials, AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use kq_base::types::ErrorCode;
use kq_cli_base::failure::{Failure, Kind, TIMED_OUT};
use kq_client::admin::users::list_credentials;
use kq_client::connection::{Kafka, To, UNREACHABLE};
use kq_meta::SCRAM_MECHANISMS;
use kq_security::sasl::scram::ITERATIONS_MIN;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Request: create the admin unless that user exists. It holds a secret, so it has no `Debug`.
#[derive(Serialize, Deserialize)]
pub(crate) struct CreateAdminUser {
    pub access: BrokerAccess,
    /// The salt, and the salted password after [`ITERATIONS_MIN`] iterations. Without them, nothing is changed.
    pub credential: Option<(Vec<u8>, Vec<u8>)>,
    pub within: Duration,
}

/// The state after [`CreateAdminUser`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum AdminUser {
    Exists,
    Missing,
    /// No broker accepts connections.
    NoBroker,
}

impl AgentRequest for CreateAdminUser {
    const NAME: &'static str = "create-admin-user";
    type Response = AdminUser;

    fn idle_timeout(&self) -> Duration {
        self.within
    }

    fn handle(self, _: &mut Link) -> Result<AdminUser, Failure> {
        let kafka = &mut self.access.client(self.within)?;
        match kafka.refresh::<&str>(&[]) {
            Err(failure) if failure.code == UNREACHABLE => return Ok(AdminUser::NoBroker),
            result => result?,
        }
        if exists(kafka, To::Any)? {
            return Ok(AdminUser::Exists);
        }
        let Some((salt, salted_password)) = &self.credential else { return Ok(AdminUser::Missing) };
        create(kafka, salt, salted_password)?;
        // The operator's next command may log in at any broker.
        let brokers = kafka.cluster.brokers.clone();
        let mut retry = kafka.retry();
        for id in brokers.into_keys() {
            while !exists(kafka, To::Broker(id))? {
                let failure = Failure::new(TIMED_OUT, format!("broker {id} does not know the user {ADMIN} yet"));
                if !retry.after(&failure) {
                    return Err(Failure { kind: Kind::TimedOut, ..failure }.hint("raise --wait to wait longer"));
                }
            }
        }
        Ok(AdminUser::Exists)
    }
}

fn exists(kafka: &mut Kafka, to: To) -> Result<bool, Failure> {
    Ok(!list_credentials(kafka, to, Some(ADMIN))?.is_empty())
}

fn create(kafka: &mut Kafka, salt: &[u8], salted_password: &[u8]) -> Result<(), Failure> {
    let mechanisms = SCRAM_MECHANISMS.into_iter().filter(|(_, mechanism)| *mechanism == ADMIN_MECHANISM);
    let upsertions = mechanisms.map(|(mechanism, _)| ScramCredentialUpsertion {
        name: ADMIN.into(),
        mechanism,
        iterations: ITERATIONS_MIN,
        salt: salt.into(),
        salted_password: salted_password.into(),
    });
    let request = AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions: upsertions.collect() };
    let answer = kafka.call::<AlterUserScramCredentials>(To::Any, &request)?;
    for result in answer.read()?.results {
        let code = ErrorCode::from_code(result.error_code);
        if !code.is_none() {
            return Err(Failure::from_error_code(code, format!("user {ADMIN}"), result.error_message.as_deref()));
        }
    }
    Ok(())
}
