//! Pipelines: tables of replies, and properties of random ones. Unless a comment says otherwise,
//! the rows in the tables are those of Redis.

use std::fmt::Write as _;

use driftless_json::Steps;
use driftless_search::{Aggregation, Cell, Error, Moment, Partial, Query, Statistics};

use crate::store::{Index, NOW, Value, empty, floats, hash, index_of, json, words};
use crate::{Dice, each_seed};

const ON_HASHES: &str = "SCHEMA t TEXT g TAG s TAG SORTABLE n NUMERIC m NUMERIC SORTABLE \
                         v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2";

/// Asks several indexes of one definition, as a cluster does. Returns the total and the rows.
fn run(indexes: &[Index], aggregation: &Aggregation<'_>) -> Result<String, Error> {
    let steps = &mut Steps::new(u64::MAX);
    let query = Query::parse(&aggregation.request, indexes[0].definition(), steps)?;
    let mut statistics = Statistics::default();
    for index in indexes {
        statistics.add(&index.reader(Moment::new(NOW, 0), steps)?.statistics(&query)?);
    }
    let mut parts = Vec::new();
    for index in indexes {
        let mut reader = index.reader(Moment::new(NOW, 0), steps)?;
        parts.push(reader.aggregate(aggregation, &query, &statistics)?.encode());
    }
    let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
    let table = aggregation.finish(Partial::decode_all(&parts, steps)?, steps)?;
    let mut text = table.total.to_string();
    for row in &table.rows {
        text.push_str(" |");
        for (name, cell) in row {
            _ = write!(text, " {}={}", name.escape_ascii(), print(cell));
        }
    }
    Ok(text)
}

fn print(cell: &Cell<'_>) -> String {
    match cell {
        Cell::Null => "nil".into(),
        Cell::Text(text) => String::from_utf8_lossy(text).into(),
        Cell::List(items) => format!("[{}]", items.iter().map(print).collect::<Vec<_>>().join(" ")),
    }
}

/// The result or the error.
fn ask(indexes: &[Index], arguments: &[&[u8]]) -> String {
    let result = Aggregation::parse(arguments).and_then(|it| run(indexes, &it));
    result.unwrap_or_else(|error| error.to_string())
}

/// Each line has a pipeline and its result.
fn check(indexes: &[Index], table: &str) {
    let origin = floats(&[0.0, 0.0]);
    for (pipeline, right) in table.lines().filter_map(|line| line.split_once(" ==> ")) {
        let arguments: Vec<_> =
            pipeline.split_whitespace().map(|it| it.replace('·', " ")).collect();
        let mut arguments: Vec<&[u8]> = arguments.iter().map(String::as_bytes).collect();
        arguments.extend([&b"PARAMS"[..], b"2", b"q", &origin, b"DIALECT", b"2"]);
        assert_eq!(ask(indexes, &arguments), right, "{pipeline}");
    }
}

/// Four hashes in two indexes.
fn hashes() -> [Index; 2] {
    let item = |line: &str, vector: &[f32]| {
        let mut value =
            hash(&line.split(';').filter_map(|it| it.split_once('=')).collect::<Vec<_>>());
        value.fields.extend((!vector.is_empty()).then(|| (b"v".to_vec(), floats(vector))));
        value
    };
    let first = item("t=Hello World;g=Red,Blue;s=Aa,Bb;n=1;m=1.50;x=007;at=1700000000", &[1., 0.]);
    let second = item("t=hello there;g=Red;s=Aa;n=2.50;m=10;x=abc", &[0.5, 0.]);
    let third = item("t=bye;g=red;s=aa;n=10;m=0.1234567890123456;x=5", &[3., 0.]);
    [
        index_of(ON_HASHES, [("h:1", first), ("h:4", item("t=other", &[]))]),
        index_of(ON_HASHES, [("h:2", second), ("h:3", third)]),
    ]
}

#[test]
fn stages_give_the_rows_of_redis() {
    let table = "
    * ==> 4 | | | |
    nothing GROUPBY 0 REDUCE COUNT 0 ==> 0
    * LOAD 5 @s AS z n __key LIMIT 1 1 ==> 4 | z=Aa n=2.5 __key=h:2
    other LOAD * ==> 1 | t=other
    * GROUPBY 1 @g REDUCE COUNT 0 AS c ==> 4 | g=nil c=1 | g=Red c=1 | g=Red,Blue c=1 | g=red c=1
    * GROUPBY 1 @s REDUCE COUNT 0 AS c ==> 3 | s=nil c=1 | s=aa c=2 | s=aa,bb c=1
    * LOAD 1 s GROUPBY 1 @s ==> 4 | s=nil | s=Aa | s=Aa,Bb | s=aa
    hello APPLY split(@g) AS p GROUPBY 1 @p REDUCE COUNT 0 AS c ==> 2 | p=Blue c=1 | p=Red c=2
    * GROUPBY 0 REDUCE sum 1 @n ==> 1 | __generated_aliassumn=13.5
    * GROUPBY 0 REDUCE MIN 1 m AS a REDUCE MAX 1 m AS b ==> 1 | a=0.123456789012 b=10
    * GROUPBY 0 REDUCE STDDEV 1 n AS a REDUCE COUNT_DISTINCT 1 g AS b ==> 1 | a=4.8218253805 b=3
    * GROUPBY 0 REDUCE QUANTILE 2 n 0.33 AS a REDUCE QUANTILE 2 n 0.34 AS b ==> 1 | a=1 b=2.5
    * GROUPBY 0 REDUCE FIRST_VALUE 4 t BY n DESC AS a ==> 1 | a=bye
    * GROUPBY 0 REDUCE TOLIST 1 n AS a ==> 1 | a=[1 2.5 10]
    bye GROUPBY 0 REDUCE RANDOM_SAMPLE 2 n 2 AS a ==> 1 | a=[10]
    other GROUPBY 0 REDUCE MIN 1 n AS a REDUCE FIRST_VALUE 1 n AS b ==> 1 | a=0 b=nil
    * GROUPBY 1 @s REDUCE COUNT 0 AS c GROUPBY 1 @c REDUCE COUNT 0 AS k ==> 2 | c=1 k=2 | c=2 k=1
    * SORTBY 2 @n DESC ==> 4 | n=10 | n=2.5 | n=1 |
    * SORTBY 1 @n MAX 1 LIMIT 1 2 ==> 4 | n=2.5 | n=10
    * LIMIT 1 2 SORTBY 2 @n DESC ==> 4 | n=2.5 | n=1
    * SORTBY 2 @n DESC FILTER @n<10 LIMIT 0 1 ==> 4
    * LIMIT 0 2 GROUPBY 0 REDUCE COUNT 0 AS c ==> 1 | c=2
    * LIMIT 0 0 ==> 4
    * LOAD 1 n FILTER exists(@n)&&@n>1 APPLY @n*2 AS n ==> 2 | n=5 | n=20
    *=>[KNN·2·@v·$q·AS·d] LOAD 1 n ==> 2 | d=0.25 n=2.5 | d=1 n=1
    *=>[KNN·2·@v·$q·AS·d] GROUPBY 0 REDUCE SUM 1 d AS a ==> 1 | a=1.25
    @v:[VECTOR_RANGE·2·$q]=>{$YIELD_DISTANCE_AS:d} FILTER @d<1 ==> 1 | d=0.25
    * LOAD 1 n FILTER @n>1 ==> n: has no value, consider using EXISTS if applicable
    * SORTBY 1 @x ==> Property `x` not loaded nor in schema
    * GROUPBY 1 @g SORTBY 1 @n ==> Property `n` not loaded nor in schema
    * GROUPBY 1 @g LOAD 1 n ==> LOAD cannot be applied after projectors or reducers
    * GROUPBY 1 @g REDUCE COUNT 0 AS g ==> Property `g` specified more than once";
    check(&hashes(), table);
}

#[test]
fn some_faults_of_redis_are_not_copied() {
    let table = "
    * GROUPBY 0 REDUCE AVG 1 n AS a ==> 1 | a=4.5
    * GROUPBY 0 REDUCE FIRST_VALUE 3 t BY n AS a ==> 1 | a=Hello World
    bye LOAD 1 m ==> 1 | m=0.1234567890123456
    bye APPLY @n-1 AS a APPLY .5 AS b ==> 1 | n=10 a=9 b=0.5
    bye APPLY 1||0&&0 ==> The order of `&&` is ambiguous here: add parentheses
    bye APPLY 2*3^2 ==> The order of `^` is ambiguous here: add parentheses
    * SCORER DISMAX ADDSCORES ==> The scorer DISMAX is not supported";
    check(&hashes(), table);
}

#[test]
fn expressions_have_the_values_of_redis() {
    let table = r#"
    1+2*3 ==> 7 ;; 8/2/2 ==> 2 ;; -2^2 ==> 4 ;; 2^3*2 ==> 16 ;; 7.5%2 ==> 1 ;; -7%3 ==> -1
    1/0 ==> nan ;; 1/3 ==> 0.333333333333 ;; 1e20 ==> 1e+20 ;; 0.00001234 ==> 1.234e-05
    0.1+0.2 ==> 0.3 ;; 123456789012345 ==> 123456789012345 ;; 1<2==1 ==> 1 ;; 0&&0||1 ==> 1
    !0+1 ==> 0 ;; !0&&0 ==> 0 ;; !"" ==> 1 ;; @x+1 ==> 8 ;; @x==7 ==> 1 ;; @x=="7" ==> 0
    @t!=1 ==> 1 ;; "10"<"9" ==> 1 ;; "10"<9 ==> 0 ;; NULL ==> nil ;; NULL<1 ==> 1
    'a\'b' ==> a'b ;; upper(@t) ==> HELLO WORLD ;; upper(@n) ==> nil ;; strlen(@t) ==> 11
    substr(@t,-3,-1) ==> rl ;; substr(@t,1,3) ==> ell ;; format("%s-%s%%",@x,1/4) ==> 007-0.25%
    split("a; b,,c ",";,"," ") ==> [a b c] ;; contains("aaa","aa") ==> 2 ;; abs(@t) ==> nan
    startswith(@t,"hel") ==> 0 ;; to_number(@x) ==> 7 ;; to_str(1.5) ==> 1.5 ;; log(0) ==> -inf
    floor(-1.5) ==> -2 ;; exp(1) ==> 2.71828182846 ;; geodistance("1,2",3,4) ==> 314371.93
    strlen(substr("abc",-10,2)) ==> 0 ;; substr(@t,2,-2) ==> llo Wor
    timefmt(@at) ==> 2023-11-14T22:13:20Z ;; timefmt(@at,"%a %j %I%p") ==> Tue 318 10PM
    parsetime("2023-11-14","%Y-%m-%d") ==> 1699920000 ;; parsetime("x","%Y") ==> nil
    day(@at) ==> 1699920000 ;; hour(@at) ==> 1699999200 ;; minute(@at) ==> 1699999980
    month(@at) ==> 1698796800 ;; year(@at) ==> 2023 ;; dayofweek(@at) ==> 2 ;; day(-5) ==> nil
    dayofmonth(@at) ==> 14 ;; dayofyear(@at) ==> 317 ;; monthofyear(@at) ==> 10"#;
    let indexes = hashes();
    for case in table.trim().lines().flat_map(|line| line.trim().split(" ;; ")) {
        let (expression, right) = case.split_once(" ==> ").unwrap();
        let before = words("world LOAD 2 x at APPLY");
        let after = words("AS r GROUPBY 0 REDUCE FIRST_VALUE 1 r AS r");
        let got = ask(&indexes, &[before, vec![expression.as_bytes()], after].concat());
        assert_eq!(got, format!("1 | r={right}"), "{expression}");
    }
}

#[test]
fn a_path_gives_its_first_match() {
    let text = r#"{"g":["X","y"],"n":1.0,"b":true,"z":null}"#;
    let index = index_of("ON JSON SCHEMA $.g[*] AS g TAG $.n AS n NUMERIC", [("j", json(text))]);
    let table = r#"
    * LOAD 6 g n $.g $.b $.z other ==> 1 | g=X n=1 $.g=["X","y"] $.b=1 $.z=nil
    * LOAD * ==> 1 | $={"g":["X","y"],"n":1.0,"b":true,"z":null}"#;
    check(&[index], table);
}

#[test]
fn expired_documents_have_no_rows_and_no_tags() {
    let gone = Value { first_deadline: Some(1), last_deadline: Some(1), ..hash(&[("g", "a,b")]) };
    let indexes = [
        index_of(ON_HASHES, [("1", gone), ("2", hash(&[("g", "B, c")]))]),
        index_of(ON_HASHES, [("3", hash(&[("g", b"c,\xff")]))]),
    ];
    check(&indexes, "* GROUPBY 0 REDUCE COUNT 0 AS c ==> 1 | c=2");
    let tags = |field| run(&indexes, &Aggregation::of_tags(field).unwrap());
    assert_eq!(tags(b"g").unwrap(), "3 | tag=b | tag=c | tag=\u{fffd}");
    assert_eq!(tags(b"t").unwrap_err().to_string(), "Not a tag field");
}

#[test]
fn long_sortable_values_are_grouped_by_all_their_bytes() {
    let long = |end| hash(&[("s", "A".repeat(2_000) + end)]);
    let index = index_of(ON_HASHES, [("1", long("x")), ("2", long("X")), ("3", long("y"))]);
    check(&[index], "* GROUPBY 1 @s REDUCE COUNT 0 AS c GROUPBY 1 @c ==> 2 | c=1 | c=2");
}

/// Spreads some documents over some indexes.
fn spread(documents: &[Value], count: usize, dice: &mut Dice) -> Vec<Index> {
    let mut indexes = vec![empty(ON_HASHES); count];
    let first = dice.below(documents.len());
    for at in (first..documents.len()).chain(0..first) {
        indexes[dice.below(count)].update(at.to_string().as_bytes(), Some(documents[at].clone()));
    }
    indexes
}

#[test]
fn a_sum_is_rounded_once() {
    each_seed(300, |dice| {
        let scale = dice.pick(&[-1_074, -60, 0, 31, 900]);
        let term = |dice: &mut Dice| (dice.below(1 << 30) as i128 - (1 << 29)) << dice.below(80);
        let mut terms = dice.some(1, 20, term);
        // Large terms cancel.
        terms.extend(terms.clone().iter().filter(|_| dice.one_in(2)).map(|it| -it));
        #[expect(clippy::cast_precision_loss, reason = "it rounds to the nearest float")]
        let float = |whole: i128| libm::scalbn(whole as f64, scale);
        let documents: Vec<_> =
            terms.iter().map(|it| hash(&[("n", format!("{:e}", float(*it)))])).collect();
        let right = float(terms.iter().sum());
        let line = format!("* GROUPBY 0 REDUCE SUM 1 n AS s APPLY @s=={right:e} AS s ==> 1 | s=1");
        check(&spread(&documents, 3, dice), &line);
    });
}

#[test]
fn a_deviation_survives_a_large_mean() {
    for (numbers, right) in [("1000000000001 1000000000002 1000000000003", 1), ("0.1 0.1 0.1", 0)] {
        let documents: Vec<_> = numbers.split(' ').map(|it| hash(&[("n", it)])).collect();
        let line = format!("* GROUPBY 0 REDUCE STDDEV 1 n AS s ==> 1 | s={right}");
        check(&spread(&documents, 2, &mut Dice(1)), &line);
    }
}

const STAGES: [&str; 16] = [
    "LOAD 3 t s __key",
    "LOAD *",
    "ADDSCORES",
    "APPLY split(@g) AS g",
    "APPLY @n/7+sqrt(@m) AS n",
    "APPLY format('%s%s',@s,@n) AS s",
    "FILTER @n>0||(@s=='a'&&!exists(@t))",
    "SORTBY 1 @m",
    "SORTBY 4 @s DESC @n ASC MAX 7",
    "LIMIT 2 9",
    "GROUPBY 1 @g REDUCE SUM 1 n AS n REDUCE STDDEV 1 m AS m REDUCE FIRST_VALUE 1 s AS s",
    "GROUPBY 2 @s @g REDUCE AVG 1 n AS n REDUCE COUNT 0 AS m",
    "GROUPBY 1 @m REDUCE QUANTILE 2 n 0.7 AS n REDUCE TOLIST 1 g AS g REDUCE MIN 1 n AS s",
    "GROUPBY 0 REDUCE RANDOM_SAMPLE 2 n 3 AS g REDUCE COUNT_DISTINCT 1 s AS n",
    "GROUPBY 1 @s REDUCE FIRST_VALUE 4 n BY m DESC AS n REDUCE MAX 1 m AS m",
    "WITHCURSOR COUNT 3 MAXIDLE 1.5",
];

fn documents(dice: &mut Dice) -> Vec<Value> {
    dice.some(1, 150, |dice| {
        let mut value = hash(&[
            ("g", dice.pick(&["x", "y", "x,y", "", "Z"])),
            ("s", dice.pick(&["a", "A", "b", "1"])),
            ("n", dice.pick(&["0.1", "-0", "1e17", "-1e17", "3", "0.7", "1e-9"])),
            ("m", dice.pick(&["1", "2", "2.5", "-4", "inf"])),
            ("t", dice.pick(&["red", "red rose", "blue"])),
        ]);
        value.fields.truncate(4 + dice.below(2));
        value.fields.push((b"v".to_vec(), floats(&[dice.pick(&[0.1, 1.0, 2.0]), 0.0])));
        value
    })
}

#[test]
fn the_division_of_documents_decides_nothing() {
    let tables = std::cell::Cell::new(0);
    each_seed(600, |dice| {
        let documents = documents(dice);
        let query = dice.pick(&["*", "red|blue", "@m:[2 +inf]", "*=>[KNN 20 @v $q]"]);
        let stages = dice.some(1, 4, |dice| dice.pick(&STAGES)).join(" ");
        let origin = floats(&[0.0, 0.0]);
        let options = [words(&stages), words("DIALECT 2 PARAMS 2 q"), vec![&origin]].concat();
        let arguments = [vec![query.as_bytes()], options].concat();
        let [one, many] = [1, 16]
            .map(|count| run(&spread(&documents, count, dice), &Aggregation::parse(&arguments)?));
        tables.set(tables.get() + usize::from(one.is_ok()));
        assert_eq!(one.ok(), many.ok(), "{query} {stages}");
    });
    assert!(tables.get() > 300, "only {} pipelines have a result", tables.get());
}

#[test]
fn a_facet_has_the_counts_of_single_rows() {
    each_seed(10, |dice| {
        let documents = dice.some(1, 3_000, |dice| {
            let number = dice.below(700);
            let text = format!("{}{number}", dice.pick(&["", "a", "A", &"a".repeat(300)]));
            let fields = [("g", text.clone()), ("s", text), ("n", number.to_string())];
            hash(&fields[dice.below(2)..])
        });
        let indexes = spread(&documents, 2, dice);
        for field in ["g", "s", "n"] {
            // A stage before GROUPBY makes it look at each row.
            let lines =
                ["", "FILTER 1"].map(|it| format!("* {it} GROUPBY 1 @{field} REDUCE COUNT 0"));
            let [facet, rows] = lines.map(|line| ask(&indexes, &words(&line)));
            assert!(facet.contains("count=") && facet == rows, "{facet:.200}\n{rows:.200}");
        }
    });
}

#[test]
fn damaged_pipelines_get_a_result_or_an_error() {
    let indexes = hashes();
    let tokens = words(r#"( ) , ! - ^ % @ @n \ ' " 0 1e999 -1 AS NULL timefmt( substr( é"#);
    let errors = std::cell::Cell::new(0);
    each_seed(20_000, |dice| {
        let mut line = dice.some(1, 3, |dice| dice.pick(&STAGES)).join(" ").into_bytes();
        for _ in 0..dice.below(3) {
            let at = dice.below(line.len());
            line.splice(at..line.len().min(at + dice.below(3)), dice.pick(&tokens).iter().copied());
        }
        let arguments: Vec<_> =
            [&b"hello"[..]].into_iter().chain(line.split(|it| *it == b' ')).collect();
        let result = Aggregation::parse(&arguments).and_then(|it| run(&indexes, &it));
        assert!(matches!(result, Ok(_) | Err(Error::Invalid(_))), "{result:?}");
        errors.set(errors.get() + usize::from(result.is_err()));
    });
    assert!((2_000..18_000).contains(&errors.get()), "{} errors", errors.get());
}

#[test]
fn each_limit_has_its_error() {
    let many = (0..=100_000).map(|it| it.to_string()).collect::<Vec<_>>().join(",");
    let indexes = [index_of(ON_HASHES, [("1", hash(&[("x", many)]))])];
    let deep = |levels| format!("APPLY {}1{} AS a", "(".repeat(levels), ")".repeat(levels));
    for (stages, right) in [
        ("LOAD 1 x APPLY split(@x) AS x GROUPBY 1 @x".into(), "A query has at most 100000 groups"),
        (format!("LOAD 1 x {}", "APPLY format('%s%s',@x,@x) AS x ".repeat(9)), "at most 128 MiB"),
        (
            format!(
                "LOAD 1 x {}FILTER {}1{}",
                "APPLY format('%s%s',@x,@x) AS x ".repeat(2),
                "@x==(".repeat(100),
                ")".repeat(100)
            ),
            "at most 128 MiB",
        ),
        ("FILTER 1 ".repeat(257), "at most 256 of APPLY, FILTER and REDUCE"),
        ("GROUPBY 0 ".repeat(9), "at most 8 GROUPBY stages"),
        (deep(129), "An expression has at most 128 levels"),
        (deep(128), "1 | a=1"),
        (format!("APPLY 0{} AS a", "+1".repeat(100_000)), "1 | a=100000"),
        ("GROUPBY 0 REDUCE RANDOM_SAMPLE 2 n 1001".into(), "at most 1000 values"),
    ] {
        let got = ask(&indexes, &words(&format!("* {stages}")));
        assert!(got.contains(right), "{stages:.60}: {got:.200}");
    }
}

#[test]
fn the_limit_of_rows_is_that_of_all_indexes() {
    let part = |first: usize| {
        index_of(
            ON_HASHES,
            (first..first + 50_001).map(|it| (format!("{it:06}"), Value::default())),
        )
    };
    let table = "
    * ==> A query has at most 100000 rows: narrow it
    * LIMIT 100000 1 ==> A query has at most 100000 rows: narrow it
    * LOAD 1 __key LIMIT 99999 1 ==> 100002 | __key=099999
    * GROUPBY 0 REDUCE COUNT 0 AS c LIMIT 0 1000000 ==> 1 | c=100002";
    check(&[part(0), part(50_001)], table);
}

#[test]
fn a_field_with_a_pattern_serves_long_texts_and_many_documents() {
    let schema = r#"ON JSON SCHEMA $.logs[?(@.text=~"error|warning")].code AS code TAG"#;
    let document = |number: usize| {
        let text = "x".repeat(if number == 0 { 100_000 } else { 10 });
        (number.to_string(), json(&format!(r#"{{"logs":[{{"text":"{text}error","code":"a"}}]}}"#)))
    };
    let indexes = [index_of(schema, (0..1_000).map(document))];
    check(&indexes, "* GROUPBY 1 @code REDUCE COUNT 0 AS n ==> 1 | code=a n=1000");
}
