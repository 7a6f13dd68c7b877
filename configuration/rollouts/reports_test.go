package rollouts

import (
	"encoding/json"
	"testing"

	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, an undo can bring back a refused value, or one refusal decodes the history of the whole fleet.
func TestMayHaveFailedAgreesWithJSON(t *testing.T) {
	for _, text := range []string{
		`{"prefixes":["cfg/"],"failed":10}`, `{"failed" : 7}`, `{"FaiLed":7}`, `{"fail\u0065d":7}`, `{"failed":0,"failed":7}`,
		`{"prefixes":["cfg/"]}`, `{"failed":0}`, `{"name":"f"}`,
	} {
		var r wire.ConsumerReport
		if err := json.Unmarshal([]byte(text), &r); err != nil {
			t.Fatal(err)
		}
		if got := mayHaveFailed(&fsm.Value{Data: []byte(text)}); got != (r.Failed != 0) {
			t.Errorf("%s: got %v", text, got)
		}
	}
}
