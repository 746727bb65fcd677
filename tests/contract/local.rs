//! Tests that local processes fulfil the contract that every target has with a drill.

use crate::conditions::holds;
use crate::targets::process;

#[tokio::test(flavor = "multi_thread")]
async fn local_processes_keep_the_contract() {
    holds(process(), true).await;
}
