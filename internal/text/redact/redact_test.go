package redact

import (
	"fmt"
	"maps"
	"testing"
)

// If this fails, a password gets into a log, or a message is blacked out for nothing.
func TestHide(t *testing.T) {
	for _, test := range []struct {
		care              Care
		value, text, want string
	}{
		{Possible, "db://app:hunter22@db", "app can't use hunter22", "app can't use <k>"},
		{Possible, "1", "exit status 1", "exit status 1"},
		{Certain, "42", "pin=42 in line 142", "pin=<k> in line 142"},
		{Certain, "a<b\"\nc&d", `"a<b\"\nc&d" "a\u003cb\"\nc\u0026d" a%3Cb%22%0Ac%26d YTxiIgpjJmQ= c&d`, `"<k>" "<k>" <k> <k>= <k>`},
		{Certain, `["a-b\u0021"]`, "bad item a-b!", "bad item <k>"},
		{Certain, "ab-cd-\n-cd-ef", "ab-cd-ef.", "<k>."},
		{Certain, "1", "1,2c1,2\n@@ -1 +1,2 @@\n< pin: 1", "1,2c1,2\n@@ -1 +1,2 @@\n< pin: <k>"},
		{Certain, "1c2", "1c2", "<k>"},
		{OwnMessage, `["a","1"]`, "t:1: x/a is not a number", "t:1: x/<k> is not a number"},
		{Certain, "", "a b", "a b"},
	} {
		if got := Hide(test.text, maps.All(map[string][]byte{"k": []byte(test.value)}), test.care); got != test.want {
			t.Errorf("%q without %q is %q, want %q", test.text, test.value, got, test.want)
		}
	}
}

// If this fails, busy keys push the old password out of the memory, or fill that.
func TestSeenIsBounded(t *testing.T) {
	var s Seen
	s.Add(maps.All(map[string][]byte{"password": []byte("first")}))
	for i := range 5 * maxGoneKeys {
		n := fmt.Sprint("n", i)
		s.Add(maps.All(map[string][]byte{"password": []byte("second"), "counter": []byte(n), n: nil}))
	}
	if got := Hide("first", s.Values(s.Keys()), Possible); got != "<password>" {
		t.Errorf("the earlier value shows as %q", got)
	}
	if keys, values := len(s.keys), len(s.keys["counter"].values); keys > 2*maxGoneKeys+3 || values != maxValuesOfKey {
		t.Errorf("it keeps %d keys, and %d values of one", keys, values)
	}
}
