//! A bucket in S3, GCS or Azure.

use super::cache::Cache;
use super::check::{self, CheckError};
use super::client::Client;
use bytes::Bytes;
use futures::StreamExt;
use kq_config::StoreSettings;
use kq_remote::{ObjectStore, ObjectVersion, PutMode, StoreError, StoreErrorKind, StoreFuture, StoreResult, Upload};
use object_store::path::Path;
use object_store::{Error, GetOptions, MultipartUpload, ObjectStoreExt, PutPayload, UpdateVersion};
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

/// The parts of one object that are being sent. An upload holds one more in memory.
const PARTS_IN_FLIGHT_MAX: usize = 2;

#[derive(Clone)]
pub(super) struct CloudStore {
    client: Arc<Client>,
    cache: Arc<Cache>,
    part_bytes: usize,
    /// Set once the store has passed the check. `None` in the copy that the check itself uses.
    checked: Option<Arc<OnceCell<()>>>,
}

impl CloudStore {
    pub(crate) fn new(client: Client, settings: &StoreSettings) -> CloudStore {
        let client = Arc::new(client);
        let cache = Arc::new(Cache::new(Arc::clone(&client), settings));
        CloudStore { client, cache, part_bytes: settings.part_bytes as usize, checked: Some(Arc::default()) }
    }

    /// Runs the check unless it has passed. The store may have been down at the start, so every put calls this.
    pub(crate) async fn check_once(&self) -> Result<(), CheckError> {
        let Some(checked) = &self.checked else { return Ok(()) };
        let unchecked = CloudStore { checked: None, ..self.clone() };
        checked.get_or_try_init(|| check::run(&unchecked)).await.copied()
    }
}

impl ObjectStore for CloudStore {
    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, (Vec<u8>, ObjectVersion)> {
        Box::pin(async move {
            let failed = |error: Error| self.client.error("read", key, &error);
            let object = self.client.store.get(&self.client.path(key)?).await.map_err(failed)?;
            let version = ObjectVersion { e_tag: object.meta.e_tag.clone(), version: object.meta.version.clone() };
            Ok((Vec::from(object.bytes().await.map_err(failed)?), version))
        })
    }

    fn size<'a>(&'a self, key: &'a str) -> StoreFuture<'a, u64> {
        Box::pin(async move {
            let path = self.client.path(key)?;
            // The response to HEAD has no error code, which distinguishes a missing object from a missing bucket.
            let first_byte = GetOptions { range: Some((0..1_u64).into()), ..GetOptions::default() };
            let found = match self.client.store.get_opts(&path, first_byte).await {
                // An empty object has no such range.
                Err(Error::Generic { .. }) => self.client.store.get(&path).await,
                other => other,
            };
            found.map(|object| object.meta.size).map_err(|error| self.client.error("read", key, &error))
        })
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>, mode: PutMode) -> StoreFuture<'a, ObjectVersion> {
        Box::pin(async move {
            let refused =
                |error: CheckError| StoreError::new(StoreErrorKind::Unavailable, error.describe(&self.client.url));
            self.check_once().await.map_err(refused)?;
            let mode = match mode {
                PutMode::Overwrite => object_store::PutMode::Overwrite,
                PutMode::Create => object_store::PutMode::Create,
                PutMode::Update(ObjectVersion { e_tag, version }) => {
                    object_store::PutMode::Update(UpdateVersion { e_tag, version })
                }
            };
            let written = self.client.store.put_opts(&self.client.path(key)?, bytes.into(), mode.into()).await;
            let written = written.map_err(|error| self.client.error("write", key, &error))?;
            Ok(ObjectVersion { e_tag: written.e_tag, version: written.version })
        })
    }

    fn upload<'a>(&'a self, key: &'a str) -> Box<dyn Upload + 'a> {
        let client = &*self.client;
        let part_bytes = self.part_bytes;
        Box::new(CloudUpload { client, key, part_bytes, part: Vec::new(), multipart: None, in_flight: JoinSet::new() })
    }

    fn read<'a>(
        &'a self,
        key: &'a str,
        object_bytes: u64,
        range: Range<u64>,
        is_sequential: bool,
    ) -> StoreFuture<'a, Vec<u8>> {
        Box::pin(self.cache.read(key, object_bytes, range, is_sequential))
    }

    fn prefetch(&self, key: &str, object_bytes: u64, range: Range<u64>) {
        self.cache.read_ahead(key, object_bytes, range);
    }

    fn evict(&self, key: &str) {
        self.cache.evict(key);
    }

    fn list<'a>(&'a self, prefix: &'a str) -> StoreFuture<'a, Vec<String>> {
        Box::pin(async move {
            let mut objects = self.client.store.list(Some(&self.client.path(prefix)?));
            let mut keys = Vec::new();
            while let Some(object) = objects.next().await {
                let object = object.map_err(|error| self.client.error("list", prefix, &error))?;
                keys.extend(self.client.key(&object.location));
            }
            Ok(keys)
        })
    }

    fn list_directories<'a>(&'a self, prefix: &'a str) -> StoreFuture<'a, Vec<String>> {
        Box::pin(async move {
            let listed = self.client.store.list_with_delimiter(Some(&self.client.path(prefix)?)).await;
            let listed = listed.map_err(|error| self.client.error("list", prefix, &error))?;
            Ok(listed.common_prefixes.iter().filter_map(Path::filename).map(str::to_owned).collect())
        })
    }

    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            let paths = keys.iter().map(|key| self.client.path(key)).collect::<StoreResult<Vec<Path>>>()?;
            let mut results = self.client.store.delete_stream(futures::stream::iter(paths).map(Ok).boxed());
            while let Some(result) = results.next().await {
                match result {
                    Ok(_) | Err(Error::NotFound { .. }) => {}
                    Err(error) => return Err(self.client.error("delete", &keys[0], &error)),
                }
            }
            Ok(())
        })
    }
}

/// An object of at most one part takes one request. A larger one is a multipart upload.
struct CloudUpload<'a> {
    client: &'a Client,
    key: &'a str,
    part_bytes: usize,
    /// The bytes of the next part.
    part: Vec<Bytes>,
    multipart: Option<Box<dyn MultipartUpload>>,
    in_flight: JoinSet<object_store::Result<()>>,
}

impl CloudUpload<'_> {
    fn failed(&self, error: &Error) -> StoreError {
        StoreError::new(StoreErrorKind::Unavailable, self.client.error("upload", self.key, error).message)
    }

    fn take_part(&mut self) -> PutPayload {
        self.part.drain(..).collect()
    }

    async fn send_part(&mut self) -> StoreResult<()> {
        self.wait_for_parts(PARTS_IN_FLIGHT_MAX - 1).await?;
        let mut multipart = match self.multipart.take() {
            Some(multipart) => multipart,
            None => {
                let path = self.client.path(self.key)?;
                let attributes = self.client.segment_attributes.clone();
                self.client.store.put_multipart_opts(&path, attributes.into()).await.map_err(|e| self.failed(&e))?
            }
        };
        let part = self.take_part();
        self.in_flight.spawn(multipart.put_part(part));
        self.multipart = Some(multipart);
        Ok(())
    }

    async fn wait_for_parts(&mut self, remaining: usize) -> StoreResult<()> {
        while self.in_flight.len() > remaining
            && let Some(sent) = self.in_flight.join_next().await
        {
            sent.unwrap_or_else(|error| Err(error.into())).map_err(|error| self.failed(&error))?;
        }
        Ok(())
    }

    async fn complete(&mut self) -> StoreResult<()> {
        if self.multipart.is_some() {
            self.send_part().await?;
            self.wait_for_parts(0).await?;
        }
        let part = self.take_part();
        let written = match &mut self.multipart {
            Some(multipart) => multipart.complete().await,
            None => {
                let path = self.client.path(self.key)?;
                let attributes = self.client.segment_attributes.clone();
                self.client.store.put_opts(&path, part, attributes.into()).await
            }
        };
        written.map(drop).map_err(|error| self.failed(&error))
    }
}

impl Upload for CloudUpload<'_> {
    fn write(&mut self, bytes: Vec<u8>) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            let mut bytes = Bytes::from(bytes);
            // Some stores require all parts but the last to have the same size.
            while !bytes.is_empty() {
                match self.part_bytes - self.part.iter().map(Bytes::len).sum::<usize>() {
                    0 => self.send_part().await?,
                    room => self.part.push(bytes.split_to(room.min(bytes.len()))),
                }
            }
            Ok(())
        })
    }

    fn finish(&mut self) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            let completed = self.complete().await;
            if completed.is_err() {
                // The bucket's lifecycle rule removes the parts if this fails too.
                let _ = self.abort().await;
            }
            completed
        })
    }

    fn abort(&mut self) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            self.in_flight.shutdown().await;
            let Some(mut multipart) = self.multipart.take() else { return Ok(()) };
            let aborted = multipart.abort().await;
            aborted.map_err(|error| self.failed(&error))
        })
    }
}
