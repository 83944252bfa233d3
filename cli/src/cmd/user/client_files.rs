//! The flags of `kq user create` and `passwd` that write an application's configuration.

use kq_cli_base::failure::Failure;
use kq_client::connection::client_file::{ClientAccess, ClientLogin};
use kq_client::connection::profile::write_private;
use std::path::{Path, PathBuf};

#[derive(clap::Args, Debug)]
pub(super) struct ClientFileArgs {
    /// Write the brokers, the login and the CA to this file for Java's clients, Kafka's tools and kq. Without another flag,
    /// the password is generated and stands only there
    #[arg(long, value_name = "FILE")]
    java_config: Option<PathBuf>,
    /// Like --java-config, for librdkafka and `kcat -F`. The CA goes to a second file, FILE.ca.pem
    #[arg(long, alias = "kcat-config", value_name = "FILE")]
    librdkafka_config: Option<PathBuf>,
}

/// The absolute path and the content of a file.
pub(super) struct ClientFile(pub PathBuf, String);

impl ClientFileArgs {
    pub(crate) fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.java_config.iter().chain(&self.librdkafka_config)
    }

    /// Prepares the files, and checks that they can be written, so that no password is set and then lost.
    pub(crate) fn prepare(&self, access: &ClientAccess, login: &ClientLogin<'_>) -> Result<Vec<ClientFile>, Failure> {
        let absolute = |path: &PathBuf| std::path::absolute(path).map_err(|error| unwritable(path, &error));
        let mut files = Vec::new();
        if let Some(path) = &self.java_config {
            files.push(ClientFile(absolute(path)?, access.java_file(login)));
        }
        if let Some(path) = &self.librdkafka_config {
            let path = absolute(path)?;
            if files.iter().any(|file| file.0 == path) {
                return Err(Failure::usage("--java-config and --librdkafka-config need different files"));
            }
            let authority = path.with_added_extension("ca.pem");
            files.push(ClientFile(path, access.librdkafka_file(login, &authority)?));
            files.extend(access.authority.clone().map(|certificates| ClientFile(authority, certificates)));
        }
        for ClientFile(path, _) in &files {
            if path.symlink_metadata().is_ok_and(|meta| !meta.is_file()) {
                return Err(Failure::usage(format!("{} is not a regular file", path.display())));
            }
            tempfile::tempfile_in(path.with_file_name("")).map_err(|error| unwritable(path, &error))?;
        }
        Ok(files)
    }
}

impl ClientFile {
    pub(crate) fn write(&self) -> Result<(), Failure> {
        write_private(&self.0, self.1.as_bytes()).map_err(|error| {
            unwritable(&self.0, &error).hint("the password is set; repeat the command as `kq user passwd`")
        })
    }
}

fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::new("FILE", format!("cannot write {}", path.display())).because(error)
}
