package keys

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/term"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

const (
	// reviewTimeout limits the reads after a put. It has succeeded, so they only give advice.
	reviewTimeout = 2 * time.Second
	// maxGuessedBytes is the longest earlier value that is read to see whether it was a number or boolean.
	maxGuessedBytes = 20
)

// switchWords are strings that people write for a boolean.
var switchWords = []string{"true", "false", "yes", "no", "on", "off"}

// typeChange is what a put has done to the type of its key.
type typeChange struct {
	before, now document.Type // before is Unknown if there was none, or it can't be told
	bySchema    bool          // a schema has chosen the new one
	confirmed   bool          // by the store, and not only by the text
	wasUnread   bool          // the earlier value may have been a boolean, but a read of it might be audited
}

// warnOfType warns if programs may get the version at a revision with another type than the user expects. It
// looks afterwards, because only the store knows what its schemas and its level make of a put.
func (p *typedPut) warnOfType(ctx context.Context, a *cli.App, c *cli.Caller, revision uint64, created bool) {
	isSwitch := slices.Contains(switchWords, p.word())
	isPlainlyNew := created && p.stated == document.Unknown && (!isSwitch || p.value.Type() == document.Boolean)
	if p.statesType() || p.isHarmless || isPlainlyNew || strings.HasPrefix(p.value.Name, "_") {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	change := p.readChange(ctx, c, revision)
	// A new key may override a boolean of another layer, which only its readers know.
	mayReplaceBoolean := created || change.wasUnread
	isMeantAsBoolean := p.spellsBoolean() || isSwitch && mayReplaceBoolean
	head := fmt.Sprintf("fencekv: warning: %s is now %s", term.Printable(p.value.Name), nameOf(change.now))
	switch {
	case p.stated != document.Unknown:
		if change.confirmed && change.now != p.stated {
			cli.Notef(a, "%s despite --type, because a schema has chosen that\n", head)
		}
	case change.bySchema:
	case change.now == document.String && isMeantAsBoolean:
		cli.NoteLines(a, p.advice(a, head+", which programs may take for true whatever it says.", document.Boolean, change))
	case change.before != document.Unknown && change.before != document.String && change.before != change.now:
		cli.NoteLines(a, p.advice(a, head+", and was "+nameOf(change.before)+".", change.before, change))
	}
}

// statesType reports whether the content type states a type. A key that has another one shows that.
func (p *typedPut) statesType() bool {
	return document.Key{Data: []byte("true"), ContentType: p.value.ContentType}.Replacing(document.Key{Kind: string(document.Boolean)}).Type() != document.Boolean
}

// advice returns a warning with the command that stores a type. It repeats no value but a boolean, because the
// value may be a secret.
func (p *typedPut) advice(a *cli.App, warning string, wanted document.Type, change typeChange) []string {
	if trimmed := bytes.TrimSpace(p.value.Data); len(trimmed) < len(p.value.Data) && fits(wanted, trimmed) {
		warning += " The value has a newline or a space around it."
	}
	value, flag := "VALUE", "--type "+string(wanted)
	if boolean, isSwitch := document.Switch([]byte(p.word())); isSwitch && wanted == document.Boolean {
		value = string(boolean)
	}
	if wanted == document.JSON || wanted != document.Date && (p.plainOnly || !change.confirmed) {
		flag = "--content-type " + wire.TypeJSON
	}
	if p.plainOnly { // a command without the other flags would do something else
		if wanted == document.Date { // no content type states it
			flag += ", and without --ttl or --sequence"
		}
		return []string{fmt.Sprintf("%s To store %s, write one with %s", warning, nameOf(wanted), flag)}
	}
	return []string{
		fmt.Sprintf("%s To store %s, run:", warning, nameOf(wanted)),
		"  " + a.Flags.Suggest("put "+flag, p.value.Name, value),
	}
}

// readChange goes by the text alone if it can't read the key.
func (p *typedPut) readChange(ctx context.Context, c *cli.Caller, revision uint64) typeChange {
	var versions []wire.ValueMeta
	if entry, _ := describeIfAllowed(ctx, c, p.value.Name); entry != nil {
		versions = append([]wire.ValueMeta{entry.ValueMeta}, entry.History...)
	}
	i := slices.IndexFunc(versions, func(v wire.ValueMeta) bool { return v.Revision == revision })
	if i < 0 {
		return typeChange{now: p.value.Type()}
	}
	kind, _ := document.ParseKind(versions[i].Kind)
	change := typeChange{now: keyOf(versions[i], p.value.Data).Type(), confirmed: true}
	change.bySchema = kind.Settled && kind.Type != document.Unknown
	if i+1 == len(versions) || versions[i+1].Deleted || kind.Type != document.Unknown {
		return change
	}
	switch earlier := versions[i+1]; {
	case !p.needsValueOf(earlier):
		change.before = keyOf(earlier, nil).Type()
	case isUnaudited(ctx, c, p.value.Name):
		change.before = p.readType(ctx, c, earlier)
	default:
		change.wasUnread = mayBeBoolean(earlier)
	}
	return change
}

// needsValueOf reports whether only the value of an earlier version shows if a type was lost. That goes for short
// JSON, a short value whose successor is nearly a number or boolean, and one that is as long as a boolean and has
// become a string.
func (p *typedPut) needsValueOf(version wire.ValueMeta) bool {
	k := keyOf(version, nil)
	withoutUnit := bytes.TrimRightFunc([]byte(p.word()), func(r rune) bool { return r < '0' || r > '9' })
	isNearMiss := slices.Contains(switchWords, p.word()) || fits(document.Number, withoutUnit)
	mayBeLost := p.value.Type() == document.String && (isNearMiss || mayBeBoolean(version))
	isGuessed := !hasRecordedType(k) && k.ContentType == ""
	return (k.HasJSONType() || isGuessed && mayBeLost) && version.Size <= maxGuessedBytes
}

func mayBeBoolean(version wire.ValueMeta) bool {
	return version.Size == len("true") || version.Size == len("false")
}

// isUnaudited reports whether the node is known not to log reads of key. Otherwise the value may be a secret, and
// its writer must not become its reader. Only the full status, which has a ServerID, names the audited prefixes.
func isUnaudited(ctx context.Context, c *cli.Caller, key string) bool {
	status, err := c.Client.Status(ctx)
	if err != nil || status.ServerID == "" {
		return false
	}
	return !slices.ContainsFunc(status.AuditReads, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// readType reads the value of a version, and returns the type that programs got for it.
func (p *typedPut) readType(ctx context.Context, c *cli.Caller, version wire.ValueMeta) document.Type {
	earlier, err := c.Get(ctx, p.value.Name, client.AsOf(version.Revision))
	if err != nil {
		return document.Unknown
	}
	return typeOfValue(keyOf(version, earlier.Value))
}

// typeOfValue returns the type that programs get for a key. Without its value, that is the recorded one.
func typeOfValue(k document.Key) document.Type {
	if k.Data == nil {
		return k.Type()
	}
	switch k.Value().(type) {
	case bool:
		return document.Boolean
	case json.Number:
		return document.Number
	case []any, map[string]any:
		return document.JSON
	}
	return document.Unknown // a string, or a null, which is there to be replaced
}

func (p *typedPut) word() string { return string(bytes.ToLower(bytes.TrimSpace(p.value.Data))) }

func (p *typedPut) spellsBoolean() bool { return p.word() == "true" || p.word() == "false" }

func nameOf(t document.Type) string {
	if t == document.JSON {
		return "JSON"
	}
	return "a " + string(t)
}
