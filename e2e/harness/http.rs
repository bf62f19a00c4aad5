//! A minimal HTTP/1.1 client.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

use crate::{Client, wait};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    /// As sent, in lower case.
    pub headers: String,
    pub body: String,
}

impl Client {
    pub async fn http_get(&self, path: &str) -> Response {
        get(&self.address(), path).await
    }
    pub async fn http_post(&self, path: &str, body: &str) -> Response {
        let address = self.address();
        request(&address, "POST", path, &format!("Host: {address}\r\n"), body).await
    }
    /// Returns the value of a metric without labels.
    pub async fn metric(&self, name: &str) -> i64 {
        let page = self.http_get("/metrics").await.body;
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        let value = value.unwrap_or_else(|| panic!("{name} is missing"));
        value.parse::<f64>().expect("a metric is a number") as i64
    }
}

pub async fn get(address: &str, path: &str) -> Response {
    request(address, "GET", path, &format!("Host: {address}\r\n"), "").await
}

/// Returns a body that is not text, or that is compressed with gzip.
pub async fn get_bytes(address: &str, path: &str) -> Vec<u8> {
    let response = exchange(
        connect(address).await,
        "GET",
        path,
        "Host: member\r\nAccept-Encoding: gzip\r\n",
        "",
    )
    .await;
    let end = response.windows(4).position(|four| four == b"\r\n\r\n");
    response[end.expect("a response has a head") + 4..].to_vec()
}

/// Each header in `headers` ends with CRLF.
pub async fn request(address: &str, method: &str, path: &str, headers: &str, body: &str) -> Response {
    parse(exchange(connect(address).await, method, path, headers, body).await)
}

/// Sends a request over an open connection.
pub async fn request_over(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    method: &str,
    path: &str,
    body: &str,
) -> Response {
    parse(exchange(stream, method, path, "Host: member\r\n", body).await)
}

/// For a request that waits behind others, and so may take longer than [`wait::TIMEOUT`].
pub async fn post_within(limit: Duration, address: &str, path: &str, body: &str) -> Response {
    let sent = send(connect(address).await, "POST", path, "Host: member\r\n", body);
    parse(wait::timeout_within(path, limit, sent).await)
}

async fn connect(address: &str) -> TcpStream {
    TcpStream::connect(address).await.expect("the member listens")
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    method: &str,
    path: &str,
    headers: &str,
    body: &str,
) -> Vec<u8> {
    wait::timeout(path, send(stream, method, path, headers, body)).await
}

async fn send(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    method: &str,
    path: &str,
    headers: &str,
    body: &str,
) -> Vec<u8> {
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.1\r\n{headers}Connection: close\r\nContent-Length: {length}\r\n\r\n");
    let response = async {
        stream.write_all(head.as_bytes()).await?;
        stream.write_all(body.as_bytes()).await?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await?;
        io::Result::Ok(response)
    };
    response.await.expect("the member answers")
}

/// A POST whose request body is still being sent while the response arrives. Both bodies are chunked.
pub struct ChunkedPost {
    request: OwnedWriteHalf,
    response: BufReader<OwnedReadHalf>,
    /// Status line and headers of the response, once they were received.
    head: Option<String>,
}

impl ChunkedPost {
    pub async fn start(address: &str, path: &str) -> Self {
        let (response, mut request) = connect(address).await.into_split();
        let head = format!("POST {path} HTTP/1.1\r\nHost: {address}\r\nTransfer-Encoding: chunked\r\n\r\n");
        request.write_all(head.as_bytes()).await.expect("the member reads");
        ChunkedPost {
            request,
            response: BufReader::new(response),
            head: None,
        }
    }

    /// Sends a chunk. An empty one ends the request.
    pub async fn send(&mut self, text: &str) {
        let chunk = format!("{:x}\r\n{text}\r\n", text.len());
        let sent = self.request.write_all(chunk.as_bytes()).await;
        sent.expect("the member reads");
    }

    /// Returns the next chunk of the response, which is empty at its end.
    pub async fn receive(&mut self) -> String {
        let chunk = wait::timeout("a chunk of the response", self.chunk()).await;
        chunk.expect("the response continues")
    }

    /// Panics before the first [`Self::receive`].
    pub fn head(&self) -> &str {
        self.head.as_deref().expect("a response was received")
    }

    async fn chunk(&mut self) -> io::Result<String> {
        if self.head.is_none() {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                self.response.read_line(&mut head).await?;
            }
            self.head = Some(head);
        }
        let (length, line_end) = match content_length(self.head()) {
            Some(length) => (length, 0),
            None => {
                let mut length = String::new();
                self.response.read_line(&mut length).await?;
                let length = usize::from_str_radix(length.trim(), 16);
                (length.expect("a chunk has a length"), 2)
            }
        };
        let mut chunk = vec![0; length + line_end];
        self.response.read_exact(&mut chunk).await?;
        Ok(String::from_utf8_lossy(&chunk[..length]).into_owned())
    }
}

fn content_length(head: &str) -> Option<usize> {
    let head = head.to_lowercase();
    let (_, rest) = head.split_once("content-length: ")?;
    rest.lines().next()?.parse().ok()
}

fn parse(response: Vec<u8>) -> Response {
    let response = String::from_utf8_lossy(&response);
    let (head, body) = response.split_once("\r\n\r\n").expect("a response has a head");
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
    let headers = head.to_lowercase();
    let is_chunked = headers.contains("transfer-encoding: chunked");
    Response {
        status: status.expect("a response has a status"),
        headers,
        body: if is_chunked { join_chunks(body) } else { body.to_owned() },
    }
}

fn join_chunks(mut rest: &str) -> String {
    let mut body = String::new();
    while let Some((length, after)) = rest.split_once("\r\n") {
        let length = usize::from_str_radix(length.trim(), 16).unwrap_or(0);
        let Some(chunk) = after.get(..length).filter(|_| length > 0) else {
            break;
        };
        body.push_str(chunk);
        rest = after.get(length + 2..).unwrap_or("");
    }
    body
}
