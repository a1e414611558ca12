//! What is wanted of a figure, and whether it is met.

use crate::{Table, cell};

/// A quantity with its bound.
pub struct Goal {
    pub what: String,
    pub bound: Bound,
    /// `None`: not measured.
    pub value: Option<f64>,
}

#[derive(Clone, Copy)]
pub enum Bound {
    AtLeast(f64),
    AtMost(f64),
}

impl Goal {
    /// `None`: not measured.
    pub fn met(&self) -> Option<bool> {
        self.value.map(|value| match self.bound {
            Bound::AtLeast(bound) => value >= bound,
            Bound::AtMost(bound) => value <= bound,
        })
    }
}

/// Each goal with its verdict.
pub fn table(goals: &[Goal]) -> Table {
    let mut table = Table::new(&["goal", "wanted", "measured", ""]);
    for goal in goals {
        let (sign, bound) = match goal.bound {
            Bound::AtLeast(bound) => ("≥", bound),
            Bound::AtMost(bound) => ("≤", bound),
        };
        let verdict = match goal.met() {
            Some(true) => "met",
            Some(false) => "**missed**",
            None => "not measured",
        };
        let wanted = format!("{sign} {bound}");
        table.row(&goal.what, [wanted, cell(goal.value, 2), verdict.into()]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A value equal to the bound meets the goal. A goal without a value is neither met nor missed.
    #[test]
    fn bounds_are_inclusive() {
        for (bound, value, met) in [
            (Bound::AtLeast(0.8), Some(0.8), Some(true)),
            (Bound::AtLeast(0.8), Some(0.79), Some(false)),
            (Bound::AtMost(2.0), Some(2.0), Some(true)),
            (Bound::AtMost(2.0), Some(2.1), Some(false)),
            (Bound::AtMost(2.0), None, None),
        ] {
            let what = String::new();
            assert_eq!(Goal { what, bound, value }.met(), met, "{value:?}");
        }
    }
}
