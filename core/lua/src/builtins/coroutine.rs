//! The library `coroutine`. The machine does the switching.

use super::{Call, Flow, Functions, Hidden};
use crate::error::{Error, Result};
use crate::heap::Closure;
use crate::machine::Thread;
use crate::value::{Function, Value};

pub(super) const FUNCTIONS: Functions = &[
    ("create", |call| Flow::one(create(call)?)),
    ("resume", |call| Ok(Flow::Resume { coroutine: coroutine(call)?, is_wrapped: false })),
    ("running", |call| {
        Flow::one(call.state.coroutines.last().map_or(Value::NIL, |&id| Value::thread(id)))
    }),
    ("status", |call| call.text(call.heap.threads[coroutine(call)?].status.word())),
    ("wrap", wrap),
    ("yield", |_| Ok(Flow::Yield)),
];

pub(super) fn wrapped(call: &mut Call<'_>) -> Result<Flow> {
    let coroutine = call.bound().and_then(|state| state[0].as_thread());
    let coroutine = coroutine.ok_or_else(|| Error::builtin("coroutine expected"))?;
    Ok(Flow::Resume { coroutine, is_wrapped: true })
}

fn create(call: &mut Call<'_>) -> Result<Value> {
    match call.value(1).as_function() {
        Some(Function::Closure(id)) if matches!(call.heap.closures[id], Closure::Lua { .. }) => {
            Ok(call.heap.thread(Thread::new(call.value(1))))
        }
        _ => Err(Error::argument(1, "Lua function expected")),
    }
}

fn wrap(call: &mut Call<'_>) -> Result<Flow> {
    let state = [create(call)?, Value::NIL, Value::NIL];
    Flow::one(call.heap.closure(Closure::Bound { builtin: Hidden::Wrapped as u16, state }))
}

fn coroutine(call: &Call<'_>) -> Result<u32> {
    call.value(1).as_thread().ok_or_else(|| Error::argument(1, "coroutine expected"))
}
