//! Replaces the crate `async-net`, which resolves a name for every connection and tries its addresses one by one.
//!
//! `zookeeper-client` takes neither a resolver nor a socket, and giving it IP addresses would lose the hostnames that TLS
//! and Kerberos check. This crate has the one type that the client names, and opens its sockets with the function that
//! kqd sets. It does not depend on `kq-connect`, so that a change of the core does not rebuild the client.
//!
//! Begin with [`set_connect`]:
//!
//! ```
//! async_net::set_connect(|host, port| Err(std::io::Error::other(format!("no route to {host}:{port}"))));
//! let attempt = futures_lite::future::block_on(async_net::TcpStream::connect(("zk1", 2181)));
//! assert_eq!(attempt.unwrap_err().to_string(), "no route to zk1:2181");
//! ```

#![warn(unreachable_pub)]

use async_io::Async;
use futures_lite::io::{AsyncRead, AsyncWrite};
use std::io::{self, IoSlice};
use std::net::{self, Shutdown};
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll};

/// Connects to a host and a port. It may block.
pub type Connect = fn(&str, u16) -> io::Result<net::TcpStream>;

static CONNECT: OnceLock<Connect> = OnceLock::new();

#[derive(Debug)]
pub struct TcpStream(Async<net::TcpStream>);

/// Replaces the standard library's way to connect. Only the first call has an effect.
pub fn set_connect(connect: Connect) {
    let _ = CONNECT.set(connect);
}

impl TcpStream {
    /// If the future is dropped, the attempt runs to its end and its socket is closed.
    pub async fn connect((host, port): (&str, u16)) -> io::Result<TcpStream> {
        let host = host.to_owned();
        let socket = blocking::unblock(move || match CONNECT.get() {
            Some(connect) => connect(&host, port),
            None => net::TcpStream::connect((host, port)),
        });
        Async::new(socket.await?).map(TcpStream)
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_read(cx, bytes)
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(cx, slices)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.0.get_ref().shutdown(Shutdown::Write))
    }
}
