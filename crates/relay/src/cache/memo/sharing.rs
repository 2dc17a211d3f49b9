//! What values share in memory is written once, and shared again by whoever reads it.
//!
//! Ways of a function, and cases of a summary, have most of their places and locks in common, and functions have the same
//! locks as their callers: without this a program's results are ten times as long, and take as much more memory once read.
//! What is equal is one in what is written, wherever it came from, so that equal values are written alike.

use super::identity::with_names;
use crate::domain::access_path::Path;
use crate::domain::digest::digest;
use crate::domain::path_map::{Held, PathMap, Shared};
use rustc_hash::FxHashMap;
use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};
use serde::ser::{self, Serialize, SerializeTuple, Serializer};
use std::any::{Any, TypeId};
use std::fmt;
use std::hash::Hash;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, PoisonError};

/// Anything that is shared.
pub(super) type Anything = Arc<dyn Any + Send + Sync>;

/// What one value that is being written or read has shared so far.
#[derive(Default)]
pub(super) struct Sharing {
    /// Written: digests by address, places by digest.
    digests: FxHashMap<usize, u128>,
    places: FxHashMap<u128, u32>,
    /// Read.
    read: Vec<Anything>,
}

/// Entries that were read, of all values, where these are the same in many.
#[derive(Debug, Default)]
pub(super) struct Common([Mutex<FxHashMap<u128, Anything>>; 16]);

impl Common {
    fn get(&self, digest: u128, new: impl FnOnce() -> Anything) -> Anything {
        let part = &self.0[(digest >> 64) as usize % self.0.len()];
        let mut part = part.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(part.entry(digest).or_insert_with(new))
    }
}

/// In the place of a number: what follows is new; there is nothing.
const NEW: u32 = 0;
const EMPTY: u32 = 1;
const FIRST: u32 = 2;

/// What an entry may hold.
pub trait Value: Held + Hash + Send + Sync + 'static {}

impl<V: Held + Hash + Send + Sync + 'static> Value for V {}

fn content<V: Value>(entry: &(Path, V)) -> u128 {
    digest(&(TypeId::of::<V>(), &entry.0, &entry.1))
}

fn entry_digest<V: Value>(sharing: &mut Sharing, entry: &Shared<V>) -> u128 {
    let known = sharing.digests.entry(Arc::as_ptr(entry) as usize);
    *known.or_insert_with(|| content(entry))
}

/// Writes the number of what was written before, or what is new.
fn write<S: Serializer>(
    to: S,
    digest: impl FnOnce(&mut Sharing) -> u128,
    parts: impl FnOnce(&mut S::SerializeTuple) -> Result<(), S::Error>,
) -> Result<S::Ok, S::Error> {
    let known = with_names(|names| {
        let digest = digest(&mut names.sharing);
        (digest, names.sharing.places.get(&digest).copied())
    });
    let (digest, known) = known.ok_or_else(|| ser::Error::custom("no names"))?;
    let mut tuple = to.serialize_tuple(2)?;
    match known {
        Some(place) => tuple.serialize_element(&(place + FIRST))?,
        None => {
            tuple.serialize_element(&NEW)?;
            parts(&mut tuple)?;
            with_names(|names| {
                let next = names.sharing.places.len() as u32;
                names.sharing.places.insert(digest, next);
            });
        }
    }
    tuple.end()
}

fn keep(new: Anything) {
    with_names(|names| names.sharing.read.push(new));
}

fn known<T: Any + Send + Sync, E: Error>(place: u32) -> Result<Arc<T>, E> {
    let known = with_names(|names| names.sharing.read.get((place - FIRST) as usize).cloned()).flatten();
    let known = known.and_then(|known| Arc::downcast(known).ok());
    known.ok_or_else(|| E::custom("nothing was shared there"))
}

/// The entry of all values that is equal to one.
fn common<V: Value>(entry: (Path, V)) -> Option<Shared<V>> {
    let identities = with_names(|names| Arc::clone(&names.identities))?;
    let digest = content(&entry);
    identities.common.get(digest, || Arc::new(entry)).downcast().ok()
}

struct Entry<V>(Shared<V>);

impl<V: Value + Serialize> Serialize for Entry<V> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let digest = |sharing: &mut Sharing| entry_digest(sharing, &self.0);
        write(to, digest, |tuple| tuple.serialize_element(&*self.0))
    }
}

struct Read<T>(PhantomData<T>);

impl<'de, V: Value + Deserialize<'de>> Visitor<'de> for Read<Entry<V>> {
    type Value = Entry<V>;

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("an entry")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Entry<V>, A::Error> {
        let missing = || A::Error::custom("no entry");
        match parts.next_element()?.ok_or_else(missing)? {
            NEW => {
                let entry: (Path, V) = parts.next_element()?.ok_or_else(missing)?;
                let entry = match V::IS_COMMON {
                    true => common(entry).ok_or_else(missing)?,
                    false => Arc::new(entry),
                };
                keep(entry.clone());
                Ok(Entry(entry))
            }
            place => known(place.max(FIRST)).map(Entry),
        }
    }
}

impl<'de, V: Value + Deserialize<'de>> Deserialize<'de> for Entry<V> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_tuple(2, Read::<Self>(PhantomData))
    }
}

impl<V: Value + Serialize> Serialize for PathMap<V> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if self.is_empty() {
            return EMPTY.serialize(to);
        }
        let all = |sharing: &mut Sharing| {
            if let Some(known) = sharing.digests.get(&self.address()) {
                return *known;
            }
            let entries: Vec<u128> = self.entries().iter().map(|e| entry_digest(sharing, e)).collect();
            let digest = digest(&entries);
            sharing.digests.insert(self.address(), digest);
            digest
        };
        let entries = || self.entries().iter().map(|e| Entry(Arc::clone(e))).collect::<Vec<_>>();
        write(to, all, |tuple| tuple.serialize_element(&entries()))
    }
}

impl<'de, V: Value + Deserialize<'de>> Visitor<'de> for Read<PathMap<V>> {
    type Value = PathMap<V>;

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("a map")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<PathMap<V>, A::Error> {
        let missing = || A::Error::custom("no map");
        match parts.next_element()?.ok_or_else(missing)? {
            EMPTY => Ok(PathMap::default()),
            NEW => {
                let entries: Vec<Entry<V>> = parts.next_element()?.ok_or_else(missing)?;
                let entries = entries.into_iter().map(|entry| entry.0).collect();
                let map = PathMap::of_sorted(entries).ok_or_else(missing)?;
                keep(Arc::new(map.clone()));
                Ok(map)
            }
            place => known::<PathMap<V>, _>(place).map(|map| (*map).clone()),
        }
    }
}

impl<'de, V: Value + Deserialize<'de>> Deserialize<'de> for PathMap<V> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_tuple(2, Read::<Self>(PhantomData))
    }
}
