//! Enums for states that arrive or are printed as text.

/// Declares an enum with the text of each variant. It converts from `&str`, and is displayed and serialized as its
/// text. Any other text, such as a state that a newer broker reports, is kept unchanged in the variant `Other`.
#[macro_export]
macro_rules! state_enum {
    ($(#[$doc:meta])* pub enum $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $name {
            $($(#[$variant_doc])* $variant,)*
            Other(String),
        }

        impl $name {
            pub fn name(&self) -> &str {
                match self {
                    $($name::$variant => $text,)*
                    $name::Other(text) => text.as_str(),
                }
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                match text {
                    $($text => $name::$variant,)*
                    _ => $name::Other(text.to_owned()),
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.name())
            }
        }
    };
}

#[cfg(test)]
mod tests {
    use crate::admin::groups::GroupState;
    use serde_json::json;

    #[test]
    fn a_state_is_printed_as_it_was_reported() {
        assert_eq!(GroupState::from("Stable"), GroupState::Stable);
        for text in ["Stable", "", "Hibernating"] {
            let state = GroupState::from(text);
            assert_eq!(state.to_string(), text);
            assert_eq!(json!(state), json!(text));
        }
    }
}
