//! Tests the search for a session against a server whose logins are slow or lost.

use tokio::time::{sleep, sleep_until};

use super::*;
use firedrill_record::inventory::{Inventory, Node};

const TIMEOUT: Duration = Duration::from_secs(1);

/// Works on one login after another, also on abandoned ones.
struct Queue {
    per_login: Duration,
    free_at: Mutex<Instant>,
    /// Earlier logins never get an answer.
    healed_at: Instant,
    /// It accepts no writes before.
    promoted_at: Instant,
}

impl Connector for Queue {
    type Session = ();

    async fn connect(&self, _: &str, _: u16, _: bool) -> Result<(), Failure> {
        if Instant::now() < self.healed_at {
            std::future::pending::<()>().await;
        }
        let done_at = {
            let mut free_at = self.free_at.lock();
            *free_at = Instant::now().max(*free_at) + self.per_login;
            *free_at
        };
        sleep_until(done_at).await;
        if done_at < self.promoted_at { Err(SqlError::ReadOnly.into()) } else { Ok(()) }
    }
}

/// Returns how long 100 processes take until each has a session. Fails after a minute.
async fn time_to_log_in(per_login: Duration, cut: Duration, standby: Duration) -> Duration {
    let endpoints = [("client".into(), "127.0.0.1:1".into())].into();
    let inventory = Inventory::new(vec![Node { id: "n1".into(), zone: "a".into(), endpoints }]);
    let now = Instant::now();
    let healed_at = now + cut;
    let promoted_at = now + standby;
    let queue = Queue { per_login, free_at: Mutex::new(now), healed_at, promoted_at };
    let servers = &Arc::new(Servers::new(&(&inventory).into(), queue).unwrap());
    let all = join_all((0..100).map(|process| async move {
        let mut slot = SessionSlot::new(servers, process, TIMEOUT);
        sleep(TIMEOUT * process / 100).await;
        while slot.take(Instant::now() + TIMEOUT, |()| false).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
    }));
    timeout(Duration::from_secs(60), all).await.unwrap();
    now.elapsed()
}

#[tokio::test(start_paused = true)]
async fn all_processes_log_in_to_a_server_that_is_slower_than_their_timeout() {
    let time = time_to_log_in(Duration::from_millis(50), Duration::ZERO, Duration::ZERO).await;
    assert_eq!(time, Duration::from_secs(5));
}

#[tokio::test(start_paused = true)]
async fn lost_logins_do_not_delay_those_after_the_heal() {
    let cut = Duration::from_secs(10);
    let time = time_to_log_in(Duration::from_millis(20), cut, Duration::ZERO).await;
    // The logins take 2 s.
    assert!(time <= cut + Duration::from_millis(2_500), "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn logins_do_not_pile_up_at_a_slow_standby() {
    let standby = Duration::from_secs(20);
    let time = time_to_log_in(Duration::from_millis(50), Duration::ZERO, standby).await;
    // The logins take 5 s, and find the queue empty.
    let earliest = standby + Duration::from_millis(4_950);
    assert!((earliest..earliest + TIMEOUT / 2).contains(&time), "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn all_processes_leave_a_server_that_one_has_found_read_only() {
    let endpoints = [("client".into(), "127.0.0.1:1".into())].into();
    let inventory = Inventory::new(vec![Node { id: "n1".into(), zone: "a".into(), endpoints }]);
    let now = Instant::now();
    let per_login = Duration::from_millis(10);
    let queue = Queue { per_login, free_at: Mutex::new(now), healed_at: now, promoted_at: now };
    let servers = Arc::new(Servers::new(&(&inventory).into(), queue).unwrap());
    let [mut first, mut second] =
        [0, 1].map(|process| SessionSlot::new(&servers, process, TIMEOUT));
    let logs_in = async |slot: &mut SessionSlot<Queue>| {
        let before = Instant::now();
        slot.take(before + TIMEOUT, |()| false).await.unwrap();
        slot.finish(Outcome::Fail("".into()), Some(()));
        !before.elapsed().is_zero()
    };
    assert!(logs_in(&mut first).await && logs_in(&mut second).await && !logs_in(&mut second).await);
    first.on_read_only()();
    assert!(logs_in(&mut second).await);
    first.on_read_only()(); // its session was already stale
    assert!(!logs_in(&mut second).await);
}
