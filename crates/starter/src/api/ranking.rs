//! Estimates how central a kind of object is to the users of an API.

use std::collections::{BTreeSet, HashMap};

use super::endpoint::{Endpoint, Endpoints, has_noun, shape, singular};
use super::schema::{has_word, words};

/// Nouns for the main content of applications.
const MAIN_CONTENT: &str =
    "message post order note memo article issue ticket task todo tweet invoice bookmark";
/// Nouns for content that often belongs to other content, or that have other meanings too.
const OTHER_CONTENT: &str = "\
    comment reply review document page entry item record event card story topic thread \
    conversation discussion question answer product booking reservation appointment contact \
    customer transaction expense recipe book playlist album photo video snippet";
/// Nouns for objects that only classify others. Many requests refer to them, but users rarely create them.
const CLASSIFIERS: &str = "type category tag label template attribute property filter";

/// Whether the last word of a name is something that users write.
pub(super) fn is_content(name: &str) -> bool {
    content_score(name) > 0
}

fn content_score(name: &str) -> i64 {
    let mut words = words(name);
    let last = words.pop().unwrap_or_default();
    // `scheduled_posts` are a special case of posts.
    let divisor = if words.is_empty() { 1 } else { 2 };
    if has_noun(&last, MAIN_CONTENT) {
        16 / divisor
    } else if has_noun(&last, OTHER_CONTENT) {
        10 / divisor
    } else if has_noun(&last, CLASSIFIERS) {
        -4
    } else {
        0
    }
}

/// For each noun, how many operations have it in their path or in a field such as `order_id`.
pub(super) struct Mentions(HashMap<String, u64>);

impl Mentions {
    pub fn new(endpoints: &Endpoints) -> Mentions {
        let mut counts = HashMap::new();
        for endpoint in &endpoints.all {
            let mut nouns: BTreeSet<_> = shape(endpoint.path).split('/').map(singular).collect();
            nouns.insert(endpoint.noun());
            let fields = endpoint.payload().map(|one| one.schema.properties()).unwrap_or_default();
            for name in fields.into_keys().chain(endpoint.parameters().map(|one| one.name)) {
                let mut parts = words(name);
                if parts.pop().is_some_and(|last| has_word(&last, "id ids uuid")) {
                    nouns.insert(singular(&parts.concat()));
                }
            }
            for noun in nouns {
                *counts.entry(noun).or_default() += 1;
            }
        }
        Mentions(counts)
    }

    /// The points for the objects of a request. Twice as many mentions give two more points.
    pub fn score(&self, create: &Endpoint) -> i64 {
        let count = self.0.get(&create.noun()).copied().unwrap_or(1);
        content_score(&create.subject()) + i64::from(count.pow(2).ilog2())
    }
}
