package answer

import (
	"net/http"

	"github.com/fencekv/fencekv/configuration/history"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/internal/call"
)

// codeValuesRead is in the audit log for each read of audited keys.
const codeValuesRead = "values_read"

// ReadAuditor writes a line for each response that shows values of audited keys. It is nil if the node
// audits no reads.
type ReadAuditor struct {
	node     Node
	lines    *auditor
	prefixes []string
	log      func(line []byte)
}

// AuditReads makes a pass a line to log for each read under the prefixes. Call it before the first request.
func (a *Sender) AuditReads(prefixes []string, log func(line []byte)) {
	if len(prefixes) > 0 {
		a.Reads = &ReadAuditor{node: a.node, lines: &a.Audit, prefixes: prefixes, log: log}
	}
}

// Follow returns the writer for the handler of c. If its route declares that it returns values, it sets c.Reads.
// The writer logs what the handler has added there before it passes on any more of the body.
//
// So a handler may add keys as soon as it finds them. If it then fails, its problem takes another way, and
// nothing is logged.
func (a *ReadAuditor) Follow(w http.ResponseWriter, c *call.Call) http.ResponseWriter {
	if a == nil || !c.Is(call.ReturnsValues) {
		return w
	}
	audited := &auditedWriter{ResponseWriter: w, auditor: a, call: c, reads: call.Reads{Prefixes: a.prefixes}}
	c.Reads = &audited.reads
	return audited
}

// AddValue logs a value that is sent without an http.ResponseWriter.
func (a *ReadAuditor) AddValue(c *call.Call, key string, v *fsm.Value) {
	if a != nil {
		reads := call.Reads{Prefixes: a.prefixes}
		reads.Add(key, v)
		a.write(c, &reads)
	}
}

// AddSchemaCheck logs the keys with which the tree schemas in op are compared. The caller chooses the rules and
// learns which keys break them, so one attempt after the other would reveal their values.
func (a *ReadAuditor) AddSchemaCheck(c *call.Call, op fsm.Op) {
	if a == nil {
		return
	}
	reads := call.Reads{Prefixes: a.prefixes}
	for key, put := range fsm.Writes(op) {
		if _, isTree := fsm.TreePattern(key); !isTree || put == nil {
			continue
		}
		state, _ := a.node.Stale()
		for _, tree := range state.TreesToCheck(put) {
			for e := range state.TreeEntries(tree.Prefix) {
				reads.Add(e.Key, e.Now)
			}
		}
	}
	a.write(c, &reads)
}

// AddRestored logs the earlier values that a rollback would bring back. Schemas check them, so one attempt after
// the other would reveal them, too.
func (a *ReadAuditor) AddRestored(c *call.Call, changes []history.KeyChange) {
	if a == nil {
		return
	}
	reads := call.Reads{Prefixes: a.prefixes}
	for _, change := range changes {
		reads.Add(change.Key, change.New)
	}
	a.write(c, &reads)
}

func (a *ReadAuditor) write(c *call.Call, reads *call.Reads) {
	if len(reads.Keys) == 0 {
		return
	}
	a.log(call.AppendJSON(nil, a.lines.describeKeys(c, codeValuesRead, reads, reads.Revision)))
	reads.Clear()
}

// auditedWriter is the http.ResponseWriter of a handler that may send audited values.
type auditedWriter struct {
	http.ResponseWriter
	auditor *ReadAuditor
	call    *call.Call
	reads   call.Reads
}

// Write implements io.Writer.
func (w *auditedWriter) Write(b []byte) (int, error) {
	w.auditor.write(w.call, &w.reads)
	return w.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController.
func (w *auditedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
