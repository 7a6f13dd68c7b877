package tree

import (
	"bytes"
	"slices"

	"github.com/pelletier/go-toml/v2"
)

func writeTOML(top object) ([]byte, error) {
	var b bytes.Buffer
	err := toml.NewEncoder(&b).EnableMarshalerInterface().Encode(top) // for literal
	return b.Bytes(), err
}

// encodeTOMLValue is like encodeValue, but writes only lists of strings as lists. TOML has no null, and
// would not keep how a number in a list is written.
func encodeTOMLValue(v Value) any {
	decoded, exact := v.decodeJSON()
	if list, isList := decoded.([]any); exact && isList && !slices.ContainsFunc(list, isNotString) {
		return list
	}
	return encodeBytes(v)
}

func isNotString(v any) bool {
	_, isString := v.(string)
	return !isString
}
