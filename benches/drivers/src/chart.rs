//! A run as an SVG chart: a bar for each case and server, with the spread as a line.

use crate::figure::Figure;
use crate::run::Run;
use crate::s3::rows::{Case, Kind};
use crate::s3::table;
use anyhow::Result;
use std::fmt::Write;

/// Pixels, as all lengths here.
const LABEL: f64 = 330.0;
const WIDTH: f64 = 900.0;
const BAR: f64 = 13.0;
const GAP: f64 = 12.0;
const TOP: f64 = 52.0;
/// Room for the number after the longest bar.
const BEHIND: f64 = 60.0;
const COLOURS: [&str; 7] = [
    "#1f5fa8", "#b9bec5", "#5a9e56", "#c98a2b", "#8b5ea8", "#6fb1d8", "#a8605e",
];

/// The bars of one case, each with the index of its series.
pub(crate) struct Group {
    pub(crate) title: String,
    pub(crate) bars: Vec<(usize, Figure)>,
}

/// The chart of a run of `bench s3`.
pub(crate) fn of(run: &Run) -> Result<String> {
    let servers = table::servers(run);
    let drawn = |case: &Case| {
        let kinds = [
            Kind::Get,
            Kind::Ranges,
            Kind::GetSmall,
            Kind::Put,
            Kind::Parts,
            Kind::PutSmall,
        ];
        kinds.contains(&case.row.kind) && case.cache != "warm" && run.cases.contains_key(&case.id())
    };
    let group = |case: Case| {
        let title = format!("{}, {} {}", case.row.title, case.scheme, case.cache);
        let found = servers.iter().enumerate();
        let bars =
            found.filter_map(|(index, server)| Some((index, run.speed(&case.id(), server)?)));
        Group {
            title: title.trim().into(),
            bars: bars.collect(),
        }
    };
    let groups: Vec<Group> = Case::all().filter(drawn).map(group).collect();
    draw("GB/s, more is better", &servers, &groups)
}

/// Draws a chart that is readable on light and dark pages.
pub(crate) fn draw(caption: &str, series: &[&str], groups: &[Group]) -> Result<String> {
    let most = groups
        .iter()
        .flat_map(|group| &group.bars)
        .map(|(_, figure)| figure.most);
    let scale = (WIDTH - LABEL - BEHIND) / most.fold(0.1, f64::max);
    let mut body = String::new();
    let mut y = TOP;
    for Group { title, bars } in groups {
        let middle = y + BAR * bars.len() as f64 / 2.0 + 4.0;
        let at = LABEL - 10.0;
        writeln!(
            body,
            r#"<text x="{at}" y="{middle:.1}" text-anchor="end">{title}</text>"#
        )?;
        for (index, figure) in bars {
            let end = LABEL + figure.median * scale;
            let (width, colour) = (figure.median * scale, COLOURS[index % COLOURS.len()]);
            let (from, to) = (LABEL + figure.least * scale, LABEL + figure.most * scale);
            let (centre, below, behind) = (y + BAR / 2.0, y + BAR - 3.0, to.max(end) + 5.0);
            let height = BAR - 2.0;
            writeln!(
                body,
                r#"<rect x="{LABEL}" y="{y:.1}" width="{width:.1}" height="{height}" fill="{colour}"/>
<line x1="{from:.1}" x2="{to:.1}" y1="{centre:.1}" y2="{centre:.1}"/>
<text x="{behind:.1}" y="{below:.1}" class="figure">{:.2}</text>"#,
                figure.median
            )?;
            y += BAR;
        }
        y += GAP;
    }
    let mut head = String::new();
    for (index, name) in series.iter().enumerate() {
        let x = LABEL + (WIDTH - LABEL) * index as f64 / series.len() as f64;
        let colour = COLOURS[index % COLOURS.len()];
        writeln!(
            head,
            r#"<rect x="{x}" y="18" width="11" height="11" fill="{colour}"/><text x="{}" y="28">{name}</text>"#,
            x + 16.0
        )?;
    }
    Ok(format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {y:.0}" font-family="sans-serif" font-size="12">
<style>text {{ fill: #444 }} .figure {{ font-size: 10px }} line {{ stroke: #d0342c }}
@media (prefers-color-scheme: dark) {{ text {{ fill: #ccc }} }}</style>
<text x="10" y="28">{caption}</text>
{head}{body}</svg>
"##
    ))
}
