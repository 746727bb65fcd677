//! Runs the tests that every target must pass with pods.

use crate::conditions::holds;
use crate::targets::pod;

#[tokio::test(flavor = "multi_thread")]
async fn pods_meet_the_target_contract() {
    let Some(place) = pod() else { return };
    holds(place, false).await;
}
