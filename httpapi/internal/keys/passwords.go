package keys

import (
	"slices"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
	"github.com/fencekv/fencekv/internal/text/redact"
)

// maxPasswordSearch limits the values that one request searches for passwords. Any others count as passwords.
const maxPasswordSearch = 8 << 20

// sortByMask says for each of keys whether a view should show its values. marks are those of the schemas.
func sortByMask(state *fsm.State, who fsm.Who, keys []string, marks map[string]bool) *wire.WriteOnly {
	answer, left := &wire.WriteOnly{WriteOnly: []string{}}, maxPasswordSearch
	for _, key := range keys {
		hasPassword := func(v *fsm.Value) bool {
			left -= len(v.Data)
			return left < 0 || redact.FindPasswords(key, v.Data) != nil
		}
		isWriteOnly, isMarked := marks[key]
		var isPassword bool
		switch e := state.Entry(key); {
		case isWriteOnly:
			answer.WriteOnly = append(answer.WriteOnly, key)
		case isMarked:
			answer.Shown = append(answer.Shown, key)
		case e == nil || !state.Allows(who, fsm.RightRead, key): // the answer must say nothing about such a value
			isPassword = redact.NamesPassword(key)
		default: // views show earlier versions, too
			isPlaceholder := len(e.Now.Data) == 0 && redact.NamesPassword(key) // its next value will be a password
			isPassword = isPlaceholder || hasPassword(e.Now) || slices.ContainsFunc(e.Earlier, hasPassword)
		}
		if isPassword {
			answer.Passwords = append(answer.Passwords, key)
		}
	}
	return answer
}
