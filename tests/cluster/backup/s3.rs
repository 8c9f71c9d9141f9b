//! S3 credentials. `tests/s3/run` has the tests that need a server.

use std::net::{Ipv4Addr, TcpListener};

use super::single;

const SECRET: &str = "messina-secret-key";

#[tokio::test]
async fn without_keys_no_metadata_service_is_asked() {
    let (node, listener) = (
        single(&[]).await,
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap(),
    );
    let url = format!("http://{}", listener.local_addr().unwrap());
    let environment = [("AWS_ENDPOINT_URL", &*url), ("AWS_METADATA_ENDPOINT", &url)];
    for (location, why) in [
        ("s3://bucket".to_owned(), "--instance-credentials"),
        (
            format!("s3://id:{SECRET}@bucket"),
            "cannot have credentials",
        ),
    ] {
        let error = node
            .tool("backup", &[&location], &environment)
            .await
            .unwrap_err();
        assert!(error.contains(why) && !error.contains(SECRET), "{error}");
    }
    // Nor does a web identity token travel without TLS.
    let token = tempfile::NamedTempFile::new().unwrap();
    let identity = [
        (
            "AWS_WEB_IDENTITY_TOKEN_FILE",
            token.path().to_str().unwrap(),
        ),
        ("AWS_ROLE_ARN", "role"),
        ("AWS_ENDPOINT_URL_STS", &*url),
    ];
    let environment = [&environment[..], &identity[..]].concat();
    let arguments = ["s3://bucket", "--instance-credentials"];
    let error = node
        .tool("backup", &arguments, &environment)
        .await
        .unwrap_err();
    assert!(error.contains("must use https://"), "{error}");
    listener.set_nonblocking(true).unwrap();
    listener.accept().unwrap_err();
}
