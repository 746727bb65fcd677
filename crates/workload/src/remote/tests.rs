//! Connects generators to a runner.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;

use super::*;
use crate::client::Driver;
use crate::client::none::NoClients;
use firedrill_record::inventory::AddressBook;

fn factory(run: &str, _: &AddressBook) -> Result<Arc<dyn Driver>, String> {
    Err(format!("no driver for {run}"))
}

#[tokio::test]
async fn only_the_token_admits_a_generator_and_its_errors_reach_the_runner() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let generators = async {
        serve(&address, "guess", "stranger", &factory).await.unwrap();
        serve(&address, "token", "own", &factory).await.unwrap();
    };
    let runner = async {
        let all = Arc::new(Generators::accept(listener, 1, "token").await.unwrap());
        all.start(Arc::new(NoClients), AddressBook::default(), "r1", Duration::ZERO)
            .await
            .unwrap_err()
    };
    // The generator ends because the runner's pool is dropped.
    let ((), error) = tokio::join!(generators, runner);
    assert_eq!(error.to_string(), "generator own cannot start its clients: no driver for r1");
}
