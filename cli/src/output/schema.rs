//! The answer to `-o schema`. Each command declares it apart from its body, so that the body need not run.

use super::{Column, Section, Ui, section, text};
use kq_cli_base::failure::Failure;

/// The description of a command's output.
pub(crate) enum OutputSchema {
    /// The fields, as they are printed.
    Text(String),
    /// The flags that select the fields are invalid.
    Invalid(Failure),
    /// The command runs, because it checks its input first. It changes nothing, and ends by printing its schema.
    Deferred,
    /// The command prints no fields, so its schema is empty.
    None,
}

impl OutputSchema {
    /// Describes the output of [`Ui::rows`].
    pub(crate) fn rows<T>(columns: &[Column<T>]) -> Self {
        OutputSchema::unnamed(&section("", columns, &[]))
    }

    /// Describes the output of [`Ui::unnamed`].
    pub(crate) fn unnamed(section: &Section) -> Self {
        OutputSchema::Text(text::schema(section))
    }

    /// Describes the output of [`Ui::sections`].
    pub(crate) fn sections(sections: &[Section]) -> Self {
        OutputSchema::Text(text::section_schemas(sections))
    }

    /// Prints the schema if `-o schema` was given, and runs the command otherwise.
    ///
    /// # Errors
    /// The flags are invalid, writing to stdout fails, or the command fails.
    pub(crate) fn print_or_run(
        self,
        ui: &mut Ui,
        run: impl FnOnce(&mut Ui) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        match self {
            OutputSchema::Text(text) if ui.wants_schema() => ui.text(&text),
            OutputSchema::Invalid(failure) if ui.wants_schema() => Err(failure),
            OutputSchema::None if ui.wants_schema() => Ok(()),
            _ => run(ui),
        }
    }
}
