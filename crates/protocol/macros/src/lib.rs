//! The macros. `#[tribunal::test]` expands to an ordinary `#[test]` that passes the function and
//! its package's details to `tribunal::__private`.

mod faults;
mod plain;

use proc_macro::TokenStream;
use proc_macro2::TokenTree;
use quote::{ToTokens as _, quote};
use syn::meta::ParseNestedMeta;
use syn::{Error, ExprArray, FnArg, ItemFn, LitBool, LitInt, LitStr, parse_macro_input};

/// Runs a test in simulation, once for each of many seeds.
///
/// The function's signature selects the kind of test:
///
/// | function | kind of test |
/// |---|---|
/// | `fn name()` or `async fn name()` | a *plain test*: this attribute replaces `#[test]` or `#[tokio::test]` |
/// | `async fn name(trial: Trial)` | a service test, with machines, clients and faults. See `tribunal::service` |
/// | `fn name() -> Sweep` | a crash test of a storage engine, whose options are the methods of `Sweep`. See `tribunal::store` |
///
/// The first two may return a `Verdict` or a `Result`, and fail if they panic. A plain test gets
/// virtual time, simulated sockets and files, and a seeded order of threads. It gets no faults,
/// unless it lists `pause` or `delay`. With `#[should_panic]`, it must panic under every seed.
///
/// All kinds need 64-bit Linux with glibc. On other platforms, such as macOS, the test compiles
/// and is listed as ignored. If you run it there with `--include-ignored`, it fails and says why.
///
/// # Options
///
/// Separate them with commas, as in `#[tribunal::test(seeds = 500, faults = "crash,partition")]`.
///
/// | option | default | meaning |
/// |---|---|---|
/// | `seeds = 500` | 200 | the number of cases |
/// | `calls = 50` | 40, or 20 with programs | the most operations in a case |
/// | `faults = "crash,partition"` | `"default"`, or none without clients | the kinds of faults, which `FaultKind` lists, or `"none"` |
/// | `fault_period = "30s"` | usually 2 s; some faults last up to a minute | the longest period of faults. Set it if your timeouts are longer. It turns off quiet gaps |
/// | `call_timeout = "5s"` | usually 1 s, and up to 10 s | how long a client waits for an answer |
/// | `startup_time = "10s"` | none | how long calls and `heal` wait for a node that is slow to start |
/// | `finish_timeout = "1h"` | 15 minutes | how long the test may run after the faults. A plain test has no limit |
/// | `deadline_s = 60` | 20 | the limit on a case's real time, in seconds |
/// | `flavor = "multi_thread"` | each in half of the cases | the nodes' tokio runtime: this, or `"current_thread"` |
/// | `worker_threads = 2`, `start_paused = true` | 4, `false` | as for `#[tokio::test]`; only for a plain test |
/// | `allow_caught_panics = true` | `true` only for a plain test | accepts a panic that the service survives |
/// | `available_during = "upgrade"` | none | the faults under which every operation must succeed |
/// | `name_server = true` | with `dns` or `new_address` | programs resolve names through DNS |
/// | `disk = "ext4"` | what any of the three may lose | assumes one file system: this, `"xfs"` or `"btrfs"` |
/// | `posix = true` | `false` | a power loss may also reorder directory operations; the same as `disk = "posix"` |
/// | `io_errors = true` | `false` | any call on a disk may fail with `EIO` or `ENOSPC`, or be short |
/// | `marks = ["recovered"]` | none | the marks that some case must reach |
/// | `shared_statics = ["LEDGER"]` | none | the statics of which the test and its nodes have one copy, which survives a crash |
/// | `expected = "delivery / lost"` | `"holds"` | passes only if it finds a failure whose signature starts like this. `"violated"` accepts any |
/// | `ignore(signature = "service / ended", message = "bad epoch")` | none | a known failure, whose cases count as unchecked. `message` is an optional text that it must contain. Can be repeated |
/// | `allow_unchecked = ["crash", "Delete"]` | none | the faults that no result needs to follow, and the operations that need not succeed |
/// | `unsimulated = [("msgget", "ENOSYS")]` | none | system calls that are not simulated, and the errors that they return |
/// | `shrink = false` | `true` | reports a failing case without shrinking it |
/// | `shrink_runs = 500` | a minute's worth, or 150 with programs | the most runs for shrinking |
/// | `features = "a,b"` | none | has no effect, because cases run in the test's own build |
#[proc_macro_attribute]
pub fn test(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut asked = Arguments::default();
    let has_options = !arguments.is_empty();
    let parser = syn::meta::parser(|meta| asked.take(&meta));
    parse_macro_input!(arguments with parser);
    let function = parse_macro_input!(item as ItemFn);
    let test = if function.sig.inputs.is_empty() {
        plain::expand(&asked, has_options, &function)
    } else {
        expand_trial(&asked, &function)
    };
    test.unwrap_or_else(|error| error.to_compile_error()).into()
}

/// Derives what operations, results, messages, records and configurations need: `Clone`,
/// `PartialEq`, `Eq`, `Hash`, `Debug`, and serde's `Serialize` and `Deserialize`.
///
/// Put it on a struct or an enum, in the test of a protocol or of a service. Your package needs no
/// dependency on serde. Further derives and `#[serde]` attributes go below it.
#[proc_macro_attribute]
pub fn message(arguments: TokenStream, item: TokenStream) -> TokenStream {
    parse_macro_input!(arguments as syn::parse::Nothing);
    let item = proc_macro2::TokenStream::from(item);
    let derived = quote! {
        #[derive(Clone, PartialEq, Eq, Hash, Debug)]
        #[derive(::tribunal::serde::Serialize, ::tribunal::serde::Deserialize)]
        #[serde(crate = "::tribunal::serde")]
        #item
    };
    derived.into()
}

const KNOWN: &str = "expected seeds, faults, calls, deadline_s, expected, ignore, \
                     allow_unchecked, unsimulated, shrink, shrink_runs, fault_period, \
                     call_timeout, finish_timeout, startup_time, marks, allow_caught_panics, \
                     disk, posix, io_errors, name_server, available_during, flavor, \
                     worker_threads, start_paused, shared_statics or features";
/// The options that take a number.
const NUMBERS: [&str; 2] = ["seeds", "deadline_s"];
const LISTS: [&str; 4] = ["marks", "shared_statics", "allow_unchecked", "unsimulated"];
const SWITCHES: [&str; 4] = ["shrink", "allow_caught_panics", "io_errors", "name_server"];
const TIMES: [&str; 4] = ["fault_period", "call_timeout", "finish_timeout", "startup_time"];

/// The parsed options of `#[tribunal::test]`.
#[derive(Default)]
struct Arguments {
    faults: Option<LitStr>,
    /// Whether `disk` or `posix = true` has been given.
    has_disk: bool,
    runtime: plain::Runtime,
    /// A pair of a signature and a message for each known failure.
    ignore: Vec<proc_macro2::TokenStream>,
    /// Assignments to fields of `options`, which is an `Attribute`.
    options: proc_macro2::TokenStream,
}

impl Arguments {
    fn take(&mut self, meta: &ParseNestedMeta<'_>) -> Result<(), Error> {
        let number = || meta.value()?.parse::<LitInt>();
        let string = |example: &str| {
            let message = format!("expected a string, such as {example:?}");
            meta.value()?.parse::<LitStr>().map_err(|error| Error::new(error.span(), message))
        };
        if let Some(field) = meta.path.get_ident().filter(|name| NUMBERS.iter().any(|n| name == n))
        {
            let value = number()?;
            value.base10_parse::<u64>()?;
            self.options.extend(quote!(options.#field = #value;));
        } else if meta.path.is_ident("faults") {
            self.faults = Some(string("crash,partition")?);
        } else if meta.path.is_ident("features") {
            string("a,b")?;
        } else if meta.path.is_ident("calls") {
            let calls = number()?;
            calls.base10_parse::<u16>()?;
            self.options.extend(quote!(options.calls = ::core::option::Option::Some(#calls);));
        } else if meta.path.is_ident("shrink_runs") {
            let runs: u64 = number()?.base10_parse()?;
            self.options.extend(quote!(options.shrink_runs = ::core::option::Option::Some(#runs);));
        } else if meta.path.is_ident("expected") {
            let expected = string("violated")?.value();
            let violated = expected != "holds";
            self.options.extend(quote!(options.violated = #violated;));
            if expected.contains(" / ") {
                let some = quote!(::core::option::Option::Some(#expected));
                self.options.extend(quote!(options.expected = #some;));
            } else if expected != "holds" && expected != "violated" {
                return Err(meta.error(r#"expected "holds", "violated" or a signature"#));
            }
        } else if meta.path.is_ident("ignore") {
            self.ignore.push(known_failure(meta)?);
        } else if meta.path.is_ident("available_during") {
            let list = string("upgrade")?;
            self.options.extend(faults::check(&list));
            self.options.extend(quote!(options.available_during = #list;));
        } else if TIMES.iter().any(|name| meta.path.is_ident(name)) {
            let field = &meta.path;
            let nanos = nanos(&string("5s")?)?;
            let time = quote!(::core::time::Duration::from_nanos(#nanos));
            self.options.extend(quote!(options.#field = ::core::option::Option::Some(#time);));
        } else if LISTS.iter().any(|name| meta.path.is_ident(name)) {
            let field = &meta.path;
            let list = meta.value()?.parse::<ExprArray>()?;
            self.options.extend(quote!(options.#field = &#list;));
        } else if SWITCHES.iter().any(|name| meta.path.is_ident(name)) {
            let field = &meta.path;
            let value = meta.value()?.parse::<LitBool>()?;
            self.options.extend(quote!(options.#field = #value;));
        } else if meta.path.is_ident("posix") {
            if meta.value()?.parse::<LitBool>()?.value {
                self.set_disk(meta, "posix")?;
            }
        } else if meta.path.is_ident("disk") {
            self.set_disk(meta, &string("ext4")?.value())?;
        } else if meta.path.is_ident("flavor") {
            let multi_thread = match string("multi_thread")?.value().as_str() {
                "multi_thread" => true,
                "current_thread" => false,
                _ => return Err(meta.error("expected \"current_thread\" or \"multi_thread\"")),
            };
            self.options.extend(
                quote!(options.multi_thread = ::core::option::Option::Some(#multi_thread);),
            );
            self.runtime.multi_thread = multi_thread;
        } else if meta.path.is_ident("worker_threads") {
            self.runtime.worker_threads = Some(number()?.base10_parse()?);
        } else if meta.path.is_ident("start_paused") {
            self.runtime.start_paused = meta.value()?.parse::<LitBool>()?.value;
        } else {
            return Err(meta.error(KNOWN));
        }
        Ok(())
    }

    fn set_disk(&mut self, meta: &ParseNestedMeta<'_>, name: &str) -> Result<(), Error> {
        let model = match name {
            "default" => quote!(Default),
            "ext4" => quote!(Ext4),
            "xfs" => quote!(Xfs),
            "btrfs" => quote!(Btrfs),
            "posix" => quote!(Posix),
            _ => return Err(meta.error(r#"expected "default", "ext4", "xfs", "btrfs" or "posix""#)),
        };
        if std::mem::replace(&mut self.has_disk, true) {
            return Err(meta.error("expected only one `disk`, or `posix = true`"));
        }
        self.options.extend(quote!(options.disk = ::tribunal::__private::DiskModel::#model;));
        Ok(())
    }
}

/// Parses `(signature = "…", message = "…")`.
fn known_failure(meta: &ParseNestedMeta<'_>) -> Result<proc_macro2::TokenStream, Error> {
    let mut signature = String::new();
    let mut message = String::new();
    meta.parse_nested_meta(|key| {
        let text = match key.path.get_ident().map(ToString::to_string).as_deref() {
            Some("signature") => &mut signature,
            Some("message") => &mut message,
            _ => return Err(key.error("expected `signature` or `message`")),
        };
        *text = key.value()?.parse::<LitStr>()?.value();
        Ok(())
    })?;
    if !signature.contains(" / ") {
        return Err(meta.error("expected a `signature`, as a failure's report prints it"));
    }
    Ok(quote!((#signature, #message)))
}

/// Parses a time such as `"1m 30s"`.
fn nanos(text: &LitStr) -> Result<u64, Error> {
    match humantime::parse_duration(&text.value()) {
        Ok(time) if (1..=86_400_000).contains(&time.as_millis()) => Ok(time.as_nanos() as u64),
        _ => Err(Error::new_spanned(text, "expected a time from \"1ms\" to \"24h\"")),
    }
}

/// Returns the attribute that ignores a test where it cannot run, unless the test has its own: the
/// compiler warns about a second one. The test's `cfg_attr`s are already expanded.
fn ignore_if_unsupported(function: &ItemFn) -> Option<proc_macro2::TokenStream> {
    let is_ignored = function.attrs.iter().any(|attribute| attribute.path().is_ident("ignore"));
    (!is_ignored).then(|| {
        quote! {
            #[cfg_attr(
                not(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64")),
                ignore = "needs Linux with glibc"
            )]
        }
    })
}

/// Expands `async fn name(trial: Trial)`.
fn expand_trial(asked: &Arguments, function: &ItemFn) -> Result<proc_macro2::TokenStream, Error> {
    let signature = &function.sig;
    if signature.asyncness.is_none() || signature.inputs.len() != 1 {
        let what = "expected a function without arguments, or `async fn name(trial: Trial)`";
        return Err(Error::new_spanned(signature, what));
    }
    asked.runtime.check(signature)?;

    let expects_clients = match &signature.inputs[0] {
        FnArg::Typed(trial) => starts_clients(
            function.block.to_token_stream(),
            &trial.pat.to_token_stream().to_string(),
        ),
        FnArg::Receiver(_) => false,
    };
    let body = if expects_clients { quote!(TrialWithClients) } else { quote!(Trial) };
    let settings = settings(asked, function, body);
    let report = quote!(::tribunal::__private::run_trial(options, __body));
    let run = quote!(#settings ::tribunal::__private::conclude(#report););
    Ok(ordinary_test(asked, function, run))
}

/// Returns whether some code calls a method of `trial` that starts clients or a script.
fn starts_clients(code: proc_macro2::TokenStream, trial: &str) -> bool {
    const METHODS: [&str; 4] = ["clients", "requests", "script", "script_requests"];
    let tokens = Vec::from_iter(code);

    (0..tokens.len()).any(|index| match &tokens[index..] {
        [TokenTree::Group(group), ..] => starts_clients(group.stream(), trial),
        [TokenTree::Ident(receiver), TokenTree::Punct(dot), TokenTree::Ident(method), ..] => {
            receiver == trial && dot.as_char() == '.' && METHODS.iter().any(|name| method == name)
        }
        _ => false,
    })
}

/// Returns a `#[test]` with the function's name. In `run`, the function is called `__body`.
fn ordinary_test(
    asked: &Arguments,
    function: &ItemFn,
    run: proc_macro2::TokenStream,
) -> proc_macro2::TokenStream {
    let ItemFn { attrs, vis, sig, block, .. } = function;
    let name = &sig.ident;
    let platform = ignore_if_unsupported(function);

    let check = asked.faults.as_ref().map(faults::check);

    // Inner attributes at the start of the body are among `attrs`.
    let attrs = attrs.iter().map(|attribute| &attribute.meta);
    quote! {
        #check
        #(#[#attrs])*
        #platform
        #[::core::prelude::v1::test]
        #vis fn #name() {
            #sig #block
            // The function's name could be that of a variable below.
            let __body = #name;
            #run
        }
    }
}

/// Returns the expression for a test's path, which starts with its crate's name.
fn path_of(function: &ItemFn) -> proc_macro2::TokenStream {
    let name = function.sig.ident.to_string();
    quote!(::core::concat!(::core::module_path!(), "::", #name))
}

/// Defines the variable `options`. `body` is a variant of `BodyKind`.
fn settings(
    Arguments { faults, ignore, options, .. }: &Arguments,
    function: &ItemFn,
    body: proc_macro2::TokenStream,
) -> proc_macro2::TokenStream {
    let faults = faults.as_ref().map_or_default(LitStr::value);
    let name = path_of(function);
    quote! {
        let options = &mut ::tribunal::__private::Attribute::new(
            #name,
            ::core::env!("CARGO_MANIFEST_DIR"),
            ::tribunal::__private::BodyKind::#body,
        );
        options.faults = #faults;
        options.ignore = &[#(#ignore),*];
        #options
    }
}
