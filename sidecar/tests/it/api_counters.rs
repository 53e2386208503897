//! Many counters in the local API.

use crate::support::local_api::LocalApi;

#[tokio::test(start_paused = true)]
async fn hundreds_of_counters_cost_one_write_an_add() {
    let local = LocalApi::new(&[]).await;
    let names: Vec<_> = (0..600).map(|number| format!("c{number}")).collect();
    for _ in 0..3 {
        for name in &names {
            assert_eq!(
                local
                    .status("POST", &format!("/v1/counters/{name}/add"))
                    .await,
                200
            );
        }
    }
    for name in [&names[0], &names[599]] {
        let counter = local.get(&format!("/v1/counters/{name}")).await.json;
        // A token counts the writes here, and one of them is the registration.
        assert_eq!(
            (&counter["value"], &counter["token"]),
            (&3.into(), &4.into())
        );
    }
    local.api.close().await;
    assert!(
        names
            .iter()
            .all(|name| local.counter_state(name).status.writers.is_empty())
    );
}
