//! Settings that CONFIG SET changes while the node runs, shared by all threads. Each engine reports
//! each change, so changes arrive several times.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use driftless_core::config::MAXMEMORY_OF_ALL_NODES;
use driftless_core::headroom::Policy;
use tokio::sync::Semaphore;

use crate::admission::{Admission, Limit};
use crate::bounds::Bounds;
use crate::capacity::Capacities;
use crate::disk::Retention;
use crate::memory::{Memory, Messages};
use crate::settings::Settings;
use crate::standalone::Host;
use crate::{log, net};

/// Limits on the clients of one engine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientLimits {
    /// Most clients at a time.
    pub count: usize,
    /// Bytes of unread answers at which a client is disconnected.
    pub output_bytes: usize,
    /// Largest command.
    pub command_bytes: usize,
}

/// The current values.
#[derive(Debug)]
pub(crate) struct RuntimeSettings {
    /// The limits of memory and disk.
    pub capacities: Capacities,
    pub(crate) admission: Arc<Admission>,
    pub(crate) memory: Memory,
    pub(crate) messages: Messages,
    /// Set once the data directory is claimed.
    pub(crate) retention: OnceLock<Arc<Retention>>,
    pub(crate) accepted_metrics_token: OnceLock<String>,
    /// Set if the node is standalone.
    pub(crate) host: OnceLock<Arc<dyn Host>>,
    engines: usize,
    bounds: Bounds,
    max_clients: AtomicUsize,
    client_output_bytes: AtomicUsize,
    /// In seconds; 0: no limit.
    client_timeout: AtomicU64,
    /// In seconds; 0: no probes.
    tcp_keepalive: AtomicU64,
    listeners: Mutex<Listeners>,
}

/// The ports other than Redis's, each with places for `max` clients.
#[derive(Debug)]
struct Listeners {
    max: usize,
    places: Vec<Arc<Semaphore>>,
}

impl RuntimeSettings {
    /// The values that the node starts with.
    pub(crate) fn new(settings: &Settings) -> Self {
        let max = settings.own.max_clients as usize;
        let capacities = Capacities::new(settings);
        let bounds = Bounds::of(settings);
        let engines = usize::from(settings.shared.engines);
        Self {
            admission: Arc::new(Admission::new(engines)),
            memory: Memory::new(capacities.budget(), engines, bounds.request),
            messages: Messages::default(),
            retention: OnceLock::new(),
            accepted_metrics_token: OnceLock::new(),
            host: OnceLock::new(),
            capacities,
            engines,
            bounds,
            max_clients: max.into(),
            client_output_bytes: settings.own.client_output_bytes.into(),
            client_timeout: u64::from(settings.own.client_timeout).into(),
            tcp_keepalive: u64::from(settings.own.tcp_keepalive).into(),
            listeners: Mutex::new(Listeners { max, places: Vec::new() }),
        }
    }

    pub(crate) fn retention(&self) -> &Retention {
        self.retention.get_or_init(Arc::default)
    }

    /// Changes a setting, given by its name for CONFIG.
    pub(crate) fn set(&self, name: &str, value: &str) {
        let number = value.parse::<u64>().unwrap_or(0);
        match name {
            "maxclients" => {
                self.max_clients.store(number as usize, Ordering::Relaxed);
                self.listeners
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .resize(number as usize);
            }
            "client-output-bytes" => {
                self.client_output_bytes.store(number as usize, Ordering::Relaxed);
            }
            "maxmemory" => self.capacities.set_memory(number),
            MAXMEMORY_OF_ALL_NODES => self.capacities.set_memory_within_own(number),
            "maxmemory-clients" => self.memory.limit_clients(number),
            "maxmemory-policy" => {
                self.capacities.set_policy(Policy::parse(value).unwrap_or_default());
            }
            "timeout" => self.client_timeout.store(number, Ordering::Relaxed),
            "tcp-keepalive" => self.tcp_keepalive.store(number, Ordering::Relaxed),
            "loglevel" => log::set_level(value),
            // Only the engines use these.
            "latency-monitor-threshold"
            | "ordered-pipelines"
            | "slowlog-log-slower-than"
            | "slowlog-max-len" => {}
            _ if self.host.get().is_some_and(|host| host.change(name, value)) => {}
            _ => tracing::error!(setting = name, "CONFIG SET changed a setting that has no effect"),
        }
    }

    /// Time after which a silent client is disconnected, if there is a limit.
    pub(crate) fn client_timeout(&self) -> Option<Duration> {
        let seconds = self.client_timeout.load(Ordering::Relaxed);
        (seconds > 0).then(|| Duration::from_secs(seconds))
    }

    /// Time after which the system probes the machine of a new, silent client, if it does so.
    pub(crate) fn keepalive(&self) -> Option<Duration> {
        let seconds = self.tcp_keepalive.load(Ordering::Relaxed);
        (seconds > 0).then(|| Duration::from_secs(seconds))
    }

    /// The largest request and the largest result.
    pub(crate) fn bounds(&self) -> Bounds {
        self.bounds
    }

    /// Limits for the clients of one engine.
    pub(crate) fn client_limits(&self) -> ClientLimits {
        ClientLimits {
            count: self.max_clients().div_ceil(self.engines),
            output_bytes: self.client_output_bytes.load(Ordering::Relaxed),
            command_bytes: self.bounds.request,
        }
    }

    /// The setting `max-clients`.
    pub(crate) fn max_clients(&self) -> usize {
        self.max_clients.load(Ordering::Relaxed)
    }

    /// The limit that keeps new clients out now.
    pub(crate) fn reached_limit(&self) -> Option<Limit> {
        self.admission.reached(self.client_limits().count)
    }

    /// Places for the clients of one port.
    pub(crate) fn places(&self) -> Arc<Semaphore> {
        let mut listeners = self.listeners.lock().unwrap_or_else(PoisonError::into_inner);
        let places = Arc::new(Semaphore::new(listeners.max));
        listeners.places.push(places.clone());
        places
    }
}

impl Listeners {
    /// Changes the number of places. Connected clients stay, so surplus places go when their
    /// clients leave.
    fn resize(&mut self, max: usize) {
        let before = std::mem::replace(&mut self.max, max);
        for places in &self.places {
            places.add_permits(max.saturating_sub(before));
            let owed = before.saturating_sub(max);
            let owed = owed - places.forget_permits(owed);
            if let Ok(owed @ 1..) = u32::try_from(owed) {
                let places = places.clone();
                net::spawn(async move {
                    if let Ok(left) = places.acquire_many_owned(owed).await {
                        left.forget();
                    }
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn surplus_places_go_when_their_clients_leave() {
        let mut listeners = Listeners { max: 3, places: vec![Arc::new(Semaphore::new(3))] };
        let places = listeners.places[0].clone();
        let mut taken = Vec::new();
        for _ in 0..3 {
            taken.push(places.clone().acquire_owned().await.unwrap());
        }
        listeners.resize(1);
        tokio::task::yield_now().await;
        taken.truncate(1);
        tokio::task::yield_now().await;
        assert_eq!(places.available_permits(), 0, "one of three places remains, and is taken");
        taken.clear();
        assert_eq!(places.available_permits(), 1);
        listeners.resize(5);
        listeners.resize(5);
        assert_eq!(places.available_permits(), 5, "the same change twice has no further effect");
    }
}
