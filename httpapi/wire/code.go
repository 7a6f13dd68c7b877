package wire

// Code names a decision or an error. Programs should depend on it, and not on a message. Use
// Lookup to find out what a code means. They are declared in codes.yaml.
type Code string

// Rules is a set of rules that clients follow after a response with a code.
type Rules uint

// The rules. client/DESIGN.md gives their reasons.
const (
	TryLater     Rules = 1 << iota // another try may succeed, even at this node
	TryElsewhere                   // another try may succeed, but only at another node
	Electing                       // the first pauses are short, because most elections are
	Undecided                      // the store was not asked, so a proxy's earlier copy may have taken effect
	Conclusive                     // the refusal holds for every copy of the request, for good
	Recorded                       // it does if there is a request ID, under which the store records it
	NoSeal                         // a seal is of no use: the request is malformed, or its caller has no right
	EndsWait                       // an acquire that was queued no longer waits

	PlainRefusal Rules = 0 // it holds only for this copy, unless the request is sealed
)

// Has reports whether r has any of the rules in others.
func (r Rules) Has(others Rules) bool { return r&others != 0 }

// CodeInfo says what a code means in HTTP, on the command line, to clients and to people.
type CodeInfo struct {
	Code   Code
	Status int    // HTTP status
	Exit   int    // exit code of the command line
	Rules  Rules  // for retries and outcomes
	Title  string // a few words
	Text   string // what is wrong, what became of the request, and what to do
	Advice string // what to do on the command line, in at most 80 characters
}

// Codes returns all codes in order of status.
func Codes() []CodeInfo { return append([]CodeInfo(nil), codes...) }

// Lookup returns what code means, and whether it is known. An unknown code means the same as
// CodeInternal.
func Lookup(code Code) (CodeInfo, bool) {
	for _, info := range codes {
		if info.Code == code {
			return info, true
		}
	}
	info, _ := Lookup(CodeInternal)
	return info, false
}
