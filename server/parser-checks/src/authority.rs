//! The rewriting of `:authority` does not depend on how the bytes arrive, and changes only values and their coding.

#[path = "../../src/serve/authority.rs"]
mod parser;

use std::pin::Pin;
use std::task::{Context, Waker};

use tokio::io::{AsyncRead, ReadBuf};

use crate::Target;
use parser::AnyAuthority;

pub const TARGET: Target = Target {
    seeds,
    parse,
    expansion_max: 2,
};

fn parse(input: &[u8]) -> bool {
    let read = |mut stream: AnyAuthority<&[u8]>, part_bytes: usize| {
        let (mut output, mut context) = (vec![0; input.len()], Context::from_waker(Waker::noop()));
        for part in output.chunks_mut(part_bytes) {
            assert!(
                Pin::new(&mut stream)
                    .poll_read(&mut context, &mut ReadBuf::new(part))
                    .is_ready()
            );
        }
        output
    };
    let whole = read(AnyAuthority::new(input), usize::MAX);
    assert_eq!(read(AnyAuthority::new(input), 1 + input.len() % 13), whole);
    assert_eq!(read(AnyAuthority::new(&whole), usize::MAX), whole);
    assert_eq!(read(AnyAuthority::strict(input), usize::MAX), input);
    assert!(
        input
            .iter()
            .zip(&whole)
            .all(|(sent, read)| [*sent, sent & 0x7f, b'a'].contains(read))
    );
    whole != input
}

fn seeds() -> Vec<Vec<u8>> {
    let frame =
        |kind: u8, flags: u8, content: &[u8]| [&[0, 0, content.len() as u8, kind, flags, 0, 0, 0, 1], content].concat();
    let long = [&b"\x3f\xe1\x1f\x40\x7f\x01"[..], &[b'n'; 128], b"\x01v"].concat();
    let stream = |field: &[u8]| {
        [
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
            frame(4, 0, b""),
            frame(1, 0x20, &[&[0; 5], &long[..], &field[..2]].concat()),
            frame(9, 4, &field[2..]),
            frame(0, 1, b"data"),
        ]
        .concat()
    };
    vec![stream(b"\x41\x08http://a"), stream(b"\x40\x0a:authority\x82#/")]
}
