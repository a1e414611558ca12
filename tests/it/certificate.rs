//! S3 certificates that the operator provides, and the dates of the cluster's own certificates.

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use strongroom_tests::{Cluster, Shape, place, wait_until};

const NOTICED: Duration = Duration::from_secs(10);
const SOON: Duration = Duration::from_secs(90);

/// The operator's own certificate authority.
struct Operator {
    issuer: Issuer<'static, KeyPair>,
    roots: Arc<RootCertStore>,
}

/// A certificate and its key, as in their files.
struct Pair {
    der: CertificateDer<'static>,
    certificate: String,
    key: String,
}

impl Operator {
    fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(Vec::<String>::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let mut roots = RootCertStore::empty();
        roots
            .add(params.self_signed(&key).unwrap().der().clone())
            .unwrap();
        Self {
            issuer: Issuer::new(params, key),
            roots: Arc::new(roots),
        }
    }

    fn issue(&self) -> Pair {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        Pair {
            der: certificate.der().clone(),
            certificate: certificate.pem(),
            key: key.serialize_pem(),
        }
    }

    fn connect(&self, config: &Arc<ClientConfig>, server: SocketAddr) -> Connection {
        let session = ClientConnection::new(config.clone(), server.ip().into()).unwrap();
        let stream = TcpStream::connect(server).unwrap();
        stream
            .set_read_timeout(Some(Duration::from_secs(30)))
            .unwrap();
        Connection(StreamOwned::new(session, stream))
    }

    /// A client that resumes sessions, as real ones do.
    fn client(&self) -> Arc<ClientConfig> {
        let builder = ca::provider::client_builder().with_root_certificates(self.roots.clone());
        Arc::new(builder.with_no_client_auth())
    }
}

/// A connection that stays open.
struct Connection(StreamOwned<ClientConnection, TcpStream>);

impl Connection {
    /// Sends a request without a signature. Whether the right refusal arrives.
    fn answers(&mut self) -> bool {
        let request = b"GET / HTTP/1.1\r\nhost: s3\r\n\r\n";
        let mut answer = [0; 12];
        let sent = self.0.write_all(request).and_then(|()| self.0.flush());
        if sent.is_err() || self.0.read_exact(&mut answer).is_err() {
            return false;
        }
        // Reads the rest of this answer, so that the next one is found at its beginning.
        let mut rest = Vec::new();
        while !rest.ends_with(b"</Error>") {
            let mut byte = [0];
            if self.0.read_exact(&mut byte).is_err() {
                return false;
            }
            rest.push(byte[0]);
        }
        answer == *b"HTTP/1.1 403"
    }

    fn certificate(&self) -> CertificateDer<'static> {
        let chain = self.0.conn.peer_certificates().expect("a handshake");
        chain[0].clone().into_owned()
    }
}

fn files(name: &str) -> [PathBuf; 2] {
    let folder = place::scratch()
        .unwrap()
        .join(format!("{name}-{}", std::process::id()));
    fs::create_dir_all(&folder).unwrap();
    ["cert.pem", "key.pem"].map(|file| folder.join(file))
}

fn write([certificate, key]: &[PathBuf; 2], first: &str, second: &str) {
    fs::write(certificate, first).unwrap();
    fs::write(key, second).unwrap();
}

fn arguments([certificate, key]: &[PathBuf; 2]) -> [String; 4] {
    let text = |path: &Path| path.to_str().unwrap().to_owned();
    [
        "--s3-cert".into(),
        text(certificate),
        "--s3-key".into(),
        text(key),
    ]
}

/// A renewed certificate is used for new connections without a restart, also for clients that would resume a session.
/// Open connections continue. A broken or incomplete renewal changes nothing.
#[test]
fn a_certificate_is_renewed_while_serving() {
    let operator = Operator::new();
    let (first, second) = (operator.issue(), operator.issue());
    let files = files("certificate-files");
    write(&files, &first.certificate, &first.key);
    let arguments = arguments(&files);
    let arguments = arguments.each_ref().map(String::as_str);
    let cluster = Cluster::start_with("certificate", Shape::default(), &arguments).unwrap();
    let server = cluster.endpoints().s3_tls;
    let client = operator.client();
    let seen = || {
        let mut connection = operator.connect(&client, server);
        assert!(connection.answers());
        connection.certificate()
    };
    let mut old = operator.connect(&client, server);
    assert!(old.answers());
    assert_eq!(old.certificate(), first.der);

    let log = || fs::read_to_string(cluster.log()).unwrap();
    let refusals = || log().matches("cannot be used").count();
    // First the new certificate without its key, as in the middle of a renewal; then garbage.
    for (step, (certificate, key)) in [(&*second.certificate, &*first.key), ("garbage", "garbage")]
        .into_iter()
        .enumerate()
    {
        let before = refusals();
        write(&files, certificate, key);
        wait_until("it is noticed", NOTICED, || refusals() > before);
        assert_eq!(seen(), first.der, "step {step}");
    }
    write(&files, &second.certificate, &second.key);
    wait_until("the new one is served", NOTICED, || seen() == second.der);
    for _ in 0..3 {
        assert_eq!(seen(), second.der);
    }
    assert!(old.answers(), "open connections continue");
    assert_eq!(old.certificate(), first.der);
    fs::remove_dir_all(files[0].parent().unwrap()).unwrap();
}

/// Commands work with a certificate that was made for a day, and leave it as it is.
#[test]
fn a_certificate_for_a_day_is_not_renewed() {
    let cluster = Cluster::start("certificate-days").unwrap();
    let file = cluster.data().join("tls/operator.pem");
    let [data, out] = [cluster.data(), &file].map(|path| path.to_str().unwrap());
    let mut make = Vec::from_iter("certificate --role operator --node 2 --days 1".split(' '));
    make.extend(["--data", data, "--out", out]);
    place::run(&place::program().unwrap(), &make).unwrap();
    let made = fs::read(&file).unwrap();
    let listed = cluster.run(&["operator", "ls"]).unwrap();
    assert!(
        listed.status.success() && listed.stderr.is_empty(),
        "{listed:?}"
    );
    assert!(fs::read(&file).unwrap() == made, "it was renewed");
}

/// Servers accept their authority at any date, but clients do not. A certificate of another authority is the way out.
/// Method: the authority gets dates as from a wrong clock, and keeps its key.
#[test]
fn a_cluster_is_not_healthy_while_clients_refuse_its_authority() {
    let mut cluster = Cluster::start("certificate-authority").unwrap();
    let key = fs::read_to_string(cluster.data().join("tls/ca-key.pem")).unwrap();
    for first_year in [3000, 2001] {
        cluster.stop().unwrap();
        let mut params = CertificateParams::default();
        let name = "Strongroom cluster authority";
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.not_before = date_time_ymd(first_year, 1, 1);
        params.not_after = date_time_ymd(first_year + 10, 1, 1);
        let redated = params.self_signed(&KeyPair::from_pem(&key).unwrap());
        fs::write(cluster.data().join("ca.pem"), redated.unwrap().pem()).unwrap();
        cluster.start_again().unwrap();
        let why = format!("refuse the cluster's authority, which is valid only from {first_year}");
        wait_until("the status names the authority", SOON, || {
            let status = cluster.status().unwrap_or_default();
            status["whole"] == false && status["warnings"].to_string().contains(&why)
        });
    }
    cluster.stop().unwrap();
    let (pair, files) = (Operator::new().issue(), files("other-authority"));
    write(&files, &pair.certificate, &pair.key);
    cluster.set("STRONGROOM_S3_CERT", &files[0]);
    cluster.set("STRONGROOM_S3_KEY", &files[1]);
    cluster.start_again().unwrap();
    wait_until("the cluster is whole", SOON, || {
        cluster.status().is_ok_and(|it| it["whole"] == true)
    });
    fs::remove_dir_all(files[0].parent().unwrap()).unwrap();
}

/// A certificate that cannot be used is refused at the start, with the reason.
/// Method: missing files; the key of another certificate; a certificate without a key.
#[test]
fn a_bad_certificate_is_refused_at_start() {
    let operator = Operator::new();
    let (first, second) = (operator.issue(), operator.issue());
    let files = files("bad-certificate-files");
    let arguments = arguments(&files);
    let arguments = arguments.each_ref().map(String::as_str);
    let refused = |name: &str, arguments: &[&str]| {
        let started = Cluster::start_with(name, Shape::default(), arguments);
        format!("{:#}", started.expect_err("it is refused"))
    };
    let message = refused("certificate-missing", &arguments);
    assert!(
        message.contains("cert.pem") && message.contains("exit status: 1"),
        "{message}"
    );
    write(&files, &first.certificate, &second.key);
    let message = refused("certificate-mixed", &arguments);
    assert!(
        message.contains("does not go with the first certificate"),
        "{message}"
    );
    let message = refused("certificate-alone", &arguments[..2]);
    assert!(
        message.contains("--s3-key") && message.contains("exit status: 2"),
        "{message}"
    );
    fs::remove_dir_all(files[0].parent().unwrap()).unwrap();
}
