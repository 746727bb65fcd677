//! Metrics for Prometheus' Pushgateway.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{Method, Notice, Request};

/// The requests for a Pushgateway. PUT replaces all metrics of a group, so the time of the last pass has its own.
pub(super) fn requests(notice: &Notice) -> Vec<Request> {
    let scenario = utf8_percent_encode(&notice.about.scenario, NON_ALPHANUMERIC);
    let mut group = format!("/metrics/job/firedrill/scenario/{scenario}");
    if let Some(environment) = &notice.environment {
        group += &format!("/environment/{}", utf8_percent_encode(environment, NON_ALPHANUMERIC));
    }
    let last_pass_group = format!("{group}/target/{}", notice.about.target);
    let groups = [(group, &notice.metrics), (last_pass_group, &notice.last_pass)];
    let put = |(path, body): (String, &String)| {
        let content_type = "text/plain; version=0.0.4";
        Request { method: Method::Put, path, content_type, body: body.clone() }
    };
    groups.into_iter().filter(|(_, body)| !body.is_empty()).map(put).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::{finished, healed};
    use super::*;

    #[test]
    fn only_results_are_pushed() {
        assert_eq!(requests(&healed()), []);
        assert_eq!(requests(&finished("fail"))[0].path, "/metrics/job/firedrill/scenario/s");
    }
}
