package document

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"
	"unicode/utf8"
)

// ToJSON returns the document of keys as JSON, with the names of each section in order. It copies a string only
// once, into the result, because a document can be large.
func ToJSON(keys []Key) []byte {
	size := len("{}\n") // callers may add the line feed
	for _, k := range keys {
		if size += len(k.Name) + len(`"":"",`); utf8.Valid(k.Data) {
			size += len(k.Data) + len(k.Data)/16 // for escapes
		} else {
			size += base64.StdEncoding.EncodedLen(len(k.Data))
		}
	}
	return Arrange(keys).appendJSON(make([]byte, 0, size))
}

func (n *Node) appendJSON(to []byte) []byte {
	if n.Key != nil {
		return n.Key.appendJSON(to)
	}
	to = append(to, '{')
	slices.Sort(n.names) // they are nearly in order already
	for i, name := range n.names {
		if i > 0 {
			to = append(to, ',')
		}
		to = n.Fields[name].appendJSON(append(appendString(to, []byte(name)), ':'))
	}
	return append(to, '}')
}

// appendJSON appends what Value returns.
func (k *Key) appendJSON(to []byte) []byte {
	if !utf8.Valid(k.Data) {
		if text := k.InUTF8(); utf8.Valid(text.Data) {
			return text.appendJSON(to)
		}
		return append(base64.StdEncoding.AppendEncode(append(to, '"'), k.Data), '"')
	}
	if k.Type() == String {
		return appendString(to, k.Data)
	}
	v := k.Value()
	if n, ok := v.(json.Number); ok {
		return append(to, n...)
	}
	out := bytes.NewBuffer(to)
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // it has only what JSON has
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}

// escapes has what JSON writes for each byte that can't be in a string.
var escapes = func() (all [256]string) {
	for c := range ' ' {
		quoted, _ := json.Marshal(string(c))
		all[c] = string(quoted[1 : len(quoted)-1])
	}
	all['"'], all['\\'] = `\"`, `\\`
	return all
}()

// appendString appends UTF-8 text in quotes.
func appendString(to, text []byte) []byte {
	to = append(to, '"')
	start := 0
	for i, c := range text {
		if escapes[c] != "" {
			to, start = append(append(to, text[start:i]...), escapes[c]...), i+1
		}
	}
	return append(append(to, text[start:]...), '"')
}
