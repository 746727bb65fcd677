
#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Model;
    use crate::generate::{Application, Generator, Mix, Spared};
    use firedrill_record::history::{Call, Step};

    fn shares(count: u32) -> impl Iterator<Item = Share> {
        (0..count).map(move |index| Share { index, count })
    }

    #[test]
    fn shares_divide_totals_and_process_numbers() {
        assert_eq!(Vec::from_iter(shares(3).map(|share| share.of(10))), [4, 3, 3]);
        let all = shares(3).flat_map(|share| (0..3 * BLOCK).map(move |n| share.process(n)));
        assert_eq!(BTreeSet::from_iter(all), BTreeSet::from_iter(0..9 * BLOCK));
    }

    #[test]
    fn no_two_shares_write_the_same_value() {
        let application = Some(Application::default());
        let models = [Model::Register, Model::Set, Model::Queue, Model::ListAppend];
        for (model, application) in models.map(|m| (m, None)).into_iter().chain([(Model::Set, application)]) {
            let mut written = vec![];
            for share in shares(3) {
                let mix = Mix { application, ..Mix::for_model(model) };
                let mut generator = Generator::of_share(model, 2, 1, mix, share);
                for call in (0..1_000).map(|_| generator.next(0)) {
                    match call {
                        Call::Write { key, value } | Call::Cas { key, to: value, .. } => written.push((key, value)),
                        Call::Insert { element, .. } | Call::Enqueue { element, .. } => written.push((0, element)),
                        Call::Txn { steps } => written.extend(steps.iter().filter_map(|step| match *step {
                            Step::Append { key, value } => Some((key, value)),
                            Step::Read { .. } => None,
                        })),
                        _ => {}
                    }
                }
            }
            assert!(written.len() > 1_000 && BTreeSet::from_iter(&written).len() == written.len(), "{model}");
        }
    }

    #[test]
    fn no_share_overwrites_the_object_that_the_first_has_reserved() {
        for (keys, count) in [(2, 2), (2, 5), (3, 2), (10, 3)] {
            let first = (keys - 1) / count * count;
            for share in shares(count) {
                let own = if share.index == 0 { Some(first) } else { (0..keys).find(|key| share.has(*key)) };
                let spared = Spared { reserved: [own, None], busy: vec![], released: Some(Default::default()) };
                let mut generator = Generator::of_share(Model::Register, keys, 1, Mix::for_model(Model::Register), share);
                for call in (0..200).map(|_| generator.next_sparing(0, spared.clone())) {
                    let is_overwrite = matches!(call, Call::Write { key, .. } | Call::Cas { key, .. } if key == first);
                    assert!(!is_overwrite, "{keys} keys, {share:?}");
                }
            }
        }
    }
}
