//! Follows the `mod` declarations of a crate, and collects the paths that lead from one part to another.

use crate::tokens::Token::{self, Group, Text};
use crate::tokens::parse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The importing files, by the importing part and the imported part.
pub(crate) type Imports = BTreeMap<String, BTreeMap<String, BTreeSet<PathBuf>>>;

pub(crate) fn between_parts(root: &Path, read: &dyn Fn(&Path) -> Option<String>) -> Imports {
    let source = read(root).unwrap_or_else(|| panic!("{} is missing", root.display()));
    let tokens = parse(&source);
    let mut walk = Walk {
        folder: root.parent().expect("a file is in a folder"),
        read,
        owners: owners(root, &tokens),
        imports: Imports::new(),
    };
    walk.visit(root, &[], &tokens);
    walk.imports
}

/// The part behind each name in the root.
fn owners<'a>(root: &Path, tokens: &[Token<'a>]) -> BTreeMap<&'a str, &'a str> {
    let mut owners = BTreeMap::new();
    for pair in tokens.windows(2) {
        if let [Text("mod"), Text(part)] = pair {
            owners.insert(*part, *part);
        }
    }
    let uses = tokens.split(|it| *it == Text("use")).skip(1);
    for UsedPath { segments, name } in uses.flat_map(|tree| expand(&[], tree)) {
        let first = segments.iter().find(|it| **it != "crate");
        if let Some(&part) = first.and_then(|it| owners.get(it)) {
            assert!(name != "*", "{}: import by name, not *", root.display());
            owners.entry(name).or_insert(part);
        }
    }
    owners
}

struct Walk<'a> {
    folder: &'a Path,
    read: &'a dyn Fn(&Path) -> Option<String>,
    owners: BTreeMap<&'a str, &'a str>,
    imports: Imports,
}

impl Walk<'_> {
    fn visit(&mut self, file: &Path, module: &[&str], mut tokens: &[Token<'_>]) {
        while !tokens.is_empty() {
            let mut consumed = 1;
            match tokens {
                [Text("mod"), Text(name), Text(";"), ..] => {
                    self.visit_file(&[module, &[name]].concat());
                }
                [Text("mod"), Text(name), Group('{', inner), ..] => {
                    self.visit(file, &[module, &[name]].concat(), inner);
                    consumed = 3;
                }
                [Text("crate" | "super"), Text("::"), ..] => {
                    for path in expand(&[], tokens) {
                        self.record(file, module, &path.segments);
                    }
                }
                [Group(_, inner), ..] => self.visit(file, module, inner),
                _ => {}
            }
            tokens = &tokens[consumed..];
        }
    }

    fn visit_file(&mut self, module: &[&str]) {
        let stem = self.folder.join(module.join("/"));
        let (source, file) = [stem.with_extension("rs"), stem.join("mod.rs")]
            .into_iter()
            .find_map(|file| Some(((self.read)(&file)?, file)))
            .unwrap_or_else(|| panic!("the module {} has no file", stem.display()));
        self.visit(&file, module, &parse(&source));
    }

    fn record(&mut self, file: &Path, module: &[&str], segments: &[&str]) {
        let mut absolute = module.to_vec();
        for &segment in segments {
            match segment {
                "crate" => absolute.clear(),
                "super" => _ = absolute.pop(),
                name => absolute.push(name),
            }
        }
        let (Some(&from), Some(&name)) = (module.first(), absolute.first()) else {
            return;
        };
        assert!(name != "*", "{}: import by name, not *", file.display());
        if let Some(&to) = self.owners.get(name).filter(|to| **to != from) {
            let imported = self.imports.entry(from.into()).or_default();
            imported.entry(to.into()).or_default().insert(file.into());
        }
    }
}

struct UsedPath<'a> {
    segments: Vec<&'a str>,
    /// The last segment, or what follows `as`.
    name: &'a str,
}

/// The paths with which `tokens` begin: `a::{b, c}` is `a::b` and `a::c`.
fn expand<'a>(prefix: &[&'a str], tokens: &[Token<'a>]) -> Vec<UsedPath<'a>> {
    match tokens {
        [Group('{', inner), ..] => inner
            .split(|it| *it == Text(","))
            .flat_map(|branch| expand(prefix, branch))
            .collect(),
        [Text(segment), rest @ ..] => {
            let mut segments = prefix.to_vec();
            if *segment != "self" {
                segments.push(segment);
            }
            let name = match rest {
                [Text("::"), rest @ ..] => return expand(&segments, rest),
                [Text("as"), Text(alias), ..] => *alias,
                _ => *segments.last().unwrap_or(segment),
            };
            vec![UsedPath { segments, name }]
        }
        _ => Vec::new(),
    }
}
