//! Compares peer URLs that may spell one address in different ways.

use std::collections::BTreeSet;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::url::Url;

/// How long a host name may take to appear in DNS, as in etcd. That of a pod appears after the pod has started.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

type Lookup<'a> = &'a dyn Fn(&str, u16) -> std::io::Result<Vec<SocketAddr>>;

/// Returns the index of the candidate with the same addresses as `urls`. Host names are resolved only if no candidate is
/// spelled the same. Blocks while a name is unknown and nothing matches, and fails if it stays unknown.
pub fn find_same(urls: &[String], candidates: &[&[String]]) -> Result<Option<usize>> {
    let lookup = |host: &str, port: u16| (host, port).to_socket_addrs().map(Iterator::collect);
    find_within(urls, candidates, &lookup, LOOKUP_TIMEOUT)
}

fn find_within(
    urls: &[String],
    candidates: &[&[String]],
    lookup: Lookup<'_>,
    timeout: Duration,
) -> Result<Option<usize>> {
    let deadline = Instant::now() + timeout;
    loop {
        match find_now(urls, candidates, lookup) {
            Err(error) if Instant::now() < deadline => {
                tracing::warn!(error = format!("{error:#}"), "failed to resolve URL Host; retrying");
                std::thread::sleep(LOOKUP_INTERVAL);
            }
            result => return result,
        }
    }
}

fn find_now(urls: &[String], candidates: &[&[String]], lookup: Lookup<'_>) -> Result<Option<usize>> {
    let sorted = |urls: &[String]| -> BTreeSet<String> { urls.iter().cloned().collect() };
    let comparable = || {
        candidates
            .iter()
            .enumerate()
            .filter(|(_, candidate)| candidate.len() == urls.len())
    };
    if let Some((index, _)) = comparable().find(|(_, candidate)| sorted(candidate) == sorted(urls)) {
        return Ok(Some(index));
    }
    let mut unmatched = Ok(None);
    for (index, candidate) in comparable() {
        let wanted = resolve(urls, lookup)?;
        match resolve(candidate, lookup) {
            Ok(found) if found == wanted => return Ok(Some(index)),
            Ok(_) => {}
            Err(error) => unmatched = Err(error),
        }
    }
    unmatched
}

/// Replaces host names by addresses. IPv4 is preferred, as in Go, so that `localhost` matches `127.0.0.1`.
fn resolve(urls: &[String], lookup: Lookup<'_>) -> Result<BTreeSet<String>> {
    let mut resolved = BTreeSet::new();
    for text in urls {
        let url = Url::parse(text)?;
        let (Url::Tcp { secure, port, .. }, Some(host)) = (&url, url.host()) else {
            resolved.insert(text.clone());
            continue;
        };
        let mut addresses = lookup(host, *port).with_context(|| {
            format!("failed to resolve {text}: check its DNS record, or spell each peer URL the same way everywhere")
        })?;
        if addresses.iter().any(SocketAddr::is_ipv4) {
            addresses.retain(SocketAddr::is_ipv4);
        }
        let scheme = if *secure { "https" } else { "http" };
        resolved.extend(addresses.iter().map(|address| format!("{scheme}://{address}")));
    }
    Ok(resolved)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// `late` is known from its second lookup on, and `unknown` never.
    fn find(url: &str, candidates: &[&str], timeout: Duration) -> Result<Option<usize>> {
        let was_asked = Cell::new(false);
        let lookup = |host: &str, port: u16| {
            let addresses = match host {
                "late" if was_asked.replace(true) => vec!["::1", "127.0.0.1"],
                "late" | "unknown" => return Err(std::io::Error::other("no such host")),
                address => vec![address],
            };
            Ok(addresses
                .iter()
                .map(|address| SocketAddr::new(address.parse().expect("an address"), port))
                .collect())
        };
        let candidates: Vec<String> = candidates.iter().map(|url| (*url).to_owned()).collect();
        find_within(
            &[url.to_owned()],
            &candidates.chunks(1).collect::<Vec<_>>(),
            &lookup,
            timeout,
        )
    }

    #[test]
    fn spellings_of_one_address_match() {
        let candidates = [
            "http://unknown:1",
            "https://[::1]:1",
            "http://[::1]:2",
            "http://[0:0:0:0:0:0:0:1]:1",
        ];
        assert_eq!(find("http://[::1]:1", &candidates, Duration::ZERO).unwrap(), Some(3));
        assert_eq!(find("http://[::1]:1", &candidates[1..3], Duration::ZERO).unwrap(), None);
        assert_eq!(find("http://unknown:1", &candidates, Duration::ZERO).unwrap(), Some(0));
    }

    #[test]
    fn a_late_name_is_awaited_and_an_unknown_one_is_reported() {
        assert_eq!(
            find("http://127.0.0.1:1", &["http://late:1"], LOOKUP_TIMEOUT).unwrap(),
            Some(0)
        );
        let error = find("http://127.0.0.1:1", &["http://unknown:1"], Duration::ZERO).unwrap_err();
        assert!(error.to_string().starts_with("failed to resolve http://unknown:1"));
    }
}
