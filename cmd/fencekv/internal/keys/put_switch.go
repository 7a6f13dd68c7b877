package keys

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

// keepMeaning makes a put without a type store the boolean or number that it means:
//
//  1. Over a boolean, a word such as off is a boolean, and any other word is refused.
//  2. False is a boolean, unless the key is a string.
//  3. Over a number or boolean, the newline of echo is no part of the value.
//  4. An urgent put refuses a word such as off for a new key. That may override a boolean of a lower layer.
//
// A caller who may not read the key writes its text as it is, and may get a warning.
func (p *typedPut) keepMeaning(ctx context.Context, a *cli.App, c *cli.Caller) error {
	text := p.value.Data
	trimmed := bytes.TrimSpace(text)
	isPaddedNumber := len(trimmed) < len(text) && fits(document.Number, trimmed)
	mayBeMisread := isPaddedNumber || document.IsWord(text) && document.Key{Data: text}.Type() == document.String
	if !mayBeMisread || p.statesType() || strings.HasPrefix(p.value.Name, "_") {
		return nil
	}
	boolean, isSwitch := document.Switch(text)
	old, isKnown, err := p.readStored(ctx, c, isSwitch)
	if err != nil && isSwitch {
		return cli.AsRefusal(err)
	}
	if !isKnown {
		return nil // the put itself says what is wrong
	}
	was := document.Unknown
	if old.Data != nil || hasRecordedType(old) {
		was = typeOfValue(old)
	}
	isString := hasRecordedType(old) && was == document.String
	p.isHarmless = old.Type() == document.String && !isSwitch
	switch {
	case isPaddedNumber:
		if was == document.Number {
			p.value.Data = trimmed
		}
	case was == document.Boolean && isSwitch:
		p.value.Data, p.isHarmless = boolean, true
	case isSwitch && p.isUrgent && !p.existed && !fits(document.Boolean, trimmed):
		return fmt.Errorf("%s is a new key, so %s would be a string, which programs take for true. Nothing was changed\nTo store a string, run:\n  %s\nTo store the boolean %s, run:\n  %s",
			term.Printable(p.value.Name), trimmed, a.Flags.Repeat([]string{p.value.Name, string(trimmed)}, p.stringFlags()),
			boolean, a.Flags.Repeat([]string{p.value.Name, string(boolean)}, map[string][]string{"content-type": nil}))
	case was == document.Boolean:
		return fmt.Errorf("%s is a boolean, and programs would take this word for true. Nothing was changed\nWrite true or false. To store a string, run:\n  %s",
			term.Printable(p.value.Name), a.Flags.Repeat([]string{p.value.Name, string(trimmed)}, p.stringFlags()))
	}
	if document.IsCapitalBoolean(p.value.Data) && !isString {
		p.value.ContentType = ""
		if p.plainOnly { // only a transaction can state the type
			p.value.Data = bytes.ToLower(p.value.Data)
		} else {
			p.kind = string(document.Boolean) + document.NamesOf(old.Kind)
		}
	}
	if !bytes.Equal(p.value.Data, text) || p.kind != "" {
		c.BodyArg = "" // the file has other bytes than the request
	}
	return nil
}

// stringFlags returns the flags that make the running command store a string.
func (p *typedPut) stringFlags() map[string][]string {
	if p.plainOnly {
		return map[string][]string{"content-type": {"text/plain"}}
	}
	return map[string][]string{"type": {string(document.String)}, "content-type": nil}
}

// readStored returns the key as it is now, with its value only if nothing else tells its type. A value that may be a
// secret is read only for a switch, because whoever replaces a secret must not become its reader in the audit log.
func (p *typedPut) readStored(ctx context.Context, c *cli.Caller, isSwitch bool) (old document.Key, isKnown bool, err error) {
	if !isSwitch { // a check for typos must not hold up a put for long
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, reviewTimeout)
		defer cancel()
	}
	e, err := describeIfAllowed(ctx, c, p.value.Name)
	switch {
	case client.CodeOf(err) == wire.CodeKeyNotFound:
		return old, true, nil
	case e == nil:
		return old, false, err
	case e.Deleted:
		return old, true, nil
	}
	p.existed, old = true, keyOf(e.ValueMeta, nil)
	if p.needsValueOf(e.ValueMeta) && (isSwitch || isUnaudited(ctx, c, p.value.Name)) {
		stored, err := c.Get(ctx, p.value.Name, client.AsOf(e.Revision))
		if err != nil {
			return old, false, err
		}
		old.Data = stored.Value
	}
	return old, true, nil
}
