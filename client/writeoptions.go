package client

import (
	"errors"
	"fmt"
	"math/bits"
)

// optionSet has a bit for each kind of WriteOption that only some calls accept. All calls accept RequestID,
// RequestBase and Resend.
type optionSet uint

const (
	optFence optionSet = 1 << iota
	optSeveralFences
	optSequence
	optIf
	optUnchanged
	optContentType
	optReason
	optPartOf
	optAsRollback
	optOnly
	optNow
)

// optionNames are in the order of the bits.
var optionNames = [...]string{
	"Fence", "several tokens, as a Txn does", "Sequence", "If", "IfUnchanged", "ContentType", "Reason", "PartOf", "AsRollback", "Only",
	"Now",
}

// allow returns an error if method got an option that it would drop. Each call lists what it accepts, so that it
// can't overlook a new option.
func (o *writeOptions) allow(method string, accepted optionSet) error {
	if o.conflict != "" {
		return fmt.Errorf("client: %s got %s", method, o.conflict)
	}
	if refused := o.given() &^ accepted; refused != 0 {
		return fmt.Errorf("client: %s does not accept %s", method, optionNames[bits.TrailingZeros(uint(refused))])
	}
	if o.requestBase != nil && o.requestID == "" {
		return errors.New("client: RequestBase needs a RequestID")
	}
	return nil
}

func (o *writeOptions) given() optionSet {
	return optFence.when(len(o.tokens) > 0) |
		optSeveralFences.when(len(o.tokens) > 1) |
		optSequence.when(o.sequence != 0) |
		optIf.when(o.condition != Condition{}) |
		optUnchanged.when(len(o.unchanged) > 0) |
		optContentType.when(o.contentType != "") |
		optReason.when(o.reason != "") |
		optPartOf.when(o.partOf != "") |
		optAsRollback.when(o.rollback) |
		optOnly.when(o.only != nil) |
		optNow.when(o.now)
}

func (s optionSet) when(isGiven bool) optionSet {
	if isGiven {
		return s
	}
	return 0
}
