//! The commands on indexes that Redis propagates, to an AOF or to a replica.
//!
//! Besides the commands of clients, there are internal forms that can be repeated, such as
//! `FT._CREATEIFNX`. In a cluster, each name may begin with an underscore.

use super::{HAS_SYNONYMS, Index, Words, owned, shown};

/// What such a command does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// It creates an index.
    Create(Index),
    /// It adds fields to an index.
    Extend {
        /// The name of the index, or an alias.
        name: Vec<u8>,
        /// As they stand behind SCHEMA.
        fields: Words,
    },
    /// It removes an index.
    Drop {
        /// The name of the index, or an alias.
        name: Vec<u8>,
        /// Whether the keys of the index go too.
        deletes_keys: bool,
    },
    /// It adds, moves or removes an alias.
    Alias {
        /// The alias.
        alias: Vec<u8>,
        /// The name of the index that has it from now on.
        index: Option<Vec<u8>>,
    },
    /// It gives an index something that Driftless lacks, so that this one takes its place.
    Spoil(Index),
    /// It changes no key and no index, but something that Driftless lacks. This sentence names it.
    LeftOut(String),
}

impl Change {
    /// `None` for any other command.
    pub fn of(words: &[&[u8]]) -> Option<Self> {
        let [command, name, rest @ ..] = words else { return None };
        let command = command.strip_prefix(b"_").unwrap_or(command);
        let (_, verb) =
            command.split_at_checked(3).filter(|it| it.0.eq_ignore_ascii_case(b"FT."))?;
        let verb = verb.to_ascii_uppercase();
        let verb = verb.strip_prefix(b"_").unwrap_or(&verb);
        let verb = verb.strip_suffix(b"IFNX").or(verb.strip_suffix(b"IFX")).unwrap_or(verb);
        let is = |word: &[u8], option: &str| word.eq_ignore_ascii_case(option.as_bytes());
        let has = |option| rest.iter().any(|word| is(word, option));
        let keeps_keys = has("KEEPDOCS") || has("_FORCEKEEPDOCS");
        let removal = |deletes_keys| Self::Drop { name: name.to_vec(), deletes_keys };
        let alias = |index| Self::Alias { alias: name.to_vec(), index };
        let left_out = |feature: &str| {
            let name = shown(name);
            let verb = verb.escape_ascii();
            Self::LeftOut(format!("leaves out FT.{verb} \"{name}\": {feature} are not supported"))
        };
        Some(match verb {
            b"CREATE" => Self::Create(Index::checked(name, Ok(owned(rest)))),
            b"ALTER" => {
                let added = rest.iter().position(|word| is(word, "ADD"))?;
                Self::Extend { name: name.to_vec(), fields: owned(&rest[added + 1..]) }
            }
            b"DROPINDEX" => removal(has("DD") && !keeps_keys),
            b"DROP" => removal(!keeps_keys),
            b"ALIASADD" | b"ALIASUPDATE" => alias(Some(rest.first()?.to_vec())),
            b"ALIASDEL" => alias(None),
            b"SYNUPDATE" => Self::Spoil(Index::left_out(name, HAS_SYNONYMS)),
            b"DICTADD" | b"DICTDEL" => left_out("dictionaries"),
            b"INTERNAL_UPDATE" => Self::Create(Index::unnamed("a Valkey cluster has changed one")),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::indexes::tests::index;

    #[test]
    fn internal_forms_mean_what_the_commands_of_clients_do() {
        let create = Some(Change::Create(index("SCHEMA t TAG")));
        let removal = |deletes_keys| Some(Change::Drop { name: b"i".to_vec(), deletes_keys });
        let extend = Change::Extend { name: b"i".to_vec(), fields: owned(&["n", "NUMERIC"]) };
        let alias = |index: Option<&str>| {
            Some(Change::Alias { alias: b"a".to_vec(), index: index.map(Vec::from) })
        };
        let spoiled = |why| Some(Change::Spoil(Index::left_out(b"i", why)));
        for (line, expected) in [
            ("ft.create i SCHEMA t TAG", create.clone()),
            ("FT._CREATEIFNX i SCHEMA t TAG", create.clone()),
            ("_FT._CREATEIFNX i SCHEMA t TAG", create),
            ("FT._ALTERIFNX i SKIPINITIALSCAN SCHEMA ADD n NUMERIC", Some(extend)),
            ("FT._DROPINDEXIFX i _FORCEKEEPDOCS", removal(false)),
            ("FT._DROPIFX i KEEPDOCS", removal(false)),
            ("FT.DROPINDEX i", removal(false)),
            ("FT.DROPINDEX i dd", removal(true)),
            ("FT.DROP i", removal(true)),
            ("FT._ALIASADDIFNX a i", alias(Some("i"))),
            ("FT.ALIASUPDATE a i", alias(Some("i"))),
            ("FT._ALIASDELIFX a", alias(None)),
            ("FT.SYNUPDATE i g1 horse pony", spoiled(HAS_SYNONYMS)),
            ("FT.SUGADD key word 1", None),
            ("FT.CREATE", None),
            ("SET i 1", None),
        ] {
            let words: Vec<_> = line.split(' ').map(str::as_bytes).collect();
            assert_eq!(Change::of(&words), expected, "{line}");
        }
    }
}
