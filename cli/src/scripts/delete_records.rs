//! `kafka-delete-records.sh`: deletes the records below given offsets. As in Kafka, the error of a partition is a line
//! of the output and leaves the exit code at 0.

use super::admin::{self, print, print_fields};
use super::consumer_groups::errors::Exception;
use super::options::{self, ClusterOptions};
use super::partition_lists::{partition_name, topics_of};
use crate::output::Ui;
use clap::Parser;
use kq_cli_base::failure::Failure;
use kq_client::admin::configs::Bootstrap;
use kq_client::admin::topics::trim::delete_below;
use kq_client::procedures::json_files;
use std::ffi::OsString;
use std::path::PathBuf;

/// Deletes the records of partitions below the given offsets
#[derive(Parser, Debug)]
#[command(name = "kafka-delete-records.sh")]
struct Options {
    #[command(flatten)]
    cluster: ClusterOptions,
    /// {"partitions":[{"topic":"t","partition":0,"offset":100}]}. The offset -1 is the end of the partition
    #[arg(long, value_name = "FILE")]
    offset_json_file: PathBuf,
    #[arg(hide = true)]
    stray: Vec<String>,
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    match options::parse::<Options>(words) {
        Ok(options) => admin::run(&options.stray, |ui| run(ui, &options)),
        Err(code) => code,
    }
}

fn run(ui: &mut Ui, options: &Options) -> Result<(), Failure> {
    let offsets = json_files::offsets(&options.offset_json_file)?;
    let mut kafka = options.cluster.client()?;
    admin::connect(ui, &mut kafka, Bootstrap::Brokers)?;
    print(ui, "Executing records delete operation")?;
    kafka.refresh(&topics_of(offsets.keys()))?;
    let results = delete_below(&mut kafka, &offsets)?;
    print(ui, "Records delete operation completed:")?;
    for (partition, result) in results {
        let outcome = match result {
            Ok(start) => format!("low_watermark: {start}"),
            Err(code) => format!("error: {}", Exception::from(code)),
        };
        print_fields(ui, &[format!("partition: {}", partition_name(&partition)), outcome])?;
    }
    Ok(())
}
