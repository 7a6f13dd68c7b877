package call

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, the response to a write lacks a field, or a key can break its JSON. Reflection fills the fields,
// so that a new one is noticed.
func TestWrittenIsEncodedAsByPackageJSON(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2_000 {
		var w wire.Written
		for _, field := range reflect.VisibleFields(reflect.TypeFor[wire.Written]()) {
			if !field.Anonymous && random.IntN(3) > 0 {
				setRandom(t, random, reflect.ValueOf(&w).Elem().FieldByIndex(field.Index))
			}
		}
		got, want := AppendJSON([]byte("before"), &w), appendEncoded([]byte("before"), &w)
		if string(got) != string(want) {
			t.Fatalf("got  %swant %s", got, want)
		}
	}
}

func setRandom(t *testing.T, random *rand.Rand, field reflect.Value) {
	switch field.Kind() {
	case reflect.Bool:
		field.SetBool(true)
	case reflect.Uint64:
		field.SetUint(random.Uint64() >> random.IntN(64))
	case reflect.Int64:
		field.SetInt(int64(random.Uint64()) >> random.IntN(64))
	case reflect.String:
		anyByte := string([]byte{byte(random.IntN(256))})
		odd := []string{"", "<&>", "é", "\u2028", anyByte, anyByte}
		field.SetString("app/" + odd[random.IntN(len(odd))] + "key")
	default:
		t.Fatalf("the test can't fill a field of type %s", field.Type())
	}
}
