package client

import (
	"strings"
	"sync"

	"github.com/fencekv/fencekv/client/internal/bind"
	"github.com/fencekv/fencekv/client/internal/logs"
	"github.com/fencekv/fencekv/internal/text/document"
)

// JSON returns the keys of t under prefix as one typed document, the same as GET /v1/document/. Each slash of a
// key begins a level, and numbers and booleans are what they were in the file that was applied. Keys that expire
// and the records of jobs are no part of it.
func (t *Tree) JSON(prefix string) []byte {
	keys := make([]document.Key, 0, len(t.Keys))
	for key, k := range t.Keys {
		if name, inside := strings.CutPrefix(key, prefix); inside && document.IsConfiguration(k.ContentType, k.Leased) {
			keys = append(keys, document.Key{Name: name, Data: k.Value, ContentType: k.ContentType, Kind: k.Kind})
		}
	}
	return document.ToJSON(keys)
}

// Convert decodes the document of [Tree.JSON] into a struct or a map, as package encoding/json does. A number in a
// value of type any becomes a json.Number, so that it is never rounded. The type of each field says what its value
// means:
//
//   - A time.Duration takes text such as 30s. A number counts nanoseconds, so one that is probably meant as
//     seconds or milliseconds, such as 30, is an error.
//   - A string takes a number or a boolean, such as a password of digits. Numbers and booleans take their text.
//   - A boolean also takes 1, yes, on and their opposites, in any case.
//   - A slice takes text with commas, such as a,b, or the text of a JSON list.
//   - A nested struct or map takes flat keys such as db.host and DB_HOST. If the section has the same key, that
//     one counts, with a warning.
//
// log/slog gets one warning about each likely mistake, such as an unused key pool_size beside an unset field PoolSize.
func (t *Tree) Convert(prefix string, into any) error {
	warnings, err := bind.Decode(t.JSON(prefix), into, nil)
	for _, warning := range warnings {
		if _, logged := loggedWarnings.LoadOrStore(warning, true); !logged {
			logs.Warn("fencekv: "+warning.Text, "prefix", prefix)
		}
	}
	return err
}

// Decode is [Tree.Convert].
func (t *Tree) Decode(prefix string, into any) error { return t.Convert(prefix, into) }

// loggedWarnings keeps a loop over changes from repeating them. They name only the fields of the program's types.
var loggedWarnings sync.Map
