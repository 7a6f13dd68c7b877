package term

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fencekv/fencekv/client/tree"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, the diff of a Terraform state shows all of it, because it has many changes or one
// deeply nested resource.
func TestDiffOfLargeJSON(t *testing.T) {
	state := func(tag string) tree.Value {
		text := "[" + strings.Repeat("[", 30) + strings.Repeat("]", 30)
		for i := range 300 {
			text += fmt.Sprintf(`,{"name":"r%d","size":1,"tag":%q}`, i, tag)
		}
		return tree.Value{Data: []byte(text + "]"), ContentType: wire.TypeJSON}
	}
	var d DiffText
	d.Change("state", tree.Change{Kind: tree.Update, Have: state("old"), Want: state("new")})
	if got := strings.Count(d.String(), "\n+"); got != 300 {
		t.Errorf("the diff adds %d lines, want 300", got)
	}
}
