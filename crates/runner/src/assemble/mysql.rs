//! Creates the driver of the `mysql` client.

use std::time::Duration;

use futures::future::BoxFuture;

use firedrill_core::address_book::AddressBook;
use firedrill_scenario::MysqlClient;
use firedrill_workload::Model;
use firedrill_workload::client::ClientError;
use firedrill_workload::client::mysql::{Login, Mysql, log_in};

/// Returns the driver for the nodes in `book`. `keys` is the number of bank accounts.
pub(super) fn driver(
    client: MysqlClient,
    book: &AddressBook,
    model: Model,
    keys: u32,
    timeout: Duration,
    run: &str,
) -> Result<Mysql, ClientError> {
    Mysql::new(book, login(client), model, keys, timeout, run)
}

fn login(client: MysqlClient) -> Login {
    let sslmode = client.mode();
    let MysqlClient { user, password, database, sslmode: _, tls } = client;
    let password = password.map(|password| password.value);
    Login { user, password, database, sslmode, tls: tls.map(Into::into).unwrap_or_default() }
}

/// The client's login, for the probe `tls`.
pub(super) fn probe_login(client: MysqlClient) -> firedrill_probe::tls::Login {
    let user = client.user.clone();
    let attempt =
        Box::new(move |(address, tries_plaintext): (String, bool)| -> BoxFuture<'static, _> {
            let login = login(client.clone());
            Box::pin(async move {
                log_in(login, &address, tries_plaintext).await.map_err(|error| error.to_string())
            })
        });
    firedrill_probe::tls::Login { user, attempt }
}
