//! Decodes requests once there is memory for working on them. Until then only the frame is kept.

use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::metadata::Image;
use corelog_drive::{Charge, Close};
use corelog_wire::api::Request;
use corelog_wire::error::Malformed;
use corelog_wire::header::RequestHeader;
use corelog_wire::reader::{ARRAY_MEMORY, Reader};
use corelog_wire::text::Str;

use crate::broker::Broker;
use crate::call::Call;
use crate::client::Client;
use crate::client_list;
use crate::cost::Cost;
use crate::response::ResponseHeader;
use corelog_metrics::shard::RequestMeter;

/// Memory for the arrays of a request that is decoded on the shard's thread, in less than a
/// millisecond.
const QUICK_ARRAYS: u64 = 256 << 10;

/// A request with a decoded header.
pub(crate) struct UndecodedRequest {
    pub(crate) broker: Rc<Broker>,
    pub(crate) client: Rc<Client>,
    pub(crate) header: RequestHeader,
    pub(crate) body: Reader,
}

impl UndecodedRequest {
    /// Decodes the request once there is memory for working on it.
    pub(crate) async fn admit<R: Request>(self, cost: Cost<R>) -> Result<(R, Call), Close> {
        let UndecodedRequest { broker, client, header, body } = self;
        broker.shard.label_task(R::API.name());
        let client_id = client.id(&header.client_id);
        let key = || client_list::key(&broker, &client, &client_id);
        let meter = client.meter.begin(R::API, &client_id, key);
        let decoder = Decoder {
            version: header.version,
            client_id: header.client_id,
            body,
            image: broker.image(),
            cost,
            max_memory: broker.config.memory.requests,
        };
        let (Decoded { request, elements }, charge) = admit(&broker, decoder, &meter).await?;
        let RequestHeader { version, correlation_id, .. } = header;
        let header = ResponseHeader { version, correlation_id };
        let call = Call { broker, client, client_id, header, elements, charge, grown: 0, meter };
        Ok((request, call))
    }
}

/// A request, and the number of elements in its arrays.
struct Decoded<R> {
    request: R,
    elements: usize,
}

/// Decodes one request, on the shard's thread or on the work thread.
struct Decoder<R> {
    version: i16,
    client_id: Str,
    body: Reader,
    image: Arc<Image>,
    cost: Cost<R>,
    /// Bytes that working on one request may take.
    max_memory: u64,
}

impl<R: Request> Decoder<R> {
    /// Decodes the request, if its arrays take no more than so much memory. Returns it with the
    /// memory that working on it takes, if that is allowed.
    fn decode(&self, array_memory: u64) -> Result<(Decoded<R>, u64), NotDecoded> {
        let mut body = self.body.clone();
        let array_memory = usize::try_from(array_memory).unwrap_or(usize::MAX).min(ARRAY_MEMORY);
        body.set_array_memory(array_memory);
        let request = R::decode(&mut body, self.version).map_err(|error| {
            if error.cause != Malformed::ArrayMemory {
                return NotDecoded { is_wide: false, close: self.refuse("malformed", error) };
            }
            let why = format!("its arrays take more than {array_memory} bytes of memory");
            NotDecoded { is_wide: true, close: self.refuse("too large", why) }
        })?;
        let (spent, extra) = (body.spent(), (self.cost.extra)(&self.image, &request));
        let bytes = self.cost.of_decoded(spent) + extra.request;
        let own = bytes - self.cost.of_existing(spent, &self.image);
        self.check(own).map_err(|close| NotDecoded { is_wide: false, close })?;
        Ok((Decoded { request, elements: spent.elements }, bytes + extra.state))
    }

    fn check(&self, own: u64) -> Result<(), Close> {
        let max_memory = self.max_memory;
        if own > max_memory {
            let why = format!(
                "it takes {own} bytes of memory to answer, and {max_memory} are allowed \
                 (memory.share.requests of the smallest core's memory)"
            );
            return Err(self.refuse("too large", why));
        }
        Ok(())
    }

    fn refuse(&self, what: &str, why: impl fmt::Display) -> Close {
        let (client, api) = (&self.client_id, R::API);
        Close(format!("a request of client {client:?}, {api}, is {what}: {why}").into())
    }
}

/// Why a request was not decoded.
struct NotDecoded {
    /// Its arrays take more memory than this attempt allowed.
    is_wide: bool,
    close: Close,
}

async fn admit<R: Request>(
    broker: &Broker,
    decoder: Decoder<R>,
    meter: &RequestMeter,
) -> Result<(Decoded<R>, Charge), Close> {
    let quick = decoder.max_memory.min(QUICK_ARRAYS);
    let (request, bytes) = match decoder.decode(quick) {
        Ok(decoded) => decoded,
        Err(wide) if wide.is_wide && quick < decoder.max_memory => {
            let _queued = meter.queue();
            // Boxed, as every rare way is: else each request's future has room for it.
            return Box::pin(admit_wide(broker, decoder)).await;
        }
        Err(refused) => return Err(refused.close),
    };
    if let Some(charge) = broker.shard.charge_work(bytes) {
        return Ok((request, charge));
    }
    drop(request);
    let _queued = meter.queue();
    let mut charge = loop {
        broker.shard.work_released().await;
        if let Some(charge) = broker.shard.charge_work(bytes) {
            break charge;
        }
    };
    let (request, bytes) = decoder.decode(quick).map_err(|refused| refused.close)?;
    charge.settle(bytes);
    Ok((request, charge))
}

/// Decodes a request that takes milliseconds to decode, on the work thread. How much memory it
/// needs is only known after that, so there is one such request at a time.
async fn admit_wide<R: Request>(
    broker: &Broker,
    decoder: Decoder<R>,
) -> Result<(Decoded<R>, Charge), Close> {
    let (decoder, shard) = (Arc::new(decoder), &broker.shard);
    loop {
        let (permit, decoder) = (shard.permit().await, decoder.clone());
        let decode = move || (decoder.decode(decoder.max_memory), permit);
        let (decoded, permit) = shard.offload(decode).await;
        let (request, bytes) = decoded.map_err(|refused| refused.close)?;
        if let Some(charge) = shard.charge_work(bytes) {
            return Ok((request, charge));
        }
        // A wide request takes milliseconds to free. The work thread drops it, run or not.
        drop(shard.offload(move || drop(request)));
        drop(permit);
        shard.work_released().await;
    }
}
