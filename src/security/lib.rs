//! Authentication, authorization and quotas, without the broker's state: principals, SASL mechanisms, ACLs and rates.
//!
//! Begin with [`authorizer`], which decides from the ACLs whether a principal may do something. [`sasl`] has the logins.

#![warn(unreachable_pub)]

pub mod acl;
pub mod authorizer;
pub mod principal;
pub mod quota;
pub mod quota_config;
pub mod sasl;
