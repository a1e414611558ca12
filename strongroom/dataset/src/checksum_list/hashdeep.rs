//! Lists of hashdeep, as its `FILEFORMAT` describes them.
//!
//! ```text
//! %%%% HASHDEEP-1.0
//! %%%% size,md5,sha256,filename
//! ## Invoked from: /home/ada
//! 4,098f…,9f86…,/home/ada/set/a, b.txt
//! ```
//!
//! This is not CSV: nothing is quoted, and further commas belong to the name.

use super::algorithm::{ALGORITHMS, NAMES, parse_sum};
use super::lines::{is_remark, lines};
use super::{excerpt, plain_word};
use crate::listed_sum::ListedSum;
use anyhow::{Context, Result, ensure};
use std::io::BufRead;

const HEADER: &str = "%%%% ";
const FORMAT: &str = "HASHDEEP-";

/// What the header says about the lines after it.
struct Columns {
    count: usize,
    /// The column with the preferred algorithm, and its name.
    sum: usize,
    algorithm: &'static str,
}

pub(super) fn is_list(text: impl BufRead) -> bool {
    let first = lines(text).map_while(Result::ok).find(|it| !is_remark(it));
    first.is_some_and(|line| line.starts_with(&format!("{HEADER}{FORMAT}")))
}

/// Lists that were appended to each other have a header each.
pub(super) fn read(
    text: impl BufRead,
    each: &mut dyn FnMut(ListedSum) -> Result<()>,
) -> Result<()> {
    let mut columns = None;
    for (number, line) in (1..).zip(lines(text)) {
        let (line, at_line) = (line?, || format!("line {number}"));
        let line = line.trim_start_matches('\u{feff}');
        match line.strip_prefix(HEADER) {
            Some(format) if format.starts_with(FORMAT) => columns = None,
            Some(names) => columns = Some(Columns::parse(names).with_context(at_line)?),
            None if is_remark(line) => {}
            None => {
                let columns = columns.as_ref().context("no header names the columns");
                each(
                    columns
                        .and_then(|it| it.entry(line, number))
                        .with_context(at_line)?,
                )?;
            }
        }
    }
    Ok(())
}

impl Columns {
    fn parse(header: &str) -> Result<Self> {
        let names: Vec<String> = header.split(',').map(plain_word).collect();
        ensure!(
            matches!(&names[..], [size, .., name] if size == "size" && name == "filename"),
            "the columns must begin with size and end with filename"
        );
        // Only the name tells Whirlpool from SHA-512.
        let (sum, algorithm) = ALGORITHMS
            .iter()
            .find_map(|(_, known, _)| Some((names.iter().position(|it| it == known)?, *known)))
            .with_context(|| {
                format!("no column has {NAMES}; make the list with hashdeep -c sha256")
            })?;
        Ok(Self {
            count: names.len(),
            sum,
            algorithm,
        })
    }

    fn entry(&self, line: &str, number: u64) -> Result<ListedSum> {
        let cells: Vec<&str> = line.splitn(self.count, ',').collect();
        let name = cells.get(self.count - 1).filter(|name| !name.is_empty());
        let name = name
            .filter(|_| cells[0].trim().parse::<u64>().is_ok())
            .with_context(|| {
                format!(
                    "this does not have the columns of the header: {:?}",
                    excerpt(line)
                )
            })?;
        Ok(ListedSum::new(
            (*name).to_owned(),
            Some(parse_sum(cells[self.sum], Some(self.algorithm))?),
            number,
        ))
    }
}
