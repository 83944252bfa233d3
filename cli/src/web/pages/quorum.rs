//! The metadata quorum and its members.

use crate::web::paging::table;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::{Failure, PROTOCOL_ERROR};
use kq_client::admin::quorum::{Member, NO_CONTROLLER, describe_with_short_timeout};
use kq_client::connection::{Kafka, host_port};
use minijinja::{Value, context};

fn row(member: &Member) -> Value {
    context! {
        id => member.id,
        role => member.role,
        is_up => member.is_up,
        address => member.listener.as_ref().map(|(_, host, port)| host_port(host, *port)),
        end => member.end,
        lag => member.lag,
        silent_ms => member.silent_ms,
    }
}

pub(crate) fn show(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let (summaries, members) = match describe_with_short_timeout(kafka) {
        Err(failure) if failure.code == NO_CONTROLLER => {
            return Ok(Reply::page("quorum.html", context! { problem => failure }));
        }
        // Kafka with ZooKeeper has no DescribeQuorum.
        Err(failure) if failure.code == PROTOCOL_ERROR => {
            let note = "The brokers report no metadata quorum.";
            return Ok(Reply::page("quorum.html", context! { note, leader => kafka.cluster.controller }));
        }
        described => described?,
    };
    let summary = summaries.first();
    let voters_down = members.iter().filter(|member| member.is_down_voter()).count();
    let (rows, pager) = table(request, members, row)?;
    let page = context! {
        rows,
        pager,
        voters_down,
        note => summary.and_then(|summary| summary.zookeeper_message.as_ref()),
        leader => summary.map(|summary| summary.leader).filter(|id| *id >= 0),
        epoch => summary.map(|summary| summary.epoch),
        high_watermark => summary.map(|summary| summary.high_watermark),
        voters => summary.map_or(0, |summary| summary.voters),
    };
    Ok(Reply::page("quorum.html", page))
}
