//! Shows the request of a probe and its answer in the transcript.

use firedrill_core::transcript::{self, mask};

/// Shows the first answer to a request.
pub(crate) fn show(request: &str, answer: impl FnOnce() -> String) {
    if transcript::claim(request, "probe") {
        let answer = mask(&answer()).split_whitespace().collect::<Vec<_>>().join(" ");
        transcript::print([
            "probe".into(),
            format!("  > {}", mask(request)),
            format!("  < {answer}"),
        ]);
    }
}

/// The same for HTTP.
pub(crate) fn show_page(url: &str, status: u16, body: Option<&[u8]>) {
    let text = || String::from_utf8_lossy(body.unwrap_or_default());
    show(&format!("GET {url}"), || format!("{status} {}", text()));
}
