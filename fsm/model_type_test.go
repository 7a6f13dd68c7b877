package fsm_test

import (
	"slices"
	"strings"

	"github.com/fencekv/fencekv/fsm"
)

// typedTexts are the values that drawKinds writes, by the type that they fit besides a string. No other draw has one
// that fits, except the digits of drawWrites.
var typedTexts = map[string][]string{
	"number":  {"0", "1", "2", "3", "1.10"},
	"boolean": {"true"},
	"json":    {"[]", "null"},
}

const fetchType = "text/plain;charset=UTF-8"

// drawKinds writes a key with a kind, and then several times without one.
func drawKinds(a *author, s *fsm.State, _ string, c *choices) (ops []fsm.Op) {
	key := pick(c, "app/db/x", "app/y", "app/db/z")
	token, schema := newestToken(s, key), a.schema(s, key, c)
	for i := range 2 + c.of(3) {
		typ := pick(c, "number", "boolean", "json")
		put := &fsm.Put{Key: key, Value: []byte(pick(c, typedTexts[typ]...)), Schema: schema}
		if i == 0 {
			put.ValueKind = pick(c, typ, typ, "string", "") + pick(c, "", "?", "/1")
		}
		put.ContentType = pick(c, "", "", fetchType, "text/plain", "application/json")
		if c.of(2) == 0 {
			put.Token = token
			ops = append(ops, put)
			continue
		}
		txn := &fsm.Txn{Resource: key, Ops: []fsm.Op{put}, Rollback: c.of(3) == 0}
		if token != 0 {
			txn.Tokens = []uint64{token}
		}
		ops = append(ops, txn)
	}
	return ops
}

// stored returns the content type and the kind that a put of c gives its key.
func (m *model) stored(c *fsm.Command, w change) (contentType, kind string) {
	put, e := w.put, m.entries[w.key]
	if put.ValueKind != "" || e == nil || w.leased {
		return put.ContentType, put.ValueKind
	}
	head, names, hasNames := strings.Cut(e.Now.Kind, "/")
	if hasNames {
		names = "/" + names
	}
	txn, isTxn := c.Op.(*fsm.Txn)
	was := strings.TrimSuffix(head, "?")
	if m.header.Level < fsm.Level4 || isTxn && txn.Rollback || put.Schema != 0 {
		return put.ContentType, names
	}
	contentType = put.ContentType
	if was == "" {
		for _, texts := range [][]string{typedTexts["number"], typedTexts["boolean"]} {
			if contentType == fetchType && e.Now.ContentType == "" && slices.Contains(texts, string(e.Now.Data)) && slices.Contains(texts, string(put.Value)) {
				contentType = ""
			}
		}
		return contentType, names
	}
	typ, stated := map[string]string{"text/plain": "string", "application/json": "json"}[contentType]
	if !stated {
		if typ = was; e.Now.ContentType == "application/json" {
			typ = "json"
		}
		switch text := string(put.Value); {
		case typ == "string":
		case text == string(e.Now.Data) || slices.Contains(typedTexts[typ], text):
			contentType = e.Now.ContentType
		default:
			typ = ""
		}
	}
	if typ == was {
		typ = head
	}
	return contentType, typ + names
}
