//! Reads the mangled names of Rust functions, and spells them in one way for both manglings.
//!
//! From Rust 1.97 on, rustc uses *v0* mangling by default, whose names say more than the *legacy*
//! ones. Lists of trusted functions and saved preemptions must match both:
//!
//! | mangling | name |
//! |---|---|
//! | legacy | `shop::Stock<T>::take::{{closure}}` |
//! | v0 | `<shop::Stock<u8>>::take::<u32>::{closure#0}` |
//! | [`plain_name`] | `shop::Stock::take::{{closure}}` |

/// A crate, as a mangled name has it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Crate<'a> {
    pub(crate) name: &'a [u8],
    /// Tells crates with the same name apart.
    hash: &'a [u8],
}

impl<'a> Crate<'a> {
    /// Returns the root of the v0-mangled path at the start of `rest`.
    ///
    /// A path starts with one tag for each of its levels, and then has the root. For an item of an
    /// `impl`, that is the path of the block, and not of its type.
    pub(crate) fn of_path(mut rest: &'a [u8]) -> Option<Self> {
        loop {
            rest = match rest {
                [b'N', _, rest @ ..] | [b'I' | b'Y', rest @ ..] => rest,
                [b'M' | b'X', rest @ ..] => split_hash(rest).1,
                [b'C', root @ ..] => {
                    let (hash, root) = split_hash(root);
                    return Some(Self { name: split_identifier(root)?.0, hash });
                }
                _ => return None,
            };
        }
    }
}

/// Returns whether a v0-mangled path is that of a closure or an `async` block.
pub(crate) fn is_closure(path: &[u8]) -> bool {
    path.starts_with(b"NC") || path.starts_with(b"INC")
}

/// Splits off a disambiguator, which is `s`, a number and `_`.
pub(crate) fn split_hash(name: &[u8]) -> (&[u8], &[u8]) {
    let end = name.iter().position(|byte| *byte == b'_').filter(|_| name.starts_with(b"s"));
    name.split_at(end.map_or(0, |end| end + 1))
}

/// Splits off an identifier, which has its length before it.
pub(crate) fn split_identifier(name: &[u8]) -> Option<(&[u8], &[u8])> {
    let (digits, rest) = name.split_at(name.iter().position(|byte| !byte.is_ascii_digit())?);
    let len = str::from_utf8(digits).ok()?.parse().ok()?;
    rest.strip_prefix(b"_").unwrap_or(rest).split_at_checked(len)
}

/// Returns the [`plain_name`] of a symbol. Symbols of other languages stay as they are.
pub(crate) fn demangle(symbol: &[u8]) -> String {
    plain_name(&format!("{:#}", backtrace::SymbolName::new(symbol)))
}

/// Removes what only one mangling has from a demangled name: type arguments, the numbers of
/// closures, and the brackets around the type of an inherent method.
pub fn plain_name(name: &str) -> String {
    without_type_brackets(&without_closure_numbers(&without_arguments(name)))
}

/// Removes the type arguments from a path.
///
/// Arguments follow a name, as in `buy<u8>`. With v0 mangling, a function has them as in
/// `buy::<u8>`. The brackets of `<T as Trait>::f` and of `a::<impl Foo>::f` hold no arguments.
pub(crate) fn without_arguments(path: &str) -> String {
    let mut plain = String::new();
    let mut depth = 0;
    let path = path.replace("->", "");
    for (index, character) in path.char_indices() {
        match character {
            '<' if depth > 0 || plain.ends_with(|c: char| c.is_alphanumeric() || c == '_') => {
                depth += 1;
            }
            '<' if plain.ends_with("::") && !path[index..].starts_with("<impl ") => {
                plain.truncate(plain.len() - "::".len());
                depth += 1;
            }
            '>' if depth > 0 => depth -= 1,
            _ if depth > 0 => {}
            _ => plain.push(character),
        }
    }
    plain
}

/// Turns `{closure#2}` into `{{closure}}`, whose spelling survives a new closure before it.
fn without_closure_numbers(path: &str) -> String {
    let mut parts = path.split("{closure#");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        plain += "{{closure}}";
        plain += part.split_once('}').map_or(part, |(_number, rest)| rest);
    }
    plain
}

/// Turns `<a::Shop>::buy` into `a::Shop::buy`, also inside `<… as Trait>`. The brackets of a type
/// without a path stay, as in `<[u8]>::len`.
fn without_type_brackets(path: &str) -> String {
    let inner = path.trim_start_matches('<');
    let Some(outer) = path[..path.len() - inner.len()].strip_suffix('<') else {
        return path.to_owned();
    };
    match inner.split_once('>') {
        Some((own_type, rest)) if is_path(own_type) && !own_type.contains(" as ") => {
            without_type_brackets(&[outer, own_type, rest].concat())
        }
        _ => path.to_owned(),
    }
}

/// Returns whether a type starts with its crate, unlike `T`, `u8`, `&a::Shop` or `dyn a::Api`.
fn is_path(name: &str) -> bool {
    let is_identifier = |word: &str| word.chars().all(|c| c.is_alphanumeric() || c == '_');
    name.split_once("::").is_some_and(|(first, _)| is_identifier(first))
}

/// Returns the path that says to which crate and module a function belongs, given its
/// [`plain_name`].
///
/// A method belongs to its type. If that has no path, as with a reference or a slice, the method
/// belongs to its trait, or else to `core`, because no other crate can give such a type methods.
pub(crate) fn home(function: &str) -> &str {
    let method = function.trim_start_matches('<');
    if method.len() == function.len() {
        return function;
    }
    let method = method.trim_start_matches("dyn ");
    if is_path(method) {
        return method;
    }
    method.split_once(" as ").map_or("core::", |(_, of_trait)| of_trait)
}

/// Returns whether a function's [`home`] has one of these beginnings.
pub(crate) fn starts_with_any(function: &str, beginnings: &[&str]) -> bool {
    let home = home(function);
    beginnings.iter().any(|beginning| home.starts_with(beginning))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_manglings_give_one_name() {
        for [legacy, v0, plain] in [
            [
                "shop::Stock<T>::take::{{closure}}",
                "<shop::Stock<u8>>::take::<u32>::{closure#12}",
                "shop::Stock::take::{{closure}}",
            ],
            [
                "<a::Shop<F> as a::Api>::buy",
                "<a::Shop<fn() -> u8> as a::Api>::buy::<<b::C<u8> as b::D>::E, b::f::<u8>>",
                "<a::Shop as a::Api>::buy",
            ],
            [
                "<a::Shop::open::Guard as core::ops::drop::Drop>::drop",
                "<<a::Shop>::open::Guard as core::ops::drop::Drop>::drop",
                "<a::Shop::open::Guard as core::ops::drop::Drop>::drop",
            ],
        ] {
            assert_eq!([legacy, v0, plain].map(plain_name), [plain; 3]);
        }
    }

    #[test]
    fn other_names_stay() {
        for name in ["main.(*Counter).Add", "pthread_mutex_lock", "0x1f40", "<[u8]>::len", "<", ""]
        {
            assert_eq!(plain_name(name), name);
        }
        assert_eq!(plain_name("a::<impl b::Foo<u8>>::f"), "a::<impl b::Foo>::f");
    }

    #[test]
    fn a_method_belongs_to_its_type_or_else_to_its_trait() {
        for (function, crate_name) in [
            ("<shop::Guard as core::ops::drop::Drop>::drop", "shop::"),
            ("<<std::sync::Once>::call::{closure#0} as core::ops::FnOnce<()>>::call_once", "std::"),
            ("<T as shop::Api>::buy", "shop::"),
            ("<&shop::Stock as core::fmt::Debug>::fmt", "core::"),
            ("<dyn shop::Api>::buy", "shop::"),
            ("<*const shop::Stock>::is_null", "core::"),
            ("<[u8]>::starts_with", "core::"),
        ] {
            assert!(starts_with_any(&plain_name(function), &[crate_name]), "{function}");
        }
    }
}
