//! Shows and changes a topic's settings.

use super::settings::{self, is_destructive};
use crate::client::Kafka;
use crate::client::configs::{Change, Documented, Entity, ValidateOnly};
use crate::client::guard_rails::values;
use crate::failure::Failure;
use crate::web::request::Request;
use crate::web::route::Reply;
use kq::config::guard_rails::{PROTECTION, is_protected};
use minijinja::context;

pub fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let described = kafka.describe_configs(&[Entity::Topic(name.to_owned())], Documented::Yes)?.pop();
    let all = described.transpose()?.unwrap_or_default();
    let edited = all.iter().find(|setting| request.get("edit") == Some(setting.name.as_str())).map(settings::row);
    let (is_protected, can_protect) = (is_protected(&values(&all)), kafka.is_kqd());
    let (rows, pager) = settings::page(request, all)?;
    Ok(Reply::page(
        "topic_settings.html",
        context! { name, rows, pager, edited, is_protected, can_protect, protection => PROTECTION },
    ))
}

pub fn change(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let (name, setting) = (request.require("name")?, request.require("setting")?);
    if is_destructive(setting) {
        request.confirm(name)?;
    }
    let (change, value, notice) = match request.get("reset") {
        Some(_) => (Change::Unset, None, format!("Removed the topic's own value of {setting}.")),
        None => {
            let value = request.get("value").unwrap_or_default().trim();
            (Change::Set, Some(crate::units::setting_value(setting, value)?), format!("Changed {setting}."))
        }
    };
    kafka.alter_configs(&Entity::Topic(name.to_owned()), &[(change, setting.to_owned(), value)], ValidateOnly::No)?;
    Ok(Reply::redirect("topic-settings", &[("name", name)], &notice))
}
