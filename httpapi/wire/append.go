package wire

import (
	"bytes"
	"encoding/json"
)

// AppendJSON appends w as a node sends it.
func (w *Written) AppendJSON(to []byte) []byte { return appendJSON(to, w) }

// AppendJSON appends g as a node sends it.
func (g *Granted) AppendJSON(to []byte) []byte { return appendJSON(to, g) }

// AppendJSON appends r as a node sends it.
func (r *Renewed) AppendJSON(to []byte) []byte { return appendJSON(to, r) }

// AppendJSON appends c as a node sends it.
func (c *Changed) AppendJSON(to []byte) []byte { return appendJSON(to, c) }

func appendJSON(to []byte, body any) []byte {
	buffer := bytes.NewBuffer(to)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(body) // it has only strings, numbers and booleans
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n"))
}
