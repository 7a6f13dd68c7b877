package redact

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var alphabets = map[string]string{
	"hex":    "0123456789abcdef",
	"lower":  "0123456789abcdefghijklmnopqrstuvwxyz",
	"upper":  "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ",
	"mixed":  "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ",
	"base64": "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ+/",
	"url":    "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_",
}

var placeholder = regexp.MustCompile(`‹([a-z\d]+) (\d+)›`)

// makeUp replaces each placeholder, such as ‹hex 40›, by random text. It also removes each ·, which keeps a scanner from
// taking a case for a real credential.
func makeUp(random *rand.Rand, text string) string {
	text = strings.NewReplacer("‹uuid›", "‹hex 8›-‹hex 4›-‹hex 4›-‹hex 4›-‹hex 12›", "·", "", "⏎", "\n").Replace(text)
	return placeholder.ReplaceAllStringFunc(text, func(match string) string {
		parts := placeholder.FindStringSubmatch(match)
		alphabet := alphabets[parts[1]]
		length, _ := strconv.Atoi(parts[2]) // the pattern allows only digits
		word := make([]byte, length)
		for i := range word {
			word[i] = alphabet[random.IntN(len(alphabet))]
		}
		return string(word)
	})
}

var withoutMarks = strings.NewReplacer("«", "", "»", "")

// mark puts the credentials of a value between « and ».
func mark(key, value string) string {
	for _, span := range slices.Backward(FindPasswords(key, []byte(value))) {
		value = value[:span.Start] + "«" + value[span.Start:span.End] + "»" + value[span.End:]
	}
	return value
}

// If this fails, a plan shows a credential, or hides what a reviewer must see.
func TestHardCases(t *testing.T) {
	cases, err := os.ReadFile("testdata/cases.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(cases)) {
		key, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		if key == "" || key == "#" {
			continue
		}
		want := makeUp(rand.New(rand.NewPCG(1, uint64(len(line)))), text)
		if got := mark("app/"+key, withoutMarks.Replace(want)); got != want {
			t.Errorf("%s:\n got %q\nwant %q", key, got, want)
		}
	}
}

// If this fails, the rule knows our examples, but misses many other tokens of their form.
func TestRandomTokens(t *testing.T) {
	const draws = 1000
	for form, mostMissed := range map[string]int{
		"‹mixed 20›": 30, "‹mixed 24›": 20, "‹mixed 32›": 5, "‹base64 40›": 5, "‹url 43›": 5,
		"‹lower 32›": 20, "‹upper 32›": 20, "‹hex 32›": 0, "‹hex 64›": 0,
	} {
		random, missed := rand.New(rand.NewPCG(1, 2)), 0
		for range draws {
			if FindPasswords("app/x", []byte(makeUp(random, form))) == nil {
				missed++
			}
		}
		t.Logf("%s: %d of %d are shown", form, missed, draws)
		if missed > mostMissed {
			t.Errorf("%s: want at most %d", form, mostMissed)
		}
	}
}

// If this fails, a guess gets the strict rule for hotfixes, or a password loses it.
func TestByLook(t *testing.T) {
	for text, want := range map[string]string{
		"db_password ‹mixed 32›":              "[false]",
		"url db://app:‹mixed 32›@db":          "[false]",
		"stripe_key sk_·live_‹mixed 24›":      "[true]",
		"args --password=x --seed=‹mixed 32›": "[false true]",
	} {
		key, value, _ := strings.Cut(makeUp(rand.New(rand.NewPCG(1, 2)), text), " ")
		var got []bool
		for _, span := range FindPasswords(key, []byte(value)) {
			got = append(got, span.ByLook)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, want %s", text, got, want)
		}
	}
}

// If this fails, a value crashes the node or the plan that looks at it.
func FuzzFindPasswords(f *testing.F) {
	for _, seed := range []string{"=", "token=", "'pw':", "a://b@", "--pw \xff", "İİ password: İ", "//aaaaaaaa/=="} {
		f.Add("app/key", []byte(seed))
	}
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		end := -1
		for _, span := range FindPasswords(key, value) {
			if !slices.IsSorted([]int{end + 1, span.Start, span.End - 1, len(value) - 1}) {
				t.Fatalf("%v is empty, out of order or outside of %q", span, value)
			}
			end = span.End
		}
	})
}
