package treefile

import (
	"testing"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// FuzzExport checks that an export which can be read has a key and a line for each entry.
func FuzzExport(f *testing.F) {
	f.Add([]byte("[\n{\"key\": \"a/\", \"flags\": 0, \"value\": \"\"}, // folder\n{\"key\": \"a/b\", \"flags\": 42, \"value\": \"MQ==\"},\n]"))
	f.Add([]byte(`{"header":{"cluster_id":1,"member_id":2,"revision":3},"kvs":[{"key":"L2E=","value":"MQ==","lease":7}],"count":1}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := textfile.Decode("f", data)
		if err != nil {
			return
		}
		detected := detectExport(text, textfile.MaxEntries)
		for _, format := range []tree.Format{formatConsul, formatEtcd} {
			entries, err := parseExport("f", format, text, textfile.MaxEntries)
			if err != nil {
				continue
			}
			if detected != "" && detected != format && len(entries) > 0 {
				t.Errorf("it was read as %s, but looks like %s", format, detected)
			}
			previous := 1
			for _, e := range entries {
				if e.key == "" || e.line < previous || e.line > textfile.LineAt(text, len(text)) {
					t.Errorf("%s: the key %q is in line %d, after line %d", format, e.key, e.line, previous)
				}
				previous = e.line
			}
		}
	})
}
