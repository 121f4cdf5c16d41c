//! Resolves a file's imports from memory, and its type names with prost-reflect.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
};
use prost_reflect::{DescriptorError, DescriptorPool, FileDescriptor, MessageDescriptor};

use super::compiled_option::Options;
use super::limits::{self, DEFINITIONS, LOCATIONS, NAME_BYTES, PACKAGE_PARTS, RANGES, invalid};
use super::lower::{MARK, enum_number, lower, written};
use super::parser::parse;
use super::repair::repair;
use super::source::{Source, each_message, full_name, is_map_entry};
use super::token::is_identifier;
use super::{builtin, descriptor};
use crate::limits::SCHEMA_BYTES;
use crate::schema::{Reference, SchemaError};

/// The name of the schema's own file in the pool and in errors.
pub(super) const ROOT: &str = "<schema>";

/// A schema in either form as .proto text, without the custom options of a descriptor.
pub(super) fn text_of<'a>(name: &str, schema: &'a str) -> Result<Cow<'a, str>, SchemaError> {
    if !descriptor::is_serialized(schema) {
        return Ok(Cow::Borrowed(schema));
    }
    let text = descriptor::to_text(name, schema, &mut Options::new(None))?;
    limits::check(text.len(), SCHEMA_BYTES, "bytes in the text of a descriptor")?;
    Ok(Cow::Owned(text))
}

/// The text of a descriptor with its custom options, which its linked form defines.
pub(super) fn text_with_options(
    descriptor: &str,
    source: &Source,
    pool: &DescriptorPool,
) -> Result<String, SchemaError> {
    let mut reader = Options::new(Some(pool));
    let text = descriptor::to_text(ROOT, descriptor, &mut reader)?;
    limits::check(text.len(), SCHEMA_BYTES, "bytes in the text of a descriptor")?;
    // Clients send no references for these.
    let is_known = |path: &str| {
        ["google/protobuf/", "google/type/", "confluent/"].iter().any(|one| path.starts_with(one))
    };
    let mut imports = source.file.dependency.iter().filter(|path| !is_known(path));
    match (reader.undefined, imports.find(|path| pool.get_file_by_name(path).is_none())) {
        (Some(number), Some(import)) => Err(invalid(format!(
            "the descriptor has the option number {number}, which would be lost without its \
             definition; add a reference named \"{import}\" for the import of that name"
        ))),
        _ => Ok(text),
    }
}

pub(super) struct Linked {
    /// The first file of its pool.
    pub(super) file: FileDescriptor,
    /// Why no compiler takes the file, which may still be stored.
    pub(super) fault: Option<SchemaError>,
    /// The same, if the meaning of records is in doubt.
    pub(super) ambiguity: Option<SchemaError>,
}

/// Links a file. An import without a reference is an error only if one of its types is needed.
pub(super) fn link(root: &Source, references: &[Reference<'_>]) -> Result<Linked, SchemaError> {
    let mut checker = Checker::default();
    let (files, missing) = load(root, references, &mut checker)?;
    let explain = |error: DescriptorError| {
        let line = error.line().map(|line| format!(":{}", line + 1)).unwrap_or_default();
        let why = error.to_string();
        let parts = why.split(MARK).map(|part| part.trim_start_matches(char::is_numeric));
        let mut why =
            format!("{}{line}: {}", error.file().unwrap_or(ROOT), String::from_iter(parts));
        if let Some(import) = &missing {
            why += &format!("; add a reference named \"{import}\" for the import of that name");
        }
        invalid(why)
    };
    let (mut fault, mut ambiguity) = (checker.fault, None);
    let pool = match pool_of(files).map_err(explain) {
        Ok(pool) => pool,
        Err(error) => {
            let (mut files, _) = load(root, references, &mut Checker::default())?;
            ambiguity = (!repair(&mut files)?).then(|| error.clone());
            fault = Some(error);
            pool_of(files).map_err(explain)?
        }
    };
    for message in pool.all_messages() {
        check_maps(&message)?;
        ambiguity = ambiguity.or_else(|| shared_number(&message));
    }
    let file = pool.get_file_by_name(ROOT).expect("the file was added");
    Ok(Linked { file, fault: fault.or_else(|| ambiguity.clone()), ambiguity })
}

/// The pool keeps no lines, but an error has one.
fn pool_of(mut files: Vec<FileDescriptorProto>) -> Result<DescriptorPool, DescriptorError> {
    let with_lines =
        files.iter().all(|file| file.source_code_info.is_some()).then(|| files.clone());
    files.iter_mut().for_each(|file| file.source_code_info = None);
    let mut pool = DescriptorPool::new();
    let again = |files| DescriptorPool::new().add_file_descriptor_protos(files).err();
    let added = pool.add_file_descriptor_protos(files);
    added.map(|()| pool).map_err(|error| with_lines.and_then(again).unwrap_or(error))
}

/// The custom options of two libraries may have one number, which no record notices.
fn shared_number(message: &MessageDescriptor) -> Option<SchemaError> {
    let name = Some(message.full_name()).filter(|name| !name.starts_with("google.protobuf."))?;
    let mut numbers = HashSet::new();
    let number = message
        .extensions()
        .map(|one| one.number())
        .find(|number| !numbers.insert(*number) || message.get_field(*number).is_some())?;
    Some(invalid(format!("two extensions of {name} have number {number}")))
}

/// Refuses what prost-reflect links, but could not decode.
fn check_maps(message: &MessageDescriptor) -> Result<(), SchemaError> {
    let name = message.full_name();
    if message.fields().any(|field| field.is_group() && field.is_map())
        || message.extensions().any(|extension| extension.is_map())
    {
        return Err(invalid(format!("a group or an extension of {name} is a map")));
    }
    Ok(())
}

/// The file with its direct and indirect imports, and the first import that was not found.
fn load(
    root: &Source,
    references: &[Reference<'_>],
    checker: &mut Checker,
) -> Result<(Vec<FileDescriptorProto>, Option<String>), SchemaError> {
    let references: HashMap<_, _> = references.iter().map(|one| (one.name, one.text)).collect();
    let mut files = vec![checker.file(root)?];
    let mut places = HashMap::from([(ROOT.to_owned(), Some(0))]);
    let (mut imports, mut missing) = (Vec::new(), None);
    while let Some(file) = files.get_mut(imports.len()) {
        let public: HashSet<_> = file.public_dependency.drain(..).collect();
        file.weak_dependency.clear();
        let mut found = Vec::new();
        for (at, name) in std::mem::take(&mut file.dependency).into_iter().enumerate() {
            checker.name("", &name)?;
            if !places.contains_key(&name) {
                let file = match references.get(name.as_str()) {
                    Some(schema) => Some(parse(&name, &text_of(&name, schema)?)?),
                    None => builtin::file(&name).map(Source::of),
                };
                places.insert(name.clone(), file.as_ref().map(|_| files.len()));
                files.extend(file.map(|file| checker.file(&file)).transpose()?);
            }
            match places[&name] {
                Some(place) => found.push((place, public.contains(&(at as i32)))),
                None => missing = missing.or(Some(name)),
            }
        }
        imports.push(found);
    }
    // prost-reflect follows only one level of public imports, and may never end on several.
    for (at, visible) in visible_files(&imports, &files, checker)?.into_iter().enumerate() {
        files[at].dependency = visible.into_iter().map(|at| files[at].name().into()).collect();
    }
    Ok((files, missing))
}

/// For each file, the files that it imports and those that these import in public.
fn visible_files(
    imports: &[Vec<(usize, bool)>],
    files: &[FileDescriptorProto],
    checker: &mut Checker,
) -> Result<Vec<Vec<usize>>, SchemaError> {
    let mut visible = vec![Vec::new(); imports.len()];
    let mut exported: Vec<Option<HashSet<usize>>> = vec![None; imports.len()];
    let mut is_entered = vec![false; imports.len()];
    let mut stack = vec![(0, 0)];
    while let Some((file, next)) = stack.pop() {
        is_entered[file] = true;
        if let Some(&(import, _)) = imports[file].get(next) {
            stack.push((file, next + 1));
            if !is_entered[import] {
                stack.push((import, 0));
            } else if exported[import].is_none() {
                return Err(invalid(format!("{} imports itself", files[import].name())));
            }
            continue;
        }
        let (mut all, mut public) = (HashSet::new(), HashSet::from([file]));
        for &(import, is_public) in &imports[file] {
            let theirs = exported[import].as_ref().expect("imports are finished first");
            checker.count(theirs.len())?;
            all.extend(theirs);
            public.extend(theirs.iter().filter(|_| is_public));
        }
        (visible[file], exported[file]) = (Vec::from_iter(all), Some(public));
    }
    Ok(visible)
}

/// Refuses what would make prost-reflect panic, or take memory or time out of proportion.
#[derive(Default)]
struct Checker {
    definitions: usize,
    locations: usize,
    enums: usize,
    /// The first breach of a rule that linking does not depend on.
    fault: Option<SchemaError>,
}

impl Checker {
    fn blame(&mut self, why: &str) {
        self.fault.get_or_insert_with(|| invalid(why));
    }

    fn identifier(&mut self, name: &str) {
        if !is_identifier(name) {
            self.blame(&format!(
                "the name '{name}' may have only letters, digits and underscores, \
                 and no digit first"
            ));
        }
    }

    fn definition(&mut self, scope: &str, name: &str) -> Result<(), SchemaError> {
        self.identifier(written(name));
        self.name(scope, written(name))
    }

    fn count(&mut self, definitions: usize) -> Result<(), SchemaError> {
        self.definitions += definitions;
        limits::check(self.definitions, DEFINITIONS, "definitions in a schema and its imports")
    }

    fn name(&mut self, scope: &str, name: &str) -> Result<(), SchemaError> {
        limits::check(scope.len() + name.len(), NAME_BYTES, "bytes in a full name or a path")?;
        self.count(1)
    }

    fn file(&mut self, source: &Source) -> Result<FileDescriptorProto, SchemaError> {
        let mut file = lower(source, &mut self.enums)?;
        let package = file.package().to_owned();
        self.name("", &package)?;
        limits::check(package.split('.').count(), PACKAGE_PARTS, "parts in a package's name")?;
        self.locations += file.source_code_info.get_or_insert_default().location.len();
        file.source_code_info.take_if(|_| self.locations > LOCATIONS);
        each_message(&mut file, &mut |message, name, _| self.message(message, name))?;
        self.fields(&mut file.extension, &package)?;
        self.enums(&file.enum_type, &package)?;
        for service in &file.service {
            self.definition(&package, service.name())?;
            let scope = full_name(&package, service.name());
            service.method.iter().try_for_each(|method| self.definition(&scope, method.name()))?;
        }
        Ok(file)
    }

    fn message(&mut self, message: &mut DescriptorProto, name: &str) -> Result<(), SchemaError> {
        self.count(1)?;
        self.identifier(message.name());
        self.fields(&mut message.field, name)?;
        self.fields(&mut message.extension, name)?;
        self.enums(&message.enum_type, name)?;
        message.oneof_decl.iter().try_for_each(|oneof| self.definition(name, oneof.name()))?;
        let reserved = message.reserved_range.iter().map(|one| (one.start(), one.end() - 1));
        let open = message.extension_range.iter().map(|one| (one.start(), one.end() - 1));
        self.ranges(reserved.chain(open).collect(), name)?;
        let names = message.field.iter().map(FieldDescriptorProto::name);
        self.reserved_names(&message.reserved_name, names, name)?;
        if is_map_entry(message) && !has_key_and_value(message) {
            let why = "needs a key = 1 of an integer, bool or string type, and a value = 2";
            self.blame(&format!("the map entry {name} {why}"));
            message.options = None;
        }
        // prost-reflect reads `map_entry`, `packed` and `allow_alias` by the pool's own types.
        let flag = match name {
            "google.protobuf.MessageOptions" => 7,
            "google.protobuf.FieldOptions" | "google.protobuf.EnumOptions" => 2,
            _ => return Ok(()),
        };
        let is_flag = |field: &FieldDescriptorProto| {
            (field.number(), field.r#type(), field.label()) == (flag, Type::Bool, Label::Optional)
        };
        match message.field.iter().any(is_flag) {
            true => Ok(()),
            false => Err(invalid(format!("{name} differs from Protobuf's own message"))),
        }
    }

    fn fields(&mut self, all: &mut [FieldDescriptorProto], scope: &str) -> Result<(), SchemaError> {
        for field in all {
            self.definition(scope, field.name())?;
            // Each is a linear search of the enum. `check_defaults` covers the schema's own.
            field.default_value.take_if(|_| field.type_name.is_some());
        }
        Ok(())
    }

    fn enums(&mut self, all: &[EnumDescriptorProto], scope: &str) -> Result<(), SchemaError> {
        for one in all {
            self.definition(scope, one.name())?;
            one.value.iter().try_for_each(|value| self.definition(scope, value.name()))?;
            let name = full_name(scope, one.name());
            let reserved = one.reserved_range.iter().map(|range| (range.start(), range.end()));
            self.ranges(reserved.collect(), &name)?;
            let names = one.value.iter().map(|value| written(value.name()));
            self.reserved_names(&one.reserved_name, names, &name)?;
        }
        Ok(())
    }

    fn ranges(&mut self, mut ranges: Vec<(i32, i32)>, owner: &str) -> Result<(), SchemaError> {
        limits::check(ranges.len(), RANGES, "reserved and extension ranges in a message or enum")?;
        ranges.sort_unstable();
        if let Some((start, last)) = ranges.iter().find(|(start, last)| last < start) {
            self.blame(&format!("the range {start} to {last} of {owner} is empty"));
        }
        if let Some(pair) = ranges.windows(2).find(|pair| pair[1].0 <= pair[0].1) {
            self.blame(&format!("two ranges of {owner} contain {}", pair[1].0));
        }
        self.count(ranges.len())
    }

    fn reserved_names<'a>(
        &mut self,
        reserved: &[String],
        mut used: impl Iterator<Item = &'a str>,
        owner: &str,
    ) -> Result<(), SchemaError> {
        let names: HashSet<_> = reserved.iter().map(String::as_str).collect();
        if let Some(name) = used.find(|name| names.contains(name)) {
            self.blame(&format!("{owner} uses the reserved name '{name}'"));
        }
        self.count(reserved.len())
    }
}

fn has_key_and_value(entry: &DescriptorProto) -> bool {
    let field = |number: i32| {
        let found = entry.field.iter().find(|field| field.number() == number);
        found.filter(|field| field.label() != Label::Repeated && field.r#type() != Type::Group)
    };
    let is_key = |key: &FieldDescriptorProto| {
        key.type_name.is_none() && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
    };
    entry.field.len() == 2 && field(1).is_some_and(is_key) && field(2).is_some()
}

/// Gives a file the full type names of its linked form.
pub(super) fn qualify(
    file: &mut FileDescriptorProto,
    linked: &FileDescriptor,
) -> Result<(), SchemaError> {
    let (pool, linked) = (linked.parent_pool(), linked.file_descriptor_proto());
    for (service, linked) in file.service.iter_mut().zip(&linked.service) {
        for (method, linked) in service.method.iter_mut().zip(&linked.method) {
            method.input_type.clone_from(&linked.input_type);
            method.output_type.clone_from(&linked.output_type);
        }
    }
    qualify_fields(&mut file.extension, &linked.extension, pool);
    each_message(file, &mut |message, name, _| {
        let linked = pool
            .get_message_by_name(name)
            .ok_or_else(|| invalid(format!("{name} is no message")))?;
        qualify_fields(&mut message.field, &linked.descriptor_proto().field, pool);
        qualify_fields(&mut message.extension, &linked.descriptor_proto().extension, pool);
        Ok(())
    })
}

fn qualify_fields(
    fields: &mut [FieldDescriptorProto],
    linked: &[FieldDescriptorProto],
    pool: &DescriptorPool,
) {
    for (field, linked) in fields.iter_mut().zip(linked) {
        if field.r#type.is_none() {
            let is_enum = pool.get_enum_by_name(linked.type_name()).is_some();
            field.set_type(if is_enum { Type::Enum } else { Type::Message });
        }
        field.type_name.clone_from(&linked.type_name);
        if field.extendee.is_some() {
            field.extendee.clone_from(&linked.extendee);
        }
    }
}

/// Checks the defaults of enums in a qualified file.
pub(super) fn check_defaults(
    file: &mut FileDescriptorProto,
    pool: &DescriptorPool,
) -> Result<(), SchemaError> {
    let check = |field: &FieldDescriptorProto| {
        if let (Some(kind), Some(default)) = (&field.type_name, &field.default_value)
            && pool.get_enum_by_name(kind).and_then(|one| enum_number(&one, default)).is_none()
        {
            let name = field.name();
            return Err(invalid(format!("the default {default} of {name} is no value of {kind}")));
        }
        Ok(())
    };
    file.extension.iter().try_for_each(check)?;
    each_message(file, &mut |message, _, _| {
        message.field.iter().chain(&message.extension).try_for_each(check)
    })
}
