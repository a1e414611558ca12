//! The names of labels, for commands that show or take a label.

use anyhow::{Context, Result};
use client::RemoteMetadata;
use messages::LabelNames;
use std::fmt;
use std::str::FromStr;
use types::label::ParseLabelError;
use types::label_catalogue::ParseNamesError;
use types::spelling::composed;
use types::{Label, LabelCatalogue};

/// A label on a command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LabelArg {
    /// In numbers.
    Label(Label),
    /// In names, which only the cluster can read.
    Names(String),
}

impl Default for LabelArg {
    fn default() -> Self {
        Self::Label(Label::default())
    }
}

impl fmt::Display for LabelArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Label(label) => label.fmt(f),
            Self::Names(text) => f.write_str(text),
        }
    }
}

/// Every name has a letter, so other texts are refused at once.
impl FromStr for LabelArg {
    type Err = ParseLabelError;

    fn from_str(text: &str) -> Result<Self, ParseLabelError> {
        match text.parse() {
            Ok(label) => Ok(Self::Label(label)),
            Err(_) if text.contains(char::is_alphabetic) => Ok(Self::Names(composed(text))),
            Err(error) => Err(error),
        }
    }
}

impl LabelArg {
    pub fn resolve(&self, names: &LabelCatalogue) -> Result<Label> {
        match self {
            Self::Label(label) => Ok(label.clone()),
            Self::Names(text) => Ok(names.parse(text)?),
        }
    }

    /// The label, by the names that metadata servers know.
    pub async fn resolve_at(&self, servers: &RemoteMetadata) -> Result<Label> {
        let names = match self {
            Self::Label(_) => LabelCatalogue::default(),
            Self::Names(_) => names_at(servers).await?,
        };
        self.resolve(&names)
    }
}

/// Whether a command failed because of a label on its command line.
pub fn is_unknown_label(error: &anyhow::Error) -> bool {
    error.downcast_ref::<ParseNamesError>().is_some()
}

/// The names that metadata servers know: all.
pub async fn names_at(servers: &RemoteMetadata) -> Result<LabelCatalogue> {
    let entries = servers.labels().await;
    let entries = entries.context("asking for the names of labels")?;
    Ok(LabelCatalogue::of_checked(entries))
}
