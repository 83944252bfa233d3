//! Replaces the crate `libgssapi`, which needs MIT's Kerberos library to build and to start.
//!
//! `zookeeper-client` reaches Kerberos only through `rsasl` and that crate. This one has the items that `rsasl` names,
//! and passes a client's calls to the [`Provider`] that kqd sets.
//!
//! Begin with [`set_provider`]. The other calls are those that `rsasl` makes:
//!
//! ```
//! use libgssapi::context::{ClientCtx, CtxFlags};
//! use libgssapi::credential::{Cred, CredUsage};
//!
//! libgssapi::set_provider(std::sync::Arc::new(|host| Err(format!("no ticket for {host}"))));
//! let credentials = Cred::acquire(None, None, CredUsage::Initiate, None)?;
//! let target = libgssapi::name::Name::new(b"zookeeper@zk1", None)?;
//! let mut context = ClientCtx::new(Some(credentials), target, CtxFlags::all(), None);
//! assert_eq!(context.step(None, None).unwrap_err().to_string(), "no ticket for zk1");
//! # Ok::<(), libgssapi::error::Error>(())
//! ```

#![warn(unreachable_pub)]

use std::sync::{Arc, Mutex, PoisonError};

/// The client's side of a security context with mutual authentication. Errors are messages for the user.
pub trait Initiator: Send + Sync {
    /// Verifies the server's reply to the first token.
    fn verify_reply(&mut self, token: &[u8]) -> Result<(), String>;
    /// Adds a checksum to a message.
    fn wrap(&self, message: &[u8]) -> Result<Vec<u8>, String>;
    /// Verifies a token of the server, and returns its message.
    fn unwrap(&self, token: &[u8]) -> Result<Vec<u8>, String>;
}

/// Starts a context with the service on a host, and returns it with the first token.
pub type Provider = dyn Fn(&str) -> Result<(Box<dyn Initiator>, Vec<u8>), String> + Send + Sync;

static PROVIDER: Mutex<Option<Arc<Provider>>> = Mutex::new(None);

/// Sets the provider of the whole process, because `rsasl` asks for the default credentials.
pub fn set_provider(provider: Arc<Provider>) {
    *PROVIDER.lock().unwrap_or_else(PoisonError::into_inner) = Some(provider);
}

pub mod error {
    use std::fmt;

    #[derive(Debug)]
    pub struct Error(pub(crate) String);

    impl fmt::Display for Error {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(&self.0)
        }
    }

    impl std::error::Error for Error {}
}

/// There is one mechanism and one type of name, so the identifiers carry nothing.
pub mod oid {
    use crate::error::Error;

    pub struct Oid;
    pub struct OidSet;

    pub static GSS_MECH_KRB5: Oid = Oid;
    pub static GSS_NT_HOSTBASED_SERVICE: Oid = Oid;

    impl OidSet {
        pub fn new() -> Result<OidSet, Error> {
            Ok(OidSet)
        }

        pub fn add(&mut self, _: &Oid) -> Result<(), Error> {
            Ok(())
        }
    }
}

pub mod name {
    use crate::error::Error;
    use crate::oid::Oid;

    /// The host of `service@host`. The provider knows the service.
    pub struct Name(pub(crate) String);

    impl Name {
        pub fn new(name: &[u8], _: Option<&Oid>) -> Result<Name, Error> {
            Ok(Name(String::from_utf8_lossy(name).rsplit('@').next().unwrap_or_default().to_owned()))
        }
    }
}

pub mod credential {
    use crate::error::Error;
    use crate::name::Name;
    use crate::oid::OidSet;
    use crate::{PROVIDER, Provider};
    use std::sync::{Arc, PoisonError};
    use std::time::Duration;

    pub enum CredUsage {
        Accept,
        Initiate,
    }

    pub struct Cred(pub(crate) Arc<Provider>);

    impl Cred {
        pub fn acquire(
            _: Option<&Name>,
            _: Option<Duration>,
            usage: CredUsage,
            _: Option<&OidSet>,
        ) -> Result<Cred, Error> {
            let provider = PROVIDER.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let provider = provider.filter(|_| matches!(usage, CredUsage::Initiate));
            provider.map(Cred).ok_or_else(|| Error("no Kerberos login is configured".to_owned()))
        }
    }
}

pub mod context {
    use crate::Initiator;
    use crate::credential::Cred;
    use crate::error::Error;
    use crate::name::Name;
    use crate::oid::Oid;

    #[derive(Clone, Copy)]
    pub struct CtxFlags(u32);

    impl CtxFlags {
        pub const GSS_C_MUTUAL_FLAG: CtxFlags = CtxFlags(2);
        pub const GSS_C_CONF_FLAG: CtxFlags = CtxFlags(16);
        pub const GSS_C_INTEG_FLAG: CtxFlags = CtxFlags(32);

        pub fn all() -> CtxFlags {
            CtxFlags(u32::MAX)
        }

        pub fn contains(self, other: CtxFlags) -> bool {
            self.0 & other.0 == other.0
        }
    }

    impl std::ops::BitOr for CtxFlags {
        type Output = CtxFlags;

        fn bitor(self, other: CtxFlags) -> CtxFlags {
            CtxFlags(self.0 | other.0)
        }
    }

    pub trait SecurityContext {
        /// The context, once it is complete.
        fn established(&self) -> Result<&dyn Initiator, Error>;

        fn is_complete(&self) -> bool {
            self.established().is_ok()
        }

        fn flags(&mut self) -> Result<CtxFlags, Error> {
            self.established().map(|_| CtxFlags::GSS_C_MUTUAL_FLAG | CtxFlags::GSS_C_INTEG_FLAG)
        }

        fn wrap(&mut self, encrypt: bool, message: &[u8]) -> Result<Vec<u8>, Error> {
            if encrypt {
                return Err(Error("SASL security layers are not supported".to_owned()));
            }
            self.established()?.wrap(message).map_err(Error)
        }

        fn unwrap(&mut self, token: &[u8]) -> Result<Vec<u8>, Error> {
            self.established()?.unwrap(token).map_err(Error)
        }
    }

    fn not_established() -> Error {
        Error("the security context is not established".to_owned())
    }

    pub struct ClientCtx {
        credentials: Option<Cred>,
        target: Name,
        initiator: Option<Box<dyn Initiator>>,
        is_verified: bool,
    }

    impl ClientCtx {
        pub fn new(credentials: Option<Cred>, target: Name, _: CtxFlags, _: Option<&Oid>) -> ClientCtx {
            ClientCtx { credentials, target, initiator: None, is_verified: false }
        }

        pub fn step(&mut self, token: Option<&[u8]>, _: Option<&[u8]>) -> Result<Option<Vec<u8>>, Error> {
            if let Some(initiator) = &mut self.initiator {
                initiator.verify_reply(token.unwrap_or_default()).map_err(Error)?;
                self.is_verified = true;
                return Ok(None);
            }
            let Cred(provider) = self.credentials.take().ok_or_else(not_established)?;
            let (initiator, token) = provider(&self.target.0).map_err(Error)?;
            self.initiator = Some(initiator);
            Ok(Some(token))
        }
    }

    impl SecurityContext for ClientCtx {
        fn established(&self) -> Result<&dyn Initiator, Error> {
            match &self.initiator {
                Some(initiator) if self.is_verified => Ok(&**initiator),
                _ => Err(not_established()),
            }
        }
    }

    /// `rsasl` compiles its server too, which gets no credentials.
    pub struct ServerCtx;

    impl ServerCtx {
        pub fn new(_: Cred) -> ServerCtx {
            ServerCtx
        }

        pub fn step(&mut self, _: &[u8]) -> Result<Option<Vec<u8>>, Error> {
            Err(not_established())
        }
    }

    impl SecurityContext for ServerCtx {
        fn established(&self) -> Result<&dyn Initiator, Error> {
            Err(not_established())
        }
    }
}
