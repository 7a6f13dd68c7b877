package client

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"strings"

	"github.com/fencekv/fencekv/client/internal/rawjson"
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
	return d.Digest == other.Digest && (bytes.Equal(d.JSON, other.JSON) || reflect.DeepEqual(parseJSON(d.JSON), parseJSON(other.JSON)))
}

func (d configDocument) isSameText(other *configDocument) bool {
	return bytes.Equal(d.JSON, other.JSON) && sameOrigins(d.Origins, other.Origins)
}

// sameOrigins is quick for consecutive documents, which usually share one map.
func sameOrigins(a, b map[string]string) bool {
	return reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer() || maps.Equal(a, b)
}

// size returns about how much memory d takes.
func (d configDocument) size() int {
	const ofDocument, ofOrigin = 256, 96
	return ofDocument + len(d.JSON) + ofOrigin*len(d.Origins)
}

// values yields the values by their keys, so that a Reporter can hide them. A name inside a JSON value may be a
// secret, so without origins each field at the top counts as one value.
func (d configDocument) values(yield func(key string, value []byte) bool) {
	sections := map[string]bool{}
	for name := range d.Origins {
		for {
			slash := strings.LastIndexByte(name, '/')
			if slash < 0 || sections[name[:slash]] {
				break
			}
			name = name[:slash]
			sections[name] = true
		}
	}
	yieldValues(yield, sections, "", d.JSON)
}

func yieldValues(yield func(string, []byte) bool, sections map[string]bool, path string, section []byte) (more bool) {
	more = true
	for name, value := range rawjson.Members(section) {
		key := path + string(name)
		if rawjson.IsObject(value) && sections[key] {
			more = yieldValues(yield, sections, key+"/", value)
		} else if text, ok := textToHide(value); ok {
			more = yield(key, text)
		}
		if !more {
			break
		}
	}
	return more
}

// textToHide returns a copy, because a part of a document would keep all of it in memory.
func textToHide(value []byte) (text []byte, ok bool) {
	switch value[0] {
	case 't', 'f', 'n':
		return nil, false
	case '{', '[':
		text, _ = json.Marshal(parseJSON(value)) // it comes from JSON
		return text, true
	case '"':
		value, _ = rawjson.Text(value)
	}
	return bytes.Clone(value), true
}

func parseJSON(text []byte) (parsed any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&parsed) // it is valid, or empty
	return parsed
}
