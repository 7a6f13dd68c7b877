package wire_test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, the table of codes is incomplete or out of order.
func TestCodes(t *testing.T) {
	all := wire.Codes()
	if !slices.IsSortedFunc(all, func(a, b wire.CodeInfo) int {
		return cmp.Compare(a.Status, b.Status)
	}) {
		t.Error("codes are not in order of status")
	}
	seen := make(map[wire.Code]bool)
	for _, info := range all {
		if seen[info.Code] {
			t.Errorf("%s appears twice", info.Code)
		}
		seen[info.Code] = true
		if info.Status < 400 || info.Status > 599 {
			t.Errorf("%s: status %d is not an error", info.Code, info.Status)
		}
		if info.Exit < wire.ExitUsage || info.Exit > wire.ExitUnknown {
			t.Errorf("%s: exit code %d does not mean a failure", info.Code, info.Exit)
		}
		if info.Title == "" || len(info.Text) < 40 || !strings.HasSuffix(info.Text, ".") {
			t.Errorf("%s: title %q, text %q", info.Code, info.Title, info.Text)
		}
		if got, ok := wire.Lookup(info.Code); !ok || got != info {
			t.Errorf("Lookup(%s) = %+v, %v", info.Code, got, ok)
		}
		if unknown := info.Exit == wire.ExitUnknown; unknown != (info.Code == wire.CodeOutcomeUnknown) {
			t.Errorf("%s: exit code %d", info.Code, info.Exit)
		}
	}
	if got, ok := wire.Lookup("no_such_code"); ok || got.Code != wire.CodeInternal {
		t.Errorf("an unknown code gave %+v, %v", got, ok)
	}
}

func TestParseNumber(t *testing.T) {
	for _, s := range []string{"0", "1", "12", "999999999999999"} {
		if v, err := wire.ParseNumber(s); err != nil || wire.FormatNumber(v) != s {
			t.Errorf("ParseNumber(%q) = %d, %v", s, v, err)
		}
	}
	for _, s := range []string{
		"", "05", "00", "+5", "-1", "-0", " 5", "5 ", "5_0", "5.0", "1e3", "0x5", "٥", "5,6",
		"1000000000000000", "18446744073709551615", "18446744073709551616", "99999999999999999999999",
	} {
		if v, err := wire.ParseNumber(s); err == nil {
			t.Errorf("ParseNumber(%q) = %d", s, v)
		}
	}
}

func TestParseETag(t *testing.T) {
	if v, err := wire.ParseETag(wire.FormatETag(12)); err != nil || v != 12 {
		t.Errorf("%d, %v", v, err)
	}
	for _, s := range []string{"", "12", `"12`, `12"`, `"`, `""`, `W/12`, `"12-13"`, `"-gzip"`, `"12-gzip", "13-gzip"`, `"12", "13"`, `"012"`, `"*"`, "*", `'12'`} {
		if v, err := wire.ParseETag(s); err == nil {
			t.Errorf("ParseETag(%q) = %d", s, v)
		}
	}
}

func TestParseRequestID(t *testing.T) {
	long := strings.Repeat("x", wire.MaxRequestIDBytes)
	for s, want := range map[string]string{
		"a": "a", `"a"`: "a", `a"b`: `a"b`, `"a\"b"`: `a"b`, `"\\"`: `\`, "8e03978e-40d5-43dd-bc93-6894a57f9324": "8e03978e-40d5-43dd-bc93-6894a57f9324",
		long: long, `"` + long + `"`: long,
	} {
		if id, err := wire.ParseRequestID(s); err != nil || id != want {
			t.Errorf("ParseRequestID(%q) = %q, %v; want %q", s, id, err, want)
		}
	}
	for _, s := range []string{
		"", `"`, `""`, `"a`, `"a"b`, `"a";p=1`, `"a\b"`, `"a\`, "a b", `"a b"`, "\x7f", "é", "a\x00", long + "x", `"` + long + `x"`,
	} {
		if id, err := wire.ParseRequestID(s); err == nil {
			t.Errorf("ParseRequestID(%q) = %q", s, id)
		}
	}
}

func FuzzParseRequestID(f *testing.F) {
	for _, s := range []string{"a", `"a"`, `"a\"b"`, `a\b`, `"\\"`} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		id, err := wire.ParseRequestID(s)
		if err != nil {
			return
		}
		if again, err := wire.ParseRequestID(wire.FormatRequestID(id)); err != nil || again != id {
			t.Fatalf("%q → %q → %q, %v", s, id, again, err)
		}
	})
}

// If this fails, JSON changes some values, or makes them much longer.
func FuzzValue(f *testing.F) {
	f.Add([]byte("text"))
	f.Add([]byte{0xff, 0})
	f.Add([]byte("\x00\x01\u2028\"\\\x02"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		var text bytes.Buffer
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(wire.MakeValue(data)); err != nil {
			t.Fatal(err)
		}
		if frame := len(`{"valueBase64":"=="}`) + 1; text.Len() > 2*len(data)+frame {
			t.Fatalf("%d bytes are %d in JSON", len(data), text.Len())
		}
		var v wire.Value
		if err := json.Unmarshal(text.Bytes(), &v); err != nil {
			t.Fatal(err)
		}
		if got, err := v.Bytes(); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%q → %s → %q, %v", data, &text, got, err)
		}
	})
}

// If this fails, people see base64 where they wrote text.
func TestTextStaysText(t *testing.T) {
	for _, text := range []string{"", "1\n", "\t\"x\"\r\n\\\b\f", "\n\n\n", "ä\u2028", "<&>", `"`} {
		if v := wire.MakeValue([]byte(text)); v.Value == nil || *v.Value != text {
			t.Errorf("%q is %+v", text, v)
		}
	}
	for _, data := range []string{"\xff", "\x00\x01\x02"} {
		if v := wire.MakeValue([]byte(data)); v.ValueBase64 == nil {
			t.Errorf("%q became text", data)
		}
	}
}

func TestValueIsGivenOnce(t *testing.T) {
	for _, s := range []string{`{}`, `{"value":"a","valueBase64":"YQ=="}`, `{"value":null}`} {
		var v wire.Value
		if err := json.Unmarshal([]byte(s), &v); err != nil {
			t.Fatal(err)
		}
		if data, err := v.Bytes(); err == nil {
			t.Errorf("%s gave %q", s, data)
		}
	}
}

func TestFormatTime(t *testing.T) {
	for ms, want := range map[int64]string{0: "", 1: "1970-01-01T00:00:00.001Z", 1_764_000_000_123: "2025-11-24T16:00:00.123Z"} {
		if got := wire.FormatTime(ms); got != want {
			t.Errorf("FormatTime(%d) = %q, want %q", ms, got, want)
		}
	}
}

func TestKeyPath(t *testing.T) {
	for key, want := range map[string]string{
		"app/report": "app/report", "a b/ü%": "a%20b/%C3%BC%25", "app/": "app/", "a?b#c": "a%3Fb%23c",
	} {
		if got := wire.KeyPath(key); got != want {
			t.Errorf("KeyPath(%q) = %q, want %q", key, got, want)
		}
	}
}

func TestMaxNumberIsExactInJSON(t *testing.T) {
	if f := float64(wire.MaxNumber); uint64(f) != wire.MaxNumber || f+1 == f || f > math.Pow(2, 53) {
		t.Errorf("%d is not exact as a float64", uint64(wire.MaxNumber))
	}
}

// If this fails, nobody can log in, a typing error looks like a revoked secret, or programs that search
// for leaked secrets don't find ours.
func TestSecret(t *testing.T) {
	for range 1000 { // the random part may contain the separator
		s := wire.NewSecret()
		if got, err := wire.ParseSecret(s.Text); err != nil || got != s || !regexp.MustCompile(`^fkv_[a-z2-7]{10}_[\w-]{43}_[\w-]{6}$`).MatchString(s.Text) {
			t.Fatalf("%+v: %+v, %v", s, got, err)
		}
		for i := range s.Text {
			wrong := s.Text[:i] + "A" + s.Text[i+1:]
			if _, err := wire.ParseSecret(wrong); wrong != s.Text && err == nil {
				t.Fatalf("%s was read as a secret", wrong)
			}
		}
	}
	for _, text := range []string{"", "fkv_", wire.NewSecret().Text + "x", " " + wire.NewSecret().Text} {
		if _, err := wire.ParseSecret(text); err == nil {
			t.Errorf("%q was read as a secret", text)
		}
	}
}

// If this fails, a new node takes a secret that was not copied as a whole, or trusts another CA than that
// of the cluster.
func TestJoinSecret(t *testing.T) {
	s, ca := wire.NewSecret(), sha256.Sum256([]byte("ca"))
	full := s.WithCA(ca).Text
	if got, hash, err := wire.ParseJoinSecret(full); err != nil || got != s || hash == nil || *hash != ca {
		t.Errorf("%s: %+v, %x, %v", full, got, hash, err)
	}
	if got, hash, err := wire.ParseJoinSecret(s.Text); err != nil || got != s || hash != nil {
		t.Errorf("%s: %+v, %x, %v", s.Text, got, hash, err)
	}
	for i := range full {
		wrong := full[:i] + "A" + full[i+1:]
		if _, _, err := wire.ParseJoinSecret(wrong); wrong != full && err == nil {
			t.Errorf("%s was read as a join secret", wrong)
		}
		if _, _, err := wire.ParseJoinSecret(full[:i]); err == nil && full[:i] != s.Text {
			t.Errorf("%s was read as a join secret", full[:i])
		}
	}
}
