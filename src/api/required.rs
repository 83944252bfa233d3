//! Request fields that a client must not drop.
//!
//! The encoder omits the fields that a version lacks. That changes the meaning of a request, unless Kafka marks the
//! field as ignorable: a prefixed ACL would become literal, and a dry run real. `tests/unit/golden` checks that the
//! APIs declare all such fields.

/// A field that a request sets, and that its version lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DroppedField {
    /// For instance `CreateTopics with validate_only`.
    pub description: &'static str,
    /// The first and last version that have the field.
    pub versions: (i16, i16),
}

/// Declares the required fields inside an `impl Api`, each with its versions and the condition under which the request
/// needs it. A request that says the same in an old and a new layout needs neither.
macro_rules! required_fields {
    ($api:ident($request:ident): $($field:ident [$versions:expr] if $is_needed:expr),+ $(,)?) => {
        const REQUIRED_FIELDS: &'static [&'static str] = &[$(stringify!($field)),+];

        #[inline]
        fn dropped_field($request: &Self::Request<'_>, version: i16) -> Option<$crate::api::required::DroppedField> {
            $(if !kq_base::wire::Versions::has(&($versions), version) && $is_needed {
                return Some($crate::api::required::DroppedField {
                    description: concat!(stringify!($api), " with ", stringify!($field)),
                    versions: kq_base::wire::Versions::bounds(&($versions)),
                });
            })+
            None
        }
    };
}
pub(crate) use required_fields;
