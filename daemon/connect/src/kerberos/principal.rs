//! The name of a Kerberos user or service.

use super::messages::integer;
use kq_config::excerpt;
use picky_asn1::restricted_string::Ia5String;
use picky_asn1::wrapper::{Asn1SequenceOf, GeneralStringAsn1};
use picky_krb::constants::types::NT_PRINCIPAL;
use picky_krb::data_types::PrincipalName;
use std::fmt;

const TICKET_GRANTING_SERVICE: &str = "krbtgt";

/// It has no name type, because clients differ in the type that they give a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Principal {
    pub components: Vec<String>,
    pub realm: String,
}

impl Principal {
    /// Parses `name[/instance][@REALM]`.
    pub(crate) fn parse(text: &str, default_realm: &str) -> Principal {
        let (name, realm) = text.rsplit_once('@').unwrap_or((text, default_realm));
        Principal { components: name.split('/').map(str::to_owned).collect(), realm: realm.to_owned() }
    }

    /// The ticket-granting service of `realm`, as the KDC of `issuer` knows it.
    pub(crate) fn ticket_granting(realm: &str, issuer: &str) -> Principal {
        Principal { components: vec![TICKET_GRANTING_SERVICE.to_owned(), realm.to_owned()], realm: issuer.to_owned() }
    }

    /// The realm for which this service grants tickets, if it is a ticket-granting service.
    pub(crate) fn granted_realm(&self) -> Option<&str> {
        match &self.components[..] {
            [service, realm] if service == TICKET_GRANTING_SERVICE => Some(realm),
            _ => None,
        }
    }

    pub(crate) fn from_fields(name: &PrincipalName, realm: &GeneralStringAsn1) -> Principal {
        let components = name.name_string.iter().map(|component| component.0.to_string()).collect();
        Principal { components, realm: realm.0.to_string() }
    }

    /// The name and the realm, as messages carry them.
    pub(crate) fn to_fields(&self) -> Result<(PrincipalName, GeneralStringAsn1), String> {
        let string = |text: &String| {
            let ascii = Ia5String::from_string(text.clone());
            ascii.map(GeneralStringAsn1).map_err(|_| format!("the principal {self} is not ASCII"))
        };
        let components: Vec<GeneralStringAsn1> = self.components.iter().map(string).collect::<Result<_, _>>()?;
        let name = PrincipalName {
            name_type: integer(NT_PRINCIPAL.into()).into(),
            name_string: Asn1SequenceOf(components).into(),
        };
        Ok((name, string(&self.realm)?))
    }
}

/// For messages: shortened, and without control characters.
impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&excerpt(&format!("{}@{}", self.components.join("/"), self.realm)))
    }
}
