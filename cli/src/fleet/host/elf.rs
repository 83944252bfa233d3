//! Reads 64-bit little-endian ELF executables: the platform that they need, and where their debug data begins.

use super::platform::{Glibc, Platform};
use std::io;

const HEADER_BYTES: usize = 64;
const PT_LOAD: usize = 1;
const PT_DYNAMIC: usize = 2;
const DT_STRTAB: usize = 5;
const DT_STRSZ: usize = 10;

struct Segment {
    kind: usize,
    offset: usize,
    address: usize,
    bytes: usize,
}

/// Strips an executable that has debug data. One that has only symbols keeps them, so that backtraces name functions.
pub(crate) fn strip_debug_data(file: &mut Vec<u8>) -> io::Result<()> {
    const SECTION: &[u8] = b".debug_info\0";
    let has_debug_data = is_elf(file)
        && section_names(file).is_none_or(|names| names.windows(SECTION.len()).any(|name| name == SECTION));
    if has_debug_data { strip_symbols(file) } else { Ok(()) }
}

/// Removes everything after the last loadable segment, including the section table. Other files are left unchanged.
pub(crate) fn strip_symbols(file: &mut Vec<u8>) -> io::Result<()> {
    if !is_elf(file) {
        return Ok(());
    }
    let end = segments(file).map(|(segments, table_end)| {
        let loaded = segments.iter().filter(|segment| segment.kind == PT_LOAD);
        loaded.map(|segment| segment.offset.saturating_add(segment.bytes)).fold(table_end, usize::max)
    });
    let end = end.filter(|end| (HEADER_BYTES..=file.len()).contains(end));
    file.truncate(end.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the executable is truncated"))?);
    // Clear the header fields that describe the section table.
    file[40..48].fill(0);
    file[58..HEADER_BYTES].fill(0);
    Ok(())
}

/// `None` if the file has no section table, or is truncated.
fn section_names(file: &[u8]) -> Option<&[u8]> {
    let table = number(file, 40, 8).filter(|at| *at > 0)?;
    let size = number(file, 58, 2)?;
    let index = number(file, 62, 2)?;
    let header = file.get(table.checked_add(size * index)?..)?;
    file.get(number(header, 24, 8)?..)?.get(..number(header, 32, 8)?)
}

/// The oldest platform that runs an executable. `None` if the file is not one for x86-64 or arm64.
pub(crate) fn required_platform(file: &[u8]) -> Option<Platform> {
    let machine = match number(file, 18, 2).filter(|_| is_elf(file))? {
        62 => "x86_64",
        183 => "aarch64",
        _ => return None,
    };
    let names = dynamic_strings(file).unwrap_or_default().split(|byte| *byte == 0);
    let versions = names.filter_map(|name| Glibc::parse(str::from_utf8(name.strip_prefix(b"GLIBC_")?).ok()?));
    Some(Platform { machine: machine.to_owned(), glibc: versions.max() })
}

fn is_elf(file: &[u8]) -> bool {
    file.len() >= HEADER_BYTES && file.starts_with(b"\x7fELF\x02\x01")
}

fn number(file: &[u8], at: usize, bytes: usize) -> Option<usize> {
    Some(file.get(at..)?.get(..bytes)?.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
}

/// The program headers, and the offset at which they end.
fn segments(file: &[u8]) -> Option<(Vec<Segment>, usize)> {
    let table = number(file, 32, 8)?;
    let size = number(file, 54, 2)?;
    let count = number(file, 56, 2)?;
    let segment = |header: &[u8]| {
        let field = |at| number(header, at, 8);
        Some(Segment { kind: number(header, 0, 4)?, offset: field(8)?, address: field(16)?, bytes: field(32)? })
    };
    let headers = file.get(table..)?.get(..size * count)?;
    Some((headers.chunks(size.max(1)).map(segment).collect::<Option<_>>()?, table + headers.len()))
}

/// The names of the imported symbols and their versions. They are found through the segments, because a stripped
/// executable has no sections.
fn dynamic_strings(file: &[u8]) -> Option<&[u8]> {
    let (segments, _) = segments(file)?;
    let content = |segment: &Segment| file.get(segment.offset..)?.get(..segment.bytes);
    let dynamic = content(segments.iter().find(|segment| segment.kind == PT_DYNAMIC)?)?;
    let value = |tag| number(dynamic.chunks(16).find(|entry| number(entry, 0, 8) == Some(tag))?, 8, 8);
    let address = value(DT_STRTAB)?;
    let bytes = value(DT_STRSZ)?;
    let mut loaded = segments.iter().filter(|segment| segment.kind == PT_LOAD);
    loaded.find_map(|segment| content(segment)?.get(address.checked_sub(segment.address)?..)?.get(..bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_stripped_program_still_runs() {
        let own = std::env::current_exe().unwrap();
        let mut file = std::fs::read(own).unwrap();
        let whole = file.len();
        strip_symbols(&mut file).unwrap();
        assert!(file.len() < whole * 3 / 4, "{} of {whole}", file.len());
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("program");
        std::fs::write(&path, file).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        let output = std::process::Command::new(path).arg("--list").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("a_stripped_program_still_runs"));
    }

    #[test]
    fn the_required_glibc_is_the_one_that_readelf_shows() {
        let own = std::env::current_exe().unwrap();
        let listing = std::process::Command::new("readelf").arg("--version-info").arg(&own).output().unwrap().stdout;
        let listing = String::from_utf8(listing).unwrap();
        let glibc = listing.split_whitespace().filter_map(|word| Glibc::parse(word.strip_prefix("GLIBC_")?)).max();
        let mut file = std::fs::read(own).unwrap();
        strip_symbols(&mut file).unwrap();
        assert!(glibc.is_some());
        assert_eq!(required_platform(&file), Some(Platform { machine: std::env::consts::ARCH.into(), glibc }));
        assert_eq!(required_platform(b"#!/bin/sh\n"), None);
    }

    #[test]
    fn other_files_stay_as_they_are() {
        for text in [&b""[..], b"#!/bin/sh\n", &[b'x'; 100]] {
            let mut file = text.to_vec();
            strip_symbols(&mut file).unwrap();
            assert_eq!(file, text);
        }
        let mut short = [b"\x7fELF\x02\x01".to_vec(), vec![0xff; 100]].concat();
        assert!(strip_symbols(&mut short).is_err());
    }
}
