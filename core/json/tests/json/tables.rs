//! Logs replay by these results, so none of them may change.

use driftless_json::{Checksum, Limit, Path, Rules};

use crate::{canonical, select, select_by};

/// Checks lines of `input -> output`.
fn check(table: &str, function: impl Fn(&str) -> String) {
    let inputs = table.lines().map(|line| line.trim().split_once(" ->").unwrap().0);
    let found: Vec<_> = inputs.map(|input| format!("{input} -> {}", function(input))).collect();
    let wanted: Vec<_> = table.lines().map(str::trim).collect();
    assert_eq!(found.iter().map(|line| line.trim()).collect::<Vec<_>>(), wanted);
}

#[test]
fn a_value_has_one_text() {
    check(
        r#"-0 -> -0.0
        12.500 -> 12.5
        3E3 -> 3000.0
        0.00002 -> 0.00002
        0.000002 -> 2e-6
        2e15 -> 2000000000000000.0
        2e16 -> 2e16
        1e-999 -> 0.0
        0.1000000000000000055 -> 0.1
        -9223372036854775808 -> -9223372036854775808
        18446744073709551615 -> 18446744073709551615
        28446744073709551615 -> 2.844674407370955e19
        "\u0041\/\u000a\u001B\u007e" -> "A/\n\u001b~"
        "\uD834\uDD1E" -> "𝄞"
        [ { } , [ ] ] -> [{},[]]
        {"x":1,"y":2,"\u0078":[3]} -> {"x":[3],"y":2}"#,
        canonical,
    );
}

#[test]
fn an_error_names_its_place_and_its_cause() {
    check(
        r#"nul -> invalid JSON at offset 0: expected a value
        [1,] -> invalid JSON at offset 3: expected a value
        [1 2] -> invalid JSON at offset 3: expected ',' or ']'
        {"a" 1} -> invalid JSON at offset 5: expected ':'
        {"a":1 -> invalid JSON at offset 6: expected ',' or '}'
        {a:1} -> invalid JSON at offset 1: expected a name in double quotes
        1 1 -> invalid JSON at offset 2: expected the end of the text
        -07 -> invalid JSON at offset 3: a number has a leading zero
        1. -> invalid JSON at offset 2: expected a digit
        -1e309 -> invalid JSON at offset 6: a number is out of range
        "a -> invalid JSON at offset 2: a string has no end
        "\'" -> invalid JSON at offset 1: an invalid escape
        "\udc00" -> invalid JSON at offset 7: an invalid \u escape"#,
        canonical,
    );
    check(
        "$x -> invalid path at offset 1: expected '.' or '['
        $.. -> invalid path at offset 3: expected a name
        $[1 -> invalid path at offset 3: expected ']'
        $[x] -> invalid path at offset 2: expected an index, or a name in quotes
        $['a',1] -> invalid path at offset 6: expected a name in quotes
        $[9223372036854775808] -> invalid path at offset 2: expected an integer of 64 bits
        $[::0] -> invalid path at offset 5: the step of a slice must be positive
        $[?(1)] -> invalid path at offset 5: expected a comparison
        $[?(@==[])] -> invalid path at offset 7: expected a path or a scalar value
        $[?(@=~/a/)] -> invalid path at offset 7: expected a path or a scalar value
        $[?(@] -> invalid path at offset 5: expected ')'
        $[?@[?@[?@[?@[?@]]]]] -> invalid path at offset 15: filters and parentheses nest too deeply",
        |path| Path::parse(path.as_bytes()).unwrap_err().to_string(),
    );
}

#[test]
fn a_path_has_fixed_matches_and_steps() {
    let text = r#"{"n":2,"v":[1,2.0,"3",{"n":4}],"a b":{"n":[5]}}"#;
    check(
        r#"n -> 2 in 69
        $['a b'].n[0] -> 5 in 244
        .v[-1].n -> 4 in 350
        $.v[2,0,2,9] -> "3" 1 "3" in 357
        $.v[-9:3:2] -> 1 "3" in 275
        $.v[3:1] -> in 127
        $..n -> 2 4 [5] in 567
        $.*.* -> 1 2.0 "3" {"n":4} [5] in 336
        $.v[?(@==$.n)] -> 2.0 in 472
        $.v[?(@>=1&&@<2||@.n)] -> 1 {"n":4} in 547
        $.v[?(@.n!=4)] -> 1 2.0 "3" in 385
        $.v[?(@<'4')] -> "3" in 352"#,
        |path| {
            let (matches, steps) = select(path, text).unwrap();
            [matches, vec![format!("in {steps}")]].concat().join(" ")
        },
    );
}

#[test]
fn the_limits_are_exact() {
    let nested = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
    assert_eq!(canonical(&nested(128)), nested(128));
    let too_deep = "invalid JSON at offset 128: more than 128 levels of nesting";
    assert_eq!(canonical(&nested(129)), too_deep);
    assert_eq!(canonical(&"[".repeat(1 << 20)), too_deep);

    assert!(Path::parse(&vec![b'a'; 64 << 10]).is_ok());
    assert!(Path::parse(&vec![b'a'; (64 << 10) + 1]).is_err());

    let zeros = |count: usize| format!("[{}0]", "0,".repeat(count - 1));
    assert_eq!(select("$[*]", &zeros(1 << 20)).unwrap().0.len(), 1 << 20);
    assert_eq!(select("$[*]", &zeros((1 << 20) + 1)), Err(Limit::Matches));
    assert_eq!(select(&format!("${}.x", "..*".repeat(20)), &nested(128)), Err(Limit::Steps));
}

#[test]
fn the_earlier_steps_grow_in_proportion_to_the_document() {
    let document = |rows| format!("[{}0]", r#"{"id":7,"tags":["a","b"]},"#.repeat(rows));
    for path in ["$[-1]", "$..id", "$[?(@.id==$[0].id)].tags[1]"] {
        let [small, large] =
            [1_000, 10_000].map(|rows| select_by(Rules::Earlier, path, &document(rows)).unwrap().1);
        assert!((9 * small..=11 * small).contains(&large), "{path}: {small} and {large}");
    }
}

#[test]
fn a_child_of_a_large_value_has_fixed_steps_however_large_that_is() {
    for rows in [1_000, 100_000] {
        let members: Vec<_> = (0..rows).map(|row| format!(r#""k{row}":{{"n":7}},"#)).collect();
        let members = members.concat();
        let text = format!(r#"{{{members}"v":[{}8]}}"#, "[7,7],".repeat(rows));
        check(
            "$.k0.n -> 7 in 129
            $.k900.n -> 7 in 1125
            $.other -> in 1056
            $.v[900][1] -> 7 in 2217
            $.v[-1] -> 8 in 3170",
            |path| {
                let (matches, steps) = select(path, &text).unwrap();
                [matches, vec![format!("in {steps}")]].concat().join(" ")
            },
        );
    }
}

#[test]
fn a_text_has_a_fixed_checksum() {
    assert_eq!(Checksum::of(br#"{"a":[1,2,3],"b":"text"}"#).number(), 0x8063_9570_B312_6BBA);
}

#[test]
fn a_pattern_has_fixed_matches() {
    let text = r#"{"p":"b","v":["abc","ABC","a.c","é1","x\ny",5,["b"],{"k":"ab","p":"^a"}]}"#;
    check(
        r#"@ =~ "b" -> "abc"
        @=~'^a.c$' -> "abc" "a.c"
        @=~'(?i)^[a-c]+$' -> "abc" "ABC"
        @=~'a\\.c' -> "a.c"
        @=~'^\\w\\d$' -> "é1"
        @=~'\\p{Lu}' -> "ABC"
        @=~'x.y' ->
        @=~'5' || @=~5 ->
        @=~$.p -> "abc"
        @.k=~@.p -> {"k":"ab","p":"^a"}
        @.*=~'^b' -> ["b"]
        @=~'(' -> the pattern of =~ is no valid regular expression
        @=~'(?=a)' -> the pattern of =~ is no valid regular expression
        @=~'(a{999}){999}' -> the pattern of =~ is too large
        @=~'\\w{99}' -> the pattern of =~ is too large"#,
        |filter| match select(&format!("$.v[?({filter})]"), text) {
            Ok((matches, _)) => matches.join(" "),
            Err(limit) => limit.to_string(),
        },
    );
}

/// These counts depend on the versions of the libraries, and on their tables of Unicode.
#[test]
fn a_pattern_has_fixed_steps() {
    check(
        r"ab|c -> 77589
        ^(a+)+$ -> 84171
        \\w\\d\\s\\pL -> 886279
        (?i)[^\\W]{2,5} -> 6595511",
        |pattern| select(&format!("$[?(@=~'{pattern}')]"), r#"["ab","c"]"#).unwrap().1.to_string(),
    );
}

#[test]
fn the_work_of_a_pattern_is_bounded() {
    let outcome = |pattern: &str, letters: usize| {
        let text = format!(r#"["{}!"]"#, "a".repeat(letters));
        select(&format!("$[?(@=~'{pattern}')]"), &text).map(|(matches, _)| matches.len())
    };
    assert_eq!(outcome("^(a+)+$", 100_000), Ok(0), "nothing backtracks");
    assert_eq!(outcome("a{1000}b", 100_000), Ok(0));
    assert_eq!(outcome(".{0,100}!", 1_000_000), Ok(1));
    assert_eq!(outcome("a{5000}b", 100_000), Err(Limit::Steps));
    assert_eq!(outcome(&format!("(?i){}", r"[\\S]".repeat(99)), 0), Err(Limit::Steps));
    assert_eq!(outcome(&"b".repeat(4_096), 0), Ok(0));
    assert_eq!(outcome(&"b".repeat(4_097), 0), Err(Limit::PatternSize));
    let nested = |levels| "(".repeat(levels) + &")".repeat(levels);
    assert_eq!(outcome(&nested(32), 0), Ok(1));
    assert_eq!(outcome(&nested(33), 0), Err(Limit::PatternSyntax));
}

#[test]
fn an_ordinary_pattern_costs_about_as_much_as_a_scan() {
    let addresses: Vec<String> = (0..20_000).map(|n| format!(r#""user{n}@example.com""#)).collect();
    let text = format!("[{}]", addresses.join(","));
    let path = "$[?(@=~'^[a-z0-9._-]{1,64}@[a-z0-9.-]{1,255}$')]";
    let (matches, steps) = select(path, &text).unwrap();
    assert_eq!(matches, addresses);
    assert!(steps < 20 * text.len() as u64, "{steps}");
}

#[test]
fn a_pattern_that_no_dfa_follows_has_the_same_matches() {
    let count = |pattern: &str, text: &str| {
        let found = select(&format!("$[?(@=~'{pattern}')]"), &format!(r#"["{text}"]"#));
        found.map(|(matches, _)| matches.len())
    };
    assert_eq!(count(r"\\bb\\b", "é b"), Ok(1));
    assert_eq!(count(r"\\bb\\b", "éb"), Ok(0));
    assert_eq!(count(r"\\bb{1000}", &"é".repeat(50_000)), Err(Limit::PatternWork));
    assert_eq!(count(r"(?-u:\\B)", "aéa"), Ok(0));
    let bits = (0..1 << 12).map(|number| format!("{number:b}")).collect::<Vec<_>>().concat();
    assert_eq!(count("1[01]{13}x", &format!("{bits}1{}x", "0".repeat(13))), Ok(1));
    assert_eq!(count("1[01]{13}x", &format!("{bits}1{}x", "0".repeat(14))), Ok(0));
}

#[test]
fn long_names_and_deep_matches_count_in_a_large_document() {
    let steps = |path: &str, text: &str| select(path, text).unwrap().1;
    let named = format!(r#"[{{"{}":1}}]"#, "n".repeat(100_000));
    assert!(steps("$[0,0,0].*", &named) > 300_000);
    let nested = "[".repeat(100) + &"1,".repeat(5_000) + "1" + &"]".repeat(100);
    assert!(steps(&format!("${}[*]", "[0]".repeat(99)), &nested) > 5_000 * 1_000);
}

#[test]
fn earlier_logs_have_no_patterns() {
    let error = Path::parse_by(Rules::Earlier, b"$[?(@=~'a')]").unwrap_err().to_string();
    assert_eq!(error, "invalid path at offset 7: regular expressions (=~) are not supported");
}
