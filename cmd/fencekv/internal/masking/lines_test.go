package masking

import (
	"strings"
	"testing"
)

// If this fails, a secret is shown because it came in pieces, or a script's output waits for its end.
func TestLines(t *testing.T) {
	var got strings.Builder
	l := &Lines{Mask: &Mask{secret: values{{"pass", []byte("sesame")}}}, To: &got}
	for _, step := range []struct{ write, want string }{
		{"a ses", ""},
		{"ame\nb\nses", "a <pass>\nb\n"},
		{strings.Repeat("x", maxOutput) + "se", "...\n"},
		{"sa", ""},
		{"me\nc\nsesame", "c\n"},
	} {
		got.Reset()
		if _, err := l.Write([]byte(step.write)); err != nil || got.String() != step.want {
			t.Errorf("after %.20q: got %q, %v, want %q", step.write, &got, err, step.want)
		}
	}
	got.Reset()
	if l.Flush(); got.String() != "<pass>" {
		t.Errorf("the last line is %q", &got)
	}
}
