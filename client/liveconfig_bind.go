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
		warnings, err = bind.Decode(d.JSON, into, l.bindOptions(d))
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

// bindOptions reuses the spans until a key is added, deleted or moved to another layer.
func (l *LiveConfig[T]) bindOptions(d configDocument) bind.Options {
	if !sameOrigins(l.origins, d.Origins) {
		layers := make(map[string]int, len(d.Origins))
		for key, layer := range d.Origins {
			layers[key] = slices.Index(l.options.Layers, layer)
		}
		l.origins, l.spans = d.Origins, bind.SpansOf(layers)
	}
	return bind.Options{Convert: l.options.Convert, Spans: l.spans}
}

// bindsAlike reports whether two documents have the same digest, and the same spellings win in both. A key that
// moves to another layer doesn't change the digest.
func (l *LiveConfig[T]) bindsAlike(a, b configDocument) bool {
	if a.Digest != b.Digest {
		return false
	}
	if !l.options.Convert || sameOrigins(a.Origins, b.Origins) {
		return true
	}
	one, _ := bind.Fit(a.JSON, reflect.TypeFor[T](), l.bindOptions(a))
	other, _ := bind.Fit(a.JSON, reflect.TypeFor[T](), l.bindOptions(b))
	return bytes.Equal(one, other)
}

// isRefused reports whether the program has just refused the document that a cache has.
func (l *LiveConfig[T]) isRefused(saved configDocument) bool {
	return saved.equals(l.refusal.document) && l.bindsAlike(saved, l.refusal.document)
}
