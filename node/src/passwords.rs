//! Hashing and checking of passwords, on a thread of its own: one takes tens of milliseconds and 19
//! MiB. The input of Argon2id is the password's SHA-256 in hexadecimal digits.
//!
//! Clients reconnect often, so correct passwords are cached, as a MAC with a random key of this
//! process. Clients with a cached password never wait. All others wait in a queue that takes the
//! addresses, and their passwords, in turn.

mod needs;
#[cfg(not(madsim))]
mod queue;

use std::collections::HashMap;
use std::fmt;
#[cfg(not(madsim))]
use std::sync::mpsc::{Receiver, SendError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use argon2::password_hash::phc::Salt;
use argon2::{Argon2, Params, PasswordHash, PasswordHasher as _, PasswordVerifier as _};
use data_encoding::HEXLOWER;
use driftless_core::{Given, Secret, SecretOutcome, SecretWork};
use ring::{digest, hmac};

use crate::inbox::{Inbox, Note};
pub(crate) use needs::Needs;
#[cfg(not(madsim))]
use queue::Queue;

/// Cached passwords.
const MAX_CACHED: usize = 4096;
/// Memory of one hash, in KiB. Larger hashes match nothing.
const MAX_MEMORY: u32 = 256 << 10;
/// Rounds of one hash.
const MAX_ROUNDS: u32 = 16;
/// A hash that matches nothing. Checking it makes an unknown user as slow as a known one.
const DUMMY_HASH: &str = "$argon2id$v=19$m=19456,t=2,p=1$bm9ib2R5IGlzIGhlcmU$\
                      WUxpdHMgaXMgbm90IGEgaGFzaCBvZiBhbnl0aGluZyE";

/// A check that an engine has requested.
#[cfg(not(madsim))]
struct Job {
    from: Arc<Inbox>,
    work: SecretWork,
}

/// Checks passwords for the engines.
#[derive(Clone)]
pub(crate) struct Passwords {
    checker: Arc<Checker>,
    /// Takes each job with the address of its client, without the port.
    #[cfg(not(madsim))]
    jobs: Sender<(String, Job)>,
}

/// The passwords that were correct before.
struct Checker {
    key: hmac::Key,
    /// The MAC of each correct password, by its hash.
    cached: Mutex<HashMap<String, hmac::Tag>>,
}

impl fmt::Debug for Passwords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Passwords")
    }
}

#[cfg(not(madsim))]
impl Passwords {
    /// Starts the thread. It ends when the last copy of this value is dropped.
    pub(crate) fn start() -> std::io::Result<Self> {
        let checker = Arc::new(Checker::new()?);
        let (jobs, requests) = channel();
        let worker = checker.clone();
        std::thread::Builder::new()
            .name("passwords".to_owned())
            .spawn(move || serve(&worker, &requests))?;
        Ok(Self { checker, jobs })
    }

    /// Checks passwords from a client at `peer`. The engine gets a note with the result. It gets
    /// the note at once if the password is cached.
    pub(crate) fn ask(&self, from: &Arc<Inbox>, peer: &str, work: SecretWork) {
        let job = Job { from: from.clone(), work };
        let Some(job) = self.checker.reply_if_cached(job) else { return };
        let host = peer.rsplit_once(':').map_or(peer, |(host, _)| host).to_owned();
        if let Err(SendError((_, job))) = self.jobs.send((host, job)) {
            job.refuse();
        }
    }
}

#[cfg(not(madsim))]
impl Job {
    /// The client gets an error, and may try again.
    fn refuse(self) {
        self.from.push(Note::Secrets { number: self.work.number, outcomes: None });
    }
}

/// Checks passwords. All new jobs join the queue, or are refused, between two checks.
#[cfg(not(madsim))]
fn serve(checker: &Checker, requests: &Receiver<(String, Job)>) {
    let mut queue = Queue::default();
    loop {
        let Ok(first) = queue.is_empty().then(|| requests.recv()).transpose() else { return };
        for (host, job) in first.into_iter().chain(requests.try_iter()) {
            let Some(job) = checker.reply_if_cached(job) else { continue };
            queue.push(host, checker.identify(&job.work), job).unwrap_or_else(Job::refuse);
        }
        let Some(mut place) = queue.pop() else { continue };
        let job = place.jobs.pop_front().expect("a place has a job");
        checker.check_all(&job.from, &job.work);
        // Only a correct password saves its twins the work. Otherwise, the time of a reply could
        // reveal that two names are both unknown.
        let twins = std::mem::take(&mut place.jobs);
        place.jobs.extend(twins.into_iter().filter_map(|twin| checker.reply_if_cached(twin)));
        queue.put_back(place).into_iter().for_each(Job::refuse);
    }
}

/// A simulation has no threads, and its time stands still while a password is hashed.
#[cfg(madsim)]
impl Passwords {
    /// Needs no thread.
    pub(crate) fn start() -> std::io::Result<Self> {
        Ok(Self { checker: Arc::new(Checker::new()?) })
    }

    /// Checks passwords at once.
    pub(crate) fn ask(&self, from: &Arc<Inbox>, _: &str, work: SecretWork) {
        self.checker.check_all(from, &work);
    }
}

impl Checker {
    fn new() -> std::io::Result<Self> {
        let mut key = [0; 32];
        getrandom::fill(&mut key).map_err(|error| std::io::Error::other(error.to_string()))?;
        let key = hmac::Key::new(hmac::HMAC_SHA256, &key);
        Ok(Self { key, cached: Mutex::default() })
    }

    fn cached(&self) -> MutexGuard<'_, HashMap<String, hmac::Tag>> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Answers a job whose password is cached. Returns any other job.
    #[cfg(not(madsim))]
    fn reply_if_cached(&self, job: Job) -> Option<Job> {
        let [secret] = &job.work.secrets[..] else { return Some(job) };
        let found = self.find_in_cache(&hash_input(secret), &secret.against);
        if found.is_none() {
            return Some(job);
        }
        let outcomes = Some(vec![SecretOutcome::Match(found)]);
        job.from.push(Note::Secrets { number: job.work.number, outcomes });
        None
    }

    /// The same bytes for all logins with one password, whichever users they name.
    #[cfg(not(madsim))]
    fn identify(&self, work: &SecretWork) -> Option<Vec<u8>> {
        let [secret @ Secret { make: false, .. }] = &work.secrets[..] else { return None };
        Some(hmac::sign(&self.key, hash_input(secret).as_bytes()).as_ref().to_vec())
    }

    fn check_all(&self, from: &Inbox, work: &SecretWork) {
        let outcomes = work.secrets.iter().map(|secret| self.check(secret)).collect();
        from.push(Note::Secrets { number: work.number, outcomes: Some(outcomes) });
    }

    fn check(&self, secret: &Secret) -> SecretOutcome {
        let given = hash_input(secret);
        match self.find(&given, &secret.against, secret.make) {
            None if secret.make => {
                hash(&given).map_or(SecretOutcome::Match(None), SecretOutcome::Hash)
            }
            found => SecretOutcome::Match(found),
        }
    }

    /// Finds the hash of a cached password.
    fn find_in_cache(&self, given: &str, hashes: &[String]) -> Option<usize> {
        let cached = self.cached();
        // In constant time, so that the duration reveals nothing about the password.
        let is = |tag: &hmac::Tag| hmac::verify(&self.key, given.as_bytes(), tag.as_ref()).is_ok();
        hashes.iter().position(|hash| cached.get(hash).is_some_and(is))
    }

    fn find(&self, given: &str, hashes: &[String], make: bool) -> Option<usize> {
        if let Some(at) = self.find_in_cache(given, hashes) {
            return Some(at);
        }
        if hashes.is_empty() && !make {
            let _ = matches(given, DUMMY_HASH);
        }
        let at = hashes.iter().position(|hash| matches(given, hash))?;
        let mut cached = self.cached();
        if cached.len() >= MAX_CACHED {
            cached.clear();
        }
        cached.insert(hashes[at].clone(), hmac::sign(&self.key, given.as_bytes()));
        Some(at)
    }
}

/// The input of the hash function.
fn hash_input(secret: &Secret) -> String {
    match &secret.given {
        Given::Password(password) => {
            HEXLOWER.encode(digest::digest(&digest::SHA256, password).as_ref())
        }
        Given::Sha256(hash) => hash.clone(),
    }
}

/// The same for a password in the settings.
pub(crate) fn digest_of(password: &str) -> String {
    HEXLOWER.encode(digest::digest(&digest::SHA256, password.as_bytes()).as_ref())
}

/// A new hash with a random salt.
pub(crate) fn hash(given: &str) -> Option<String> {
    let mut salt = [0; 16];
    getrandom::fill(&mut salt).ok()?;
    hash_with(given, Salt::new(&salt).ok()?.to_salt_string().as_ref())
}

/// The hash with a salt, which is in Base64.
pub(crate) fn hash_with(given: &str, salt: &str) -> Option<String> {
    let salt = Salt::from_b64(salt).ok()?;
    let hash = Argon2::default().hash_password_with_salt(given.as_bytes(), &salt).ok()?;
    Some(hash.to_string())
}

pub(crate) fn matches(given: &str, hash: &str) -> bool {
    let Ok(hash) = PasswordHash::new(hash) else { return false };
    // A small node takes the hashes that nodes make, and those within an eighth of its memory.
    let memory = crate::system::memory_limit().map_or(u64::MAX, |bound| bound.bytes);
    let max = ((memory / 8) >> 10).clamp(32 << 10, MAX_MEMORY.into());
    let modest = Params::try_from(&hash)
        .is_ok_and(|params| u64::from(params.m_cost()) <= max && params.t_cost() <= MAX_ROUNDS);
    modest && Argon2::default().verify_password(given.as_bytes(), &hash).is_ok()
}

#[cfg(test)]
mod tests {
    use driftless_core::ClientId;

    use super::*;

    fn secret(given: Given, against: &[String], make: bool) -> Secret {
        Secret { given, against: against.to_vec(), make }
    }

    fn password(text: &str) -> Given {
        Given::Password(text.as_bytes().to_vec())
    }

    #[test]
    fn a_password_matches_its_hash_whether_cached_or_not() {
        let checker = Checker::new().expect("the system has random numbers");
        let SecretOutcome::Hash(hash) = checker.check(&secret(password("open sesame"), &[], true))
        else {
            panic!("it is hashed");
        };
        assert!(hash.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{hash}");
        let SecretOutcome::Hash(other) = checker.check(&secret(password("open sesame"), &[], true))
        else {
            panic!("it is hashed");
        };
        assert_ne!(hash, other, "each has a salt of its own");
        let hashes = [other, hash];
        let found = |checker: &Checker, given| checker.check(&secret(given, &hashes, false));
        let again = checker.check(&secret(password("open sesame"), &hashes, true));
        assert_eq!(again, SecretOutcome::Match(Some(0)), "no password is stored twice");
        for _ in 0..2 {
            let right = found(&checker, password("open sesame"));
            assert_eq!(right, SecretOutcome::Match(Some(0)), "cached or not");
            let wrong = found(&checker, password("open barley"));
            assert_eq!(wrong, SecretOutcome::Match(None));
        }
        // The form in which Redis stores passwords.
        let sha = Given::Sha256(
            "41ef4bb0b23661e66301aac36066912dac037827b4ae63a7b1165a5aa93ed4eb".to_owned(),
        );
        assert_eq!(found(&checker, sha), SecretOutcome::Match(Some(0)));
    }

    #[cfg(not(madsim))]
    #[test]
    fn a_burst_of_equal_logins_needs_one_place_and_wrong_ones_are_limited() {
        let passwords = Passwords::start().expect("it starts");
        let inbox = Inbox::new();
        let ask = |number, peer: &str, text: &str, against: &[String]| {
            let secrets = vec![secret(password(text), against, false)];
            passwords.ask(&inbox, peer, SecretWork { number, client: ClientId(0), secrets });
        };
        let mut results = HashMap::new();
        let mut outcome = |wanted: u64| {
            let mut notes = Vec::new();
            loop {
                if let Some(outcome) = results.remove(&wanted) {
                    return outcome;
                }
                inbox.take(&mut notes);
                for note in notes.drain(..) {
                    if let Note::Secrets { number, outcomes } = note {
                        results.insert(number, outcomes);
                    }
                }
                std::thread::yield_now();
            }
        };
        let known =
            [hash(&hash_input(&secret(password("right"), &[], false))).expect("it is hashed")];
        let right = Some(vec![SecretOutcome::Match(Some(0))]);
        let count = 2 * queue::MAX_OF_ONE_HOST as u64;
        (0..count).for_each(|at| ask(at, "10.0.0.1:1", "right", &known));
        (0..count).for_each(|at| assert_eq!(outcome(at), right, "login {at}"));
        // The password of this one was cached on its way to the thread, which then has no work.
        let secrets = vec![secret(password("right"), &known, false)];
        let work = SecretWork { number: 1_000, client: ClientId(0), secrets };
        let sent = passwords.jobs.send(("10.0.0.1".to_owned(), Job { from: inbox.clone(), work }));
        assert!(sent.is_ok(), "the thread runs");
        assert_eq!(outcome(1_000), right);
        // These arrive faster than they are checked.
        (1..=count).for_each(|at| ask(at, "10.0.0.2:7", "wrong", &known));
        ask(1_001, "10.0.0.2:8", "right", &known);
        ask(1_002, "10.0.0.3:1", "wrong too", &known);
        assert_eq!(outcome(count), None, "too many from this host");
        assert_eq!(outcome(1_001), right, "cached, so it does not wait");
        assert_eq!(outcome(1_002), Some(vec![SecretOutcome::Match(None)]), "from another host");
    }

    #[test]
    fn unknown_users_and_huge_hashes_match_nothing() {
        let checker = Checker::new().expect("the system has random numbers");
        for hashes in [
            Vec::new(),
            vec![DUMMY_HASH.to_owned()],
            vec![
                "$argon2id$v=19$m=4000000,t=2,p=1$bm9ib2R5IGlzIGhlcmU$bm9ib2R5IGlzIGhlcmU"
                    .to_owned(),
            ],
            vec!["$plain$x".to_owned(), "x".to_owned()],
        ] {
            let outcome = checker.check(&secret(password("x"), &hashes, false));
            assert_eq!(outcome, SecretOutcome::Match(None));
        }
        assert!(
            PasswordHash::new(DUMMY_HASH).is_ok(),
            "an unknown user costs as much time as a known one"
        );
    }
}
