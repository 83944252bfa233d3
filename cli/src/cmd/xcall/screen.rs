//! Prints the hosts' output as it arrives, writes it to files, or gathers it until the end.

use super::tally::COLUMNS;
use crate::output::{Paint, Ui};
use kq_cli_base::failure::Failure;
use kq_fleet::xcall::call::Stream;
use kq_fleet::xcall::fold::{differences, folded};
use kq_fleet::xcall::state::{Call, End};
use std::fs::File;
use std::io::{Write, stderr, stdout};
use std::path::PathBuf;

/// Maximum bytes buffered per host and stream.
const BUFFERED_BYTES_MAX: usize = 8 << 20;

/// How the user wants the output shown.
pub(crate) struct ScreenOptions {
    /// Print the output at the end, showing identical output once.
    pub gather: bool,
    /// Like `gather`, but show other outputs as a diff against the most common one.
    pub diff: bool,
    /// Do not prefix lines with the host name.
    pub no_prefix: bool,
    /// Write the output to files in this directory instead.
    pub outdir: Option<PathBuf>,
}

enum OutputMode {
    /// Print each line as it arrives.
    Stream,
    /// Write to a stdout file and a stderr file per host.
    Files(Vec<(File, File)>),
    /// Print identical output once, optionally as a diff against the most common output.
    Gather { diff: bool },
    /// Print one row per host.
    Rows,
}

/// The destination of the output.
pub(crate) struct Screen {
    mode: OutputMode,
    /// Line prefixes for each host's stdout and stderr.
    prefixes: Vec<(String, String)>,
}

impl Screen {
    pub(crate) fn new(ui: &Ui, options: &ScreenOptions, hosts: &[String]) -> Result<Screen, Failure> {
        let way = match (&options.outdir, ui.is_for_people()) {
            (Some(dir), _) => OutputMode::Files(files(dir, hosts)?),
            (None, false) => OutputMode::Rows,
            (None, true) if options.gather || options.diff => OutputMode::Gather { diff: options.diff },
            _ => OutputMode::Stream,
        };
        let width = hosts.iter().map(|host| host.chars().count()).max().unwrap_or(0);
        let prefixes = hosts.iter().enumerate().map(|(at, host)| {
            let name = format!("{host:width$}");
            let paint = |sign, on| if options.no_prefix { String::new() } else { Paint::of(at, on).text(&name) + sign };
            (paint(" | ", ui.colored(&stdout())), paint(" ! ", ui.colored(&stderr())))
        });
        Ok(Screen { mode: way, prefixes: prefixes.collect() })
    }

    pub(crate) fn lines(
        &mut self,
        ui: &mut Ui,
        call: &mut Call,
        at: usize,
        stream: Stream,
        lines: &[u8],
    ) -> Result<(), Failure> {
        match &mut self.mode {
            OutputMode::Stream => self.show(ui, at, stream, lines),
            OutputMode::Files(files) => {
                let file = if stream == Stream::Out { &mut files[at].0 } else { &mut files[at].1 };
                file.write_all(lines).map_err(|error| write_failure(&call.host, error))
            }
            OutputMode::Gather { .. } | OutputMode::Rows => {
                let kept = if stream == Stream::Out { &mut call.output.out } else { &mut call.output.err };
                let room = BUFFERED_BYTES_MAX - kept.len();
                kept.extend_from_slice(&lines[..lines.len().min(room)]);
                if lines.len() > room && room > 0 {
                    ui.warn(format!(
                        "the output of {} exceeds {} MiB and was truncated",
                        call.host,
                        BUFFERED_BYTES_MAX >> 20
                    ));
                }
                Ok(())
            }
        }
    }

    fn show(&mut self, ui: &mut Ui, at: usize, stream: Stream, lines: &[u8]) -> Result<(), Failure> {
        let mut text = Vec::with_capacity(lines.len() + 64);
        let prefix = if stream == Stream::Out { &self.prefixes[at].0 } else { &self.prefixes[at].1 };
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            text.extend_from_slice(prefix.as_bytes());
            text.extend_from_slice(line);
        }
        if text.last() != Some(&b'\n') {
            text.push(b'\n');
        }
        if stream == Stream::Out {
            return ui.bytes(&text);
        }
        // Flush stdout first to keep the order if both streams go to the same terminal.
        ui.flush()?;
        let _ = stderr().write_all(&text);
        Ok(())
    }

    /// Reports an unreachable host immediately, with its hint.
    pub(crate) fn lost(&self, ui: &mut Ui, at: usize, failure: &Failure) {
        let _ = ui.flush();
        let prefix = &self.prefixes[at].1;
        eprintln!("{prefix}{}", crate::output::printable(failure.causes.last().unwrap_or(&failure.message)));
        if let Some(hint) = &failure.hint {
            eprintln!("{prefix}hint: {hint}");
        }
    }

    /// Prints the buffered output.
    pub(crate) fn end(&mut self, ui: &mut Ui, calls: &[Call]) -> Result<(), Failure> {
        let OutputMode::Gather { diff } = self.mode else {
            return if matches!(self.mode, OutputMode::Rows) { ui.rows(COLUMNS, calls) } else { Ok(()) };
        };
        let finished = calls.iter().filter(|call| !matches!(call.end, Some(End::Lost(_)) | None));
        let groups = folded(finished.map(|call| (call.host.as_str(), &call.output)));
        for (at, (hosts, output)) in groups.iter().enumerate() {
            ui.text(&format!("== {} ({} of {})\n", hosts.join(","), hosts.len(), calls.len()))?;
            match &groups[0].1 {
                first if diff && at > 0 => ui.bytes(&differences(&first.out, &output.out))?,
                _ => ui.bytes(&output.out)?,
            }
            if output.out.last().is_some_and(|byte| *byte != b'\n') {
                ui.text("\n")?;
            }
            ui.flush()?;
            for line in output.err.split_inclusive(|byte| *byte == b'\n') {
                eprint!("! {}", String::from_utf8_lossy(line));
            }
            if output.err.last().is_some_and(|byte| *byte != b'\n') {
                eprintln!();
            }
        }
        Ok(())
    }
}

fn files(dir: &PathBuf, hosts: &[String]) -> Result<Vec<(File, File)>, Failure> {
    let create = |host: &String| {
        // An ssh destination may contain slashes.
        let name = host.replace('/', "_");
        let out = File::create(dir.join(format!("{name}.out")))?;
        Ok((out, File::create(dir.join(format!("{name}.err")))?))
    };
    std::fs::create_dir_all(dir)
        .and_then(|()| hosts.iter().map(create).collect())
        .map_err(|error| Failure::new("OUTDIR", format!("cannot write to {}", dir.display())).because(error))
}

fn write_failure(host: &str, error: std::io::Error) -> Failure {
    Failure::new("OUTDIR", format!("cannot write the output of {host}")).because(error)
}
