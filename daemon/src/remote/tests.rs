//! Tests of the stores. The cloud store runs on the library's in-memory bucket and on local HTTP servers. The client
//! tests run it on a real S3 server.

use super::check::{self, CheckError};
use super::client::Client;
use super::cloud::CloudStore;
use super::credentials::{CredentialsFile, RELOAD_INTERVAL, select_provider, with_azure_variable};
use super::directory::DirectoryStore;
use super::{Backend, check_settings, check_store};
use kq_base::monitoring::metrics::Sink;
use kq_config::{BrokerSettings, StoreSettings, parse_properties};
use kq_remote::{ObjectStore, PutMode, StoreErrorKind, StoreResult};
use object_store::ObjectStoreExt;
use object_store::aws::AmazonS3ConfigKey as Key;
use object_store::memory::InMemory;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Barrier};
use std::time::{Duration, Instant};

const S3: &str = "remote.log.storage.url=s3://bucket/prefix\nremote.log.storage.access.key.id=key-id\n\
                  remote.log.storage.secret.access.key=very-secret\n";
const CHUNK: u64 = 100;
const OBJECT_BYTES: u64 = 1050;

fn broker(properties: &str) -> BrokerSettings {
    BrokerSettings::load(&parse_properties(properties).unwrap()).unwrap().0
}

fn settings(properties: &str) -> StoreSettings {
    broker(properties).remote.unwrap().store
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    kq_connect::tasks::runtime().unwrap().block_on(future)
}

fn kind<T>(result: StoreResult<T>) -> Option<StoreErrorKind> {
    result.err().map(|error| error.kind)
}

fn directory(root: &Path) -> DirectoryStore {
    DirectoryStore::new(&settings(&format!("remote.log.storage.url=file://{}", root.display())))
}

/// A cloud store with small parts and chunks, and the bucket behind it.
fn cloud(cache_dir: &Path, slots: u64, read_ahead_chunks: u64) -> (CloudStore, Arc<InMemory>) {
    let mut settings = settings(&format!("{S3}remote.log.storage.endpoint=http://127.0.0.1:1"));
    settings.cache_dir = cache_dir.display().to_string();
    settings.part_bytes = 256;
    settings.chunk_bytes = CHUNK;
    settings.cache_bytes = slots * CHUNK;
    settings.read_ahead_bytes = read_ahead_chunks * CHUNK;
    let bucket = Arc::new(InMemory::new());
    (CloudStore::new(Client::over(Box::new(Arc::clone(&bucket)), &settings), &settings), bucket)
}

fn content(bytes: u64) -> Vec<u8> {
    (0..bytes).map(|at| (at % 251) as u8).collect()
}

fn upload(store: &dyn ObjectStore, key: &str, bytes: &[u8]) {
    let mut upload = store.upload(key);
    bytes.chunks(90).for_each(|piece| block_on(upload.write(piece.to_vec())).unwrap());
    block_on(upload.finish()).unwrap();
}

/// Whether the store returns the right bytes of the object `a`.
fn reads(store: &CloudStore, start: u64, end: u64, is_sequential: bool) -> bool {
    let read = block_on(store.read("a", OBJECT_BYTES, start..end, is_sequential));
    read.inspect(|bytes| assert_eq!(*bytes, content(end)[start as usize..])).is_ok()
}

fn remove(bucket: &InMemory) {
    block_on(bucket.delete(&"prefix/a".into())).unwrap();
}

/// Answers each request with what `respond` returns for its head: a status and a body. Returns the endpoint.
fn serve(respond: impl Fn(&str) -> (&'static str, String) + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let mut head = String::new();
            while reader.read_line(&mut head).unwrap() > 2 {}
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
            let mut request_body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
            reader.read_exact(&mut request_body).unwrap();
            let (status, body) = respond(&head);
            let headers = format!("etag: \"1\"\r\nconnection: close\r\ncontent-length: {}", body.len());
            let _ = write!(&stream, "HTTP/1.1 {status}\r\n{headers}\r\n\r\n{body}");
        }
    });
    endpoint
}

fn not_found(code: &str) -> (&'static str, String) {
    ("404 Not Found", format!("<Error><Code>{code}</Code></Error>"))
}

#[test]
fn both_stores_upload_list_and_delete() {
    let dir = tempfile::tempdir().unwrap();
    let in_directory = directory(&dir.path().join("new/store"));
    let in_cloud = cloud(dir.path(), 4, 0).0;
    let stores: [&dyn ObjectStore; 2] = [&in_directory, &in_cloud];
    for store in stores {
        // Around the size of a part.
        let keys = [0, 255, 256, 257, 512, 1050].map(|bytes| {
            let key = format!("t/{}/{bytes}", bytes % 2);
            upload(store, &key, &content(bytes));
            assert_eq!(block_on(store.get(&key)).unwrap().0, content(bytes));
            assert_eq!(block_on(store.size(&key)), Ok(bytes));
            key
        });
        let mut aborted = store.upload("t/2/aborted");
        block_on(aborted.write(content(600))).unwrap();
        block_on(aborted.abort()).unwrap();
        let sorted = |mut names: Vec<String>| {
            names.sort();
            names
        };
        assert_eq!(sorted(block_on(store.list("t/")).unwrap()), sorted(keys.to_vec()));
        assert_eq!(sorted(block_on(store.list_directories("t/")).unwrap()), ["0", "1"]);
        assert_eq!(block_on(store.read("t/0/1050", 1050, 990..1050, true)).unwrap(), content(1050)[990..]);
        assert_eq!(kind(block_on(store.read("t/1/255", 300, 250..300, false))), Some(StoreErrorKind::Damaged));
        for _ in 0..2 {
            block_on(store.delete(&keys)).unwrap();
        }
        assert_eq!(block_on(store.list_directories("t/")), Ok(Vec::new()));
    }
}

#[test]
fn a_directory_passes_the_check_and_keeps_only_its_lock() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join(".kq")).unwrap();
    std::fs::write(dir.path().join(".kq/upload-crashed"), "part").unwrap();
    assert_eq!(check_store(&broker(&format!("remote.log.storage.url=file://{}", dir.path().display()))), Ok(()));
    let names =
        |path: &Path| std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name()).collect::<Vec<_>>();
    assert_eq!(names(dir.path()), [".kq"]);
    assert_eq!(names(&dir.path().join(".kq")), ["lock"]);
}

#[test]
fn a_starting_broker_keeps_the_uploads_of_others() {
    let dir = tempfile::tempdir().unwrap();
    let store = directory(dir.path());
    let mut upload = store.upload("a");
    block_on(upload.write(content(10))).unwrap();
    assert_eq!(block_on(check::run(&directory(dir.path()))), Ok(()));
    block_on(upload.finish()).unwrap();
    assert_eq!(block_on(store.get("a")).unwrap().0, content(10));
}

#[test]
fn one_of_several_writers_to_a_directory_wins() {
    let dir = tempfile::tempdir().unwrap();
    let stores = [0, 1, 2, 3].map(|_| directory(dir.path()));
    stores.iter().for_each(|store| assert_eq!(kind(block_on(store.get("t/m"))), Some(StoreErrorKind::NotFound)));
    let mut mode = PutMode::Create;
    let barrier = Barrier::new(stores.len());
    for round in 0..10 {
        let write = |writer: usize| {
            barrier.wait();
            block_on(stores[writer].put("t/m", vec![round, writer as u8], mode.clone()))
        };
        let results = std::thread::scope(|scope| {
            [0, 1, 2, 3].map(|writer| scope.spawn(move || write(writer))).map(|thread| thread.join().unwrap())
        });
        let (bytes, version) = block_on(stores[0].get("t/m")).unwrap();
        for (writer, result) in results.into_iter().enumerate() {
            let expected =
                if bytes == [round, writer as u8] { Ok(version.clone()) } else { Err(StoreErrorKind::Conflict) };
            assert_eq!(result.map_err(|error| error.kind), expected);
        }
        assert_eq!(bytes[0], round);
        mode = PutMode::Update(version);
    }
}

#[test]
fn a_lost_directory_is_an_outage() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("store");
    let away = dir.path().join("away");
    let store = directory(&root);
    upload(&store, "t/a", b"1");
    std::fs::rename(&root, &away).unwrap();
    std::fs::create_dir(&root).unwrap();
    let kinds = [
        kind(block_on(store.get("t/a"))),
        kind(block_on(store.list("t/"))),
        kind(block_on(store.put("t/a", Vec::new(), PutMode::Create))),
    ];
    assert_eq!(kinds, [Some(StoreErrorKind::Unavailable); 3]);
    // This fails unless the mount point is still empty.
    std::fs::rename(&away, &root).unwrap();
    assert_eq!(block_on(store.get("t/a")).unwrap().0, b"1");
    assert_eq!(kind(block_on(store.get("../store/t/a"))), Some(StoreErrorKind::Unavailable));
}

#[test]
fn the_cache_keeps_the_chunks_that_were_used_last() {
    let dir = tempfile::tempdir().unwrap();
    let (store, bucket) = cloud(dir.path(), 3, 0);
    upload(&store, "a", &content(OBJECT_BYTES));
    // The first read is larger than the cache.
    assert!(reads(&store, 0, OBJECT_BYTES, true));
    let deadline = Instant::now() + Duration::from_secs(30);
    let cached = || (0..11).filter(|index| reads(&store, index * CHUNK, index * CHUNK + 50, false)).collect::<Vec<_>>();
    // A chunk keeps its slot until its download task has ended.
    loop {
        assert!(reads(&store, 450, 650, true) && reads(&store, 1000, OBJECT_BYTES, true));
        assert!(reads(&store, 800, 900, false));
        remove(&bucket);
        if cached() == [5, 6, 10] {
            break;
        }
        assert!(Instant::now() < deadline, "{:?}", cached());
        upload(&store, "a", &content(OBJECT_BYTES));
    }
    store.evict("a");
    assert_eq!(cached(), Vec::<u64>::new());
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn a_sequential_read_loads_the_next_chunks_and_a_failure_is_not_cached() {
    let dir = tempfile::tempdir().unwrap();
    let (store, bucket) = cloud(dir.path(), 20, 2);
    assert!(!reads(&store, 1000, OBJECT_BYTES, true));
    upload(&store, "a", &content(OBJECT_BYTES));
    assert!(reads(&store, 1000, OBJECT_BYTES, true) && reads(&store, 0, CHUNK, true));
    // This read adds no chunk, but waits for those that are being loaded.
    assert!(reads(&store, CHUNK, 3 * CHUNK, false));
    remove(&bucket);
    assert!(reads(&store, 0, 3 * CHUNK, false) && reads(&store, 1000, OBJECT_BYTES, false));
    assert!(!reads(&store, 3 * CHUNK, 4 * CHUNK, false));
}

#[test]
fn reads_continue_without_the_cache() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for slots in [0, 8] {
        let (store, _) = cloud(&file.path().join("cache"), slots, 2);
        upload(&store, "a", &content(OBJECT_BYTES));
        assert!(reads(&store, 10, 250, true) && reads(&store, 250, 700, true));
    }
}

#[test]
fn only_a_missing_object_is_not_found() {
    let get = |code: &'static str| {
        let endpoint = serve(move |_| not_found(code));
        let store = Backend::open(&settings(&format!("{S3}remote.log.storage.endpoint={endpoint}"))).unwrap().store();
        block_on(store.get("a")).unwrap_err()
    };
    assert_eq!((get("NoSuchKey").kind, get("").kind), (StoreErrorKind::NotFound, StoreErrorKind::Unavailable));
    let error = get("NoSuchBucket");
    let message = "cannot read s3://bucket/prefix/a: 404 Not Found, NoSuchBucket (hint: check the bucket's name and the \
                   endpoint)";
    assert_eq!((error.kind, error.message.as_str()), (StoreErrorKind::Unavailable, message));
}

#[test]
fn errors_do_not_quote_credentials() {
    let key = r#"{"private_key":"","private_key_id":"","client_email":"","disable_oauth":true}"#;
    let stores = [
        format!("{S3}remote.log.storage.option.aws_session_token=short"),
        format!("remote.log.storage.url=gs://bucket/prefix\nremote.log.storage.option.service_account_key={key}"),
        "remote.log.storage.url=az://bucket/prefix\nremote.log.storage.access.key.id=account\n\
         remote.log.storage.option.azure_storage_sas_key=sig=short"
            .to_owned(),
    ];
    for properties in stores {
        let endpoint = serve(|head| match head.starts_with("GET /bucket/prefix") {
            true => ("403 Forbidden", format!("<Error><Code>AccessDenied</Code><Request>{head}</Request></Error>")),
            false => not_found("WrongPath"),
        });
        let settings = settings(&format!("{properties}\nremote.log.storage.endpoint={endpoint}"));
        let error = block_on(Backend::open(&settings).unwrap().store().get("a")).unwrap_err();
        let cause = "403 Forbidden, AccessDenied (hint: check the credentials and their permissions)";
        assert_eq!(error.message, format!("cannot read {}/a: {cause}", settings.url()));
    }
}

#[test]
fn a_store_that_was_down_at_the_start_is_checked_before_the_first_write() {
    let is_up = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&is_up);
    let endpoint = serve(move |head| match seen.load(Ordering::SeqCst) {
        false => not_found("NoSuchBucket"),
        true if head.starts_with("GET") => not_found("NoSuchKey"),
        true => ("200 OK", String::new()),
    });
    let backend = Backend::open(&settings(&format!("{S3}remote.log.storage.endpoint={endpoint}"))).unwrap();
    assert!(matches!(backend.check(Duration::from_secs(60)), Err(CheckError::Unavailable(_))));
    is_up.store(true, Ordering::SeqCst);
    let error = block_on(backend.store().put("a", Vec::new(), PutMode::Create)).unwrap_err();
    assert!(error.message.contains("cannot fence a deposed leader: two writers both created"), "{error}");
}

#[test]
fn a_store_that_ignores_if_match_cannot_fence() {
    let exists = AtomicBool::new(false);
    let endpoint = serve(move |head| match head.contains("if-none-match") && exists.swap(true, Ordering::SeqCst) {
        true => ("412 Precondition Failed", String::new()),
        false if head.starts_with("GET") => not_found("NoSuchKey"),
        false => ("200 OK", String::new()),
    });
    let error = check_store(&broker(&format!("{S3}remote.log.storage.endpoint={endpoint}"))).unwrap_err();
    assert!(error.contains("cannot fence a deposed leader: it accepted a write with an outdated ETag"), "{error}");
}

#[test]
fn wrong_options_are_refused_without_a_request() {
    for (line, why) in [
        ("option.colour=red", "remote.log.storage.option.colour is not an option of this type of store"),
        ("region=eu west", "remote.log.storage.region must consist of letters, digits and hyphens"),
        ("path.style=false", "bucket.127.0.0.1 is not a hostname (hint: set remote.log.storage.path.style=true)"),
        ("endpoint=http://127.0.0.1:port", "remote.log.storage.endpoint is not a URL: invalid port number"),
    ] {
        let properties = format!("{S3}remote.log.storage.endpoint=http://127.0.0.1:1\nremote.log.storage.{line}");
        let expected = format!("cannot use the remote store s3://bucket/prefix: {why}");
        assert_eq!(check_settings(&broker(&properties)), Err(expected));
    }
}

#[test]
fn other_readers_do_not_evict_unread_chunks() {
    let dir = tempfile::tempdir().unwrap();
    let (store, bucket) = cloud(dir.path(), 6, 2);
    for key in ["a", "b", "c", "d", "e", "f"] {
        upload(&store, key, &content(OBJECT_BYTES));
        assert_eq!(block_on(store.read(key, OBJECT_BYTES, 0..150, true)).unwrap(), content(150));
    }
    // This waits for the read-ahead.
    assert!(reads(&store, 0, 3 * CHUNK, false));
    remove(&bucket);
    assert!(reads(&store, 0, 3 * CHUNK, false));
}

fn open(properties: &str, endpoint: &str) -> kq_remote::Store {
    Backend::open(&settings(&format!("{properties}\nremote.log.storage.endpoint={endpoint}"))).unwrap().store()
}

#[test]
fn a_throttled_write_is_repeated_after_a_second() {
    let first = std::sync::OnceLock::new();
    let endpoint = serve(move |_| match first.get_or_init(Instant::now).elapsed() < Duration::from_secs(1) {
        true => ("429 Too Many Requests", String::new()),
        false => ("200 OK", String::new()),
    });
    upload(&*open(S3, &endpoint), "a", b"1");
}

#[test]
fn a_large_upload_outlasts_the_timeout_and_a_silent_read_does_not() {
    let endpoint = serve(|_| {
        std::thread::sleep(Duration::from_secs(1));
        ("200 OK", String::new())
    });
    let store = open(&format!("{S3}remote.log.storage.request.timeout.ms=500"), &endpoint);
    let mut upload = store.upload("a");
    block_on(upload.write(vec![0; 8 << 20])).unwrap();
    block_on(upload.finish()).unwrap();
    let error = block_on(store.get("a")).unwrap_err();
    assert!(error.message.contains("timed out"), "{error}");
}

#[test]
fn uploads_carry_a_checksum_unless_it_is_turned_off() {
    let azure = "remote.log.storage.url=az://bucket\nremote.log.storage.access.key.id=account\n\
                 remote.log.storage.secret.access.key=a2V5\n";
    for (properties, header) in [(S3, "x-amz-checksum-sha256: ungWv48B"), (azure, "content-md5: kAFQmDzS")] {
        for (option, is_sent) in [("", true), ("remote.log.storage.option.checksum=false", false)] {
            let endpoint = serve(move |head| {
                let is_right = head.contains(header) == is_sent && head.matches("authorization:").count() == 1;
                (if is_right { "200 OK" } else { "400 Bad Request" }, String::new())
            });
            upload(&*open(&format!("{properties}{option}"), &endpoint), "a", b"abc");
        }
    }
}

/// Answers every request with an empty success. Returns the endpoint and the heads of the requests.
fn record() -> (String, std::sync::mpsc::Receiver<String>) {
    let (sender, heads) = std::sync::mpsc::channel();
    let endpoint = serve(move |head| {
        let _ = sender.send(head.to_owned());
        ("200 OK", String::new())
    });
    (endpoint, heads)
}

#[test]
fn a_credentials_file_is_reloaded_and_a_broken_one_keeps_the_keys() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let (endpoint, heads) = record();
    let path = file.path().to_str().unwrap();
    let keys = |id: &str| format!("\u{feff}rsm.config.storage.aws.access.key.id={id}\r\naws.secret.access.key=s\r\n");
    std::fs::write(path, keys("old")).unwrap();
    // Even a regression must not reach the machine's metadata service.
    let properties = format!(
        "remote.log.storage.url=s3://bucket\nrsm.config.storage.aws.credentials.file={path}\n\
         remote.log.storage.option.metadata_endpoint={endpoint}"
    );
    let store = open(&properties, &endpoint);
    for (text, expected) in [(String::new(), "Credential=old/"), (keys("new"), "Credential=new/")] {
        std::fs::write(path, text).unwrap();
        std::thread::sleep(RELOAD_INTERVAL);
        upload(&*store, "a", b"1");
        assert!(heads.recv().unwrap().contains(expected), "{expected}");
    }
    for (text, why) in [("#".repeat(70_000), "64 KiB"), (keys(""), "no aws.access.key.id"), (keys("a\\nb"), "ASCII")] {
        std::fs::write(path, text).unwrap();
        assert!(CredentialsFile::open(path).unwrap_err().contains(why), "{why}");
    }
}

#[test]
fn a_credentials_provider_selects_its_identity_or_is_refused() {
    let all = [Key::Region, Key::AccessKeyId, Key::SecretAccessKey, Key::WebIdentityTokenFile, Key::RoleArn];
    let select = |name: &str| {
        let mut variables = all.map(|key| (key, String::new())).to_vec();
        let class = format!("software.amazon.awssdk.auth.credentials.{name}CredentialsProvider");
        select_provider(&class, &mut variables).map(|()| variables.iter().map(|(key, _)| *key).collect::<Vec<_>>())
    };
    assert_eq!(select("Default").unwrap(), all);
    assert_eq!(select("InstanceProfile").unwrap(), [Key::Region]);
    assert_eq!(select("WebIdentityTokenFile").unwrap(), [Key::Region, Key::WebIdentityTokenFile, Key::RoleArn]);
    assert!(select("Container").unwrap_err().contains("needs AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"));
    assert!(select("Profile").unwrap_err().contains("cannot load"));
}

#[test]
fn azures_variable_applies_unless_the_settings_name_an_account() {
    let bare = settings("remote.log.storage.url=az://bucket");
    let (endpoint, heads) = record();
    let named =
        with_azure_variable(&bare, &format!("AccountName=acme;AccountKey=a2V5;BlobEndpoint={endpoint}")).unwrap();
    assert_eq!((named.endpoint.as_ref(), named.secret_access_key.as_deref()), (Some(&endpoint), Some("a2V5")));
    upload(&*Backend::open(&named).unwrap().store(), "a", b"1");
    assert!(heads.recv().unwrap().contains("SharedKey acme:"));
    let signature = "BlobEndpoint=https://other.blob.invalid/;SharedAccessSignature=sig=1";
    assert_eq!(with_azure_variable(&named, signature).unwrap(), named);
    assert_eq!(with_azure_variable(&bare, signature).unwrap().access_key_id.as_deref(), Some("other"));
    for wrong in ["hunter2", "BlobEndpoint=https://a.invalid/?sig=hunter2"] {
        assert!(!with_azure_variable(&bare, wrong).unwrap_err().contains("hunter2"));
    }
}

#[test]
fn segments_get_the_storage_class() {
    let (endpoint, heads) = record();
    let store = open(&format!("{S3}rsm.config.storage.s3.storage.class=STANDARD_IA"), &endpoint);
    upload(&*store, "a", b"1");
    // The server returns no upload ID, so the multipart upload ends after its first request.
    block_on(store.upload("b").write(vec![0; 9 << 20])).unwrap_err();
    for method in ["PUT", "POST"] {
        let head = heads.recv().unwrap();
        assert!(head.starts_with(method) && head.contains("x-amz-storage-class: STANDARD_IA"), "{head}");
    }
}

/// The counters belong to the process, so no other test may send a request for a key that ends in `segment`.
#[test]
fn the_request_metric_counts_http_requests_and_their_retries() {
    let has_failed = AtomicBool::new(false);
    let endpoint = serve(move |_| match has_failed.swap(true, Ordering::SeqCst) {
        false => ("503 Service Unavailable", String::new()),
        true => ("200 OK", String::new()),
    });
    let store = open(S3, &endpoint);
    upload(&*store, "0.segment", b"1");
    let _ = block_on(store.get("0.segment"));
    let metric = kq_base::monitoring::metrics::ALL
        .iter()
        .copied()
        .find(|metric| metric.name == "kqd_remote_requests_total")
        .unwrap();
    for (operation, requests) in [("copy", "2"), ("fetch", "1")] {
        let mut page = crate::metrics::page::Page::default();
        super::WithSentRequests(&mut page).sample(metric, &[("operation", operation)], 99.0);
        let text = page.encode();
        let value = text.lines().find_map(|line| line.split_once("\"} ")).unwrap().1;
        assert_eq!(value.trim_end_matches(".0"), requests, "{text}");
    }
}
