//! Sends a test message to each receiver.

use std::path::Path;

use futures::future::join_all;
use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use super::Notifier;
use super::endpoint::Endpoint;
use crate::error::InvalidScenario;
use crate::folder::CONFIG_FILE;
use crate::{Overrides, config, read_scenario, secrets};
use firedrill_report::notify::{Notice, TEST_SCENARIO};
use firedrill_scenario::Scenario;

/// The result for one receiver.
#[derive(Debug)]
pub struct Tested {
    /// Its kind, and its place in the files.
    pub receiver: String,
    /// The issues and pages that the test created or changed.
    pub links: Vec<String>,
    /// What is wrong.
    pub errors: Vec<String>,
}

/// Tests the receivers of a scenario and of the configuration. Without a scenario, only the latter.
pub async fn test(
    file: Option<&Path>,
    config: Option<&Path>,
) -> Result<Vec<Tested>, InvalidScenario> {
    let mut scenario = match file {
        Some(file) => read_scenario(
            file,
            &Overrides { config: config.map(Into::into), ..Overrides::default() },
        )?,
        None => {
            let name = config.unwrap_or(Path::new(CONFIG_FILE));
            let config =
                config::find(config, Path::new("")).map_err(|e| InvalidScenario::new(name, e))?;
            let workload = "{client: store, model: register, rate: 1/s}";
            let text =
                format!("name: {TEST_SCENARIO}\ntarget: {{local: {{}}}}\nworkload: {workload}\n");
            Scenario::configured(TEST_SCENARIO, &text, config.as_ref(), &[])
                .map_err(|errors| InvalidScenario::from_diagnostics(name, &errors))?
        }
    };
    let sources = &scenario.sources;
    let tests = scenario.notify.iter_mut().map(|receiver| async move {
        let name = format!("{} ({})", receiver.name(), sources.label(receiver.place));
        let file = file.unwrap_or(Path::new(""));
        if let Err(error) = secrets::resolve_receiver(&mut receiver.value, sources, file) {
            let errors = vec![format!("{error}; {}", error.help())];
            return Tested { receiver: name, links: vec![], errors };
        }
        let notice = Notice::for_test(Timestamp::now().as_millisecond());
        let notifier = Notifier::start(notice.about.clone(), vec![Endpoint::of(receiver)]);
        let outbox = notifier.outbox.clone();
        let errors = notifier.finish_with(vec![notice], &CancellationToken::new()).await;
        let prefix = format!("{}: ", receiver.name());
        let errors = errors.iter().map(|why| why.trim_start_matches(&prefix).to_string()).collect();
        let links = outbox.published().into_iter().map(|link| link.url).collect();
        Tested { receiver: name, links, errors }
    });
    Ok(join_all(tests).await)
}
