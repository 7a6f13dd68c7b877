package client

import (
	"errors"
	"slices"

	"github.com/fencekv/fencekv/client/internal/bind"
)

// bind decodes a document. It repeats no warning that the previous document had.
func (l *LiveConfig[T]) bind(d configDocument, value *T) error {
	var warnings []string
	err := l.call(func(into *T) (err error) {
		warnings, err = bind.Decode(d.JSON, into, l.options.Convert)
		return err
	}, value)
	if err != nil {
		return err
	}
	for _, warning := range warnings {
		if !slices.Contains(l.warned, warning) {
			l.warn(errors.New(warning))
		}
	}
	l.warned = warnings
	return nil
}
