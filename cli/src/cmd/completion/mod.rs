//! `kq completion` and the other output generated from the command tree: man pages and JSON help.

mod line;
pub(crate) mod names;

use crate::output::Ui;
use clap::Command;
use clap_complete::Shell;
use kq_cli_base::failure::Failure;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// Print a shell completion script
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Examples:\n  source <(kq completion bash)\n  kq completion zsh > ~/.zfunc/_kq\n  kq completion fish > ~/.config/fish/completions/kq.fish"
)]
pub(crate) struct Args {
    /// bash, zsh, fish, powershell, elvish
    #[arg(value_enum)]
    shell: Shell,
}

/// Write completion scripts and man pages to a directory
#[derive(clap::Args, Debug)]
pub(crate) struct GenerateArgs {
    /// Output directory
    dir: PathBuf,
}

/// Converts a command to JSON: name, about, flags and subcommands. Hidden items are omitted.
pub(crate) fn to_json(command: &Command) -> Value {
    let flags: Vec<Value> = command.get_arguments().filter(|arg| !arg.is_hide_set()).map(flag).collect();
    let commands: Vec<Value> =
        command.get_subcommands().filter(|command| !command.is_hide_set()).map(to_json).collect();
    let text = |text: Option<&clap::builder::StyledStr>| text.map(|text| text.to_string());
    json!({
        "name": command.get_name(),
        "about": text(command.get_about()),
        "help": text(command.get_after_help()).filter(|_| commands.is_empty()),
        "flags": flags,
        "commands": commands,
    })
}

fn flag(arg: &clap::Arg) -> Value {
    json!({
        "id": arg.get_id().as_str(),
        "short": arg.get_short().map(|short| format!("-{short}")),
        "long": arg.get_long().map(|long| format!("--{long}")),
        "value": arg.get_action().takes_values().then(|| arg.get_value_names().map(|names| names.iter().map(|name| name.to_string()).collect::<Vec<_>>().join(" "))).flatten(),
        "required": arg.is_required_set(),
        "help": arg.get_help().map(|help| help.to_string()),
    })
}

/// Prints the JSON help of the subcommand that `words` names.
pub(crate) fn help_json(ui: &mut Ui, mut command: Command, words: &[String]) -> Result<(), Failure> {
    command.build();
    let mut at = &command;
    for word in words {
        let next =
            at.get_subcommands().find(|sub| sub.get_name() == word || sub.get_all_aliases().any(|alias| alias == word));
        at = next.unwrap_or(at);
    }
    ui.text(&format!("{:#}\n", to_json(at)))
}

pub(crate) fn run(ui: &mut Ui, command: Command, args: &Args) -> Result<(), Failure> {
    ui.text(&script(args.shell, command, "kq"))
}

/// Generates the completion of commands and flags. For kq, it adds the code that asks for [`names`].
fn script(shell: Shell, mut command: Command, program: &str) -> String {
    if shell == Shell::Zsh {
        command = escape_colons(command);
    }
    let mut bytes = Vec::new();
    clap_complete::generate(shell, &mut command, program, &mut bytes);
    let script = String::from_utf8_lossy(&bytes).into_owned();
    if program != "kq" {
        return script;
    }

    let call_first = |function: &str| {
        let start = "_kq() {\n";
        script.replacen(start, &format!("{function}\n{start}    _kq_names \"$@\" && return\n"), 1)
    };
    match shell {
        Shell::Bash => call_first(include_str!("names.bash")),
        Shell::Zsh => call_first(include_str!("names.zsh")),
        Shell::Fish => script + include_str!("names.fish"),
        Shell::Elvish => script + include_str!("names.elv"),
        Shell::PowerShell => {
            let parameters = "$cursorPosition)\n";
            script.replacen(parameters, &[parameters, include_str!("names.ps1")].concat(), 1)
        }
        _ => script,
    }
}

/// zsh would read a value name such as `HOST:PORT` as two values, and then complete nothing after the flag.
fn escape_colons(command: Command) -> Command {
    command.mut_subcommands(escape_colons).mut_args(|arg| {
        let names = arg.get_value_names().unwrap_or_default();
        let escaped: Vec<String> = names.iter().map(|name| name.as_str().replace(':', "\\:")).collect();
        arg.value_names(escaped)
    })
}

/// Returns the relative path and content of every generated file, for kq's command tree and for kqd.
pub(crate) fn files(tree: &Command) -> std::io::Result<Vec<(PathBuf, Vec<u8>)>> {
    let mut files = Vec::new();
    for (program, mut command) in [("kq", tree.clone()), ("kqd", kqd::command())] {
        for (shell, name) in [
            (Shell::Bash, format!("{program}.bash")),
            (Shell::Zsh, format!("_{program}")),
            (Shell::Fish, format!("{program}.fish")),
            (Shell::PowerShell, format!("_{program}.ps1")),
        ] {
            files.push((PathBuf::from(name), script(shell, command.clone(), program).into_bytes()));
        }
        command.build();
        pages(&command, program, &mut files)?;
    }
    Ok(files)
}

fn pages(command: &Command, name: &str, files: &mut Vec<(PathBuf, Vec<u8>)>) -> std::io::Result<()> {
    let mut page = Vec::new();
    let titled = command.clone().name(name.to_string()).display_name(name.to_string());
    clap_mangen::Man::new(titled).date("").source("kq").render(&mut page)?;
    files.push((Path::new("man").join(format!("{name}.1")), page));
    for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
        pages(sub, &format!("{name}-{}", sub.get_name()), files)?;
    }
    Ok(())
}

pub(crate) fn generate(command: &Command, args: &GenerateArgs) -> Result<(), Failure> {
    let failed = |path: &Path| {
        let what = format!("cannot write {}", path.display());
        move |error: std::io::Error| Failure::new("GENERATE", what).because(error)
    };
    for (path, content) in files(command).map_err(failed(&args.dir))? {
        let path = args.dir.join(path);
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir).map_err(failed(dir))?;
        }
        std::fs::write(&path, content).map_err(failed(&path))?;
        tracing::debug!("wrote {}", path.display());
    }
    Ok(())
}
