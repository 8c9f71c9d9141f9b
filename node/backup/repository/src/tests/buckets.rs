//! Buckets, on a server whose responses the test gives.

use std::fs::File;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use node_env::simulation::run;
use node_env::spawn::local_runtime;
use object_store::CredentialProvider as _;
use tokio::net::TcpListener;

use crate::renewal::Renewal;
use crate::{Credentials, Fault, Location, Object, open_store};

const KEYS: &str = "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\n";

/// Returns the server, and the line of the credentials that names it.
async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, format!("AWS_ENDPOINT_URL=http://{address}\n"))
}

/// Responds to one request without a body, and returns that request.
async fn respond(listener: &TcpListener, status: u16, body: &str) -> String {
    let (stream, _) = listener.accept().await.unwrap();
    let (mut request, mut buffer) = (Vec::new(), [0_u8; 1_024]);
    while !request.ends_with(b"\r\n\r\n") {
        stream.readable().await.unwrap();
        if let Ok(count) = stream.try_read(&mut buffer) {
            assert_ne!(count, 0);
            request.extend_from_slice(&buffer[..count]);
        }
    }
    let length = body.len();
    let response = format!("HTTP/1.1 {status} -\r\nContent-Length: {length}\r\n\r\n{body}");
    stream.writable().await.unwrap();
    assert_eq!(
        stream.try_write(response.as_bytes()).unwrap(),
        response.len()
    );
    String::from_utf8(request).unwrap()
}

#[test]
fn a_listing_that_is_out_of_order_fails() {
    local_runtime().unwrap().block_on(async {
        let (listener, endpoint) = listen().await;
        let text = format!("{KEYS}{endpoint}");
        let credentials = Credentials::parse(text.as_bytes(), false).unwrap();
        let store = open_store(&Location::new("s3://bucket"), &credentials, &[]).unwrap();
        for (keys, expected) in [
            (["a/b-c", "a/b/", "a/b/c"], Ok(3)),
            (["a/b", "a/d", "a/c"], Err(Fault::Refused)),
        ] {
            let contents = String::from_iter(keys.map(|key| {
                format!("<Contents><Key>{key}</Key><Size>0</Size><LastModified>2026-01-01T00:00:00.000Z</LastModified></Contents>")
            }));
            let body = format!("<ListBucketResult>{contents}</ListBucketResult>");
            let listing = store.list("a", None).try_collect::<Vec<Object>>();
            let (listed, _) = tokio::join!(listing, respond(&listener, 200, &body));
            let count = listed.map(|objects| objects.len());
            assert_eq!(count.map_err(|error| error.fault), expected);
        }
    });
}

#[test]
fn a_directory_bucket_is_refused() {
    for (url, more) in [
        ("s3://bucket--usw2-az1--x-s3/prefix", ""),
        ("s3://bucket", "AWS_S3_EXPRESS=true"),
    ] {
        let credentials = Credentials::parse(format!("{KEYS}{more}").as_bytes(), false).unwrap();
        // Opening sends no request.
        let error = open_store(&Location::new(url), &credentials, &[]).unwrap_err();
        assert!(error.message.contains("in order"), "{error}");
    }
}

fn write_file(path: &Path, text: &str) {
    let mut file = File::create(path).unwrap();
    file.write_all(text.as_bytes()).unwrap();
}

#[test]
fn an_open_bucket_goes_on_with_a_new_token_after_the_old_one_has_expired() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s3.env");
    local_runtime().unwrap().block_on(async {
        let (listener, endpoint) = listen().await;
        write_file(
            &path,
            &format!("{KEYS}{endpoint}AWS_SESSION_TOKEN=first-token"),
        );
        let credentials = Credentials::read(&path, false).unwrap();
        let store = open_store(&Location::new("s3://bucket"), &credentials, &[]).unwrap();
        write_file(
            &path,
            &format!("{KEYS}{endpoint}AWS_SESSION_TOKEN=second-token"),
        );
        for token in ["first-token", "second-token"] {
            let body =
                format!("<Error><Code>ExpiredToken</Code><Message>{token}</Message></Error>");
            let (read, request) = tokio::join!(store.get("a", 1), respond(&listener, 400, &body));
            assert!(request.contains(token), "{request}");
            let error = read.unwrap_err();
            assert_eq!(error.fault, Fault::Unreachable);
            assert!(!error.message.contains(token), "{error}");
        }
    });
}

#[test]
fn a_file_of_credentials_is_read_each_minute_and_a_bad_one_changes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("s3.env");
    run(async {
        write_file(&path, &format!("{KEYS}AWS_SESSION_TOKEN=first"));
        let renewal = Renewal::new(&Credentials::read(&path, false).unwrap());
        let second = format!("{KEYS}AWS_SESSION_TOKEN=second");
        let elsewhere = format!("{KEYS}AWS_ENDPOINT_URL=http://localhost");
        for (text, seconds, expected) in [
            (second.as_str(), 1, "first"),
            (second.as_str(), 61, "second"),
            ("", 61, "second"),
            ("malformed", 61, "second"),
            (elsewhere.as_str(), 61, "second"),
        ] {
            write_file(&path, text);
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            let keys = renewal.get_credential().await.unwrap();
            assert_eq!(keys.token.as_deref(), Some(expected), "{text}");
        }
    });
}
