//! Shows and changes a topic's settings.

use super::matches_search;
use crate::client::Kafka;
use crate::client::configs::{Change, Documented, Entity, Setting, Source, ValidateOnly};
use crate::failure::Failure;
use crate::web::request::Request;
use crate::web::route::Reply;
use minijinja::{Value, context};

/// The source of a value that is set on the topic itself.
const TOPIC_SOURCE: Source = Source(1);

/// Whether a change of this setting can delete records, and therefore needs a confirmation.
fn is_destructive(setting: &str) -> bool {
    setting.contains("retention.") || matches!(setting, "cleanup.policy" | "unclean.leader.election.enable")
}

fn row(setting: &Setting) -> Value {
    context! {
        name => setting.name,
        value => setting.value,
        inherited => setting.inherited,
        about => setting.about,
        is_sensitive => setting.sensitive,
        is_read_only => setting.read_only,
        is_override => setting.source == TOPIC_SOURCE,
        is_default => setting.source == Source::DEFAULT,
        is_destructive => is_destructive(&setting.name),
    }
}

pub fn list(request: &Request, kafka: &mut Kafka) -> Result<Reply, Failure> {
    let name = request.require("name")?;
    let described = kafka.describe_configs(&[Entity::Topic(name.to_owned())], Documented::Yes)?.pop();
    let mut settings = described.transpose()?.unwrap_or_default();
    settings.sort_by_key(|setting| setting.source != TOPIC_SOURCE);
    let edited = settings.iter().find(|setting| request.get("edit") == Some(setting.name.as_str())).map(row);
    let rows: Vec<Value> = settings.iter().filter(|setting| matches_search(request, &setting.name)).map(row).collect();
    Ok(Reply::page("topic_settings.html", context! { name, rows, edited }))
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
