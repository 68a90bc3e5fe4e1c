//! The order in which a worker carries out requests.

use driftless_core::{FileContent, Index, PartitionId};

use super::*;

/// Records all calls.
#[derive(Clone, Default)]
struct Notes(Arc<Mutex<Vec<String>>>);

impl Notes {
    fn note(&self, what: String) {
        self.0.lock().unwrap().push(what);
    }
}

impl Disk for Notes {
    fn list(&mut self) -> io::Result<Vec<(FileId, u64)>> {
        Ok(Vec::new())
    }
    fn read(&mut self, _file: FileId) -> io::Result<FileContent<'static>> {
        Err(io::ErrorKind::NotFound.into())
    }
    fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.note(format!("write {file:?} {offset} {}", String::from_utf8_lossy(bytes)));
        Ok(())
    }
    fn sync(&mut self, file: FileId) -> io::Result<()> {
        self.note(format!("sync {file:?}"));
        if file == BROKEN { Err(StorageFull.into()) } else { Ok(()) }
    }
    fn second_handle(&self) -> Option<Box<dyn Disk>> {
        Some(Box::new(self.clone()))
    }

    fn start_writeback(&mut self, _file: FileId, range: Range<u64>) {
        self.note(format!("write back {range:?}"));
    }
    fn sync_all(&mut self) -> io::Result<()> {
        self.note("sync all".to_owned());
        Ok(())
    }
    fn cut_unsynced(&mut self) {
        self.note("cut".to_owned());
    }
    fn remove(&mut self, file: FileId) -> io::Result<()> {
        self.note(format!("remove {file:?}"));
        Ok(())
    }
}

const LOG: FileId = FileId::Segment(1);
/// Its syncs fail.
const BROKEN: FileId = FileId::Segment(2);

fn run(queue: &DiskQueue, report: impl FnMut(SyncToken)) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
    runtime.block_on(queue.run(report))
}

/// Submits batches before the worker starts. Returns the calls to the disk, and the tokens that
/// were reported at once.
fn submit(works: Vec<DiskBatch>) -> (Vec<String>, Vec<SyncToken>) {
    let notes = Notes::default();
    let queue = Arc::new(DiskQueue::in_order(Box::new(notes.clone()), KEEP_BYTES));
    let mut at_once = Vec::new();
    for mut batch in works {
        queue.submit(&mut batch, &mut at_once).unwrap();
        assert!(batch.ops.is_empty() && batch.bytes.is_empty(), "the work was taken");
    }
    queue.stop();
    let report = |token| notes.note(format!("{token:?} is done"));
    run(&queue, report).unwrap();
    let asked = notes.0.lock().unwrap().clone();
    (asked, at_once)
}

#[test]
fn waiting_requests_are_carried_out_in_order_and_then_reported() {
    let mut first = DiskBatch::default();
    first.write(LOG, 0, b"ab");
    first.write(LOG, 2, b"cd");
    first.ops.push(DiskOp::Sync { file: LOG, token: SyncToken(1) });
    let mut second = DiskBatch::default();
    second.write(LOG, 4, b"ef");
    second.ops.push(DiskOp::Report { token: SyncToken(2) });
    second.write(LOG, 9, b"gh");
    second.ops.push(DiskOp::Remove { file: FileId::Segment(0) });
    let (asked, at_once) = submit(vec![first, second]);
    let expected = [
        "write Segment(1) 0 abcd",
        "sync Segment(1)",
        "SyncToken(1) is done",
        "write Segment(1) 4 ef",
        "SyncToken(2) is done",
        "write Segment(1) 9 gh",
        "remove Segment(0)",
        "sync all",
    ];
    assert_eq!(asked, expected);
    assert_eq!(at_once, []);
}

#[test]
fn a_write_without_sync_is_reported_after_it_is_written() {
    let mut batch = DiskBatch::default();
    batch.write(LOG, 0, b"ab");
    batch.ops.push(DiskOp::Report { token: SyncToken(1) });
    let (asked, at_once) = submit(vec![batch]);
    assert_eq!(asked, ["write Segment(1) 0 ab", "sync all"]);
    assert_eq!(at_once, [SyncToken(1)]);
}

#[test]
fn the_log_waits_for_no_snapshot_and_a_report_for_no_sync() {
    let file = FileId::Snapshot { partition: PartitionId(1), index: Index(1), second: false };
    for (fsync, order) in [(Fsync::Always, [2, 3, 1]), (Fsync::Never, [3, 2, 1])] {
        let notes = Notes::default();
        let mut batch = DiskBatch::default();
        let mut done = Vec::new();
        let disk = Box::new(notes.clone());
        let queue = DiskQueue::overlapping(disk, fsync, Arc::default(), &Budget::default());
        batch.write(file, 0, b"chunk");
        batch.ops.push(DiskOp::Sync { file, token: SyncToken(1) });
        batch.ops.push(DiskOp::Sync { file: LOG, token: SyncToken(2) });
        batch.write(LOG, 0, b"entry");
        batch.ops.push(DiskOp::Report { token: SyncToken(3) });
        queue.submit(&mut batch, &mut done).unwrap();
        queue.stop();
        run(&queue, |token| done.push(token)).unwrap();
        run(queue.snapshots().unwrap(), |token| done.push(token)).unwrap();
        assert_eq!(done, order.map(SyncToken));
        let mut writes = notes.0.lock().unwrap().clone();
        writes.retain(|call| call.starts_with("write"));
        assert_eq!(writes, [format!("write {LOG:?} 0 entry"), format!("write {file:?} 0 chunk")]);
    }
}

#[test]
fn whole_blocks_are_written_back() {
    let file = FileId::Snapshot { partition: PartitionId(1), index: Index(1), second: false };
    let mut batch = DiskBatch::default();
    batch.write(file, 0, b"ab");
    batch.write(LOG, WRITEBACK_BYTES - 1, b"ab");
    batch.write(file, 2 * WRITEBACK_BYTES - 1, b"ab");
    let (mut asked, _) = submit(vec![batch]);
    asked.retain(|call| call.starts_with("write back"));
    assert_eq!(asked, ["write back 0..1048576", "write back 1048576..2097152"]);
}

#[test]
fn after_an_error_the_unsynced_end_is_cut_off_unless_it_was_reported() {
    for reports in [false, true] {
        let notes = Notes::default();
        let queue = Arc::new(DiskQueue::in_order(Box::new(notes.clone()), KEEP_BYTES));
        let mut batch = DiskBatch::default();
        batch.write(BROKEN, 0, b"ab");
        if reports {
            batch.ops.push(DiskOp::Report { token: SyncToken(1) });
        }
        batch.ops.push(DiskOp::Sync { file: BROKEN, token: SyncToken(2) });
        queue.submit(&mut batch, &mut Vec::new()).unwrap();
        assert!(run(&queue, |_| ()).is_err());
        let is_cut = notes.0.lock().unwrap().contains(&"cut".to_owned());
        assert_eq!(is_cut, !reports);
    }
}

fn synced_write(file: FileId, number: u64) -> DiskBatch {
    let mut batch = DiskBatch::default();
    batch.write(file, number, b"a");
    batch.ops.push(DiskOp::Sync { file, token: SyncToken(number) });
    batch
}

/// A queue whose engine has claimed write 1, and has then submitted write 2 and asked for a stop.
fn with_own_work(file: FileId) -> (Arc<DiskQueue>, OwnWork) {
    let disk = Box::new(Notes::default());
    let queue = DiskQueue::overlapping(disk, Fsync::Always, Arc::default(), &Budget::default());
    assert!(queue.claim(&mut synced_write(file, 1)).is_none(), "the disk may be slow");
    queue.lock().fast_syncs = u8::MAX;
    let work = queue.claim(&mut synced_write(file, 1)).expect("the disk is fast and idle");
    assert!(queue.claim(&mut synced_write(LOG, 2)).is_none(), "one sync runs at a time");
    queue.submit(&mut synced_write(LOG, 2), &mut Vec::new()).unwrap();
    queue.stop();
    let (taken, stops) = queue.take().unwrap();
    assert!(taken.is_empty() && !stops, "the worker waits for the engine");
    (queue, work)
}

#[test]
fn the_work_of_an_engine_comes_before_later_requests_whoever_does_it() {
    for is_passed_on in [false, true] {
        let (queue, work) = with_own_work(LOG);
        let mut done = Vec::new();
        if is_passed_on {
            drop(work);
        } else {
            work.carry_out(|token| done.push(token));
        }
        run(&queue, |token| done.push(token)).unwrap();
        assert_eq!(done, [1, 2].map(SyncToken));
    }
}

#[test]
fn nothing_is_reported_after_a_sync_of_the_engine_has_failed() {
    let (queue, work) = with_own_work(BROKEN);
    let report = |token| panic!("{token:?} is not durable");
    work.carry_out(report);
    assert_eq!(run(&queue, report).unwrap_err().kind(), StorageFull);
    queue.lock().waiting.clear();
    assert!(queue.claim(&mut synced_write(LOG, 3)).is_none());
}
