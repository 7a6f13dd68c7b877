package keys

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/redact"
)

// maxPasswordSearch limits the values that one request searches for passwords. Any others count as passwords.
const maxPasswordSearch = 8 << 20

// sortByMask says for each key of a query whether a view should show its values. marks are those of the schemas.
// If the query has a value, the answer holds for the time after that value is written.
func sortByMask(state *fsm.State, who fsm.Who, query wire.WriteOnlyQuery, marks map[string]bool) *wire.WriteOnly {
	answer, left := &wire.WriteOnly{WriteOnly: []string{}}, maxPasswordSearch
	for _, key := range query.Keys {
		hasPassword := func(v *fsm.Value) bool {
			left -= len(v.Data)
			return left < 0 || redact.FindPasswords(key, v.Data) != nil
		}
		hidesNewest := func(v *fsm.Value) bool {
			isPlaceholder := len(v.Data) == 0 && redact.NamesPassword(key) // its next value will be a password
			return isPlaceholder || hasPassword(v)
		}
		isWriteOnly, isMarked := marks[key]
		var isPassword bool
		switch e := state.Entry(key); {
		case isWriteOnly:
			answer.WriteOnly = append(answer.WriteOnly, key)
		case isMarked:
			answer.Shown = append(answer.Shown, key)
		case query.ValueBase64 != nil: // the caller may read the key
			isPassword = hidesNewest(&fsm.Value{Data: *query.ValueBase64})
			if e != nil {
				isPassword = isPassword || hasPassword(e.Now) || slices.ContainsFunc(e.Earlier, hasPassword)
			}
		case e == nil || !state.Allows(who, fsm.RightRead, key): // the answer must say nothing about such a value
			isPassword = redact.NamesPassword(key)
		default: // views show earlier versions, too
			isPassword = hidesNewest(e.Now) || slices.ContainsFunc(e.Earlier, hasPassword)
		}
		if isPassword {
			answer.Passwords = append(answer.Passwords, key)
		}
	}
	return answer
}
