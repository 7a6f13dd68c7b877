package tree_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/textfile"
	"github.com/fencekv/fencekv/internal/text/textfile/saved"
	"github.com/fencekv/fencekv/test/kit/seed"
)

type texts = map[string]string

// samples are files as people bring them, with the keys that they mean.
var samples = []struct {
	name, file string
	want       texts
}{
	{"merge.yaml", "base: &b\n  size: 5\n  tls: {on: 1}\nlive:\n  host: h\n  <<: *b\n  tls: {ca: x}\n", texts{
		"base/size": "5", "base/tls/on": "1", "live/size": "5", "live/host": "h", "live/tls/ca": "x",
	}},
	{"order.YML", "a: &a {x: 1}\nb: &b {<<: *a, x: 2, z: 3}\nc: {<<: [*a, *b]}\nd: {<<: {}}\n'<<': q\n", texts{
		"a/x": "1", "b/x": "2", "b/z": "3", "c/x": "1", "c/z": "3", "d": "{}", "<<": "q",
	}},
	{"alias.yaml", "a: &v 1.50\nb: *v\nl: &l [*v, {<<: {k: x}}]\nm: *l\n*v : name\n", texts{
		"a": "1.50", "b": "1.50", "l": `[1.50,{"k":"x"}]`, "m": `[1.50,{"k":"x"}]`, "1.50": "name",
	}},
	{"documents.yaml", "---\n# header\n---\ndb: {host: h}\n---\ndb: {port: 1}\n---\n", texts{"db/host": "h", "db/port": "1"}},
	{"readme.yaml", "a: |\n  ```sh\n  ls\n  ```\n", texts{"a": "```sh\nls\n```\n"}},
	{"quotes.properties", "a=\"x\"\n```='y'\n", texts{"a": `"x"`, "```": "'y'"}},
	{"quotes.toml", "a = '''x''''\nb = '['\n", texts{"a": "x'", "b": "["}},
	{"words.yaml", "a: 5\u00a0€\nb: |\n  x\n  y\n\"\u00a0\": c\n", texts{"a": "5\u00a0€", "b": "x\ny\n", "\u00a0": "c"}},
	{"comments.JSONC", "// top\n{\"url\": \"http://h/*x*/\", /* two\nlines */ \"l\": [1, \"\\\",]\", ], // end\n\"e\": \"\\ud83d\\ude42\",\n}\n", texts{
		"url": "http://h/*x*/", "l": `[1,"\",]"]`, "e": "🙂",
	}},
	{".env.staging", "A=${HOME}/x\nB=\"${A:-none} $C\"\nexport\tC = 'x y'\nURL=pg://h?a=1&b=2\nDSN=Host=h;Port=1\nlog.level=info\nPEM=\"a\nb\"\n", texts{
		"A": "${HOME}/x", "B": "${A:-none} $C", "C": "x y", "URL": "pg://h?a=1&b=2", "DSN": "Host=h;Port=1", "log.level": "info", "PEM": "a\nb",
	}},
	{"App.Toml", "[log]\nshow = \"flags\"\ntext = '''\na\nb'''\n", texts{"log/show": "flags", "log/text": "a\nb"}},
	{"app.properties", "# c \\\n! d\ndb.url = jdbc:x://h?a=${b}\nport:1\nname  Zo\\u00eb \\ud83d\\ude42 \nlist=a,\\\n   # b,\\\n   c\\\\\nempty\na\\ b\\=c=\\t\nx/y=\\\\ud83d\n", texts{
		"db.url": "jdbc:x://h?a=${b}", "port": "1", "name": "Zoë 🙂 ", "list": `a,# b,c\`, "empty": "", "a b=c": "\t", "x/y": `\ud83d`,
	}},
	{"repeats.properties", "a=1\nb=x\na : \\u0031\n#---\nb=x\nlist=a,\\\n", texts{"a": "1", "b": "x", "list": "a,"}},
	{"repeats.env", "A=1\nexport A='1'\n", texts{"A": "1"}},
	{"backtick.env", "A=a`b\nB=\"a`b\"\n", texts{"A": "a`b", "B": "a`b"}},
	{"repeats.json", `{"a": 1, "db": {"x": [{"k": 1, "k": 1}], "y": 2}, "a": 1, "db": {"y": 2, "x": [{"k": 1}]}}`, texts{
		"a": "1", "db/x": `[{"k":1}]`, "db/y": "2",
	}},
	{"repeats.yaml", "a: 1\nl: [x]\n...\n%YAML  1.2\n---\na: 1\nl: [x]\n", texts{"a": "1", "l": `["x"]`}},
	{"lists.yaml", "numbers: [1.10, -1, 1e3, '+1']\naxes: [x, 'y', nO]\n", texts{"numbers": `[1.10,-1,1e3,"+1"]`, "axes": `["x","y","nO"]`}},
	{"bare.env", "2FA=on\nA=it's\nB=C:\\dir\\new\nC=^\\d+\\.\\d\nD=Server=h;Db=d;\nE=Tom & Jerry | 5\"\nF=['a','b']\nG=\"C:\\path\\.x\"\n", texts{
		"2FA": "on", "A": "it's", "B": `C:\dir\new`, "C": `^\d+\.\d`, "D": "Server=h;Db=d;", "E": `Tom & Jerry | 5"`, "F": "['a','b']", "G": `C:\path\.x`,
	}},
}

func parseNamed(t testing.TB, name string, data []byte) (tree.Tree, error) {
	t.Helper()
	format, err := tree.FormatOf(name)
	if err != nil {
		t.Fatal(err)
	}
	return tree.Parse(name, format, data)
}

// If this fails, a file that other programs read is refused, or gives other keys here.
func TestFormats(t *testing.T) {
	for _, sample := range samples {
		for _, form := range saved.Forms(sample.file) {
			got, err := parseNamed(t, sample.name, form.Data)
			if diff := cmp.Diff(sample.want, textsOf(got)); err != nil || diff != "" {
				t.Errorf("%s as %s: %v\n%s", sample.name, form.Name, err, diff)
				break
			}
		}
	}
	for name, want := range map[string]tree.Format{
		"dir/.env": tree.Env, ".ENV.local": tree.Env, ".env-test": tree.Env, "live.env": tree.Env, ".env.json": tree.JSON, ".env.d/notes": "", ".envrc": "",
	} {
		if got, _ := tree.FormatOf(name); got != want {
			t.Errorf("%s has the format %q, want %q", name, got, want)
		}
	}
}

// If this fails, people can't pick their profile from a file with several.
func TestOneDocument(t *testing.T) {
	file := []byte("---\n---\nport: 1\n---\nport: 2\n")
	if got, err := (tree.Reader{Document: 2}).Parse("f", tree.YAML, file); err != nil || !cmp.Equal(textsOf(got), texts{"port": "2"}) {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := (tree.Reader{Document: 3}).Parse("f", tree.YAML, file); err == nil || err.Error() != "f: has no document 3, only 2" {
		t.Error(err)
	}
}

// unclear are files that must be refused, with the start of the message.
var unclear = [][2]string{
	{"db:\n  user: u\ndb:\n  name: n\n", "f.yaml:3: db is there twice, first in line 1"},
	{"a: &a {x: 1}\nb:\n  <<: *a\n  <<: *a\n", "f.yaml:4: << is there twice"},
	{"a: 1\n---\na: 2\n", "f.yaml:3: a already has a value, at f.yaml:1"},
	{"a: &a\n  b: *a\n", "f.yaml:2: *a is inside &a"},
	{"log:\n\tlevel: 1\n", "f.yaml:2: is indented with a tab"},
	{"log:\n  a: 1\n\tb: 1\n", "f.yaml:3: is indented with a tab"},
	{"log:\n\u00a0\u00a0level: 1\n", "f.yaml:2: has a no-break space (U+00A0)"},
	{"log:\n  level:\u00a01\n", "f.yaml:2: has a no-break space (U+00A0)"},
	{"a: 1\nlevel:\u00a01\nb: 2\n", "f.yaml:2: has a no-break space (U+00A0)"},
	{"log:\n  level:\u00a01\n\n  # c\n  file: f\n", "f.yaml:2: has a no-break space (U+00A0)"},
	{"log:\n  level:\u00a01\n  file: f\n", "f.yaml:2: has a no-break space (U+00A0)"},
	{"```yaml\na: 1\n```\n", "f.yaml:1: is a Markdown fence"},
	{"Try this:\n```\n{}\n```\n", "f.json:4: is a Markdown fence"},
	{"\n```toml\na = 1\n", "f.toml:2: is a Markdown fence"},
	{"```sh\nA=1\n```", "f.env:1: is a Markdown fence"},
	{"a=1\n```\n", "f.properties:2: is a Markdown fence"},
	{"{\n\"a\": NaN}", "f.json:2: has NaN, but JSON has no such number"},
	{`{"a": [-Infinity]}`, "f.json:1: has Infinity, but JSON has no such number"},
	{`{"a": nan}`, "f.json:1: has nan, but JSON has no such number"},
	{`{"a": True}`, "f.json:1: has True without double quotes"},
	{`{port: 1}`, "f.json:1: has port without double quotes"},
	{`{"a": "C:\inf"}`, "f.json:1: invalid "},
	{"{\n# c\n}", "f.json:2: has a #, but comments in JSON begin with //"},
	{"l:\n  -\u3000a\n", "f.yaml:2: has a full-width space"},
	{"a\u200b: 1\n", "f.yaml:1: has a zero-width space"},
	{"a: 1\n\ufeffb: 1\n", "f.yaml:2: has a byte order mark"},
	{"a: 1\nb: [1, 2", "f.yaml:2: is cut off"},
	{"a: 1\nb: \"x\n", "f.yaml:2: has a quote that is never closed, or the file is cut off"},
	{"a: 1\nlev", "f.yaml:2: has no colon and space after its name, or the file is cut off"},
	{"a: {{ x }}\n", "f.yaml:1: has a list or mapping as a name"},
	{"{\"db\": {\"a\": 1},\n\"db\": {\"b\": 1}}", "f.json:2: db is there twice, first in line 1"},
	{"{\n\"port\": 80", "f.json:2: is cut off"},
	{"{\"on\": tr\n", "f.json:1: is cut off"},
	{"{\"a\": \"x", "f.json:1: is cut off"},
	{"{}\n/* x", "f.json:2: is cut off"},
	{"{\"a\": [,]}", "f.json:1: invalid character ','"},
	{"{\"a\": [1,,]}", "f.json:1: invalid character ','"},
	{"{\n\u00a0\"a\": 1}", "f.json:2: has a no-break space"},
	{"{“a”: 1}", "f.json:1: has a curly quote"},
	{"{\"a\": \"x\ty\"}", "f.json:1: has a tab inside quotes"},
	{`{"a": "\ud83d"}`, `f.json:1: has a \u escape that is only half`},
	{"[db]\na = 1\n[db]\nb = 1\n", "f.toml:3: db is there twice, first in line 1"},
	{"a = 1\nb\u00a0= 1\n", "f.toml:2: has a no-break space"},
	{"a = 1\nb = [1,", "f.toml:2: "},
	{"A=1\n\u200bB=1\n", "f.env:2: the name has a zero-width space"},
	{"A=1\u200b\n", "f.env:1: A has a zero-width space"},
	{"A=“x”\n", "f.env:1: A begins with a curly quote"},
	{"A=1\nB=2\x00\x00", "f.env:2: has a zero byte"},
	{"a=1\n\na=2\n", "f.properties:3: a already has a value, at f.properties:1"},
	{"a: 1\n---\na: '1'\n", "f.yaml:3: a already has a value"},
	{"a: 1\na: 1\n", "f.yaml:2: a is there twice"},
	{"a: [1_000]\n", "f.yaml:1: the number at column 5"},
	{"a: [+14155550100]\n", "f.yaml:1: the number at column 5"},
	{"a: [{tel: +14155550100}]\n", "f.yaml:1: the number at column 11"},
	{"a: [0x00ff]\n", "f.yaml:1: the number at column 5"},
	{"a: [.5]\n", "f.yaml:1: the number at column 5"},
	{"a: [1.]\n", "f.yaml:1: the number at column 5"},
	{"a: [.inf]\n", "f.yaml:1: the number at column 5"},
	{"a: [Off]\n", "f.yaml:1: Off in a list"},
	{"a = 1\na = 1\n", "f.toml:2: a is there twice"},
	{"{\"a\": 1,\n\"a\": 1,\n\"a\": \"1\"}", "f.json:3: a is there twice, first in line 1"},
	{"{\"a\": {\"b\": 1},\n\"a\": {\"b\": 2, \"b\": 1}}", "f.json:2: b is there twice"},
	{`A=-Dx="a b"`, "f.env:1: A has a character with a special meaning"},
	{`A=a\ b`, "f.env:1: A has a character with a special meaning"},
	{`A=a\`, "f.env:1: A has a character with a special meaning"},
	{"A=1;", "f.env:1: A has a character with a special meaning"},
	{"A=1 && B=2", "f.env:1: A has a character with a special meaning"},
	{"A=[`pwd`]", "f.env:1: A has a character with a special meaning"},
	{`A="C:\Users\new"`, "f.env:1: A has a backslash"},
	{`A="\n\d"`, "f.env:1: A has a backslash"},
	{"a=1\ndir=C:\\users\n", `f.properties:2: has \u without four`},
	{"a=\\ud83d\n", `f.properties:1: has a \u escape that is only half`},
	{"=1\n", "f.properties:1: a name is empty"},
	{"\u00a0a=1\n", "f.properties:1: the name has a no-break space"},
	{"a=1\nb=caf\xe9\n", "f.properties:2: is not UTF-8"},
}

// If this fails, a file is misread, or people must guess what is wrong with it.
func TestUnclearFiles(t *testing.T) {
	for _, test := range unclear {
		name, _, _ := strings.Cut(test[1], ":")
		if _, err := parseNamed(t, name, []byte(test[0])); err == nil || !strings.HasPrefix(err.Error(), test[1]) {
			t.Errorf("%q: %v\nwant %s", test[0], err, test[1])
		}
	}
}

// If this fails, a small file takes all the memory of a laptop or a pipeline.
func TestLimits(t *testing.T) {
	t.Parallel()
	laughs := "a0: &a0 [x, x]\n"
	for i := range 70 {
		laughs += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	var longKeys strings.Builder
	for i := range 11_000 {
		fmt.Fprintf(&longKeys, `"%d": 1,`, i)
	}
	const deep, many = "nested more than 1000 levels", "more than 2000000 keys"
	over, r := textfile.MaxEntries+2, strings.Repeat
	for i, test := range []struct{ name, file, want string }{
		{"f.json", r(`{"a":`, 100_000) + "1" + r("}", 100_000), deep},
		{"f.json", `{"a":` + r("[", 1_000_000), deep},
		{"f.yaml", "a: " + r("[", 1_000_000), deep},
		{"f.yaml", r("{a: ", 1_001) + "1" + r("}", 1_001), deep},
		{"f.yaml", "a:\n" + r("- ", 100_000), deep},
		{"f.yaml", "a: &a " + r("[", 600) + r("]", 600) + "\nb: " + r("[", 600) + "*a" + r("]", 600), deep},
		{"f.toml", "a = " + r("[", 1_000_000), deep},
		{"f.toml", "a = " + r(`["]", ']', """]"""", ''']'''', "\"]", "", # ]`+"\n", 20_000), deep},
		{"f.toml", "a = " + r(`{"}" = `, 20_000), deep},
		{"f.toml", r("a.", 100_000) + "a = 1", deep},
		// Nothing before the deep part is parsed, not even the broken line.
		{"f.yaml", "a: b: c\nd: " + r("[", 1_001), "f.yaml:2: is " + deep},
		{"f.yaml", "a: b: c\nd:\n" + r("- ", 1_002), "f.yaml:3: is " + deep},
		{"f.toml", "a b\nc = " + r("[", 1_001) + "\n", "f.toml:2: is " + deep},
		{"f.yaml", laughs, "the aliases up to here"},
		{"f.yaml", "a: &a " + r("x", 1<<20) + "\nb: [" + r("*a,", 40) + "]", "the aliases up to here"},
		{"f.json", `{"` + r("k", 5_000) + `": {"a": 1}}`, "longer than any store accepts"},
		{"f.json", `{"` + r("k", 4_000) + `": {` + longKeys.String() + "}}", "the keys and values up to here"},
		{"f.json", `{"a":[` + r("1,", over) + "1]}", many},
		{"f.yaml", "a: [" + r("1,", over) + "1]", many},
		{"f.yaml", r("a:\n", over), many},
		{"f.toml", r("a=1\n", over), many},
		{"f.env", r("a=\n", over), many},
		{"f.properties", r("a\n", over), many},
		{"f.env", r("a\n", 5_000), "f.env:1001: has more mistakes from here on"},
	} {
		if _, err := parseNamed(t, test.name, []byte(test.file)); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("file %d: %.300v, want %s", i, err, test.want)
		}
	}
	for name, file := range (texts{
		"f.json": r(`{"a":`, 1_000) + "1" + r("}", 1_000), "f.yaml": r("{a: ", 1_000) + "1" + r("}", 1_000),
		"f.yml": "a:\n " + r("- ", 999) + "1", "f.toml": r("a.", 999) + "a = 1\n",
	}) {
		if _, err := parseNamed(t, name, []byte(file)); err != nil {
			t.Errorf("%s at the limit: %v", name, err)
		}
	}
}

// If this fails, the export of many keys can't be read back. The files begin with a mistake, so that
// the parsers stop early.
func TestLargeFilesHaveAnyNumberOfKeys(t *testing.T) {
	t.Parallel()
	for format, start := range map[tree.Format]string{tree.YAML: "a: b: [", tree.JSON: "[", tree.TOML: "a b = [", tree.Env: "", tree.Properties: ""} {
		entry := map[bool]string{false: "1,", true: "=\n"}[start == ""]
		_, err := tree.Reader{Large: true}.Parse("f", format, []byte(start+strings.Repeat(entry, textfile.MaxEntries+2)))
		if err == nil || !strings.HasPrefix(err.Error(), "f:1: ") {
			t.Errorf("%s: %.100v, want the mistake in line 1", format, err)
		}
	}
	_, err := tree.Reader{Large: true, MaxEntries: 2}.Parse("f", tree.JSON, []byte(`{"a":1,"b":2,"c":3,"d":4}`))
	if err == nil || !strings.Contains(err.Error(), "more than 2") {
		t.Errorf("with a limit of 2 entries: %v", err)
	}
}

// If this fails, a large file is read for a long time without a sign of progress.
func TestProgress(t *testing.T) {
	var got []string
	reader := tree.Reader{Progress: func(done, total int) { got = append(got, fmt.Sprint(done, " of ", total)) }}
	for _, format := range []tree.Format{tree.YAML, tree.JSON, tree.TOML, tree.Env, tree.Properties} {
		got = nil
		file, _ := tree.Write(tree.Tree{"a": {}, "b": {}, "c": {}}, format)
		want := map[bool]string{false: "3 of 3", true: "4 of 5"}[format == tree.JSON]
		if _, err := reader.Parse("f", format, file); err != nil || len(got) == 0 || got[len(got)-1] != want {
			t.Errorf("%s: %q, %v; want %s at last", format, got, err, want)
		}
	}
	got = nil
	if _, err := reader.Load(writeFiles(t, texts{"a": "1", "b": "2"})); err != nil || !cmp.Equal(got, []string{"0 of 2", "1 of 2"}) {
		t.Errorf("a directory: %q, %v", got, err)
	}
}

func writeFiles(t testing.TB, files texts) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// If this fails, a directory such as conf.d gives other keys than the manual says.
func TestDirectoryOfFiles(t *testing.T) {
	dir := writeFiles(t, texts{
		"db.YAML": "host: h\n", "eu/web.json": `{"port": 1}`, "eu/.env": "A=2\n", ".env.live": "B=3\n", "motd": "hi\n", "json": "x",
		".ci.yaml": "no: 1", ".env.bak": "NO=1", ".env.swp": "NO=1", "db.yaml~": "no: 1",
	})
	for _, test := range []struct {
		load func(string) (tree.Tree, error)
		want texts
	}{
		{tree.Load, texts{"db.YAML": "host: h", "eu/web.json": `{"port": 1}`, "motd": "hi", "json": "x"}},
		{tree.Reader{Files: tree.Sections}.Load, texts{"db/host": "h", "eu/web/port": "1", "eu/A": "2", "live/B": "3", "motd": "hi", "json": "x"}},
		{tree.Reader{Files: tree.Merged}.Load, texts{"host": "h", "eu/port": "1", "eu/A": "2", "B": "3", "motd": "hi", "json": "x"}},
	} {
		got, err := test.load(dir)
		if diff := cmp.Diff(test.want, textsOf(got)); err != nil || diff != "" {
			t.Errorf("%v\n%s", err, diff)
		}
	}
	_, err := tree.Reader{Files: tree.Merged}.Load(writeFiles(t, texts{"a.yaml": "port: 1", "b.toml": "port = 1", "port": "3"}))
	if err == nil || strings.Count(err.Error(), "port already has a value, at ") != 2 {
		t.Errorf("a key in three files: %v", err)
	}
}

// If this fails, a forgotten dump in the directory is read into memory.
func TestStrayFile(t *testing.T) {
	dir := writeFiles(t, texts{"dump.json": "", "port": "1"})
	if err := os.Truncate(filepath.Join(dir, "dump.json"), 1<<30); err != nil {
		t.Fatal(err)
	}
	_, asValue := tree.Load(dir)
	_, asSection := tree.Reader{Files: tree.Sections}.Load(dir)
	_, alone := tree.Load(filepath.Join(dir, "dump.json"))
	for want, err := range map[string]error{"has 1073741824 bytes": asValue, "more than 64 MiB": asSection, "larger than 64 MiB": alone} {
		if err == nil || !strings.Contains(err.Error(), "dump.json: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// If this fails, saving a file in another editor changes the configuration. The test builds the
// files itself, so that their values have real line breaks.
func TestNoSavedFormChangesATree(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(seed.Get(), 2))
	words := []string{"a", "1.50", "Zoë", "이름", "🙂", "${X}", "#", "x y", "=", "//", "ਊ", "ഊ", "č"} // the last have bytes of line endings in UTF-16
	for range 25 {
		want, files := texts{}, texts{}
		for i := range 1 + random.IntN(4) {
			key, lines := fmt.Sprint("k", i), make([]string, 1+random.IntN(3))
			for j := range lines {
				lines[j] = "v" + words[random.IntN(len(words))] + words[random.IntN(len(words))]
			}
			want[key] = strings.Join(lines, "\n")
			files["f.yaml"] += key + ": |-\n  " + strings.Join(lines, "\n  ") + "\n# c\n"
			files["f.json"] += fmt.Sprintf("%q: \"%s\", // c\n", key, strings.Join(lines, `\n`))
			files["f.toml"] += key + " = '''\n" + want[key] + "''' # c\n"
			files["f.env"] += key + "='" + want[key] + "' # c\n"
			files["f.properties"] += key + " = " + strings.Join(lines, "\\n\\\n  ") + "\n# c\n"
		}
		files["f.json"] = "{\n" + files["f.json"] + "}\n"
		values := texts{}
		for name, file := range files {
			clean, _ := parseNamed(t, name, []byte(file))
			for _, form := range saved.Forms(file) {
				got, err := parseNamed(t, name, form.Data)
				if diff := cmp.Diff(want, textsOf(got)) + cmp.Diff(fmt.Sprint(clean), fmt.Sprint(got)); err != nil || diff != "" {
					t.Fatalf("%s as %s: %v\n%s\n%s", name, form.Name, err, file, diff)
				}
			}
		}
		for _, form := range saved.Forms(want["k0"] + "\n") {
			values[form.Name] = string(form.Data)
		}
		dir := writeFiles(t, values)
		got, err := tree.Load(dir)
		exact, exactErr := tree.Reader{Files: tree.ExactValues}.Load(dir)
		for name, data := range values {
			if err != nil || exactErr != nil || string(got[name].Data) != want["k0"] || string(exact[name].Data) != data {
				t.Fatalf("%q as %s is %q, %v, and exactly %q, %v", want["k0"], name, got[name].Data, err, exact[name].Data, exactErr)
			}
		}
	}
}

// If this fails, a text in UTF-32 silently becomes a binary value, or a binary file is refused.
func TestDirectoryWithOtherEncodings(t *testing.T) {
	for _, form := range saved.RefusedForms("text\n") {
		dir := writeFiles(t, texts{"k": string(form.Data)})
		got, err := tree.Load(dir)
		if !strings.Contains(form.Name, "BOM") { // nothing shows that it is text
			if err != nil || string(got["k"].Data) != string(form.Data) {
				t.Errorf("%s became %q, %v", form.Name, got["k"].Data, err)
			}
		} else if err == nil || !strings.HasSuffix(err.Error(), "k: is in UTF-32. Save the file as UTF-8") {
			t.Errorf("%s: %v", form.Name, err)
		}
		if exact, err := (tree.Reader{Files: tree.ExactValues}).Load(dir); err != nil || string(exact["k"].Data) != string(form.Data) {
			t.Errorf("%s became exactly %q, %v", form.Name, exact["k"].Data, err)
		}
	}
}
