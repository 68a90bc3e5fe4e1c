//! Lets a future make a blocking call on its own thread, which saves two wake-ups. If the call is
//! slow, a second thread runs the future meanwhile.
//!
//! The first thread gets the future back after the call, because the allocator keeps a heap for
//! each thread.
//!
//! **Invariant: a thread can poll the future only while it owns the [`Task`].**

use std::future::{Future, poll_fn};
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::{Duration, Instant};
use std::{io, mem, thread};

use futures_util::future::BoxFuture;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

/// How often the standby looks at the calls, while there are any.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// It takes over during a call that has lasted this long.
const SLOW: Duration = Duration::from_millis(5);

type Call = Box<dyn FnOnce() + Send>;

/// Passes the blocking calls of a future to its thread.
#[derive(Clone, Default)]
pub(crate) struct BlockingCalls(Arc<Mutex<Option<Call>>>);

/// A future, with the runtime of its sockets and timers.
struct Task {
    future: BoxFuture<'static, ()>,
    runtime: Runtime,
}

/// What the two threads share.
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    place: Place,
    /// When the latest call began.
    called_at: Instant,
    /// Whether the standby waits for the next call, without a timer.
    is_asleep: bool,
}

/// Where the task is.
enum Place {
    FirstThread,
    /// Neither thread runs it.
    Left(Task),
    /// The standby runs it, until this sender is dropped.
    Standby {
        _recall: oneshot::Sender<()>,
    },
    /// The standby is about to leave it.
    Recalled,
    /// The future has ended, or one of the threads has panicked.
    Gone,
}

/// Tells the other thread when this one ends.
struct Member(Arc<Shared>);

/// Like [`run_on_thread`](super::run_on_thread), for a future that makes these calls.
pub(crate) fn run_with_standby<T: Send + 'static>(
    [name, standby_name]: [String; 2],
    calls: BlockingCalls,
    future: impl Future<Output = T> + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let (done, result) = oneshot::channel();
    // It is unconstrained because a turn polls more sockets than tokio's budget allows.
    let future = Box::pin(tokio::task::unconstrained(async {
        let _ = done.send(future.await);
    }));
    let task = Task { future, runtime: Builder::new_current_thread().enable_all().build()? };
    let state = State { place: Place::FirstThread, called_at: Instant::now(), is_asleep: false };
    let shared = Arc::new(Shared { state: Mutex::new(state), changed: Condvar::new() });
    let standby = Member(shared.clone());
    let first = Member(shared);
    thread::Builder::new().name(standby_name).spawn(move || standby.stand_by())?;
    thread::Builder::new().name(name).spawn(move || first.lead(task, &calls))?;
    Ok(result)
}

impl BlockingCalls {
    /// Makes a call. Returns once it has ended, or has turned out to be slow. The next call cannot
    /// begin before this one has ended, and holds the future up until then.
    pub(crate) async fn make(&self, call: impl FnOnce() + Send + 'static) {
        let earlier = self.next().replace(Box::new(call));
        assert!(earlier.is_none(), "a future waits until its call has begun");
        // No waker is needed: a thread polls the future as soon as it gets the task.
        poll_fn(|_| if self.next().is_some() { Poll::Pending } else { Poll::Ready(()) }).await;
    }

    fn next(&self) -> MutexGuard<'_, Option<Call>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Member {
    /// The work of the first thread.
    fn lead(&self, mut task: Task, calls: &BlockingCalls) {
        loop {
            let next_call = poll_fn(|_| calls.next().take().map_or(Poll::Pending, Poll::Ready));
            let ControlFlow::Continue(call) = task.run_until(next_call) else { return };
            self.leave_for_call(task);
            call();
            let Some(returned) = self.recall() else { return };
            task = returned;
        }
    }

    fn leave_for_call(&self, task: Task) {
        let mut state = self.lock();
        state.place = Place::Left(task);
        state.called_at = Instant::now();
        // A notification is a system call, even if nobody waits.
        if mem::take(&mut state.is_asleep) {
            drop(state);
            self.0.changed.notify_all();
        }
    }

    /// Takes the task back. `None` if it has ended at the standby.
    fn recall(&self) -> Option<Task> {
        let mut state = self.lock();
        loop {
            match mem::replace(&mut state.place, Place::FirstThread) {
                Place::Left(task) => return Some(task),
                Place::Standby { .. } | Place::Recalled => state.place = Place::Recalled,
                Place::Gone => return None,
                Place::FirstThread => unreachable!("this thread has left the task"),
            }
            state = self.0.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// The work of the second thread.
    fn stand_by(&self) {
        while let Some((mut task, recalled)) = self.await_slow_call() {
            if task.run_until(recalled).is_break() {
                return;
            }
            let mut state = self.lock();
            if matches!(state.place, Place::Gone) {
                return;
            }
            state.place = Place::Left(task);
            self.0.changed.notify_all();
        }
    }

    /// Takes the task during a slow call. `None` if it has ended at the first thread.
    fn await_slow_call(&self) -> Option<(Task, oneshot::Receiver<()>)> {
        let changed = &self.0.changed;
        let mut state = self.lock();
        while !matches!(state.place, Place::Gone) {
            let is_in_call = matches!(state.place, Place::Left(_));
            if !is_in_call && state.called_at.elapsed() > LOOK_EVERY {
                state.is_asleep = true;
                state = changed.wait(state).unwrap_or_else(PoisonError::into_inner);
                continue;
            }
            let waited = changed.wait_timeout(state, LOOK_EVERY);
            (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
            if matches!(state.place, Place::Left(_)) && state.called_at.elapsed() >= SLOW {
                let (recall, recalled) = oneshot::channel();
                let left = mem::replace(&mut state.place, Place::Standby { _recall: recall });
                let Place::Left(task) = left else { unreachable!("the lock was held") };
                return Some((task, recalled));
            }
        }
        None
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.lock().place = Place::Gone;
        self.0.changed.notify_all();
    }
}

impl Task {
    /// Runs the future until `event` is ready. Breaks if the future has ended.
    fn run_until<E: Future>(&mut self, event: E) -> ControlFlow<(), E::Output> {
        let mut event = pin!(event);
        self.runtime.block_on(poll_fn(|context| {
            if self.future.as_mut().poll(context).is_ready() {
                return Poll::Ready(ControlFlow::Break(()));
            }
            event.as_mut().poll(context).map(ControlFlow::Continue)
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::mpsc;

    use super::*;

    /// Runs a future with a standby. `None` if it has panicked.
    fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        future: impl FnOnce(BlockingCalls) -> F,
    ) -> Option<T> {
        let calls = BlockingCalls::default();
        let names = ["first", "standby"].map(str::to_owned);
        run_with_standby(names, calls.clone(), future(calls)).unwrap().blocking_recv().ok()
    }

    fn thread_name() -> String {
        thread::current().name().unwrap().to_owned()
    }

    /// Ends only if some thread runs the timers of the future.
    async fn await_timer(length: Duration) {
        tokio::time::timeout(length, pending::<()>()).await.unwrap_err();
    }

    /// Makes a call that lasts until the sender is dropped.
    async fn hang(calls: &BlockingCalls) -> mpsc::Sender<()> {
        let (release, released) = mpsc::channel();
        calls.make(move || _ = released.recv()).await;
        release
    }

    #[test]
    fn a_future_and_its_timers_go_on_during_each_slow_call() {
        let names = run(async |calls| {
            let mut names = Vec::new();
            for pause in [Duration::ZERO, 3 * LOOK_EVERY] {
                // After the pause, the standby is asleep.
                await_timer(pause).await;
                let release = hang(&calls).await;
                await_timer(LOOK_EVERY).await;
                names.push(thread_name());
                drop(release);
                let (tell, name) = oneshot::channel();
                calls.make(move || _ = tell.send(thread_name())).await;
                names.push(name.await.unwrap());
            }
            names
        });
        assert_eq!(names.unwrap(), ["standby", "first", "standby", "first"]);
    }

    #[test]
    fn a_future_can_end_during_a_slow_call() {
        assert!(run(async |calls| hang(&calls).await).is_some());
    }

    #[test]
    fn a_panic_on_either_thread_ends_the_future() {
        let in_call = run(async |calls| {
            calls.make(|| panic!("in the call")).await;
            pending::<()>().await;
        });
        let at_standby = run::<(), _>(async |calls| {
            let _release = hang(&calls).await;
            panic!("at the standby");
        });
        assert_eq!([in_call, at_standby], [None, None]);
    }
}
