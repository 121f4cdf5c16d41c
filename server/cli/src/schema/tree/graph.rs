//! Gives each file its subject, and puts each file after its imports.

use std::collections::BTreeMap;

use corelog_schema::Format;
use corelog_schema::outline::is_built_in;

use super::files::{Files, Source};
use crate::failure::Failure;
use crate::registry::{Reference, within};
use crate::schema::file::bad_file;

#[derive(PartialEq, Eq)]
pub(super) enum Import {
    /// By `--reference`.
    Stated(Reference),
    /// The name of an earlier node.
    File(String),
    /// A name that no file has.
    Subject(String),
}

pub(super) struct Node {
    pub(super) subject: String,
    pub(super) source: Source,
    pub(super) imports: Vec<Import>,
    /// The files of a cycle that one of the imports closes.
    pub(super) cycle: Option<String>,
}

pub(super) struct Graph<'a> {
    files: Files,
    context: &'a str,
    stated: Vec<Reference>,
    /// By subject, like `seen`.
    roots: BTreeMap<String, Source>,
    seen: BTreeMap<String, Source>,
    /// A chain of imports. Each node has the number of its imports that are done.
    open: Vec<(Node, usize)>,
}

impl<'a> Graph<'a> {
    pub(super) fn new(files: Files, context: &'a str, stated: Vec<Reference>) -> Graph<'a> {
        Graph {
            files,
            context,
            stated,
            roots: BTreeMap::new(),
            seen: BTreeMap::new(),
            open: Vec::new(),
        }
    }

    /// `roots` has subjects with their files.
    pub(super) fn order(mut self, roots: Vec<(String, Source)>) -> Result<Vec<Node>, Failure> {
        self.roots = roots.iter().cloned().collect();
        let mut ordered = Vec::new();
        for (subject, source) in roots {
            self.enter(subject, source)?;
            while let Some((node, done)) = self.open.pop() {
                match node.source.outline.imports.get(done).cloned() {
                    Some(name) => {
                        self.open.push((node, done + 1));
                        self.follow(name)?;
                    }
                    None => ordered.push(node),
                }
            }
        }
        let is_used =
            |name: &String| ordered.iter().any(|it| it.source.outline.imports.contains(name));
        match self.stated.iter().find(|it| !is_used(&it.name)) {
            Some(Reference { name, .. }) => Err(Failure::Usage(format!(
                "no file imports `{name}`; give --reference an import path or an Avro full name"
            ))),
            None => Ok(ordered),
        }
    }

    /// Resolves an import of the last open node.
    fn follow(&mut self, name: String) -> Result<(), Failure> {
        let last = self.open.len() - 1;
        let format = self.open[last].0.source.format;
        let import = if let Some(stated) = self.stated.iter().find(|it| it.name == name) {
            Import::Stated(stated.clone())
        } else if is_built_in(format, &name) {
            return Ok(());
        } else if let Some(source) = self.find(format, &name)? {
            let (name, subject) = (source.name.clone(), within(self.context, &source.name));
            let start = self.open.iter().position(|(node, _)| node.subject == subject);
            self.enter(subject, source)?;
            if let Some(start) = start {
                let cycle = self.open[start..].iter().chain([&self.open[start]]);
                let paths = cycle.map(|(node, _)| node.source.path.display().to_string());
                self.open[last].0.cycle = Some(Vec::from_iter(paths).join(" -> "));
                return Ok(());
            }
            Import::File(name)
        } else {
            Import::Subject(name)
        };
        let imports = &mut self.open[last].0.imports;
        if !imports.contains(&import) {
            imports.push(import);
        }
        Ok(())
    }

    /// The file in the include path, or else the file that becomes the subject `name`.
    fn find(&mut self, format: Format, name: &str) -> Result<Option<Source>, Failure> {
        let root = self.roots.get(&within(self.context, name)).cloned();
        let root = root.map(|source| Source { name: name.to_owned(), ..source });
        Ok(self.files.find(format, name)?.or(root))
    }

    fn enter(&mut self, subject: String, source: Source) -> Result<(), Failure> {
        match self.seen.insert(subject.clone(), source.clone()) {
            None => self.open.push((Node { subject, source, imports: Vec::new(), cycle: None }, 0)),
            Some(first) if first.text == source.text => {}
            Some(first) => {
                let why = format!(
                    "and {} would both be the subject `{subject}`; move one file away, or give it \
                     another subject",
                    source.path.display()
                );
                return Err(bad_file(&first.path, why));
            }
        }
        Ok(())
    }
}
