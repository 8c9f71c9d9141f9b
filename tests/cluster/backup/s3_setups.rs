//! Ordinary setups of S3 servers and of their credentials.

use super::mock_s3::{KEYS, MockS3, Request, Response, error, ok};
use super::{single, with_rows};

#[tokio::test]
async fn uploads_adapt_to_object_lock_and_outlast_passing_errors() {
    let (node, s3) = (with_rows(&[]).await, MockS3::start().await);
    let lacks_checksum = |request: &Request| {
        request.method == "PUT" && !request.headers.contains_key("x-amz-checksum-sha256")
    };
    let object_lock =
        |request: &Request| lacks_checksum(request).then(|| error(400, "InvalidRequest"));
    s3.run(&node, "backup", object_lock).await.unwrap();
    assert_eq!(s3.count(lacks_checksum), 1);
    for (status, code) in [(400, "RequestTimeout"), (409, "OperationAborted")] {
        let mut failure = Some(error(status, code));
        let once = |request: &Request| failure.take_if(|_| request.method == "PUT");
        s3.run(&node, "backup", once).await.unwrap();
        assert_eq!(
            s3.count(lacks_checksum),
            s3.count(|request| request.method == "PUT")
        );
    }
    // Some servers create a bucket with its first write.
    for command in ["backup", "backup prune --keep 1"] {
        let absent =
            |request: &Request| (request.method == "GET").then(|| error(404, "NoSuchBucket"));
        let why = s3.run(&node, command, absent).await.unwrap_err();
        assert!(why.contains("bucket does not exist"), "{why}");
        assert_eq!(s3.count(|request| request.method != "GET"), 0);
    }
}

#[tokio::test]
async fn requests_go_where_the_settings_say() {
    let (node, s3) = (single(&[]).await, MockS3::start().await);
    let list = async |line: &str, variables: &[(&str, &str)]| {
        let variables = [&KEYS, variables].concat();
        s3.run_with(&node, line, &variables, |_| None).await?;
        Ok::<_, String>(s3.requests.take().remove(0))
    };
    let empty = [
        "AWS_SESSION_TOKEN",
        "AWS_REGION",
        "AWS_ENDPOINT_URL_S3",
        "AWS_CHECKSUM_ALGORITHM",
    ];
    let request = list("backup list", &empty.map(|name| (name, "")))
        .await
        .unwrap();
    assert!(!request.headers.contains_key("x-amz-security-token"));
    assert!(request.headers["authorization"].contains("/us-east-1/"));

    let variable = [("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true")];
    for (flag, host, variables) in [
        (" --virtual-hosted", "localhost", &[][..]),
        ("", "localhost", &variable),
        ("", "bucket.localhost", &variable),
    ] {
        let line = format!(
            "backup list{flag} --endpoint {}",
            s3.url.replace("127.0.0.1", host)
        );
        let request = list(&line, variables).await.unwrap();
        assert!(
            request.headers["host"].starts_with("bucket.localhost:")
                && request.target.starts_with("/?"),
            "{request:?}"
        );
    }
    let why = list("backup list --virtual-hosted", &[]).await.unwrap_err();
    assert!(why.contains("needs a host name"), "{why}");

    for (status, headers, advice) in [
        (
            301,
            "x-amz-bucket-region: eu-west-1\r\n",
            "AWS_REGION=eu-west-1",
        ),
        (
            400,
            "x-amz-bucket-region: eu-west-1\r\n",
            "AWS_REGION=eu-west-1",
        ),
        (
            307,
            "Location: /elsewhere?secret\r\n",
            "points to /elsewhere;",
        ),
    ] {
        let code = if status == 400 {
            "AuthorizationHeaderMalformed"
        } else {
            "Redirect"
        };
        let redirect = |_: &Request| {
            Some(Response {
                headers,
                ..error(status, code)
            })
        };
        let why = s3.run(&node, "backup list", redirect).await.unwrap_err();
        assert!(why.contains(advice) && !why.contains("secret"), "{why}");
    }
}

#[tokio::test]
async fn a_container_does_not_fall_through_to_the_instance_metadata() {
    let (node, s3) = (single(&[]).await, MockS3::start().await);
    let list = async |variables: &[(&str, &str)]| {
        let service = |request: &Request| {
            let credentials = r#"{"AccessKeyId": "container", "SecretAccessKey": "secret", "Token": "t", "Expiration": "2100-01-01T00:00:00Z"}"#;
            (request.target == "/credentials").then(|| ok(credentials))
        };
        let result = s3
            .run_with(
                &node,
                "backup list --instance-credentials",
                variables,
                service,
            )
            .await;
        assert_eq!(s3.count(|request| request.target.starts_with("/latest")), 0);
        result
    };
    let uri = format!("{}/credentials", s3.url);
    for token in ["open sesame", ""] {
        let variables = [
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &*uri),
            ("AWS_CONTAINER_AUTHORIZATION_TOKEN", token),
            ("AWS_ACCESS_KEY_ID", ""),
        ];
        list(&variables).await.unwrap();
        let requests = s3.requests.take();
        let sent = requests[0].headers.get("authorization").map(String::as_str);
        assert_eq!(sent, Some(token).filter(|token| !token.is_empty()));
        assert!(requests[1].headers["authorization"].contains("Credential=container/"));
    }
    for (variable, value) in [
        ("AWS_EC2_METADATA_DISABLED", "True"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "/dev/null"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "no URL"),
    ] {
        let why = list(&[(variable, value)]).await.unwrap_err();
        assert!(why.contains(variable), "{why}");
    }
}
