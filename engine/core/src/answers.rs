//! What a call or a request is answered, part by part.

/// The answers to all parts, as they come.
#[derive(Debug)]
pub(crate) struct Answers<T> {
    parts: Vec<Option<T>>,
    open: usize,
}

impl<T> Answers<T> {
    /// None yet, of so many.
    pub(crate) fn new(count: usize) -> Answers<T> {
        Answers { parts: (0..count).map(|_| None).collect(), open: count }
    }

    /// Takes in the answer to a part, unless it has one.
    pub(crate) fn put(&mut self, part: u32, answer: T) {
        if let Some(open @ None) = self.parts.get_mut(part as usize) {
            *open = Some(answer);
            self.open -= 1;
        }
    }

    /// The part is asked again.
    pub(crate) fn reopen(&mut self, part: u32) {
        if let Some(answered @ Some(_)) = self.parts.get_mut(part as usize) {
            *answered = None;
            self.open += 1;
        }
    }

    /// Those that there are.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.parts.iter().flatten()
    }

    /// Takes in the answers of an owner to these parts; whether there are all.
    pub(crate) fn put_all(&mut self, parts: &[u32], answers: Vec<T>) -> bool {
        // One that lacks would give the next one's answer to its partition.
        assert_eq!(answers.len(), parts.len(), "an owner answers each part");
        parts.iter().zip(answers).for_each(|(part, answer)| self.put(*part, answer));
        self.is_whole()
    }

    /// Whether each part has its answer.
    pub(crate) fn is_whole(&self) -> bool {
        self.open == 0
    }

    /// All that there are.
    pub(crate) fn take(&mut self) -> Vec<T> {
        // Unlike `flatten`, this reuses the vector's memory.
        self.take_parts().into_iter().map(|part| part.expect("every part is answered")).collect()
    }

    /// The same, with `missing` for each part that has no answer.
    pub(crate) fn take_or(&mut self, missing: &T) -> Vec<T>
    where
        T: Clone,
    {
        self.take_parts().into_iter().map(|part| part.unwrap_or_else(|| missing.clone())).collect()
    }

    /// The same, with the places of those that lack.
    pub(crate) fn take_parts(&mut self) -> Vec<Option<T>> {
        std::mem::take(&mut self.parts)
    }
}
