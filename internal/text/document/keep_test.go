package document

import "testing"

// If this fails, a write changes the type of a key, or a node replays a log of level 4 differently.
func TestReplacing(t *testing.T) {
	const fetch = "text/plain;charset=UTF-8"
	type value [3]string // text, content type, kind
	for _, c := range []struct{ old, put, want value }{
		{value{"1.9", "", "string"}, value{"1.10"}, value{"1.10", "", "string"}},
		{value{"1.9", "", "string?/2"}, value{"true", fetch}, value{"true", fetch, "string?/2"}},
		{value{"a", "", "string"}, value{"\xff"}, value{"\xff"}},
		{value{"true", "", "boolean"}, value{"false", fetch}, value{"false", "", "boolean"}},
		{value{"true", "", "boolean"}, value{"False", "application/octet-stream"}, value{"False", "", "boolean"}},
		{value{"true", "", "boolean/1"}, value{"no", fetch}, value{"no", fetch, "/1"}},
		{value{"true", "", "boolean"}, value{"false", "text/plain"}, value{"false", "text/plain", "string"}},
		{value{"1", "", "number"}, value{"123456789012345678901234567890"}, value{"123456789012345678901234567890", "", "number"}},
		{value{"1", "", "number"}, value{"0x1f"}, value{"0x1f", "", "number"}},
		{value{"1", "", "number"}, value{"010"}, value{"010"}},
		{value{"1", "", "number"}, value{"1\n"}, value{"1\n"}},
		{value{"1", "", "number"}, value{""}, value{""}},
		{value{"0644", "", "number?"}, value{"0644"}, value{"0644", "", "number?"}},
		{value{"2030-01-02", "", "date"}, value{"2031-02-03T04:05:06Z"}, value{"2031-02-03T04:05:06Z", "", "date"}},
		{value{"2030-01-02", "", "date"}, value{"soon"}, value{"soon"}},
		{value{"[1]", typeJSON, "json:1"}, value{` ["a"]`}, value{` ["a"]`, typeJSON, "json"}},
		{value{"[1]", typeJSON, "json:1"}, value{"[1]", typeJSON}, value{"[1]", typeJSON, "json:1"}},
		{value{"[1]", typeJSON, "json"}, value{"[1"}, value{"[1"}},
		{value{"[1]", typeJSON, "json"}, value{""}, value{""}},
		{value{"null", typeJSON, "json"}, value{"5"}, value{"5"}},
		{value{"word"}, value{"5"}, value{"5"}},
		{value{"true"}, value{"false", fetch}, value{"false"}},
		{value{"1", "", "?/1"}, value{"2.5", "application/octet-stream"}, value{"2.5", "", "/1"}},
		{value{"true"}, value{"false", "text/plain"}, value{"false", "text/plain"}},
		{value{"true"}, value{"5", fetch}, value{"5", fetch}},
		{value{"true", fetch}, value{"false", fetch}, value{"false", fetch}},
		{value{"word"}, value{"other", fetch}, value{"other", fetch}},
		{value{"[1]", typeJSON, "?/1"}, value{"[2]"}, value{"[2]", "", "/1"}},
	} {
		k := Key{Data: []byte(c.put[0]), ContentType: c.put[1]}.Replacing(Key{Data: []byte(c.old[0]), ContentType: c.old[1], Kind: c.old[2]})
		if got := (value{string(k.Data), k.ContentType, k.Kind}); got != c.want {
			t.Errorf("%q in place of %q is %q, want %q", c.put, c.old, got, c.want)
		}
	}
}
