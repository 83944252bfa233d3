//! Strips debug data from an executable: everything after the last loadable segment, including the section table.

use std::io;

/// Truncates a 64-bit little-endian ELF image in place. Other files are left unchanged.
#[allow(
    clippy::disallowed_methods,
    clippy::little_endian_bytes,
    reason = "ELF files on the supported architectures are little-endian"
)]
pub fn strip_debug_data(file: &mut Vec<u8>) -> io::Result<()> {
    const HEADER: usize = 64;
    const LITTLE_64: &[u8] = b"\x7fELF\x02\x01";
    const LOADED: u32 = 1;
    if file.len() < HEADER || !file.starts_with(LITTLE_64) {
        return Ok(());
    }
    let cut = || io::Error::new(io::ErrorKind::InvalidData, "the executable is truncated");
    let u16_at = |at: usize| Some(u16::from_le_bytes(file.get(at..at + 2)?.try_into().ok()?));
    let u32_at = |at: usize| Some(u32::from_le_bytes(file.get(at..at + 4)?.try_into().ok()?));
    let u64_at = |at: usize| usize::try_from(u64::from_le_bytes(file.get(at..at + 8)?.try_into().ok()?)).ok();
    let (table, size, count) = (u64_at(32).ok_or_else(cut)?, u16_at(54).ok_or_else(cut)?, u16_at(56).ok_or_else(cut)?);
    let mut end = table.saturating_add(usize::from(size) * usize::from(count));
    if end > file.len() {
        return Err(cut());
    }
    for at in (0..usize::from(count)).map(|segment| table + segment * usize::from(size)) {
        if u32_at(at).ok_or_else(cut)? == LOADED {
            end = end.max(u64_at(at + 8).ok_or_else(cut)?.saturating_add(u64_at(at + 32).ok_or_else(cut)?));
        }
    }
    if end > file.len() {
        return Err(cut());
    }
    file.truncate(end);
    // Clear the header fields that describe the section table.
    file[40..48].fill(0);
    file[58..HEADER].fill(0);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::strip_debug_data;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_stripped_program_still_runs() {
        let own = std::env::current_exe().unwrap();
        let mut file = std::fs::read(own).unwrap();
        let whole = file.len();
        strip_debug_data(&mut file).unwrap();
        assert!(file.len() < whole * 3 / 4, "{} of {whole}", file.len());
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("program");
        std::fs::write(&path, file).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        let output = std::process::Command::new(path).arg("--list").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("a_stripped_program_still_runs"));
    }

    #[test]
    fn other_files_stay_as_they_are() {
        for text in [&b""[..], b"#!/bin/sh\n", &[b'x'; 100]] {
            let mut file = text.to_vec();
            strip_debug_data(&mut file).unwrap();
            assert_eq!(file, text);
        }
        let mut short = [b"\x7fELF\x02\x01".to_vec(), vec![0xff; 100]].concat();
        assert!(strip_debug_data(&mut short).is_err());
    }
}
