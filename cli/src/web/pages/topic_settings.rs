//! Shows and changes a topic's settings.

use super::messages::Messages;
use super::settings::{self, is_destructive};
use crate::web::request::Request;
use crate::web::route::Reply;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::Loss;
use kq_cli_base::time::format_age;
use kq_client::admin::configs::{
    Change, Documented, Entity, ValidateOnly, alter_configs, describe_configs, ineffective_settings,
};
use kq_client::admin::guard_rails::values;
use kq_client::admin::share::wait_settings::loss_of_waits;
use kq_client::admin::topics::delete::internal_loss;
use kq_client::admin::topics::min_isr::MIN_ISR;
use kq_client::connection::Kafka;
use kq_client::procedures::retention::loss_of_change;
use kq_client::procedures::topics::replication::min_isr_warning;
use kq_client::procedures::usage::usage_before_deletion;
use kq_config::guard_rails::{PROTECTION, is_protected};
use minijinja::{Value, context};

pub(crate) fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let described = describe_configs(kafka, &[Entity::Topic(name.to_owned())], Documented::Yes)?.pop();
    let all = described.transpose()?.unwrap_or_default();
    let edited = all.iter().find(|setting| request.get("edit") == Some(setting.name.as_str())).map(settings::row);
    let is_protected = is_protected(&values(&all));
    let can_protect = kafka.is_kqd();
    let (rows, pager) = settings::page(request, all)?;
    let loss = internal_loss(name);
    let usage = if is_protected { None } else { usage_context(kafka, name)? };
    Ok(Reply::page(
        "topic_settings.html",
        context! { name, rows, pager, edited, is_protected, can_protect, usage, loss, protection => PROTECTION },
    ))
}

/// The uses that the form for deleting the topic shows. `None` if the caller may not look them up.
fn usage_context(kafka: &mut Kafka, name: &str) -> Result<Option<Value>, Failure> {
    kafka.refresh(&[name])?;
    let report = usage_before_deletion(kafka, &[name.to_owned()]);
    Ok(report.topics.get(name).map(|usage| {
        let age = usage.used_ms_ago.map(format_age);
        context! { reasons => usage.reasons(), age, why_unknown => usage.why_unknown }
    }))
}

pub(crate) fn change(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let setting = request.require("setting")?;
    if is_destructive(setting) {
        request.confirm(name)?;
    }
    let (change, value, notice) = match request.get("reset") {
        Some(_) => (Change::Unset, None, format!("Removed the topic's own value of {setting}.")),
        None => {
            let value = request.get("value").unwrap_or_default().trim();
            (Change::Set, Some(kq_cli_base::units::setting_value(setting, value)?), format!("Changed {setting}."))
        }
    };
    let topic = Entity::Topic(name.to_owned());
    let changes = [(change, setting.to_owned(), value)];
    if !accepts_loss(request)
        && let Some(loss) = loss_of_change(kafka, std::slice::from_ref(&topic), &changes)
            .or_else(|| loss_of_waits(kafka, &topic, &changes))
    {
        alter_configs(kafka, &topic, &changes, ValidateOnly::Yes)?;
        return Ok(ask_about(request, name, &loss, "topic-configure", &["setting", "value", "reset"]));
    }
    kafka.reset_deadline();
    alter_configs(kafka, &topic, &changes, ValidateOnly::No)?;

    let messages = Messages::default();
    if setting == MIN_ISR && kafka.refresh(&[name]).is_ok() {
        messages.warn_all(min_isr_warning(kafka, name));
    }
    if request.get("reset").is_none() {
        messages.warn_all(ineffective_settings(kafka, &topic, [setting]));
    }
    Ok(Reply::redirect("topic-settings", &[("name", name)], &messages.notice(&notice)))
}

pub(super) fn accepts_loss(request: &Request) -> bool {
    request.get("accept-loss").is_some()
}

/// The page that shows a loss, and submits these fields of the request to `action` again.
pub(super) fn ask_about(request: &Request, name: &str, loss: &Loss, action: &str, fields: &[&str]) -> Reply {
    let fields: Vec<(&str, &str)> = fields.iter().filter_map(|field| Some((*field, request.get(field)?))).collect();
    Reply::page("topic_loss.html", context! { name, loss, action, fields })
}
