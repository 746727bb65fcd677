//! Runs the tests that every target must pass with pods.

use crate::conditions::assert_contract;
use crate::targets::pod;

#[tokio::test(flavor = "multi_thread")]
async fn pods_meet_the_target_contract() {
    let Some(test_target) = pod() else { return };
    assert_contract(test_target, false).await;
}
