//! Several measurements of one quantity as one figure, and the test whether two figures differ.

use serde::Serialize;

/// Median and spread of several measurements.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Figure {
    pub median: f64,
    pub least: f64,
    pub most: f64,
}

/// How a figure differs from an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The difference can be chance.
    Noise,
    More,
    Less,
}

/// Smaller differences do not matter, however steady the machine is.
pub const NOTICED: f64 = 0.02;

impl Figure {
    /// `None` without measurements.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Option<Self> {
        let mut values: Vec<f64> = values.into_iter().collect();
        values.sort_by(f64::total_cmp);
        let (least, most) = (*values.first()?, *values.last()?);
        let middle = values.len() / 2;
        let median = if values.len() % 2 == 1 {
            values[middle]
        } else {
            f64::midpoint(values[middle - 1], values[middle])
        };
        Some(Self {
            median,
            least,
            most,
        })
    }

    /// A change counts if the medians differ by more than half of both spreads together.
    pub fn change_to(self, new: Self) -> Change {
        let noise = f64::midpoint(self.most - self.least, new.most - new.least);
        let by = new.median - self.median;
        if by.abs() <= noise.max(self.median.abs() * NOTICED) {
            Change::Noise
        } else if by > 0.0 {
            Change::More
        } else {
            Change::Less
        }
    }

    /// The median, and the least and the most in parentheses.
    pub fn text(self, digits: usize) -> String {
        let Self {
            median,
            least,
            most,
        } = self;
        format!("{median:.digits$} ({least:.digits$}–{most:.digits$})")
    }
}

/// NaN without values.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    Figure::of(values).map_or(f64::NAN, |figure| figure.median)
}

/// The smallest time that this percentage of times does not exceed. Zero without times.
///
/// # Panics
/// If a time is NaN.
pub fn percentile<T: Copy + Default + PartialOrd>(times: &mut [T], percent: usize) -> T {
    times.sort_unstable_by(|one, other| one.partial_cmp(other).expect("a time is a number"));
    let rank = (times.len() * percent).div_ceil(100);
    times
        .get(rank.saturating_sub(1))
        .copied()
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(values: &[f64]) -> Figure {
        Figure::of(values.iter().copied()).expect("some values")
    }

    #[test]
    fn the_median_is_the_middle() {
        let odd = of(&[3.0, 1.0, 2.0]);
        assert_eq!((odd.least, odd.median, odd.most), (1.0, 2.0, 3.0));
        assert_eq!(of(&[4.0, 1.0, 2.0, 3.0]).median, 2.5);
        assert_eq!(Figure::of([]), None);
    }

    #[test]
    fn percentiles_are_of_the_nearest_rank() {
        let mut values: Vec<f64> = (1..=200).rev().map(f64::from).collect();
        assert_eq!(percentile(&mut values, 50), 100.0);
        assert_eq!(percentile(&mut values, 99), 198.0);
        assert_eq!(percentile(&mut [7.0], 99), 7.0);
        assert_eq!(percentile::<f64>(&mut [], 50), 0.0);
    }

    /// A change counts if it exceeds the spread of both runs and is large enough to matter.
    #[test]
    fn noise_is_no_change() {
        let old = of(&[9.0, 10.0, 11.0]);
        for (new, change) in [
            (of(&[10.0, 11.0, 12.0]), Change::Noise),
            (of(&[7.5, 8.0, 8.1]), Change::Less),
            (of(&[12.4, 12.5, 12.6]), Change::More),
            (of(&[5.0, 8.0, 11.0]), Change::Noise),
        ] {
            assert_eq!(old.change_to(new), change, "{new:?}");
        }
        assert_eq!(of(&[10.0]).change_to(of(&[10.1])), Change::Noise);
        assert_eq!(of(&[10.0]).change_to(of(&[9.5])), Change::Less);
    }
}
