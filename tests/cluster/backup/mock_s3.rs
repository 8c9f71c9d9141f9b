//! An S3 server in memory, whose responses a test can replace. It checks no signatures.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use messina_tests::node::Node;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

pub(super) const LOCATION: &str = "s3://bucket/prefix";
pub(super) const KEYS: [(&str, &str); 2] = [
    ("AWS_ACCESS_KEY_ID", "id"),
    ("AWS_SECRET_ACCESS_KEY", "secret"),
];

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) method: String,
    /// With the query.
    pub(super) target: String,
    pub(super) headers: BTreeMap<String, String>,
}

impl Request {
    pub(super) fn reads_chunk(&self) -> bool {
        self.method == "GET" && self.target.contains("/chunks/")
    }
}

pub(super) struct Response {
    pub(super) status: u16,
    /// Whole lines.
    pub(super) headers: &'static str,
    pub(super) body: Vec<u8>,
}

pub(super) fn ok(body: impl Into<Vec<u8>>) -> Response {
    Response {
        status: 200,
        headers: "",
        body: body.into(),
    }
}

pub(super) fn error(status: u16, code: &str) -> Response {
    let body = format!(
        "<?xml version=\"1.0\"?>\n<Error><Code>{code}</Code><Message>No.</Message><Token-0>secret</Token-0></Error>"
    );
    Response { status, ..ok(body) }
}

pub(super) struct Object {
    pub(super) bytes: Vec<u8>,
    pub(super) class: &'static str,
    pub(super) is_archived: bool,
}

pub(super) struct MockS3 {
    listener: TcpListener,
    pub(super) url: String,
    pub(super) objects: RefCell<BTreeMap<String, Object>>,
    pub(super) is_read_only: Cell<bool>,
    /// Of the latest command.
    pub(super) requests: RefCell<Vec<Request>>,
}

impl MockS3 {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        Self {
            url: format!("http://{}", listener.local_addr().unwrap()),
            listener,
            objects: RefCell::default(),
            is_read_only: Cell::new(false),
            requests: RefCell::default(),
        }
    }

    /// Runs `messina` with the words of a line, on [`LOCATION`] and with keys.
    pub(super) async fn run(
        &self,
        node: &Node,
        line: &str,
        replace: impl FnMut(&Request) -> Option<Response>,
    ) -> Result<String, String> {
        self.run_with(node, line, &KEYS, replace).await
    }

    /// The same with these variables instead of the keys. This server is also the instance metadata service.
    pub(super) async fn run_with(
        &self,
        node: &Node,
        line: &str,
        variables: &[(&str, &str)],
        mut replace: impl FnMut(&Request) -> Option<Response>,
    ) -> Result<String, String> {
        self.requests.take();
        let words = Vec::from_iter(line.split(' ').chain([LOCATION]));
        let own = [
            ("AWS_ENDPOINT_URL", &*self.url),
            ("AWS_METADATA_ENDPOINT", &self.url),
        ];
        let variables = [&own, variables].concat();
        let serve = async {
            loop {
                let (stream, _) = self.listener.accept().await.unwrap();
                // A command that has failed drops its other requests.
                let _is_answered = self.answer(stream, &mut replace).await;
            }
        };
        tokio::select! {
            result = node.tool(words[0], &words[1..], &variables) => result,
            () = serve => unreachable!(),
        }
    }

    /// Serves nodes until `work` ends. They keep spare connections open, so it serves all at once.
    pub(super) async fn serve_during(&self, work: impl Future<Output = ()>) {
        let (mut work, mut answers) = (std::pin::pin!(work), FuturesUnordered::new());
        loop {
            tokio::select! {
                () = &mut work => return,
                accepted = self.listener.accept() => {
                    let (stream, _) = accepted.unwrap();
                    answers.push(async move { self.answer(stream, &mut |_: &Request| None).await });
                }
                Some(_) = answers.next() => {}
            }
        }
    }

    async fn answer(
        &self,
        stream: TcpStream,
        replace: &mut impl FnMut(&Request) -> Option<Response>,
    ) -> Option<()> {
        let mut lines = BufReader::new(stream).lines();
        let first = lines.next_line().await.ok()??;
        let mut words = first.split(' ').map(str::to_owned);
        let (method, target, mut headers) = (words.next()?, words.next()?, BTreeMap::new());
        while let Some((name, value)) = lines.next_line().await.ok()??.split_once(':') {
            headers.insert(name.to_lowercase(), value.trim().to_owned());
        }
        let length = headers
            .get("content-length")
            .map_or(0, |length| length.parse().unwrap());
        let (mut stream, mut body) = (lines.into_inner(), vec![0; length]);
        stream.read_exact(&mut body).await.ok()?;
        let request = Request {
            method,
            target,
            headers,
        };
        let response = replace(&request).unwrap_or_else(|| self.respond(&request, body));
        self.requests.borrow_mut().push(request);
        let head = format!(
            "HTTP/1.1 {} -\r\n{}Content-Length: {}\r\nETag: \"1\"\r\nLast-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n\r\n",
            response.status,
            response.headers,
            response.body.len()
        );
        stream
            .write_all(&[head.into_bytes(), response.body].concat())
            .await
            .ok()
    }

    fn respond(&self, request: &Request, bytes: Vec<u8>) -> Response {
        if self.is_read_only.get() && !matches!(&*request.method, "GET" | "HEAD") {
            return error(403, "AccessDenied");
        }
        if let Some((_, query)) = request.target.split_once('?') {
            return self.list(query);
        }
        let key = request
            .target
            .trim_start_matches("/bucket")
            .trim_start_matches('/');
        let mut objects = self.objects.borrow_mut();
        match (&*request.method, objects.get(key)) {
            ("PUT", _) => {
                objects.insert(
                    key.to_owned(),
                    Object {
                        bytes,
                        class: "STANDARD",
                        is_archived: false,
                    },
                );
                ok("")
            }
            ("DELETE", _) => {
                objects.remove(key);
                ok("")
            }
            (_, None) => error(404, "NoSuchKey"),
            (_, Some(object)) if object.is_archived => error(403, "InvalidObjectState"),
            (_, Some(object)) => ok(object.bytes.clone()),
        }
    }

    /// Two objects on a page.
    fn list(&self, query: &str) -> Response {
        let parameter = |name| {
            let found = query.split('&').find_map(|pair| pair.strip_prefix(name));
            found
                .unwrap_or_default()
                .replace("%2F", "/")
                .replace("%7E", "~")
        };
        let prefix = parameter("prefix=");
        let after = parameter("continuation-token=").max(parameter("start-after="));
        let objects = self.objects.borrow();
        let page = objects
            .iter()
            .filter(|(key, _)| key.starts_with(&prefix) && **key > after);
        let page = Vec::from_iter(page.take(2));
        let contents = String::from_iter(page.iter().map(|(key, object)| {
            format!(
                "<Contents><Key>{key}</Key><Size>{}</Size><LastModified>2026-01-01T00:00:00.000Z</LastModified><StorageClass>{}</StorageClass></Contents>",
                object.bytes.len(),
                object.class
            )
        }));
        let token = page
            .get(1)
            .map(|(key, _)| format!("<NextContinuationToken>{key}</NextContinuationToken>"));
        ok(format!(
            "<ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Name>bucket</Name>{}{contents}</ListBucketResult>",
            token.unwrap_or_default()
        ))
    }

    /// Changes the last chunk.
    pub(super) fn change_chunk(&self, change: impl FnOnce(&mut Object)) {
        let mut objects = self.objects.borrow_mut();
        let chunk = objects
            .iter_mut()
            .rfind(|(key, _)| key.contains("/chunks/"));
        change(chunk.unwrap().1);
    }

    pub(super) fn count(&self, is_counted: impl Fn(&Request) -> bool) -> usize {
        self.requests
            .borrow()
            .iter()
            .filter(|one| is_counted(one))
            .count()
    }
}
