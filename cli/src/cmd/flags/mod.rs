//! The command-line syntax and help of the libraries' options, so that the libraries do not depend on the parser.

/// Lets commands flatten a library's `$options`, whose fields are parsed as those of `$flags`.
macro_rules! parse_with {
    ($flags:ident => $options:ident: $($field:ident),+) => {
        impl clap::FromArgMatches for $options {
            fn from_arg_matches(matches: &clap::ArgMatches) -> Result<Self, clap::Error> {
                let $flags { $($field),+ } = <$flags as clap::FromArgMatches>::from_arg_matches(matches)?;
                Ok($options { $($field),+ })
            }

            fn update_from_arg_matches(&mut self, matches: &clap::ArgMatches) -> Result<(), clap::Error> {
                *self = <Self as clap::FromArgMatches>::from_arg_matches(matches)?;
                Ok(())
            }
        }

        impl clap::Args for $options {
            fn augment_args(command: clap::Command) -> clap::Command {
                <$flags as clap::Args>::augment_args(command)
            }

            fn augment_args_for_update(command: clap::Command) -> clap::Command {
                <$flags as clap::Args>::augment_args_for_update(command)
            }
        }
    };
}

/// Gives each variant of a library's enum its name on the command line, and optionally its help.
macro_rules! values {
    ($name:ident: $($variant:ident = $word:literal $(, $help:literal)?;)+) => {
        impl clap::ValueEnum for $name {
            fn value_variants<'a>() -> &'a [Self] {
                &[$($name::$variant),+]
            }

            fn to_possible_value(&self) -> Option<clap::builder::PossibleValue> {
                Some(match self {
                    $($name::$variant => clap::builder::PossibleValue::new($word)$(.help($help))?,)+
                })
            }
        }
    };
}

mod fleet;
mod perf;
pub mod proto;
mod queue;
