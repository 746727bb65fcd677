//! Tests that containers fulfil the contract that every target has with a drill.

use crate::conditions::assert_contract;
use crate::targets::container;

#[tokio::test(flavor = "multi_thread")]
async fn containers_meet_the_target_contract() {
    let Some(test_target) = container() else { return };
    assert_contract(test_target, false).await;
}
