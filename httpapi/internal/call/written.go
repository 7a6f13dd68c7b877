package call

import (
	"strconv"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// appendWritten appends the same bytes as package json, without its reflection. This is the response to every
// put and delete, see BenchmarkAnswer. A test fails if wire.Written gets a field that is missing here.
func appendWritten(to []byte, w *wire.Written) []byte {
	to = appendString(append(to, `{"key":`...), w.Key)
	to = strconv.AppendUint(append(to, `,"version":`...), w.Version, 10)
	to = strconv.AppendBool(append(to, `,"created":`...), w.Created)
	if w.Deleted {
		to = append(to, `,"deleted":true`...)
	}
	if w.Token != 0 {
		to = strconv.AppendUint(append(to, `,"token":`...), w.Token, 10)
	}
	if w.MaxToken != 0 {
		to = strconv.AppendUint(append(to, `,"maxToken":`...), w.MaxToken, 10)
	}
	if w.Warning != "" {
		to = appendString(append(to, `,"warning":`...), w.Warning)
	}
	to = appendString(append(to, `,"outcome":`...), string(w.Outcome))
	to = strconv.AppendBool(append(to, `,"replayed":`...), w.Replayed)
	if w.RequestID != "" {
		to = appendString(append(to, `,"requestId":`...), w.RequestID)
	}
	to = strconv.AppendUint(append(to, `,"revision":`...), w.Revision, 10)
	to = strconv.AppendInt(append(to, `,"clockMs":`...), w.ClockMs, 10)
	if w.At != "" {
		to = appendString(append(to, `,"at":`...), w.At)
	}
	to = appendString(append(to, `,"node":`...), w.Node)
	if w.Now {
		to = append(to, `,"now":true`...)
	}
	return append(to, "}\n"...)
}

// appendString appends text as a JSON string. It leaves all escaping to package json.
func appendString(to []byte, text string) []byte {
	for i := range len(text) {
		if b := text[i]; b < ' ' || b > '~' || b == '"' || b == '\\' {
			to = appendEncoded(to, text)
			return to[:len(to)-1] // without the newline
		}
	}
	return append(append(append(to, '"'), text...), '"')
}
