//! What definitions, documents and queries mean, and how each wrong one is refused.

use driftless_json::Steps;
use driftless_search::{Definition, Error, Field, Moment};

use crate::store::{
    Found, Index, NOW, Value, empty, failure, floats, hash, index_of, json, search, words,
};

/// Checks lines of `input -> output`.
fn check(table: &str, function: impl Fn(&str) -> String) {
    let wrong = table.lines().map(str::trim).filter_map(|line| {
        let (input, wanted) = line.split_once(" ->").unwrap();
        let found = function(input);
        (found != wanted.trim()).then(|| format!("{input} -> {found}\n  and not {wanted}\n"))
    });
    let wrong: String = wrong.collect();
    assert!(wrong.is_empty(), "\n{wrong}");
}

/// The hits of `query` or `query ## options`, which follow some `usual` options.
fn hits(index: &Index, usual: &str, input: &str) -> String {
    let (query, options) = input.split_once(" ## ").unwrap_or((input, ""));
    let origin = floats(&[0.0, 0.0]);
    let parameters = [&b"PARAMS"[..], b"4", b"origin", &origin, b"empty", b""];
    let arguments = [&[query.as_bytes()][..], &parameters, &words(usual), &words(options)].concat();
    let print = |hit: &Found| match hit.contents.join(", ") {
        contents if contents.is_empty() => hit.key.escape_ascii().to_string(),
        contents => format!("{}({contents})", hit.key.escape_ascii()),
    };
    match search(index, &arguments) {
        Ok(page) => page.hits.iter().map(print).collect::<Vec<_>>().join(" "),
        Err(error) => error.to_string(),
    }
}

/// A document for each set of the words x, y and z. Only y is in the field g.
fn subsets() -> Index {
    let document = |key: &'static str| {
        let own = |word| if key.contains(word) { word } else { "" };
        (key, hash(&[("f", format!("{} {}", own("x"), own("z"))), ("g", own("y").into())]))
    };
    let keys = ["0", "x", "xy", "xyz", "xz", "y", "yz", "z"];
    index_of("SCHEMA f TEXT g TEXT n NUMERIC", keys.map(document))
}

#[test]
fn dialect_1_binds_loosely() {
    let index = subsets();
    check(
        r#"x y -> xy xyz
        x y | z -> xy xyz xz yz z
        x | y z -> x xy xyz xz yz
        x | y (z) -> xyz xz yz
        (x) y | z -> xy xyz xz
        -x y -> 0 x xz y yz z
        -x | y -> 0 z
        (-x) y -> y yz
        z -x y -> xz yz z
        -x -y -> 0 z
        -x "y" -> y yz
        ~x y -> 0 x xy xyz xz y yz z
        z ~x -y -> xyz xz yz z
        @g:y=>{$weight: 2} z -> xyz yz
        @f:x z the y -> xyz
        @f:x y* -> xy xyz
        -the "y" -> xy xyz y yz
        x the | y -> xy xyz
        @f:x -y -> x xz
        @f:x y ->
        @f:x z -> xyz xz
        @f:x @g:y -> xy xyz
        (@f:x) y -> xy xyz
        @f|g:x y -> xy xyz
        $empty -> Syntax error at offset 0 near $empty
        @n:[1] -> Syntax error at offset 5 near ]
        @n>1 -> Syntax error at offset 2 near >1
        *=>[KNN 1 @v $origin] -> Syntax error at offset 1 near =>[KNN"#,
        |input| hits(&index, "NOCONTENT SORTBY n", input),
    );
}

#[test]
fn dialect_2_binds_tightly() {
    let index = subsets();
    check(
        r"* -> 0 x xy xyz xz y yz z
        x y | z -> xy xyz xz yz z
        x | y (z) -> x xy xyz xz yz
        (x) y | z -> xy xyz xz yz z
        (x | y) z -> xyz xz yz
        -x y -> y yz
        -x | y -> 0 xy xyz y yz z
        -(x y) -> 0 x xz y yz z
        --x -> x xy xyz xz
        -* ->
        x ~y -> x xy xyz xz
        @f:x y -> xy xyz
        @f:(x | y) -> x xy xyz xz
        @f:the $p ## PARAMS 2 p y ->
        @f:x y* ->
        @g:y *z ->
        @f:(x) z* y -> xyz
        @g:y %%%zzzz%%% ->
        -@f:x y* -> y yz
        -x $p ## PARAMS 2 p y -> y yz
        ~x y* -> xy xyz y yz
        @f:-x @g:y -> y yz
        @g|f|g:(x y) -> xy xyz
        x, y; z! -> xyz
        the x (of | an) -y -> x xz
        -the ->",
        |input| hits(&index, "NOCONTENT SORTBY n DIALECT 2", input),
    );
}

fn shop() -> Index {
    let definition = "SCHEMA title TEXT WEIGHT 5 SORTABLE body TEXT INDEXEMPTY code TEXT NOSTEM \
        t TAG INDEXMISSING INDEXEMPTY c TAG SEPARATOR ; CASESENSITIVE n NUMERIC \
        hidden TAG SORTABLE NOINDEX v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2";
    let lines = [
        "title=Walking the Dog|body=A brown dog walks in the rain.|code=walks|t=Red, dark blue |n=10",
        r"title=brown bears|body=dog-tired; an e\-mail|t=red,darkness|c=Ab;x,y|n=-2.5|hidden=b",
        "title=Rain|body=ΟΔΟΣ «Café» snake_case e mail|t=a@b.c,,ÉTÉ|c=ab|n=-0|hidden=A",
        "body=|n=inf",
    ];
    let vectors = [Some([3.0, 4.0]), Some([1.0, 0.0]), Some([0.0, 0.5]), None];
    let documents = lines.into_iter().zip(vectors).map(|(line, vector)| {
        let fields: Vec<_> = line.split('|').map(|it| it.split_once('=').unwrap()).collect();
        let mut document = hash(&fields);
        document.fields.extend(vector.map(|it| (b"v".to_vec(), floats(&it))));
        document
    });
    index_of(definition, ["1", "2", "3", "4"].into_iter().zip(documents))
}

fn check_shop(table: &str) {
    let index = shop();
    check(table, |input| hits(&index, "NOCONTENT DIALECT 2", input));
}

#[test]
fn words_and_phrases() {
    check_shop(
        r#"DOG -> 1 2
        rain -> 3 1
        (@title:rain)=>{$weight: 0.01} | @body:rain -> 1 3
        * ~bears -> 2 1 3 4
        @body:walked -> 1
        @body:walked ## VERBATIM ->
        @body:"walked" ->
        @code:walk ->
        @code:walks -> 1
        "brown dog" -> 1
        "dog brown" ->
        "walks rain" -> 1
        "walks in the rain" -> 1
        "walks on a rain" ->
        "dog tired" -> 2
        "bears dog" ->
        @body:e\-mail -> 2 3
        @body:"brown\.dog" -> 1
        @body:brown\.d* -> 1
        οδοσ café -> 3
        snake ->
        snake_case -> 3
        bea* -> 2
        *ears -> 2
        *ear ->
        *ear* -> 2
        -walked -> 1 2 3 4
        -walks -> 2 3 4
        %dig% -> 1 2
        %dgo% ->
        %%DGO%% -> 1 2
        @body:%cafe% -> 3
        @title:%%%rainbow%%% -> 3
        @title:%%rainbow%% ->
        %$w% ## PARAMS 2 w bear -> 2
        $w* ## PARAMS 2 w BEA -> 2
        @body:"" -> 4
        @body:$empty -> 4"#,
    );
}

#[test]
fn tags_and_numbers() {
    check_shop(
        r#"@t:{RED} -> 1 2
        @t:{ dark blue | été } -> 1 3
        @t:{dark} ->
        @t:{dark*} -> 1 2
        @t:{dark\ *} -> 1
        @t:{*\ blue} -> 1
        @t:{*\ ness} ->
        @t:{*rkn*} -> 2
        @t:{a\@b\.c} -> 3
        @t:{"a@b.c"} -> 3
        @t:{$p} ## PARAMS 2 p a@b.c -> 3
        @t:{$p} ## PARAMS 2 p a\@b\.c -> 3
        @t:{$p*} ## PARAMS 2 p a\@ -> 3
        @t:{dark   blue} -> 1
        @t:{dark *} -> 1
        @t:{" red"} ->
        @t:{""} -> 3
        ismissing(@t) -> 4
        @c:{Ab} -> 2
        @c:{x\,y} -> 2
        @n:[-2.5 10] -> 1 2 3
        @n:[(-2.5, (1e1] -> 3
        @n:[0] -> 3
        @n:[-$p +$p] ## PARAMS 2 p 3 -> 2 3
        @n:[(-0 +inf] -> 1 4
        @n:[-inf (0] -> 2
        @n:[(inf inf] ->
        @n:[10 0] ->
        @n==10 -> 1
        @n!=10 -> 2 3 4
        @n>0 -> 1 4
        @n>=0 -> 1 3 4
        @n<0 -> 2
        @n <= $p ## PARAMS 2 p 0 -> 2 3"#,
    );
}

#[test]
fn binary_tags_stay_apart() {
    let tags = [&b"\x80"[..], b"\x81", "\u{F780}".as_bytes(), b"\xEF\x9E", b"\xFF\0"];
    let index = index_of("SCHEMA t TAG", tags.map(|tag| (tag, hash(&[("t", tag)]))));
    for tag in tags {
        let arguments = [words("@t:{$p} DIALECT 2 PARAMS 2 p"), vec![tag]].concat();
        let found = search(&index, &arguments).unwrap().hits.into_iter().map(|hit| hit.key);
        assert_eq!(found.collect::<Vec<_>>(), [tag]);
    }
}

#[test]
fn orders_pages_and_contents() {
    let index = shop();
    check(
        r"* ## NOCONTENT SORTBY title -> 2 3 1 4
        * ## NOCONTENT SORTBY @title DESC -> 1 3 2 4
        * ## NOCONTENT SORTBY t ASC -> 1 3 2 4
        * ## NOCONTENT SORTBY hidden -> 3 2 1 4
        * ## NOCONTENT SORTBY n LIMIT 1 2 -> 3 1
        * ## LIMIT 18446744073709551615 18446744073709551615 ->
        @n:[inf] ## SORTBY n -> 4(n=inf, body=)
        @n:[10] ## RETURN 0 TIMEOUT 1 WITHCOUNT LANGUAGE english SCORER bm25std -> 1
        @n:[10] ## RETURN 8 n AS m none code t AS m -> 1(m=10, code=walks)
        *=>[KNN 2 @v $origin] ## RETURN 1 __v_score -> 3(__v_score=0.25) 2(__v_score=1)
        *=>[KNN 0 @v $origin] ->
        *=>[KNN 2 @v $origin] ## NOCONTENT SORTBY n -> 2 3
        dog=>[knn 9 @v $origin EF_RUNTIME 9 AS d] ## RETURN 1 d SORTBY d DESC -> 1(d=25) 2(d=1)
        *=>[KNN 1 @v $origin]=>{$yield_distance_as: d} ## RETURN 1 d -> 3(d=0.25)
        @v:[VECTOR_RANGE 1 $origin] ## NOCONTENT -> 2 3
        @v:[VECTOR_RANGE 0.5 $origin]=>{$weight: 2; $AS: d} | @n:[10] ## RETURN 1 d -> 1 3(d=0.25)",
        |input| hits(&index, "DIALECT 2", input),
    );
}

#[test]
fn a_wrong_query_is_refused_by_name() {
    check_shop(
        r#"(dog -> Syntax error at offset 4: the query ends too early
        dog) -> Syntax error at offset 3 near )
        () -> Syntax error at offset 1 near )
        dog | -> Syntax error at offset 5: the query ends too early
        "dog -> Syntax error at offset 4: the query ends too early
        @t:{red -> Syntax error at offset 7: the query ends too early
        @t:{a@b.c} -> Syntax error at offset 5 near @b.c}
        @t:{} -> Syntax error at offset 4 near }
        @n:[low 5] -> Syntax error at offset 4 near low
        @n:[nan 5] -> Syntax error at offset 4 near nan
        @n:[1 2 3] -> Syntax error at offset 8 near 3]
        @none:dog -> Unknown field `none`
        @hidden:{b} ->
        @t:red -> The field `t` is TAG, but is used as TEXT
        @n:{1} -> The field `n` is NUMERIC, but is used as TAG
        @t>1 -> The field `t` is TAG, but is used as NUMERIC
        ismissing(@n) -> 'ismissing' requires field 'n' to be defined with 'INDEXMISSING'
        @c:{""} -> Use `INDEXEMPTY` in field creation in order to index and query for empty strings
        %dog -> Syntax error at offset 4: the query ends too early
        %%dog% x -> Syntax error at offset 7 near x
        %%%%dog%%%% -> Syntax error at offset 3 near %dog%%%%
        %brown dog% -> Syntax error at offset 7 near dog%
        w'd?g' -> The wildcard pattern w'...' is not supported
        @t:{w'r?d'} -> The wildcard pattern w'...' is not supported
        "brown d"* -> A `*` beside a quoted phrase is not supported
        *"n dog" -> A `*` beside a quoted phrase is not supported
        (brown dog)=>{$slop: 1} -> The attribute $SLOP is not supported
        dog=>{$weight: -1} -> $weight must be a number from 0 to 1000000
        $none -> No such parameter `none`
        *=>[NEAR 1 @v $origin] -> Syntax error at offset 4 near NEAR
        *=>[KNN -1 @v $origin] -> KNN cannot be `-1`
        *=>[KNN 1 @n $origin] -> The field `n` is NUMERIC, but is used as VECTOR
        *=>[KNN 1 @v $origin FAST 1] -> The attribute FAST of a vector is not supported
        *=>[KNN 1 @v $origin] dog -> Syntax error at offset 22 near dog
        *=>[KNN 1 @v $empty] -> Error parsing vector similarity query: the vector has 0 bytes, but the field expects 8
        @v:[VECTOR_RANGE 1 $origin]=>{$AS: d}=>[KNN 1 @v $origin AS d] -> Two distances have the name `d`
        * ## SORTBY v -> Property `v` not loaded nor in schema
        * ## LIMIT 0 -> LIMIT lacks an argument
        * ## LIMIT -1 1 -> LIMIT cannot be `-1`
        * ## RETURN 2 n -> RETURN lacks some of its arguments
        * ## PARAMS 1 p -> PARAMS takes pairs of a name and a value
        * ## PARAMS 4 p 1 p 2 -> Duplicate parameter `p`
        * ## DIALECT 3 -> DIALECT 3 is not supported
        * ## SCORER TFIDF -> The scorer TFIDF is not supported
        * ## LANGUAGE german -> The language GERMAN is not supported
        * ## highlight -> HIGHLIGHT is not supported
        * ## QUICKLY -> Unknown argument `QUICKLY`"#,
    );
}

#[test]
fn definitions() {
    let print = |field: &Field| {
        let mut parts = vec![field.name.escape_ascii().to_string(), field.type_name().into()];
        parts.extend(field.weight().map(|it| it.to_string()));
        parts.extend(field.separator().map(|it| format!("'{}'", it.escape_ascii())));
        parts.extend(field.shape().map(|it| format!("{} {}", it.type_name(), it.metric_name())));
        parts.extend(field.flags().map(String::from));
        parts.join(" ")
    };
    check(
        "schema a text weight 2 nostem sortable b as c tag -> a TEXT 2 SORTABLE NOSTEM; c TAG ','
        SCHEMA a TAG SEPARATOR | CASESENSITIVE SORTABLE -> a TAG '|' CASESENSITIVE SORTABLE UNF
        ON JSON SCHEMA $.a TAG $.b AS b NUMERIC SORTABLE -> $.a TAG ''; b NUMERIC SORTABLE UNF
        SCHEMA v VECTOR HNSW 8 DIM 1 M 4 TYPE int8 DISTANCE_METRIC ip -> v VECTOR INT8 IP
        SCHEMA a TEXT weight NUMERIC phonetic TAG -> a TEXT 1; weight NUMERIC; phonetic TAG ','
        SCHEMA a TAG separator AS s NUMERIC -> a TAG ','; s NUMERIC
        SCHEMA a TEXT nostem AS text NUMERIC -> a TEXT 1; text NUMERIC
        SCHEMA a TEXT noindex NUMERIC NOINDEX -> a TEXT 1; noindex NUMERIC NOINDEX
        SCHEMA a TEXT sortable NUMERIC text TEXT -> a TEXT 1; sortable NUMERIC; text TEXT 1
        SCHEMA a TEXT NOSTEM text TEXT tag AS t NUMERIC -> a TEXT 1 NOSTEM; text TEXT 1; t NUMERIC
        SCHEMA a TEXT NOSTEM as AS as NUMERIC -> a TEXT 1 NOSTEM; as NUMERIC
        SCHEMA a TEXT weight GEOSHAPE -> The field type GEOSHAPE is not supported
        ON JSON SCHEMA $[?(@=~'(')] TAG -> the pattern of =~ is no valid regular expression
        ON JSON SCHEMA $[?(@=~'[a-z]{999}')] TAG -> The patterns of =~ are too large for a field of an index
        ON HASH -> No schema found
        SCHEMA -> Fields arguments are missing
        ON LIST SCHEMA a TAG -> Invalid rule type: LIST
        FILTER @a>1 SCHEMA a TAG -> FILTER is not supported
        QUICKLY SCHEMA a TAG -> Unknown argument `QUICKLY`
        SCORE nan SCHEMA a TAG -> SCORE must be a number from 0 to 1000000
        SCHEMA a WORDS -> Invalid field type for field `a`
        SCHEMA a TAG NOSTEM -> Invalid field type for field `NOSTEM`
        SCHEMA a GEO INDEXMISSING SORTABLE -> a GEO SORTABLE INDEXMISSING
        SCHEMA a TEXT PHONETIC dm:en -> PHONETIC is not supported
        SCHEMA a TAG b AS a TEXT -> Duplicate field in schema - a
        SCHEMA a TAG SEPARATOR ab -> SEPARATOR must be one ASCII character
        SCHEMA v VECTOR TREE 0 -> The vector algorithm TREE is not supported
        SCHEMA v VECTOR FLAT 2 DIM 1 -> Missing mandatory parameter: a vector needs TYPE
        SCHEMA v VECTOR FLAT 2 DIM 0 -> DIM must be a number from 1 to 32768
        SCHEMA v VECTOR FLAT 2 TYPE INT4 -> TYPE cannot be `INT4`
        SCHEMA v VECTOR FLAT 2 SIZE 1 -> Unknown attribute of a vector: `SIZE`",
        |input| match Definition::parse(&words(input)) {
            Ok(definition) => definition.fields.iter().map(print).collect::<Vec<_>>().join("; "),
            Err(error) => error.to_string(),
        },
    );
}

#[test]
fn a_definition_has_prefixes_and_stop_words() {
    let definition = "PREFIX 2 a: b STOPWORDS 3 Zoo dog Ant SCHEMA f TEXT";
    let index = index_of(definition, [("a:1", hash(&[("f", "the zoo dog ant")]))]);
    check("the -> a:1\nzoo | dog | ant ->", |input| hits(&index, "NOCONTENT", input));
    let covers = |key: &str| index.definition().covers(key.as_bytes()).to_string();
    check("a:1 -> true\nb -> true\na -> false\ncb -> false", covers);
    assert!(empty("SCHEMA f TEXT").definition().covers(b""));
}

const ON_JSON: &str = "ON JSON SCHEMA $.t AS t TAG $.w AS w TEXT $..n AS n NUMERIC \
    $[?(@.e)].e AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2";

#[test]
fn a_value_that_does_not_fit_keeps_its_document_out() {
    check(
        r#"{"t":[true,null,"a"],"w":null,"n":[],"v":{"e":[1,2.5]}} ->
        {"t":1} -> field `t`: `1` is not a string
        {"w":true} -> field `w`: `true` is not a string
        {"w":[["a"]]} -> field `w`: `["a"]` is not a string
        {"a":{"n":"3"}} -> field `n`: `"3"` is not a number
        {"v":{"e":[1]}} -> field `v`: the vector does not have 2 elements
        {"v":{"e":[1,null,2]}} -> field `v`: `null` is not a number
        {"v":{"e":[1]},"u":{"e":[2]}} -> field `v`: the path matches several values
        {"v":{"e":[1,1e39]}} -> field `v`: the vector has an element that is infinite or not a number"#,
        |input| failure(&index_of(ON_JSON, [("k", json(input))])).unwrap_or_default(),
    );
}

#[test]
fn json_documents_return_their_first_match() {
    let text = r#"{"t":true,"w":["red fox","old\nowl"],"n":7,"a":{"n":9},"z":null}"#;
    let index = index_of(ON_JSON, [("k", json(text))]);
    check(
        r#"@t:{true} @n:[9] ## RETURN 4 t n $.z other -> k(t=1, n=7)
        "old owl" ## RETURN 4 $.w[0] AS first $.a -> k(first=red fox, $.a={"n":9})
        "fox old" ->
        * -> k($={"t":true,"w":["red fox","old\nowl"],"n":7,"a":{"n":9},"z":null})"#,
        |input| hits(&index, "DIALECT 2", input),
    );
}

#[test]
fn a_query_waits_for_a_deadline_that_is_not_settled() {
    // The first and the last deadline, as distances from the settled time. The clock is 5 ahead.
    check(
        "0 0 -> 0
        -9 -1 -> 0
        1 1 -> waits
        5 5 -> waits
        6 6 -> 1
        -1 9 -> waits
        -1 never -> waits",
        |input| {
            let (first, last) = input.split_once(' ').unwrap();
            let time = |text: &str| NOW.checked_add_signed(text.parse().ok()?);
            let document =
                Value { first_deadline: time(first), last_deadline: time(last), ..<_>::default() };
            let index = index_of("SCHEMA t TAG", [("k", document)]);
            match index.reader(Moment::new(NOW, 5), &mut Steps::new(u64::MAX)) {
                Ok(reader) => reader.counts().documents.to_string(),
                Err(Error::Overdue) => "waits".into(),
                Err(error) => error.to_string(),
            }
        },
    );
}

#[test]
fn escapes_and_quotes_find_no_other_namespace() {
    let document = |(key, text): (&'static str, &str)| (key, hash(&[("f", text), ("t", text)]));
    let texts =
        [("one", "users"), ("escaped", r"users\.will"), ("two", "users.bob"), ("tick", "e`f")];
    let index = index_of("SCHEMA f TEXT t TAG", texts.map(document));
    check(
        r#"@f:users\.will -> escaped
        @f:("users\.will") -> escaped
        @f:("users\.bob") -> two
        @f:a\.users ->
        @f:users\.\-* ->
        'users bob' -> two
        'bob users' ->
        users' bob' -> two
        @t:{e`f} -> tick
        @t:{'users.bob'} -> two"#,
        |input| hits(&index, "NOCONTENT DIALECT 2", input),
    );
}

#[test]
fn no_condition_vanishes_from_a_filter() {
    let texts = [
        ("a", "IT", "x"),
        ("b", "IT support", "y"),
        ("c", "HR support", "y"),
        ("d", "users.will.notes", "z"),
        ("e", "users.notes", "z"),
        ("f", "1.5", "5"),
        ("g", "1", "5"),
    ];
    let document = |(key, f, g)| (key, hash(&[("f", f), ("g", g), ("t", "all"), ("k", key)]));
    let index = index_of("SCHEMA f TEXT g TEXT t TAG k TAG SORTABLE", texts.map(document));
    check(
        r#"@t:{all} @f:("IT") ->
        @t:{all} @f:"to be" ->
        @t:{all} @f:"-" ->
        @t:{all} @f:$word ## PARAMS 2 word IT ->
        @t:{all} @f:i\t ->
        @t:{all} @f:— ->
        @t:{all} @f:-5 ->
        @k:{a|b} -@f:"IT" -> a b
        @f:"IT support" -> b
        @f:"support it" ->
        @f:"users notes" -> d e
        @f:users\.will\.notes -> d
        @f:users\.a\.notes ->
        @f:users\.will\.no* -> d
        @f:1.5 -> f
        @f:«support» @g:y， -> b c
        @k:{a|b} @f:it -> a b
        @f: @t:{all} -> Syntax error at offset 4 near @t:{all}
        @f:(@g:x) -> Syntax error at offset 4 near @g:x)
        @f:* @t:{all} -> Syntax error at offset 5 near @t:{all}
        @f:(@g:x) ## DIALECT 1 ->
        @f:(hr | @g:x) ## DIALECT 1 -> c
        @f:hr @g:y ## DIALECT 1 -> c"#,
        |input| hits(&index, "NOCONTENT SORTBY k DIALECT 2", input),
    );
}

#[test]
fn the_path_of_a_vector_asks_for_one_value() {
    let refusal = |path: &str| {
        let line =
            format!("ON JSON SCHEMA {path} VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2");
        let words: Vec<_> = line.split(' ').map(str::as_bytes).collect();
        Definition::parse(&words).err().map(|error| error.to_string())
    };
    for path in ["$.v", "$.v[-1]", "$['a*..b']", "$.v[?(@.id==1)].e"] {
        assert_eq!(refusal(path), None, "{path}");
    }
    for path in ["$.v[*]", "$..v", "$.v[0:2]", "$.v[0,1].e", "$['a','b']", "$..[?(@.id)]"] {
        let expected = "A path with several vectors is not supported";
        assert_eq!(refusal(path).as_deref(), Some(expected), "{path}");
    }
}

/// Each text is a key, a text and a tag.
fn typed(texts: &[&'static str]) -> Index {
    let documents = texts.iter().map(|text| (text, hash(&[("f", text), ("t", text)])));
    index_of("SCHEMA f TEXT t TAG", documents)
}

#[test]
fn default_dialect_keeps_each_condition() {
    let document = |(key, f, t, n)| (key, hash(&[("f", f), ("g", "5"), ("t", t), ("n", n)]));
    let documents = [
        ("a", "horse", "own", "1"),
        ("b", "pony", "own,deleted", "2"),
        ("c", "horse thief", "own,private", "3"),
        ("d", "horse", "foreign", "4"),
    ];
    let index = index_of("SCHEMA f TEXT g TEXT t TAG n NUMERIC", documents.map(document));
    check(
        "-@t:{deleted} -@t:{private} -> a d
        @f:horse | @f:pony @t:{own} -> a b c
        @f:horse | @f:pony @n:[2 3] -> b c
        @f:horse -thief -> a d
        @f:horse 5 ->
        @f:horse thief 5 -> c
        (@t:{deleted}) | thief -> b c
        @t:{deleted} | @t:{private} -> b c
        @t:{deleted} | #5 -> In dialect 1, a word behind `} |` is ambiguous: put it between the braces, or the tags in parentheses",
        |input| hits(&index, "NOCONTENT SORTBY n", input),
    );
}

#[test]
fn a_sign_belongs_to_its_number() {
    let index = typed(&["gpt-3", "gpt-4", r"\-4", "49", r"\+49", "1e-5"]);
    check(
        r"gpt-4 ->
        gpt-4 ## DIALECT 1 ->
        gpt\-4 -> gpt-4
        -4 -> \\-4
        -4o* | 49 ## DIALECT 1 ->
        *-4 -> \\-4
        gpt -(4) -> gpt-3
        +49 -> \\+49
        +49 ## DIALECT 1 -> 49
        1e-5 -> 1e-5
        @t:{gpt-4} -> gpt-4",
        |input| hits(&index, "NOCONTENT DIALECT 2", input),
    );
}

#[test]
fn a_backslash_escapes_only_punctuation() {
    let index = typed(&["x-y", r"x\-y", r"x\y", "xy", "y.x"]);
    check(
        r#"x\y -> x-y y.x
        xy\ -> x\\y xy
        @t:{$p} ## PARAMS 2 p x\-y -> x-y
        @t:{$p} ## PARAMS 2 p x\\-y -> x\\-y
        @t:{$p} ## PARAMS 2 p x\y -> x\\y
        @t:{"x\y"} -> x\\y
        @t:{x\\y} -> x\\y
        @f:$p ## PARAMS 2 p y\.x -> y.x
        @t:{x\y} -> Syntax error at offset 5 near \y}"#,
        |input| hits(&index, "NOCONTENT DIALECT 2", input),
    );
}

#[test]
fn json_keeps_the_spaces_of_a_tag_and_null_is_not_missing() {
    let documents = [r#"{"t":"x"}"#, r#"{"t":" x"}"#, r#"{"t":null}"#, r#"{"t":[]}"#, "{}"];
    let definition = "ON JSON SCHEMA $.t AS t TAG INDEXMISSING $.t AS u TAG SEPARATOR ,";
    let index =
        index_of(definition, ["1", "2", "3", "4", "5"].into_iter().zip(documents.map(json)));
    check(
        r#"@t:{x} -> 1
        @t:{" x"} -> 2
        @u:{x} -> 1 2
        ismissing(@t) -> 5"#,
        |input| hits(&index, "NOCONTENT DIALECT 2", input),
    );
}

#[test]
fn points_within_a_radius() {
    // Redis measures 166,274.15 m from Palermo to Catania.
    let places = [
        ("catania", "15.087269, 37.502669"),
        ("east", "180,0"),
        ("north", "10 85.05112878"),
        ("palermo", "13.361389,38.115556"),
        ("west", "-179.999,0"),
    ];
    let index = index_of("SCHEMA g GEO", places.map(|(key, point)| (key, hash(&[("g", point)]))));
    check(
        "@g:[13.361389 38.115556 1 m] -> palermo
        @g:[13.361389 38.115556 166.273 km] -> palermo
        @g:[13.361389,38.115556,166.275,KM] ## DIALECT 1 -> catania palermo
        @g:[$x $y 104 $u] ## PARAMS 6 x 13.361389 y 38.115556 u mi -> catania palermo
        @g:[-180 0 400 ft] -> east west
        @g:[-170 89 700 km] -> north
        -@g:[14 38 200 km] @g:[0 0 inf m] -> east north west
        @g:[14 38 200 km] ## SORTBY g -> palermo catania
        * ## GEOFILTER g 14 38 200 km -> catania palermo
        -@g:[13.361389 38.115556 1 m] ## GEOFILTER g 14 38 200 km -> catania
        * ## GEOFILTER g 13.36 38.11 2 MI GEOFILTER g 14 38 200 km -> palermo
        the ## GEOFILTER g 14 38 200 km ->
        * ## GEOFILTER h 14 38 200 km -> Unknown field `h`
        * ## GEOFILTER g 14 38 nan km -> Invalid GeoFilter radius: it must be above 0
        @g:[181 0 1 m] -> Invalid GeoFilter lat/lon: the longitude comes first
        @g:[0 0 0 m] -> Invalid GeoFilter radius: it must be above 0
        @g:[0 0 1 yd] -> Invalid GeoFilter unit: use m, km, ft or mi
        @g:[0 0] -> Syntax error at offset 7 near ]
        @g:{x} -> The field `g` is GEO, but is used as TAG",
        |input| hits(&index, "NOCONTENT DIALECT 2", input),
    );
}

#[test]
fn no_condition_finds_the_value_of_a_field_with_noindex() {
    let definition = "SCHEMA t TAG SORTABLE NOINDEX w TEXT SORTABLE NOINDEX \
        n NUMERIC SORTABLE NOINDEX g GEO NOINDEX";
    let document = hash(&[("t", "b"), ("w", "the bee"), ("n", "1"), ("g", "0,0")]);
    let index = index_of(definition, [("a", document)]);
    check(
        r#"@t:{b} | (@w:bee) | @n:[0 2] | @g:[0 0 1 km] ->
        @w:"the bee" ->
        @w:"the" ->
        -@t:{b} -@w:bee -@n:[0 2] @n!=1 -> a"#,
        |input| hits(&index, "NOCONTENT DIALECT 2", input),
    );
}

#[test]
fn a_point_is_a_string_with_two_numbers() {
    check(
        r#"["1,2",null,"-3.5 4e1"] ->
        [1,2] -> field `g`: `1` is not a string
        "1,86" -> field `g`: `"1,86"` is not a longitude and latitude
        "1," -> field `g`: `"1,"` is not a longitude and latitude
        "1,2,3" -> field `g`: `"1,2,3"` is not a longitude and latitude
        "nan,2" -> field `g`: `"nan,2"` is not a longitude and latitude"#,
        |input| {
            let index = index_of("ON JSON SCHEMA $ AS g GEO", [("k", json(input))]);
            failure(&index).unwrap_or_default()
        },
    );
}

#[test]
fn the_path_of_a_field_may_have_a_pattern() {
    let definition = "ON JSON SCHEMA $[?(@.k=~'^c')].v AS t TAG $.g GEO $[?(@=='=~')] TAG";
    let index = index_of(definition, [("k", json(r#"[{"k":"cat","v":"x"},{"k":"a","v":"y"}]"#))]);
    check("@t:{x} -> k\n@t:{y} ->", |input| hits(&index, "NOCONTENT", input));
    let are_new: Vec<_> = index.definition().fields.iter().map(Field::is_of_0_8).collect();
    assert_eq!(are_new, [true, true, false]);
}
