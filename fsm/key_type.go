package fsm

import "github.com/fencekv/fencekv/internal/text/document"

// Stored returns the content type and the kind that a put of op gives its key. A put without a kind says nothing
// about the name of the key, so that part stays. From Level4 on the type stays too, if the text fits. There are
// two exceptions:
//
//  1. A rollback brings a value back as it was.
//  2. A put that was compared with the schema of its key has the type that passed. The key may have got another
//     one since.
func (s *State) Stored(op Op, put *Put) (contentType, kind string) {
	return s.storedOver(s.Entry(put.Key), op, put)
}

// storedOver is Stored for a caller that has the entry of the key, which may be nil.
func (s *State) storedOver(old *Entry, op Op, put *Put) (contentType, kind string) {
	if put.ValueKind != "" || old == nil || old.Now.Kind == "" && put.ContentType == "" {
		return put.ContentType, put.ValueKind
	}
	if s.level >= Level4 && s.originOf(op) != OriginRollback && put.Schema == 0 {
		before := document.Key{Data: old.Now.Data, ContentType: old.Now.ContentType, Kind: old.Now.Kind}
		if k := (document.Key{Data: put.Value, ContentType: put.ContentType}).Replacing(before); len(k.Kind) <= MaxKindBytes {
			return k.ContentType, k.Kind
		}
	}
	return put.ContentType, put.KindAfter(old)
}
