//! What hosts say, on the screen as it comes, in files, or gathered at the end.

use super::Args;
use super::call::Stream;
use super::fold::{differences, folded};
use super::tally::{COLUMNS, Call, End};
use crate::failure::Failure;
use crate::ui::{Paint, Ui};
use std::fs::File;
use std::io::{Write, stderr, stdout};
use std::path::PathBuf;

/// Output that is kept of one host's stream, in bytes.
const KEPT_MAX: usize = 8 << 20;

enum Way {
    /// Each line as it comes.
    Stream,
    /// Into these files, two a host.
    Files(Vec<(File, File)>),
    /// Once for all who say the same; with what is different in others.
    Gather { diff: bool },
    /// A row a host.
    Rows,
}

/// Where output goes.
pub struct Screen {
    way: Way,
    /// In front of lines: of stdout, of stderr.
    prefixes: Vec<(String, String)>,
}

impl Screen {
    pub fn new(ui: &Ui, args: &Args, hosts: &[String]) -> Result<Screen, Failure> {
        let way = match (&args.outdir, ui.is_for_people()) {
            (Some(dir), _) => Way::Files(files(dir, hosts)?),
            (None, false) => Way::Rows,
            (None, true) if args.gather || args.diff => Way::Gather { diff: args.diff },
            _ => Way::Stream,
        };
        let width = hosts.iter().map(|host| host.chars().count()).max().unwrap_or(0);
        let prefixes = hosts.iter().enumerate().map(|(at, host)| {
            let name = format!("{host:width$}");
            let paint = |sign, on| if args.no_prefix { String::new() } else { Paint::of(at, on).text(&name) + sign };
            (paint(" | ", ui.colored(&stdout())), paint(" ! ", ui.colored(&stderr())))
        });
        Ok(Screen { way, prefixes: prefixes.collect() })
    }

    pub fn lines(
        &mut self,
        ui: &mut Ui,
        call: &mut Call,
        at: usize,
        stream: Stream,
        lines: &[u8],
    ) -> Result<(), Failure> {
        match &mut self.way {
            Way::Stream => self.show(ui, at, stream, lines),
            Way::Files(files) => {
                let file = if stream == Stream::Out { &mut files[at].0 } else { &mut files[at].1 };
                file.write_all(lines).map_err(|error| unwritten(&call.host, error))
            }
            Way::Gather { .. } | Way::Rows => {
                let kept = if stream == Stream::Out { &mut call.said.out } else { &mut call.said.err };
                let room = KEPT_MAX - kept.len();
                kept.extend_from_slice(&lines[..lines.len().min(room)]);
                if lines.len() > room && room > 0 {
                    ui.warn(format!("{} says more than {} MiB: the rest is left out", call.host, KEPT_MAX >> 20));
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
        // In order, where both are the same terminal.
        ui.flush()?;
        let _ = stderr().write_all(&text);
        Ok(())
    }

    /// Says at once that a host is lost, and what to do.
    pub fn lost(&self, ui: &mut Ui, at: usize, failure: &Failure) {
        let _ = ui.flush();
        let prefix = &self.prefixes[at].1;
        eprintln!("{prefix}{}", crate::ui::printable(failure.causes.last().unwrap_or(&failure.message)));
        if let Some(hint) = &failure.hint {
            eprintln!("{prefix}hint: {hint}");
        }
    }

    /// Shows what was kept.
    pub fn end(&mut self, ui: &mut Ui, calls: &[Call]) -> Result<(), Failure> {
        let Way::Gather { diff } = self.way else {
            return if matches!(self.way, Way::Rows) { ui.rows(COLUMNS, calls) } else { Ok(()) };
        };
        let heard = calls.iter().filter(|call| !matches!(call.end, Some(End::Lost(_)) | None));
        let groups = folded(heard.map(|call| (call.host.as_str(), &call.said)));
        for (at, (hosts, said)) in groups.iter().enumerate() {
            ui.text(&format!("== {} ({} of {})\n", hosts.join(","), hosts.len(), calls.len()))?;
            match &groups[0].1 {
                first if diff && at > 0 => ui.bytes(&differences(&first.out, &said.out))?,
                _ => ui.bytes(&said.out)?,
            }
            if said.out.last().is_some_and(|byte| *byte != b'\n') {
                ui.text("\n")?;
            }
            ui.flush()?;
            for line in said.err.split_inclusive(|byte| *byte == b'\n') {
                eprint!("! {}", String::from_utf8_lossy(line));
            }
            if said.err.last().is_some_and(|byte| *byte != b'\n') {
                eprintln!();
            }
        }
        Ok(())
    }
}

fn files(dir: &PathBuf, hosts: &[String]) -> Result<Vec<(File, File)>, Failure> {
    let create = |host: &String| {
        // An ssh destination may have slashes.
        let name = host.replace('/', "_");
        let out = File::create(dir.join(format!("{name}.out")))?;
        Ok((out, File::create(dir.join(format!("{name}.err")))?))
    };
    std::fs::create_dir_all(dir)
        .and_then(|()| hosts.iter().map(create).collect())
        .map_err(|error| Failure::new("OUTDIR", format!("cannot write to {}", dir.display())).because(error))
}

fn unwritten(host: &str, error: std::io::Error) -> Failure {
    Failure::new("OUTDIR", format!("cannot write what {host} says")).because(error)
}
