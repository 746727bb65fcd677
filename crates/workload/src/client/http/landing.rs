//! Tells the redirects of a healthy service from those to a page of apology, which also has status 200.
//!
//! A request *lands* at the path to which its redirects lead. After the first fault, it must land where it did before,
//! apart from IDs.

use std::collections::{BTreeSet, HashMap};

use parking_lot::Mutex;

/// A segment with this many different values is an ID, whatever it looks like.
const VALUES_MAX: usize = 3;

/// The values that each segment of a path has had.
type Pattern = Vec<BTreeSet<String>>;

/// The usual paths, by the number of the request and the number of segments.
#[derive(Debug, Default)]
pub(super) struct Landings(Mutex<HashMap<(usize, usize), Pattern>>);

/// The segments of a path. An ID has a digit, and keeps only its extension.
fn segments(path: &str) -> Vec<String> {
    let without_id = |segment: &str| {
        let is_extension = |(_, end): &(&str, &str)| end.bytes().all(|b| b.is_ascii_lowercase());
        let (stem, extension) =
            segment.rsplit_once('.').filter(is_extension).unwrap_or((segment, ""));
        if stem.bytes().any(|b| b.is_ascii_digit()) {
            format!("0.{extension}")
        } else {
            segment.into()
        }
    };
    path.trim_matches('/').split('/').map(without_id).collect()
}

impl Landings {
    pub fn add(&self, request: usize, path: &str) {
        let segments = segments(path);
        let mut all = self.0.lock();
        let pattern = all.entry((request, segments.len())).or_default();
        pattern.resize_with(segments.len(), BTreeSet::new);
        for (values, segment) in pattern.iter_mut().zip(segments) {
            values.extend((values.len() < VALUES_MAX).then_some(segment));
        }
    }

    pub fn contains(&self, request: usize, path: &str) -> bool {
        let segments = segments(path);
        self.0.lock().get(&(request, segments.len())).is_some_and(|pattern| {
            pattern
                .iter()
                .zip(&segments)
                .all(|(values, one)| values.len() == VALUES_MAX || values.contains(one))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ids_may_differ() {
        let landings = Landings::default();
        ["/orders/17/", "/3", "/p/x/abc", "/p/x/Def", "/p/x/ghI"]
            .iter()
            .for_each(|path| landings.add(0, path));
        for path in ["/orders/9f3a", "/44", "/p/x/jkl"] {
            assert!(landings.contains(0, path) && !landings.contains(1, path), "{path}");
        }
        for path in ["/sorry", "/50x.html", "/", "/errors/503", "/orders/failed", "/p/y/abc"] {
            assert!(!landings.contains(0, path), "{path}");
        }
    }
}
