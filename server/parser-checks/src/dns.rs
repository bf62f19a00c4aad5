//! Answers to DNS questions for SRV records.

#[path = "../../src/bootstrap/srv/message.rs"]
mod parser;

use crate::Target;
use parser::DnsResponse;

/// A record of 19 bytes can point to a name of 255, and an invalid byte of UTF-8 becomes three.
pub const TARGET: Target = Target {
    seeds,
    parse,
    expansion_max: 48,
};
const ID: u16 = 7;

fn parse(input: &[u8]) -> bool {
    let Some(Ok(DnsResponse::Records(records))) = parser::answer(ID, input) else {
        return false;
    };
    assert!(
        records.iter().all(|record| record.target.chars().count() < 255),
        "a name is too long"
    );
    true
}

fn seeds() -> Vec<Vec<u8>> {
    let answer = |name: &str, records: u8| {
        let mut message = parser::question(ID, name).expect("the name is valid");
        (message[2], message[7]) = (0x81, records);
        for port in 0..records {
            // Owner and target point to the name in the question.
            message.extend([
                0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 60, 0, 10, 0, 1, 0, 2, 9, port, 1, b'm', 0xc0, 12,
            ]);
        }
        message
    };
    vec![
        answer("_etcd-server._tcp.example.com", 3),
        answer(&format!("{}.", "x".repeat(62)).repeat(4), 20),
    ]
}
