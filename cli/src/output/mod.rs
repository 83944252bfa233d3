//! All user-facing output. Data goes to stdout and messages go to stderr.
//!
//! Columns are declared once ([`Column`]) and rendered as a table, wide table, JSON, YAML, TSV or schema (`-o schema`).
//! JSON is wrapped in the envelope `{"kq":1,"command":"topic.list","data":…}`, with an `"error"` field if the command
//! failed, so stdout is always valid JSON. If stdout is closed, the command exits quietly.

mod advice;
mod column;
pub(crate) mod dump;
mod fit;
pub(crate) mod logging;
mod paint;
mod progress;
pub(crate) mod reassignment;
mod schema;
pub(crate) mod stdout;
mod text;
pub(crate) mod top;

pub(crate) use column::{Column, Section, section, without_result};
pub(crate) use kq_cli_base::report::printable;
pub(crate) use paint::Paint;
pub(crate) use progress::{LoggedProgress, Progress};
pub(crate) use schema::OutputSchema;
#[cfg(test)]
pub(crate) use text::table as text_table;
pub(crate) use text::{fitted_table, printable_field, printable_lines};

use clap::ValueEnum;
use kq_cli_base::failure::{ALREADY_REPORTED, Failure};
use kq_cli_base::loss::{Consent, Loss};
use kq_cli_base::report::{ProgressFn, Reporter};
use serde_json::{Map, Value, json};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::sync::{Mutex, OnceLock, PoisonError};

/// The output format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum)]
pub(crate) enum Format {
    /// Aligned columns
    #[default]
    Table,
    /// Aligned columns, including the extra ones
    Wide,
    /// One JSON document
    Json,
    /// One YAML document
    Yaml,
    /// Tab-separated values without a header, for cut and awk
    Tsv,
    /// A description of the output fields
    Schema,
}

/// When to use colours.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum)]
pub(crate) enum Color {
    /// On a terminal, unless NO_COLOR is set
    #[default]
    Auto,
    /// Always
    Always,
    /// Never
    Never,
}

/// How much is printed to stderr.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) enum Verbosity {
    /// Errors only.
    Quiet,
    /// Also notices and warnings.
    #[default]
    Normal,
    /// Also progress details.
    Verbose,
    /// Also every request.
    Trace,
}

/// Output settings from the command line.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Settings {
    pub format: Format,
    pub color: Color,
    pub verbosity: Verbosity,
}

/// A command's interface for output and prompts.
pub(crate) struct Ui {
    command: &'static str,
    settings: Settings,
    out: BufWriter<io::Stdout>,
    documents: Option<Value>,
    /// The `error.hosts` array of the JSON envelope.
    host_failures: Mutex<Vec<Value>>,
    /// The cluster that the command addresses, such as `cluster prod`.
    cluster: OnceLock<String>,
    /// The flag that selects that cluster, if another one is the default.
    cluster_flag: OnceLock<String>,
    /// The settings of the command's first client, with which the brokers can be asked about a failure.
    pub(crate) client_settings: OnceLock<kq_client::connection::Settings>,
}

/// Code of the pseudo-failure for a closed stdout, as in `kq … | head`.
const NO_READER: &str = "NO_READER";

/// The failure that a command writing directly to stdout returns on a broken pipe. It makes kq exit quietly.
pub(crate) fn no_reader() -> Failure {
    Failure::new(NO_READER, "standard output was closed")
}

/// Converts the result of a write. A broken pipe is propagated so that the command cleans up before exiting quietly.
fn written(result: io::Result<()>) -> Result<(), Failure> {
    match result {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(no_reader()),
        Err(error) => Err(Failure::new("STDOUT", "cannot write to standard output").because(error)),
    }
}

/// Prints a line to stderr and ignores errors. In `kq … 2>&1 | tee log`, Ctrl-C ends the reader, but kq must still
/// finish its step.
fn print_message(line: &str) {
    progress::suspend(|| {
        let _ = writeln!(io::stderr(), "{line}");
    });
}

impl Ui {
    /// Creates the UI for `command`, the dotted name used in the JSON envelope.
    pub(crate) fn new(command: &'static str, settings: Settings) -> Self {
        let out = BufWriter::with_capacity(64 << 10, io::stdout());
        Ui {
            command,
            settings,
            out,
            documents: None,
            host_failures: Mutex::default(),
            cluster: OnceLock::new(),
            cluster_flag: OnceLock::new(),
            client_settings: OnceLock::new(),
        }
    }

    pub(crate) fn format(&self) -> Format {
        self.settings.format
    }

    /// Whether the output format is meant for humans.
    pub(crate) fn is_for_people(&self) -> bool {
        matches!(self.settings.format, Format::Table | Format::Wide)
    }

    /// True for `-o schema`. Only a command whose schema is [`OutputSchema::Deferred`] needs to ask.
    pub(crate) fn wants_schema(&self) -> bool {
        self.settings.format == Format::Schema
    }

    /// Switches table output to wide output, for a command's `--detailed` flag.
    pub(crate) fn widen(&mut self) {
        if self.settings.format == Format::Table {
            self.settings.format = Format::Wide;
        }
    }

    pub(crate) fn verbosity(&self) -> Verbosity {
        self.settings.verbosity
    }

    /// Prints rows in the selected format.
    ///
    /// # Errors
    /// Writing to stdout fails.
    pub(crate) fn rows<T>(&mut self, columns: &[Column<T>], rows: &[T]) -> Result<(), Failure> {
        self.unnamed(&section("", columns, rows))
    }

    /// Prints the rows of a section without its name.
    ///
    /// # Errors
    /// Writing to stdout fails.
    pub(crate) fn unnamed(&mut self, section: &Section) -> Result<(), Failure> {
        match self.settings.format {
            Format::Json | Format::Yaml => self.document(section.to_json()),
            Format::Table | Format::Wide => {
                let wide = self.settings.format == Format::Wide;
                let text = fitted_table(section, wide, self.colored(&io::stdout()), io::stdout());
                self.text(&text)
            }
            Format::Tsv => self.text(&text::tsv(section)),
            Format::Schema => self.text(&text::schema(section)),
        }
    }

    /// Prints several named sections.
    ///
    /// # Errors
    /// Writing to stdout fails.
    pub(crate) fn sections(&mut self, sections: &[Section]) -> Result<(), Failure> {
        match self.settings.format {
            Format::Json | Format::Yaml => {
                let all: Map<String, Value> = sections.iter().map(|s| (s.name.clone(), s.to_json())).collect();
                self.document(Value::Object(all))
            }
            Format::Table | Format::Wide => {
                let wide = self.settings.format == Format::Wide;
                let color = self.colored(&io::stdout());
                for (index, section) in sections.iter().enumerate() {
                    let gap = if index == 0 { "" } else { "\n" };
                    let title = section.name.to_uppercase();
                    let line = "=".repeat(title.len());
                    self.text(&format!("{gap}{title}\n{line}\n{}", fitted_table(section, wide, color, io::stdout())))?;
                }
                Ok(())
            }
            Format::Tsv => {
                for section in sections {
                    for line in text::tsv(section).lines() {
                        self.text(&format!("{}\t{line}\n", section.name))?;
                    }
                }
                Ok(())
            }
            Format::Schema => self.text(&text::section_schemas(sections)),
        }
    }

    /// Writes text to stdout unchanged.
    ///
    /// # Errors
    /// Writing to stdout fails.
    pub(crate) fn text(&mut self, text: &str) -> Result<(), Failure> {
        self.bytes(text.as_bytes())
    }

    /// Writes bytes to stdout unchanged.
    ///
    /// # Errors
    /// Writing to stdout fails.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        written(self.out.write_all(bytes))
    }

    /// Flushes stdout.
    ///
    /// # Errors
    /// Writing to stdout fails.
    pub(crate) fn flush(&mut self) -> Result<(), Failure> {
        written(self.out.flush())
    }

    /// Sets the data of the JSON or YAML document, which is printed when the command ends.
    ///
    /// # Errors
    /// Never fails. The `Result` matches the methods that write to stdout.
    pub(crate) fn document(&mut self, data: Value) -> Result<(), Failure> {
        self.documents = Some(data);
        Ok(())
    }

    /// Prints a notice to stderr.
    pub(crate) fn note(&self, text: impl AsRef<str>) {
        if self.settings.verbosity >= Verbosity::Normal {
            print_message(&printable(&self.advice(text.as_ref())));
        }
    }

    /// Prints a multi-line notice.
    pub(crate) fn note_lines(&self, text: impl AsRef<str>) {
        text.as_ref().lines().for_each(|line| self.note(line));
    }

    /// Whether notices are printed.
    pub(crate) fn prints_notices(&self) -> bool {
        self.settings.verbosity >= Verbosity::Normal
    }

    /// Whether hosts with equal results share a notice.
    pub(crate) fn folds_notices(&self) -> bool {
        self.is_for_people() && io::stderr().is_terminal()
    }

    /// Prints a warning to stderr.
    pub(crate) fn warn(&self, text: impl AsRef<str>) {
        if self.settings.verbosity >= Verbosity::Normal {
            print_message(&format!("{} {}", self.painted("33", "warning:"), printable(&self.advice(text.as_ref()))));
        }
    }

    /// Prints an error to stderr without ending the command.
    pub(crate) fn error(&self, failure: &Failure) {
        print_message(&format!(
            "{} {}",
            self.painted("1;31", "error:"),
            printable(&self.advice(&failure.message_with_host()))
        ));
        for cause in &failure.causes {
            print_message(&format!("  cause: {}", text::indented(&self.advice(cause))));
        }
        if let Some(hint) = &failure.hint {
            print_message(&format!("  {}  {}", self.painted("36", "hint:"), printable(&self.advice(hint))));
        }
    }

    /// A progress bar on stderr, hidden unless stderr is a terminal.
    pub(crate) fn progress(&self, what: &str, total: u64) -> Progress {
        Progress::new(what, total, self.settings.verbosity > Verbosity::Quiet && io::stderr().is_terminal())
    }

    /// Like [`Ui::progress`], for a byte count.
    pub(crate) fn transfer(&self, what: &str, total: u64) -> Progress {
        Progress::bytes(what, total, self.settings.verbosity > Verbosity::Quiet && io::stderr().is_terminal())
    }

    /// Whether a user at a terminal can answer a prompt.
    pub(crate) fn can_prompt(&self) -> bool {
        io::stdin().is_terminal() && io::stderr().is_terminal()
    }

    /// Prefixes a question or the title of a plan with the command's cluster, unless the text names it.
    pub(crate) fn with_cluster(&self, text: &str) -> String {
        match self.cluster.get() {
            Some(cluster) if !text.to_lowercase().contains(&cluster.to_lowercase()) => format!("[{cluster}] {text}"),
            _ => text.to_owned(),
        }
    }

    /// Makes the commands that a message advises act on this command's cluster.
    pub(crate) fn advice(&self, text: &str) -> String {
        self.cluster_flag.get().map_or_else(|| text.to_owned(), |flag| advice::with_flag(text, flag))
    }

    /// Prints the heading of a plan that has no title of its own.
    pub(crate) fn begin_plan(&self) {
        if let Some(cluster) = self.cluster.get() {
            self.note(format!("Plan for {cluster}"));
        }
    }

    /// Asks for confirmation of an irreversible action. The default is no.
    ///
    /// # Errors
    /// A usage failure if there is no terminal or the user declines.
    pub(crate) fn confirm(&self, question: &str) -> Result<(), Failure> {
        if !self.can_prompt() {
            let action = question.trim_end_matches('?');
            return Err(Failure::usage(format!("{action}: cannot ask for confirmation without a terminal"))
                .hint("add -y to proceed without confirmation"));
        }
        // In one write, so that the echo of an early answer cannot split it.
        let prompt = format!("{} [y/N] ", printable(&self.with_cluster(question)));
        eprint!("{prompt}");
        let mut line = String::new();
        let read = io::stdin().read_line(&mut line);
        match read {
            Ok(_) if matches!(line.trim(), "y" | "Y" | "yes") => Ok(()),
            _ => Err(Failure::usage("cancelled: the action was not confirmed")),
        }
    }

    /// Shows what a change would lose, and asks unless `consent` covers it.
    ///
    /// # Errors
    /// The user declines, or there is no terminal.
    pub(crate) fn accept(&self, losses: impl IntoIterator<Item = Loss>, consent: &Consent) -> Result<(), Failure> {
        for loss in losses {
            let must_ask = !(consent.covers(&loss) || consent.is_dry_run);
            if must_ask && !self.can_prompt() {
                return Err(loss.refusal());
            }
            // A question needs its subject even with --quiet.
            if must_ask || self.prints_notices() {
                print_message(&format!("{} {}:", self.painted("33", "warning:"), printable(&loss.summary)));
                loss.details.iter().for_each(|line| print_message(&format!("  {}", printable(line))));
            }
            if must_ask {
                self.confirm(&self.with_cluster("go on?"))?;
            } else if !consent.covers(&loss) {
                self.note(format!("without --dry-run, kq asks about this, or needs {}", loss.kind.flag()));
            }
        }
        Ok(())
    }

    /// Prompts for a line of text.
    ///
    /// # Errors
    /// A usage failure with `instead` as the hint if there is no terminal.
    pub(crate) fn ask(&mut self, question: &str, instead: &str) -> Result<String, Failure> {
        if !self.can_prompt() {
            return Err(Failure::usage(format!("{question} cannot prompt without a terminal")).hint(instead));
        }
        eprint!("{} ", printable(&self.with_cluster(question)));
        let mut line = String::new();
        io::stdin()
            .read_line(&mut line)
            .map_err(|error| Failure::usage("cancelled: cannot read the answer").because(error))?;
        Ok(line.trim().to_owned())
    }

    /// Ends the command: prints the remaining output and any failure. Returns the exit code.
    pub(crate) fn finish(mut self, result: Result<(), Failure>) -> u8 {
        let quiet = |result: Result<(), Failure>| match result {
            Err(failure) if failure.code == NO_READER => Ok(()),
            result => result,
        };
        let result = quiet(result.and_then(|()| self.flush()));
        if let Err(failure) = result.as_ref()
            && failure.code != ALREADY_REPORTED
        {
            self.error(failure);
        }
        let mut code = result.as_ref().err().map_or(0, |failure| failure.kind.exit_code());
        if let Err(failure) = quiet(self.envelope(result.err()).and_then(|()| self.flush())) {
            self.error(&failure);
            code = failure.kind.exit_code();
        }
        code
    }

    /// Ends the process from any thread, reporting `result` as [`Ui::finish`] does. Output that is still buffered is
    /// lost.
    pub(crate) fn exit(&self, result: Result<(), Failure>) -> ! {
        std::process::exit(Ui::new(self.command, self.settings).finish(result).into())
    }

    fn envelope(&mut self, failure: Option<Failure>) -> Result<(), Failure> {
        let format = self.settings.format;
        if !matches!(format, Format::Json | Format::Yaml) || (self.documents.is_none() && failure.is_none()) {
            return Ok(());
        }
        let mut document = json!({ "kq": 1, "command": self.command });
        if let Value::Object(fields) = &mut document {
            if let Some(data) = self.documents.take() {
                fields.insert("data".into(), data);
            }
            if let Some(failure) = failure {
                let mut error = failure.to_json();
                let hosts = std::mem::take(self.host_failures.get_mut().unwrap_or_else(PoisonError::into_inner));
                if !hosts.is_empty() {
                    error["hosts"] = Value::Array(hosts);
                }
                fields.insert("error".into(), error);
            }
        }
        match format {
            Format::Json => self.text(&text::escape_json(&format!("{document:#}\n"))),
            _ => self.text(&text::yaml(&document)),
        }
    }

    /// Whether to use colours on `stream`.
    pub(crate) fn colored(&self, stream: &impl IsTerminal) -> bool {
        match self.settings.color {
            Color::Always => true,
            Color::Never => false,
            Color::Auto => stream.is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()),
        }
    }

    fn painted(&self, code: &str, text: &str) -> String {
        if self.colored(&io::stderr()) { format!("\x1b[{code}m{text}\x1b[0m") } else { text.into() }
    }
}

impl Reporter for Ui {
    fn note(&self, text: &str) {
        Ui::note(self, text);
    }

    fn warn(&self, text: &str) {
        Ui::warn(self, text);
    }

    fn error(&self, failure: &Failure) {
        Ui::error(self, failure);
    }

    fn set_cluster(&self, cluster: &str) {
        self.cluster.get_or_init(|| cluster.to_owned());
    }

    fn set_cluster_flag(&self, flag: &str) {
        self.cluster_flag.get_or_init(|| flag.to_owned());
    }

    /// Keeps per-host failures for the JSON envelope, whose error may only be their summary.
    fn record_host_failures(&self, failures: &[Failure]) {
        self.host_failures.lock().unwrap_or_else(PoisonError::into_inner).extend(failures.iter().map(Failure::to_json));
    }

    fn progress(&self, what: &str, total: u64) -> ProgressFn {
        let bar = Ui::progress(self, what, total);
        Box::new(move |done| bar.at(done))
    }

    fn transfer(&self, what: &str, total: u64) -> ProgressFn {
        let bar = Ui::transfer(self, what, total);
        Box::new(move |done| bar.at(done))
    }
}
