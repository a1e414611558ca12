use super::cycles;
use std::path::Path;

/// The crates in these folders are not part of the product.
const TOOLS: [&str; 3] = ["tests", "benches", "xtask"];
/// This crate is a single part: messages and their errors contain each other.
const ONE_PART: &str = "lib/messages";

#[test]
fn no_import_runs_back_up_between_the_parts_of_a_crate() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let read = |file: &Path| std::fs::read_to_string(workspace.join(file)).ok();
    let manifest = read(Path::new("Cargo.toml")).unwrap();
    let (_, members) = manifest.split_once("\ndefault-members = [").unwrap();
    let (members, _) = members.split_once(']').unwrap();
    let mut members = Vec::from_iter(members.split('"').skip(1).step_by(2).map(Path::new));
    members.retain(|member| !TOOLS.iter().any(|tool| member.starts_with(tool)));
    members.retain(|member| *member != Path::new(ONE_PART));
    assert!(members.contains(&Path::new("gateway")), "{members:?}");

    let mut found = Vec::new();
    for member in members {
        let mut roots = vec![member.join("src/lib.rs"), member.join("src/main.rs")];
        roots.retain(|root| read(root).is_some());
        assert!(!roots.is_empty(), "{} has no sources", member.display());
        found.extend(roots.iter().flat_map(|root| cycles(root, &read)));
    }
    assert!(
        found.is_empty(),
        "parts import each other; move what they share into the lower part, or below both:\n\n{}\n",
        found.join("\n\n")
    );
}

/// The cycles of a crate in which `top` imports `middle`, and `middle` imports `bottom`.
fn cycles_with(bottom: &str) -> Vec<String> {
    let root = "mod top; mod middle; pub mod bottom; pub struct Own;
        pub use top::{Top, inner::{self, Inner as Renamed}}; use crate::top::Private;";
    let files = [
        ("lib.rs", root),
        ("top.rs", "use crate::middle::Middle;"),
        ("middle/mod.rs", "use crate::bottom::Bottom;"),
        ("bottom.rs", bottom),
        ("bottom/upward.rs", "use super::super::top::Top;"),
    ];
    cycles(Path::new("lib.rs"), &|file| {
        let (_, source) = files.iter().find(|(name, _)| Path::new(name) == file)?;
        Some((*source).to_owned())
    })
}

#[test]
fn a_cycle_is_reported_once_with_its_files() {
    let report = [
        "bottom -> top -> middle -> bottom",
        "  bottom imports top in bottom/upward.rs",
        "  top imports middle in top.rs",
        "  middle imports bottom in middle/mod.rs",
    ];
    assert_eq!(cycles_with("mod upward;"), [report.join("\n")]);
}

#[test]
fn a_planted_cycle_is_found_however_the_import_is_written() {
    for bottom in [
        "use crate::middle::Middle;",
        "use crate::{Own, top::{self, Top}};",
        "use crate::top::*;",
        "use super::top;",
        "use super::Top;",
        "use crate::Renamed;",
        "use crate::inner::Inner;",
        "use crate::Private as Other;",
        "mod nested { use super::super::Top; }",
        "fn f<'a>(_: &'a u8) { g(crate::top::make::<u8>()) }",
        r#"fn f() { g('"', '}', '\'', "//", r"\", crate::Top, "") }"#,
        "#[cfg(test)] mod tests {} use crate::Top;",
        "#[cfg(test)] mod tests; use crate::Top;",
        "struct S { #[cfg(test)] a: u8, b: crate::Top }",
        "#[cfg(not(test))] use crate::Top;",
    ] {
        assert_eq!(cycles_with(bottom).len(), 1, "{bottom}");
    }
}

#[test]
fn comments_strings_tests_and_other_names_make_no_cycle() {
    for bottom in [
        "/// See [`crate::Top`].",
        "/* crate::Top */",
        r##"const S: [&str; 2] = ["\" crate::Top", r#"" crate::Top"#];"##,
        "#[cfg(test)] mod upward;",
        "#[cfg(test)] mod tests { use crate::Top; }",
        "#[cfg(test)] use crate::{Top, middle};",
        "#[cfg(test)] fn f<A, B>() -> crate::Top { crate::Top }",
        "mod nested { use super::top; }",
        "use crate::{Own, bottom::{top, Top}};",
        "macro_rules! m { ($name:ident) => { mod $name { use super::*; } } }",
        "use other::top::Top;",
    ] {
        assert!(cycles_with(bottom).is_empty(), "{bottom}");
    }
}

#[test]
#[should_panic(expected = "bottom.rs: import by name")]
fn an_import_of_the_whole_root_is_refused() {
    cycles_with("use super::*;");
}
