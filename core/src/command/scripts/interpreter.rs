//! What an engine prepares once for many runs: Lua's libraries, compiled texts and parsed rights.
//!
//! **Invariant: no result depends on what is cached here.** A text is compared in full, because two
//! texts can have one SHA-1.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use driftless_lua::{Inputs, Program, Run, Value};

use crate::command::access::User;
use crate::command::edition::Edition;
use crate::command::scripts::call_log::CallLog;
use crate::command::scripts::heaps::Heaps;
use crate::command::scripts::redis_table::Globals;
use crate::command::scripts::registration::Loaded;
use crate::command::scripts::shebang::{self, Complaint, Flags};
use crate::command::scripts::texts::{MAX_TEXT, Sha, TOO_LONG};
use crate::store::Text;

/// Bytes of the cached texts and programs. Beyond, the cache begins anew.
const MAX_CACHED: u64 = 32 << 20;
/// The same for a replay, in which each partition has its own cache.
const CACHED_IN_REPLAY: u64 = 2 << 20;
/// Users whose rights are cached.
const MAX_USERS: usize = 64;

/// What a text is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Script,
    Library,
}

/// A text that is ready to run.
#[derive(Clone, Debug)]
pub(super) struct Compiled {
    pub(super) program: Program,
    /// The flags of a script with a shebang.
    pub(super) flags: Option<Flags>,
}

/// The caches of one engine.
#[derive(Debug, Default)]
pub(crate) struct Interpreter {
    globals: Option<Globals>,
    programs: BTreeMap<(Source, Sha), (Vec<u8>, Compiled)>,
    bytes: u64,
    /// By the SHA-1 of a cached library, and their name.
    functions: BTreeMap<(Sha, Vec<u8>), Loaded>,
    function_bytes: u64,
    /// The calls of the scripts that have ended in this turn.
    pub(crate) calls: CallLog,
    /// `None` in a replay.
    share: Option<u64>,
    pub(crate) heaps: Heaps,
    /// By their rules.
    users: BTreeMap<Vec<u8>, Arc<User>>,
}

impl Interpreter {
    /// The caches of an engine with this share of memory.
    pub(crate) fn within(share: usize) -> Self {
        Self { share: Some(MAX_CACHED.min(share as u64)), ..Self::default() }
    }

    /// Bytes of the cached texts and programs.
    pub(crate) fn memory(&self) -> usize {
        (self.bytes + self.function_bytes) as usize
    }

    pub(super) fn globals(&mut self) -> &Globals {
        self.globals.get_or_insert_with(Globals::new)
    }

    /// Compiles a text with this SHA-1, unless it is cached.
    pub(super) fn compiled(
        &mut self,
        source: Source,
        sha: Sha,
        text: Text<'_>,
    ) -> Result<Compiled, Complaint> {
        let cached = self.programs.get(&(source, sha));
        if let Some((_, compiled)) = cached.filter(|(known, _)| Text::Whole(known) == text) {
            return Ok(compiled.clone());
        }
        let text = text.to_vec();
        let compiled = compile(source, &text)?;
        if source == Source::Library {
            // They may stem from another text with this SHA-1.
            self.forget_functions();
        }
        if self.bytes > self.share.unwrap_or(CACHED_IN_REPLAY) {
            self.programs = BTreeMap::new();
            self.bytes = 0;
            self.forget_functions();
        }
        self.bytes += text.len() as u64 + compiled.program.memory();
        self.programs.insert((source, sha), (text, compiled.clone()));
        Ok(compiled)
    }

    /// A run in which a library has loaded, and one of its functions. The library has just come
    /// from [`Self::compiled`].
    pub(super) fn loaded(
        &mut self,
        (sha, library): (Sha, &Program),
        name: &[u8],
        inputs: Inputs,
    ) -> Result<(Run, Value), Complaint> {
        let key = (sha, name.to_vec());
        if let Some(Loaded { run, callback, .. }) = self.functions.get(&key) {
            return Ok((run.fork(inputs), *callback));
        }
        if self.bytes + self.function_bytes > self.share.unwrap_or(CACHED_IN_REPLAY) {
            self.forget_functions();
        }
        let loaded = Loaded::new(library, name, self.globals())?;
        self.function_bytes += loaded.bytes;
        let Loaded { run, callback, .. } = self.functions.entry(key).or_insert(loaded);
        Ok((run.fork(inputs), *callback))
    }

    fn forget_functions(&mut self) {
        self.functions = BTreeMap::new();
        self.function_bytes = 0;
    }

    /// The user with these rules; `None` without rules, which stands for all rights.
    pub(super) fn user(&mut self, rules: &[u8]) -> Option<Arc<User>> {
        if rules.is_empty() {
            return None;
        }
        if !self.users.contains_key(rules) {
            if self.users.len() == MAX_USERS {
                self.users.clear();
            }
            let user = User::parse(rules).unwrap_or_else(|_| User::nobody());
            self.users.insert(rules.to_vec(), Arc::new(user));
        }
        self.users.get(rules).cloned()
    }
}

/// Reads the shebang of a text, and compiles the rest.
pub(super) fn compile(source: Source, text: &[u8]) -> Result<Compiled, Complaint> {
    if text.len() > MAX_TEXT {
        return Err(TOO_LONG.into());
    }
    let ((flags, lua), chunk, context) = match source {
        Source::Script => (shebang::of_script(text)?, "@user_script", "script (new function)"),
        Source::Library => {
            ((None, shebang::of_library(text, Edition::Current)?.1), "@user_function", "function")
        }
    };
    match Program::compile(lua, chunk) {
        Ok(program) => Ok(Compiled { program, flags }),
        Err(error) => {
            Err([b"ERR Error compiling ", context.as_bytes(), b": ", &error.message].concat())
        }
    }
}
