package client

import (
	"bytes"
	"errors"
	"reflect"
	"slices"

	"github.com/fencekv/fencekv/client/internal/bind"
	"github.com/fencekv/fencekv/client/internal/logs"
)

// bind decodes a document. It repeats no warning that the previous document had.
func (l *LiveConfig[T]) bind(d configDocument, value *T) error {
	var warnings []bind.Warning
	err := l.call(func(into *T) (err error) {
		warnings, err = bind.Decode(d.JSON, into, l.spansOf(d))
		return err
	}, value)
	if err != nil {
		return err
	}
	warned := map[bind.Warning]bool{}
	for _, warning := range warnings {
		switch {
		case l.warned[warning]:
		case warning.LogOnly:
			logs.Warn("fencekv: "+warning.Text, "layers", l.options.Layers)
		default:
			l.warn(errors.New(warning.Text))
		}
		warned[warning] = true
	}
	l.warned = warned
	return nil
}

// decodeGood decodes the document that is in use once more. The program has had its warnings.
func (l *LiveConfig[T]) decodeGood(value *T) error {
	_, err := bind.Decode(l.good.JSON, value, l.spansOf(l.good))
	return err
}

// spansOf reuses the spans until a key is added, deleted or moved to another layer.
func (l *LiveConfig[T]) spansOf(d configDocument) bind.Spans {
	if !sameOrigins(l.origins, d.Origins) {
		layers := make(map[string]int, len(d.Origins))
		for key, layer := range d.Origins {
			layers[key] = slices.Index(l.options.Layers, layer)
		}
		l.origins, l.spans = d.Origins, bind.SpansOf(layers)
	}
	return l.spans
}

// bindsAlike reports whether two documents have the same digest, and the same spellings win in both. A key that
// moves to another layer doesn't change the digest.
func (l *LiveConfig[T]) bindsAlike(a, b configDocument) bool {
	if a.Digest != b.Digest {
		return false
	}
	if sameOrigins(a.Origins, b.Origins) {
		return true
	}
	one, _, _ := bind.Fit(a.JSON, reflect.TypeFor[T](), l.spansOf(a))
	other, _, _ := bind.Fit(a.JSON, reflect.TypeFor[T](), l.spansOf(b))
	return bytes.Equal(one, other)
}

// isRefused reports whether the program has just refused the document that a cache has.
func (l *LiveConfig[T]) isRefused(saved configDocument) bool {
	return saved.equals(l.refusal.document) && l.bindsAlike(saved, l.refusal.document)
}
