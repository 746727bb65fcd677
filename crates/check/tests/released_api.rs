//! Uses each deprecated name by its released path. The test is that this file compiles.

#![allow(deprecated, clippy::type_complexity)]

use std::panic::{RefUnwindSafe, UnwindSafe};

use firedrill_check::check::explanation::Explanation;
use firedrill_check::check::objects::models::{self, Counter, CounterCall, SetCall};
use firedrill_check::check::objects::recorded::{self, History, Recorded};
use firedrill_check::check::objects::{Answer, Op};
use firedrill_check::check::{Budget, Finding, Names, isolation, messages, sessions};
use firedrill_check::history::foreign::{self, Source};
use firedrill_check::history::transactions::{self, Transactions};
use firedrill_check::history::{NodeEventKind, Noticed, Outcome, Standing, Time};
use firedrill_check::inventory::AddressBook;
use firedrill_check::parallel;

#[test]
fn renamed_functions_keep_their_signatures() {
    let _: fn(Budget, usize) -> Budget = Budget::remembering;
    let _: fn(Budget) -> Budget = Budget::proving;
    let _: fn(Budget) -> Budget = Budget::in_words;
    let _: fn(Finding, fn(&str) -> String) -> Finding = Finding::said;
    let _: fn(&Noticed) -> String = Noticed::words;
    let _: fn(&Outcome, &Outcome) -> bool = Outcome::says_the_same;
    let _: fn(&Standing) -> String = Standing::words;
    let _: fn(&Standing, &Standing) -> bool = Standing::says_as;
    let _: for<'a> fn(&'a mut Source<'static>) -> &'a [u8] = Source::begin;
    let _: fn(&mut Transactions, i64) = Transactions::begin_with;
    let _: fn() -> usize = parallel::at_a_time;
}

#[test]
fn renamed_types_can_be_built_and_matched() {
    use firedrill_check::history::Standing::Full;

    let _ = NodeEventKind::Stands { standing: Full, after: Time::ZERO };
    let transactions::Wrong { line: _, why: _ } = foreign::Wrong { line: 1, why: String::new() };
}

#[test]
fn isolation_keeps_its_released_names() {
    use isolation::Wanted::NoLongFork;
    use isolation::{Anomaly, Evidence, Level, Model, Wanted, Why};

    let _: Wanted = NoLongFork;
    let _: fn(&str) -> Option<Anomaly> = Anomaly::of;
    let _: fn(Anomaly) -> String = Anomaly::told;
    let _: fn(&str) -> Option<Model> = Model::of;
    let _: fn(&str) -> Option<Level> = Level::of;
    let _: fn(&Evidence, &Transactions) -> Vec<String> = Evidence::words;
    let _: fn(&Evidence, &Transactions) -> Option<Explanation> = Evidence::drawn;
    let _: fn(&Why, &Transactions) -> String = Why::words;
}

#[test]
fn messages_and_sessions_keep_their_released_names() {
    use messages::{Does, Found, Messages, Report, What};
    use sessions::{Guarantee, Outcome};

    let _: Option<(Does, What)> = None;
    let _: fn(&Report, &Messages) -> String = Report::words;
    let _: fn(&Found, &Messages) -> Vec<String> = Found::words;
    let _: fn(&str) -> Option<Guarantee> = Guarantee::of;
    let _: fn(&Outcome, &Names) -> String = Outcome::words;
}

#[test]
fn objects_keep_their_released_names() {
    struct Custom;
    impl models::Said for Custom {
        fn said(&self) -> String {
            String::new()
        }
    }

    let _: &dyn Fn(&Custom) -> String = &models::Said::said;
    let _: fn(&Counter, &[Op<CounterCall>]) -> Option<models::Beyond> = models::beyond;
    let _: fn(&[Op<SetCall>], usize) -> Option<models::Lacking> = models::lacking;
    let _: fn(&Counter, &[Op<CounterCall>], &mut Budget) -> Answer = models::suits_counter;
    let _: Option<recorded::Shown> = None;
    let _: fn(History, Vec<recorded::Source>) -> Recorded = Recorded::of;
    let _: fn(&Recorded, Vec<usize>) -> Vec<&_> = Recorded::denied;
}

#[test]
fn address_book_keeps_its_auto_traits() {
    fn assert_traits<T: Send + Sync + UnwindSafe + RefUnwindSafe>() {}
    assert_traits::<AddressBook>();
}
