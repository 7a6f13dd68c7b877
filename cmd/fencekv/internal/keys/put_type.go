package keys

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/cmd/fencekv/internal/cli"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/calltrace"
	"github.com/fencekv/fencekv/internal/text/document"
)

// examples has the types of --type, with the texts that fit them.
var examples = map[document.Type]string{
	document.String:  "text in UTF-8",
	document.Number:  "a number such as 8 or -1.5, without a leading zero",
	document.Boolean: "true or false",
	document.Date:    "a date such as 2030-01-02, a time such as 10:00:00, or both",
}

// typedPut is a put that may have to carry a kind. Only a transaction can do that.
type typedPut struct {
	value     document.Key  // with the whole name of its key
	stated    document.Type // by --type
	condition client.Condition
	isUrgent  bool
	plainOnly bool // it has a flag that transactions lack

	// These are set by prepare.
	kind       string // to send in a transaction
	existed    bool
	isHarmless bool // no warning about its type is possible, so nothing need be read afterwards
}

// checkStated checks the value against --type. Only a string keeps the white space around it.
func (p *typedPut) checkStated() error {
	if examples[p.stated] == "" {
		return fmt.Errorf("--type %q must be string, number, boolean or date\nFor a list, an object or a null, use --content-type %s", p.stated, wire.TypeJSON)
	}
	if p.stated != document.String {
		p.value.Data = bytes.TrimSpace(p.value.Data)
	}
	if !fits(p.stated, p.value.Data) {
		return fmt.Errorf("the value is not a %s\nWrite %s. Nothing was changed", p.stated, examples[p.stated])
	}
	p.value.ContentType = ""
	return nil
}

// fits reports whether a key of a type would keep it with this text.
func fits(t document.Type, text []byte) bool {
	if len(text) == 0 {
		return t == document.String
	}
	return document.Key{Data: text}.Replacing(document.Key{Kind: string(t)}).Kind != ""
}

// prepare chooses the kind. That takes a read, because a kind also says which slashes are part of the key's name.
func (p *typedPut) prepare(ctx context.Context, a *cli.App, c *cli.Caller) error {
	if p.stated == document.Unknown {
		return p.keepMeaning(ctx, a, c)
	}
	p.kind = string(p.stated)
	old, err := c.History(ctx, p.value.Name)
	if client.CodeOf(err) == wire.CodeKeyNotFound {
		return nil
	}
	if err != nil {
		return cli.AsRefusal(err)
	}
	p.kind += document.NamesOf(old.Kind)
	p.existed = !old.Deleted
	return nil
}

// send makes the write.
func (p *typedPut) send(ctx context.Context, c *cli.Caller, options []client.WriteOption) (*client.Written, error) {
	if p.kind == "" {
		return p.sendPlain(ctx, c, options)
	}
	return p.sendTxn(ctx, c, options)
}

func (p *typedPut) sendPlain(ctx context.Context, c *cli.Caller, options []client.WriteOption) (*client.Written, error) {
	return c.Put(ctx, p.value.Name, p.value.Data, append(options, client.If(p.condition), client.ContentType(p.value.ContentType))...)
}

func (p *typedPut) sendTxn(ctx context.Context, c *cli.Caller, options []client.WriteOption) (*client.Written, error) {
	op := client.PutOp(p.value.Name, p.value.Data, p.condition).WithContentType(p.value.ContentType).WithKind(p.kind)
	done, err := c.Txn(cli.Shown(ctx, wire.RouteTxn, ""), p.value.Name, []client.Op{op}, append(options, client.If(client.Condition{}))...)
	if err != nil {
		return nil, err
	}
	calltrace.Of(ctx).Body = nil // -o json prints the result of a put
	version := done.Versions[0]
	return &client.Written{Key: p.value.Name, Version: version, Created: version == 1 || !p.existed, Warning: done.Warning, Receipt: done.Receipt}, nil
}

// describeIfAllowed returns nil if the caller may not read the key. It asks first, because a refused read would be
// in the audit log.
func describeIfAllowed(ctx context.Context, c *cli.Caller, key string) (*wire.Entry, error) {
	me, err := c.Whoami(ctx)
	if err != nil {
		return nil, err
	}
	allows := func(g wire.Grant) bool {
		return (g.Prefix == "" || fsm.Covers(g.Prefix, key)) && slices.Contains(g.Rights, "read")
	}
	if me.AccessControl && !slices.ContainsFunc(me.Grants, allows) {
		return nil, nil
	}
	return c.History(ctx, key)
}

func keyOf(version wire.ValueMeta, data []byte) document.Key {
	return document.Key{Data: data, ContentType: version.ContentType, Kind: version.Kind}
}

func hasRecordedType(k document.Key) bool {
	kind, _ := document.ParseKind(k.Kind)
	return kind.Type != document.Unknown
}
