//! Tests that local processes fulfil the contract that every target has with a drill.

use crate::conditions::assert_contract;
use crate::targets::process;

#[tokio::test(flavor = "multi_thread")]
async fn local_processes_meet_the_target_contract() {
    assert_contract(process(), true).await;
}
