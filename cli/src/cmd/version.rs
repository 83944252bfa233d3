//! `kq version`.

use crate::args::OutputArgs;
use crate::output::{Format, OutputSchema, Settings, Ui};
use kq_cli_base::failure::Failure;
use serde_json::json;

/// Print the version
#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    /// Print JSON (the same as -o json)
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    output: OutputArgs,
}

impl Args {
    /// Returns the output settings.
    pub(crate) fn settings(&self) -> Settings {
        let mut settings = self.output.settings();
        if self.json {
            settings.format = Format::Json;
        }
        settings
    }
}

pub(crate) fn schema() -> OutputSchema {
    let fields = "version  string: kq's version\nos       string\narch     string\napis     \
                  integer: number of supported Kafka APIs\n";
    OutputSchema::Text(fields.to_owned())
}

pub(crate) fn run(ui: &mut Ui) -> Result<(), Failure> {
    let version = env!("CARGO_PKG_VERSION");
    let os = std::env::consts::OS;
    let arch = std::env::consts::ARCH;
    let speaks = kq::api::TABLE.len();
    match ui.format() {
        Format::Json | Format::Yaml => {
            ui.document(json!({ "version": version, "os": os, "arch": arch, "apis": speaks }))
        }
        Format::Tsv => ui.text(&format!("{version}\t{os}\t{arch}\n")),
        Format::Table | Format::Wide | Format::Schema => ui.text(&format!("kq {version} ({arch} {os})\n")),
    }
}
