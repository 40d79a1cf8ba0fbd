//! Checks a list of faults. The table of kinds is in a higher crate, so the compiler looks it up.

use proc_macro2::TokenStream;
use quote::quote_spanned;
use syn::LitStr;

/// Returns items that compile only if a service has each fault of a list such as `crash,cut`.
pub(crate) fn check(list: &LitStr) -> TokenStream {
    let text = list.value();
    let names = text.split(',').map(str::trim);
    let names = names.filter(|name| !["", "default"].contains(name) && text.trim() != "none");
    let names = names.map(|name| name.trim_prefix('-'));
    quote_spanned! {list.span()=> #(
        const _: () = ::core::assert!(
            ::tribunal::__private::is_service_kind(#names),
            "{}",
            ::tribunal::__private::NO_SERVICE_KIND
        );
    )*}
}
