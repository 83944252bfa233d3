//! An HTTP server on the loopback address that `kq push` delivers to. It can be stopped and started again.

use rustls::{ServerConfig, ServerConnection, StreamOwned};
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

#[derive(Clone, Debug)]
pub struct Request {
    pub path: String,
    pub headers: BTreeMap<String, String>,
    pub body: String,
}

/// Returns the status. It may block, to simulate a slow receiver.
type Handler = Box<dyn Fn(&Request) -> u16 + Send + Sync>;

struct Shared {
    handler: Handler,
    answered: Mutex<Vec<(Request, u16)>>,
    in_flight: AtomicUsize,
    in_flight_max: AtomicUsize,
    is_stopped: AtomicBool,
    tls: Mutex<Option<Arc<ServerConfig>>>,
}

pub struct Receiver {
    address: SocketAddr,
    shared: Arc<Shared>,
    acceptor: Option<JoinHandle<()>>,
}

impl Receiver {
    pub fn start(handler: impl Fn(&Request) -> u16 + Send + Sync + 'static) -> Receiver {
        let shared = Arc::new(Shared {
            handler: Box::new(handler),
            answered: Mutex::default(),
            in_flight: AtomicUsize::new(0),
            in_flight_max: AtomicUsize::new(0),
            is_stopped: AtomicBool::new(false),
            tls: Mutex::default(),
        });
        let mut receiver = Receiver { address: ([127, 0, 0, 1], 0).into(), shared, acceptor: None };
        receiver.listen();
        receiver
    }

    /// Starts listening, on the previous port after [`Receiver::stop`].
    pub fn listen(&mut self) {
        let listener = TcpListener::bind(self.address).expect("bind the receiver's port");
        self.address = listener.local_addr().expect("the receiver's address");
        self.shared.is_stopped.store(false, SeqCst);
        let shared = Arc::clone(&self.shared);
        self.acceptor = Some(std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok).take_while(|_| !shared.is_stopped.load(SeqCst)) {
                let shared = Arc::clone(&shared);
                std::thread::spawn(move || accept(&shared, &stream));
            }
        }));
    }

    /// Closes the port. Open connections close at their next request.
    pub fn stop(&mut self) {
        self.shared.is_stopped.store(true, SeqCst);
        let _ = TcpStream::connect(self.address);
        self.acceptor.take().expect("the receiver is running").join().expect("the acceptor ends");
    }

    pub fn url(&self) -> String {
        let scheme = if self.shared.tls.lock().unwrap().is_some() { "https" } else { "http" };
        format!("{scheme}://{}/in", self.address)
    }

    /// Serves new connections with TLS.
    pub fn set_tls(&self, config: ServerConfig) {
        *self.shared.tls.lock().unwrap() = Some(Arc::new(config));
    }

    /// The requests that were answered with `status`.
    pub fn answered(&self, status: u16) -> Vec<Request> {
        let answered = self.shared.answered.lock().unwrap();
        answered.iter().filter(|(_, answer)| *answer == status).map(|(request, _)| request.clone()).collect()
    }

    pub fn in_flight(&self) -> usize {
        self.shared.in_flight.load(SeqCst)
    }

    pub fn in_flight_max(&self) -> usize {
        self.shared.in_flight_max.load(SeqCst)
    }
}

fn accept(shared: &Shared, mut stream: &TcpStream) -> io::Result<()> {
    let tls = shared.tls.lock().unwrap().clone();
    let Some(config) = tls else { return serve(shared, stream) };
    serve(shared, StreamOwned::new(ServerConnection::new(config).map_err(io::Error::other)?, stream))?;
    // Closing with unread data would reset the connection before the client has read an alert.
    io::copy(&mut stream, &mut io::sink()).map(drop)
}

fn serve(shared: &Shared, stream: impl Read + Write) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let head: Vec<String> =
            (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let Some((first, fields)) = head.split_first().filter(|_| !shared.is_stopped.load(SeqCst)) else {
            return Ok(());
        };
        let fields = fields.iter().filter_map(|line| line.split_once(':'));
        let headers: BTreeMap<String, String> =
            fields.map(|(name, value)| (name.to_lowercase(), value.trim().to_owned())).collect();
        let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
        reader.read_exact(&mut body)?;
        let path = first.split(' ').nth(1).unwrap_or_default().to_owned();
        let request = Request { path, headers, body: String::from_utf8_lossy(&body).into_owned() };
        shared.in_flight_max.fetch_max(shared.in_flight.fetch_add(1, SeqCst) + 1, SeqCst);
        let status = (shared.handler)(&request);
        shared.in_flight.fetch_sub(1, SeqCst);
        shared.answered.lock().unwrap().push((request, status));
        let response = format!("HTTP/1.1 {status} Status\r\nlocation: /elsewhere\r\ncontent-length: 0\r\n\r\n");
        reader.get_mut().write_all(response.as_bytes())?;
        reader.get_mut().flush()?;
    }
}
