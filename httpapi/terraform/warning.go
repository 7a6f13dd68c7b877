package terraform

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"
)

// WithWarning returns the holder's document for the tool that sent the lock document refused.
//
// Terraform prints only the ID of the holder. Below it, as "Lock Info", it prints the document of the
// refused run, so people take the lock for their own and break it. The warning is therefore part of
// the ID. It begins on a new line, because scripts copy the ID from the tool's output.
func (e *HeldError) WithWarning(refused []byte) []byte {
	var caller, holder document
	if json.Unmarshal(refused, &caller) != nil || caller.Version == "" || json.Unmarshal(e.Document, &holder) != nil {
		return e.Document
	}
	holder.ID += "\nThe lock is held by " + cmp.Or(oneLine(holder.Who), "somebody")
	if !holder.Created.IsZero() {
		holder.ID += fmt.Sprintf(" since %s UTC", holder.Created.UTC().Format(time.DateTime))
	}
	holder.ID += ".\nIf \"Lock Info\" shows another ID, it describes your own run, which has no lock.\n" +
		"If the holder has died, break its lock with fencekv locks revoke."
	body, _ := json.Marshal(holder) // it was decoded from JSON
	return body
}
