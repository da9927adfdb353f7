// Generates template expressions, and renders each with Go's text/template and Sprig.
package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand"
	"regexp"
	"strings"
	"text/template"
	"time"
	"unicode"

	"github.com/Masterminds/sprig/v3"
)

var random *rand.Rand

// Returns one of the words, in which "␣" is a space and "∅" is the empty string.
func pick(words string) string {
	all := strings.Fields(words)
	return strings.ReplaceAll(strings.ReplaceAll(all[random.Intn(len(all))], "␣", " "), "∅", "")
}

func several(most int, words string) (text string) {
	for range random.Intn(most + 1) {
		text += pick(words)
	}
	return text
}

const (
	fewAtoms  = `a a b b c . ∅ ∅ ^ $ \b ab [ab]`
	manyAtoms = `a b A k K s ſ é É ß σ ς 漢 1 - ␣ \n . ^ $ \A \z \b \B \d \D \s \S \w \W [ab] [^a] [Aa] [a-k] [^\W] [\d-a] []a] [^\n]
		[[:upper:]] [[:^lower:]] [[:punct:][:space:]] \pL \PL \p{Lu} \P{Ll} [^\p{^Lu}] \p{Greek} \p{Han} \x{FFFD} \xff \101 \Qa.\E
		(?i) (?-i) (?s) (?m) (?U) [^\x00-\x{10FFFF}]`
	repeats = `* + ? *? +? ?? {0} {1} {2} {0,} {1,} {2,} {0,1} {0,2} {1,3} {2,}? {0,2}?`
	tokens  = `a b 0 1 7 8 , - : ^ $ . | ( ) ) [ ] ] { } * + ? \ \ (? (?: (?P< (?< > = ! i s P p x Q E z C _ é \p{ \x{ [: :] alpha L
		{2} {1000} {501,} {1001} {01} {2,1} {99999999999} Any ascii ␣ \Q \E (?i) (?P<n> (?i-s:` + " \xff"
)

func pattern(depth int, atoms string) string {
	if depth == 0 {
		return pick(atoms)
	}
	switch random.Intn(7) {
	case 0:
		return pick(atoms)
	case 1, 2:
		return pattern(depth-1, atoms) + pattern(depth-1, atoms)
	case 3:
		return pattern(depth-1, atoms) + "|" + pattern(depth-1, atoms)
	case 4:
		return pick(`( ( (?P<n> (?i: (?s: (?m:`) + pattern(depth-1, atoms) + ")"
	}
	return pick(`( (?:`) + pattern(depth-1, atoms) + ")" + pick(repeats)
}

func regexCall() string {
	re, subject := pattern(2+random.Intn(5), fewAtoms), several(7, `a a b b c ␣`)
	switch random.Intn(5) {
	case 2:
		subject = several(6, `aaaaa ababab bbbb c ␣ é`)
	case 0:
		re = pattern(1+random.Intn(4), manyAtoms)
		subject = several(9, "a b A B k K \u212a s ſ é É ß ẞ σ ς Σ 漢 、 1 - . ] _ ␣ \ufffd \xff \xc3 ÿ") + several(1, "∅ a")
		subject = strings.ReplaceAll(subject, "_", "\n")
	case 1:
		re, subject = several(7, tokens), several(6, `a b 0 1 , - : ] { } ^ A é`)
	}
	switch random.Intn(10) {
	case 0:
		return fmt.Sprintf("sprig_regexMatch %q %q", re, subject)
	case 1:
		return fmt.Sprintf("sprig_regexFindAll %q %q %s | printf `%%q`", re, subject, pick(`-1 -1 0 2`))
	}
	return fmt.Sprintf("sprig_regexReplaceAll %q %q `<$0|$1|$2|$3|$4|$n>` | printf `%%q`", re, subject)
}

func operand() string {
	switch random.Intn(4) {
	case 0:
		return fmt.Sprint(random.Intn(41) - 20)
	case 1:
		return fmt.Sprintf("%.*f", 1+random.Intn(4), random.NormFloat64()*100)
	case 2:
		return fmt.Sprintf("%.4f", random.NormFloat64()) + pick(`e-300 e-17 e-5 e0 e15 e22 e300`)
	}
	return pick(`0 -1 0.1 0.5 -0.0 "7" "0x1f" "010" "2.50" "3.0" "x" "" "1e3" "NaN" "-Inf" true nil 9223372036854775807 -9223372036854775808`)
}

func arithmeticCall() string {
	switch random.Intn(8) {
	case 0:
		return fmt.Sprintf("sprig_round %s %s %s", operand(), pick(`0 1 2 3 -1 -2 17 25 310 -310 -400`), pick(`∅ ∅ 0.3 1`))
	case 1:
		return pick(`sprig_seq sprig_untilStep`) + several(4, `␣0 ␣1 ␣-1 ␣2 ␣-3 ␣7`)
	case 2:
		return "sprig_" + pick(`add1 add1f ceil floor float64 toDecimal`) + " " + operand()
	}
	call := "sprig_" + pick(`add sub mul div mod max min biggest addf subf mulf divf divf maxf minf`) + " " + operand() + " " + operand()
	if random.Intn(4) == 0 {
		call += " " + operand()
	}
	return call
}

func damage(text, words string) string {
	if text == "" || random.Intn(3) > 0 {
		return text
	}
	at := random.Intn(len(text))
	return text[:at] + pick(words) + text[at+random.Intn(2):]
}

func layout() (text string) {
	if random.Intn(3) == 0 {
		return []string{time.RFC3339, time.RFC3339Nano, time.RFC1123, time.RFC822Z, time.UnixDate, time.DateTime}[random.Intn(6)]
	}
	for range 1 + random.Intn(6) {
		text += pick(`2006 2006 06 01 1 Jan January 02 2 _2 002 __2 _2006 Mon Monday 15 03 3 04 4 05 5 05.000 05,999 .00 .9 PM pm MST
			-07 -0700 -07:00 -070000 -07:00:00 Z07 Z0700 Z07:00 Z070000 Z07:00:00 Janet .0000000000`) + pick(`∅ ␣ ␣ - : T`)
	}
	return text
}

func duration() string {
	return damage(pick(`∅ ∅ - +`)+several(3, `1h 36h 90m 1.5h .5s 61s 7ms 3us 2µs 9ns 800h 9000h 2562047h 0`), `∅ . d 9 ␣`)
}

func dateCall() string {
	switch random.Intn(8) {
	case 0:
		return fmt.Sprintf("sprig_durationRound %q", duration())
	case 1:
		return "sprig_" + pick(`duration durationRound`) + " " + pick(`5 "5" "-3700" "x" "9223372036" 1.5 nil`)
	case 2:
		return fmt.Sprintf("sprig_int64 %d | sprig_duration }} {{ sprig_int64 %d | sprig_durationRound",
			random.Int63n(1<<33)>>random.Intn(33)-100, random.Int63()>>random.Intn(40)-1e12)
	}
	zone := time.FixedZone(pick(`UTC CET CEST EST GMT GMT+3 WITA -03 ∅`), []int{0, 0, 3600, 7200, -12600, 20715}[random.Intn(6)])
	moment, from := time.Unix(random.Int63n(4e9)-1e9, random.Int63n(1e9)/1000*1000).In(zone), layout()
	date := fmt.Sprintf("(sprig_%s %q %q)", pick(`toDate mustToDate`), from, damage(moment.Format(from), `∅ 0 3 9 ␣ x - + .5`))
	if random.Intn(3) == 0 {
		date = fmt.Sprintf("(sprig_mustDateModify %q %s)", duration(), date)
	}
	if random.Intn(3) == 0 {
		return fmt.Sprintf("%s.Format %q", date, layout())
	}
	return date + pick(`∅ ∅ ∅ ␣|␣sprig_unixEpoch ␣|␣toJSON ␣|␣sprig_quote .UTC .Local .Unix .UnixMilli .UnixNano .Year .YearDay
		.Day .Hour .Minute .Second .IsZero .String .AddDate␣1␣-14␣31`)
}

func urlCall() string {
	text := pick(`∅ https:// HTTP:// postgres:// // a: / ///`) + pick(`∅ ∅ u@ u:p@ u:@ :p%40%2f:@ a@b:$!@ é@`) +
		pick(`∅ h h:80 h: h:x a:1,b:2 [::1] [::1]:80 [fe80::1%25e%20n] [1.2.3.4] [::ffff:1.2.3.4] [::1%25] é.org %c3%a9 %41`) +
		several(3, `/ /a /a%2Fb /␣ /é * : ; %`) + pick(`∅ ∅ ? ?a=b&c=%zz ??`) + pick(`∅ ∅ # #f #a%20(b)#'`)
	text = damage(text, "∅ : / @ [ ] % ? # < \x01")
	if random.Intn(3) == 0 {
		key := func() string { return pick(`scheme host path query opaque fragment userinfo`) }
		return fmt.Sprintf("sprig_urlJoin (sprig_dict %q %q %q %q) | printf `%%q`", key(), text, key(), pick(`∅ a a:b u:p/q ␣ * a#b`))
	}
	return fmt.Sprintf("sprig_urlParse %q %s | printf `%%q`", text, pick(`∅ |␣sprig_urlJoin`))
}

// Returns expressions that apply each function that uses Unicode data to all code points, and each class to the
// code points at which a category or script begins or ends.
func unicodeCalls() (calls []string) {
	const block = 0x2000
	var edges strings.Builder
	for first := rune(0); first <= unicode.MaxRune; first += block {
		each := fmt.Sprintf("range $i := %d }}{{ $c := printf `%%c` (sprig_add $i %d) }}{{ ", block, first)
		calls = append(calls, each+"print (toUpper $c) (toLower $c) (sprig_quote $c) (js $c) (trimSpace $c) }}{{ end",
			each+"print $c `a a` $c `a a` $c `'a` | toTitle }}{{ print $c `a` | sprig_title }}{{ end")
	}
	category, script := unicode.Cc, unicode.Common
	for c := rune(1); c <= unicode.MaxRune; c++ {
		isEdge := unicode.SimpleFold(c) != c
		if isEdge {
			calls = append(calls, fmt.Sprintf("sprig_regexFindAll `(?i)\\x{%x}` %+q -1", c,
				string([]rune{c - 1, c, c + 1, unicode.SimpleFold(c), unicode.ToUpper(c), unicode.ToLower(c), unicode.ToTitle(c)})))
		}
		if !unicode.Is(category, c) {
			category, isEdge = unicode.Categories[categories[indexOf(c, categories, unicode.Categories)]], true
		}
		if !unicode.In(c, script, unicode.Cn, unicode.Co, unicode.Cs) {
			script, isEdge = unicode.Scripts[scripts[indexOf(c, scripts, unicode.Scripts)]], true
		}
		if isEdge {
			edges.WriteString(string([]rune{c - 1, c}))
		}
	}
	for _, name := range append(classNames(), "Any", "Assigned", "ASCII", "l-u", "GREEK", "Nope") {
		calls = append(calls, fmt.Sprintf("$s := %q }}{{ range sprig_list `\\p` `(?i)\\p` `(?i)\\P` }}"+
			"{{ sprig_regexReplaceAll (print . `{%s}+`) $s `_` | sha256Hex }}{{ end", edges.String(), name))
	}
	return calls
}

func writeCases(out io.Writer, seed, count int) {
	random = rand.New(rand.NewSource(int64(seed)))
	functions := template.FuncMap{"toUpper": strings.ToUpper, "toLower": strings.ToLower, "toTitle": toTitle,
		"trimSpace": strings.TrimSpace, "sha256Hex": func(s string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(s))) }}
	for name, function := range sprig.HermeticTxtFuncMap() {
		functions["sprig_"+name] = function
	}
	functions["toJSON"] = functions["sprig_mustToJson"]
	var calls []string
	for range count / 10 {
		calls = append(calls, arithmeticCall(), dateCall(), urlCall())
		for range 7 {
			calls = append(calls, regexCall())
		}
	}
	word := regexp.MustCompile(`\w+`)
	fmt.Fprint(out, "[\n{}")
	for _, call := range append(calls, unicodeCalls()...) {
		used := template.FuncMap{} // Registering all functions would take most of the time.
		for _, name := range word.FindAllString(call, -1) {
			if functions[name] != nil {
				used[name] = functions[name]
			}
		}
		var output strings.Builder
		var expected any
		if template.Must(template.New("").Funcs(used).Parse("{{ "+call+" }}")).Execute(&output, nil) == nil {
			expected = output.String()
		}
		line, err := json.Marshal([]any{call, expected})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Fprintf(out, ",\n%s", line)
	}
	fmt.Fprint(out, "\n]\n")
}
