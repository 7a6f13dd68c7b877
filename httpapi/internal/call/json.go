package call

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
)

// maxJSONDepth is more than any body of the API needs.
const maxJSONDepth = 8

// checkJSON refuses JSON that encoding/json accepts but other programs may read differently:
//
//   - A name that appears twice. encoding/json uses the last value. A proxy in front of the
//     node may have checked the first.
//   - Text that is not valid Unicode. encoding/json silently replaces parts of it.
//   - Anything after the object.
//   - A condition that is null. encoding/json takes it for none, but JavaScript sends it for NaN.
func checkJSON(body []byte) error {
	if !utf8.Valid(body) || !surrogatesPaired(body) {
		return problem.Invalid("body", "is not valid Unicode")
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if err := checkJSONValue(decoder, "", 0); err != nil {
		return err
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return problem.Invalid("body", "has something after the JSON object")
	}
	return nil
}

// checkJSONValue checks the next value. field is its name, if it is in an object.
func checkJSONValue(decoder *json.Decoder, field string, depth int) error {
	if depth > maxJSONDepth {
		return problem.Invalid("body", "nests deeper than %d levels", maxJSONDepth)
	}
	token, err := decoder.Token()
	if err != nil {
		return problem.Invalid("body", "is not JSON")
	}
	open, nested := token.(json.Delim)
	if depth == 0 && open != '{' {
		return problem.Invalid("body", "must be a JSON object")
	}
	if token == nil && strings.HasPrefix(strings.ToLower(field), "if") {
		return problem.Invalid(problem.Truncate(field), "must not be null. Send a value, or leave the condition out")
	}
	if !nested {
		return nil
	}
	seen := make(map[string]bool)
	for decoder.More() {
		var name string
		if open == '{' {
			token, err := decoder.Token()
			if err != nil {
				return problem.Invalid("body", "is not JSON")
			}
			name, _ = token.(string)
			folded := strings.ToLower(strings.ToUpper(name)) // encoding/json ignores the case of names
			if seen[folded] {
				return problem.Invalid(problem.Truncate(name), "appears twice")
			}
			seen[folded] = true
		}
		if err := checkJSONValue(decoder, name, depth+1); err != nil {
			return err
		}
	}
	if _, err := decoder.Token(); err != nil {
		return problem.Invalid("body", "is not JSON")
	}
	return nil
}

// surrogatesPaired reports whether the \u escapes of surrogates come in valid pairs.
func surrogatesPaired(body []byte) bool {
	for i := 0; i < len(body); i++ {
		if body[i] != '\\' {
			continue
		}
		i++ // the escaped character
		first := escapedSurrogate(body[i:])
		if first == 0 {
			continue
		}
		if i+11 > len(body) || body[i+5] != '\\' ||
			utf16.DecodeRune(first, escapedSurrogate(body[i+6:])) == utf8.RuneError {
			return false
		}
		i += 10
	}
	return true
}

// escapedSurrogate returns the surrogate at the start of b, which begins after a backslash.
// It returns 0 if there is none.
func escapedSurrogate(b []byte) rune {
	if len(b) < 5 || b[0] != 'u' {
		return 0
	}
	n, err := strconv.ParseUint(string(b[1:5]), 16, 16)
	if err != nil || !utf16.IsSurrogate(rune(n)) {
		return 0
	}
	return rune(n)
}

// TxnOp reads one operation. Its problems name fields that begin with path.
func TxnOp(o *wire.TxnOp, path string) (fsm.Op, error) {
	condition := fsm.Condition{}
	switch {
	case o.IfRevision != nil && o.IfExists != nil:
		return nil, problem.Invalid(path+"ifExists", "contradicts ifRevision. Send only one of them")
	case o.IfRevision != nil:
		condition = fsm.Condition{Revision: *o.IfRevision, Absent: *o.IfRevision == 0}
	case o.IfExists != nil:
		condition = fsm.Condition{Exists: *o.IfExists, Absent: !*o.IfExists}
	}
	if (o.Op == wire.OpDelete || o.Op == wire.OpCheck) && (o.Value != wire.Value{} || o.ContentType != "") {
		return nil, problem.Invalid(path+"value", "and contentType are only for put")
	}
	if _, err := document.ParseKind(o.Kind); err != nil {
		return nil, problem.Invalid(path+"kind", "%v", err)
	} else if o.Kind != "" && o.Op != wire.OpPut {
		return nil, problem.Invalid(path+"kind", "is only for put")
	}
	switch o.Op {
	case wire.OpPut:
		data, err := o.Bytes()
		if err != nil {
			return nil, problem.Invalid(path+"value", "%v", err)
		}
		if o.ContentType != "" && fsm.ContentTypeProblem(o.ContentType) != "" {
			return nil, problem.Invalid(path+"contentType", "must be visible ASCII of at most %d bytes", fsm.MaxContentTypeBytes)
		}
		return &fsm.Put{Key: o.Key, Value: data, ContentType: o.ContentType, ValueKind: o.Kind, If: condition}, nil
	case wire.OpDelete:
		return &fsm.Delete{Key: o.Key, If: condition}, nil
	case wire.OpCheck:
		return &fsm.Check{Key: o.Key, If: condition}, nil
	}
	return nil, problem.Invalid(path+"op", "must be put, delete or check")
}
