//! Statistics for small sets of runs. Only [`prediction_limit`] assumes a distribution.
//!
//! Values may be infinite, which stands for a time that never ended. They must not be NaN.

/// The quantile of the normal distribution that 0.5 % exceed.
const Z_995: f64 = 2.576;
/// The chance of a false difference on each side of [`shift_interval`].
const TAIL: f64 = 0.005;
/// Up to this number of pairs, [`shift_interval`] counts the orders exactly.
const EXACT_PAIRS_MAX: usize = 1_000;
/// The quantiles of Student's t distribution that 1 % exceed, by degrees of freedom. Each applies until the next.
const T_99: [(usize, f64); 12] = [
    (1, 31.821),
    (2, 6.965),
    (3, 4.541),
    (4, 3.747),
    (5, 3.365),
    (6, 3.143),
    (7, 2.998),
    (8, 2.896),
    (9, 2.821),
    (12, 2.681),
    (19, 2.539),
    (40, 2.423),
];

/// An estimate with its confidence interval.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Estimate {
    /// The best estimate.
    pub value: f64,
    /// The lower end of the interval.
    pub low: f64,
    /// The upper end of the interval.
    pub high: f64,
    /// The chance that such an interval contains the true value, from 0 to 1.
    pub confidence: f64,
}

fn sorted(values: impl IntoIterator<Item = f64>) -> Vec<f64> {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    values
}

/// The estimate from sorted values, whose interval leaves out `outside` of them at each end.
fn estimate(values: &[f64], outside: usize, confidence: f64) -> Option<Estimate> {
    let last = values.len().checked_sub(1)?;
    let below = values[last / 2];
    let above = values[last.div_ceil(2)];
    let value = if below == -above { 0.0 } else { below.midpoint(above) };
    Some(Estimate { value, low: values[outside], high: values[last - outside], confidence })
}

/// The median, with the narrowest interval of order statistics that has a confidence of 95 %. Fewer than six values
/// give their whole range, with a lower confidence. `None`: there are no values.
pub fn median(values: &[f64]) -> Option<Estimate> {
    let n = values.len() as f64;
    // The logarithm of the chance that exactly `outside` values are below the true median.
    let mut chance = n * 0.5_f64.ln();
    let mut outside = 0;
    let mut tail = chance.exp();
    while outside < values.len() / 2 {
        chance += ((n - outside as f64) / (outside as f64 + 1.0)).ln();
        if tail + chance.exp() > 0.025 {
            break;
        }
        outside += 1;
        tail += chance.exp();
    }
    estimate(&sorted(values.iter().copied()), outside, 1.0 - 2.0 * tail)
}

/// How much larger `b` is than `a`: the estimate of Hodges and Lehmann, with the 99 % interval of the Mann-Whitney U
/// test. Ties make the interval safer. `None`: no order of so few values is that unlikely.
pub fn shift_interval(a: &[f64], b: &[f64]) -> Option<Estimate> {
    let outside = critical_u(a.len(), b.len())?;
    let differences =
        a.iter().flat_map(|a| b.iter().map(move |b| if a == b { 0.0 } else { b - a }));
    estimate(&sorted(differences), outside, 1.0 - 2.0 * TAIL)
}

/// The largest U whose chance, with all smaller ones, is at most [`TAIL`] for samples of these sizes.
fn critical_u(n: usize, m: usize) -> Option<usize> {
    let pairs = n * m;
    if pairs > EXACT_PAIRS_MAX {
        let deviation = (pairs as f64 * (n + m + 1) as f64 / 12.0).sqrt();
        let u = pairs as f64 / 2.0 - Z_995 * deviation - 0.5;
        return (u >= 0.0).then_some(u as usize);
    }
    // The number of orders with each U, for `i` values against `j`: the largest value is of one sample or the other.
    let mut orders = vec![vec![1.0]; m + 1];
    for i in 1..=n {
        for j in 1..=m {
            let mut counts = orders[j - 1].clone();
            counts.resize(i * j + 1, 0.0);
            counts[j..].iter_mut().zip(&orders[j]).for_each(|(count, more)| *count += more);
            orders[j] = counts;
        }
    }
    let limit = TAIL * orders[m].iter().sum::<f64>();
    let sums = orders[m].iter().scan(0.0, |sum, count| {
        *sum += count;
        Some(*sum)
    });
    sums.take_while(|sum| *sum <= limit).count().checked_sub(1)
}

/// The value that one more run stays below with a chance of 99 %, if the finite values have a normal distribution.
/// `None`: there are fewer than two.
pub fn prediction_limit(values: &[f64]) -> Option<f64> {
    let (_, t) = T_99.iter().rfind(|(freedom, _)| *freedom < values.len())?;
    let n = values.len() as f64;
    let mean = values.iter().sum::<f64>() / n;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (n - 1.0);
    Some(mean + t * (variance * (1.0 + 1.0 / n)).sqrt())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn up_to(n: u32) -> Vec<f64> {
        (1..=n).map(f64::from).collect()
    }

    #[test]
    fn critical_values_are_those_of_the_tables() {
        let sizes = [(1, 1), (4, 4), (3, 8), (3, 9), (4, 6), (5, 5), (10, 10), (20, 20), (0, 9)];
        let expected = [None, None, None, Some(0), Some(0), Some(0), Some(16), Some(105), None];
        assert_eq!(sizes.map(|(n, m)| critical_u(n, m)), expected);
        // The approximation continues the exact values.
        assert_eq!((critical_u(30, 30), critical_u(40, 40)), (Some(276), Some(531)));
    }

    #[test]
    fn median_has_the_interval_of_the_tables() {
        let interval = |n| median(&up_to(n)).map(|m| (m.value, m.low, m.high));
        assert_eq!(interval(0), None);
        assert_eq!(interval(1), Some((1.0, 1.0, 1.0)));
        assert_eq!(interval(10), Some((5.5, 2.0, 9.0)));
        assert_eq!(interval(100), Some((50.5, 40.0, 61.0)));
        assert_eq!(interval(10_000), Some((5_000.5, 4_902.0, 5_099.0)));
        assert!((median(&up_to(3)).unwrap().confidence - 0.75).abs() < 1e-9);
    }

    #[test]
    fn infinite_values_rank_last() {
        let never = [f64::INFINITY; 5];
        assert_eq!(shift_interval(&up_to(5), &never).unwrap().low, f64::INFINITY);
        assert_eq!(shift_interval(&never, &never).unwrap().high, 0.0);
    }

    #[test]
    fn prediction_needs_two_values() {
        assert_eq!(prediction_limit(&[1.0]), None);
        assert!((prediction_limit(&up_to(5)).unwrap() - 9.49).abs() < 0.01);
    }
}
