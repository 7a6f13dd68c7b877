package call

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/problem"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/document"
	"github.com/fencekv/fencekv/internal/text/textfile"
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
	// The decoder would only find repeats with the same case, so checkJSONValue looks for them.
	decoder := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true))
	err := checkJSONValue(decoder, "")
	if errors.Is(err, io.EOF) {
		return problem.Invalid("body", "is not JSON: it is empty")
	}
	if mistake, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return explainSyntax(body, int(mistake.ByteOffset))
	}
	if err != nil {
		return err
	}
	if rest := bytes.TrimLeft(body[decoder.InputOffset():], " \t\r\n"); len(rest) > 0 {
		return problem.Invalid("body", "has something after the JSON object (%s)", textfile.PlaceAt(body, len(body)-len(rest)))
	}
	return nil
}

// checkJSONValue checks the next value. field is its name, if it is in an object.
func checkJSONValue(decoder *jsontext.Decoder, field string) error {
	depth := decoder.StackDepth()
	if depth > maxJSONDepth {
		return problem.Invalid("body", "nests deeper than %d levels", maxJSONDepth)
	}
	token, err := decoder.ReadToken()
	if err != nil {
		return err
	}
	switch kind := token.Kind(); {
	case kind == jsontext.KindBeginObject:
		return checkJSONMembers(decoder)
	case depth == 0:
		return problem.Invalid("body", "must be a JSON object")
	case kind == jsontext.KindBeginArray:
		for decoder.PeekKind() != jsontext.KindEndArray {
			if err := checkJSONValue(decoder, ""); err != nil {
				return err
			}
		}
		_, err = decoder.ReadToken()
		return err
	case kind == jsontext.KindNull && strings.HasPrefix(strings.ToLower(field), "if"):
		return problem.Invalid(problem.Truncate(field), "must not be null. Send a value, or leave the condition out")
	}
	return nil
}

// checkJSONMembers checks an object, from after its opening brace.
func checkJSONMembers(decoder *jsontext.Decoder) error {
	seen := make(map[string]bool)
	for {
		token, err := decoder.ReadToken()
		if err != nil || token.Kind() == jsontext.KindEndObject {
			return err
		}
		name := token.String()
		folded := strings.ToLower(strings.ToUpper(name)) // a name matches its field in any case
		if seen[folded] {
			return problem.Invalid(problem.Truncate(name), "appears twice")
		}
		seen[folded] = true
		if err := checkJSONValue(decoder, name); err != nil {
			return err
		}
	}
}

// explainSyntax returns the problem of a body that a decoder has refused at an offset. The decoder's own
// message may quote a password.
func explainSyntax(body []byte, offset int) error {
	r, size := utf8.DecodeRune(body[offset:])
	isUTF8 := r != utf8.RuneError || size != 1
	if why := textfile.WhyNotJSON(body); why != "" && isUTF8 {
		return problem.Invalid("body", "is not JSON: %s", why)
	}
	return problem.Invalid("body", "is not valid Unicode (%s)", textfile.PlaceAt(body, offset))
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
