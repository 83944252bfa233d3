//! The flags that read Protobuf messages from files, in place of a schema registry.

use kq_cli_base::failure::Failure;
use kq_client::records::registry::Part;
use kq_config::text::Legacy;
use kq_registry::{PlainMessage, ProtoFiles, SCHEMA_BYTES_MAX};
use std::io::Read;
use std::path::{Path, PathBuf};

/// A descriptor set holds all imports, often with their comments.
const FILE_BYTES_MAX: u64 = 16 * SCHEMA_BYTES_MAX as u64;

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct ProtoArgs {
    /// Values are Protobuf without a schema ID, as defined in this .proto file or descriptor set. Keys are too, with
    /// --key-message
    #[arg(long, value_name = "FILE", help_heading = "Schemas")]
    pub proto: Option<PathBuf>,
    /// Directory with the files that --proto imports; can be repeated [default: those that contain the file]
    #[arg(short = 'I', long, value_name = "DIR", requires = "proto", help_heading = "Schemas")]
    proto_path: Vec<PathBuf>,
}

impl ProtoArgs {
    /// The message of each part that the file applies to. With only a key's message, values are left alone.
    ///
    /// # Errors
    /// A usage error if a file is invalid, or the messages are not in it.
    pub(crate) fn messages(
        &self,
        key: Option<&str>,
        value: Option<&str>,
    ) -> Result<Vec<(Part, PlainMessage)>, Failure> {
        let Some(path) = &self.proto else { return Ok(Vec::new()) };
        let invalid = |why: String| Failure::usage(format!("--proto {}: {why}", path.display()));
        let files = self.compile(path).map_err(|why| match why.contains("no file has") {
            true => invalid(why).hint("name its directory with -I, or build the descriptor set with --include_imports"),
            false => invalid(why),
        })?;

        let of_key = key.map(|name| (Part::Key, Some(name)));
        let of_value = (value.is_some() || key.is_none()).then_some((Part::Value, value));
        let messages = of_key.into_iter().chain(of_value).map(|(part, name)| {
            let hint = format!("choose one with --{}-message", part.name());
            Ok((part, files.message(name).map_err(|why| invalid(why).hint(hint))?))
        });
        messages.collect()
    }

    fn compile(&self, path: &Path) -> Result<ProtoFiles, String> {
        if !path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("proto")) {
            let mut bytes = Vec::new();
            let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
            if read.map_err(|error| error.to_string())? as u64 > FILE_BYTES_MAX {
                return Err(format!("it is larger than {} MiB", FILE_BYTES_MAX >> 20));
            }
            return ProtoFiles::from_descriptor_set(&bytes);
        }

        let absolute = std::path::absolute(path).map_err(|error| error.to_string())?;
        let given = self.proto_path.iter().map(PathBuf::as_path);
        let dirs: Vec<&Path> = given.chain(absolute.ancestors().skip(1)).collect();
        let mut import = |name: &str| {
            let found = dirs.iter().map(|dir| dir.join(name)).find(|file| file.is_file());
            found.map(|file| read_source(&file).map_err(|why| format!("{}: {why}", file.display()))).transpose()
        };
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        ProtoFiles::from_source(&name, &read_source(path)?, &mut import)
    }
}

fn read_source(path: &Path) -> Result<String, String> {
    kq_connect::input::read_text(path, FILE_BYTES_MAX, Legacy::Refuse).map_err(|error| error.to_string())
}
