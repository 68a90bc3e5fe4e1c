//! Replaces the client in a simulated network, which has no S3. No bucket can be opened.

use std::io;

use super::{Address, Listed};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Bucket {}
pub(crate) type Upload = Bucket;

#[derive(Debug)]
pub(crate) enum Download {}

impl Bucket {
    pub(crate) fn open(Address { bucket, region, .. }: &Address) -> io::Result<Self> {
        Err(io::Error::other(format!("a simulation cannot reach {bucket} in {region}")))
    }

    pub(crate) fn list(self, _: &str) -> io::Result<Vec<Listed>> {
        match self {}
    }

    pub(crate) fn delete(self, _: &str) -> io::Result<()> {
        match self {}
    }

    pub(crate) fn uploads(self, _: &str) -> io::Result<Vec<String>> {
        match self {}
    }

    pub(crate) fn abort_uploads(self, _: &str, _: fn(&str) -> bool) -> io::Result<()> {
        match self {}
    }
}

impl Upload {
    pub(crate) fn begin(bucket: Bucket, _: String) -> io::Result<Self> {
        match bucket {}
    }

    pub(crate) fn write(self, _: &[u8]) -> io::Result<usize> {
        match self {}
    }

    pub(crate) fn finish(self) -> io::Result<()> {
        match self {}
    }
}

impl Download {
    pub(crate) fn open(bucket: Bucket, _: String) -> io::Result<Self> {
        match bucket {}
    }

    pub(crate) fn length(&self) -> u64 {
        match *self {}
    }

    pub(crate) fn rewind(&mut self) {
        match *self {}
    }
}

impl io::Read for Download {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        match *self {}
    }
}
