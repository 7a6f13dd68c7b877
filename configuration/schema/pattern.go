package schema

import (
	"fmt"
	"regexp/syntax"
	"unicode/utf8"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// pattern is a regular expression that spends a step for each instruction that it runs. Package regexp
// does not tell how much work a match is, and a complex expression can take minutes for a long text.
type pattern struct {
	text      string
	program   *syntax.Prog
	validator *validator

	// Reused for each match.
	round     uint64   // counts the characters of all texts
	ranIn     []uint64 // for each instruction, the newest round in which it ran
	now, next []uint32 // instructions for the current character, and for the next one
}

// compilePattern compiles a regular expression for the library.
func (v *validator) compilePattern(text string) (jsonschema.Regexp, error) {
	if len(text) > maxPattern {
		return nil, fmt.Errorf("a pattern is longer than %d bytes", maxPattern)
	}
	v.budget.spend(len(text) * stepsToCompile) // a value can have the format regex
	parsed, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return nil, err
	}
	v.budget.spend(len(program.Inst) * stepsToCompile)
	v.addParts(len(program.Inst) / instructionsPerPart)
	return &pattern{text: text, program: program, validator: v, ranIn: make([]uint64, len(program.Inst))}, nil
}

// String implements jsonschema.Regexp.
func (p *pattern) String() string { return p.text }

// MatchString implements jsonschema.Regexp. It follows all ways through the program at once, one
// character after the other.
func (p *pattern) MatchString(text string) bool {
	const none = -1 // the character before the text, and after it
	anchored := p.program.StartCond()&syntax.EmptyBeginText != 0
	p.next = p.next[:0]
	for before := rune(none); ; {
		r, size := utf8.DecodeRuneInString(text)
		if size == 0 {
			r = none
		}
		p.now, p.next = p.next, p.now[:0]
		if before == none || !anchored {
			p.now = append(p.now, uint32(p.program.Start))
		}
		if p.advance(before, r) {
			return true
		}
		if r == none || anchored && len(p.next) == 0 {
			return false
		}
		before, text = r, text[size:]
	}
}

// advance runs the instructions for the character r, and reports whether the match is complete.
func (p *pattern) advance(before, r rune) (matched bool) {
	p.round++
	for i := 0; i < len(p.now); i++ {
		at := p.now[i]
		if p.ranIn[at] == p.round {
			continue
		}
		p.ranIn[at] = p.round
		switch inst := &p.program.Inst[at]; inst.Op {
		case syntax.InstMatch:
			matched = true
		case syntax.InstAlt, syntax.InstAltMatch:
			p.now = append(p.now, inst.Out, inst.Arg)
		case syntax.InstCapture, syntax.InstNop:
			p.now = append(p.now, inst.Out)
		case syntax.InstEmptyWidth:
			if inst.MatchEmptyWidth(before, r) {
				p.now = append(p.now, inst.Out)
			}
		case syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
			if inst.MatchRune(r) {
				p.next = append(p.next, inst.Out)
			}
		}
	}
	p.validator.budget.spend(len(p.now))
	return matched
}
