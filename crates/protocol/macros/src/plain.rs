//! Expands `#[tribunal::test]` on a function without arguments: an ordinary test, or a sweep.

use crate::{Arguments, ordinary_test, path_of, settings};
use proc_macro2::TokenStream;
use quote::{ToTokens as _, quote};
use std::num::NonZeroUsize;
use syn::{Attribute, Error, ItemFn, LitStr, Meta, ReturnType, Signature, Type};

/// tokio starts a worker for each core, but a run must not depend on its host.
const WORKER_THREADS: usize = 4;

/// The options of `#[tokio::test]`.
#[derive(Default)]
pub(crate) struct Runtime {
    pub(crate) multi_thread: bool,
    pub(crate) worker_threads: Option<NonZeroUsize>,
    pub(crate) start_paused: bool,
}

impl Runtime {
    /// Refuses the options that would have no effect on this function.
    pub(crate) fn check(&self, signature: &Signature) -> Result<(), Error> {
        let is_tuned = self.worker_threads.is_some() || self.start_paused;
        let why = if signature.asyncness.is_none() && (is_tuned || self.multi_thread) {
            "`flavor`, `worker_threads` and `start_paused` need an async function"
        } else if is_tuned && !signature.inputs.is_empty() {
            "`worker_threads` and `start_paused` need a function without arguments"
        } else if self.worker_threads.is_some() && !self.multi_thread {
            "`worker_threads` needs `flavor = \"multi_thread\"`"
        } else if self.start_paused && self.multi_thread {
            "`start_paused` needs `flavor = \"current_thread\"`"
        } else {
            return Ok(());
        };
        Err(Error::new_spanned(signature, why))
    }

    /// Returns the expression for the runtime. It is compiled in the user's crate, because only
    /// their features of tokio provide `start_paused`.
    fn build(&self) -> TokenStream {
        let workers = self.worker_threads.map_or(WORKER_THREADS, NonZeroUsize::get);
        let builder = if self.multi_thread {
            quote!(new_multi_thread().worker_threads(#workers))
        } else if self.start_paused {
            quote!(new_current_thread().start_paused(true))
        } else {
            quote!(new_current_thread())
        };
        quote! {
            ::tribunal::__private::RuntimeBuilder::#builder.enable_all().build().expect("a runtime")
        }
    }
}

pub(crate) fn expand(
    asked: &Arguments,
    has_options: bool,
    function: &ItemFn,
) -> Result<TokenStream, Error> {
    let signature = &function.sig;
    asked.runtime.check(signature)?;

    if let Some(output) = returned_type(signature).filter(|_| signature.asyncness.is_none()) {
        // Only the compiler knows whether an alias stands for a `Sweep` or for a `Result`.
        if !has_options {
            let name = path_of(function);
            let manifest = quote!(::core::env!("CARGO_MANIFEST_DIR"));
            let run = quote!(::tribunal::__private::Returned::test(#name, #manifest, __body););
            return Ok(ordinary_test(asked, function, run));
        }
        if output.to_token_stream().to_string().ends_with("Sweep") {
            let why = "a sweep's options are the methods of `Sweep`";
            return Err(Error::new_spanned(signature, why));
        }
    }

    let call = if signature.asyncness.is_some() {
        let runtime = asked.runtime.build();
        quote!(move || #runtime.block_on(__body()))
    } else {
        quote!(__body)
    };

    // libtest would accept a panic under just one seed, and also any other failure.
    let mut function = function.clone();
    let position =
        function.attrs.iter().position(|attribute| attribute.path().is_ident("should_panic"));
    let call = match position {
        Some(index) => {
            let expected = expected_message(&function.attrs.remove(index))?;
            quote!(move || ::tribunal::__private::should_panic(#expected, #call))
        }
        None => call,
    };

    let settings = settings(asked, &function, quote!(Plain));
    let report = quote!(::tribunal::__private::run_function(options, #call));
    let run = quote!(#settings ::tribunal::__private::conclude(#report););
    Ok(ordinary_test(asked, &function, run))
}

/// Returns a function's return type, unless that is `()`.
fn returned_type(signature: &Signature) -> Option<&Type> {
    let ReturnType::Type(_, output) = &signature.output else { return None };
    let is_unit = matches!(&**output, Type::Tuple(tuple) if tuple.elems.is_empty());
    (!is_unit).then_some(output)
}

/// Returns the text that a `#[should_panic]` expects in the message. It may be empty.
fn expected_message(attribute: &Attribute) -> Result<TokenStream, Error> {
    let mut expected = quote!("");
    match &attribute.meta {
        Meta::Path(_) => {}
        Meta::NameValue(pair) => expected = pair.value.to_token_stream(),
        Meta::List(_) => attribute.parse_nested_meta(|key| {
            if !key.path.is_ident("expected") {
                return Err(key.error("expected `expected = \"…\"`"));
            }
            expected = key.value()?.parse::<LitStr>()?.to_token_stream();
            Ok(())
        })?,
    }
    Ok(expected)
}
