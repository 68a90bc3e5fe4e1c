//! Where the bytes of a backup go.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tokio::sync::mpsc;

use crate::backup::temp_file::TempFile;
use crate::s3::{Address, Bucket, Upload};

/// A backup in the making. If it is dropped, it leaves no file and no object.
#[derive(Debug)]
pub(super) enum Sink {
    /// A file, or without a temporary file a pipe or a device.
    File(File, Option<TempFile>),
    Object(Box<Upload>),
    /// A task that sends the bytes on. A write blocks until it has room for them.
    Channel(mpsc::Sender<Vec<u8>>),
}

impl Sink {
    pub(super) fn create(path: &Path, s3_endpoint: Option<&str>) -> io::Result<Self> {
        if !Address::is_one(path) {
            return TempFile::create(path).map(|(file, temporary)| Self::File(file, temporary));
        }
        let address = Address::of_object(path, s3_endpoint).map_err(io::Error::other)?;
        Ok(Self::Object(Box::new(Upload::begin(Bucket::open(&address)?, address.key)?)))
    }

    /// The file, if its bytes can still be changed.
    pub(super) fn temporary(&self) -> Option<&File> {
        if let Self::File(file, Some(_)) = self { Some(file) } else { None }
    }

    /// The folder of the file, if it has one.
    pub(super) fn folder(&self) -> Option<PathBuf> {
        if let Self::File(_, Some(file)) = self { Some(file.folder().to_owned()) } else { None }
    }

    /// Makes the backup durable, and gives it its name.
    pub(super) fn publish(self) -> io::Result<()> {
        match self {
            Self::File(file, temporary) => {
                temporary.map_or(Ok(()), |temporary| temporary.publish(&file))
            }
            Self::Object(upload) => upload.finish(),
            Self::Channel(_) => Ok(()),
        }
    }
}

impl Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::File(file, _) => file.write(bytes),
            Self::Object(upload) => upload.write(bytes),
            Self::Channel(channel) => match channel.blocking_send(bytes.to_vec()) {
                Ok(()) => Ok(bytes.len()),
                Err(_) => Err(io::ErrorKind::BrokenPipe.into()),
            },
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
