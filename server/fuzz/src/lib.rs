//! Runs the targets of `taffrail-parser-checks` under libFuzzer.

/// Defines the entry point of a target, which first writes its seeds to cargo-fuzz's corpus.
#[macro_export]
macro_rules! target {
    ($name:ident) => {
        use taffrail_parser_checks::$name::TARGET;

        libfuzzer_sys::fuzz_target!(
            init: TARGET.write_seeds(concat!(env!("CARGO_MANIFEST_DIR"), "/corpus/", stringify!($name)).as_ref()),
            |input: &[u8]| {
                TARGET.check(input);
            }
        );
    };
}
