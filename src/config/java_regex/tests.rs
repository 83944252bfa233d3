//! Compares the translation with the recorded verdicts of `Pattern.matches` in OpenJDK 17.

use super::*;

/// A pattern, texts that Java matches, and texts that it does not.
const VERDICTS: &[(&str, &[&str], &[&str])] = &[
    (r"\w+", &["a_1"], &["é", "\u{212a}"]),
    (r"[\W]", &["é"], &["a"]),
    (r"\d\D", &["1\u{663}"], &["\u{663}a"]),
    (r"\s\S", &["\u{b}\u{a0}"], &["\u{a0}a"]),
    (r"\h\v", &["\u{a0}\u{2028}"], &["\n\n"]),
    (r"a\b.", &["a-"], &["ab"]),
    (r"a\B.", &["ab"], &["a-"]),
    (r".", &["é", "😀"], &["\r", "\u{85}", "\u{2028}"]),
    (r"(?s).", &["\n"], &[]),
    (r"(?d).", &["\r"], &["\n"]),
    (r"(?i)kafkas", &["KAFKAS"], &["\u{212a}afkas", "kafka\u{17f}"]),
    (r"(?i)[a-z]é", &["Ké"], &["KÉ", "\u{212a}é"]),
    (r"(?i)[^k]", &["\u{212a}"], &["K"]),
    (r"(?iu)[a-z]é", &["\u{212a}É"], &[]),
    (r"(?iu)i", &["I", "İ", "ı"], &["j"]),
    (r"(?iu)[\wé]", &["É"], &["\u{212a}"]),
    (r"(a(?i)b|c)d", &["aBd", "Cd"], &["aBD"]),
    (r"(?i:a)b(?i)c(?-i)d", &["AbCd"], &["ABcd", "abcD"]),
    (r"\p{Alpha}\p{Digit}", &["a1"], &["é1", "a\u{663}"]),
    (r"\p{Alnum}", &["Z"], &["é"]),
    (r"\p{Lower}\p{Upper}", &["aB"], &["éB", "AB"]),
    (r"(?i)\p{Lower}\p{Lu}", &["Aé"], &["Éa"]),
    (r"\p{Punct}", &["$"], &["¿"]),
    (r"\p{Graph}\p{Print}\p{Blank}", &["~ \t"], &["é  ", "   "]),
    (r"\p{XDigit}\p{Space}\p{Cntrl}\p{ASCII}", &["f\u{b}\u{7f}~"], &["g \u{7f}~"]),
    (r"[\P{Alpha}a]", &["é", "a"], &["b"]),
    (r"(?U)\w\d\p{Alpha}\p{Punct}", &["é\u{663}é¿"], &["a1a$"]),
    (r"\p{IsAlphabetic}\p{IsPunct}\pL\p{IsLatin}", &["é¿жé"], &["é¿жж"]),
    (r"\p{sc=Greek}\p{gc=Nd}\p{javaLowerCase}", &["α\u{663}é"], &["a1a"]),
    (r"[[:alpha:]]", &[":", "p"], &["b"]),
    (r"[a-z&&[^b]]", &["a"], &["b"]),
    (r"[^a[b]]", &["c"], &["b"]),
    (r"[]a-]", &["]", "-"], &["b"]),
    (r"[\w-.]", &["-", "."], &[","]),
    (r"[+--~~]", &[",", "~"], &["a"]),
    (r"\Qa.b\E+\Q(", &["a.bb("], &["axb("]),
    (r"[\Q^a-c\E]", &["-", "^"], &["b"]),
    (r"\\Q\<\/}]", &["\\Q</}]"], &[]),
    (r"\0101\x41\x{41}\u0041\cI\e\ud83d\ude00", &["AAAA\t\u{1b}😀"], &[]),
    ("(?x) a [b c] \\  # d\n e{1,2}", &["ab e"], &["a  e"]),
    (r"\A(?<n>a*?)\Rb\Z", &["a\r\nb"], &["ab"]),
    (r"(?m)a$\R^b", &["a\nb"], &[]),
];

#[test]
fn patterns_match_as_in_java() {
    for (pattern, matching, others) in VERDICTS {
        let regex = compile_whole(pattern).unwrap_or_else(|why| panic!("{pattern}: {why}"));
        for text in matching.iter().chain(others.iter()) {
            assert_eq!(regex.is_match(text), matching.contains(text), "{pattern} on {text:?}");
        }
    }
}

/// Java 19 made `\b` agree with `\w`. Before, it took every letter as part of a word.
#[test]
fn a_word_boundary_is_ascii() {
    assert!(compile(r"a\b").unwrap().is_match("aé"));
    assert!(!compile(r"(?U)a\b").unwrap().is_match("aé"));
}

#[test]
fn a_refusal_names_the_construct() {
    let deep = "[".repeat(100_000);
    for (pattern, why) in [
        ("(?!a).*", "look-around"),
        ("(?<=a)b", "look-around"),
        ("(?>a)", "atomic groups"),
        (".*+a", "possessive"),
        (r"(a)\1", "backreferences"),
        (r"\p{InGreek}", r"\p{InGreek}"),
        (r"\p{IsNothing}", "property not found"),
        (r"\X", r"\X"),
        ("a)|(b", "unopened group"),
        ("(a", "unclosed group"),
        ("[a", "unclosed character class"),
        ("[b-a]", "invalid character range"),
        ("a{1", "missing }"),
        (r"\xé", "invalid escape"),
        ("\\", "incomplete escape"),
        (deep.as_str(), "nested too deeply"),
    ] {
        let error = compile_whole(pattern).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}
