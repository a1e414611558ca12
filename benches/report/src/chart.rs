//! Figures as an SVG chart: a bar for each case and series, with the spread as a line.

use crate::figure::Figure;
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
pub struct Group {
    pub title: String,
    pub bars: Vec<(usize, Figure)>,
}

/// Draws a chart that is readable on light and dark pages.
pub fn draw(caption: &str, series: &[&str], groups: &[Group]) -> Result<String> {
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
