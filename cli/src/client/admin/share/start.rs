//! A share group's start position and isolation level, which are group configs and not client settings.

use super::wait_settings::claim_settings;
use crate::admin::configs::{Change, Documented, Entity, ValidateOnly, alter_configs, describe_configs};
use crate::connection::Kafka;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Reporter;
use kq_cli_base::shell::quoted;

const RESET: &str = kq_config::declared!(Group, "share.auto.offset.reset");
const EARLIEST: &str = "earliest";

/// Client settings that a share group ignores, with the group configs that replace them.
const REPLACED: [(&str, &str); 2] = [
    (kq_config::declared!(Client, "auto.offset.reset"), RESET),
    (kq_config::declared!(Client, "isolation.level"), kq_config::declared!(Group, "share.isolation.level")),
];

/// Warns about client settings without effect, and applies `--from-beginning`.
///
/// # Errors
/// With `from_beginning`: the group is configured to start elsewhere, or its config cannot be read or changed.
pub fn prepare_group(
    kafka: &mut Kafka,
    reporter: &dyn Reporter,
    group: &str,
    from_beginning: bool,
) -> Result<(), Failure> {
    for (setting, config) in REPLACED {
        if let Some(value) = kafka.settings().get(setting) {
            reporter.warn(&format!(
                "share groups ignore {setting}; use `kq config set group {} {config}={}`",
                quoted(group),
                quoted(value)
            ));
        }
    }
    if from_beginning {
        start_from_beginning(kafka, reporter, group)?;
        claim_settings(kafka, group, vec![(RESET, EARLIEST.to_owned())]);
    }
    Ok(())
}

/// Makes `group` start at the earliest record of each partition that it has not read yet.
fn start_from_beginning(kafka: &mut Kafka, reporter: &dyn Reporter, group: &str) -> Result<(), Failure> {
    let entity = Entity::Group(group.to_owned());
    let hint =
        format!("omit --from-beginning, or run `kq config set group {} {RESET}={EARLIEST}` first", quoted(group));
    let explain = |mut failure: Failure| {
        failure.message = format!("--from-beginning: {failure}");
        failure.hint(hint.as_str())
    };
    kafka.reset_deadline();
    let described = describe_configs(kafka, std::slice::from_ref(&entity), Documented::No);
    let settings = described.and_then(|mut all| all.remove(0)).map_err(explain)?;
    let current = settings.iter().find(|config| config.name == RESET);
    match current.and_then(|config| Some((config.value.as_deref()?, config.source))) {
        Some((EARLIEST, _)) => return Ok(()),
        Some((value, source)) if source == entity.source() => {
            return Err(explain(Failure::usage(format!("group {group} has {RESET}={value}"))));
        }
        _ => {}
    }
    let changes = [(Change::Set, RESET.to_owned(), Some(EARLIEST.to_owned()))];
    alter_configs(kafka, &entity, &changes, ValidateOnly::No).map_err(explain)?;
    reporter.note(&format!(
        "Set {RESET}={EARLIEST} for group {group}; it applies to partitions that the group has not read"
    ));
    Ok(())
}
