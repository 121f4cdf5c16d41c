//! Where the fields of a generated message come from.

/// Generates the parts of a message.
pub trait Source {
    /// The bytes of a number or an id.
    fn array<const N: usize>(&mut self) -> [u8; N];
    /// A flag.
    fn flag(&mut self) -> bool;
    /// One of so many, which are not none.
    fn index(&mut self, bound: usize) -> usize;
    /// Whether what may be null is.
    fn is_absent(&mut self) -> bool;
    /// A string.
    fn text(&mut self) -> String;
    /// A string of bytes.
    fn bytes(&mut self) -> Vec<u8>;
    /// An array, element by element.
    fn array_of<T>(&mut self, element: impl FnMut(&mut Self) -> T) -> Vec<T>;
}
