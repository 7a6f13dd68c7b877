package fsm

import (
	"strings"

	"github.com/tidwall/btree"
)

// SchemaPrefix begins the keys of schemas: _schema/P is the schema of the key P and of all keys
// under P/. The state machine cannot read a schema. It only makes sure that a value is written
// while the schema it was checked against is still in force.
const SchemaPrefix = "_schema/"

// Schema returns the entry of the schema in force for key, or nil. If several apply, the one
// with the longest path wins. Keys that begin with an underscore have none.
func (t *keyTable) Schema(key string) *Entry { return t.schemas.find(key) }

// HasSchema reports whether a schema is in force for key, or for a tree that it is in.
func (h *Head) HasSchema(key string) bool {
	return h.schemas.find(key) != nil || h.schemas.trees.appendOf(nil, h.Level, key) != nil
}

// schemaIndex finds the entries of schemas. It rarely changes, so a Head can share it without
// making later writes copy anything.
type schemaIndex struct {
	byPath *btree.Map[string, *Entry] // without SchemaPrefix
	trees  treeIndex
}

func newSchemaIndex() schemaIndex {
	return schemaIndex{new(btree.Map[string, *Entry]), treeIndex{new(btree.Map[string, []string])}}
}

func (s schemaIndex) copy() schemaIndex {
	return schemaIndex{s.byPath.Copy(), treeIndex{s.trees.byStart.Copy()}}
}

// update notes the newest entry of a key.
func (s schemaIndex) update(e *Entry) {
	s.trees.update(e)
	switch path, isSchema := strings.CutPrefix(e.Key, SchemaPrefix); {
	case !isSchema:
	case e.Now.Deleted:
		s.byPath.Delete(path)
	default:
		s.byPath.Set(path, e)
	}
}

func (s schemaIndex) find(key string) *Entry {
	if strings.HasPrefix(key, "_") || s.byPath.Len() == 0 {
		return nil
	}
	for path := key; ; {
		if e, exists := s.byPath.Get(path); exists {
			return e
		}
		slash := strings.LastIndexByte(path, '/')
		if slash < 0 {
			return nil
		}
		path = path[:slash]
	}
}

// checkSchema refuses a value that was not checked against the schema in force. The refusal is
// not recorded: the same request may pass once its value was checked against the right schema.
func (d *draft) checkSchema(op Op) *Decision {
	put, ok := op.(*Put)
	if !ok {
		return nil
	}
	revision := uint64(0)
	if e := d.s.Schema(put.Key); e != nil {
		revision = e.Now.Revision
	}
	if put.Schema == revision {
		return nil
	}
	refusal := d.refuse(SchemaChanged)
	refusal.Key = put.Key
	return refusal
}
