//! Mutual TLS between the machines of one cluster.
//!
//! A cluster has its own certificate authority, whose private key is discarded once it has signed
//! one certificate for each node and one for all clients. A node's certificate has the name
//! `n0.tribunal.invalid` and so on, which both sides check against the IDs in the handshake.

use crate::tcp::connection::Lost;
use crate::tcp::handshake::Stream;
use node::NodeId;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The file with the authority's certificate.
const AUTHORITY: &str = "ca.pem";

/// The name of the certificate that all clients share.
const CLIENT: &str = "client";

/// The first byte of a TLS handshake. A plain one starts with 0, the high byte of its length.
const HANDSHAKE_RECORD: u8 = 0x16;

/// An error in one of a cluster's key files.
#[derive(Debug, thiserror::Error)]
#[error("{}: {source}", .path.display())]
pub struct KeyError {
    /// The file.
    pub path: PathBuf,
    /// The cause. Its kind is `InvalidData` if the file has the wrong content.
    pub source: io::Error,
}

/// A machine's certificate and private key, and the authority that it trusts.
#[derive(Clone)]
pub struct Tls {
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    servers: u16,
}

/// The verified certificate of a dialer.
pub(super) struct Caller {
    certificate: Option<CertificateDer<'static>>,
    servers: u16,
}

impl Caller {
    /// Returns `true` if the dialer may use this ID. Any member may act as a client.
    pub(super) fn may_be(&self, machine: NodeId) -> bool {
        machine.0 >= self.servers
            || self.certificate.as_ref().is_some_and(|certificate| is_for(certificate, machine))
    }
}

impl Tls {
    /// Creates the keys of a cluster of `servers` nodes, and returns each file's name and content.
    ///
    /// # Errors
    ///
    /// Fails if the operating system provides no random numbers.
    pub fn generate(servers: u16) -> io::Result<Vec<(String, String)>> {
        issue(servers).map_err(io::Error::other)
    }

    /// Loads a machine's keys from a directory with the files of [`generate`](Self::generate). Only
    /// the authority's file and the machine's own are needed.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read, or does not hold this machine's keys.
    pub fn load(directory: &Path, machine: NodeId, servers: u16) -> Result<Self, KeyError> {
        let roots = parse(directory.join(AUTHORITY), |pem| {
            let mut roots = RootCertStore::empty();
            roots.add(CertificateDer::from_pem_slice(pem)?)?;
            Ok(Arc::new(roots))
        })?;
        let name = if machine.0 < servers { machine.to_string() } else { CLIENT.to_owned() };
        parse(directory.join(format!("{name}.pem")), |pem| {
            let certificate = CertificateDer::from_pem_slice(pem)?;
            if machine.0 < servers && !is_for(&certificate, machine) {
                return Err(format!("the certificate is not that of {machine}").into());
            }
            let key = PrivateKeyDer::from_pem_slice(pem)?;
            #[expect(deprecated, reason = "the post-quantum provider takes minutes to build")]
            let provider = Arc::new(rustls::crypto::ring::default_provider());
            let verifier =
                WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
            let server = ServerConfig::builder_with_provider(provider.clone())
                .with_safe_default_protocol_versions()?
                .with_client_cert_verifier(verifier.build()?)
                .with_single_cert(vec![certificate.clone()], key.clone_key())?;
            let client = ClientConfig::builder_with_provider(provider)
                .with_safe_default_protocol_versions()?
                .with_root_certificates(roots)
                .with_client_auth_cert(vec![certificate], key)?;
            let (acceptor, connector) = (Arc::new(server).into(), Arc::new(client).into());
            Ok(Self { acceptor, connector, servers })
        })
    }

    pub(super) async fn accept(
        &self,
        stream: TcpStream,
    ) -> Result<(Box<dyn Stream>, Caller), Lost> {
        match self.acceptor.accept(stream).into_fallible().await {
            Ok(stream) => {
                let chain = stream.get_ref().1.peer_certificates();
                let certificate = chain.and_then(|chain| chain.first()).cloned();
                Ok((Box::new(stream), Caller { certificate, servers: self.servers }))
            }
            Err((error, mut stream)) => {
                // Closing with unread data would reset the connection before the dialer has read
                // the alert that says why it is refused.
                let _ = tokio::io::AsyncWriteExt::shutdown(&mut stream).await;
                let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
                Err(error.into())
            }
        }
    }

    pub(super) async fn connect(
        &self,
        to: NodeId,
        stream: TcpStream,
    ) -> Result<Box<dyn Stream>, Lost> {
        let name = ServerName::try_from(dns_name(&to.to_string())).map_err(io::Error::other)?;
        let stream = self.connector.connect(name, stream).await.map_err(|error| {
            let closed = || "the peer closed the connection; it may not use TLS".to_owned();
            Lost::Tls(problem(&error).unwrap_or_else(closed))
        })?;
        Ok(Box::new(stream))
    }
}

/// Returns `true` if the dialer begins a TLS handshake.
pub(super) async fn is_offered(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    Ok(first == [HANDSHAKE_RECORD])
}

/// Explains an error that TLS has caused, or returns `None` for any other.
pub(super) fn problem(error: &io::Error) -> Option<String> {
    let error = error.get_ref()?.downcast_ref::<rustls::Error>()?;
    Some(match error {
        rustls::Error::InvalidCertificate(why) => {
            format!("the peer's certificate is not valid for this cluster ({why})")
        }
        rustls::Error::AlertReceived(alert) => {
            format!("the peer rejected this machine's certificate ({alert:?})")
        }
        _ => error.to_string(),
    })
}

fn dns_name(name: &str) -> String {
    format!("{name}.tribunal.invalid")
}

fn is_for(certificate: &CertificateDer<'_>, node: NodeId) -> bool {
    let name = ServerName::try_from(dns_name(&node.to_string())).ok();
    let parsed = ParsedCertificate::try_from(certificate).ok();
    parsed.zip(name).is_some_and(|(c, name)| rustls::client::verify_server_name(&c, &name).is_ok())
}

/// Reads a file and parses it. Any error names the file.
fn parse<T>(
    path: PathBuf,
    parse: impl FnOnce(&[u8]) -> Result<T, Box<dyn std::error::Error>>,
) -> Result<T, KeyError> {
    let invalid = |error| {
        let message = format!("not a key file from `tribunal keys`: {error}");
        io::Error::new(io::ErrorKind::InvalidData, message)
    };
    let parsed = std::fs::read(&path).and_then(|pem| parse(&pem).map_err(invalid));
    parsed.map_err(|source| KeyError { path, source })
}

fn issue(servers: u16) -> Result<Vec<(String, String)>, rcgen::Error> {
    let (mut authority, key) = (CertificateParams::default(), KeyPair::generate()?);
    authority.distinguished_name.push(DnType::CommonName, "Tribunal cluster authority");
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let mut files = vec![(AUTHORITY.to_owned(), authority.self_signed(&key)?.pem())];
    let issuer = Issuer::new(authority, key);
    let nodes = (0..servers).map(|node| NodeId(node).to_string());
    for name in nodes.chain([CLIENT.to_owned()]) {
        let (mut member, key) = (CertificateParams::new([dns_name(&name)])?, KeyPair::generate()?);
        member.distinguished_name.push(DnType::CommonName, name.as_str());
        member.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        if name != CLIENT {
            member.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        let certificate = member.signed_by(&key, &issuer)?;
        files.push((format!("{name}.pem"), certificate.pem() + &key.serialize_pem()));
    }
    Ok(files)
}
