//! Encodes and decodes messages with prost, in buffers about as large as the message.
//!
//! tonic's own codec allocates 8 KiB for every request and for every response. Most responses here have less than 100
//! bytes, and thousands of them may wait for their sockets at the same time.

use std::marker::PhantomData;
use std::sync::OnceLock;

use prost::Message;
use prost::bytes::Buf;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic_prost::{ProstCodec, ProstDecoder};

/// Space for the header of the frame and a small response.
const RESPONSE_BYTES: usize = 128;
/// Space for a request of half this size, because tonic asks for as much again as a message has. The buffer of a larger
/// request grows once, when its size is known.
const REQUEST_BYTES: usize = 1024;
/// Messages that are ready at the same time are sent together up to this size.
const YIELD_BYTES: usize = 32 << 10;

/// Messages above this take milliseconds to encode.
const LARGE_BYTES: usize = 1 << 20;
/// Decoding is slower: every few bytes may be an operation of a transaction.
const LARGE_RECEIVED_BYTES: usize = 256 << 10;

/// Runs the encoding or decoding of a large message where it does not delay other work.
pub type RunAside = fn(&mut dyn FnMut());

static RUN_ASIDE: OnceLock<RunAside> = OnceLock::new();

/// Sets how large messages are encoded and decoded. Only the first call has an effect. Without it, they are treated
/// like all others.
pub fn convert_large_messages_by(aside: RunAside) {
    RUN_ASIDE.get_or_init(|| aside);
}

/// Runs the encoding of a message of this size, aside if it is large.
pub fn run_encoding(bytes: usize, mut encode: impl FnMut()) {
    match RUN_ASIDE.get() {
        Some(aside) if bytes > LARGE_BYTES => aside(&mut encode),
        _ => encode(),
    }
}

/// Encodes `T`, decodes `U`.
pub struct FittingCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for FittingCodec<T, U> {
    fn default() -> Self {
        FittingCodec(PhantomData)
    }
}

impl<T, U> Codec for FittingCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = FittingEncoder<T>;
    type Decoder = FittingDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        FittingEncoder(PhantomData)
    }

    fn decoder(&mut self) -> Self::Decoder {
        FittingDecoder(ProstCodec::<T, U>::raw_decoder(BufferSettings::new(
            REQUEST_BYTES,
            YIELD_BYTES,
        )))
    }
}

pub struct FittingEncoder<T>(PhantomData<T>);

impl<T: Message> Encoder for FittingEncoder<T> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, item: T, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        let bytes = item.encoded_len();
        let mut encoded = Ok(());
        run_encoding(bytes, || {
            buffer.reserve(bytes);
            encoded = item.encode(&mut *buffer);
        });
        encoded.map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(RESPONSE_BYTES, YIELD_BYTES)
    }
}

pub struct FittingDecoder<U>(ProstDecoder<U>);

impl<U: Message + Default> Decoder for FittingDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        match RUN_ASIDE.get() {
            Some(aside) if buffer.remaining() > LARGE_RECEIVED_BYTES => {
                let mut decoded = Ok(None);
                aside(&mut || decoded = self.0.decode(buffer));
                decoded
            }
            _ => self.0.decode(buffer),
        }
    }

    fn buffer_settings(&self) -> BufferSettings {
        self.0.buffer_settings()
    }
}
