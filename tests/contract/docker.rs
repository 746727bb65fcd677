//! Tests that containers fulfil the contract that every target has with a drill.

use crate::conditions::holds;
use crate::targets::container;

#[tokio::test(flavor = "multi_thread")]
async fn containers_keep_the_contract() {
    let Some(place) = container() else { return };
    holds(place, false).await;
}
