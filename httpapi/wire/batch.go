package wire

import "encoding/json"

// BatchLine is one line of a batch: a put or a delete.
type BatchLine struct {
	TxnOp
	Token    uint64 `json:"token,omitempty"`
	Sequence uint64 `json:"sequence,omitempty"`
}

// BatchResult answers one line, with the status and the body that a single request would get.
type BatchResult struct {
	Line   int             `json:"line"` // from 1; empty lines count, but get no answer
	Status int             `json:"status"`
	Answer json.RawMessage `json:"answer"` // a Written or a Problem
}
