package tree

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strconv"

	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
)

// errStopped ends the walk through a file after a limit is reached. It is never reported.
var errStopped = errors.New("stopped")

func (p *parser) parseJSON(text []byte) {
	text, mistake := textfile.PlainJSON(p.file, text, p.limits.entries)
	if mistake != nil {
		p.report(mistake)
		return
	}
	w := &jsonWalk{parser: p, decoder: json.NewDecoder(bytes.NewReader(text)), lines: lineCounter{text: text}}
	w.decoder.UseNumber()
	first, err := w.decoder.Token()
	switch {
	case len(bytes.Trim(text, " \t\n")) == 0:
		return // an empty file is an empty tree
	case err == nil && first != json.Delim('{'):
		p.fail(w.line(), "must be an object of keys")
		return
	case err == nil:
		err = w.addObject("")
	}
	if p.stopped {
		return
	}
	if err == nil {
		if _, err := w.decoder.Token(); !errors.Is(err, io.EOF) {
			p.fail(textfile.LineAt(text, len(text)-len(bytes.TrimLeft(text[w.end:], " \t\n"))), "there is more text after the object")
		} else if w.hasRepeats {
			if mistake := textfile.CheckJSONNames(p.file, text); mistake != nil {
				p.report(mistake)
			}
		}
	} else if mistake := textfile.CheckJSONSyntax(p.file, text); mistake != nil {
		p.report(mistake)
	} else {
		p.fail(w.line(), "%v", err)
	}
}

// lineCounter finds the lines of offsets that never decrease. Counting from the start for each key
// would take quadratic time.
type lineCounter struct {
	text            []byte
	counted, breaks int
}

func (c *lineCounter) lineAt(offset int) int {
	if offset = min(offset, len(c.text)); offset > c.counted {
		c.counted, c.breaks = offset, c.breaks+bytes.Count(c.text[c.counted:offset], []byte("\n"))
	}
	return c.breaks + 1
}

// jsonWalk adds the keys of a JSON file, up to the first mistake in its syntax.
type jsonWalk struct {
	*parser
	decoder *json.Decoder
	lines   lineCounter
	end     int // the offset after the last object that has ended

	hasRepeats bool // an object has a name twice, and the walk has skipped its second value
}

func (w *jsonWalk) line() int { return w.lines.lineAt(int(w.decoder.InputOffset())) }

// readFields calls read with each name of an object and the first token of its value. The opening brace
// has been read.
func (w *jsonWalk) readFields(read func(line int, name string, first json.Token) error) error {
	seen := map[string]bool{}
	for w.decoder.More() {
		if w.stopped {
			return errStopped
		}
		token, err := w.decoder.Token()
		if err != nil {
			return err
		}
		name, _ := token.(string) // the decoder accepts no other type here
		line := w.line()
		if token, err = w.decoder.Token(); err != nil {
			return err
		}
		if seen[name] {
			w.hasRepeats = true
			_, err = w.readValue(token)
		} else {
			seen[name] = true
			err = read(line, name, token)
		}
		if err != nil {
			return err
		}
	}
	_, err := w.decoder.Token()
	w.end = int(w.decoder.InputOffset())
	return err
}

// addObject adds the keys of the object at path.
func (w *jsonWalk) addObject(path string) error {
	return w.readFields(func(line int, name string, first json.Token) error {
		if name == "" {
			w.fail(line, "a name is empty")
			_, err := w.readValue(first)
			return err
		}
		if text, scalar := jsonScalar(first); scalar {
			w.addScalar(line, path, name, text, typeOf(first))
			return nil
		}
		if first == json.Delim('{') && w.decoder.More() && w.allowsNested(line, path, name) {
			if key := joinKey(path, name); w.checkKey(line, key) {
				w.enter(name)
				defer w.leave()
				return w.addObject(key)
			}
			_, err := w.readValue(first)
			return err
		}
		v, err := w.readValue(first)
		if err == nil {
			w.addJSON(line, path, name, v)
		}
		return err
	})
}

// jsonScalar returns the text of a string, number or boolean.
func jsonScalar(token json.Token) (string, bool) {
	switch v := token.(type) {
	case string:
		return v, true
	case json.Number:
		return v.String(), true
	case bool:
		return strconv.FormatBool(v), true
	}
	return "", false
}

// readValue returns the value that begins with this token.
func (w *jsonWalk) readValue(first json.Token) (any, error) {
	if w.stopped {
		return nil, errStopped
	}
	switch first {
	case json.Delim('['):
		list := []any{}
		for w.decoder.More() {
			token, err := w.decoder.Token()
			if err != nil {
				return nil, err
			}
			v, err := w.readValue(token)
			if err != nil {
				return nil, err
			}
			list = append(list, v)
		}
		_, err := w.decoder.Token()
		return list, err
	case json.Delim('{'):
		fields := map[string]any{}
		return fields, w.readFields(func(_ int, name string, first json.Token) (err error) {
			fields[name], err = w.readValue(first)
			return err
		})
	}
	return first, nil
}

// addJSON adds a list, a null or an empty object under a name inside path.
func (p *parser) addJSON(line int, path, name string, v any) {
	if !p.allowsNested(line, path, name) {
		p.fail(line, "%s must be text", name)
		return
	}
	data, err := encodeJSON(v, "")
	if err != nil {
		p.fail(line, "%v", err)
		return
	}
	kind := kindAt(append(p.names, name), document.Kind{Type: document.JSON, Marks: marksOf(v)})
	p.addWithKind(line, joinKey(path, name), Value{Data: bytes.TrimSuffix(data, []byte("\n")), ContentType: jsonType}, kind)
}
