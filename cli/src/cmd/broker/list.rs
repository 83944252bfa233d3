//! `kq broker list`.

use crate::args::CommonArgs;
use crate::cmd::{Ctx, quorum};
use crate::output::{Column, OutputSchema, Ui};
use kq_cli_base::failure::Failure;
use kq_client::admin::brokers::{Row, rows_with_demotions};
use kq_client::admin::demotion::DemotionKind;
use serde_json::json;

/// List the cluster's brokers
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  kq broker list -o wide")]
pub(crate) struct Args {
    #[command(flatten)]
    pub common: CommonArgs,
}

/// Columns of the broker table.
pub(crate) const COLUMNS: &[Column<Row>] = &[
    Column::new("id", "integer: broker id", |r| json!(r.broker.id)),
    Column::new("host", "string: advertised host", |r| json!(r.broker.host)),
    Column::new("port", "integer: advertised port", |r| json!(r.broker.port)),
    Column::new("rack", "string or null: rack", |r| json!(r.broker.rack)),
    Column::new("leaders", "integer: number of partitions led", |r| json!(r.leaders)),
    Column::new("replicas", "integer: number of replicas hosted", |r| json!(r.replicas)),
    Column::new("out_of_sync", "integer: number of hosted replicas outside the ISR", |r| json!(r.out_of_sync)),
    Column::new("state", "string: up, or fenced (registered but not heartbeating; leads no partitions)", |r| {
        json!(if r.fenced { "fenced" } else { "up" })
    }),
    Column::wide("controller", "boolean: reported as the controller (KRaft clusters may report any broker)", |r| {
        json!(r.controller)
    }),
    Column::new("demoted", "string or null: manual, leave-isrs or automatic, if the broker is elected last", |r| {
        json!(r.demoted.map(DemotionKind::name))
    }),
];

pub(crate) fn schema() -> OutputSchema {
    OutputSchema::rows(COLUMNS)
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let mut kafka = ctx.kafka(ui, &args.common.connect, args.common.timeout.get())?;
    let rows = rows_with_demotions(&mut kafka)?;
    quorum::check_leader(ui, &mut kafka);
    ui.rows(COLUMNS, &rows)
}
