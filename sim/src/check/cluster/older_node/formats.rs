//! The bytes that each level of the protocol can read.
//!
//! Level 0 follows the decoders of release 0.1.0, and level 11 those of 0.2.0. A released row never
//! changes. A new message, operation or field gets a new row, with the newest level.

use Field::{
    Bytes, Command, Each, Fixed, Fragment, IfAny, IfSet, List, Logged, OneOf, Partitioning,
    Relayed, Rest, Rows, Short, Within,
};

/// A part of a format. Numbers are little-endian.
#[derive(Clone, Copy, Debug)]
pub(super) enum Field {
    /// This many bytes.
    Fixed(usize),
    /// Bytes after their length, a u32.
    Bytes,
    /// Bytes after their short length.
    Short,
    /// All remaining bytes.
    Rest,
    /// Like `Bytes`, with a format of their own.
    Within(Format),
    /// Items up to the end.
    Each(Format),
    /// One item, unless the bytes have ended.
    IfAny(Format),
    /// A number of this many bytes, and one item unless it is 0.
    IfSet(usize, Format),
    /// A number of this many bytes, and as many items.
    List(usize, Format),
    /// A tag of one byte, which chooses the first variant that has it. The name is for reports.
    OneOf(&'static str, &'static [Variant]),
    /// A level of the protocol, in one byte.
    Level,
    /// A partitioning. From level 12 on, it may have a list of prefixes.
    Partitioning,
    /// The rows of a ring.
    Rows,
    /// A command with its name.
    Command,
    /// A command with the code of its name.
    Logged,
    /// A frame with its sender and receiver.
    Relayed,
    /// A fragment of a long frame.
    Fragment,
}

pub(super) type Format = &'static [Field];

/// The first and the last tag, the level that has added them, and the fields after the tag.
pub(super) type Variant = ([u8; 2], u8, Format);

pub(super) const FRAME: Format = &[Fixed(12), OneOf("message", MESSAGES)];

const MESSAGES: &[Variant] = &[
    ([1, 1], 0, &[Fixed(53), Bytes, IfAny(&[OneOf("heartbeat flags", HEARTBEAT_FLAGS)])]),
    ([2, 2], 0, &[]),                // AskLeads
    ([3, 3], 0, &[Fixed(8), Bytes]), // Leads
    ([4, 4], 0, &[Fixed(44), APPEND_FLAGS, Each(&[Fixed(8), Within(ENTRY)])]), // AppendEntries
    ([5, 5], 0, &[Fixed(45)]),       // AppendReply
    ([6, 6], 0, &[Fixed(38)]),       // AppendRefused
    ([7, 7], 0, &[Fixed(31)]),       // RequestVote
    ([8, 8], 0, &[Fixed(15)]),       // RequestVoteReply
    ([9, 9], 0, &[Fixed(38), Bytes]), // InstallSnapshot
    ([10, 10], 0, &[Fixed(21)]),     // InstallSnapshotReply
    ([11, 11], 0, &[Fixed(20)]),     // TimeoutNow
    ([12, 12], 0, &[Fixed(12)]),     // Resigned
    ([13, 13], 0, &[Fixed(29)]),     // Digest
    ([14, 14], 0, &[Fixed(44), IfSet(1, &[Fixed(24)]), Fixed(3), Within(&[Command])]), // Forward
    ([15, 15], 0, &[Fixed(28), OneOf("fate", FATES), Fixed(12), Bytes]), // ForwardReply
    ([18, 18], 0, &[Fixed(5)]),      // Blank
    ([19, 19], 0, &[]),              // AskUsers
    ([20, 20], 0, &[Fixed(13), QUESTION]),
    ([22, 22], 0, &[Relayed]),
    ([23, 23], 0, &[Fragment]),
    ([24, 24], 0, &[Fixed(13), OneOf("finding", FINDINGS)]),
    ([25, 25], 0, &[Fixed(12)]),               // AskSubscribers
    ([26, 26], 0, &[Fixed(20), Bytes]),        // Subscribers
    ([27, 27], 0, &[Fixed(41), Bytes, Bytes]), // Published
    ([55, 55], 17, &[Fixed(17)]),              // Delivery
    ([29, 29], 0, &[]),                        // AskRing
    ([30, 30], 0, &[Within(RING)]),
    ([31, 31], 0, &[Within(RING_CHANGES)]),
    ([32, 32], 1, &[VERSION, Fixed(4), OneOf("eventual message", EVENTUAL)]),
    ([33, 33], 1, &[Bytes]),                            // StoredUsers
    ([34, 34], 5, &[POLICY, Fixed(72)]),                // Headroom
    ([36, 36], 12, &[Fixed(1)]),                        // PauseReplies
    ([37, 37], 12, &[Fixed(4), Rest]),                  // Withdrawn
    ([39, 39], 13, &[Fixed(8)]),                        // Crowded
    ([40, 40], 14, &[POLICY, Fixed(88)]),               // Headroom with its serial
    ([41, 41], 14, &[Fixed(24), Bytes]),                // Audience
    ([42, 42], 14, &[]),                                // AskAudience
    ([43, 43], 14, &[Rest]),                            // Leading
    ([44, 44], 14, &[Fixed(4), Rest]),                  // Accesses
    ([45, 45], 15, &[Fixed(28)]),                       // DiskShare
    ([46, 46], 15, &[Fixed(4)]),                        // NeedsDisks
    ([47, 47], 15, &[Fixed(18)]),                       // Permit
    ([48, 48], 16, &[ABOUT_CLIENTS, Fixed(32), Bytes]), // Clients
    ([49, 49], 16, &[Fixed(20)]),                       // AskRepairs
    ([50, 50], 16, &[Fixed(69)]),                       // Repairs
    ([51, 51], 17, &[Fixed(31), Bytes]),                // History
    ([52, 52], 17, &[Fixed(69), Bytes, Bytes, Bytes]),  // Everywhere
];

const APPEND_FLAGS: Field =
    OneOf("append flags", &[([0, 1], 0, &[Fixed(16)]), ([2, 3], 17, &[Fixed(24)])]);

const ABOUT_CLIENTS: Field = OneOf("verb", &[([0, 9], 16, &[]), ([20, 21], 17, &[])]);

const POLICY: Field = OneOf("policy", &[([0, 7], 5, &[])]);

const VERSION: Field = OneOf("version", &[([1, 1], 0, &[])]);

const HEARTBEAT_FLAGS: &[Variant] = &[
    ([1, 1], 12, &[]),
    ([2, 3], 14, &[Fixed(9)]),
    ([4, 5], 16, &[Fixed(26)]),
    ([6, 7], 16, &[Fixed(35)]),
    ([8, 9], 16, &[]),
    ([10, 11], 16, &[Fixed(9)]),
    ([12, 13], 16, &[Fixed(26)]),
    ([14, 15], 16, &[Fixed(35)]),
    ([16, 17], 17, &[]),
    ([18, 19], 17, &[Fixed(9)]),
    ([20, 21], 17, &[Fixed(26)]),
    ([22, 23], 17, &[Fixed(35)]),
    ([24, 25], 17, &[]),
    ([26, 27], 17, &[Fixed(9)]),
    ([28, 29], 17, &[Fixed(26)]),
    ([30, 31], 17, &[Fixed(35)]),
    ([32, 33], 17, &[]),
    ([34, 35], 17, &[Fixed(9)]),
    ([36, 37], 17, &[Fixed(26)]),
    ([38, 39], 17, &[Fixed(35)]),
    ([40, 41], 17, &[]),
    ([42, 43], 17, &[Fixed(9)]),
    ([44, 45], 17, &[Fixed(26)]),
    ([46, 47], 17, &[Fixed(35)]),
    ([48, 49], 17, &[]),
    ([50, 51], 17, &[Fixed(9)]),
    ([52, 53], 17, &[Fixed(26)]),
    ([54, 55], 17, &[Fixed(35)]),
    ([56, 57], 17, &[]),
    ([58, 59], 17, &[Fixed(9)]),
    ([60, 61], 17, &[Fixed(26)]),
    ([62, 63], 17, &[Fixed(35)]),
];

const FATES: &[Variant] = &[([0, 6], 0, &[]), ([7, 7], 13, &[])];

const QUESTION: Field = OneOf(
    "question",
    &[
        ([1, 1], 0, &[Fixed(8)]),                                   // LastChange
        ([2, 3], 0, &[Fixed(16)]),                                  // Users
        ([4, 4], 0, &[Fixed(34)]),                                  // Replicas
        ([5, 5], 0, &[Fixed(33), Within(&[IfAny(&[Command])])]),    // Elements
        ([6, 6], 0, &[Fixed(16)]),                                  // Received
        ([9, 9], 12, &[OneOf("order", ORDERS)]),                    // Transaction
        ([7, 7], 10, &[Fixed(18)]),                                 // Changes
        ([20, 20], 17, &[Fixed(18)]),                               // Changes, urgent
        ([10, 10], 13, &[Fixed(16)]),                               // Kept
        ([11, 11], 14, &[Fixed(53), Within(&[IfAny(&[Command])])]), // Elements, with a rank
        ([12, 12], 14, &[Fixed(16)]),                               // Holds
        ([8, 8], 11, &[Fixed(20), OneOf("backup step", BACKUP_STEPS)]),
    ],
);

const ORDERS: &[Variant] = &[
    ([0, 0], 12, &[Fixed(20), Bytes, Within(&[CALLS])]), // Round
    ([1, 4], 12, &[Fixed(20), Bytes, Within(&[WRITE_SET])]), // Finish, Probe, Remind, Continue
];
const WRITE_SET: Field = IfAny(&[Fixed(8), CALLS]);
const CALLS: Field = Each(&[OneOf("action of a call", ACTIONS), Bytes]);
const ACTIONS: &[Variant] = &[
    ([0, 1], 12, CALLED_COMMAND), // Run, Try
    ([2, 8], 12, CALLED_WORDS),
    ([9, 10], 13, CALLED_WORDS),
    ([11, 11], 13, CALLED_COMMAND), // Formed
    ([12, 13], 14, CALLED_COMMAND), // Derive, Replace
    ([14, 14], 14, CALLED_WORDS),
    ([15, 15], 17, CALLED_WORDS),     // Search
    ([128, 129], 17, CALLED_COMMAND), // Run and Try, by the rules of 0.8
];
const CALLED_COMMAND: Format = &[Fixed(2), Within(&[Command])];
const CALLED_WORDS: Format = &[Fixed(2), Bytes];

const FINDINGS: &[Variant] = &[
    ([0, 0], 0, &[QUESTION, Fixed(12)]), // NotLeader
    ([1, 1], 0, &[Fixed(16)]),           // LastChange
    ([2, 2], 0, &[Fixed(26), Bytes]),    // Users
    ([3, 3], 0, &[Fixed(26)]),           // Replicas
    ([4, 4], 0, &[Fixed(24)]),           // Elements
    ([5, 5], 0, &[Fixed(32)]),           // Received
    ([6, 6], 10, &[Fixed(33), OneOf("list of changes", CHANGED_KEYS)]),
    ([7, 7], 10, &[Fixed(32)]), // Forwarded
    ([8, 8], 10, &[Fixed(34)]), // Written
    ([9, 9], 11, &[Fixed(20), OneOf("backup outcome", BACKUP_OUTCOMES)]),
    ([10, 10], 12, &[Fixed(34), Bytes]), // Users, with a term
    ([11, 11], 12, &[OneOf("report", REPORTS), Fixed(20), Bytes, Bytes]), // Transaction
    ([13, 13], 13, &[Fixed(24)]),        // Kept
    ([14, 14], 14, &[Fixed(28)]),        // Queued
    ([15, 15], 14, &[Fixed(20)]),        // Holds
];

const REPORTS: &[Variant] = &[([0, 5], 12, &[]), ([6, 6], 17, &[])];

const CHANGED_KEYS: &[Variant] = &[
    ([0, 0], 10, &[Within(&[IfAny(&[OneOf("flush flag", &[([1, 1], 12, &[])])])])]),
    ([1, 1], 10, &[Within(&[Each(&[Fixed(8), Bytes])])]),
];

const BACKUP_STEPS: &[Variant] = &[
    ([3, 3], 11, &[Fixed(8)]),  // Read
    ([0, 5], 11, &[]),          // Probe, Hold, Release, Keep, End
    ([6, 6], 14, &[Fixed(24)]), // ReadAhead
];

const BACKUP_OUTCOMES: &[Variant] = &[
    ([1, 1], 11, &[Fixed(8)]),         // Held
    ([0, 2], 11, &[]),                 // Ready, Released
    ([3, 3], 11, &[Fixed(26), Bytes]), // Page
    ([4, 4], 11, &[OneOf("backup failure", &[([0, 4], 11, &[])])]),
];

const EVENTUAL: &[Variant] = &[
    ([1, 1], 1, &[Fixed(51), Within(&[Command])]),
    ([2, 2], 1, &[Within(&[OneOf("batch version", &[([0, 0], 12, &[Rest]), ([1, 1], 1, BATCH)])])]),
    ([3, 3], 1, &[Fixed(16)]),                           // BatchReply
    ([4, 4], 1, &[Fixed(34), Bytes]),                    // Summary
    ([5, 5], 1, &[Fixed(16), Within(&[VERSION, Rest])]), // AskChunk
    ([6, 6], 1, &[Fixed(8), Within(&[VERSION, Rest])]),  // ChunkOfRange
    ([7, 7], 1, &[Fixed(9)]),                            // NoChunk
    ([8, 8], 1, &[Fixed(24)]),                           // Receipt
    ([9, 9], 1, &[]),                                    // WriterLost
    ([10, 10], 14, &[Fixed(16)]),                        // WriterLeft
    ([11, 11], 14, &[Fixed(40)]),                        // Synced
];

const BATCH: Format = &[Fixed(25), Each(&[Fixed(1), OneOf("cell", CELLS), Short, Short])];
const CELLS: &[Variant] = &[([0, 0], 1, &[]), ([1, 1], 1, &[Short]), ([2, 2], 1, &[Short, Short])];

/// The operations of a batch are read once all its entries are in the log.
pub(super) const ENTRY: Format =
    &[OneOf("entry", &[([1, 6], 0, &[Rest]), ([129, 134], 0, &[Rest])])];

pub(super) const OPERATIONS: Format = &[Each(&[IfSet(1, &[Fixed(29)]), Within(&[OPERATION])])];

const OPERATION: Field = OneOf(
    "operation",
    &[
        ([1, 1], 0, &[KEYSPACE, Logged]),
        ([2, 2], 0, &[Fixed(4)]),                      // Expire
        ([3, 3], 0, &[Fixed(9)]),                      // Seal
        ([4, 4], 1, &[Fixed(10)]),                     // Close
        ([5, 5], 5, &[Each(&[Fixed(9), Short])]),      // Evict
        ([32, 32], 6, &[Fixed(12)]),                   // Offset
        ([33, 33], 12, &[]),                           // TraceRemovals
        ([34, 34], 12, &[Fixed(9), KEYSPACE, Logged]), // A command with a quota and a budget
        ([35, 35], 12, &[Fixed(4)]),                   // Retention
        ([37, 37], 12, &[Fixed(16), WRITE_SET]),       // Finish
        ([38, 38], 12, &[Fixed(20), WRITE_SET]),       // Keep
        ([36, 39], 12, &[Rest]),                       // Lock, Reply
        ([40, 40], 13, &[Fixed(9), KEYSPACE, Logged]), // The same as 34, for all growth
        ([41, 41], 14, &[Rest]),                       // Audience
        ([42, 42], 14, &[Fixed(28)]),                  // Offset with a median
        ([64, 95], 2, &[KEYSPACE, Logged]),            // A command with a budget
    ],
);

pub(super) const KEYSPACE: Field = OneOf("keyspace", &[([0, 19], 0, &[]), ([20, 20], 9, &[])]);
pub(super) const TYPE: Field =
    OneOf("type of value", &[([0, 4], 0, &[]), ([5, 5], 8, &[]), ([6, 6], 16, &[])]);

/// The word before each command of a transaction.
pub(super) const QUEUED: Format = &[
    OneOf(
        "queued keyspace",
        &[([0, 15], 0, &[]), ([128, 143], 12, &[]), ([64, 79], 14, &[]), ([192, 207], 14, &[])],
    ),
    Fixed(4),
    IfAny(&[OneOf(
        "mark of an option",
        &[([1, 1], 7, &[]), ([2, 2], 14, &[]), ([3, 3], 16, &[]), ([4, 4], 17, &[])],
    )]),
];
/// The state of a watched key.
pub(super) const WATCHED: Format =
    &[Fixed(9), IfAny(&[OneOf("version of a missing key", &[([0, 255], 12, &[Fixed(7)])])])];
/// The last argument of a script.
pub(super) const ENVELOPE: Format = &[
    OneOf("script flags", &[([0, 7], 9, &[]), ([8, 31], 13, &[]), ([32, 63], 14, &[])]),
    Field::Level,
    Fixed(8),
    Partitioning,
    Fixed(6),
    Short,
    Short,
    Short,
    IfAny(&[OneOf("guard", &[([0, 255], 13, &[Fixed(14)])])]),
];

/// The keys that a resharding copies.
pub(super) const IMPORT: Format = &[Each(&[OneOf(
    "import",
    &[
        ([0, 19], 0, RECORD),
        ([20, 20], 9, RECORD),
        ([254, 254], 13, &[Fixed(8)]),
        ([255, 255], 4, &[KEYSPACE]),
    ],
)])];
const RECORD: Format = &[Short, OneOf("part of a value", PARTS), TYPE, Fixed(6), Bytes];
const PARTS: &[Variant] = &[([0, 1], 0, &[]), ([2, 2], 4, &[]), ([3, 3], 7, &[])];

const NODES: Field = List(2, &[Fixed(2)]);

pub(super) const RING: Format = &[
    Fixed(61),
    List(4, &[Bytes]), // The zone of the leaders
    Fixed(16),
    Partitioning,
    Fixed(4),
    NODES,
    List(4, &[Partitioning, Fixed(10)]),   // The resharding
    List(4, &[Fixed(2), Bytes, Fixed(6)]), // The members
    Rows,
    IfAny(&[OneOf("ring of level", RING_ENDS)]),
];

const RING_ENDS: &[Variant] = &[
    ([1, 3], 1, &[EVENTUAL_ROWS, CLOSING]),
    ([4, 11], 4, &[EVENTUAL_ROWS, CLOSING, GIVEN_UP]),
    ([12, 12], 12, &[EVENTUAL_ROWS, CLOSING, GIVEN_UP, RING_FLAGS]),
    ([13, 13], 13, &[EVENTUAL_ROWS, CLOSING, GIVEN_UP, RING_FLAGS]),
    ([14, 14], 14, &[EVENTUAL_ROWS, CLOSING, GIVEN_UP, RING_FLAGS]),
    ([15, 15], 15, &[EVENTUAL_ROWS, CLOSING, GIVEN_UP, RING_FLAGS]),
    ([16, 16], 16, &[EVENTUAL_ROWS, CLOSING, GIVEN_UP, RING_FLAGS]),
    ([17, 17], 17, &[EVENTUAL_ROWS, CLOSING, GIVEN_UP, RING_FLAGS]),
];
/// The bit 8 announces prefixes. The bits 16 and 32 are the marker of a migration. The bit 64
/// announces the virtual nodes. The bit 128 turns `atomic-multi-key` off.
const RING_FLAGS: Field = OneOf(
    "ring flags",
    &[
        ([0, 7], 12, &[]),
        ([8, 11], 12, &[Short]),
        ([16, 23], 13, &[]),
        ([24, 27], 13, &[Short]),
        ([32, 39], 13, &[]),
        ([40, 43], 13, &[Short]),
        ([48, 55], 13, &[]),
        ([56, 59], 13, &[Short]),
        ([64, 71], 14, &[Fixed(10)]),
        ([72, 75], 14, &[Short, Fixed(10)]),
        ([80, 87], 14, &[Fixed(10)]),
        ([88, 91], 14, &[Short, Fixed(10)]),
        ([96, 103], 14, &[Fixed(10)]),
        ([104, 107], 14, &[Short, Fixed(10)]),
        ([112, 119], 14, &[Fixed(10)]),
        ([120, 123], 14, &[Short, Fixed(10)]),
        ([128, 135], 17, &[]),
        ([136, 139], 17, &[Short]),
        ([144, 151], 17, &[]),
        ([152, 155], 17, &[Short]),
        ([160, 167], 17, &[]),
        ([168, 171], 17, &[Short]),
        ([176, 183], 17, &[]),
        ([184, 187], 17, &[Short]),
        ([192, 199], 17, &[Fixed(10)]),
        ([200, 203], 17, &[Short, Fixed(10)]),
        ([208, 215], 17, &[Fixed(10)]),
        ([216, 219], 17, &[Short, Fixed(10)]),
        ([224, 231], 17, &[Fixed(10)]),
        ([232, 235], 17, &[Short, Fixed(10)]),
        ([240, 247], 17, &[Fixed(10)]),
        ([248, 251], 17, &[Short, Fixed(10)]),
    ],
);
const EVENTUAL_ROWS: Field = IfSet(2, &[Fixed(10), Rows]);
const CLOSING: Field = List(4, &[Fixed(10)]);
const GIVEN_UP: Field = List(4, &[Fixed(8)]);

pub(super) const RING_CHANGES: Format = &[List(4, &[OneOf("change of the ring", CHANGES)])];

const CHANGES: &[Variant] = &[
    ([1, 1], 0, &[Fixed(2), Bytes, Fixed(5)]), // Join
    ([2, 2], 0, &[Fixed(12)]),                 // Reached
    ([3, 3], 0, &[Fixed(8), NODES, List(4, &[Fixed(4), NODES])]), // Plan
    ([4, 4], 0, &[Fixed(16)]),                 // Users
    ([5, 5], 0, &[Fixed(12), NODES]),          // Voters
    ([6, 6], 0, &[Fixed(12)]),                 // Ready, of a source
    ([7, 7], 0, &[Fixed(11)]),                 // Ready, of an engine
    ([8, 8], 0, &[Fixed(8), OneOf("step of a resharding", STEPS)]),
    ([9, 9], 1, &[Fixed(14)]),                // Left
    ([10, 10], 1, &[Fixed(9)]),               // EndClosing
    ([11, 11], 1, &[Fixed(8), Field::Level]), // Raise
];

const STEPS: &[Variant] = &[
    ([0, 0], 0, &[List(4, &[NODES])]), // Begin
    ([2, 2], 0, &[NODES]),             // Seal
    ([1, 5], 0, &[]),
    ([6, 6], 4, &[Fixed(4)]), // GiveUp
];

pub(super) const DATAGRAM: Format =
    &[Fixed(4), VERSION, Fixed(20), OneOf("gossip", GOSSIP), List(1, &[Fixed(12), UPDATE])];

const GOSSIP: &[Variant] = &[
    ([2, 2], 0, &[Fixed(8), ADDRESS, Fixed(4)]), // PingReq
    ([1, 5], 0, &[Fixed(8)]),                    // Ping, Ack, Nack, Digest
    ([6, 6], 0, &[Fixed(8), List(1, &[Fixed(17)])]), // Summary
    ([7, 7], 0, &[List(1, &[Fixed(4)])]),        // Request
    ([8, 8], 0, &[]),                            // Updates
];

const UPDATE: Field = OneOf(
    "liveness",
    &[
        ([0, 0], 0, &[ADDRESS, Fixed(8), ABOUT]),
        ([1, 1], 0, &[ADDRESS, Fixed(8), ABOUT, List(1, &[Fixed(4)])]),
        ([2, 3], 0, &[ADDRESS, Fixed(8), ABOUT, Fixed(4)]),
    ],
);
const ADDRESS: Field = OneOf("address", &[([4, 4], 0, &[Fixed(6)]), ([6, 6], 0, &[Fixed(18)])]);
const ABOUT: Field = List(2, &[Fixed(1)]);

/// The level that has added a hidden key of the settings or the imports.
pub(super) fn level_of_hidden(name: &[u8]) -> Option<u8> {
    match name {
        // Four bytes name the source of an import, and three a trace of removed keys.
        b"notify-keyspace-events" | [_, _, _, _] => Some(0),
        b"closed" => Some(1),
        b"offset" => Some(6),
        b"last batch"
        | [b'p', b'i', b'e', b'c', b'e', _, _, _, _]
        | b"bytes built"
        | b"removals"
        | b"retention"
        | b"script time"
        | [_, _, _] => Some(12),
        [b'g', b'u', b'a', b'r', b'd', _, _, _, _, _, _] => Some(13),
        [name @ .., _, _] if name == b"audience" => Some(14),
        _ => None,
    }
}
