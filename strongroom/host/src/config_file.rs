//! The configuration file of a server.

use anyhow::{Context, Result};
use std::path::Path;

/// Reads a configuration file. Without one, every key is unset.
pub fn read_config<T: serde::de::DeserializeOwned + Default>(file: Option<&Path>) -> Result<T> {
    let Some(file) = file else {
        return Ok(T::default());
    };
    let text =
        std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))?;
    toml::from_str(&text).with_context(|| format!("in {}", file.display()))
}
