//! Runs each fuzz target on mutations of its seeds. `PROPTEST_RNG_SEED` selects them.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, TestRunner};
use taffrail_parser_checks::Target;

const CASES: u32 = 1000;

#[derive(Debug, Clone)]
enum Mutation {
    Byte(u8),
    /// Overwrites an aligned number of this many bytes.
    Number(u64, usize),
    Insert(Vec<u8>),
    Remove(usize),
    Repeat(usize),
    Truncate,
}

impl Mutation {
    fn any() -> impl Strategy<Value = Self> {
        let numbers = select(&[0, 1, 2, 4096, i32::MAX as u64, i64::MAX as u64, u64::MAX][..]);
        prop_oneof![
            4 => any::<u8>().prop_map(Self::Byte),
            4 => (numbers, select(&[2usize, 4, 8][..])).prop_map(|(number, bytes)| Self::Number(number, bytes)),
            1 => prop::collection::vec(any::<u8>(), 1..9).prop_map(Self::Insert),
            1 => (1..65usize).prop_map(Self::Remove),
            1 => (1..65usize).prop_map(Self::Repeat),
            1 => Just(Self::Truncate),
        ]
    }

    fn apply(self, input: &mut Vec<u8>, at: usize) {
        let length = input.len();
        let range = |bytes: usize| at..length.min(at + bytes);
        match self {
            Self::Byte(byte) => input[at] = byte,
            Self::Number(number, bytes) => {
                let places = input[at - at % bytes..].iter_mut().take(bytes);
                places.zip(number.to_le_bytes()).for_each(|(place, byte)| *place = byte);
            }
            Self::Insert(bytes) => drop(input.splice(at..at, bytes)),
            Self::Remove(bytes) => drop(input.drain(range(bytes))),
            Self::Repeat(bytes) => Self::Insert(input[range(bytes)].to_vec()).apply(input, at),
            Self::Truncate => input.truncate(at),
        }
    }
}

fn survives_mutations(target: &Target) {
    for seed in (target.seeds)() {
        assert!(
            target.check(&seed),
            "a seed is refused, so its mutations would test little"
        );
        // Files consist mostly of unused zeros.
        let is_used = |at: &usize| seed[at.saturating_sub(16)..=*at].iter().any(|byte| *byte != 0);
        let used = Vec::from_iter((0..seed.len()).filter(is_used));
        let config = Config {
            cases: CASES,
            failure_persistence: None,
            ..Config::default()
        };
        let mutations = prop::collection::vec((any::<Index>(), Mutation::any()), 1..4);
        let result = TestRunner::new(config).run(&mutations, |mutations| {
            let mut input = seed.clone();
            for (place, mutation) in mutations {
                if *place.get(&used) < input.len() {
                    mutation.apply(&mut input, *place.get(&used));
                }
            }
            target.check(&input);
            Ok(())
        });
        result.expect("the parser survives");
    }
}

macro_rules! targets {
    ($($name:ident)*) => {
        mod bad_input_causes_no_panic_and_takes_bounded_memory {
            $(#[test]
            fn $name() {
                super::survives_mutations(&taffrail_parser_checks::$name::TARGET);
            })*
        }
    };
}

targets! { authority bbolt certificates change_file dns etcd_wal json raft_log txn_size }
