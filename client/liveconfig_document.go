package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"

	"github.com/fencekv/fencekv/client/internal/bind"
)

// configDocument is the merged layers, from a node or from the cache.
type configDocument struct {
	Digest string          `json:"digest"`
	JSON   json.RawMessage `json:"document"`

	// Origins has the layer of each key. Only caches of Go clients from 0.8.0 on have it.
	Origins map[string]string `json:"origins,omitempty"`
}

func (d configDocument) isComplete() bool {
	return d.Digest != "" && bytes.HasPrefix(d.JSON, []byte("{"))
}

// equals doesn't rely on the digest alone, because somebody may have edited the cache during an outage.
func (d configDocument) equals(other configDocument) bool {
	return d.Digest == other.Digest && (bytes.Equal(d.JSON, other.JSON) || reflect.DeepEqual(d.parse(), other.parse()))
}

func (d configDocument) isSameText(other *configDocument) bool {
	return bytes.Equal(d.JSON, other.JSON) && maps.Equal(d.Origins, other.Origins)
}

// size returns about how much memory d takes.
func (d configDocument) size() int {
	const ofDocument, ofOrigin = 256, 96
	return ofDocument + len(d.JSON) + ofOrigin*len(d.Origins)
}

// values returns the values by their keys, so that a Reporter can hide them. A name inside a JSON value may be a
// secret, so without origins each field at the top counts as one value.
func (d configDocument) values() map[string]TreeKey {
	sections := map[string]bool{"": true} // with their slash
	for name := range d.Origins {
		for i := range len(name) {
			if name[i] == '/' {
				sections[name[:i+1]] = true
			}
		}
	}
	keys := map[string]TreeKey{}
	addValues(keys, sections, "", d.parse())
	return keys
}

func (d configDocument) parse() (parsed any) {
	_, _ = bind.Decode(d.JSON, &parsed, bind.Options{}) // it is valid, or empty
	return parsed
}

func addValues(keys map[string]TreeKey, sections map[string]bool, path string, value any) {
	if fields, ok := value.(map[string]any); ok && sections[path] {
		for name, field := range fields {
			addValues(keys, sections, path+name+"/", field)
		}
		return
	}
	name := strings.TrimSuffix(path, "/")
	switch value.(type) {
	case string, json.Number:
		keys[name] = TreeKey{Value: fmt.Append(nil, value)}
	case map[string]any, []any:
		text, _ := json.Marshal(value) // it comes from JSON
		keys[name] = TreeKey{Value: text}
	}
}
