//! `#[derive(Deserialize)]`. The code that all types share is in `node::reading`.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote};
use syn::{Attribute, Data, DeriveInput, Error, Field, Fields, Ident, LitStr, parse_quote};

const KNOWN: &str = "only `with = \"humantime_serde\"` is supported: use serde's derive";

pub fn derive(input: &DeriveInput) -> Result<TokenStream, Error> {
    if let Some(attribute) = input.attrs.iter().find(|attribute| attribute.path().is_ident("serde"))
    {
        return Err(Error::new_spanned(attribute, KNOWN));
    }
    let (ident, text) = (&input.ident, input.ident.to_string());
    let mut generics = input.generics.clone();
    for parameter in generics.type_params_mut() {
        parameter.bounds.push(parse_quote!(::serde::Deserialize<'de>));
    }
    generics.params.insert(0, parse_quote!('de));
    let ((implement, _, bounds), (_, types, _)) =
        (generics.split_for_impl(), input.generics.split_for_impl());
    let (body, choice) = match &input.data {
        Data::Struct(data) => (structure(&text, &data.fields)?, None),
        Data::Enum(data) => {
            let names = data.variants.iter().map(|variant| variant.ident.to_string());
            let read = data.variants.iter().enumerate().map(|(number, variant)| {
                let last = number + 1 == data.variants.len();
                let number = if last { quote!(_) } else { quote!(#number) };
                let read = self::variant(&text, &variant.ident, &variant.fields)?;
                Ok(quote!(#number => #read,))
            });
            let read = read.collect::<Result<TokenStream, Error>>()?;
            let choice = quote! {
                #[automatically_derived]
                impl #implement ::node::reading::Choice<'de> for #ident #types #bounds {
                    const NAME: &'static str = #text;
                    const VARIANTS: ::node::reading::Names = &[#(#names),*];

                    fn read<__A: ::serde::de::VariantAccess<'de>>(
                        number: usize,
                        variant: __A,
                    ) -> ::core::result::Result<Self, __A::Error> {
                        match number { #read }
                    }
                }
            };
            (quote!(::node::reading::choice(from)), Some(choice))
        }
        Data::Union(_) => return Err(Error::new_spanned(ident, "unions are not supported")),
    };
    Ok(quote! {
        #[automatically_derived]
        impl #implement ::serde::Deserialize<'de> for #ident #types #bounds {
            fn deserialize<__D: ::serde::Deserializer<'de>>(
                from: __D,
            ) -> ::core::result::Result<Self, __D::Error> {
                #body
            }
        }
        #choice
    })
}

fn structure(name: &str, fields: &Fields) -> Result<TokenStream, Error> {
    let Read { nested, made, names } = Read::of(&quote!(Self), fields)?;
    let read = match fields {
        Fields::Unit => quote!(::node::reading::unit(from, #name).map(|()| #made)),
        Fields::Named(_) => quote! {
            let #nested = ::node::reading::record(from, #name, &[#(#names),*])?;
            Ok(#made)
        },
        Fields::Unnamed(all) if all.unnamed.len() == 1 => quote! {
            let field_0 = ::node::reading::newtype(from, #name)?;
            Ok(#made)
        },
        Fields::Unnamed(_) => quote! {
            let #nested = ::node::reading::tuple(from, #name)?;
            Ok(#made)
        },
    };
    Ok(read)
}

fn variant(of: &str, ident: &Ident, fields: &Fields) -> Result<TokenStream, Error> {
    let Read { nested, made, names } = Read::of(&quote!(Self::#ident), fields)?;
    let name = format!("{of}::{ident}");
    let read = match fields {
        Fields::Unit => quote!(variant.unit_variant().map(|()| #made)),
        Fields::Unnamed(all) if all.unnamed.len() == 1 => {
            quote!(variant.newtype_variant().map(|field_0| #made))
        }
        Fields::Named(_) => quote! {
            ::node::reading::record_variant(variant, #name, &[#(#names),*]).map(|#nested| #made)
        },
        Fields::Unnamed(_) => quote! {
            ::node::reading::tuple_variant(variant, #name).map(|#nested| #made)
        },
    };
    Ok(read)
}

/// The generated code that unpacks the fields and constructs the value.
struct Read {
    /// `(field_0, (field_1, ()))`
    nested: TokenStream,
    made: TokenStream,
    names: Vec<String>,
}

impl Read {
    fn of(path: &TokenStream, fields: &Fields) -> Result<Self, Error> {
        let locals: Vec<Ident> = (0..fields.len())
            .map(|at| format_ident!("field_{at}", span = Span::call_site()))
            .collect();
        let nested = locals.iter().rfold(quote!(()), |rest, local| quote!((#local, #rest)));
        let values = fields.iter().zip(&locals).map(|(field, local)| value(field, local));
        let values = values.collect::<Result<Vec<_>, Error>>()?;
        let idents: Vec<&Ident> = fields.iter().filter_map(|field| field.ident.as_ref()).collect();
        let made = match fields {
            Fields::Unit => path.clone(),
            Fields::Named(_) => quote!(#path { #(#idents: #values),* }),
            Fields::Unnamed(_) => quote!(#path(#(#values),*)),
        };
        Ok(Self { nested, made, names: idents.iter().map(ToString::to_string).collect() })
    }
}

/// Generates a field's value from its local variable, unwrapping a human-readable duration.
fn value(field: &Field, local: &Ident) -> Result<TokenStream, Error> {
    let Some(attribute) = field.attrs.iter().find(|attribute| attribute.path().is_ident("serde"))
    else {
        return Ok(quote!(#local));
    };
    if with(attribute)?.value() != "humantime_serde" {
        return Err(Error::new_spanned(attribute, KNOWN));
    }
    Ok(quote!(::humantime_serde::Serde::into_inner(#local)))
}

fn with(attribute: &Attribute) -> Result<LitStr, Error> {
    let mut with = None;
    attribute.parse_nested_meta(|meta| {
        if !meta.path.is_ident("with") {
            return Err(meta.error(KNOWN));
        }
        with = Some(meta.value()?.parse()?);
        Ok(())
    })?;
    with.ok_or_else(|| Error::new_spanned(attribute, KNOWN))
}
