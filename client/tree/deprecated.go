package tree

// KeepTypes returns t with the content types from have for the keys that have none.
//
// Deprecated: Use [Tree.FillContentTypes].
func (t Tree) KeepTypes(have Tree) Tree { return t.FillContentTypes(have) }
