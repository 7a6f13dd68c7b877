// Package accessjson finds the fields of principals and credentials that were left unset by mistake.
//
// encoding/json takes a missing or null field for the zero value. Here that often means the most
// access: the whole store, or a secret without an end. Templates and scripts produce null for a
// variable that is not set, YAML for a name without a value, and JavaScript for an invalid date.
package accessjson

import (
	"encoding/json"
	"fmt"

	"github.com/fencekv/fencekv/internal/text/jsonerror"
)

// Unset is a field that needs a value. Problem continues a sentence that begins with Field.
type Unset struct{ Field, Problem string }

// FindUnset returns the first such field, or nil. text has been decoded without an error as a
// wire.Access or a wire.AccessChange.
func FindUnset(text []byte) *Unset {
	var document struct {
		Principals []struct {
			Name            string
			Grants          []struct{ Prefix *string }
			Disabled, Since json.RawMessage
		}
		Issuers []struct {
			Name   string
			SignOn json.RawMessage
		}
		Credentials []struct {
			ID      string
			Expires json.RawMessage
		}
	}
	if err := jsonerror.Unmarshal(text, &document); err != nil {
		return &Unset{"body", "can't be read: " + err.Error()}
	}
	for _, p := range document.Principals {
		for _, g := range p.Grants {
			if g.Prefix == nil {
				return &Unset{"prefix", fmt.Sprintf(`is missing or null in a grant of %.64q. Name a key or a tree, or "" for the whole store`, p.Name)}
			}
		}
		if isNull(p.Disabled) {
			return nullField("disabled", p.Name)
		}
		if isNull(p.Since) {
			return nullField("since", p.Name)
		}
	}
	for _, i := range document.Issuers {
		if isNull(i.SignOn) { // people would log in as workloads do, without their names
			return nullField("signOn", i.Name)
		}
	}
	for _, c := range document.Credentials {
		if isNull(c.Expires) {
			return nullField("expires", c.ID)
		}
	}
	return nil
}

func isNull(value json.RawMessage) bool { return string(value) == "null" }

func nullField(field, owner string) *Unset {
	return &Unset{field, fmt.Sprintf("of %.64q must not be null. Give it a value, or leave it out", owner)}
}
