package tree

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

func (p *parser) parseJSON(text []byte) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	current, counted := 1, 0 // counting from the start for each key would take quadratic time
	line := func() int {
		if offset := min(int(d.InputOffset()), len(text)); offset > counted {
			current, counted = current+bytes.Count(text[counted:offset], []byte("\n")), offset
		}
		return current
	}
	first, err := d.Token()
	switch {
	case errors.Is(err, io.EOF):
		return // an empty file is an empty tree
	case err != nil:
		p.fail(line(), "%v", err)
		return
	case first != json.Delim('{'):
		p.fail(line(), "must be an object of keys")
		return
	}
	if err := p.parseJSONObject(d, line, ""); err != nil {
		p.fail(line(), "%v", err)
		return
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		p.fail(line(), "there is more text after the object")
	}
}

// parseJSONObject reads the object at path, whose opening brace has been read. Line returns the
// current line.
func (p *parser) parseJSONObject(d *json.Decoder, line func() int, path string) error {
	for d.More() {
		token, err := d.Token()
		if err != nil {
			return err
		}
		name := token.(string) // the decoder accepts no other type here
		nameLine := line()
		if token, err = d.Token(); err != nil {
			return err
		}
		text, scalar := jsonScalar(token)
		switch {
		case name == "":
			return errors.New("a name is empty")
		case scalar:
			p.addScalar(nameLine, path, name, text)
		case token == json.Delim('{') && d.More() && !isValueField(name):
			if err := p.parseJSONObject(d, line, joinKey(path, name)); err != nil {
				return err
			}
		default:
			v, err := readJSON(d, token)
			if err != nil {
				return err
			}
			p.addJSON(nameLine, path, name, v)
		}
	}
	_, err := d.Token()
	return err
}

// jsonScalar returns the text of a string, number or boolean.
func jsonScalar(token json.Token) (string, bool) {
	switch v := token.(type) {
	case string:
		return v, true
	case json.Number:
		return v.String(), true
	case bool:
		return fmt.Sprint(v), true
	}
	return "", false
}

// readJSON returns the value that begins with token.
func readJSON(d *json.Decoder, token json.Token) (any, error) {
	switch token {
	case json.Delim('['):
		list := []any{}
		for d.More() {
			v, err := readNextJSON(d)
			if err != nil {
				return nil, err
			}
			list = append(list, v)
		}
		_, err := d.Token()
		return list, err
	case json.Delim('{'):
		fields := map[string]any{}
		for d.More() {
			name, err := d.Token()
			if err != nil {
				return nil, err
			}
			if _, twice := fields[name.(string)]; twice {
				return nil, fmt.Errorf("%s is there twice", name)
			}
			if fields[name.(string)], err = readNextJSON(d); err != nil {
				return nil, err
			}
		}
		_, err := d.Token()
		return fields, err
	}
	return token, nil
}

func readNextJSON(d *json.Decoder) (any, error) {
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	return readJSON(d, token)
}

// addJSON adds a list, a null or an empty object under a name inside path.
func (p *parser) addJSON(line int, path, name string, v any) {
	if isValueField(name) {
		p.fail(line, "%s must be text", name)
		return
	}
	data, err := encodeJSON(v, "")
	if err != nil {
		p.fail(line, "%v", err)
		return
	}
	p.add(line, joinKey(path, name), Value{Data: bytes.TrimSuffix(data, []byte("\n")), ContentType: jsonType})
}
