# Commands for everyday work. `just` lists them. Without just, type the commands yourself.

_list:
    @just --list --unsorted

# Check the format and run the linter.
check:
    cargo fmt --all --check
    cargo clippy --workspace --all-targets --locked -- -D warnings

# Run the quick tests, or those of one crate: `just test taffrail-store`.
test crate="":
    cargo test --locked {{ if crate == "" { "--workspace" } else { "-p " + crate } }}

# Update generated files: CRDs, API reference, chart, RBAC, expected output of kubectl-taffrail.
generate:
    TAFFRAIL_GENERATE=1 cargo test --workspace --locked --test generated --test chart --test deploy --test plugin

# Start a Kubernetes on this machine, with the operator and a cluster of three members (Linux, root).
up:
    e2e/demo

# Build the operator or the member, and deploy it to the running demo: `just deploy operator`.
deploy what="operator":
    e2e/demo deploy {{ what }}

# Delete the demo.
down:
    e2e/demo down

# Run end-to-end tests on a temporary Kubernetes: `just e2e scenarios lifecycle`.
e2e test="smoke" filter="":
    e2e/operator/run --test {{ test }} -- {{ filter }}

# Simulate clusters under faults: `just sim --minutes 30`.
sim *args:
    cargo sim {{ args }}

# Compare a member with etcd: throughput, latency, CPU and memory.
bench *args:
    cargo bench-etcd {{ args }}

# Run all checks that a change must pass: `just gate plan` prints which. Takes up to 45 minutes.
gate *how:
    .ci/run {{ how }}

# Run everything that takes too long for the gate, or one part of it: `just nightly simulation`.
nightly *parts:
    .ci/nightly {{ parts }}
