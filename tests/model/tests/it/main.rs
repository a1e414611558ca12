//! Removes one rule at a time, and the search must find the loss. With all rules, it must find none.

mod data_path;
mod disk_copy_rules;
mod key_rules;
mod recoding_rules;

use std::fmt::Debug;

use strongroom_model::explore::{Model, Report, Verdict, explore};

/// More states than any scene has. A search that reaches this limit is incomplete.
const LIMIT: usize = 4_000_000;

/// Searches a model, and prints the counter-example if there is one.
fn explored<M>(what: &str, model: &M) -> Report<M::Event, M::Violation>
where
    M: Model<Event: Debug, Violation: Debug>,
{
    let report = explore(model, LIMIT);
    eprintln!("{what}: {} states, {} deep", report.states, report.depth);
    if let Verdict::Broken { violation, trace } = &report.verdict {
        trace.iter().for_each(|step| eprintln!("    {step}"));
        eprintln!("    => {violation:?}");
    }
    report
}
