//! The attribute that runs each of the kernel's tests in its own process.

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Like `#[test]`, but passes the body to `crate::isolation::run`, as a closure.
#[proc_macro_attribute]
pub fn test(_: TokenStream, function: TokenStream) -> TokenStream {
    let code = |text: &str| text.parse::<TokenStream>().expect("valid tokens").into_iter();
    let mut signature: Vec<TokenTree> = function.into_iter().collect();
    let argument = Group::new(Delimiter::Parenthesis, code("||").chain(signature.pop()).collect());
    let call = code("crate::isolation::run").chain([argument.into()]);
    let body = Group::new(Delimiter::Brace, call.collect());
    code("#[test]").chain(signature).chain([body.into()]).collect()
}
