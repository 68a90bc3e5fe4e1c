//! The messages between an engine that needs a permit and the allowance of a node.
//!
//! The body is `verb u8 | class u8 | number u64 | bytes u64`.

use alloc::vec::Vec;

use crate::budget::allowance::{Class, PermitId, Request, Response};
use crate::bytes::{Malformed, Reader, put_u8, put_u64};

const REQUESTS: [Request; 4] = [Request::Want, Request::Keep, Request::Report, Request::Return];
/// Their verbs follow those of the requests.
const RESPONSES: [Response; 3] = [Response::Wait, Response::Grant, Response::Hurry];

/// A message about one permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Permit {
    Request { id: PermitId, request: Request, bytes: usize },
    Response { id: PermitId, response: Response },
}

impl Permit {
    pub(super) fn put(self, buffer: &mut Vec<u8>) {
        let (id, verb, bytes) = match self {
            Self::Request { id, request, bytes } => (id, request as usize, bytes),
            Self::Response { id, response } => (id, REQUESTS.len() + response as usize, 0),
        };
        put_u8(buffer, verb as u8);
        put_u8(buffer, id.class as u8);
        put_u64(buffer, id.number);
        put_u64(buffer, bytes as u64);
    }

    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let verb = usize::from(reader.u8()?);
        let class = *Class::ALL.get(usize::from(reader.u8()?)).ok_or(Malformed)?;
        let id = PermitId { number: reader.u64()?, class };
        let bytes = usize::try_from(reader.u64()?).map_err(|_| Malformed)?;
        if let Some(&request) = REQUESTS.get(verb) {
            return Ok(Self::Request { id, request, bytes });
        }
        let response = RESPONSES.get(verb - REQUESTS.len()).filter(|_| bytes == 0);
        Ok(Self::Response { id, response: *response.ok_or(Malformed)? })
    }
}
