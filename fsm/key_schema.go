package fsm

import "strings"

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
	byPath sortedMap[string, *Entry] // without SchemaPrefix
	trees  treeIndex
}

func newSchemaIndex() schemaIndex {
	return schemaIndex{newSortedMap[string, *Entry](), treeIndex{newSortedMap[string, []string]()}}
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
	if put.Schema == d.s.schemaRevision(put.Key) {
		return nil
	}
	return d.refuseSchema(put.Key)
}

func (s *State) schemaRevision(key string) uint64 {
	if e := s.Schema(key); e != nil {
		return e.Now.Revision
	}
	return 0
}

func (d *draft) refuseSchema(key string) *Decision {
	refusal := d.refuse(SchemaChanged)
	refusal.Key = key
	return refusal
}

// LeasedSchema returns the Put.Schema of a leased value for key: the sum of the revisions of its own schema
// and those of its trees. The node checks that none of the latter describes the key.
func (s *State) LeasedSchema(key string) uint64 {
	sum := s.schemaRevision(key)
	for _, t := range s.TreesOf(key) {
		sum += s.Entry(t.Schema).Now.Revision
	}
	return sum
}

// MayLease reports whether the tree schemas let key get a leased value, as far as that doesn't depend on what
// they say. At Level2 they never do. From Level3 on, the value must not take an ordinary one out of the tree.
func (s *State) MayLease(key string) bool {
	if s.TreesOf(key) == nil {
		return true
	}
	e, exists := s.entries.Get(key)
	return s.level >= Level3 && (!exists || e.Now.Leased)
}

// checkLeasedSchema is checkSchema for a leased value.
func (d *draft) checkLeasedSchema(put *Put) *Decision {
	if d.s.MayLease(put.Key) && put.Schema == d.s.LeasedSchema(put.Key) {
		return nil
	}
	return d.refuseSchema(put.Key)
}
