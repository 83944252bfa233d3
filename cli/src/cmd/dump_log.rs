//! `kq dump-log`: prints the contents of log files in the format of Kafka's `kafka-dump-log.sh`.
//!
//! Recognizes `.log`, `.index`, `.timeindex`, `.snapshot`, `.txnindex` and `.checkpoint` files by extension. Indexes
//! are verified against their log segment. Mismatches are reported on stderr and result in exit code 1.

use crate::args::VerbosityArgs;
use crate::cmd::Ctx;
use crate::output::Ui;
use crate::output::dump::{DumpOptions, IndexOptions, print_file};
use kq_cli_base::failure::{FILES_MISMATCH, Failure};
use kq_client::records::console::decoder::Decoder;
use std::path::PathBuf;

/// Print the contents of log segments, indexes and snapshots
///
/// Accepts the flags of Kafka's kafka-dump-log.sh and prints the same output. Works on files written by kqd or Apache
/// Kafka, even while the broker is running.
#[derive(clap::Args, Clone, Debug)]
#[command(
    after_help = "Examples:\n  kq dump-log --files data/orders-0/00000000000000000000.log --print-data-log\n  kq dump-log --files data/orders-0/00000000000000000000.timeindex\n  kq dump-log --files data/__cluster_metadata-0/00000000000000000000.log \\\n    --cluster-metadata-decoder"
)]
pub(crate) struct DumpArgs {
    /// Comma-separated list of files to dump
    #[arg(long, value_name = "FILE", value_delimiter = ',', required = true)]
    pub files: Vec<PathBuf>,
    /// Print each record with its key and value
    #[arg(long)]
    pub print_data_log: bool,
    /// Print each record as well as each batch
    #[arg(long)]
    pub deep_iteration: bool,
    /// Omit record metadata and print only keys and values
    #[arg(long)]
    pub skip_record_metadata: bool,
    /// Check indexes against the log without printing them
    #[arg(long)]
    pub verify_index_only: bool,
    /// Run the broker's startup sanity check on indexes without printing them
    #[arg(long)]
    pub index_sanity_check: bool,
    /// Maximum size of a batch that an index entry may point to
    #[arg(long, value_name = "BYTES", default_value_t = 5 << 20)]
    pub max_message_size: usize,
    /// Maximum number of bytes to read from each log file
    #[arg(long, value_name = "BYTES", default_value_t = u64::MAX, hide_default_value = true)]
    pub max_bytes: u64,
    /// Decoder for keys: StringDecoder, LongDecoder, IntegerDecoder
    #[arg(long, value_name = "CLASS", num_args = 0..=1, default_missing_value = "StringDecoder")]
    pub key_decoder_class: Option<String>,
    /// Decoder for values: StringDecoder, LongDecoder, IntegerDecoder
    #[arg(long, value_name = "CLASS", num_args = 0..=1, default_missing_value = "StringDecoder")]
    pub value_decoder_class: Option<String>,
    /// Decode records as cluster metadata
    #[arg(long)]
    pub cluster_metadata_decoder: bool,
    /// Decode __consumer_offsets records (not supported by this version of kq)
    #[arg(long, hide = true)]
    pub offsets_decoder: bool,
    /// Decode __transaction_state records
    #[arg(long, conflicts_with = "cluster_metadata_decoder")]
    pub transaction_log_decoder: bool,
    /// Decode tiered storage metadata records (not supported by this version of kq)
    #[arg(long, hide = true)]
    pub remote_log_metadata_decoder: bool,
    /// Decode __share_group_state records
    #[arg(long, conflicts_with_all = ["cluster_metadata_decoder", "transaction_log_decoder"])]
    pub share_group_state_decoder: bool,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

/// Runs the command.
///
/// # Errors
/// Fails if a file cannot be read or an index does not match its log.
pub(crate) fn run(ui: &mut Ui, _ctx: &Ctx, args: &DumpArgs) -> Result<(), Failure> {
    let later = [
        ("--offsets-decoder", args.offsets_decoder),
        ("--remote-log-metadata-decoder", args.remote_log_metadata_decoder),
    ];
    if let Some((flag, _)) = later.iter().find(|(_, given)| *given) {
        return Err(Failure::usage(format!("{flag}: this version of kq cannot decode these records"))
            .hint("use --print-data-log to print them undecoded"));
    }
    let decoder = |class: &Option<String>| class.as_deref().map_or(Ok(Decoder::Bytes), Decoder::from_class);
    let contents = args.print_data_log
        || args.cluster_metadata_decoder
        || args.transaction_log_decoder
        || args.share_group_state_decoder;
    let depth = DumpOptions {
        contents,
        records: contents || args.deep_iteration,
        metadata: !args.skip_record_metadata,
        key: decoder(&args.key_decoder_class)?,
        value: decoder(&args.value_decoder_class)?,
        cluster: args.cluster_metadata_decoder,
        transactions: args.transaction_log_decoder,
        share_state: args.share_group_state_decoder,
        max_bytes: args.max_bytes,
    };
    let index_options = IndexOptions {
        sanity_check: args.index_sanity_check,
        verify_only: args.verify_index_only,
        max_message_size: args.max_message_size,
    };
    let mut problems: Vec<String> = Vec::new();
    let mut failures: Vec<Failure> = Vec::new();
    for path in &args.files {
        failures.extend(print_file(ui, path, &depth, &index_options, &mut problems).err());
    }
    ui.flush()?;
    problems.iter().for_each(|problem| eprintln!("{problem}"));
    if !problems.is_empty() {
        failures.push(Failure::new(FILES_MISMATCH, "the files are inconsistent (see above)"));
    }
    Failure::of_many(failures, args.files.len())
}
