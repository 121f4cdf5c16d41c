//! The directory against the store in memory, and the three protocols against a scripted server.

use std::collections::VecDeque;
use std::io::{ErrorKind, Write};
use std::net::SocketAddr;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs, thread};

use bytes::Bytes;
use corelog_config::remote::{Bucket, Cloud};
use corelog_core::id::TopicId;
use corelog_core::remote::catalog::Problem;
use corelog_core::remote::keys;
use corelog_core::remote::memory::MemoryStore;
use corelog_core::remote::store::{
    Operation, Outage, PutMode, Response, StoreError, StoreResult, Version,
};
use futures_util::FutureExt;
use futures_util::future::join_all;
use rustix::fs::{CWD, Mode, mkfifoat};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::bucket::BucketStore;
use crate::clients::Clients;
use crate::directory::DirectoryStore;
use crate::environment::Environment;
use crate::failure::{Rejection, of_bucket, of_file};
use crate::gate::{Gate, GatedStore};
use crate::limits::{Queues, Timeout};
use crate::store::{Backend, Store, own_directory};

const LONG: Timeout = Timeout(Duration::from_secs(60));
const SECRET: &str = "aHVudGVyMg==";

struct Root(PathBuf);

impl Root {
    fn new(test: &str) -> Root {
        let path = env::temp_dir().join(format!("corelog-{test}-{}", std::process::id()));
        fs::create_dir(&path).unwrap();
        Root(path)
    }

    fn store(&self, reserve: u64) -> Store {
        let directory = Arc::new(DirectoryStore::new(self.0.clone(), reserve, LONG));
        Store::new("", Backend::Directory(directory), LONG, Handle::current())
    }
}

impl Drop for Root {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn get(key: &str, range: Option<Range<u64>>) -> Operation {
    Operation::get(key.into(), range)
}

/// `|` separates the parts.
fn put(key: &str, text: &str, mode: PutMode) -> Operation {
    let parts = text.split('|').map(|part| Bytes::from(part.to_owned())).collect();
    Operation::Put { key: key.into(), parts, mode }
}

fn list(folder: &str, after: Option<&str>, limit: usize) -> Operation {
    Operation::List { folder: folder.into(), after: after.map(Into::into), limit }
}

/// Without versions and texts.
fn shown(result: StoreResult) -> String {
    match result {
        Ok(Response::Object(bytes, _)) => String::from_utf8_lossy(&bytes).into(),
        Ok(Response::Written(_)) => "Written".into(),
        Ok(other) => format!("{other:?}"),
        Err(StoreError::Unavailable(outage, _)) => format!("{outage:?}"),
        Err(StoreError::TooLong(excess, _)) => format!("{} > {}", excess.bytes, excess.most),
        Err(other) => format!("{other:?}"),
    }
}

#[tokio::test]
async fn a_directory_answers_like_the_store_in_memory() {
    let root = Root::new("alike");
    let (store, mut memory) = (root.store(0), MemoryStore::default());
    fs::create_dir_all(root.0.join("empty/0")).unwrap();
    for operation in [
        get("t/1/a", None),
        put("t/1/a", "ab||cd", PutMode::Immutable),
        put("t/1/a", "abcd", PutMode::Immutable),
        put("t/10/a", "", PutMode::Create),
        put("t/10/a", "x", PutMode::Create),
        put("t/10/a", "x", PutMode::Update(Version::default())),
        put("t/1-a", "x", PutMode::Create),
        put("tt/a", "x", PutMode::Create),
        get("t/10/a", None),
        Operation::get_whole("t/1/a".into(), 4),
        Operation::get_whole("t/1/a".into(), 3),
        get("t/1/a", Some(1..4)),
        get("t/1/a", Some(1..5)),
        list("t", None, 9),
        list("t", Some("t/1-a"), 1),
        list("t", Some("t/1/"), 9),
        list("t", Some("t/1/a"), 9),
        list("none", None, 9),
        Operation::Find(vec!["t/1/0".into(), "t/1/a".into(), "t/1/b".into()]),
        Operation::Find(vec!["none/a".into()]),
        Operation::Folders(String::new()),
        Operation::Delete(vec!["t/1/a".into(), "none/a".into()]),
        Operation::Folders("t".into()),
    ] {
        let (found, expected) =
            (store.perform(operation.clone()).await, memory.perform(&operation));
        assert_eq!(shown(found), shown(expected), "{operation:?}");
    }
    assert!(!root.0.join("t/1").exists());
}

#[tokio::test]
async fn interleaved_pages_of_a_changing_directory_are_those_of_the_store_in_memory() {
    let root = Root::new("pages");
    let (store, mut memory) = (root.store(0), MemoryStore::default());
    let mut perform = async |operation: Operation| {
        let (found, expected) =
            (store.perform(operation.clone()).await, memory.perform(&operation));
        assert_eq!(shown(found.clone()), shown(expected), "{operation:?}");
        found
    };
    for limit in 2..8 {
        let names = || {
            ["t/0/", "t/0/3/", "t/1/", "t/"]
                .into_iter()
                .flat_map(|at| "012456789".chars().map(move |name| format!("{at}{name}x")))
        };
        for key in names() {
            perform(put(&key, "x", PutMode::Immutable)).await.unwrap();
        }
        let mut listings = VecDeque::from(["t", "t/0", "t/1", "t/1"].map(|folder| (folder, None)));
        let mut doomed = names().step_by(5);
        while let Some((folder, after)) = listings.pop_front() {
            let listed = perform(Operation::List { folder: folder.into(), after, limit }).await;
            let Ok(Response::Objects(page)) = listed else { panic!("{listed:?}") };
            listings.extend(page.get(limit - 1).map(|(last, _)| (folder, Some(last.clone()))));
            perform(Operation::Delete(Vec::from_iter(doomed.next()))).await.unwrap();
        }
    }
}

#[tokio::test]
async fn only_the_next_page_continues_a_listing_without_reading_the_folder() {
    let root = Root::new("resumed");
    let store = root.store(0);
    let names = async |after| match store.perform(list("t", after, 2)).await {
        Ok(Response::Objects(page)) => Vec::from_iter(page.into_iter().map(|(key, _)| key)),
        other => panic!("{other:?}"),
    };
    for key in ["t/1", "t/2", "t/4", "t/5"] {
        store.perform(put(key, "x", PutMode::Immutable)).await.unwrap();
    }
    assert_eq!(names(None).await, ["t/1", "t/2"]);
    for key in ["t/3", "t/6"] {
        fs::write(root.0.join(key), "x").unwrap();
    }
    assert_eq!(names(Some("t/2")).await, ["t/4", "t/5"]);
    assert_eq!(names(Some("t/5")).await, ["t/6"]);
    assert_eq!(names(Some("t/2")).await, ["t/3", "t/4"]);
}

#[tokio::test]
async fn other_users_have_no_access_to_a_directory() {
    let root = Root::new("modes");
    for (key, mode) in [("t/0/a", PutMode::Immutable), ("b", PutMode::Create)] {
        assert_eq!(shown(root.store(0).perform(put(key, "x", mode)).await), "Written");
    }
    let locks = fs::read_dir(root.0.join(".corelog")).unwrap().map(|entry| entry.unwrap().path());
    for path in locks.chain(["t", "t/0", "t/0/a", "b", ".corelog"].map(|key| root.0.join(key))) {
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o007, 0, "{path:?}");
    }
}

#[tokio::test]
async fn a_race_for_a_file_has_one_winner() {
    let (root, mut mode) = (Root::new("race"), PutMode::Create);
    let stores = [0; 8].map(|reserve| root.store(reserve));
    for round in 0..10 {
        let write = |at: usize| put("t/manifest", &format!("{round}|{at}"), mode.clone());
        let mut results = join_all((0..8).map(|at| stores[at].perform(write(at)))).await;
        results.retain(|result| *result != Err(StoreError::Conflict));
        let [Ok(Response::Written(written))] = &results[..] else { panic!("{results:?}") };
        let read = stores[0].perform(get("t/manifest", None)).await;
        assert!(matches!(read, Ok(Response::Object(_, version)) if version == *written));
        mode = PutMode::Update(written.clone());
    }
}

/// The first writer is held within its check of the version, by a pipe in place of the object.
#[test]
fn a_writer_that_has_lost_its_lock_replaces_nothing() {
    let root = Root::new("lease");
    let (store, path) = (DirectoryStore::new(root.0.clone(), 0, LONG), root.0.join("a"));
    let Ok(Response::Written(first)) = store.perform(put("a", "1", PutMode::Create)) else {
        panic!("the object is not created");
    };
    let update = |text| shown(store.perform(put("a", text, PutMode::Update(first.clone()))));
    fs::rename(&path, root.0.join("kept")).unwrap();
    mkfifoat(CWD, &path, Mode::RWXU).unwrap();
    let results = thread::scope(|scope| {
        let deposed = scope.spawn(|| update("deposed"));
        let mut pipe = fs::File::options().write(true).open(&path).unwrap();
        fs::rename(root.0.join("kept"), &path).unwrap();
        // To the other writer the lock is free, as after a lost lease.
        let work = fs::read_dir(root.0.join(".corelog")).unwrap().map(|it| it.unwrap().path());
        for lock in work.filter(|it| it.extension().is_some_and(|it| it == "lock")) {
            fs::remove_file(lock).unwrap();
        }
        let newer = update("newer");
        pipe.write_all(b"1").unwrap();
        drop(pipe);
        [newer, deposed.join().unwrap(), shown(store.perform(get("a", None)))]
    });
    assert_eq!(results, ["Written", "Slow", "newer"]);
    assert_eq!(fs::read_dir(root.0.join(".corelog")).unwrap().count(), 1, "only a lock stays");
}

#[tokio::test]
async fn a_file_that_is_too_long_is_replaced_unread_and_never_written() {
    let root = Root::new("long");
    let (store, most) = (root.store(0), keys::longest(keys::CLUSTER));
    fs::File::create(root.0.join(keys::CLUSTER)).unwrap().set_len(1 << 40).unwrap();
    let found = store.perform(get(keys::CLUSTER, None)).await;
    let Err(StoreError::TooLong(_, version)) = found else { panic!("{found:?}") };
    for (length, expected) in [(most + 1, "Full"), (most, "Written"), (most, "Conflict")] {
        let (text, mode) = ("x".repeat(length as usize), PutMode::Update(version.clone()));
        assert_eq!(shown(store.perform(put(keys::CLUSTER, &text, mode)).await), expected);
    }
    std::os::unix::fs::symlink("/dev/zero", root.0.join("endless")).unwrap();
    assert_eq!(shown(store.perform(get("endless", None)).await), format!("{} > {most}", most + 1));
}

#[test]
fn a_directory_that_cannot_be_written_gets_advice_about_its_mount() {
    for kind in [ErrorKind::ReadOnlyFilesystem, ErrorKind::PermissionDenied] {
        let remedy = Problem::Store(of_file("/store".as_ref())(kind.into())).remedy();
        assert!(remedy.starts_with("Mount the directory read-write"), "{remedy}");
    }
}

#[tokio::test]
async fn a_full_or_vanished_directory_is_an_outage() {
    let root = Root::new("vanished");
    let store = root.store(u64::MAX);
    for (operation, expected) in [
        (put("a", "x", PutMode::Immutable), "Full"),
        (put("a", "x", PutMode::Create), "Written"),
        (put(&keys::deleted(TopicId([1; 16]), "me"), "x", PutMode::Immutable), "Written"),
        (get("t/../a", None), "Denied"),
    ] {
        assert_eq!(shown(store.perform(operation).await), expected);
    }
    for change in [fs::remove_dir_all::<PathBuf>, fs::create_dir] {
        change(root.0.clone()).unwrap();
        for operation in [get("a", None), put("a", "", PutMode::Create), list("t", None, 1)] {
            assert_eq!(shown(store.perform(operation).await), "NoBucket");
        }
    }
}

#[tokio::test]
async fn a_closed_gate_passes_only_reads_that_find_their_object() {
    let root = Root::new("gate");
    let (verdict, gate) = watch::channel(Gate::Open);
    let store = GatedStore { store: root.store(0), gate };
    for (operation, closed, open) in [
        (get("a", None), "Unverified", "NotFound"),
        (list("t", None, 1), "Unverified", "Objects([])"),
        (put("a", "x", PutMode::Create), "Unverified", "Written"),
        (get("a", None), "x", "x"),
        (Operation::Delete(vec!["a".into()]), "Unverified", "Deleted"),
    ] {
        for (gate, expected) in [(Gate::Closed("".into()), closed), (Gate::Open, open)] {
            verdict.send_replace(gate);
            assert_eq!(shown(store.clone().perform(operation.clone()).await), expected);
        }
    }
}

#[test]
fn the_default_store_is_found_by_its_name_alone() {
    let root = Root::new("own");
    let data = ["a", "b"].map(|name| root.0.join(name));
    for (created, expected) in
        [("a", "a"), ("b/remote", "b"), ("a/remote", "a"), ("b/remote/cluster", "b")]
    {
        fs::create_dir_all(root.0.join(created)).unwrap();
        assert_eq!(own_directory(&data, None), root.0.join(expected).join("remote"), "{created}");
    }
}

#[test]
fn only_uploads_wait_behind_uploads() {
    let (queues, upload) = (Queues::new(2), put("a", "", PutMode::Immutable));
    let slots = [(); 3].map(|()| queues.admit(&upload).now_or_never());
    assert_eq!(slots.each_ref().map(Option::is_some), [true, true, false]);
    for other in [get("a", None), get("a", Some(0..1)), put("a", "", PutMode::Create)] {
        assert!(queues.admit(&other).now_or_never().is_some(), "{other:?}");
    }
}

fn bucket(cloud: Cloud, server: SocketAddr) -> Bucket {
    let (name, prefix, endpoint) = ("b".into(), "p/".into(), Some(format!("http://{server}")));
    Bucket { cloud, name, prefix, endpoint, region: None, ca_file: None, uses_instance: false }
}

fn environment(words: &str) -> Environment {
    let pairs = words.split(' ').filter_map(|word| word.split_once('='));
    Environment::new(pairs.map(|(name, value)| (name.into(), value.into())))
}

fn with_keys(cloud: Cloud, server: &TcpListener, timeout: Timeout) -> BucketStore {
    let keys = match cloud {
        Cloud::S3 => format!("AWS_ACCESS_KEY_ID=test-key AWS_SECRET_ACCESS_KEY={SECRET}"),
        Cloud::Azure => format!("AZURE_STORAGE_ACCOUNT_NAME=a AZURE_STORAGE_ACCOUNT_KEY={SECRET}"),
        Cloud::Google => format!(
            "GOOGLE_BEARER_TOKEN={SECRET} GOOGLE_SERVICE_ACCOUNT_KEY={}",
            r#"{"private_key":"","private_key_id":"","client_email":"","disable_oauth":true}"#
        ),
    };
    BucketStore::new(bucket(cloud, server.local_addr().unwrap()), environment(&keys), timeout)
}

/// Otherwise runs the test again in a network namespace of its own, without any proxy.
fn is_isolated(test: &str) -> bool {
    if env::var_os("ISOLATED").is_some() {
        return true;
    }
    let script = r#"ip link set lo up && exec env -i ISOLATED=1 "$0" --exact "$1""#;
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "sh", "-c", script]);
    let output = command.arg(env::current_exe().unwrap()).arg(test).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "{output:?}");
    false
}

/// Gives every request the same response.
async fn serve(server: &TcpListener, status: u16, body: &str) -> StoreResult {
    let response = format!(
        "HTTP/1.1 {status} X\r\nConnection: close\r\nETag: \"1\"\r\nContent-Range: bytes 0-3/4\r\n\
         Last-Modified: Thu, 01 Jan 1970 00:00:00 GMT\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    loop {
        let (mut socket, _) = server.accept().await.unwrap();
        let _ = socket.read_u8().await;
        let _ = socket.write_all(response.as_bytes()).await;
        let _ = socket.read_to_end(&mut Vec::new()).await;
    }
}

#[tokio::test]
async fn responses_are_classified_without_keys() {
    if !is_isolated("tests::responses_are_classified_without_keys") {
        return;
    }
    let (read, create) = (get("a", None), put("a", "x", PutMode::Create));
    let version = Version { tag: Some("1".into()), generation: Some("1".into()) };
    let (update, upload) =
        (put("a", "x", PutMode::Update(version)), put("a", "a||bcd", PutMode::Immutable));
    for cloud in Cloud::ALL {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let store = with_keys(cloud, &server, LONG);
        for (operation, status, text, expected) in [
            (&read, 200, "abcd", "abcd"),
            (&Operation::get_whole("a".into(), 3), 200, "abcd", "4 > 3"),
            (&read, 404, "NoSuchKey", "NotFound"),
            (&read, 404, "BlobNotFound", "NotFound"),
            (&read, 404, "NoSuchBucket", "NoBucket"),
            (&read, 404, "ContainerNotFound", "NoBucket"),
            (&read, 404, "", "NoBucket"),
            (&read, 301, "PermanentRedirect", "NoBucket"),
            (&read, 403, "SignatureDoesNotMatch", "Denied"),
            (&get("a", Some(0..4)), 206, "abcd", "abcd"),
            (&get("a", Some(0..4)), 206, "abc", "Unreachable"),
            (&get("a", Some(0..4)), 206, "abcde", "Unreachable"),
            (&get("a", Some(0..5)), 206, "abcd", "TooShort"),
            (&get("a", Some(4..5)), 416, "InvalidRange", "TooShort"),
            (&create, 412, "PreconditionFailed", "Conflict"),
            (&create, 409, "BlobAlreadyExists", "Conflict"),
            (&create, 503, "SlowDown", "Slow"),
            (&create, 400, "MaxVersionsExceeded", "Rejected"),
            (&create, 400, "KMS.DisabledException", "Rejected"),
            (&create, 507, "XMinioStorageFull", "Full"),
            (&update, 404, "NoSuchKey", "Conflict"),
            (&update, 404, "NoSuchBucket", "NoBucket"),
            (&upload, 200, "abcd", "Written"),
            (&upload, 200, "abxd", "Corrupt"),
            (&upload, 200, "abc", "Corrupt"),
            (&upload, 200, "abcde", "Corrupt"),
            (&list("t", None, 1), 404, "NoSuchBucket", "NoBucket"),
            (&Operation::Delete(vec!["a".into()]), 404, "NoSuchBucket", "NoBucket"),
        ] {
            let error = format!("<Error><Code>{text}</Code><Message>{SECRET}</Message></Error>");
            let result = tokio::select! {
                result = store.perform(operation.clone()) => result,
                result = serve(&server, status, if status < 300 { text } else { &error }) => result,
            };
            let case = format!("{cloud:?} {operation:?} {status} {text}: {result:?}");
            assert!(shown(result) == expected && !case.contains(SECRET), "{case}");
        }
    }
}

#[tokio::test]
async fn a_closed_connection_is_retried_and_a_silent_one_times_out() {
    if !is_isolated("tests::a_closed_connection_is_retried_and_a_silent_one_times_out") {
        return;
    }
    for cloud in Cloud::ALL {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let store = with_keys(cloud, &server, LONG);
        let closes_once = async {
            drop(server.accept().await);
            serve(&server, 200, "").await
        };
        let result = tokio::select! {
            result = store.perform(put("a", "x", PutMode::Create)) => result,
            result = closes_once => result,
        };
        assert_eq!(shown(result), "Written", "{cloud:?}");
        let impatient = with_keys(cloud, &server, Timeout(Duration::from_millis(10)));
        assert_eq!(shown(impatient.perform(get("a", None)).await), "Slow");
    }
}

#[tokio::test]
async fn a_credential_service_is_quoted_without_the_secret() {
    if !is_isolated("tests::a_credential_service_is_quoted_without_the_secret") {
        return;
    }
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = server.local_addr().unwrap();
    let keys = environment(&format!(
        "AZURE_STORAGE_ACCOUNT_NAME=a AZURE_CLIENT_ID=b AZURE_TENANT_ID=c \
         AZURE_CLIENT_SECRET={SECRET} AZURE_AUTHORITY_HOST=http://{address} \
         AZURE_MSI_ENDPOINT=http://{address}"
    ));
    let store = BucketStore::new(bucket(Cloud::Azure, address), keys, LONG);
    let oauth = format!(r#"{{"error":"invalid_client","error_description":"Not {SECRET}"}}"#);
    for (status, body, expected) in [
        (404, "", "HTTP 404 Not Found (the machine or pod may have no role)"),
        (400, oauth.as_str(), "invalid_client: Not [hidden]"),
        (403, r#"{"error":{"code":403,"status":"DENIED","message":"No"}}"#, "DENIED: No"),
        (400, "<Error><Code>Expired</Code><Message>Old.</Message></Error>", "Expired: Old"),
    ] {
        let result = tokio::select! {
            result = store.perform(get("a", None)) => result,
            result = serve(&server, status, body) => result,
        };
        match result {
            Err(StoreError::Unavailable(Outage::NoCredentials, why)) if why.ends_with(expected) => {
            }
            other => panic!("{expected}: {other:?}"),
        }
    }
}

#[tokio::test]
async fn only_an_object_may_be_long_and_no_listing_repeats_itself() {
    if !is_isolated("tests::only_an_object_may_be_long_and_no_listing_repeats_itself") {
        return;
    }
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = server.local_addr().unwrap();
    let keys = environment(&format!(
        "AZURE_STORAGE_ACCOUNT_NAME=a AZURE_CLIENT_ID=b AZURE_TENANT_ID=c \
         AZURE_CLIENT_SECRET={SECRET} AZURE_AUTHORITY_HOST=http://{address} \
         AZURE_MSI_ENDPOINT=http://{address}"
    ));
    let with_token = BucketStore::new(bucket(Cloud::Azure, address), keys, LONG);
    let stores = Cloud::ALL.map(|cloud| with_keys(cloud, &server, LONG));
    let s3 = with_keys(Cloud::S3, &server, LONG);
    let (long, refused) = ("x".repeat(5_000), "more than 4096 bytes");
    let page = "<ListBucketResult><Contents><Key>p/t/a</Key><Size>1</Size>\
                <LastModified>2020-01-01T00:00:00Z</LastModified></Contents>\
                <NextContinuationToken>1</NextContinuationToken></ListBucketResult>";
    let mut rows = vec![
        (&with_token, get("a", None), long.as_str(), refused),
        (&s3, list("t", None, 3), page, "Unordered"),
    ];
    for store in &stores {
        rows.push((store, get("a", None), long.as_str(), long.as_str()));
        rows.push((store, list("t", None, 1), long.as_str(), refused));
        rows.push((store, Operation::Folders("t".into()), long.as_str(), refused));
    }
    for (store, operation, body, expected) in rows {
        let result = tokio::select! {
            result = store.perform(operation.clone()) => result,
            result = serve(&server, 200, body) => result,
        };
        assert!(format!("{result:?}").contains(expected), "{operation:?}: {result:?}");
    }
}

#[test]
fn a_key_in_place_of_its_path_is_hidden() {
    let encoded = SECRET.repeat(30);
    for (value, expected) in [("/key.json", "/key.json"), (encoded.as_str(), "[hidden]")] {
        let variables = environment(&format!("GOOGLE_APPLICATION_CREDENTIALS={value}"));
        assert_eq!(variables.redact(value), expected);
    }
}

#[test]
fn a_server_without_conditions_is_named() {
    let source = Box::new(Rejection::new(http::StatusCode::NOT_IMPLEMENTED, ""));
    let error = of_bucket(object_store::Error::Generic { store: "S3", source });
    assert!(format!("{error:?}").contains("If-None-Match"), "{error:?}");
}

/// Only builds clients, which sends no request.
#[test]
fn missing_keys_are_named() {
    for (cloud, words, named) in [
        (Cloud::S3, "", "AWS_ACCESS_KEY_ID"),
        (Cloud::S3, "AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=", "AWS_SECRET_ACCESS_KEY"),
        (Cloud::S3, "AWS_ROLE_ARN=a", "credentials=instance"),
        (Cloud::S3, "AWS_ACCESS_KEY_ID=a\nb AWS_SECRET_ACCESS_KEY=c", "control character"),
        (Cloud::Google, "", "GOOGLE_APPLICATION_CREDENTIALS"),
        (Cloud::Azure, "", "AZURE_STORAGE_ACCOUNT_NAME"),
        (Cloud::Azure, "AZURE_STORAGE_ACCOUNT_NAME=a AZURE_CLIENT_ID=b", "ACCOUNT_KEY"),
    ] {
        let bucket = bucket(cloud, ([127, 0, 0, 1], 0).into());
        match Clients::new(&bucket, &environment(words)).err() {
            Some(StoreError::Unavailable(Outage::Denied, why)) if why.contains(named) => {}
            other => panic!("{words}: {other:?}"),
        }
    }
}
