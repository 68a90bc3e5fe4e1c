//! Texts that the model does not parse, each with the meaning that the manual gives it.

use super::pipeline::Cell;

/// A part of a query, the dialects that have it, and the same in the vocabulary of the model.
pub(crate) const FORMS: [(&str, &[usize], &str); 19] = [
    ("-red rose", &[1], "-(red rose)"),
    ("-red rose", &[2], "(-red) rose"),
    ("-red -blue", &[1, 2], "(-red) (-blue)"),
    ("red rose | blue @t:{x}", &[1], "((red rose)|blue) @t:{x}"),
    ("red rose | blue @t:{x}", &[2], "(red rose)|(blue @t:{x})"),
    ("@w:blue|x", &[1], "@w:blue|@w:x"),
    ("@w:red x", &[1], "@w:red @w:x"),
    ("@w:red x", &[2], "(@w:red) x"),
    ("@w:red x*", &[1], "(@w:red) x*"),
    ("@w:red x*", &[2], "@w:red @w:x*"),
    ("@w|u:(blue|y)", &[1, 2], "blue|y"),
    ("the (red)=>{$weight: 2} ~blue", &[1, 2], "red"),
    (r"red\-rose", &[1, 2], r#""red rose""#),
    ("'rose red'", &[2], r#""rose red""#),
    (r#"@t:{*z | "x"}"#, &[1, 2], "@t:{z|x}"),
    ("@g:[1 1 130000 m]", &[1, 2], "@g:[1 1 130 km]"),
    ("@n>=1 @n<3", &[2], "@n:[1 (3]"),
    ("@n>0 @n<=3 @n!=2", &[2], "@n:[(0 3] -@n:[2 2]"),
    ("@n:[0] | @n==2", &[2], "@n:[0 0]|@n:[2 2]"),
];

/// The value of an expression, for a row with the number `n` and the text `w`.
pub(super) type Formula = fn(f64, &str) -> Cell;

/// The Unix time 1e9 is Sunday, 9 September 2001, 01:46:40.
pub(crate) const EXPRESSIONS: [(&str, Formula); 14] = [
    ("1+@n*3-@n/3", |n, _| (1.0 + n * 3.0 - n / 3.0).into()),
    ("to_number(to_str(@n^2))%3", |n, _| ((n * n).trunc() % 3.0).into()),
    ("@n<1||@n>=3", |n, _| f64::from(!(1.0..3.0).contains(&n)).into()),
    ("!(@n<=0)&&(@n>'2')!=(@w=='red')", |n, w| {
        f64::from(n > 0.0 && (n > 2.0) != (w == "red")).into()
    }),
    ("floor(@n)-ceil(-0.5*@n)", |n, _| (n.floor() - (-0.5 * n).ceil()).into()),
    ("sqrt(abs(@n))", |n, _| n.abs().sqrt().into()),
    ("strlen(@w)*contains(@w,'ro')", |_, w| Cell::count(w.len() * w.matches("ro").count())),
    ("upper(substr(@w,1,-1))", |_, w| Cell::Text(w[1..w.len() - 1].to_uppercase())),
    ("format('%s%%%s',lower(@w),@n)", |n, w| Cell::Text(format!("{}%{n}", w.to_lowercase()))),
    ("split(@w,'e')", |_, w| {
        let parts = w.split('e').map(str::trim).filter(|part| !part.is_empty());
        Cell::List(parts.map(|part| Cell::Text(part.into())).collect())
    }),
    ("timefmt(day(1e9))", |_, _| Cell::Text("2001-09-09T00:00:00Z".into())),
    ("year(1e9)+monthofyear(1e9)+dayofyear(1e9)", |_, _| Cell::count(2001 + 8 + 251)),
    ("parsetime('2001-09-09T03:46+0200','%FT%R%z')-hour(1e9)", |_, _| Cell::count(46 * 60)),
    ("floor(geodistance('0,0',1,0)/1000)", |_, _| Cell::count(111)),
];
